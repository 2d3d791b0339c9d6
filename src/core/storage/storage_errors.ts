/**
 * Storage errors that do not indicate corruption. They cover temporary shortages (disk space, file
 * descriptors, a data directory that has disappeared) and files written by a newer release.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { BadDataError, StorageError } from "../../base/errors.ts";
import { FileError, NoInodesError } from "../../base/runtime/runtime.ts";

/** Error codes for a full disk and an exceeded disk quota. */
const DISK_CODES: readonly string[] = ["ENOSPC", "EDQUOT"];
/** Error codes for the per-process and the system-wide limit on open files. */
const OPEN_FILES_CODES: readonly string[] = ["EMFILE", "ENFILE"];

/**
 * Thrown if the data directory is no longer at the path where it was opened. The operation was not
 * performed.
 */
export class LostDirectoryError extends FileError {
  /** `path` is the file that was accessed. `loss` describes what happened to the data directory. */
  constructor(path: string, loss: string) {
    super("ESTALE", path, `Cannot use "${path}": ${loss}`);
  }
}

/**
 * Thrown if an operation lacks a resource, such as disk space or file descriptors. Any partial work
 * was undone, so the operation can be retried.
 */
export class NoRoomError extends StorageError {
  /** The disk space that the operation needs. */
  readonly neededBytes: number;
  /** True if the cause is a full disk or an exceeded disk quota. */
  readonly isDisk: boolean;
  /** True if the disk has free space but no free inodes. */
  readonly lacksInodes: boolean;

  constructor(neededBytes: number, cause: FileError) {
    super(cause.message, { cause });
    this.neededBytes = neededBytes;
    this.isDisk = isDiskFull(cause);
    this.lacksInodes = cause instanceof NoInodesError;
  }
}

/** Wraps `error` in a StorageError, prefixed with `what`. Returns a StorageError unchanged. */
export function storageError(what: string, error: unknown): StorageError {
  if (error instanceof StorageError) return error;
  const reason = error instanceof Error ? error.message : String(error);
  return new StorageError(`${what}: ${reason}`, { cause: error });
}

/** True if the error reports a full disk or an exceeded disk quota. */
export function isDiskFull(error: unknown): error is FileError {
  return error instanceof FileError && DISK_CODES.includes(error.code);
}

/**
 * True if the error may be temporary: a full disk, too many open files, or a data directory that
 * has disappeared.
 */
export function isShortage(error: unknown): error is FileError {
  if (isDiskFull(error) || error instanceof LostDirectoryError) return true;
  return error instanceof FileError && OPEN_FILES_CODES.includes(error.code);
}

/** Thrown for files that a newer release wrote. The files are not damaged. */
export class NewerFormatError extends BadDataError {}

/**
 * Checks the format version of the file or directory at `path`.
 *
 * @throws {NewerFormatError} If `found` is higher than `known`, the newest supported version.
 */
export function checkFormatVersion(path: string, found: number, known: number): void {
  if (found > known) throw newerFormatError(path, { found, known });
}

/** Creates the error for a file or directory whose format is too new for this build. */
export function newerFormatError(
  path: string,
  { found, known }: { readonly found: number; readonly known: number },
): NewerFormatError {
  assert(found > known, () => `format version ${found} is known, up to ${known}`);
  return new NewerFormatError(
    `Cannot read "${path}": its format version is ${found}, but this program supports only ` +
      `versions up to ${known}`,
    ["run the newer version of the program that wrote this file"],
    { reasonCode: "format_unsupported" },
  );
}

/** True if a file operation failed because the path does not exist. */
export function isMissing(error: unknown): error is FileError {
  return error instanceof FileError && (error.code === "ENOENT" || error.code === "ENOTDIR");
}
