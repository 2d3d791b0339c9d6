/**
 * The snapshot of the page machine: a header, the database file, and the staged pages with their
 * numbers.
 *
 * @module
 */
import { getUint32, putUint32 } from "../../../base/bytes.ts";
import { BadDataError } from "../../../base/errors.ts";
import { ByteSource } from "../../../core/state_machine/byte_source.ts";
import { SNAPSHOT_FRAME_BYTES_MAX } from "../../../core/state_machine/snapshot_frames.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import { setJournalMode } from "./database_header.ts";
import { pageChecksum } from "./page_change.ts";
import type { PageFiles } from "./page_files.ts";
import { SLICE_PAGES } from "./page_slices.ts";
import { decodeHeader, encodeHeader, newState, STATE_HEADER_BYTES } from "./page_state.ts";

/** A stored snapshot has this many pages in each chunk, so reading as many needs no copy. */
const CHUNK_PAGES = SNAPSHOT_FRAME_BYTES_MAX / PAGE_BYTES;

export function* snapshotChunks(files: PageFiles): Generator<Uint8Array, void> {
  const view = files.openView();
  try {
    yield encodeHeader(view);
    for (let first = 1; first <= view.pageCount; first += SLICE_PAGES) {
      yield files.readSlice(first, view);
    }
    for (const number of view.stagedPages.keys()) {
      const page = view.stagedPages.get(number)!;
      const chunk = new Uint8Array(4 + PAGE_BYTES);
      putUint32(chunk, 0, number);
      chunk.set(files.readJournal(number, page), 4);
      yield chunk;
    }
  } finally {
    files.closeView(view);
  }
}

/** Yields the page machine's part of a snapshot. `source` is then at the keys, or at its end. */
export async function* pagesOfSnapshot(source: ByteSource): AsyncGenerator<Uint8Array, void> {
  const head = await source.read(STATE_HEADER_BYTES);
  const { header, stagedCount } = decodeHeader(head);
  yield head;
  yield* readPages(source, header.pageCount);
  for (let count = 0; count < stagedCount; count += 1) {
    yield await readExactly(source, 4 + PAGE_BYTES);
  }
}

/** Writes the pages of a snapshot into the files, which must be new, and sets their state. */
export async function restorePageFiles(
  files: PageFiles,
  chunks: AsyncIterable<Uint8Array>,
): Promise<void> {
  const source = new ByteSource(chunks);
  const { header, stagedCount } = decodeHeader(await source.read(STATE_HEADER_BYTES));
  const state = newState(header);
  const { database } = files.syncs;
  let number = 1;
  for await (const pages of readPages(source, header.pageCount)) {
    database.write([pages], (number - 1) * PAGE_BYTES);
    await database.throttle();
    for (let at = 0; at < pages.length; at += PAGE_BYTES, number += 1) {
      state.checksums[number] = pageChecksum(number, pages.subarray(at, at + PAGE_BYTES));
    }
  }
  for (let count = 0; count < stagedCount; count += 1) {
    const chunk = await readExactly(source, 4 + PAGE_BYTES);
    const number = getUint32(chunk, 0);
    const bytes = chunk.slice(4);
    state.stagedPages.set(number, files.journal.add(pageChecksum(number, bytes), bytes));
  }
  if (!await source.isAtEnd()) throw sizeMismatchError();
  await database.sync();
  files.state = state;
}

/** Yields the database in a snapshot as a plain SQLite file, which needs no WAL beside it. */
export async function* snapshotToDatabase(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void> {
  const source = new ByteSource(chunks);
  try {
    const { header } = decodeHeader(await source.read(STATE_HEADER_BYTES));
    const firstPage = (await readExactly(source, PAGE_BYTES)).slice();
    setJournalMode(firstPage, "rollback");
    yield firstPage;
    // The caller writes each chunk on another thread, which costs more than joining them.
    yield* readPages(source, header.pageCount - 1, SLICE_PAGES);
    await source.drain();
  } finally {
    await source.close();
  }
}

async function* readPages(
  source: ByteSource,
  count: number,
  pagesPerRead: number = CHUNK_PAGES,
): AsyncGenerator<Uint8Array, void> {
  for (let left = count; left > 0; left -= pagesPerRead) {
    yield await readExactly(source, Math.min(left, pagesPerRead) * PAGE_BYTES);
  }
}

async function readExactly(source: ByteSource, length: number): Promise<Uint8Array> {
  const bytes = await source.read(length);
  if (bytes.length < length) throw sizeMismatchError();
  return bytes;
}

function sizeMismatchError(): BadDataError {
  return new BadDataError("The size of the SQL snapshot does not match its header", [
    "use another snapshot or backup",
  ]);
}
