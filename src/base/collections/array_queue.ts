/**
 * A bounded number of distinct, short-lived items in the order of their arrival.
 *
 * On Bun, passing every request through a long-lived `Set` costs much more CPU time than this
 * array. Removing an item takes linear time unless it is the first, so use `Fifo` for long queues.
 *
 * @module
 */

export class ArrayQueue<Item> {
  readonly #items: Item[] = [];

  get size(): number {
    return this.#items.length;
  }

  get first(): Item | null {
    return this.#items[0] ?? null;
  }

  add(item: Item): void {
    this.#items.push(item);
  }

  has(item: Item): boolean {
    return this.#items.includes(item);
  }

  delete(item: Item): boolean {
    const at = this.#items.indexOf(item);
    if (at === 0) this.#items.shift();
    else if (at > 0) this.#items.splice(at, 1);
    return at >= 0;
  }

  /** Returns a copy, so that the caller may change the queue while it iterates. */
  toArray(): Item[] {
    return this.#items.slice();
  }
}
