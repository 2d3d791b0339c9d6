/**
 * Detects a running transaction that has written so much to the WAL that its sync is a bulk write.
 *
 * The size of the WAL cannot show that, because the file keeps up to 64 MiB when it restarts. The
 * check reads one frame header instead, at a fixed distance after the last reported commit.
 *
 * @module
 */
import { getUint32 } from "../../../base/bytes.ts";
import { BULK_PAGES } from "../pages/bulk_writes.ts";
import type { FileSyncs } from "../pages/file_syncs.ts";
import { FRAME_BYTES, FRAME_HEADER_BYTES, WAL_HEADER_BYTES } from "../pages/wal_format.ts";
import type { WalPosition } from "../protocol/sql_process.ts";

/** The offsets of the salt in the WAL's index and in a frame. It changes when the WAL restarts. */
const SALT_AT = { index: 36, frame: 12 };

/**
 * Never rejects. It reads on another thread, because even a cached read can wait for a busy disk,
 * when the file system records the time of the access.
 */
export async function hasBulkTransaction(
  { wal, walIndex }: FileSyncs,
  lastCommit: WalPosition,
): Promise<boolean> {
  const indexHeader = new Uint8Array(SALT_AT.index + 4);
  const frameHeader = new Uint8Array(FRAME_HEADER_BYTES);
  try {
    await walIndex!.file.read(indexHeader, 0);
    const salt = getUint32(indexHeader, SALT_AT.index);
    const firstFrame = salt === lastCommit.salt ? lastCommit.frames : 0;
    const position = WAL_HEADER_BYTES + (firstFrame + BULK_PAGES) * FRAME_BYTES;
    if (await wal!.file.read(frameHeader, position) < FRAME_HEADER_BYTES) return false;
    // After a transaction has overwritten one of its frames, SQLite writes salts only at the commit.
    return [salt, 0].includes(getUint32(frameHeader, SALT_AT.frame));
  } catch {
    // The committer reads the same frames later, and reports the error.
    return false;
  }
}
