/**
 * The state of the page machine apart from the contents of the pages, and its stored form.
 *
 * @module
 */
import { getUint32, getUint64, putUint32, putUint64 } from "../../../base/bytes.ts";
import { BadDataError } from "../../../base/errors.ts";
import { decodeChecksummed, encodeChecksummed } from "../../../core/storage/checked_message.ts";
import { SQL_FORMAT, SQL_MAGIC } from "./page_change.ts";
import { PageMap } from "./page_map.ts";

const RECORD_MAGIC = "RAFTPAGE";
export const STATE_HEADER_BYTES = 32;

export interface StateHeader {
  /** The number of changes that have been applied. */
  version: number;
  pageCount: number;
  /** The id of the incomplete change, and the number of its applied parts. Both are 0 without one. */
  stagedId: number;
  stagedParts: number;
}

export interface PageState extends StateHeader {
  /** Indexed by page number, which starts at 1. All other elements are 0. */
  checksums: Uint32Array;
  /** The pages that may differ from those in the database file. */
  readonly dirtyPages: PageMap;
  /** The pages of the incomplete change. They become visible with its last part. */
  readonly stagedPages: PageMap;
}

export function newState(header: StateHeader): PageState {
  const checksums = new Uint32Array(header.pageCount + 1);
  return { ...header, checksums, dirtyPages: new PageMap(), stagedPages: new PageMap() };
}

export function copyState(state: PageState): PageState {
  const checksums = state.checksums.slice(0, state.pageCount + 1);
  return {
    ...state,
    checksums,
    dirtyPages: state.dirtyPages.copy(),
    stagedPages: state.stagedPages.copy(),
  };
}

export function encodeHeader(state: PageState): Uint8Array {
  const bytes = new Uint8Array(STATE_HEADER_BYTES);
  putUint32(bytes, 0, SQL_MAGIC);
  putUint32(bytes, 4, SQL_FORMAT);
  putUint64(bytes, 8, state.version);
  putUint32(bytes, 16, state.pageCount);
  putUint32(bytes, 20, state.stagedId);
  putUint32(bytes, 24, state.stagedParts);
  putUint32(bytes, 28, state.stagedPages.size);
  return bytes;
}

export function decodeHeader(bytes: Uint8Array): { header: StateHeader; stagedCount: number } {
  if (bytes.length < STATE_HEADER_BYTES || getUint32(bytes, 0) !== SQL_MAGIC) {
    throw new BadDataError("The snapshot does not contain a SQL database", [
      "use a snapshot or backup of a cluster that runs the SQL store",
    ]);
  }
  if (getUint32(bytes, 4) !== SQL_FORMAT) {
    throw new BadDataError("A newer release has written this SQL database", [
      "upgrade raft to that release or a later one",
    ]);
  }
  const header = {
    version: getUint64(bytes, 8),
    pageCount: getUint32(bytes, 16),
    stagedId: getUint32(bytes, 20),
    stagedParts: getUint32(bytes, 24),
  };
  return { header, stagedCount: getUint32(bytes, 28) };
}

/**
 * Encodes the page state and `mark` as a checksummed record. The state must be a copy, and all its
 * pages must have a slot in the journal.
 */
export function encodeRecord(state: PageState, mark: Uint8Array): Uint8Array {
  const { checksums, dirtyPages, stagedPages } = state;
  let at = STATE_HEADER_BYTES + 4 + checksums.byteLength;
  const bytes = new Uint8Array(at + 12 * (stagedPages.size + dirtyPages.size) + mark.length);
  bytes.set(encodeHeader(state));
  putUint32(bytes, STATE_HEADER_BYTES, dirtyPages.size);
  bytes.set(new Uint8Array(checksums.buffer), STATE_HEADER_BYTES + 4);
  for (const pages of [stagedPages, dirtyPages]) {
    pages.forEach(({ checksum, content }, number) => {
      putUint32(bytes, at, number);
      putUint32(bytes, at + 4, checksum);
      putUint32(bytes, at + 8, content as number);
      at += 12;
    });
  }
  bytes.set(mark, at);
  return encodeChecksummed(
    { magic: RECORD_MAGIC, formatVersion: SQL_FORMAT, generation: 0 },
    bytes,
  );
}

/** Verifies the file of a save, and returns the saved state with the mark of its log position. */
export function decodeRecord(record: Uint8Array): { state: PageState; mark: Uint8Array } {
  const checked = decodeChecksummed(RECORD_MAGIC, record);
  if (typeof checked === "string") throw new Error(`The SQL state file is corrupt: ${checked}`);
  const bytes = checked.message;
  const { header, stagedCount } = decodeHeader(bytes);
  const state = newState(header);
  let at = STATE_HEADER_BYTES + 4 + state.checksums.byteLength;
  new Uint8Array(state.checksums.buffer).set(bytes.subarray(STATE_HEADER_BYTES + 4, at));
  const count = stagedCount + getUint32(bytes, STATE_HEADER_BYTES);
  for (let read = 0; read < count; read += 1, at += 12) {
    const page = { checksum: getUint32(bytes, at + 4), content: getUint32(bytes, at + 8) };
    (read < stagedCount ? state.stagedPages : state.dirtyPages).set(getUint32(bytes, at), page);
  }
  return { state, mark: bytes.slice(at) };
}
