import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RevisionCompactedError } from "../../../src/base/errors.ts";
import { type KeyHistory, keyHistory } from "../../../src/client/key_value/key_history.ts";
import { RecipeWorld } from "../recipes/recipe_world.ts";

function summarize({ revisions }: KeyHistory): string[] {
  return revisions.map(({ op, value }) => op === "put" ? new TextDecoder().decode(value) : op);
}

describe("keyHistory", () => {
  it("lists writes, deletions and expiries, newest first, also page by page", async () => {
    const world = new RecipeWorld(1);
    const { store } = world.client("reader");
    await world.settle(store.put("key", "one"));
    await world.settle(store.delete("key"));
    await world.settle(store.put("key", "two", { lifetime: { type: "ttl", ttlMs: 100 } }));
    await world.pass(2_000);
    // These writes put the earlier changes outside the first range of a search with a limit.
    await world.settle(Promise.all(Array.from({ length: 1_100 }, () => store.put("key2", ""))));
    await world.settle(store.put("key", "three"));
    const all = await world.settle(keyHistory(store, "key"));
    assert.deepEqual(summarize(all), ["three", "expire", "two", "delete", "one"]);
    const first = await world.settle(keyHistory(store, "key", { limit: 3 }));
    const revision = first.revisions.at(-1)!.revision - 1;
    const second = await world.settle(keyHistory(store, "key", { limit: 2, revision }));
    assert.deepEqual([...first.revisions, ...second.revisions], all.revisions);
    assert.deepEqual([all.more, first.more, second.more], [false, true, false]);
    assert.deepEqual(summarize(await world.settle(keyHistory(store, "ke"))), []);
  });

  it("does not search the changes after the key's last write", async () => {
    const world = new RecipeWorld(3);
    const { store } = world.client("reader");
    await world.settle(store.put("key", "one"));
    await world.settle(Promise.all(Array.from({ length: 1_100 }, () => store.put("key2", ""))));
    const starts: (number | undefined)[] = [];
    const watch = store.watch.bind(store);
    store.watch = (key, options) => {
      starts.push(options?.from);
      return watch(key, options);
    };
    const history = await world.settle(keyHistory(store, "key", { limit: 20 }));
    assert.deepEqual([summarize(history), starts], [["one"], [1]]);
  });

  it("ends with the key's value at the compaction revision", async () => {
    const world = new RecipeWorld(2);
    const { store } = world.client("reader");
    await world.settle(store.put("idle", "old"));
    const oldest = await world.settle(store.put("key", "one"));
    await world.settle(store.put("key", "two"));
    const { revision } = await world.settle(store.put("key", "three"));
    await world.settle(store.compactHistory(revision));
    const history = await world.settle(keyHistory(store, "key"));
    assert.deepEqual([summarize(history), history.keptFrom], [["three", "two"], revision]);
    assert.deepEqual(summarize(await world.settle(keyHistory(store, "idle"))), ["old"]);
    const refused = await world.outcomeOf(keyHistory(store, "key", { revision: oldest.revision }));
    assert.ok(refused instanceof RevisionCompactedError);
  });
});
