/**
 * Prevents plain files in a cluster whose backups are encrypted. A writer with a key creates the
 * marker `NAME.encrypted` before its file. A writer without a key refuses while the marker exists.
 * The marker belongs to the cluster name, so it also binds restored clusters and cron jobs.
 *
 * @module
 */
import { BackupKeyError } from "../encryption/backup_keys.ts";
import { clusterFilePrefix, encryptionMarkerName } from "./backup_names.ts";
import type { DestinationIo } from "./destination.ts";
import { contentOf, type FileContent } from "../file_content.ts";
import { isMissing } from "./file_head.ts";
import { markerFix } from "../encryption/key_advice.ts";

const MARKER_TEXT = "The backups of this cluster are encrypted. While this file exists, a writer " +
  "without a key writes no backups.\n";

export function keyRequiredError(clusterName: string): BackupKeyError {
  return new BackupKeyError(
    `Cannot write backups without a key: the backups of cluster "${clusterName}" are encrypted`,
    [markerFix(encryptionMarkerName(clusterName))],
  );
}

/**
 * Passes the bytes to store to `write`: encrypted if a key is set, and otherwise unchanged. Every
 * backup and chunk is written through this function. The caller must already have fixed the content,
 * so that no plain file has data that is newer than the marker.
 *
 * @param header The part of the file that stays readable without the key.
 * @throws {BackupKeyError} If the key is unusable, or if there is none and the marker exists.
 */
export async function writeProtected<Result>(
  io: DestinationIo,
  { clusterName, plain, header }: { clusterName: string; plain: FileContent; header: Uint8Array },
  write: (stored: FileContent) => Promise<Result>,
): Promise<Result> {
  const isMarked = await hasMarker(io, clusterName);
  if (!io.keys.isConfigured) {
    if (isMarked) throw keyRequiredError(clusterName);
    return await write(plain);
  }
  const encrypted = await io.keys.encrypt(plain, header);
  try {
    const marker = contentOf(new TextEncoder().encode(MARKER_TEXT));
    if (!isMarked) await io.write(encryptionMarkerName(clusterName), marker);
    return await write(encrypted);
  } finally {
    await encrypted.cancel();
  }
}

/** Tries a read first, because S3 charges much more for a listing. */
async function hasMarker(io: DestinationIo, clusterName: string): Promise<boolean> {
  const marker = encryptionMarkerName(clusterName);
  try {
    await io.read(marker, { offset: 0, bytes: 1 });
    return true;
  } catch (error) {
    if (isMissing(error)) return false;
    // Some S3 policies deny the read of a missing file, and the marker may belong to another user.
    return (await io.list(clusterFilePrefix(clusterName))).some(({ name }) => name === marker);
  }
}
