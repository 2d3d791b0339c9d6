/**
 * A queue that one can also leave from the middle.
 *
 * @module
 */

/**
 * Items in the order in which they came. A Set is that, but whoever iterates it anew for its first
 * item passes the places of all that have left, which takes ever longer in a long queue. So one
 * iterator goes on as long as it finds any.
 */
export class Fifo<Item> {
  readonly #items = new Set<Item>();
  #iterator: Iterator<Item> = this.#items.values();
  #first: Item | null = null;

  /** How many there are. */
  get size(): number {
    return this.#items.size;
  }

  /** Who came before all others, or null. */
  get first(): Item | null {
    if (this.#first !== null && this.#items.has(this.#first)) return this.#first;
    let next = this.#iterator.next();
    if (next.done === true) {
      this.#iterator = this.#items.values();
      next = this.#iterator.next();
    }
    return this.#first = next.done === true ? null : next.value;
  }

  /** Adds an item at the end. */
  add(item: Item): void {
    this.#items.add(item);
  }

  /** Takes an item out, wherever it is; false where it is not here. */
  delete(item: Item): boolean {
    return this.#items.delete(item);
  }

  /** The items, as they are now. */
  toArray(): Item[] {
    return [...this.#items];
  }
}
