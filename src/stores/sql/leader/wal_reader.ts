/**
 * Reads the pages of finished transactions from SQLite's write-ahead log (WAL).
 *
 * If the system fails to write a part of the WAL, later reads of that part can return older bytes.
 * The reader therefore verifies SQLite's checksum of every frame.
 *
 * @module
 */
import { getUint32, getUint32BigEndian } from "../../../base/bytes.ts";
import { nextTurn } from "../../../base/runtime/next_turn.ts";
import type { File } from "../../../base/runtime/runtime.ts";
import { pageChecksum } from "../pages/page_change.ts";
import { DamagedPageError, type PageFiles } from "../pages/page_files.ts";
import { SLICE_PAGES, sliceFrom } from "../pages/page_slices.ts";
import {
  CHECKSUM_BYTES,
  COVERED_HEADER_BYTES,
  FRAME_BYTES,
  FRAME_HEADER_BYTES,
  WAL_HEADER_BYTES,
  type WalChecksum,
  walChecksum,
} from "../pages/wal_format.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import { framesBetween, type WalPosition } from "../protocol/sql_process.ts";

export const EMPTY_WAL: WalPosition = { commits: 0, frames: 0, salt: 0 };

export interface WalPage {
  readonly number: number;
  readonly bytes: Uint8Array;
  readonly checksum: number;
}

/**
 * Receives at most `SLICE_PAGES` pages, in ascending order. Their bytes are valid until the visitor
 * has returned, or its promise has settled.
 */
type PageVisitor = (pages: readonly WalPage[]) => Promise<void> | undefined;

/** A frame that the WAL's index lists is missing or incomplete. */
export class WalMismatchError extends DamagedPageError {}

export class WalReader {
  readonly #files: PageFiles;
  readonly #buffer = new Uint8Array(SLICE_PAGES * FRAME_BYTES);
  readonly #page = new Uint8Array(PAGE_BYTES);
  readonly #lastFrames = new LastFrames();
  #file: File | null = null;

  constructor(files: PageFiles) {
    this.#files = files;
  }

  /** Visits the newest version of each page, and returns the database's number of pages at `to`. */
  async read(from: WalPosition, to: WalPosition, visit: PageVisitor): Promise<number> {
    const { clock } = this.#files.context;
    const file = this.#file ?? await this.#open();
    const first = to.frames - framesBetween(from, to);
    if (first === 0) this.#lastFrames.clear();
    // With the page check, no change can derive from a damaged page.
    const verifiesOldPages = !this.#files.pageCheck.isActive;
    let pageCount: number | null = null;
    /** The checksum at the start of the later slice, which was read in the previous step. */
    let boundary: WalChecksum | null = null;
    for (let end = to.frames; end > first; end -= SLICE_PAGES) {
      if (end < to.frames) await nextTurn(clock);
      const start = Math.max(first, end - SLICE_PAGES);
      const frames = this.#buffer.subarray(0, (end - start) * FRAME_BYTES);
      const readBytes = file.readNow!(frames, WAL_HEADER_BYTES + start * FRAME_BYTES);
      if (readBytes < frames.length) throw walIndexMismatchError();
      const checksumBefore = this.#readChecksumBefore(start);
      const checksumAfter = verifyFrames(frames, to.salt, checksumBefore);
      // The older bytes can be the valid frames of a transaction that was rolled back.
      if (boundary !== null) requireSameChecksum(checksumAfter, boundary);
      boundary = checksumBefore;
      pageCount ??= getUint32BigEndian(frames, frames.length - FRAME_BYTES + 4);
      const pages: WalPage[] = [];
      for (let frame = end; frame > start; frame -= 1) {
        const at = (frame - 1 - start) * FRAME_BYTES;
        const number = getUint32BigEndian(frames, at);
        const hasNewerFrame = this.#lastFrames.frameOf(number) > first;
        if (number > pageCount || hasNewerFrame) continue;
        if (verifiesOldPages) this.#verifyLastFrame(number);
        const bytes = frames.subarray(at + FRAME_HEADER_BYTES, at + FRAME_BYTES);
        const checksum = pageChecksum(number, bytes);
        this.#lastFrames.set(number, frame, checksum);
        pages.push({ number, bytes, checksum });
      }
      const pending = visit(pages.sort((a, b) => a.number - b.number));
      if (pending !== undefined) await pending;
    }
    if (pageCount === null || pageCount === 0) throw walIndexMismatchError();
    const isShrinking = pageCount < this.#files.state.pageCount;
    if (isShrinking && verifiesOldPages) await this.#verifyPagesAfter(pageCount);
    return pageCount;
  }

  /** Returns the database's number of pages at `position`. Only `read` verifies that number. */
  async pageCountAt(position: WalPosition): Promise<number> {
    const file = this.#file ?? await this.#open();
    const header = new Uint8Array(FRAME_HEADER_BYTES);
    file.readNow!(header, WAL_HEADER_BYTES + (position.frames - 1) * FRAME_BYTES);
    return getUint32BigEndian(header, 4);
  }

  /** Returns the newest version of page 1 between the positions, if any. Only `read` verifies it. */
  async firstPageAt(from: WalPosition, to: WalPosition): Promise<Uint8Array | null> {
    const file = this.#file ?? await this.#open();
    const frame = new Uint8Array(FRAME_BYTES);
    const first = to.frames - framesBetween(from, to);
    for (let at = to.frames - 1; at >= first; at -= 1) {
      await file.read(frame, WAL_HEADER_BYTES + at * FRAME_BYTES);
      if (getUint32BigEndian(frame, 0) === 1) return frame.subarray(FRAME_HEADER_BYTES);
    }
    return null;
  }

  async close(): Promise<void> {
    await this.#file?.close();
  }

  async #open(): Promise<File> {
    const { context: { files }, databasePath } = this.#files;
    this.#file = await files.open(`${databasePath}-wal`, "read");
    return this.#file;
  }

  /** A frame's checksum continues that of the previous frame, or that of the WAL's header. */
  #readChecksumBefore(frame: number): WalChecksum {
    const frameAt = WAL_HEADER_BYTES + frame * FRAME_BYTES;
    const headerEnd = frame === 0 ? frameAt : frameAt - PAGE_BYTES;
    const bytes = this.#page.subarray(0, CHECKSUM_BYTES);
    this.#file!.readNow!(bytes, headerEnd - CHECKSUM_BYTES);
    return checksumAt(bytes, 0);
  }

  /** A change may derive from the pages that it cuts off, and no later check will see them. */
  async #verifyPagesAfter(pageCount: number): Promise<void> {
    const files = this.#files;
    for (let first = pageCount + 1; first <= files.state.pageCount; first += SLICE_PAGES) {
      const numbers = sliceFrom(first, files.state.pageCount);
      await files.preload(numbers);
      files.borrow(numbers);
      for (const number of numbers) this.#verifyLastFrame(number);
      if (numbers.length === SLICE_PAGES) await nextTurn(files.context.clock);
    }
  }

  /** Without the page check, SQLite may have copied damage from the frame. */
  #verifyLastFrame(number: number): void {
    const frame = this.#lastFrames.frameOf(number);
    if (frame === 0) return;
    this.#file!.readNow!(this.#page, WAL_HEADER_BYTES + frame * FRAME_BYTES - PAGE_BYTES);
    this.#files.verifyPageChecksum(number, this.#page, this.#lastFrames.checksumOf(number));
  }
}

/**
 * Maps each page to its last visited frame, counted from 1, and to the checksum of that version. It
 * uses typed arrays, because an object per page would need ten times the memory in a large change.
 */
class LastFrames {
  /** Each block has two words for each of `SLICE_PAGES` consecutive pages. */
  readonly #blocks = new Map<number, Uint32Array>();

  /** Returns 0 if no frame of the page was visited. */
  frameOf(number: number): number {
    return this.#blocks.get(blockOf(number))?.[wordOf(number)] ?? 0;
  }

  checksumOf(number: number): number {
    return this.#blocks.get(blockOf(number))![wordOf(number) + 1]!;
  }

  set(number: number, frame: number, checksum: number): void {
    const block = this.#blocks.get(blockOf(number)) ?? new Uint32Array(2 * SLICE_PAGES);
    this.#blocks.set(blockOf(number), block);
    block[wordOf(number)] = frame;
    block[wordOf(number) + 1] = checksum;
  }

  clear(): void {
    this.#blocks.clear();
  }
}

function blockOf(number: number): number {
  return Math.floor(number / SLICE_PAGES);
}

function wordOf(number: number): number {
  return 2 * (number % SLICE_PAGES);
}

/** Returns the checksum of the last frame. */
function verifyFrames(frames: Uint8Array, salt: number, checksumBefore: WalChecksum): WalChecksum {
  let checksum = checksumBefore;
  for (let at = 0; at < frames.length; at += FRAME_BYTES) {
    if (getUint32(frames, at + 12) !== salt) throw walIndexMismatchError();
    const pageAt = at + FRAME_HEADER_BYTES;
    checksum = walChecksum(frames.subarray(at, at + COVERED_HEADER_BYTES), checksum);
    checksum = walChecksum(frames.subarray(pageAt, pageAt + PAGE_BYTES), checksum);
    requireSameChecksum(checksum, checksumAt(frames, pageAt - CHECKSUM_BYTES));
  }
  return checksum;
}

function requireSameChecksum(computed: WalChecksum, stored: WalChecksum): void {
  if (computed[0] === stored[0] && computed[1] === stored[1]) return;
  throw new DamagedPageError(
    "a page in SQLite's write-ahead log is corrupt; check the leader's disk",
  );
}

function checksumAt(bytes: Uint8Array, at: number): WalChecksum {
  return [getUint32BigEndian(bytes, at), getUint32BigEndian(bytes, at + 4)];
}

function walIndexMismatchError(): Error {
  return new WalMismatchError("SQLite's write-ahead log does not match its index");
}
