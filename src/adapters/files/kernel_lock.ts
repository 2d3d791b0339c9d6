/**
 * Access to flock(2). The kernel releases such a lock when its holder dies, and the lock is visible
 * from every container on the host.
 *
 * @module
 */
import { closeSync, openSync } from "node:fs";
import { orElse } from "../../base/or_else.ts";
import { os } from "../../base/runtime/lazy_builtins.ts";
import { isWindows } from "../../base/runtime/platform.ts";
import { loadErrno, loadFunction } from "../foreign.ts";
import { errnoName } from "../system_error.ts";

/** The methods throw system errors unchanged. */
export interface KernelLock {
  /**
   * Locks a file, which must be new so that no other process can have locked it. Returns a function
   * that releases the lock, or null if the file system does not support locks.
   */
  hold(path: string): (() => void) | null;
  isHeld(path: string): boolean;
}

/** An open file, with the methods of `Deno.FsFile`. */
interface LockableFile {
  /** Returns false if the file is already locked. Throws on any other failure. */
  tryLockSync(isExclusive: boolean): boolean;
  close(): void;
}

type OpenLockable = (path: string, options: { read: true; write: boolean }) => LockableFile;

const LOCK_SHARED = 1;
const LOCK_EXCLUSIVE = 2;
const LOCK_NONBLOCKING = 4;

/** Returns null if this process cannot call flock. */
export function loadKernelLock(): KernelLock | null {
  // A lock on Windows is mandatory, so it would block reading and writing the lock's own record.
  if (isWindows()) return null;
  // Deno's own call needs no permission for FFI.
  const { Deno } = globalThis as { Deno?: { readonly openSync: OpenLockable } };
  const open = Deno?.openSync ?? loadForeignOpen();
  return open && kernelLockWith(open);
}

function loadForeignOpen(): OpenLockable | null {
  // `int flock(int fd, int operation)`
  const flock = loadFunction("flock", ["i32", "i32"]);
  const errno = loadErrno();
  if (flock === null || errno === null) return null;
  return (path, { write }) => {
    const descriptor = openSync(path, write ? "r+" : "r");
    return {
      tryLockSync(isExclusive) {
        const kind = isExclusive ? LOCK_EXCLUSIVE : LOCK_SHARED;
        if (flock(descriptor, kind | LOCK_NONBLOCKING) === 0) return true;
        const number = errno[0]!;
        if (number === os.constants.errno.EWOULDBLOCK) return false;
        throw Object.assign(new Error("flock has failed"), { code: errnoName(number) });
      },
      close: () => closeSync(descriptor),
    };
  };
}

function kernelLockWith(open: OpenLockable): KernelLock {
  return {
    hold(path) {
      const file = open(path, { read: true, write: true });
      if (orElse(() => file.tryLockSync(true), false)) return () => file.close();
      file.close();
      return null;
    },

    isHeld(path) {
      const file = open(path, { read: true, write: false });
      try {
        // Use a shared lock, so that two concurrent probes do not mistake each other for the holder.
        return !file.tryLockSync(false);
      } finally {
        file.close();
      }
    },
  };
}
