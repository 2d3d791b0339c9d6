/**
 * A priority queue ordered by deadline. It is a binary heap in which each item stores its own
 * index.
 *
 * Most deadlines are extended many times before they expire, for example by a session keep-alive or
 * by rewriting a key. Extensions are therefore handled lazily: the heap is ordered by the deadline
 * that an item had when it was queued, and the current deadline is checked only when the item
 * reaches the top. A deadline that moves earlier is repositioned immediately. Each item appears in
 * the heap only once.
 *
 * Callers see the items in the order of their current deadlines, with ties broken by a comparator.
 * This order does not depend on earlier operations, so a replica restored from a snapshot sees the
 * same order as the other replicas.
 *
 * @module
 */
import { assert } from "../assert.ts";
import type { LogTimeMs } from "../types.ts";

/** An item of a `DeadlineQueue`. Only the queue may modify `queuedMs` and `queuePlace`. */
export interface QueuedDeadline {
  /** The log time at which the item expires. Call `moved` on the queue after changing it. */
  readonly deadlineMs: LogTimeMs;
  /** The deadline by which the heap currently orders this item. Never later than `deadlineMs`. */
  queuedMs: LogTimeMs;
  /** The item's index in the heap array, or -1 if it is not queued. */
  queuePlace: number;
}

export class DeadlineQueue<Item extends QueuedDeadline> {
  readonly #heap: Item[] = [];
  readonly #precedes: (a: Item, b: Item) => boolean;

  /** `precedes` breaks ties between items with the same deadline. */
  constructor(precedes: (a: Item, b: Item) => boolean) {
    this.#precedes = precedes;
  }

  get count(): number {
    return this.#heap.length;
  }

  /** Adds an item, which must not be in the queue already. */
  add(item: Item): void {
    assert(item.queuePlace === -1, () => `an item is queued twice, at ${item.queuePlace}`);
    item.queuedMs = item.deadlineMs;
    this.#heap.push(item);
    this.#rise(item, this.#heap.length - 1);
  }

  /** Removes an item, which must be in the queue. */
  remove(item: Item): void {
    const place = this.#placeOf(item);
    item.queuePlace = -1;
    const last = this.#heap.pop()!;
    if (last === item) return;
    this.#rise(last, place);
    this.#sink(last, last.queuePlace);
  }

  /** Updates the queue after the deadline of `item` has changed. */
  moved(item: Item): void {
    const place = this.#placeOf(item);
    if (item.deadlineMs >= item.queuedMs) return;
    item.queuedMs = item.deadlineMs;
    this.#rise(item, place);
  }

  /** Returns the item that expires first, or undefined if the queue is empty. */
  first(): Item | undefined {
    for (;;) {
      const item = this.#heap[0];
      if (item === undefined || item.queuedMs === item.deadlineMs) return item;
      assert(item.queuedMs < item.deadlineMs, () => `${item.queuedMs} is after ${item.deadlineMs}`);
      item.queuedMs = item.deadlineMs;
      this.#sink(item, 0);
    }
  }

  #placeOf(item: Item): number {
    const place = item.queuePlace;
    assert(this.#heap[place] === item, () => `place ${place} of the queue holds another item`);
    return place;
  }

  #isBefore(a: Item, b: Item): boolean {
    if (a.queuedMs !== b.queuedMs) return a.queuedMs < b.queuedMs;
    return this.#precedes(a, b);
  }

  /** Stores `item` at index `place`, then moves it towards the root until the heap order holds. */
  #rise(item: Item, place: number): void {
    const heap = this.#heap;
    let at = place;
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

  /**
   * Stores `item` at index `place`, then moves it towards the leaves until the heap order holds.
   */
  #sink(item: Item, place: number): void {
    const heap = this.#heap;
    let at = place;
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
