/** Today's schemas follow the compatibility rules of peer.capnp, compared with the previous release. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { PREVIOUS_RELEASE, RELEASES } from "./release_messages.ts";
import { brokenRules, readSchemas } from "./schema_rules.ts";

const current = readSchemas(fileURLToPath(new URL("../..", import.meta.url)));

it("the schemas are compatible with the previous release", () => {
  const released = readFileSync(new URL(`${PREVIOUS_RELEASE}/schemas.txt`, RELEASES), "utf8");
  assert.deepEqual(brokenRules(released, current), []);
});

describe("brokenRules", () => {
  const released = `
    file peer {
      struct Root { items @0 :List(Storage.Item); union { ping @1 :Void; pong @2 :Void; } }
    }
    file storage {
      struct Item { id @0 :UInt32; enum Color { red @0; } }
    }`;
  const changes: readonly (readonly [from: string, to: string, brokenField: string | null])[] = [
    ["union {", "more @3 :Text; union {", null],
    ["pong @2 :Void;", "pong @2 :Void; more @3 :Void;", null],
    ["red @0;", "red @0; blue @1;", null],
    ["red @0;", "blue @0; red @1;", "storage.Color.red"],
    ["UInt32;", "UInt32; more @1 :Bool;", "storage.Item.more"],
    ["UInt32", "UInt64", "storage.Item.id"],
    ["id @0 :UInt32;", "", "storage.Item.id"],
    ["pong @2 :Void; }", "} pong @2 :Void;", "peer.Root.union.pong"],
    ["union {", "more @3 :Bool = true; union {", "peer.Root.more"],
  ];
  for (const [from, to, brokenField] of changes) {
    it(`${brokenField === null ? "accepts" : "reports"} "${to}" in place of "${from}"`, () => {
      const broken = brokenRules(released, released.replace(from, to));
      const fields = broken.map((line) => line.split(":")[0]);
      assert.deepEqual(fields, brokenField === null ? [] : [brokenField]);
    });
  }
});
