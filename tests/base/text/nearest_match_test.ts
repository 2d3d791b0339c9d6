import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { nearestMatch } from "../../../src/base/text/nearest_match.ts";

describe("nearestMatch", () => {
  const words = ["status", "start", "shell", "get", "put", "leader"];

  it("matches despite swapped, missing or wrong letters", () => {
    assert.equal(nearestMatch("stauts", words), "status");
    assert.equal(nearestMatch("lader", words), "leader");
    assert.equal(nearestMatch("STATUS", words), "status");
    assert.equal(nearestMatch("gat", words), "get");
  });

  it("matches a prefix", () => {
    assert.equal(nearestMatch("lead", words), "leader");
  });

  it("returns undefined if no word is similar", () => {
    assert.equal(nearestMatch("xyzzy", words), undefined);
    assert.equal(nearestMatch("", words), undefined);
  });
});
