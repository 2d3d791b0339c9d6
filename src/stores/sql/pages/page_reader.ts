/**
 * Reads the pages of a state from memory, the journal and the database file. It reads each run at
 * once, and verifies every page that comes from a file.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { File } from "../../../base/runtime/runtime.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import type { PageJournal } from "./page_journal.ts";
import { endOfRun, SLICE_PAGES, splitIntoPages } from "./page_slices.ts";
import type { PageState } from "./page_state.ts";

/** Throws if the page does not have the checksum. */
type PageCheck = (number: number, bytes: Uint8Array, checksum: number) => void;

/** The position of a page that is not in a file. It is never the predecessor of a real position. */
const ELSEWHERE = -2;

export class PageReader {
  readonly #databaseFile: File;
  readonly #journal: PageJournal;
  readonly #verify: PageCheck;
  readonly #buffer = new Uint8Array(SLICE_PAGES * PAGE_BYTES);
  readonly #bufferPages = splitIntoPages(this.#buffer);

  constructor(databaseFile: File, journal: PageJournal, verify: PageCheck) {
    this.#databaseFile = databaseFile;
    this.#journal = journal;
    this.#verify = verify;
  }

  /** Reads a slice of pages into the reused buffer, and returns a view of each. */
  borrow(numbers: readonly number[], state: PageState): Uint8Array[] {
    assert(numbers.length <= SLICE_PAGES, "{} pages are borrowed at once", numbers.length);
    this.#readInto(this.#buffer, this.#bufferPages, numbers, state);
    return this.#bufferPages.slice(0, numbers.length);
  }

  /** Reads pages into a new buffer. */
  copy(numbers: readonly number[], state: PageState): Uint8Array {
    const bytes = new Uint8Array(numbers.length * PAGE_BYTES);
    this.#readInto(bytes, splitIntoPages(bytes), numbers, state);
    return bytes;
  }

  /** `pages` has a view of each page in `bytes`. */
  #readInto(
    bytes: Uint8Array,
    pages: readonly Uint8Array[],
    numbers: readonly number[],
    state: PageState,
  ): void {
    const inDatabase = numbers.map(() => ELSEWHERE);
    const inJournal = numbers.map(() => ELSEWHERE);
    numbers.forEach((number, at) => {
      const page = state.dirtyPages.get(number);
      if (number > state.pageCount) pages[at]!.fill(0);
      else if (page === undefined) inDatabase[at] = number - 1;
      else {
        const content = this.#journal.contentOf(page);
        if (typeof content === "number") inJournal[at] = content;
        else pages[at]!.set(content);
      }
    });
    readRuns(this.#databaseFile, inDatabase, bytes);
    readRuns(this.#journal.file, inJournal, bytes);
    numbers.forEach((number, at) => {
      const isFromFile = inDatabase[at]! >= 0 || inJournal[at]! >= 0;
      if (isFromFile) this.#verify(number, pages[at]!, state.checksums[number]!);
    });
  }
}

/** `positions` has the position in the file of each page of `bytes`, counted in pages. */
function readRuns(file: File, positions: readonly number[], bytes: Uint8Array): void {
  for (let start = 0; start < positions.length;) {
    const end = endOfRun(positions, start);
    const position = positions[start]!;
    if (position >= 0) {
      const run = bytes.subarray(start * PAGE_BYTES, end * PAGE_BYTES);
      const readBytes = file.readNow!(run, position * PAGE_BYTES);
      // A valid page from an earlier read would otherwise hide a truncated file.
      run.fill(0, readBytes);
    }
    start = end;
  }
}
