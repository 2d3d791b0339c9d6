/**
 * The `Runtime` implementation for Deno.
 *
 * @module
 */
import { isWindows } from "../platform.ts";
import type { Runtime } from "../runtime.ts";
import type { KernelLock } from "../shared/files/file_lock.ts";
import { SocketNetwork } from "../shared/socket_network.ts";
import { systemMemory } from "../shared/process/system_memory.ts";
import { SystemClock, SystemRandom } from "../system_clock.ts";
import { SystemFileSystem, writeEach } from "../shared/files/system_files.ts";

/** Declared locally, so that this file type-checks on the other runtimes. */
interface DenoNamespace {
  readonly version: { readonly deno: string };
  readonly FsFile: { readonly prototype: object };
  openSync(path: string, options: { read?: boolean; write?: boolean }): {
    /** Non-blocking flock(2). Returns false if the file is already locked. */
    tryLockSync(exclusive: boolean): boolean;
    close(): void;
  };
}

function denoNamespace(): DenoNamespace {
  return (globalThis as unknown as { Deno: DenoNamespace }).Deno;
}

/** If this is false, the pid in the lock file is checked instead. */
function hasAdvisoryLock(): boolean {
  // A lock on Windows is mandatory, so it would block reading and writing the lock's own record.
  if (isWindows()) return false;
  // Deno 2.6 has no non-blocking file lock.
  return "tryLockSync" in denoNamespace().FsFile.prototype;
}

export async function createDenoRuntime(): Promise<Runtime> {
  return {
    name: "deno",
    version: denoNamespace().version.deno,
    network: new SocketNetwork(),
    files: new SystemFileSystem({
      writeParts: writeEach,
      loadKernelLock: async () => hasAdvisoryLock() ? denoKernelLock : null,
    }),
    clock: new SystemClock(),
    random: new SystemRandom(),
    memory: systemMemory(),
  };
}

const denoKernelLock: KernelLock = {
  hold(path) {
    const file = denoNamespace().openSync(path, { read: true, write: true });
    try {
      if (file.tryLockSync(true)) return () => file.close();
    } catch {
      // This file system does not support locks.
    }
    file.close();
    return null;
  },

  isHeld(path) {
    const file = denoNamespace().openSync(path, { read: true });
    try {
      // Use a shared lock, so that two concurrent probes do not mistake each other for the holder.
      return !file.tryLockSync(false);
    } finally {
      file.close();
    }
  },
};
