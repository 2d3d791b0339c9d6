/**
 * A first-in, first-out queue without duplicates. It relies on two properties of a `Set`: iteration
 * follows the order of insertion, and an unfinished iterator also visits items that are added
 * later.
 *
 * @module
 */
import { assert } from "../assert.ts";

export class WorkQueue<Item> extends Set<Item> {
  /**
   * Always stands before the oldest item. A deleted item leaves an empty slot inside a `Set`. If
   * each `take` created a new iterator, it would have to skip all those slots again.
   */
  #cursor: Iterator<Item> | null = null;

  /** Removes and returns the oldest item. The queue must not be empty. */
  take(): Item {
    const { value: item, done } = (this.#cursor ??= this.values()).next();
    assert(!done, "the cursor has passed all {} items of a queue", this.size);
    this.delete(item);
    if (this.size === 0) this.#cursor = null;
    return item;
  }
}
