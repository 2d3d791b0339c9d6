/** The queues of a segmented log: unwritten records, and pending syncs and file operations. */
import { assert } from "../../../base/assert.ts";
import type { Index } from "../../../base/types.ts";
import type { RecordBatch } from "./log.ts";
import { recordEnd } from "./record.ts";

/** A queued change to the log's files other than an append, such as a truncation. */
export interface Operation {
  /**
   * True if the operation needs no disk space and may free some. It may overtake syncs at any time,
   * and all other work while the disk is full.
   */
  readonly freesSpace: boolean;
  readonly run: () => Promise<void>;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

interface SyncWaiter {
  /** `done` is called after this index is durable. */
  target: Index;
  readonly done: (error: Error | null) => void;
}

/** Completes syncs and operations one at a time in request order (but see `freesSpace`). */
export class WorkQueue {
  #queuedWork: (SyncWaiter | Operation)[] = [];

  get hasSync(): boolean {
    return this.#queuedWork.some(isSyncWaiter);
  }

  add(work: SyncWaiter | Operation): void {
    this.#queuedWork.push(work);
  }

  /** Lowers the targets of pending syncs after a truncation. */
  clampSyncTargets(lastIndex: Index): void {
    for (const work of this.#queuedWork) {
      if (isSyncWaiter(work)) work.target = Math.min(work.target, lastIndex);
    }
  }

  /** Completes the syncs at the front of the queue whose entries are durable. */
  completeSyncs(durableIndex: Index): void {
    const waiting = this.#queuedWork;
    const first = waiting[0];
    // Fast path for the usual case.
    if (waiting.length === 1 && isSyncWaiter(first!)) {
      if (first.target > durableIndex) return;
      waiting.pop();
      return first.done(null);
    }
    const blocked = waiting.findIndex((work) =>
      isSyncWaiter(work) ? work.target > durableIndex : !work.freesSpace
    );
    const end = blocked < 0 ? waiting.length : blocked;
    if (end === 0) return;
    // Operations that free space keep their position in the queue.
    this.#queuedWork = waiting.filter((work, at) => at >= end || !isSyncWaiter(work));
    for (const { done } of waiting.slice(0, end).filter(isSyncWaiter)) done(null);
  }

  /** Returns null if no operation can run, or if a sync must complete first. */
  takeOperation(hasSpace: boolean): Operation | null {
    const at = this.#queuedWork.findIndex((work) =>
      !isSyncWaiter(work) && (hasSpace || work.freesSpace)
    );
    const next = this.#queuedWork[at];
    if (next === undefined || isSyncWaiter(next)) return null;
    if (!next.freesSpace && this.#queuedWork.slice(0, at).some(isSyncWaiter)) return null;
    this.#queuedWork.splice(at, 1);
    return next;
  }

  /** The failed attempt to run `operation` must not have changed anything. */
  requeue(operation: Operation): void {
    assert(!operation.freesSpace, "an operation that frees space is waiting for space");
    this.#queuedWork.unshift(operation);
  }

  failOperations(error: Error): void {
    const waiting = this.#queuedWork;
    this.#queuedWork = waiting.filter(isSyncWaiter);
    for (const work of waiting) if (!isSyncWaiter(work)) work.reject(error);
  }

  fail(error: Error): void {
    this.failOperations(error);
    for (const work of this.#queuedWork.splice(0)) if (isSyncWaiter(work)) work.done(error);
  }
}

function isSyncWaiter(work: SyncWaiter | Operation): work is SyncWaiter {
  return "target" in work;
}

/** Unwritten records, as batches in index order without gaps. */
export class PendingRecords {
  #batches: RecordBatch[] = [];
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  get firstRecordBytes(): number {
    const first = this.#batches[0];
    return first === undefined ? 0 : recordEnd(first.bytes, 0);
  }

  push(batch: RecordBatch): void {
    const last = this.#batches.at(-1);
    assert(
      last === undefined || batch.firstIndex === last.lastIndex + 1,
      "the batch starts at {}, but the previous one ends at {}",
      batch.firstIndex,
      last?.lastIndex,
    );
    assert(batch.bytes.length > 0, "the batch from {} is empty", batch.firstIndex);
    this.#batches.push(batch);
    this.#bytes += batch.bytes.length;
  }

  /** Removes and returns the first records that fit into `bytesMax`, which may be none. */
  take(bytesMax: number): RecordBatch[] {
    assert(bytesMax >= 0, "the byte limit {} is negative", bytesMax);
    let bytes = 0;
    let count = 0;
    while (count < this.#batches.length) {
      const size = this.#batches[count]!.bytes.length;
      if (bytes + size > bytesMax) break;
      bytes += size;
      count += 1;
    }
    const next = this.#batches[count];
    const taken = this.#batches.splice(0, count);
    if (next !== undefined) {
      const { head, rest } = splitBatch(next, { bytesMax: bytesMax - bytes });
      if (head !== null) {
        taken.push(head);
        bytes += head.bytes.length;
        assert(
          rest !== null,
          () => `tried to split a batch of ${next.bytes.length} bytes that fits`,
        );
        this.#batches[0] = rest;
      }
    }
    this.#bytes -= bytes;
    assert(this.#bytes >= 0, "the pending byte count {} is negative", this.#bytes);
    return taken;
  }

  truncateSuffix(lastIndexKept: Index): void {
    while (this.#batches.length > 0) {
      const last = this.#batches.at(-1)!;
      if (last.lastIndex <= lastIndexKept) return;
      this.#batches.pop();
      this.#bytes -= last.bytes.length;
      assert(this.#bytes >= 0, () => `the pending byte count ${this.#bytes} is negative`);
      const { head } = splitBatch(last, { lastIndex: lastIndexKept });
      if (head !== null) this.push(head);
    }
    assert(this.#bytes === 0, () => `${this.#bytes} bytes are pending without a batch`);
  }

  /** Does not copy the bytes of the records. */
  slices(firstIndex: Index, lastIndex: Index): RecordBatch[] {
    assert(firstIndex <= lastIndex, () => `the range ${firstIndex} to ${lastIndex} is empty`);
    const slices: RecordBatch[] = [];
    for (const batch of this.#batches) {
      if (batch.lastIndex < firstIndex) continue;
      if (batch.firstIndex > lastIndex) break;
      let slice: RecordBatch | null = batch;
      if (slice.firstIndex < firstIndex) {
        slice = splitBatch(slice, { lastIndex: firstIndex - 1 }).rest;
      }
      if (slice !== null) slice = splitBatch(slice, { lastIndex }).head;
      assert(
        slice !== null,
        () => `the batch ${batch.firstIndex} to ${batch.lastIndex} has no records in the range`,
      );
      slices.push(slice);
    }
    return slices;
  }
}

/**
 * Splits a batch at a record boundary. `head` has at most `bytesMax` bytes and no record after
 * `lastIndex`. A part that would be empty is null.
 */
export function splitBatch(
  batch: RecordBatch,
  { bytesMax = Infinity, lastIndex = Infinity }: { bytesMax?: number; lastIndex?: Index },
): { head: RecordBatch | null; rest: RecordBatch | null } {
  const { bytes } = batch;
  if (batch.lastIndex <= lastIndex && bytes.length <= bytesMax) return { head: batch, rest: null };
  let offset = 0;
  let index = batch.firstIndex;
  while (index <= lastIndex && offset < bytes.length) {
    const end = recordEnd(bytes, offset);
    if (end > bytesMax) break;
    offset = end;
    index += 1;
  }
  assert(offset < bytes.length, () => `the batch has no record at offset ${offset}`);
  assert(index <= batch.lastIndex, () => `index ${index} is after the end of the batch`);
  if (index === batch.firstIndex) return { head: null, rest: batch };
  return {
    head: { firstIndex: batch.firstIndex, lastIndex: index - 1, bytes: bytes.subarray(0, offset) },
    rest: { firstIndex: index, lastIndex: batch.lastIndex, bytes: bytes.subarray(offset) },
  };
}
