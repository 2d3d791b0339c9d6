/**
 * An in-memory cache of the most recent log records, in encoded form. Replication to up-to-date
 * followers and the apply loop read from this cache instead of from storage.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { TAIL_CACHE_BYTES_KEPT } from "../../base/limits.ts";
import { type MemoryBudgets, NO_BUDGETS } from "../../base/runtime/memory_budgets.ts";
import type { RecordBatch } from "../storage/log/log.ts";
import { recordEnd } from "../storage/log/record.ts";
import type { Index } from "../../base/types.ts";

/** A range of consecutive log records, in one or more buffers. */
export interface RecordParts {
  readonly parts: readonly Uint8Array[];
  readonly lastIndex: Index;
  readonly bytes: number;
}

/** Placeholder for an evicted batch, so that the batch's bytes can be garbage collected. */
const DROPPED: RecordBatch = { firstIndex: 0, lastIndex: 0, bytes: new Uint8Array(0) };

export class TailCache {
  readonly #bytesMax: number;
  readonly #budgets: MemoryBudgets;
  /** Consecutive batches in index order. The slots before `#head` were evicted. */
  #batches: RecordBatch[] = [];
  #head = 0;
  #bytes = 0;

  /**
   * The cache stays within `bytesMax`, except that it always keeps the last batch. Only the leader's
   * unapplied commands may exceed its budget.
   */
  constructor(bytesMax: number, budgets: MemoryBudgets = NO_BUDGETS) {
    assert(bytesMax > 0, () => `the cache size ${bytesMax} is not positive`);
    this.#bytesMax = bytesMax;
    this.#budgets = budgets;
  }

  /** `Infinity` if the cache is empty. */
  get firstIndex(): Index {
    return this.#batches[this.#head]?.firstIndex ?? Infinity;
  }

  /**
   * The batch must directly follow the previous one.
   *
   * @param neededBytes The size of this leader's unapplied commands, which have their own budget.
   * Without them in the cache, the leader would read each from its disk once for every node, and
   * each read would delay later commands by several iterations of a busy event loop.
   */
  push(batch: RecordBatch, neededBytes = 0): void {
    const last = this.#batches[this.#batches.length - 1];
    assert(
      last === undefined || batch.firstIndex === last.lastIndex + 1,
      "the batch starts at {}, but the previous one ends at {}",
      batch.firstIndex,
      last?.lastIndex,
    );
    this.#batches.push(batch);
    this.#bytes += batch.bytes.length;
    while (this.#head < this.#batches.length - 1 && this.#isTooLarge(neededBytes)) {
      this.#evictOldestBatch();
    }
    if (this.#head > 1024) {
      this.#batches = this.#batches.slice(this.#head);
      this.#head = 0;
    }
  }

  /**
   * Evicts the records up to `index`, but keeps `TAIL_CACHE_BYTES_KEPT` bytes. Unneeded records
   * would waste memory and add work for the garbage collector.
   */
  evictUpTo(index: Index): void {
    while (this.#head < this.#batches.length - 1) {
      const { lastIndex, bytes } = this.#batches[this.#head]!;
      if (lastIndex > index || this.#bytes - bytes.length < TAIL_CACHE_BYTES_KEPT) return;
      this.#evictOldestBatch();
    }
  }

  truncateSuffix(lastIndexKept: Index): void {
    while (this.#batches.length > this.#head) {
      const last = this.#batches[this.#batches.length - 1]!;
      if (last.lastIndex <= lastIndexKept) break;
      this.#batches.pop();
      this.#bytes -= last.bytes.length;
      if (last.firstIndex > lastIndexKept) continue;
      const end = recordOffset(last, lastIndexKept + 1);
      this.#batches.push({
        firstIndex: last.firstIndex,
        lastIndex: lastIndexKept,
        bytes: last.bytes.subarray(0, end),
      });
      this.#bytes += end;
    }
    if (this.#batches.length === this.#head) {
      this.#batches = [];
      this.#head = 0;
    }
  }

  batchAt(index: Index): RecordBatch | null {
    if (index < this.firstIndex) return null;
    let low = this.#head;
    let high = this.#batches.length - 1;
    // Check the last batch first, because most reads are near the end of the log.
    if (this.#batches[high]!.firstIndex <= index) low = high;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.#batches[middle]!.firstIndex <= index) low = middle;
      else high = middle - 1;
    }
    const batch = this.#batches[low]!;
    return index <= batch.lastIndex ? batch : null;
  }

  /**
   * Returns the records from `firstIndex` to `lastIndex`, limited to `bytesMax` but always at least
   * one. Returns null if the first record is not cached.
   */
  range(firstIndex: Index, lastIndex: Index, bytesMax: number): RecordParts | null {
    const parts: Uint8Array[] = [];
    let bytes = 0;
    let index = firstIndex;
    while (index <= lastIndex) {
      const batch = this.batchAt(index);
      if (batch === null) break;
      const chunk = sliceBatchToRange(
        batch,
        { index, lastIndex, bytesMax: bytesMax - bytes },
        bytes === 0,
      );
      if (chunk === null) break;
      parts.push(chunk.bytes);
      bytes += chunk.bytes.length;
      index = chunk.lastIndex + 1;
      if (chunk.lastIndex < batch.lastIndex) break;
    }
    return parts.length === 0 ? null : { parts, lastIndex: index - 1, bytes };
  }

  #isTooLarge(neededBytes: number): boolean {
    if (this.#bytes > this.#bytesMax) return true;
    const restBytes = this.#bytes - this.#batches[this.#head]!.bytes.length;
    return restBytes >= neededBytes && !this.#budgets.fits("tailCache", this.#bytes);
  }

  #evictOldestBatch(): void {
    this.#bytes -= this.#batches[this.#head]!.bytes.length;
    this.#batches[this.#head] = DROPPED;
    this.#head += 1;
  }
}

/** Returns the byte offset of record `index`. For `lastIndex + 1`, returns the end of the batch. */
export function recordOffset(batch: RecordBatch, index: Index): number {
  let offset = 0;
  for (let i = batch.firstIndex; i < index; i += 1) offset = recordEnd(batch.bytes, offset);
  return offset;
}

function sliceBatchToRange(
  batch: RecordBatch,
  range: { readonly index: Index; readonly lastIndex: Index; readonly bytesMax: number },
  atLeastOne: boolean,
): RecordBatch | null {
  const { index, lastIndex, bytesMax } = range;
  if (
    index === batch.firstIndex && lastIndex >= batch.lastIndex && batch.bytes.length <= bytesMax
  ) {
    return batch;
  }
  const start = recordOffset(batch, index);
  let end = start;
  let last = index - 1;
  while (last < Math.min(lastIndex, batch.lastIndex)) {
    const next = recordEnd(batch.bytes, end);
    const first = atLeastOne && last === index - 1;
    if (next - start > bytesMax && !first) break;
    end = next;
    last += 1;
  }
  if (last < index) return null;
  return { firstIndex: index, lastIndex: last, bytes: batch.bytes.subarray(start, end) };
}
