/**
 * Recognizes the data of the SQL store without loading the store.
 *
 * @module
 */
import { getUint32 } from "../../base/bytes.ts";
import type { ByteSource } from "./byte_source.ts";

/** The SQL store's snapshots and commands start with these bytes. */
const SQL_MAGIC = new TextEncoder().encode("RSQL");
const PAGE_BYTES = 4096;

/**
 * True if the snapshot belongs to the SQL store. `source` must be at the state machine's own bytes,
 * and stays there.
 */
export async function isSqlSnapshot(source: ByteSource): Promise<boolean> {
  return hasSqlMagic(await source.peek(SQL_MAGIC.length));
}

/**
 * Reads past the database pages in a snapshot of the SQL store. Returns true if keys follow the
 * pages. docs/internals/formats.md has the snapshot's layout.
 */
export async function skipPages(source: ByteSource): Promise<boolean> {
  const header = await source.read(32);
  const [pageCount, stagedCount] = [getUint32(header, 16), getUint32(header, 28)];
  await source.skip(pageCount * PAGE_BYTES + stagedCount * (4 + PAGE_BYTES));
  return !await source.isAtEnd();
}

export function hasSqlMagic(bytes: Uint8Array, start = 0, end: number = bytes.length): boolean {
  return end - start >= SQL_MAGIC.length && getUint32(bytes, start) === getUint32(SQL_MAGIC, 0);
}
