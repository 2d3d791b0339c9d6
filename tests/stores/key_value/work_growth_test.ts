/**
 * Counts the work of key operations at two sizes, and fails if it grows faster than the job. Unlike
 * timings, counts reveal a quadratic algorithm on any machine.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LIST_ITEMS_MAX } from "../../../src/base/limits.ts";
import { prefixRange } from "../../../src/client/key_value/key_range.ts";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import { runToCompletion } from "../../../src/core/state_machine/long_work.ts";
import { decodeKvResult, encodeKvQuery } from "../../../src/wire/key_value/kv_codec.ts";
import {
  type KvRange,
  type KvRangeResult,
  PLAIN_RANGE,
} from "../../../src/wire/key_value/kv_messages.ts";
import { EntryPages } from "../../../src/stores/key_value/entry_pages.ts";
import { KeyCursor } from "../../../src/stores/key_value/key_order.ts";
import { queryRange } from "../../../src/stores/key_value/key_value_range.ts";
import { KeyValueTable, NO_ENTRY } from "../../../src/stores/key_value/key_value_table.ts";
import { KeyValueLeases } from "../../../src/stores/key_value/key_value_leases.ts";
import { LineWorld } from "../../cli/line_world.ts";
import { StoreProposer } from "../../cli/store_proposer.ts";
import { bytes, textOf } from "./watched_replica.ts";

const SCALE = 4;
const TOLERANCE = 1.25;

type Method = (...args: unknown[]) => unknown;
type CountedMethod = readonly [owner: object, name: string];

/** Every scan of the keys tests each entry with this method. */
const KEY_VISITS: readonly CountedMethod[] = [[EntryPages.prototype, "isThere"]];

/** Counts the calls of `methods` during `job`. */
async function countCalls(methods: readonly CountedMethod[], job: () => unknown): Promise<number> {
  let calls = 0;
  const restorers = methods.map(([owner, name]) => {
    const members = owner as Record<string, Method>;
    const original = members[name]!;
    members[name] = function (...args) {
      calls += 1;
      return original.apply(this, args);
    };
    return () => members[name] = original;
  });
  try {
    await job();
  } finally {
    for (const restore of restorers) restore();
  }
  return calls;
}

async function assertGrowth(
  growth: "constant" | "linear",
  size: number,
  workAt: (size: number) => Promise<number>,
): Promise<void> {
  const small = await workAt(size);
  const large = await workAt(SCALE * size);
  const largeMax = TOLERANCE * small * (growth === "linear" ? SCALE : 1);
  assert.ok(small > 0 && large <= largeMax, `the work grew from ${small} to ${large}`);
}

function keyAt(number: number): string {
  return `k/${String(number).padStart(5, "0")}`;
}

function puts(first: number, count: number): { put: string; value: string }[] {
  return Array.from({ length: count }, (_, at) => ({ put: keyAt(first + at), value: "v" }));
}

/** `count` must be a multiple of 100. */
async function fill(store: KeyValueClient, count: number): Promise<void> {
  for (let at = 0; at < count; at += 100) await store.transaction({ then: puts(at, 100) });
}

async function filledStore(count: number): Promise<StoreProposer> {
  const proposer = new StoreProposer();
  await fill(new KeyValueClient(proposer), count);
  return proposer;
}

function readRange({ store }: StoreProposer, range: Partial<KvRange>): KvRangeResult {
  const query = { ...PLAIN_RANGE, keys: prefixRange(bytes("k/")), ...range };
  return decodeKvResult(store.query(encodeKvQuery(query))) as KvRangeResult;
}

describe("a sorted range with a limit", () => {
  it("finds its entries among several thousand keys, and keeps ties in key order", async () => {
    const proposer = await filledStore(2_500);
    const keysBy = (by: KvRange["order"]["by"]): string[] =>
      readRange(proposer, { limit: 2, order: { by, descending: true } }).entries
        .map(({ key }) => textOf(key));
    assert.deepEqual(keysBy("revision"), [keyAt(2_400), keyAt(2_401)]);
    assert.deepEqual(keysBy("version"), [keyAt(0), keyAt(1)]);
  });
});

describe("a read among deleted keys that the history retains", () => {
  // The keys are created out of order, so that they fill several overlapping runs.
  const count = 14_000;
  const created = Array.from({ length: count }, (_, at) => at * 6_007 % count);
  const isKept = (number: number): boolean => number % 997 < 2;
  const keptKeys = created.filter(isKept).sort((a, b) => a - b).map(keyAt);

  function startRead(descending: boolean): ReturnType<typeof queryRange> {
    const table = new KeyValueTable();
    table.history.begin(1);
    const write = { found: NO_ENTRY, value: bytes("v"), revision: 2, attachment: null };
    for (const number of created) table.put(bytes(keyAt(number)), write);
    for (const number of created.filter((number) => !isKept(number))) {
      table.delete(table.find(bytes(keyAt(number))), { op: "delete", revision: 3 });
    }
    const order = { by: "key", descending } as const;
    return queryRange(table, { ...PLAIN_RANGE, keys: prefixRange(bytes("k/")), order });
  }

  for (const descending of [false, true]) {
    it(`skips them in batches, in ${descending ? "descending" : "ascending"} order`, async () => {
      const read = startRead(descending);
      const moves = await countCalls([[KeyCursor.prototype, "next"]], () => {
        const keys = runToCompletion(read).entries.map(({ key }) => textOf(key));
        assert.deepEqual(keys, descending ? keptKeys.toReversed() : keptKeys);
      });
      assert.ok(moves < count / 32, `the cursor moved ${moves} times`);
    });
  }

  it("can pause after each batch", async () => {
    const read = startRead(false);
    for (let isDone = false; !isDone;) {
      const visits = await countCalls(KEY_VISITS, () => isDone = read.next().done === true);
      assert.ok(visits < 100, `one step visited ${visits} keys`);
    }
  });
});

describe("the work of", () => {
  it("a transaction is linear in its puts", async () => {
    const searches: CountedMethod[] = [[Set.prototype, "has"], [Array.prototype, "some"]];
    await assertGrowth("linear", 32, (size) => {
      const store = new KeyValueClient(new StoreProposer());
      return countCalls(searches, () => store.transaction({ then: puts(0, size) }));
    });
  });

  it("the lease list is linear in the leases", async () => {
    await assertGrowth("linear", 2 * LIST_ITEMS_MAX, async (size) => {
      const store = new KeyValueClient(new StoreProposer());
      for (let i = 0; i < size; i += 1) await store.grantLease(60_000);
      const ids: number[] = [];
      const generator = Object.getPrototypeOf(new KeyValueLeases().values());
      const work = await countCalls([[generator, "next"]], async () => {
        for await (const { id } of store.leases()) ids.push(id);
      });
      assert.deepEqual(ids, Array.from({ length: size }, (_, at) => ids[0]! + at));
      return work;
    });
  });

  it("an export of a prefix does not depend on the other keys", async () => {
    await assertGrowth("constant", 200, async (size) => {
      const world = await LineWorld.withLeader(1, { nodeCount: 1 });
      await world.settle(fill(world.storeAt(world.node(1)), size));
      return await countCalls(KEY_VISITS, () => world.exec("export --prefix k/0001"));
    });
  });

  it("reading the last key does not depend on the other keys", async () => {
    await assertGrowth("constant", 200, async (size) => {
      const proposer = await filledStore(size);
      return await countCalls(KEY_VISITS, () => {
        const last = readRange(proposer, { limit: 1, order: { by: "key", descending: true } });
        assert.deepEqual([textOf(last.entries[0]!.key), last.more], [keyAt(size - 1), true]);
      });
    });
  });

  it("a read by create revision is one visit for each key, and loads no more of a longer queue", async () => {
    await assertGrowth("constant", 400, async (size) => {
      const store = new KeyValueClient(await filledStore(size));
      const { createRevision: createRevisionMax } = (await store.getItem(keyAt(size / 2)))!;
      const read = async (descending: boolean): Promise<string[]> => {
        const order = { by: "createRevision", descending } as const;
        const then = [{ list: "k/", order, limit: 2, createRevisionMax }];
        const { results } = await store.transaction({ then });
        return results[0]!.items.map(({ key }) => textOf(key));
      };
      assert.equal(await countCalls(KEY_VISITS, () => read(true)), size);
      return await countCalls([[EntryPages.prototype, "entry"]], async () => {
        assert.deepEqual(await read(false), [keyAt(0), keyAt(1)]);
        assert.deepEqual(await read(true), [keyAt(size / 2), keyAt(size / 2 + 1)]);
      });
    });
  });

  it("a listing whose pages count the remaining keys is linear in the keys", async () => {
    await assertGrowth("linear", 500, async (size) => {
      const proposer = await filledStore(size);
      const { end } = prefixRange(bytes("k/"));
      const countFrom = (at: number, revision = 0): number => {
        const keys = { key: bytes(keyAt(at)), end };
        return readRange(proposer, { keys, revision, limit: 20, withCount: true }).count;
      };
      const work = await countCalls(KEY_VISITS, () => {
        for (let at = 0; at < size; at += 20) assert.equal(countFrom(at), size - at);
      });
      const before = proposer.index;
      assert.equal(countFrom(0), size);
      await new KeyValueClient(proposer).delete(keyAt(size - 1));
      assert.deepEqual([countFrom(20), countFrom(40, before)], [size - 21, size - 40]);
      return work;
    });
  });
});
