import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  isWildcard,
  normalizeAddress,
  parseAddress,
  parseAddressList,
  parsePeers,
} from "../../../src/base/text/parse_address.ts";

describe("parseAddress", () => {
  it("accepts host names, IPv4 and bracketed IPv6", () => {
    assert.deepEqual(parseAddress("node-1.example:7238"), { host: "node-1.example", port: 7238 });
    assert.deepEqual(parseAddress("10.0.0.1:1"), { host: "10.0.0.1", port: 1 });
    assert.deepEqual(parseAddress("[fe80::1%eth0]:65535"), { host: "fe80::1%eth0", port: 65535 });
    assert.equal(normalizeAddress(" [::1]:7238 "), "[::1]:7238");
  });

  it("explains why an address is invalid", () => {
    const cases: readonly (readonly [string, RegExp])[] = [
      ["localhost", /the port is missing/],
      [":7238", /the host is missing/],
      ["7238", /the host is missing/],
      ["a:70000", /the port is above 65535/],
      ["::1:7238", /an IPv6 address needs brackets/],
      ["[10.0.0.1]:7238", /not an IPv6 address/],
      ["10.0.0:7238", /not an IPv4 address/],
      ["10.0.0.256:7238", /not an IPv4 address/],
      ["a b:7238", /contains an invalid character/],
      ["http://a:7238", /it is a URL; remove http:/],
    ];
    for (const [text, reason] of cases) assert.throws(() => parseAddress(text), reason, text);
  });
});

describe("isWildcard", () => {
  it("is true only for the unspecified IPv4 and IPv6 addresses", () => {
    assert.deepEqual(
      ["0.0.0.0:1", "[::]:1", "[0:0:0:0:0:0:0:0]:1", "127.0.0.1:1", "[::1]:1"].map(isWildcard),
      [true, true, true, false, false],
    );
  });
});

describe("parseAddressList", () => {
  it("splits at commas and drops duplicates", () => {
    assert.deepEqual(parseAddressList("a:1, b:2,a:1,"), ["a:1", "b:2"]);
  });

  it("rejects an empty list", () => {
    assert.throws(() => parseAddressList(" , "), /empty list/);
  });
});

describe("parsePeers", () => {
  it("sorts numerically by id", () => {
    assert.deepEqual(
      parsePeers("10=c:3,2=b:2,1=a:1").map(({ id }) => id),
      [1, 2, 10],
    );
  });

  it("rejects malformed entries and duplicate ids or addresses", () => {
    assert.throws(() => parsePeers("a:1"), /does not begin with an id/);
    assert.throws(() => parsePeers("0=a:1"), /does not begin with an id/);
    assert.throws(() => parsePeers("1=a:1,1=b:1"), /the id 1 is listed twice/);
    assert.throws(() => parsePeers("1=a:1,2=a:1"), /the address a:1 is listed twice/);
    assert.throws(() => parsePeers("1=a:"), /the port is missing/);
  });
});
