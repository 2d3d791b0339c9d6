/**
 * A failed file operation as the failure of a command: the exit code, and the way out.
 *
 * @module
 */
import { BadDataError } from "../../errors.ts";
import { FileError, NO_WORKING_DIRECTORY, NoInodesError } from "../../runtime/runtime.ts";
import { ExitCode } from "./exit_codes.ts";

/** What is said of it, besides the message, which names the file and the reason. */
export interface FileFailure {
  readonly exit: ExitCode;
  readonly fix: readonly string[];
  /** Whether the same may succeed later; false unless told. */
  readonly retryable?: boolean;
}

/** No error has more causes than that. */
const CAUSES_MAX = 8;

const DISK_FULL: FileFailure = {
  exit: ExitCode.refused,
  fix: [
    "free room on that disk (df PATH says how much there is), or enlarge it; then try again",
    "what was stored before is unharmed",
  ],
  retryable: true,
};

const NO_INODES: FileFailure = {
  ...DISK_FULL,
  fix: [
    "remove files from that disk, however small (df -i PATH counts its inodes); then try again",
    "what was stored before is unharmed",
  ],
};

const NOT_THERE: FileFailure = {
  exit: ExitCode.notFound,
  fix: ["check the path: ls -ld says what is there"],
};

const NOT_ALLOWED: FileFailure = {
  exit: ExitCode.denied,
  fix: [
    "give the path to the user that runs this (ls -ld PATH says whose it is), or name another one",
  ],
};

const FAILURES: ReadonlyMap<string, FileFailure> = new Map([
  ["ENOENT", NOT_THERE],
  ["ENOTDIR", NOT_THERE],
  [NO_WORKING_DIRECTORY, {
    exit: ExitCode.notFound,
    fix: [
      "give the whole path, or change to a directory that exists",
      'was the directory made anew? enter the new one: cd "$PWD"',
    ],
  }],
  ["EISDIR", {
    exit: ExitCode.badData,
    fix: ["there is a directory where a file must be: name a file, or move it if nobody uses it"],
  }],
  ["EEXIST", {
    exit: ExitCode.refused,
    fix: ["name another path, or move away what is there if nobody uses it"],
  }],
  ["ENAMETOOLONG", { exit: ExitCode.usage, fix: ["name a shorter path"] }],
  ["ENOSPC", DISK_FULL],
  ["EDQUOT", DISK_FULL],
  ["EACCES", NOT_ALLOWED],
  ["EPERM", NOT_ALLOWED],
  ["EROFS", {
    exit: ExitCode.denied,
    fix: [
      "mount the file system for writing, or name a path on another one",
      "did the kernel make it read-only after errors of the device? see: dmesg",
    ],
  }],
  ["EMFILE", {
    exit: ExitCode.failed,
    fix: ["raise the limit of open files (ulimit -n), then try again"],
    retryable: true,
  }],
  ["ENFILE", {
    exit: ExitCode.failed,
    fix: ["too many files are open on this machine: close some, or raise fs.file-max"],
    retryable: true,
  }],
  ["EIO", {
    exit: ExitCode.badData,
    fix: [
      "look after the disk (see: dmesg), then start the node again: it checks what it stored",
      "is the disk lost? while the others are a majority of the members: raft member replace OLD " +
      "NEW HOST:PORT",
    ],
  }],
]);

/** What is said where a call failed with `code`, the system's word; null where nothing is known. */
export function fileFailureFor(code: string): FileFailure | null {
  return FAILURES.get(code) ?? null;
}

/** What is said of an error that comes from a file; null where none does, or nothing is known. */
export function fileFailureOf(error: Error): FileFailure | null {
  let cause: unknown = error;
  for (let depth = 0; depth < CAUSES_MAX && cause instanceof Error; depth += 1) {
    // What stands there was read, and says more.
    if (cause instanceof BadDataError) return null;
    if (cause instanceof NoInodesError) return NO_INODES;
    if (cause instanceof FileError) return FAILURES.get(cause.code) ?? null;
    cause = cause.cause;
  }
  return null;
}
