/**
 * Storage errors that do not indicate corruption: temporary shortages, and files written by a newer
 * release.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { BadDataError, errorMessage, StorageError } from "../../base/errors.ts";
import { FileError, FileInUseError, NoInodesError } from "../../base/runtime/runtime.ts";

const DISK_CODES: readonly string[] = ["ENOSPC", "EDQUOT"];
const OPEN_FILES_CODES: readonly string[] = ["EMFILE", "ENFILE"];

/**
 * Thrown if the data directory is no longer at the path where it was opened. The operation was not
 * performed.
 */
export class LostDirectoryError extends FileError {
  constructor(path: string, loss: string) {
    super("ESTALE", path, `Cannot use "${path}": ${loss}`);
  }
}

/**
 * Thrown for a file of the SQL store whose sync has failed. The system may have dropped the
 * unsynced pages, whatever the code is. The code only tells whether a new file has to wait for space.
 */
export class FailedSyncError extends FileError {
  constructor(path: string, cause: unknown) {
    const code = cause instanceof FileError ? cause.code : "EIO";
    super(code, path, errorMessage(cause), { cause });
  }
}

/**
 * Thrown if an operation lacks a resource, such as disk space or file descriptors. Any partial work
 * was undone, so the operation can be retried.
 */
export class NoSpaceError extends StorageError {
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
  const reason = errorMessage(error);
  return new StorageError(`${what}: ${reason}`, { cause: error });
}

export function isDiskFull(error: unknown): error is FileError {
  return error instanceof FileError && hasDiskFullCode(error);
}

/** True for an error of any class whose `code` means a full disk or an exceeded quota. */
export function hasDiskFullCode(error: Error): boolean {
  return "code" in error && DISK_CODES.includes(String(error.code));
}

/** Returns the error or cause that reports a full disk or an exceeded quota, or null. */
export function findDiskFullError(error: unknown): FileError | null {
  if (isDiskFull(error)) return error;
  return error instanceof Error ? findDiskFullError(error.cause) : null;
}

/** True if the error or one of its causes is a `FileInUseError`. */
export function isFileInUse(error: unknown): boolean {
  return error instanceof FileInUseError || (error instanceof Error && isFileInUse(error.cause));
}

/**
 * True if the error reports a condition that may be temporary: a full disk, too many open files, a
 * file in use, or a lost directory.
 */
export function isResourceShortage(error: unknown): error is FileError {
  if (isDiskFull(error) || error instanceof LostDirectoryError) return true;
  if (error instanceof FileInUseError) return true;
  return error instanceof FileError && OPEN_FILES_CODES.includes(error.code);
}

/** Thrown for intact files that a newer release wrote. */
export class NewerFormatError extends BadDataError {}

export function checkFormatVersion(path: string, found: number, known: number): void {
  if (found > known) throw newerFormatError(path, found, known);
}

export function newerFormatError(path: string, found: number, known: number): NewerFormatError {
  assert(
    found > known,
    () => `format version ${found} is not newer than the supported version ${known}`,
  );
  return new NewerFormatError(
    `Cannot read "${path}": its format version is ${found}, but this program supports only ` +
      `versions up to ${known}`,
    ["run the newer version of the program that wrote this file"],
    { reasonCode: "format_unsupported" },
  );
}

export function isFileMissing(error: unknown): error is FileError {
  return error instanceof FileError && (error.code === "ENOENT" || error.code === "ENOTDIR");
}
