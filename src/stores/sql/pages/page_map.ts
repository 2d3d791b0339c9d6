/**
 * A map from page numbers to journal pages that is cheap to copy. Every save copies the changed
 * pages' maps, and a large change has millions of pages. Copies therefore share blocks of
 * consecutive pages, and a map clones a shared block before it changes that block.
 *
 * @module
 */
import type { JournalPage } from "./page_journal.ts";

const BLOCK_PAGES = 64;
const NO_PAGES: readonly undefined[] = Array.from({ length: BLOCK_PAGES });

interface Block {
  readonly pages: (JournalPage | undefined)[];
  size: number;
  isShared: boolean;
}

export class PageMap {
  /** The key is the number of the block's first page. No block is empty. */
  readonly #blocks = new Map<number, Block>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(number: number): JournalPage | undefined {
    return this.#blocks.get(blockStart(number))?.pages[number % BLOCK_PAGES];
  }

  has(number: number): boolean {
    return this.get(number) !== undefined;
  }

  set(number: number, page: JournalPage): void {
    const block = this.#writableBlock(number);
    if (block.pages[number % BLOCK_PAGES] === undefined) {
      block.size += 1;
      this.#size += 1;
    }
    block.pages[number % BLOCK_PAGES] = page;
  }

  delete(number: number): void {
    if (!this.has(number)) return;
    const block = this.#writableBlock(number);
    block.pages[number % BLOCK_PAGES] = undefined;
    block.size -= 1;
    this.#size -= 1;
    if (block.size === 0) this.#blocks.delete(blockStart(number));
  }

  clear(): void {
    this.#blocks.clear();
    this.#size = 0;
  }

  copy(): PageMap {
    const copy = new PageMap();
    for (const [start, block] of this.#blocks) {
      block.isShared = true;
      copy.#blocks.set(start, block);
    }
    copy.#size = this.#size;
    return copy;
  }

  /** The order is not defined. `visit` must not change this map. */
  forEach(visit: (page: JournalPage, number: number) => void): void {
    for (const [start, { pages }] of this.#blocks) {
      for (let at = 0; at < BLOCK_PAGES; at += 1) {
        const page = pages[at];
        if (page !== undefined) visit(page, start + at);
      }
    }
  }

  /** Yields the page numbers in ascending order. */
  *keys(): Generator<number, void> {
    for (const start of [...this.#blocks.keys()].sort((a, b) => a - b)) {
      for (let number = start; number < start + BLOCK_PAGES; number += 1) {
        if (this.has(number)) yield number;
      }
    }
  }

  #writableBlock(number: number): Block {
    const old = this.#blocks.get(blockStart(number));
    if (old?.isShared === false) return old;
    const block = {
      pages: (old?.pages ?? NO_PAGES).slice(),
      size: old?.size ?? 0,
      isShared: false,
    };
    this.#blocks.set(blockStart(number), block);
    return block;
  }
}

function blockStart(number: number): number {
  return number - number % BLOCK_PAGES;
}
