import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { NotFoundError, RevisionCompactedError } from "../../../src/base/errors.ts";
import { KEY_BYTES_MAX, LIST_READ_AHEAD_BYTES_MAX } from "../../../src/base/limits.ts";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import { type ListingSource, listPages, readAhead } from "../../../src/client/key_value/listing.ts";
import { drainMicrotasks } from "../../kit/microtask_drain.ts";
import { StoreProposer } from "../../cli/store_proposer.ts";

const KEYS = ["k/a", "k/b", "k/c", "k/d", "k/e"];
const decoder = new TextDecoder();

async function storeOf(keys: readonly string[]): Promise<KeyValueClient> {
  const store = new KeyValueClient(new StoreProposer());
  for (const key of keys) await store.put(key, "old");
  return store;
}

function sourceOf(store: KeyValueClient): ListingSource {
  return {
    list: (page) => store.list("k/", page),
    listAndCount: (page) => store.listAndCount("k/", page),
  };
}

async function compactAll(store: KeyValueClient): Promise<void> {
  await store.put("other", "");
  await store.compactHistory((await store.put("other", "")).revision);
}

/** Lists two keys per page, and runs `change` after the first page. */
async function listAround(change: (store: KeyValueClient) => Promise<unknown>): Promise<string[]> {
  const store = await storeOf(KEYS);
  const keys: string[] = [];
  for await (const { items } of listPages(sourceOf(store), { limit: 2 })) {
    if (keys.length === 0) await change(store);
    keys.push(...items.map(({ key }) => decoder.decode(key)));
  }
  return keys;
}

describe("listPages", () => {
  it("reads every page at the revision of the first", async () => {
    const move = { then: [{ delete: "k/e" }, { put: "k/0", value: "" }] };
    assert.deepEqual(await listAround((store) => store.transaction(move)), KEYS);
  });

  it("continues after a compaction if the unread keys are unchanged, and omits new keys", async () => {
    const keys = await listAround(async (store) => {
      await store.delete("k/a");
      for (const key of ["k/b", "k/b1", "k/b2", "k/b3", "k/f"]) await store.put(key, "new");
      await compactAll(store);
    });
    assert.deepEqual(keys, KEYS);
  });

  const changes: Record<string, (store: KeyValueClient) => Promise<unknown>> = {
    updated: (store) => store.put("k/d", "new"),
    deleted: (store) => store.delete("k/d"),
    "deleted and created again": (store) => store.delete("k/d").then(() => store.put("k/d", "old")),
  };
  for (const [what, change] of Object.entries(changes)) {
    it(`fails after a compaction if an unread key was ${what}`, async () => {
      const keys = listAround((store) => change(store).then(() => compactAll(store)));
      await assert.rejects(keys, RevisionCompactedError);
    });
  }

  it("finishes in a store that is written before each request and retains no history", async () => {
    const store = await storeOf(KEYS);
    await store.keepHistory({ changesMax: 0, bytesMax: 0 });
    const { list, listAndCount } = sourceOf(store);
    const busy: ListingSource = {
      list: (page) => compactAll(store).then(() => list(page)),
      listAndCount: (page) => compactAll(store).then(() => listAndCount(page)),
    };
    let count = 0;
    for await (const { items } of listPages(busy, { limit: 2 })) count += items.length;
    assert.equal(count, KEYS.length);
  });

  it("finishes a stale listing if a later page reaches a node that is behind", async () => {
    const store = await storeOf(KEYS);
    const list: ListingSource["list"] = (page) =>
      page.revision !== undefined && page.consistency === "stale"
        ? Promise.reject(new NotFoundError("That revision does not exist yet"))
        : store.list("k/", page);
    let count = 0;
    const pages = listPages({ ...sourceOf(store), list }, { limit: 2, consistency: "stale" });
    for await (const { items } of pages) count += items.length;
    assert.equal(count, KEYS.length);
  });
});

describe("readAhead", () => {
  it("reads until its buffer is full, and stops if the consumer leaves", async () => {
    let readCount = 0;
    async function* endless(): AsyncGenerator<number, void> {
      for (;;) yield readCount += 1;
    }
    for await (const page of readAhead(endless(), () => LIST_READ_AHEAD_BYTES_MAX / 4)) {
      await drainMicrotasks();
      assert.ok([4, 5].includes(readCount - page), `read ${readCount} pages at page ${page}`);
      if (page === 10) break;
    }
    await drainMicrotasks();
    assert.equal(readCount, 14);
  });
});

describe("KeyValueClient.items", () => {
  it("yields the original values to a slow loop, although the history is compacted", async () => {
    const store = await storeOf(KEYS);
    const values: string[] = [];
    for await (const { value } of store.items("k/", { limit: 1 })) {
      values.push(decoder.decode(value));
      await drainMicrotasks();
      await store.put("k/e", "new");
      await compactAll(store);
    }
    assert.deepEqual(values, KEYS.map(() => "old"));
  });

  it("continues after a key of the maximum length", async () => {
    const store = await storeOf(["a".repeat(KEY_BYTES_MAX), "b"]);
    const lengths: number[] = [];
    for await (const { key } of store.items("", { limit: 1 })) lengths.push(key.length);
    assert.deepEqual(lengths, [KEY_BYTES_MAX, 1]);
  });
});
