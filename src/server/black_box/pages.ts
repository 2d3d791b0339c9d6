/**
 * The page store of the flight recorder. A page has the same bytes in memory, in the file and on
 * the wire.
 *
 * Pages hold *sections* of the recording (called stretches in the wire protocol). Each section
 * starts with the initial state of the core, so it can be read independently.
 *
 * ```
 *  0  u32  CRC-32 of the bytes from offset 4 to the end of the content
 *  4  u8   version: 1
 *  5  u8   flags: 1 = contains a fault, 2 = the next section follows this page without a gap
 *  6  u16  content length in bytes
 *  8  u64  section number, starting at 1
 * 16  u64  time of the last append, in milliseconds on the recorder's clock
 * 24  u32  position of the page within its section, starting at 0
 * 28       content (see packing.ts), padded with zeros to 4,096 bytes
 * ```
 *
 * Pages can be stored in any order. If a crash tears or loses pages, a section is valid up to its
 * first page that is missing or not full.
 *
 * # Retention
 *
 * The recorder retains the last ten minutes, if they fit. A section with a fault is retained
 * longer, together with the sections before and after it, so that an election during the night can
 * still be examined in the morning. If those sections take more than half of all pages, the oldest
 * of them are evicted first.
 *
 * @module
 */
import { getUint32, getUint64, joinBytes, putUint32, putUint64 } from "../../base/bytes.ts";
import { BLACK_BOX_CALM_MS, BLACK_BOX_PAGE_BYTES } from "../../base/limits.ts";
import { crc32 } from "../../base/crypto/checksum.ts";

export const PAGE_BYTES = 4096;
const HEADER_BYTES = 28;
const CONTENT_BYTES = PAGE_BYTES - HEADER_BYTES;
const VERSION = 1;
const HAS_FAULT = 1;
const FOLLOWED = 2;

export interface PagesRead {
  readonly bytes: Uint8Array;
  /** The section number to request next, or 0 if this is the last batch. */
  readonly nextStretch: number;
}

export interface RecordingSection {
  readonly number: number;
  /** The indexes of the section's pages in the page array, in section order. */
  readonly pageSlots: number[];
  hasFault: boolean;
  /** True if no records are missing between this section and the next, even across a restart. */
  adjoinsNext: boolean;
  endMs: number;
}

interface PageScan {
  /** Sorted by section number. */
  readonly sections: RecordingSection[];
  /** The highest section number on any page, even if that section's first page is missing. */
  readonly lastSectionNumber: number;
  /** True if some pages have a valid checksum but a newer format version. */
  readonly hasNewerPages: boolean;
}

/** Reassembles the sections from pages in any order. Skips corrupt pages. */
export function findSections(bytes: Uint8Array): PageScan {
  const all = Array.from({ length: Math.floor(bytes.length / PAGE_BYTES) }, (_, slot) => {
    const page = pageAt(bytes, slot);
    return { page, place: slot, number: getUint64(page, 8), position: getUint32(page, 24) };
  }).filter(({ page }) => page[4] !== 0 && getUint32(page, 0) === pageChecksum(page));
  const pages = all.filter(({ page }) => page[4] === VERSION)
    .sort((a, b) => a.number - b.number || a.position - b.position);
  const sections: RecordingSection[] = [];
  let isOpen = false;
  for (const { page, place: slot, number, position } of pages) {
    if (position === 0 && number !== sections.at(-1)?.number) {
      sections.push({ number, pageSlots: [], hasFault: false, adjoinsNext: false, endMs: 0 });
      isOpen = true;
    }
    const section = sections.at(-1);
    if (!isOpen || section?.number !== number || section.pageSlots.length !== position) continue;
    section.pageSlots.push(slot);
    section.hasFault ||= (page[5]! & HAS_FAULT) !== 0;
    section.adjoinsNext = (page[5]! & FOLLOWED) !== 0;
    section.endMs = getUint64(page, 16);
    isOpen = usedBytesOf(page) === CONTENT_BYTES;
  }
  const lastSectionNumber = pages.at(-1)?.number ?? 0;
  return { sections, lastSectionNumber, hasNewerPages: pages.length < all.length };
}

/** Returns the packed records of a section. */
export function sectionRecordBytes(bytes: Uint8Array, { pageSlots }: RecordingSection): Uint8Array {
  return joinBytes(pageSlots.map((slot) => {
    const page = pageAt(bytes, slot);
    return page.subarray(HEADER_BYTES, HEADER_BYTES + usedBytesOf(page));
  }));
}

/** Returns the pages of the newest sections that together fit in `bytesMax`. */
export function newestPages(bytes: Uint8Array, bytesMax: number): Uint8Array {
  const slots: number[] = [];
  for (const section of findSections(bytes).sections.reverse()) {
    if ((slots.length + section.pageSlots.length) * PAGE_BYTES > bytesMax) break;
    slots.unshift(...section.pageSlots);
  }
  return joinBytes(slots.map((slot) => pageAt(bytes, slot)));
}

export class RecorderPages {
  /** The slots of the pages that still have to be written to the file. */
  readonly dirtySlots = new Set<number>();
  readonly #pageCountMax: number;
  readonly #pages: Uint8Array[] = [];
  /** Unused slots in descending order. Reusing the lowest first keeps the file short. */
  #freeSlots: number[] = [];
  /** The sections, oldest first. After `begin`, the last one is the current section. */
  #sections: RecordingSection[];
  #lastSectionNumber: number;
  /**
   * The page that receives appends. Null before `begin`, or if the current section has filled all
   * pages.
   */
  #currentPage: Uint8Array | null = null;

  /** `previous` holds the pages of the previous process. It must not exceed `bytesMax`. */
  constructor(bytesMax: number, previous: Uint8Array) {
    this.#pageCountMax = Math.floor(bytesMax / PAGE_BYTES);
    const { sections, lastSectionNumber } = findSections(previous);
    this.#sections = sections;
    this.#lastSectionNumber = lastSectionNumber;
    const taken = new Set(sections.flatMap(({ pageSlots }) => pageSlots));
    for (let slot = 0; slot < Math.floor(previous.length / PAGE_BYTES); slot += 1) {
      this.#pages.push(pageAt(previous, slot));
      if (!taken.has(slot)) this.#freeSlots.push(slot);
    }
    this.#freeSlots.reverse();
  }

  get endMs(): number {
    return this.#sections.at(-1)?.endMs ?? 0;
  }

  /** Ends the current section, evicts expired sections, and starts a new section. */
  begin(atMs: number): void {
    this.#setPageFlag(FOLLOWED);
    const number = this.#lastSectionNumber += 1;
    this.#sections.push({
      number,
      pageSlots: [],
      hasFault: false,
      adjoinsNext: false,
      endMs: atMs,
    });
    const { faultFree } = this.#splitSectionsByFault();
    for (const old of faultFree) if (old.endMs < atMs - BLACK_BOX_CALM_MS) this.#dropSection(old);
    this.#addPage();
  }

  append(bytes: Uint8Array, atMs: number): void {
    const section = this.#sections.at(-1)!;
    section.endMs = atMs;
    for (let done = 0; done < bytes.length;) {
      if (this.#currentPage !== null && usedBytesOf(this.#currentPage) === CONTENT_BYTES) {
        this.#addPage();
      }
      const page = this.#currentPage;
      if (page === null) return;
      const used = usedBytesOf(page);
      const part = bytes.subarray(done, done + CONTENT_BYTES - used);
      page.set(part, HEADER_BYTES + used);
      page[6] = (used + part.length) & 255;
      page[7] = (used + part.length) >> 8;
      putUint64(page, 16, Math.ceil(atMs));
      this.dirtySlots.add(section.pageSlots.at(-1)!);
      done += part.length;
    }
  }

  markFault(): void {
    this.#sections.at(-1)!.hasFault = true;
    this.#setPageFlag(HAS_FAULT);
  }

  /** Updates the checksums of the pages, and returns a copy of them. */
  copy(slots: readonly number[]): Uint8Array {
    const pages = slots.map((slot) => this.#pages[slot]!);
    for (const page of pages) putUint32(page, 0, pageChecksum(page));
    return joinBytes(pages);
  }

  /** Returns the next batch of sections. A section is never split between batches. */
  readSections(fromSection: number): PagesRead {
    const slots: number[] = [];
    for (const section of this.#sections) {
      if (section.number < fromSection) continue;
      if (slots.length * PAGE_BYTES >= BLACK_BOX_PAGE_BYTES) {
        return { bytes: this.copy(slots), nextStretch: section.number };
      }
      slots.push(...section.pageSlots);
    }
    return { bytes: this.copy(slots), nextStretch: 0 };
  }

  #setPageFlag(flag: number): void {
    if (this.#currentPage === null) return;
    this.#currentPage[5]! |= flag;
    this.dirtySlots.add(this.#sections.at(-1)!.pageSlots.at(-1)!);
  }

  #addPage(): void {
    if (this.#freeSlots.length === 0 && this.#pages.length === this.#pageCountMax) {
      this.#evictSection();
    }
    const slot = this.#freeSlots.pop() ?? this.#pages.length;
    this.#currentPage = null;
    if (slot === this.#pageCountMax) return;
    const section = this.#sections.at(-1)!;
    const page = this.#currentPage = this.#pages[slot]?.fill(0) ?? new Uint8Array(PAGE_BYTES);
    this.#pages[slot] = page;
    page[4] = VERSION;
    putUint64(page, 8, section.number);
    putUint32(page, 24, section.pageSlots.length);
    section.pageSlots.push(slot);
  }

  #evictSection(): void {
    const { faultFree, kept } = this.#splitSectionsByFault();
    const keptCount = kept.reduce((sum, { pageSlots }) => sum + pageSlots.length, 0);
    const oldest = keptCount > this.#pageCountMax / 2 ? kept[0] : faultFree[0] ?? kept[0];
    if (oldest !== undefined) this.#dropSection(oldest);
  }

  /** Splits the finished sections into those at or next to a fault (`kept`), and the others. */
  #splitSectionsByFault(): {
    readonly faultFree: RecordingSection[];
    readonly kept: RecordingSection[];
  } {
    const sections = this.#sections;
    const faulty = new Set(sections.filter((one) => one.hasFault).map((one) => one.number));
    const isKept = ({ number }: RecordingSection): boolean =>
      faulty.has(number - 1) || faulty.has(number) || faulty.has(number + 1);
    const before = sections.slice(0, -1);
    return { faultFree: before.filter((one) => !isKept(one)), kept: before.filter(isKept) };
  }

  #dropSection(section: RecordingSection): void {
    this.#sections = this.#sections.filter((other) => other !== section);
    for (const slot of section.pageSlots) this.dirtySlots.delete(slot);
    this.#freeSlots = [...this.#freeSlots, ...section.pageSlots].sort((a, b) => b - a);
  }
}

function pageAt(bytes: Uint8Array, slot: number): Uint8Array {
  return bytes.subarray(slot * PAGE_BYTES, (slot + 1) * PAGE_BYTES);
}

function usedBytesOf(page: Uint8Array): number {
  return Math.min(CONTENT_BYTES, page[6]! | page[7]! << 8);
}

function pageChecksum(page: Uint8Array): number {
  return crc32(page.subarray(4, HEADER_BYTES + usedBytesOf(page)));
}
