/**
 * The runtime seam on Deno.
 *
 * @module
 */
import type { Runtime } from "../runtime.ts";
import type { KernelLock } from "../shared/file_lock.ts";
import { SocketNetwork } from "../shared/socket_network.ts";
import { SystemClock, SystemRandom } from "../system_clock.ts";
import { SystemFileSystem, writeEach } from "../shared/system_files.ts";

/** The few of Deno's own calls that are made here, for the other runtimes' type checkers. */
interface DenoNamespace {
  readonly version: { readonly deno: string };
  readonly FsFile: { readonly prototype: object };
  openSync(path: string, options: { read?: boolean; write?: boolean }): {
    /** flock(2) without waiting; false where somebody else holds the file. */
    tryLockSync(exclusive: boolean): boolean;
    close(): void;
  };
}

function denoNamespace(): DenoNamespace {
  return (globalThis as unknown as { Deno: DenoNamespace }).Deno;
}

/** Deno 2.6 has no non-blocking file lock. The lock file's process id is used there instead. */
function hasTryLock(): boolean {
  return "tryLockSync" in denoNamespace().FsFile.prototype;
}

/** The world as Deno shows it. */
export async function createDenoRuntime(): Promise<Runtime> {
  return {
    name: "deno",
    version: denoNamespace().version.deno,
    network: new SocketNetwork(),
    files: new SystemFileSystem({
      writeParts: writeEach,
      loadKernelLock: async () => hasTryLock() ? denoKernelLock : null,
    }),
    clock: new SystemClock(),
    random: new SystemRandom(),
  };
}

/** The kernel's lock by Deno's own file calls. */
const denoKernelLock: KernelLock = {
  hold(path) {
    const file = denoNamespace().openSync(path, { read: true, write: true });
    try {
      if (file.tryLockSync(true)) return () => file.close();
    } catch {
      // This file system has no locks.
    }
    file.close();
    return null;
  },

  isHeld(path) {
    const file = denoNamespace().openSync(path, { read: true });
    try {
      // Shared, so that two processes that look at once do not take each other for the holder.
      return !file.tryLockSync(false);
    } finally {
      file.close();
    }
  },
};
