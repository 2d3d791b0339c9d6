import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { InvalidRequestError } from "../../../src/base/errors.ts";
import { toBytes } from "../../../src/base/checks.ts";
import type { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import { type LevelOptions, listLevel } from "../../../src/client/key_value/list_level.ts";
import { fromByteString, toByteString } from "../../../src/base/text/byte_string.ts";

/** A sorted list of keys, as byte strings, that counts the keys that it returns. */
class CountingStore implements Pick<KeyValueClient, "list"> {
  readonly #keys: readonly string[];
  keysRead = 0;

  constructor(keys: readonly string[]) {
    this.#keys = [...keys].sort((a, b) => a < b ? -1 : 1);
  }

  list: KeyValueClient["list"] = (prefix = "", { after = "", limit = 1_000 } = {}) => {
    const [start, last] = [toByteString(toBytes(prefix)), toByteString(toBytes(after))];
    const keys = this.#keys.filter((key) => key > last && key.startsWith(start));
    const rest = { value: new Uint8Array(0), revision: 1, createRevision: 1, version: 1 };
    const items = keys.slice(0, limit).map((key) => ({ key: fromByteString(key), ...rest }));
    this.keysRead += items.length;
    const more = keys.length > limit;
    return Promise.resolve({ type: "list", revision: 1, items, more, servedBy: 1, ageMs: 0 });
  };

  /** Reads all pages, and puts sub-prefixes in brackets. */
  async level(prefix: string, options: LevelOptions = {}): Promise<string[]> {
    const { entries, more } = await listLevel(this, prefix, options);
    const names = entries.map(({ key, isPrefix }) =>
      isPrefix ? `[${toByteString(key)}]` : toByteString(key)
    );
    if (!more) return names;
    return [...names, ...await this.level(prefix, { ...options, after: entries.at(-1)!.key })];
  }
}

function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, number) => `${prefix}${number}`);
}

describe("listLevel", () => {
  const store = new CountingStore(["/x", "a", "a/", "a//b", "a/b", "a/b/c", "a0", "b::c", "b:d"]);

  it("returns each key and sub-prefix once, with any page size", async () => {
    for (const limit of [0, 1, 2]) {
      assert.deepEqual(await store.level("", { limit }), ["[/]", "a", "[a/]", "a0", "b::c", "b:d"]);
      assert.deepEqual(await store.level("a/", { limit }), ["a/", "[a//]", "a/b", "[a/b/]"]);
    }
  });

  it("accepts any non-empty separator", async () => {
    assert.deepEqual(await store.level("b", { separator: "::" }), ["[b::]", "b:d"]);
    await assert.rejects(store.level("", { separator: "" }), InvalidRequestError);
  });

  it("skips the keys of large sub-prefixes", async () => {
    const large = new CountingStore([..."abcde"].flatMap((name) => numbered(`${name}/`, 20_000)));
    assert.deepEqual(await large.level(""), ["[a/]", "[b/]", "[c/]", "[d/]", "[e/]"]);
    assert.ok(large.keysRead < 500, `${large.keysRead} keys were read`);
  });

  it("skips past a sub-prefix whose keys continue with the byte 0xff", async () => {
    const high = new CountingStore([...numbered(`a/${"\xff".repeat(20)}`, 200), "a0"]);
    assert.deepEqual(await high.level("", { limit: 1 }), ["[a/]", "a0"]);
  });
});
