/**
 * Makes replicated pages visible to SQLite's readers on a follower. It writes the write-ahead log
 * (WAL) and its index (the `-shm` file) as a SQLite writer would, in the format of
 * https://sqlite.org/walformat.html.
 *
 * A _frame_ is one page in the WAL. Readers find frames only through the index, which has three
 * parts: the headers, the page number of each frame, and a hash table from pages to frames. A
 * commit becomes visible when the headers are written, so they come last.
 *
 * Each frame also has a header, which SQLite needs only to rebuild the index, as after a crash. The
 * node recovers from its own files, so it leaves these headers zero. A rebuilt index would
 * therefore be empty. A rebuild needs SQLite's write lock, so the caller prevents it by holding
 * that lock in another process.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { isSameBytes, joinBytes } from "../../../base/bytes.ts";
import type { File } from "../../../base/runtime/runtime.ts";
import type { PageCheck } from "../pages/page_check.ts";
import {
  FRAME_BYTES,
  FRAME_HEADER_BYTES,
  headerBlockOf,
  WAL_HEADER_BYTES,
  walChecksum,
} from "../pages/wal_format.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";

/** Only the first block of the index is used, which limits the WAL to 16 MiB. */
const FRAMES_MAX = 4062;
const FRAME_HEADER = new Uint8Array(FRAME_HEADER_BYTES);

const INDEX_VERSION = 3007000;
const INDEX_BYTES = 32768;
/** The index starts with two copies of its header. The bytes after them belong to the readers. */
const HEADER_BYTES = 48;
const PAGE_NUMBERS_AT = 136;
const HASH_TABLE_AT = 16384;
const HASH_FACTOR = 383;
const IS_INITIALIZED = 1;
const WORD_BYTES = 4;
/** The checksum fills the last two words of a header. */
const CHECKSUM_WORD = HEADER_BYTES / WORD_BYTES - 2;

export class WalWriter {
  /** A reader discards its cached pages when this number changes. */
  commits = 0;
  #frames = 0;
  readonly #walFile: File;
  readonly #indexFile: File;
  readonly #pageCheck: PageCheck;
  readonly #index = new Uint8Array(INDEX_BYTES);
  readonly #words = new Uint32Array(this.#index.buffer);
  readonly #hashTable = new Uint16Array(this.#index.buffer, HASH_TABLE_AT);
  readonly #headersInFile = new Uint8Array(2 * HEADER_BYTES);

  constructor(walFile: File, indexFile: File, pageCheck: PageCheck) {
    this.#pageCheck = pageCheck;
    this.#walFile = walFile;
    this.#indexFile = indexFile;
  }

  get freeFrames(): number {
    return FRAMES_MAX - this.#frames;
  }

  /** Makes the next commit replace all frames. No read may run until then. */
  restart(): void {
    this.#frames = 0;
    this.#index.fill(0, PAGE_NUMBERS_AT);
  }

  /**
   * Appends the pages with these numbers as one transaction, after which the database has
   * `pageCount` pages. Running reads keep their snapshot. After an error, the writer must not be
   * used again.
   */
  commit(numbers: Iterable<number>, read: (number: number) => Uint8Array, pageCount: number): void {
    const position = WAL_HEADER_BYTES + this.#frames * FRAME_BYTES;
    const firstBlock = headerBlockOf(this.#frames);
    const parts: Uint8Array[] = [];
    for (const number of numbers) {
      // The database has shrunk since this page changed, so the page no longer exists.
      if (number > pageCount) continue;
      parts.push(FRAME_HEADER, read(number));
      this.#addToIndex(number);
    }
    this.#walFile.write([joinBytes(parts)], position);
    this.#pageCheck.onWalWritten(firstBlock, parts);
    this.#indexFile.write([this.#index.subarray(PAGE_NUMBERS_AT)], PAGE_NUMBERS_AT);
    // Before the first commit, the file still has the headers that SQLite wrote.
    if (this.commits > 0) this.#requireOwnHeaders();
    this.commits += 1;
    this.#writeHeaders(pageCount);
  }

  #addToIndex(number: number): void {
    assert(this.freeFrames > 0, "page {} is added to a full WAL", number);
    const table = this.#hashTable;
    this.#words[PAGE_NUMBERS_AT / WORD_BYTES + this.#frames] = number;
    this.#frames += 1;
    // The table uses linear probing. Frames count from 1, so 0 marks a free slot.
    let slot = (number * HASH_FACTOR) % table.length;
    while (table[slot] !== 0) slot = (slot + 1) % table.length;
    table[slot] = this.#frames;
  }

  /**
   * Throws if the headers differ from those of the last commit. If the process with the write lock
   * has died, a reader can rebuild the index before the node notices. New headers would hide that.
   */
  #requireOwnHeaders(): void {
    this.#indexFile.readNow!(this.#headersInFile, 0);
    if (isSameBytes(this.#headersInFile, this.#index.subarray(0, 2 * HEADER_BYTES))) return;
    throw new Error("SQLite has rebuilt the index of its write-ahead log");
  }

  #writeHeaders(pageCount: number): void {
    const padding = 0;
    const flagsAndPageSize = IS_INITIALIZED | (PAGE_BYTES << 16);
    const words = this.#words;
    words.set([INDEX_VERSION, padding, this.commits, flagsAndPageSize, this.#frames, pageCount]);
    words.set(walChecksum(this.#index.subarray(0, CHECKSUM_WORD * WORD_BYTES)), CHECKSUM_WORD);
    this.#index.copyWithin(HEADER_BYTES, 0, HEADER_BYTES);
    const header = [this.#index.subarray(0, HEADER_BYTES)];
    // A reader starts with the first copy, and retries if the second differs. Writing them in the
    // opposite order ensures that it never accepts a half-written header.
    this.#indexFile.write(header, HEADER_BYTES);
    this.#indexFile.write(header, 0);
  }
}
