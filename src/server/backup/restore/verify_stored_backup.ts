/**
 * Verifies backups at their destination. Verification reads every byte and modifies nothing.
 *
 * @module
 */
import { BadDataError } from "../../../base/errors.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import { SnapshotFault } from "../../../core/storage/snapshots/snapshot_format.ts";
import { checkFormatVersion, NewerFormatError } from "../../../core/storage/storage_errors.ts";
import { FORMAT_MAX } from "../../../base/types.ts";
import { matchesName } from "../destination/backup_file.ts";
import { BackupKeyError } from "../encryption/backup_keys.ts";
import { type Backup, backupFileName } from "../destination/backup_names.ts";
import type { DestinationIo } from "../destination/destination.ts";
import { isMissing, isUnreadable, readKeyId } from "../destination/file_head.ts";
import { readAndVerify } from "../take_backup.ts";

/** The length of the hexadecimal SHA-256 at the start of a `.verified` file. */
const CHECKSUM_BYTES = 64;

export interface BackupProblem {
  readonly kind: "bad_snapshot" | "bad_checksum" | "newer_format" | "unreadable" | "missing_key";
  readonly message: string;
}

/**
 * Checks the internal checksums, the file name and any `.verified` file. Rejects if the destination
 * itself fails.
 *
 * @returns "removed" if the backup was deleted after it was listed, for example by retention.
 */
export async function verifyStoredBackup(
  io: DestinationIo,
  backup: Backup,
  clock: Clock,
  onProgress?: (verifiedBytes: number) => void,
): Promise<BackupProblem | "intact" | "removed"> {
  try {
    const { meta, checksum } = await readAndVerify(io, backup, clock, onProgress);
    if (!matchesName(meta, backup)) {
      return { kind: "bad_snapshot", message: "its content does not match its name" };
    }
    checkFormatVersion(backup.file, meta.configuration.format, FORMAT_MAX);
    if (!backup.isVerified) return "intact";
    const mark = await io.read(backupFileName(backup, "verified"), {
      offset: 0,
      bytes: CHECKSUM_BYTES,
    });
    if (new TextDecoder().decode(mark) === checksum) return "intact";
    return { kind: "bad_checksum", message: "its SHA-256 differs from its .verified file" };
  } catch (error) {
    return isMissing(error) ? "removed" : problemOf(error);
  }
}

/** Returns null if the backup is plain, or if its start is damaged, unreadable or deleted. */
export function keyIdOfBackup(io: DestinationIo, backup: Backup): Promise<string | null> {
  return readKeyId(io, backup)
    .catch((error) => isMissing(error) || isUnreadable(error) ? null : Promise.reject(error));
}

function problemOf(error: unknown): BackupProblem {
  if (error instanceof BackupKeyError) return { kind: "missing_key", message: error.message };
  if (error instanceof NewerFormatError) return { kind: "newer_format", message: error.message };
  if (error instanceof BadDataError && error.cause instanceof SnapshotFault) {
    const { newerVersion, offset, message } = error.cause;
    const kind = newerVersion === null ? "bad_snapshot" : "newer_format";
    return { kind, message: `at offset ${offset}: ${message}` };
  }
  if (isUnreadable(error)) return { kind: "unreadable", message: error.message };
  throw error;
}
