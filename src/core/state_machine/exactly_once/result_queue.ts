/**
 * Storage for the deduplication cache: a FIFO queue of command results in pages (result_page.ts).
 *
 * Pages are append-only and are not reused while a view refers to them. A view for a snapshot
 * therefore copies no records.
 *
 * A position is `page number * PAGE_SLOTS + slot`, modulo 2^32. Far fewer than 2^20 pages exist
 * at a time, so positions in the queue are unique.
 *
 * @module
 */
import { assert, AssertionError } from "../../../base/assert.ts";
import { PAGE_BITS, PAGE_SLOTS, ResultPage, type ResultRecord } from "./result_page.ts";

const SLOT_MASK = PAGE_SLOTS - 1;

const SPARE_PAGES_MAX = 2;

export interface ResultQueueView {
  readonly count: number;
  readonly pages: readonly ResultPage[];
  /** The number of used slots in each page. */
  readonly usedSlotCounts: readonly number[];
  /** The slot of the oldest result in the first page. */
  readonly firstSlot: number;
  /** Allows the view's pages to be reused. Call it at most once. */
  release(): void;
}

export class ResultQueue {
  #pages: ResultPage[] = [new ResultPage()];
  readonly #sparePages: ResultPage[] = [];
  #firstPageNumber = 0;
  #firstSlot = 0;
  #count = 0;
  #resultBytes = 0;
  #contentHash = 0;
  #emptyResultsHash = 0;

  get contentHash(): number {
    return this.#contentHash;
  }

  get emptyResultsHash(): number {
    return this.#emptyResultsHash;
  }

  get count(): number {
    return this.#count;
  }

  get resultBytes(): number {
    return this.#resultBytes;
  }

  /** Like `first`, but the queue must not be empty. */
  get head(): number {
    assert(this.#count > 0, "the result queue is empty");
    return this.first;
  }

  /** The position of the oldest result or, in an empty queue, the end position. */
  get first(): number {
    return ((this.#firstPageNumber << PAGE_BITS) + this.#firstSlot) >>> 0;
  }

  /** The distance from `first` to the end. It exceeds `count` if pages have unused slots. */
  get span(): number {
    const pages = this.#pages;
    return PAGE_SLOTS * (pages.length - 1) + pages[pages.length - 1]!.count - this.#firstSlot;
  }

  pageAt(position: number): ResultPage {
    const number = position >>> PAGE_BITS;
    const first = this.#firstPageNumber & (0xffffffff >>> PAGE_BITS);
    const page = this.#pages[(number - first) & (0xffffffff >>> PAGE_BITS)];
    if (page === undefined) {
      throw new AssertionError(`Position ${position} is not in the result queue`);
    }
    return page;
  }

  /** Appends a result and returns its position. `id` contains the request id at `offset`. */
  push(id: Uint8Array, record: Readonly<ResultRecord>, offset = 0): number {
    const page = this.#pageForPush();
    const slot = page.append(id, offset, record);
    this.#contentHash = (this.#contentHash + page.contentHash(slot)) | 0;
    this.#emptyResultsHash = (this.#emptyResultsHash + page.emptyResultHash(slot)) | 0;
    this.#count += 1;
    this.#resultBytes += page.resultBytes(slot);
    const number = this.#firstPageNumber + this.#pages.length - 1;
    return ((number << PAGE_BITS) | slot) >>> 0;
  }

  /** Removes the oldest result. Bytes that were read from it stay valid until the next `push`. */
  shift(): void {
    assert(this.#count > 0, "the result queue is empty");
    const page = this.#pages[0]!;
    const slot = this.#firstSlot;
    this.#resultBytes -= page.resultBytes(slot);
    this.#contentHash = (this.#contentHash - page.contentHash(slot)) | 0;
    this.#emptyResultsHash = (this.#emptyResultsHash - page.emptyResultHash(slot)) | 0;
    this.#count -= 1;
    this.#firstSlot = slot + 1;
    if (this.#firstSlot === page.count && this.#pages.length > 1) this.#releaseFirstPage();
  }

  view(): ResultQueueView {
    const pages = this.#pages.slice();
    for (const page of pages) page.viewCount += 1;
    return {
      count: this.#count,
      pages,
      usedSlotCounts: this.#pages.map((page) => page.count),
      firstSlot: this.#firstSlot,
      release: () => {
        for (const page of pages) {
          page.viewCount -= 1;
          assert(page.viewCount >= 0, () => `a page has a negative view count: ${page.viewCount}`);
        }
      },
    };
  }

  #pageForPush(): ResultPage {
    const last = this.#pages[this.#pages.length - 1]!;
    if (last.hasSpace) return last;
    const page = this.#sparePages.pop() ?? new ResultPage();
    this.#pages.push(page);
    // `shift` keeps the last page even if it is empty, so release that page here.
    if (this.#firstSlot === this.#pages[0]!.count) this.#releaseFirstPage();
    return page;
  }

  #releaseFirstPage(): void {
    const page = this.#pages.shift()!;
    this.#firstPageNumber = (this.#firstPageNumber + 1) & (0xffffffff >>> PAGE_BITS);
    this.#firstSlot = 0;
    if (!page.isReusable || this.#sparePages.length === SPARE_PAGES_MAX) return;
    page.clear();
    this.#sparePages.push(page);
  }
}

export function slotInPage(position: number): number {
  return position & SLOT_MASK;
}
