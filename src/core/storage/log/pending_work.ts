/**
 * The pending work of a log: records that are to be written, and who waits for a sync or for a
 * change of the files.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { Index } from "../../../base/types.ts";
import type { RecordBatch } from "./log.ts";
import { recordEnd } from "./record.ts";

/** A change of the files besides their units, that somebody waits for. */
export interface Operation {
  /**
   * It needs no room and may give some back: while there is none it overtakes everything. Whether
   * it comes before a sync or after makes no difference to either.
   */
  readonly makesRoom: boolean;
  readonly run: () => Promise<void>;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** Somebody who waits for a sync. */
interface SyncWaiter {
  /** Told when this index is durable. */
  target: Index;
  readonly done: (error: Error | null) => void;
}

/**
 * Syncs and operations in the order in which they were asked for, and which they keep: one at a
 * time is done, but for what makes room.
 */
export class WorkQueue {
  #waiting: (SyncWaiter | Operation)[] = [];

  /** Whether somebody waits for a sync. */
  get hasSync(): boolean {
    return this.#waiting.some(isSync);
  }

  /** Takes a caller, or an operation. */
  add(work: SyncWaiter | Operation): void {
    this.#waiting.push(work);
  }

  /** Nobody waits for entries after `lastIndex` any more: they were removed. */
  clip(lastIndex: Index): void {
    for (const work of this.#waiting) {
      if (isSync(work)) work.target = Math.min(work.target, lastIndex);
    }
  }

  /** Answers the syncs that are next and whose entries are durable. */
  answer(durableIndex: Index): void {
    const waiting = this.#waiting;
    const first = waiting[0];
    // Nearly always there is one sync.
    if (waiting.length === 1 && isSync(first!)) {
      if (first.target > durableIndex) return;
      waiting.pop();
      return first.done(null);
    }
    const blocked = waiting.findIndex((work) =>
      isSync(work) ? work.target > durableIndex : !work.makesRoom
    );
    const end = blocked < 0 ? waiting.length : blocked;
    if (end === 0) return;
    // What makes room stays in its place.
    this.#waiting = waiting.filter((work, at) => at >= end || !isSync(work));
    for (const { done } of waiting.slice(0, end).filter(isSync)) done(null);
  }

  /** Takes out the operation that is to run next; null where none is, or a sync comes first. */
  takeOperation(hasRoom: boolean): Operation | null {
    const at = this.#waiting.findIndex((work) => !isSync(work) && (hasRoom || work.makesRoom));
    const next = this.#waiting[at];
    if (next === undefined || isSync(next)) return null;
    if (!next.makesRoom && this.#waiting.slice(0, at).some(isSync)) return null;
    this.#waiting.splice(at, 1);
    return next;
  }

  /** Gives back an operation that was taken and changed nothing: it is the next one again. */
  putBack(operation: Operation): void {
    assert(!operation.makesRoom, "what makes room lacks none");
    this.#waiting.unshift(operation);
  }

  /** Ends the operations that wait. */
  failOperations(error: Error): void {
    const waiting = this.#waiting;
    this.#waiting = waiting.filter(isSync);
    for (const work of waiting) if (!isSync(work)) work.reject(error);
  }

  /** Ends everything that waits. */
  fail(error: Error): void {
    this.failOperations(error);
    for (const work of this.#waiting.splice(0)) if (isSync(work)) work.done(error);
  }
}

function isSync(work: SyncWaiter | Operation): work is SyncWaiter {
  return "target" in work;
}

/** Records that are not written yet: batches in the order of their indexes, without a gap. */
export class PendingRecords {
  #batches: RecordBatch[] = [];
  #bytes = 0;

  /** The bytes of all records. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The size of the first record; 0 where there is none. */
  get firstRecordBytes(): number {
    const first = this.#batches[0];
    return first === undefined ? 0 : recordEnd(first.bytes, 0);
  }

  /** Takes a batch that follows the last one. */
  push(batch: RecordBatch): void {
    const last = this.#batches.at(-1);
    assert(
      last === undefined || batch.firstIndex === last.lastIndex + 1,
      "the batch starts at {}, the last one ends at {}",
      batch.firstIndex,
      last?.lastIndex,
    );
    assert(batch.bytes.length > 0, "the batch from {} is empty", batch.firstIndex);
    this.#batches.push(batch);
    this.#bytes += batch.bytes.length;
  }

  /** Removes and returns the records that fit into `bytesMax`; none if the first is larger. */
  take(bytesMax: number): RecordBatch[] {
    assert(bytesMax >= 0, "the limit is {}", bytesMax);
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
        assert(rest !== null, () => `a batch of ${next.bytes.length} bytes fits after all`);
        this.#batches[0] = rest;
      }
    }
    this.#bytes -= bytes;
    assert(this.#bytes >= 0, "{} bytes are left", this.#bytes);
    return taken;
  }

  /** Removes the records after `lastIndexKept`. */
  truncateSuffix(lastIndexKept: Index): void {
    while (this.#batches.length > 0) {
      const last = this.#batches.at(-1)!;
      if (last.lastIndex <= lastIndexKept) return;
      this.#batches.pop();
      this.#bytes -= last.bytes.length;
      assert(this.#bytes >= 0, () => `${this.#bytes} bytes are left`);
      const { head } = splitBatch(last, { lastIndex: lastIndexKept });
      if (head !== null) this.push(head);
    }
    assert(this.#bytes === 0, () => `${this.#bytes} bytes are left of nothing`);
  }

  /** The records from `firstIndex` to `lastIndex` as far as they are here; the bytes are shared. */
  slices(firstIndex: Index, lastIndex: Index): RecordBatch[] {
    assert(firstIndex <= lastIndex, () => `the range is ${firstIndex} to ${lastIndex}`);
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
        () => `the batch ${batch.firstIndex} to ${batch.lastIndex} holds nothing`,
      );
      slices.push(slice);
    }
    return slices;
  }
}

/**
 * Splits a batch between two records, after so many bytes at most, or after an index at the latest;
 * either part is null where it would be empty.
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
  assert(offset < bytes.length, () => `the batch has no record behind ${offset}`);
  assert(index <= batch.lastIndex, () => `index ${index} is behind the batch`);
  if (index === batch.firstIndex) return { head: null, rest: batch };
  return {
    head: { firstIndex: batch.firstIndex, lastIndex: index - 1, bytes: bytes.subarray(0, offset) },
    rest: { firstIndex: index, lastIndex: batch.lastIndex, bytes: bytes.subarray(offset) },
  };
}
