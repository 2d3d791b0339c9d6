/**
 * Recognizes the data of the SQL store without loading the store.
 *
 * @module
 */
import { getUint32 } from "../../base/bytes.ts";
import type { ByteSource } from "./byte_source.ts";

/** The SQL store's snapshots and commands start with these bytes. */
const SQL_MAGIC = new TextEncoder().encode("RSQL");

/** `source` must be at the state machine's own bytes, and stays there. */
export async function isSqlSnapshot(source: ByteSource): Promise<boolean> {
  return hasSqlMagic(await source.peek(SQL_MAGIC.length));
}

export function hasSqlMagic(bytes: Uint8Array, start = 0, end: number = bytes.length): boolean {
  return end - start >= SQL_MAGIC.length && getUint32(bytes, start) === getUint32(SQL_MAGIC, 0);
}
