import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AssertionError } from "../../../src/base/assert.ts";
import { recordOffset, type RecordParts, TailCache } from "../../../src/core/driver/tail_cache.ts";
import { TAIL_CACHE_BYTES_KEPT } from "../../../src/base/limits.ts";
import { MemoryBudgets } from "../../../src/base/runtime/memory_budgets.ts";
import type { RecordBatch } from "../../../src/core/storage/log/log.ts";
import { recordHeader } from "../../../src/core/storage/log/record.ts";
import { createBatch, readBatch } from "../../../src/tools/testing/log_batches.ts";
import { ManualMemory } from "../../kit/manual_memory.ts";
import { fc } from "../../kit/fast_check.ts";

const RECORD_BYTES = 144;

function batch(firstIndex: number, count: number, term = 1): RecordBatch {
  return createBatch({ firstIndex, count, term });
}

/** Returns a cache with batches of these sizes, starting at index 1. */
function cacheOf(bytesMax: number, ...counts: number[]): TailCache {
  const cache = new TailCache(bytesMax);
  let next = 1;
  for (const count of counts) {
    cache.push(batch(next, count));
    next += count;
  }
  return cache;
}

function indexesOf(found: RecordParts | null): number[] {
  if (found === null) return [];
  const { parts, lastIndex, bytes } = found;
  assert.equal(parts.reduce((sum, part) => sum + part.length, 0), bytes);
  const indexes = parts.flatMap((part) =>
    readBatch({ firstIndex: 0, lastIndex: 0, bytes: part }).map(({ index }) => index)
  );
  assert.equal(indexes[indexes.length - 1], lastIndex);
  return indexes;
}

describe("TailCache", () => {
  it("is initially empty", () => {
    const cache = new TailCache(1_000);
    assert.equal(cache.firstIndex, Infinity);
    assert.equal(cache.batchAt(1), null);
    assert.equal(cache.range(1, 9, 1_000), null);
    cache.truncateSuffix(0);
  });

  it("finds the batch that contains an index", () => {
    const cache = cacheOf(1e6, 3, 1, 5, 2);
    const found = Array.from({ length: 13 }, (_, i) => cache.batchAt(i)?.firstIndex ?? null);
    assert.deepEqual(found, [null, 1, 1, 1, 4, 5, 5, 5, 5, 5, 10, 10, null]);
  });

  it("evicts the oldest batches if over its size, but never the last one", () => {
    const cache = cacheOf(4 * RECORD_BYTES, 2, 2, 1);
    assert.equal(cache.firstIndex, 3);
    cache.push(batch(6, 100));
    assert.equal(cache.firstIndex, 6);
    assert.deepEqual(indexesOf(cache.range(105, 105, 1)), [105]);
    for (let index = 106; index < 4_000; index += 1) cache.push(batch(index, 1));
    assert.equal(cache.firstIndex, 3_996);
    assert.equal(cache.batchAt(3_995), null);
    assert.equal(cache.batchAt(3_999)?.firstIndex, 3_999);
  });

  it("keeps the leader's unapplied commands beyond its budget, but not beyond its size", () => {
    const count = 4_000;
    const bytes = count * RECORD_BYTES;
    // A sixteenth of this limit is less than one batch.
    const budgets = new MemoryBudgets({ nowMs: () => 0 }, new ManualMemory(8 * bytes));
    const cache = new TailCache(3 * bytes, budgets);
    const pushWith = (number: number, neededBytes: number): number => {
      cache.push(batch(1 + number * count, count), neededBytes);
      return (cache.firstIndex - 1) / count;
    };
    assert.deepEqual([1, 2, 3, 4].map((needed, i) => pushWith(i, needed * bytes)), [0, 0, 0, 1]);
    assert.equal(pushWith(4, 2 * bytes), 3);
    assert.equal(pushWith(5, 0), 5);
  });

  it("releases unneeded batches, but keeps a minimum number of recent bytes", () => {
    const half = Math.ceil(TAIL_CACHE_BYTES_KEPT / 2 / RECORD_BYTES);
    const cache = cacheOf(1e9, 1, half, 1, half, half);
    cache.evictUpTo(0);
    assert.equal(cache.firstIndex, 1);
    cache.evictUpTo(half);
    assert.equal(cache.firstIndex, 2, "the second batch still has needed entries");
    cache.evictUpTo(3 * half + 2);
    assert.equal(cache.firstIndex, half + 3, "two halves stay");
    assert.equal(cache.batchAt(half + 2), null);
    cache.push(batch(3 * half + 3, 2 * half));
    cache.evictUpTo(3 * half + 2);
    assert.equal(cache.firstIndex, 3 * half + 3);
    cache.evictUpTo(Infinity);
    assert.equal(cache.firstIndex, 3 * half + 3, "the last batch stays");
    assert.deepEqual(indexesOf(cache.range(3 * half + 3, 3 * half + 3, 1)), [3 * half + 3]);
    cache.truncateSuffix(0);
    cache.evictUpTo(Infinity);
    assert.equal(cache.firstIndex, Infinity);
  });

  it("rejects a batch that does not directly follow the last one", () => {
    for (const firstIndex of [2, 3, 5, 9]) {
      assert.throws(() => cacheOf(1e6, 3).push(batch(firstIndex, 1)), AssertionError);
    }
  });

  it("accepts any first index after it was emptied", () => {
    const cache = cacheOf(1e6, 3);
    cache.truncateSuffix(0);
    assert.equal(cache.firstIndex, Infinity);
    cache.push(batch(1, 1, 2));
    assert.equal(cache.firstIndex, 1);
  });

  it("returns a range as whole batches where possible, without copying", () => {
    const cache = cacheOf(1e6, 3, 2, 4);
    const found = cache.range(1, 9, 1e6)!;
    assert.deepEqual(found.parts, [1, 4, 6].map((index) => cache.batchAt(index)!.bytes));
    assert.equal(found.parts[0], cache.batchAt(1)!.bytes);
    assert.deepEqual(indexesOf(cache.range(2, 7, 1e6)), [2, 3, 4, 5, 6, 7]);
  });

  it("returns at least one record, and as many as fit the byte limit", () => {
    const cache = cacheOf(1e6, 3, 3);
    assert.deepEqual(indexesOf(cache.range(2, 6, 1)), [2]);
    assert.deepEqual(indexesOf(cache.range(2, 6, 2 * RECORD_BYTES)), [2, 3]);
    assert.deepEqual(indexesOf(cache.range(2, 6, 3 * RECORD_BYTES - 1)), [2, 3]);
    assert.deepEqual(indexesOf(cache.range(2, 6, 3 * RECORD_BYTES)), [2, 3, 4]);
  });

  it("drops truncated entries, even in the middle of a batch", () => {
    const cache = cacheOf(1e6, 3, 3, 3);
    cache.truncateSuffix(20);
    cache.truncateSuffix(5);
    assert.equal(cache.batchAt(6), null);
    assert.deepEqual(indexesOf(cache.range(1, 99, 1e6)), [1, 2, 3, 4, 5]);
    cache.push(batch(6, 2, 9));
    const bytes = cache.batchAt(6)!.bytes;
    assert.equal(recordHeader(bytes, 0).term, 9);
    cache.truncateSuffix(3);
    assert.deepEqual(indexesOf(cache.range(3, 99, 1e6)), [3]);
  });

  it("counts its bytes correctly after a truncation", () => {
    const cache = cacheOf(6 * RECORD_BYTES, 6);
    cache.truncateSuffix(4);
    cache.push(batch(5, 2, 2));
    assert.equal(cache.firstIndex, 1, "six records fit again");
    cache.push(batch(7, 1, 2));
    assert.equal(cache.firstIndex, 5);
  });

  it("matches the tail of an array model under random pushes and truncations", async () => {
    const step = fc.oneof(
      fc.record({ push: fc.integer({ min: 1, max: 6 }) }),
      fc.record({ keep: fc.nat(40) }),
    );
    await fc.assert(fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      const cache = new TailCache(10 * RECORD_BYTES);
      /** The term of each entry. */
      const log: number[] = [];
      for (const [at, change] of steps.entries()) {
        if ("push" in change) {
          cache.push(batch(log.length + 1, change.push, at + 1));
          for (let i = 0; i < change.push; i += 1) log.push(at + 1);
        } else {
          cache.truncateSuffix(Math.min(change.keep, log.length));
          log.length = Math.min(change.keep, log.length);
        }
        for (let index = 1; index <= log.length + 1; index += 1) {
          const found = cache.batchAt(index);
          assert.equal(found !== null, index >= cache.firstIndex && index <= log.length);
          if (found === null) continue;
          const header = recordHeader(found.bytes, recordOffset(found, index));
          assert.deepEqual([header.index, header.term], [index, log[index - 1]]);
        }
        const held = Math.max(0, log.length - cache.firstIndex + 1);
        assert.ok(held === 0 || held <= 10 + 5, `${held} records are held`);
      }
    }));
  });
});
