/**
 * Stores the pages that are not in the database file: recent ones in memory, and the others in the
 * slots of a journal file. A page never changes, so several views of the database can share it.
 *
 * @module
 */
import type { File } from "../../../base/runtime/runtime.ts";
import { truncateInSteps } from "../../../core/storage/sync_file.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import type { SyncedFile } from "./file_syncs.ts";
import type { PageAssertions } from "./page_assertions.ts";
import { endOfRun, SLICE_PAGES } from "./page_slices.ts";

const MEMORY_PAGES_MAX = 1024;
const MOVED_PAGES_MAX = 2048;

export interface JournalPage {
  readonly checksum: number;
  /** The bytes in memory, or the number of their slot in the file. */
  content: Uint8Array | number;
}

/** Not an iterable, because a callback is several times faster for millions of pages. */
export interface JournalPages {
  forEach(visit: (page: JournalPage) => void): void;
}

export class PageJournal {
  /** The file keeps this many slots, because overwriting is faster than growing. Tests lower it. */
  slotsKept = 8192;
  /** While it is true, saves shrink the file to the pages in use. */
  isReleasing = false;
  readonly file: File;
  readonly #syncedFile: SyncedFile;
  readonly #pagesInMemory = new Set<JournalPage>();
  readonly #assertions: PageAssertions;
  /** One element for each slot of the file. It is null if the slot has no current page. */
  readonly #slots: (JournalPage | null)[];
  /** In descending order. The lowest slot is used first, so that the file can shrink. */
  #freeSlots: number[] = [];
  /** 1 for each slot that `keepOnly` has kept. The saved record lists no other slot. */
  #savedSlots: Uint8Array = new Uint8Array(0);
  #isShrinking = false;

  constructor(syncedFile: SyncedFile, fileBytes: number, assertions: PageAssertions) {
    this.file = syncedFile.file;
    this.#syncedFile = syncedFile;
    this.#assertions = assertions;
    this.#slots = new Array(Math.floor(fileBytes / PAGE_BYTES)).fill(null);
  }

  get fileBytes(): number {
    return this.#slots.length * PAGE_BYTES;
  }

  get #slotsMin(): number {
    return this.isReleasing ? 0 : this.slotsKept;
  }

  isLargerThanNeeded(pagesInUse: number): boolean {
    return this.#slots.length > this.#slotsMin + pagesInUse;
  }

  /** Takes ownership of `bytes`. Never fails, because a committed entry must be applied. */
  add(checksum: number, bytes: Uint8Array): JournalPage {
    const page = { checksum, content: bytes };
    this.#keepInMemory(page);
    return page;
  }

  /**
   * Adds pages whose memory the caller will reuse. The pages of a large change go straight into the
   * file, which avoids copying them. Never fails, like `add`.
   */
  addBorrowed(pages: readonly JournalPage[], isLargeChange: boolean): void {
    if (isLargeChange) this.#tryWrite(pages);
    for (const page of pages) {
      if (typeof page.content === "number") continue;
      page.content = page.content.slice();
      this.#keepInMemory(page);
    }
  }

  /** Avoids writing a page that a newer version has replaced. The page stays readable. */
  markReplaced(page: JournalPage): void {
    this.#pagesInMemory.delete(page);
  }

  /** Registers the pages that the record of an earlier run lists. */
  adopt(pages: JournalPages): void {
    pages.forEach((page) => {
      const slot = page.content as number;
      // A truncated file lacks some slots. They stay reserved, so that a read reports the damage.
      while (this.#slots.length <= slot) this.#slots.push(null);
      this.#slots[slot] = page;
    });
  }

  /** A freed slot may already hold another page. */
  assertInFile(page: JournalPage): void {
    const hasSlot = typeof page.content === "number" && this.#slots[page.content] === page;
    this.#assertions.assert(hasSlot, "a page in use has no journal slot");
  }

  /** Returns the page's bytes or its slot. Throws after a failed sync of the file. */
  contentOf(page: JournalPage): Uint8Array | number {
    // A lost slot has a wrong checksum, which would raise the alarm although SQLite never reads it.
    if (this.#syncedFile.failure !== null) throw this.#syncedFile.failure;
    if (typeof page.content === "number") this.assertInFile(page);
    return page.content;
  }

  /** The caller must verify the checksum, and must not modify the result. */
  read(page: JournalPage): Uint8Array {
    const content = this.contentOf(page);
    if (typeof content !== "number") return content;
    const bytes = new Uint8Array(PAGE_BYTES);
    this.file.readNow!(bytes, content * PAGE_BYTES);
    return bytes;
  }

  /** Moves the pages from memory into the file. They are not durable yet. */
  write(pages: JournalPages): void {
    this.#assertions.assert(!this.#isShrinking, "the journal is written during its truncation");
    const unwritten: JournalPage[] = [];
    pages.forEach((page) => {
      if (typeof page.content !== "number") unwritten.push(page);
    });
    for (let at = 0; at < unwritten.length; at += SLICE_PAGES) {
      const slice = unwritten.slice(at, at + SLICE_PAGES);
      this.#writeToFreeSlots(slice, slice.map(({ content }) => content as Uint8Array));
    }
  }

  /**
   * Copies pages from the end of the file into free slots, so that the file can shrink. Their old
   * slots stay intact for the last saved record, until the next `keepOnly`.
   */
  compact(): void {
    for (const page of this.pagesToMove()) {
      const oldSlot = page.content as number;
      this.#writeToFreeSlots([page], [this.read(page)]);
      this.#slots[oldSlot] = null;
    }
  }

  /** Returns the pages that `compact` would copy now. */
  pagesToMove(): JournalPage[] {
    const usedCount = this.#slots.length - this.#freeSlots.length;
    if (!this.isLargerThanNeeded(usedCount)) return [];
    const pages = this.#slots.slice(usedCount).filter((page) => page !== null);
    return pages.slice(0, Math.min(MOVED_PAGES_MAX, this.#freeSlots.length));
  }

  /** Frees the slots of all other pages. Do not call `write` until the promise has settled. */
  async keepOnly(pages: JournalPages): Promise<void> {
    const isUsed = this.#slotsOf(pages);
    this.#savedSlots = isUsed.subarray(0, isUsed.lastIndexOf(1) + 1);
    if (this.#freeOtherSlots(isUsed) > 0) await this.#truncate();
  }

  /**
   * Like `keepOnly` and `compact`, but it also keeps the slots of the last `keepOnly`. It therefore
   * needs no save, for which a full disk has no space.
   */
  async shrinkWithoutSave(pagesInUse: () => JournalPages): Promise<void> {
    this.#freeOtherSlots(this.#slotsOf(pagesInUse(), this.#savedSlots));
    // On a copy-on-write file system, even the compaction needs free space.
    await this.#truncate();
    this.compact();
    this.#freeOtherSlots(this.#slotsOf(pagesInUse(), this.#savedSlots));
    await this.#truncate();
  }

  /** Returns 1 for each slot that has one of the pages, or that is 1 in `others`. */
  #slotsOf(pages: JournalPages, others: ArrayLike<number> = []): Uint8Array {
    const isUsed = new Uint8Array(this.#slots.length);
    isUsed.set(others);
    pages.forEach((page) => {
      if (typeof page.content !== "number") return;
      this.assertInFile(page);
      isUsed[page.content] = 1;
    });
    return isUsed;
  }

  /** Returns the number of slots by which the file can shrink. */
  #freeOtherSlots(isUsed: Uint8Array): number {
    const slotCount = Math.min(isUsed.length, Math.max(this.#slotsMin, isUsed.lastIndexOf(1) + 1));
    this.#slots.length = slotCount;
    this.#freeSlots = [];
    for (let slot = slotCount - 1; slot >= 0; slot -= 1) {
      if (isUsed[slot] === 1) continue;
      this.#slots[slot] = null;
      this.#freeSlots.push(slot);
    }
    return isUsed.length - slotCount;
  }

  async #truncate(): Promise<void> {
    this.#isShrinking = true;
    try {
      await truncateInSteps(this.file, this.fileBytes);
    } finally {
      this.#isShrinking = false;
    }
  }

  #keepInMemory(page: JournalPage): void {
    this.#pagesInMemory.add(page);
    if (this.#pagesInMemory.size % MEMORY_PAGES_MAX === 0) this.#tryWrite(this.#pagesInMemory);
  }

  #tryWrite(pages: JournalPages): void {
    if (this.#isShrinking) return;
    try {
      this.write(pages);
    } catch {
      // The pages stay in memory. Their number is bounded, because a full disk also stops the log.
    }
  }

  /** Writes each run of slots at once. If that fails, the slots of the run stay free. */
  #writeToFreeSlots(pages: readonly JournalPage[], contents: readonly Uint8Array[]): void {
    const free = this.#freeSlots;
    const slots = pages.map((_, at) => free.at(-1 - at) ?? this.#slots.length + at - free.length);
    for (let start = 0; start < pages.length;) {
      const end = endOfRun(slots, start);
      this.#syncedFile.write(contents.slice(start, end), slots[start]! * PAGE_BYTES);
      for (let at = start; at < end; at += 1) {
        const page = pages[at]!;
        free.pop();
        page.content = slots[at]!;
        this.#slots[page.content] = page;
        this.#pagesInMemory.delete(page);
      }
      start = end;
    }
  }
}
