/**
 * The errors of storage that are no damage: what a node lacks and may get back (room on the disk,
 * open files, the data directory itself), and what a newer program wrote.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { BadDataError, StorageError } from "../../base/errors.ts";
import { FileError, NoInodesError } from "../../base/runtime/runtime.ts";

/** A full disk, or a quota. */
const DISK_CODES: readonly string[] = ["ENOSPC", "EDQUOT"];
/** The two limits of open files. */
const OPEN_FILES_CODES: readonly string[] = ["EMFILE", "ENFILE"];

/** The data directory is not where it was opened: nothing was done by its path. */
export class LostDirectoryError extends FileError {
  /** Creates the error for a file or directory in it; `loss` says what became of it. */
  constructor(path: string, loss: string) {
    super("ESTALE", path, `Cannot use "${path}": ${loss}`);
  }
}

/**
 * There is no room for a step, and nothing of it happened: what it had begun was undone, and the
 * same step may be tried again.
 */
export class NoRoomError extends StorageError {
  /** The bytes that the step needs. */
  readonly neededBytes: number;
  /** Whether they are lacking on the disk. */
  readonly isDisk: boolean;
  /** Whether the disk has them, and takes no more files. */
  readonly lacksInodes: boolean;

  /** Creates the error around what the system said. */
  constructor(neededBytes: number, cause: FileError) {
    super(cause.message, { cause });
    this.neededBytes = neededBytes;
    this.isDisk = isDiskFull(cause);
    this.lacksInodes = cause instanceof NoInodesError;
  }
}

/** A StorageError that says what could not be done around `error`, or `error` where it is one. */
export function storageError(what: string, error: unknown): StorageError {
  if (error instanceof StorageError) return error;
  const reason = error instanceof Error ? error.message : String(error);
  return new StorageError(`${what}: ${reason}`, { cause: error });
}

/** Whether the disk is full, or a quota. */
export function isDiskFull(error: unknown): error is FileError {
  return error instanceof FileError && DISK_CODES.includes(error.code);
}

/** Whether something is lacking that may come back. */
export function isShortage(error: unknown): error is FileError {
  if (isDiskFull(error) || error instanceof LostDirectoryError) return true;
  return error instanceof FileError && OPEN_FILES_CODES.includes(error.code);
}

/** Files that a newer program wrote: no damage. */
export class NewerFormatError extends BadDataError {}

/**
 * Refuses the file or directory at `path` where its format came later than those that are known.
 *
 * @throws {NewerFormatError} If it did.
 */
export function checkFormatVersion(path: string, found: number, known: number): void {
  if (found > known) throw newerFormatError(path, { found, known });
}

/** Says that the file or directory at `path` is no damage, but of a format that came later. */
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

/** Whether a call to a file failed because its path leads nowhere. */
export function isMissing(error: unknown): error is FileError {
  return error instanceof FileError && (error.code === "ENOENT" || error.code === "ENOTDIR");
}
