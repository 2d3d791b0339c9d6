/**
 * Stores the pages that are not in the database file: recent ones in memory, and the others in the
 * slots of a journal file. A page never changes, so several views of the database can share it.
 *
 * @module
 */
import type { File } from "../../../base/runtime/runtime.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import type { PageAssertions } from "./page_assertions.ts";

const MEMORY_PAGES_MAX = 1024;
const MOVED_PAGES_MAX = 2048;

export interface JournalPage {
  readonly checksum: number;
  /** The bytes in memory, or the number of their slot in the file. */
  content: Uint8Array | number;
}

export class PageJournal {
  /** The file keeps this many slots, because overwriting is faster than growing. Tests lower it. */
  slotsKept = 8192;
  readonly file: File;
  readonly #pagesInMemory = new Set<JournalPage>();
  readonly #assertions: PageAssertions;
  /** The pages whose slots have not been freed. Only assertions use it. */
  #pagesInFile = new Set<JournalPage>();
  #slotCount: number;
  /** In descending order. The lowest slot is used first, so that the file can shrink. */
  #freeSlots: number[] = [];
  #isShrinking = false;

  constructor(file: File, fileBytes: number, assertions: PageAssertions) {
    this.file = file;
    this.#assertions = assertions;
    this.#slotCount = Math.floor(fileBytes / PAGE_BYTES);
  }

  isLargerThanNeeded(pagesInUse: number): boolean {
    return this.#slotCount > this.slotsKept + pagesInUse;
  }

  /** Takes ownership of `bytes`. Never fails, because a committed entry must be applied. */
  add(checksum: number, bytes: Uint8Array): JournalPage {
    const page = { checksum, content: bytes };
    this.#pagesInMemory.add(page);
    if (this.#pagesInMemory.size % MEMORY_PAGES_MAX !== 0 || this.#isShrinking) return page;
    try {
      this.write(this.#pagesInMemory);
    } catch {
      // The pages stay in memory. Their number is bounded, because a full disk also stops the log.
    }
    return page;
  }

  /** Avoids writing a page that a newer version has replaced. The page stays readable. */
  markReplaced(page: JournalPage): void {
    this.#pagesInMemory.delete(page);
  }

  /** Registers the pages that the record of an earlier run lists. */
  adopt(pages: Iterable<JournalPage>): void {
    this.#pagesInFile = new Set(pages);
  }

  /** A freed slot may already hold another page. */
  assertInFile(page: JournalPage): void {
    this.#assertions.assert(this.#pagesInFile.has(page), "a page in use has no journal slot");
  }

  /** The caller must verify the checksum, and must not modify the result. */
  read(page: JournalPage): Uint8Array {
    const { content } = page;
    if (typeof content !== "number") return content;
    this.assertInFile(page);
    const bytes = new Uint8Array(PAGE_BYTES);
    this.file.readNow!(bytes, content * PAGE_BYTES);
    return bytes;
  }

  /** Moves the pages from memory into the file, without a sync. */
  write(pages: Iterable<JournalPage>): void {
    this.#assertions.assert(!this.#isShrinking, "the journal is written during its truncation");
    for (const page of pages) {
      if (typeof page.content === "number") continue;
      const slot = this.#freeSlots.at(-1) ?? this.#slotCount;
      this.file.write([page.content], slot * PAGE_BYTES);
      if (this.#freeSlots.pop() === undefined) this.#slotCount += 1;
      page.content = slot;
      this.#pagesInFile.add(page);
      this.#pagesInMemory.delete(page);
    }
  }

  /**
   * Copies pages from the end of the file into free slots, so that the file can shrink. Their old
   * slots stay intact for the last saved record, until the next `keepOnly`.
   */
  compact(): void {
    if (!this.isLargerThanNeeded(this.#pagesInFile.size)) return;
    const pages = [...this.#pagesInFile].filter(({ content }) =>
      Number(content) >= this.#pagesInFile.size
    );
    for (const page of pages.slice(0, Math.min(MOVED_PAGES_MAX, this.#freeSlots.length))) {
      this.file.write([this.read(page)], this.#freeSlots.at(-1)! * PAGE_BYTES);
      page.content = this.#freeSlots.pop()!;
    }
  }

  /** Frees the slots of all other pages. Do not call `write` until the promise has settled. */
  async keepOnly(pages: Iterable<JournalPage>): Promise<void> {
    const isUsed = new Uint8Array(this.#slotCount);
    const kept = new Set<JournalPage>();
    for (const page of pages) {
      if (typeof page.content !== "number") continue;
      this.assertInFile(page);
      kept.add(page);
      isUsed[page.content] = 1;
    }
    this.#pagesInFile = kept;
    this.#slotCount = Math.min(isUsed.length, Math.max(this.slotsKept, isUsed.lastIndexOf(1) + 1));
    this.#freeSlots = [];
    for (let slot = this.#slotCount - 1; slot >= 0; slot -= 1) {
      if (isUsed[slot] === 0) this.#freeSlots.push(slot);
    }
    if (this.#slotCount === isUsed.length) return;
    this.#isShrinking = true;
    try {
      await this.file.truncate(this.#slotCount * PAGE_BYTES);
    } finally {
      this.#isShrinking = false;
    }
  }
}
