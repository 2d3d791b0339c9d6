/**
 * The pages of a black box, which have the same bytes in memory, in its file and on the wire. They
 * hold *stretches*: each begins with what a core starts from, and so can be read without any other.
 *
 * ```
 *  0  u32  CRC-32 of the bytes from 4 to the end of the content
 *  4  u8   version: 1
 *  5  u8   flags: 1 there was trouble, 2 the next stretch goes on where this page ends
 *  6  u16  bytes of content
 *  8  u64  the number of the stretch, from 1 on
 * 16  u64  when it was last added to, by the clock of the black box, in milliseconds
 * 24  u32  the place of the page in the stretch, from 0 on
 * 28       content (packing.ts), and zeros up to 4,096
 * ```
 *
 * Pages lie in any order. Whatever a crash tears or loses, a stretch counts up
 * to its first page that is missing or not full.
 *
 * # What is kept
 *
 * The last ten minutes, as far as the pages last. A stretch with trouble stays beyond that, with
 * the one before and the one behind it, so that the night's election is still there in the morning.
 * Those give way to newer ones once they take more than half of all pages.
 *
 * @module
 */
import { getUint32, getUint64, joinBytes, putUint32, putUint64 } from "../../base/bytes.ts";
import { BLACK_BOX_ANSWER_BYTES, BLACK_BOX_CALM_MS } from "../../base/limits.ts";
import { crc32 } from "../../base/runtime/checksum.ts";

/** The size of a page. */
export const PAGE_BYTES = 4096;
const HEADER_BYTES = 28;
const CONTENT_BYTES = PAGE_BYTES - HEADER_BYTES;
const VERSION = 1;
const TROUBLED = 1;
const FOLLOWED = 2;

/** Some pages of a black box. */
export interface PagesRead {
  readonly bytes: Uint8Array;
  /** The stretch to ask for next; 0 where these were the last. */
  readonly nextStretch: number;
}

/** A stretch as it was found. */
export interface FoundStretch {
  readonly number: number;
  /** Where its pages are among the bytes, counted in pages. */
  readonly places: number[];
  isTroubled: boolean;
  /** The stretch with the next number goes on where it ends, or is of the next start. */
  isFollowed: boolean;
  endMs: number;
}

/** What some pages hold. */
interface Found {
  /** Ascending by number. */
  readonly stretches: FoundStretch[];
  /** The largest number of a stretch, also of one whose beginning is gone. */
  readonly lastNumber: number;
  /** Some pages are whole, and of a later version. */
  readonly hasNewerPages: boolean;
}

/** Finds the stretches in pages that come in any order, some of them damaged. */
export function findStretches(bytes: Uint8Array): Found {
  const all = Array.from({ length: Math.floor(bytes.length / PAGE_BYTES) }, (_, place) => {
    const page = pageAt(bytes, place);
    return { page, place, number: getUint64(page, 8), position: getUint32(page, 24) };
  }).filter(({ page }) => page[4] !== 0 && getUint32(page, 0) === checksumOf(page));
  const pages = all.filter(({ page }) => page[4] === VERSION)
    .sort((a, b) => a.number - b.number || a.position - b.position);
  const stretches: FoundStretch[] = [];
  let isOpen = false;
  for (const { page, place, number, position } of pages) {
    if (position === 0 && number !== stretches.at(-1)?.number) {
      stretches.push({ number, places: [], isTroubled: false, isFollowed: false, endMs: 0 });
      isOpen = true;
    }
    const stretch = stretches.at(-1);
    if (!isOpen || stretch?.number !== number || stretch.places.length !== position) continue;
    stretch.places.push(place);
    stretch.isTroubled ||= (page[5]! & TROUBLED) !== 0;
    stretch.isFollowed = (page[5]! & FOLLOWED) !== 0;
    stretch.endMs = getUint64(page, 16);
    isOpen = usedOf(page) === CONTENT_BYTES;
  }
  const lastNumber = pages.at(-1)?.number ?? 0;
  return { stretches, lastNumber, hasNewerPages: pages.length < all.length };
}

/** The packed happenings of a stretch that was found in `bytes`. */
export function contentOf(bytes: Uint8Array, { places }: FoundStretch): Uint8Array {
  return joinBytes(places.map((place) => {
    const page = pageAt(bytes, place);
    return page.subarray(HEADER_BYTES, HEADER_BYTES + usedOf(page));
  }));
}

/** The pages of as many of the newest stretches as have no more than `bytesMax` together. */
export function newestPages(bytes: Uint8Array, bytesMax: number): Uint8Array {
  const places: number[] = [];
  for (const stretch of findStretches(bytes).stretches.reverse()) {
    if ((places.length + stretch.places.length) * PAGE_BYTES > bytesMax) break;
    places.unshift(...stretch.places);
  }
  return joinBytes(places.map((place) => pageAt(bytes, place)));
}

/** The pages of one node. */
export class Pages {
  /** The places of the pages that the file lacks, or has in an older state. */
  readonly unsaved = new Set<number>();
  readonly #countMax: number;
  readonly #pages: Uint8Array[] = [];
  /** The places that are in no stretch, descending: so a file stays as short as it can. */
  #free: number[] = [];
  /** Oldest first; the last one is added to once one was begun. */
  #stretches: FoundStretch[];
  #lastNumber: number;
  /** The page that is added to; null where there is none, or a stretch has outgrown all pages. */
  #page: Uint8Array | null = null;

  /** Begins with what an earlier process left, which is no longer than `bytesMax`. */
  constructor(bytesMax: number, left: Uint8Array) {
    this.#countMax = Math.floor(bytesMax / PAGE_BYTES);
    const { stretches, lastNumber } = findStretches(left);
    this.#stretches = stretches;
    this.#lastNumber = lastNumber;
    const taken = new Set(stretches.flatMap(({ places }) => places));
    for (let place = 0; place < Math.floor(left.length / PAGE_BYTES); place += 1) {
      this.#pages.push(pageAt(left, place));
      if (!taken.has(place)) this.#free.push(place);
    }
    this.#free.reverse();
  }

  /** The latest time that it holds. */
  get endMs(): number {
    return this.#stretches.at(-1)?.endMs ?? 0;
  }

  /** Ends the stretch under way, if there is one, and begins the next. */
  begin(atMs: number): void {
    this.#flag(FOLLOWED);
    const number = this.#lastNumber += 1;
    this.#stretches.push({ number, places: [], isTroubled: false, isFollowed: false, endMs: atMs });
    const { calm } = this.#sorted();
    for (const old of calm) if (old.endMs < atMs - BLACK_BOX_CALM_MS) this.#drop(old);
    this.#addPage();
  }

  /** Adds to the stretch under way. */
  append(bytes: Uint8Array, atMs: number): void {
    const stretch = this.#stretches.at(-1)!;
    stretch.endMs = atMs;
    for (let done = 0; done < bytes.length;) {
      if (this.#page !== null && usedOf(this.#page) === CONTENT_BYTES) this.#addPage();
      const page = this.#page;
      if (page === null) return;
      const used = usedOf(page);
      const part = bytes.subarray(done, done + CONTENT_BYTES - used);
      page.set(part, HEADER_BYTES + used);
      page[6] = (used + part.length) & 255;
      page[7] = (used + part.length) >> 8;
      putUint64(page, 16, Math.ceil(atMs));
      this.unsaved.add(stretch.places.at(-1)!);
      done += part.length;
    }
  }

  /** There is trouble in the stretch under way. */
  markTrouble(): void {
    this.#stretches.at(-1)!.isTroubled = true;
    this.#flag(TROUBLED);
  }

  /** A copy of the pages at these places, each with its checksum. */
  copy(places: readonly number[]): Uint8Array {
    const pages = places.map((place) => this.#pages[place]!);
    for (const page of pages) putUint32(page, 0, checksumOf(page));
    return joinBytes(pages);
  }

  /** Whole stretches, from the first one on that has at least this number. */
  read(fromStretch: number): PagesRead {
    const places: number[] = [];
    for (const stretch of this.#stretches) {
      if (stretch.number < fromStretch) continue;
      if (places.length * PAGE_BYTES >= BLACK_BOX_ANSWER_BYTES) {
        return { bytes: this.copy(places), nextStretch: stretch.number };
      }
      places.push(...stretch.places);
    }
    return { bytes: this.copy(places), nextStretch: 0 };
  }

  #flag(flag: number): void {
    if (this.#page === null) return;
    this.#page[5]! |= flag;
    this.unsaved.add(this.#stretches.at(-1)!.places.at(-1)!);
  }

  #addPage(): void {
    if (this.#free.length === 0 && this.#pages.length === this.#countMax) this.#makeRoom();
    const place = this.#free.pop() ?? this.#pages.length;
    this.#page = null;
    if (place === this.#countMax) return;
    const stretch = this.#stretches.at(-1)!;
    const page = this.#page = this.#pages[place]?.fill(0) ?? new Uint8Array(PAGE_BYTES);
    this.#pages[place] = page;
    page[4] = VERSION;
    putUint64(page, 8, stretch.number);
    putUint32(page, 24, stretch.places.length);
    stretch.places.push(place);
  }

  #makeRoom(): void {
    const { calm, kept } = this.#sorted();
    const keptCount = kept.reduce((sum, { places }) => sum + places.length, 0);
    const oldest = keptCount > this.#countMax / 2 ? kept[0] : calm[0] ?? kept[0];
    if (oldest !== undefined) this.#drop(oldest);
  }

  /** The stretches before the one under way: those that are kept for trouble, and the others. */
  #sorted(): { readonly calm: FoundStretch[]; readonly kept: FoundStretch[] } {
    const stretches = this.#stretches;
    const troubled = new Set(stretches.filter((one) => one.isTroubled).map((one) => one.number));
    const isKept = ({ number }: FoundStretch): boolean =>
      troubled.has(number - 1) || troubled.has(number) || troubled.has(number + 1);
    const before = stretches.slice(0, -1);
    return { calm: before.filter((one) => !isKept(one)), kept: before.filter(isKept) };
  }

  #drop(stretch: FoundStretch): void {
    this.#stretches = this.#stretches.filter((other) => other !== stretch);
    for (const place of stretch.places) this.unsaved.delete(place);
    this.#free = [...this.#free, ...stretch.places].sort((a, b) => b - a);
  }
}

function pageAt(bytes: Uint8Array, place: number): Uint8Array {
  return bytes.subarray(place * PAGE_BYTES, (place + 1) * PAGE_BYTES);
}

function usedOf(page: Uint8Array): number {
  return Math.min(CONTENT_BYTES, page[6]! | page[7]! << 8);
}

function checksumOf(page: Uint8Array): number {
  return crc32(page.subarray(4, HEADER_BYTES + usedOf(page)));
}
