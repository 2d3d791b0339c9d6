/**
 * A FIFO queue that also supports removing an item from the middle.
 *
 * @module
 */

/**
 * A new Set iterator must skip the slots of all deleted items, which is slow in a long queue. This
 * class therefore reuses one iterator until it is exhausted.
 */
export class Fifo<Item> {
  readonly #items = new Set<Item>();
  #iterator: Iterator<Item> = this.#items.values();
  #first: Item | null = null;

  get size(): number {
    return this.#items.size;
  }

  get first(): Item | null {
    if (this.#first !== null) return this.#first;
    let next = this.#iterator.next();
    if (next.done === true) {
      this.#iterator = this.#items.values();
      next = this.#iterator.next();
    }
    return this.#first = next.done === true ? null : next.value;
  }

  add(item: Item): void {
    this.#items.add(item);
  }

  delete(item: Item): boolean {
    // If the item is added again, it must not keep its place.
    if (item === this.#first) this.#first = null;
    return this.#items.delete(item);
  }

  toArray(): Item[] {
    return [...this.#items];
  }
}
