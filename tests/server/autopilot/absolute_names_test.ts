import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { withAbsoluteNames } from "../../../src/server/autopilot/absolute_names.ts";
import { createDiscovery } from "../../../src/server/autopilot/discovery.ts";
import { parseAddressList } from "../../../src/base/text/parse_address.ts";
import { UsageError } from "../../../src/base/usage_error.ts";

interface Discovery {
  /** The addresses that the node would store for the members. */
  readonly addresses: readonly string[];
  /** The hosts that discovery has looked up in DNS. */
  readonly lookedUp: readonly string[];
  /** The hosts that the underlying network receives if the node dials `addresses`. */
  readonly dialed: readonly string[];
}

/** Runs `--find source`, and dials each address that it finds. `file` is the content of any file. */
async function discover(source: string, file = ""): Promise<Discovery> {
  const lookedUp: string[] = [];
  const dialed: string[] = [];
  const lookUp = async (host: string): Promise<string[]> => {
    lookedUp.push(host);
    return ["10.0.0.1"];
  };
  const absoluteNames = new Set<string>();
  const network = withAbsoluteNames({
    listen: () => Promise.reject(new Error("unused")),
    connect: ({ host }) => {
      dialed.push(host);
      return Promise.reject(new Error("refused"));
    },
    routes: { lookUp, lookUpOwn: lookUp, sourceFor: async () => null },
  }, absoluteNames);
  const addresses = await createDiscovery(source, {
    listen: { host: "0.0.0.0", port: 7 },
    advertise: undefined,
    routes: network.routes!,
    readText: async () => file,
    absoluteNames,
  }).addresses();
  for (const address of addresses) {
    await assert.rejects(network.connect({ host: address.split(":")[0]!, port: 7, timeoutMs: 1 }));
  }
  return { addresses, lookedUp, dialed };
}

describe("the network of a node with --find", () => {
  it("reports the addresses of the machine, for the node's certificate", () => {
    const unused = () => Promise.reject(new Error("unused"));
    const ownAddresses = () => ["10.0.0.2"];
    const routes = { lookUp: unused, lookUpOwn: unused, sourceFor: unused, ownAddresses };
    const network = withAbsoluteNames({ listen: unused, connect: unused, routes }, new Set());
    assert.deepEqual(network.routes?.ownAddresses?.(), ["10.0.0.2"]);
  });
});

describe("a host name with a trailing dot", () => {
  it("keeps the dot when --find looks it up in DNS", async () => {
    assert.deepEqual(await discover("Shop."), {
      addresses: ["10.0.0.1:7"],
      lookedUp: ["shop."],
      dialed: ["10.0.0.1"],
    });
    assert.deepEqual(await discover("shop.:9"), {
      addresses: ["10.0.0.1:9"],
      lookedUp: ["shop."],
      dialed: ["10.0.0.1"],
    });
    assert.deepEqual(await discover("shop"), {
      addresses: ["10.0.0.1:7"],
      lookedUp: ["shop"],
      dialed: ["10.0.0.1"],
    });
  });

  it("keeps the dot when it is dialed from a discovery list or file, but is stored without the dot as the member's address", async () => {
    const expected = {
      addresses: ["a:7", "b:7", "10.0.0.3:7"],
      lookedUp: [],
      dialed: ["a.", "b", "10.0.0.3"],
    };
    assert.deepEqual(await discover("a.,b,10.0.0.3."), expected);
    assert.deepEqual(await discover("./nodes", "a.:7\nb\n10.0.0.3\n"), expected);
  });

  it("is accepted as an endpoint, but not with two dots", async () => {
    assert.deepEqual(parseAddressList("shop.,a.example.:9"), ["shop.:7238", "a.example.:9"]);
    assert.throws(() => parseAddressList("shop..:9"), UsageError);
    await assert.rejects(discover("shop.."), UsageError);
  });
});
