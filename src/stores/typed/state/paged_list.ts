/**
 * An append-only list. Unlike an array, it never copies all of its elements in order to grow.
 *
 * @module
 */
import { TYPED_PAGE_ENTRIES } from "../../../base/limits.ts";

export class PagedList<Item> {
  readonly #pages: Item[][] = [];
  #length = 0;

  get length(): number {
    return this.#length;
  }

  /** The index must exist. */
  get(index: number): Item {
    return this.#pages[Math.floor(index / TYPED_PAGE_ENTRIES)]![index % TYPED_PAGE_ENTRIES]!;
  }

  push(item: Item): void {
    (this.#pages[Math.floor(this.#length / TYPED_PAGE_ENTRIES)] ??= []).push(item);
    this.#length += 1;
  }
}
