/**
 * Reads the start of a file at a backup destination, to get a membership record or a snapshot
 * header.
 *
 * @module
 */
import { DeniedError, NotFoundError } from "../../../base/errors.ts";
import { FileError } from "../../../base/runtime/runtime.ts";
import { SnapshotScanner } from "../../../core/storage/snapshots/snapshot_file.ts";
import {
  SnapshotFault,
  type SnapshotMeta,
} from "../../../core/storage/snapshots/snapshot_format.ts";
import type { Backup } from "./backup_names.ts";
import { KEY_ID_HEAD_BYTES, parseKeyId, parseLabel } from "../encryption/cipher.ts";
import { type DestinationIo, NoDestinationError } from "./destination.ts";

/** The maximum size of a membership record or a snapshot header. */
const HEAD_BYTES_MAX = 1_048_576;

/**
 * Reads up to `HEAD_BYTES_MAX` bytes from the start of a file. Returns an empty array if only this
 * file is unreadable. Rejects on any other error.
 */
export async function readFileStart(
  io: DestinationIo,
  { file, bytes }: Pick<Backup, "file" | "bytes">,
): Promise<Uint8Array> {
  if (bytes === 0) return new Uint8Array();
  try {
    return await io.read(file, { offset: 0, bytes: Math.min(bytes, HEAD_BYTES_MAX) });
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    return new Uint8Array();
  }
}

/** True if the error means that one file cannot be read, although the destination responds. */
export function isUnreadable(error: unknown): error is FileError | DeniedError {
  return error instanceof FileError
    ? ["EIO", "EACCES", "EISDIR"].includes(error.code)
    : error instanceof DeniedError;
}

/** True if the error means that a file does not exist. */
export function isMissing(error: unknown): boolean {
  if (error instanceof NoDestinationError) return false;
  return error instanceof FileError ? error.code === "ENOENT" : error instanceof NotFoundError;
}

/** Returns null if the backup is plain, or if its label is damaged. */
export async function readKeyId(
  io: DestinationIo,
  { file, bytes }: Backup,
): Promise<string | null> {
  if (bytes === 0) return null;
  return parseKeyId(await io.read(file, { offset: 0, bytes: Math.min(bytes, KEY_ID_HEAD_BYTES) }));
}

/**
 * Returns null if the file is damaged, unreadable or missing. It needs no key, so that a cluster
 * with a new key still recognizes foreign backups, and does not delete them.
 */
export async function readSnapshotHeader(
  io: DestinationIo,
  backup: Backup,
): Promise<SnapshotMeta | null> {
  const scanner = new SnapshotScanner();
  try {
    const head = await readFileStart(io, backup);
    scanner.push(parseLabel(head)?.body ?? head);
  } catch (error) {
    if (!(error instanceof SnapshotFault) && !isMissing(error)) throw error;
  }
  return scanner.meta;
}
