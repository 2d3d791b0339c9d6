/**
 * Maps a failed file operation to an exit code and suggested fixes.
 *
 * @module
 */
import { BadDataError } from "../../base/errors.ts";
import {
  FileError,
  FileInUseError,
  NO_WORKING_DIRECTORY,
  NoInodesError,
} from "../../base/runtime/runtime.ts";
import { ExitCode } from "./exit_codes.ts";
import { COPY_SETTINGS_FIX } from "../../base/advice/server_advice.ts";

export interface FileFailure {
  readonly exit: ExitCode;
  readonly fix: readonly string[];
  readonly retryable?: boolean;
}

const CAUSES_MAX = 8;

const DISK_FULL: FileFailure = {
  exit: ExitCode.refused,
  fix: [
    "free space on that disk (check with df PATH) or enlarge it, then try again",
    "if df shows enough free space, the likely cause is a quota or a full thin pool",
    "data that was already stored is intact",
  ],
  retryable: true,
};

const NO_INODES: FileFailure = {
  ...DISK_FULL,
  fix: [
    "delete files from that disk, even small ones, to free inodes (check with df -i PATH), then " +
    "try again",
    "data that was already stored is intact",
  ],
};

const IN_USE: FileFailure = {
  exit: ExitCode.failed,
  fix: [
    "close the program that has the file open, or exclude the directory from virus scans",
    "if no program has it open, check the permissions: icacls PATH",
  ],
  retryable: true,
};

const NOT_FOUND: FileFailure = {
  exit: ExitCode.notFound,
  fix: ["check the path: ls -ld PATH"],
};

const NOT_ALLOWED: FileFailure = {
  exit: ExitCode.denied,
  fix: [
    "give the current user access to the path (ls -ld PATH shows its owner), or use another path",
  ],
};

const FAILURES: ReadonlyMap<string, FileFailure> = new Map([
  ["ENOENT", NOT_FOUND],
  ["ENOTDIR", NOT_FOUND],
  [NO_WORKING_DIRECTORY, {
    exit: ExitCode.notFound,
    fix: [
      "use an absolute path, or change to a directory that exists",
      'if the directory was deleted and recreated, enter it again: cd "$PWD"',
    ],
  }],
  ["EISDIR", {
    exit: ExitCode.badData,
    fix: [
      "the path is a directory, but a file is expected: use another path, or move the " +
      "directory if it is unused",
    ],
  }],
  ["EEXIST", {
    exit: ExitCode.refused,
    fix: ["use another path, or move the existing file or directory if it is unused"],
  }],
  ["ENAMETOOLONG", { exit: ExitCode.usage, fix: ["use a shorter path"] }],
  ["ENOSPC", DISK_FULL],
  ["EDQUOT", DISK_FULL],
  ["EACCES", NOT_ALLOWED],
  ["EPERM", NOT_ALLOWED],
  ["EROFS", {
    exit: ExitCode.denied,
    fix: [
      "remount the file system read-write, or use a path on another file system",
      "check whether the kernel made it read-only after device errors: dmesg",
    ],
  }],
  ["EMFILE", {
    exit: ExitCode.failed,
    fix: ["raise the open file limit (ulimit -n), then try again"],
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
      "check the disk (see dmesg), then restart the node: it verifies its stored data at startup",
      "if the disk is lost and the other members are a majority, replace the node: raft member " +
      "replace OLD NEW HOST:PORT",
      COPY_SETTINGS_FIX,
    ],
  }],
]);

export function fileFailureForCode(code: string): FileFailure | null {
  return FAILURES.get(code) ?? null;
}

/** Looks for a known file error in the `cause` chain. */
export function findFileFailure(error: Error): FileFailure | null {
  let cause: unknown = error;
  for (let depth = 0; depth < CAUSES_MAX && cause instanceof Error; depth += 1) {
    // Invalid contents are more specific than any file error that they wrap.
    if (cause instanceof BadDataError) return null;
    if (cause instanceof NoInodesError) return NO_INODES;
    if (cause instanceof FileInUseError) return IN_USE;
    if (cause instanceof FileError) return FAILURES.get(cause.code) ?? null;
    cause = cause.cause;
  }
  return null;
}
