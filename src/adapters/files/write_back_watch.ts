/**
 * Detects failed write-backs on Linux without a sync.
 *
 * `sync_file_range` with only `WAIT_BEFORE` waits for the running writes in a range, and then
 * reports the last error of the whole file once to each descriptor. A range after the end of the
 * file has no writes, so the call returns within a microsecond.
 *
 * @module
 */
import { close, open } from "node:fs";
import { statfs } from "node:fs/promises";
import { promisify } from "node:util";
import { orElse } from "../../base/or_else.ts";
import { os } from "../../base/runtime/lazy_builtins.ts";
import type { WriteBackWatch } from "../../base/runtime/runtime.ts";
import { loadErrno, loadFunction } from "../foreign.ts";
import { fileError, withFileError } from "../system_error.ts";

const SYNC_FILE_RANGE_WAIT_BEFORE = 1;
const AFTER_ANY_FILE = 2 ** 50;
const NO_DESCRIPTOR = -1;

/**
 * The `statfs` types of the file systems that record a failure with the open file's cached pages. On
 * others, such as overlayfs, the call can succeed without checking anything.
 */
const FILE_SYSTEMS = { ext4: 0xef53, xfs: 0x58465342, btrfs: 0x9123683e };

/** Returns 0, or the number of the error. */
type CheckCall = (descriptor: number) => number;

/** Undefined before the first use, and null if the system lacks the call. */
let checkCall: CheckCall | null | undefined;

/**
 * True if the kernel with this `uname` release reports an error to every descriptor, even to one
 * that was opened later. gVisor claims 4.4 or names itself, and syncs the file in this call.
 */
export function tracksErrorsPerDescriptor(release: string): boolean {
  const [major = 0, minor = 0] = release.split(".").map((part) => parseInt(part, 10));
  return !release.includes("gvisor") && (major > 4 || (major === 4 && minor >= 17));
}

function loadCheckCall(): CheckCall | null {
  const syncRange = loadFunction("sync_file_range", ["i32", "i64", "i64", "u32"]);
  const errno = loadErrno();
  if (syncRange === null || errno === null) return null;
  // Deno needs the permission `sys` for the release.
  if (!tracksErrorsPerDescriptor(orElse(os.release, ""))) return null;
  const check: CheckCall = (descriptor) =>
    syncRange(descriptor, AFTER_ANY_FILE, 1, SYNC_FILE_RANGE_WAIT_BEFORE) === 0
      ? 0
      : errno[0] || -1;
  // A seccomp filter can forbid the call, which then fails with another error.
  return check(NO_DESCRIPTOR) === os.constants.errno.EBADF ? check : null;
}

/** Resolves to null if the kernel or the file system does not support the check. */
export async function watchWriteBacks(path: string): Promise<WriteBackWatch | null> {
  if (checkCall === undefined) checkCall = loadCheckCall();
  const check = checkCall;
  if (check === null) return null;
  const found = await statfs(path).catch(() => null);
  if (found === null || !Object.values(FILE_SYSTEMS).includes(found.type >>> 0)) return null;
  const descriptor = await withFileError({ verb: "open", path }, () => promisify(open)(path, "r"));
  return {
    takeFailure() {
      const errno = check(descriptor);
      return errno === 0 ? null : writeBackError(path, errno);
    },
    close: () => withFileError({ verb: "close", path }, () => promisify(close)(descriptor)),
  };
}

function writeBackError(path: string, errno: number): Error {
  const [code = "EIO"] = Object.entries(os.constants.errno).find(([, one]) => one === errno) ?? [];
  const error = Object.assign(new Error("a write-back has failed"), { code, syscall: "sync" });
  return fileError({ verb: "write", path, error });
}
