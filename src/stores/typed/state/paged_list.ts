/**
 * An append-only list. Unlike an array, it never copies all of its elements in order to grow.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { TYPED_PAGE_ENTRIES } from "../../../base/limits.ts";

export class PagedList<Item> {
  readonly #pages: Item[][] = [];
  #length = 0;

  get length(): number {
    return this.#length;
  }

  get(index: number): Item {
    assert(index >= 0 && index < this.#length, "no item {} in a list of {}", index, this.#length);
    return this.#pages[Math.floor(index / TYPED_PAGE_ENTRIES)]![index % TYPED_PAGE_ENTRIES]!;
  }

  push(item: Item): void {
    (this.#pages[Math.floor(this.#length / TYPED_PAGE_ENTRIES)] ??= []).push(item);
    this.#length += 1;
  }
}
