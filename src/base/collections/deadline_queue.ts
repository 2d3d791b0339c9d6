/**
 * A binary heap ordered by deadline.
 *
 * Most deadlines are extended many times before they expire, so an extension is handled lazily,
 * when the item reaches the top. A deadline that moves earlier is repositioned immediately.
 *
 * Callers see the items in the order of their current deadlines, with ties broken by a comparator.
 * The order does not depend on earlier operations, so it is the same on a replica that was restored
 * from a snapshot.
 *
 * @module
 */
import { assert } from "../assert.ts";
import type { LogTimeMs } from "../types.ts";

/** Only the queue may modify `heapDeadlineMs` and `queuePlace`. */
export interface QueuedDeadline {
  /** Call `deadlineChanged` on the queue after changing this. */
  readonly deadlineMs: LogTimeMs;
  /** The deadline by which the heap orders this item. It is never later than `deadlineMs`. */
  heapDeadlineMs: LogTimeMs;
  /** -1 if the item is not queued. */
  queuePlace: number;
}

export class DeadlineQueue<Item extends QueuedDeadline> {
  readonly #heap: Item[] = [];
  readonly #tieBreaker: (a: Item, b: Item) => boolean;

  /** `precedes` breaks ties between items with the same deadline. */
  constructor(precedes: (a: Item, b: Item) => boolean) {
    this.#tieBreaker = precedes;
  }

  get count(): number {
    return this.#heap.length;
  }

  add(item: Item): void {
    assert(item.queuePlace === -1, () => `an item is queued twice, at ${item.queuePlace}`);
    item.heapDeadlineMs = item.deadlineMs;
    this.#heap.push(item);
    this.#siftUp(item, this.#heap.length - 1);
  }

  remove(item: Item): void {
    const index = this.#indexOf(item);
    item.queuePlace = -1;
    const last = this.#heap.pop()!;
    if (last === item) return;
    this.#siftUp(last, index);
    this.#siftDown(last, last.queuePlace);
  }

  deadlineChanged(item: Item): void {
    const index = this.#indexOf(item);
    if (item.deadlineMs >= item.heapDeadlineMs) return;
    item.heapDeadlineMs = item.deadlineMs;
    this.#siftUp(item, index);
  }

  first(): Item | undefined {
    for (;;) {
      const item = this.#heap[0];
      if (item === undefined || item.heapDeadlineMs === item.deadlineMs) return item;
      assert(
        item.heapDeadlineMs < item.deadlineMs,
        () =>
          `the queued deadline ${item.heapDeadlineMs} is not before ` +
          `the current deadline ${item.deadlineMs}`,
      );
      item.heapDeadlineMs = item.deadlineMs;
      this.#siftDown(item, 0);
    }
  }

  /** Counts the items that are due at `timeMs`, up to `max`. */
  countDue(timeMs: LogTimeMs, max: number): number {
    let count = 0;
    for (const pending = [0]; pending.length > 0 && count < max;) {
      const at = pending.pop()!;
      const item = this.#heap[at];
      if (item === undefined || item.heapDeadlineMs > timeMs) continue;
      if (item.deadlineMs <= timeMs) count += 1;
      pending.push(2 * at + 1, 2 * at + 2);
    }
    return count;
  }

  #indexOf(item: Item): number {
    const index = item.queuePlace;
    assert(this.#heap[index] === item, () => `position ${index} of the queue holds another item`);
    return index;
  }

  #isBefore(a: Item, b: Item): boolean {
    if (a.heapDeadlineMs !== b.heapDeadlineMs) return a.heapDeadlineMs < b.heapDeadlineMs;
    return this.#tieBreaker(a, b);
  }

  #siftUp(item: Item, index: number): void {
    const heap = this.#heap;
    let at = index;
    while (at > 0) {
      const parent = heap[(at - 1) >> 1]!;
      if (!this.#isBefore(item, parent)) break;
      heap[at] = parent;
      parent.queuePlace = at;
      at = (at - 1) >> 1;
    }
    heap[at] = item;
    item.queuePlace = at;
  }

  #siftDown(item: Item, index: number): void {
    const heap = this.#heap;
    let at = index;
    for (;;) {
      let next = 2 * at + 1;
      if (next >= heap.length) break;
      if (next + 1 < heap.length && this.#isBefore(heap[next + 1]!, heap[next]!)) next += 1;
      const child = heap[next]!;
      if (!this.#isBefore(child, item)) break;
      heap[at] = child;
      child.queuePlace = at;
      at = next;
    }
    heap[at] = item;
    item.queuePlace = at;
  }
}
