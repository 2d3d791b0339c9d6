/**
 * A set of entry ids with one bit per id. A `Set` of a million ids would need as much memory as
 * the entries of small keys.
 *
 * @module
 */
import type { EntryId } from "./entry_pages.ts";

/** The ids of one page differ in about this many bits, so they share a bitmap. */
const BITMAP_BITS = 14;
const BITMAP_MASK = (1 << BITMAP_BITS) - 1;
const BITMAP_BYTES = (1 << BITMAP_BITS) / 8;

export class EntryIdSet {
  readonly #bitmaps = new Map<number, Uint8Array>();

  add(id: EntryId): void {
    const number = id >>> BITMAP_BITS;
    let bitmap = this.#bitmaps.get(number);
    if (bitmap === undefined) this.#bitmaps.set(number, bitmap = new Uint8Array(BITMAP_BYTES));
    bitmap[(id & BITMAP_MASK) >>> 3]! |= 1 << (id & 7);
  }

  has(id: EntryId): boolean {
    const byte = this.#bitmaps.get(id >>> BITMAP_BITS)?.[(id & BITMAP_MASK) >>> 3] ?? 0;
    return (byte & (1 << (id & 7))) !== 0;
  }
}
