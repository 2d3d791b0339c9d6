/**
 * The `Runtime` implementation for Node, Deno and Bun.
 *
 * @module
 */
import process from "node:process";
import type { Network, Runtime, WriteBackWatch } from "../base/runtime/runtime.ts";
import { SystemClock, SystemRandom } from "./system_clock.ts";
import { loadKernelLock } from "./files/kernel_lock.ts";
import {
  type SystemFileCalls,
  SystemFileSystem,
  writeEach,
  writeVectored,
} from "./files/system_files.ts";
import { linuxSandbox } from "./process/linux_sandbox.ts";
import { dropPages, isOnlyDescriptorOnLinux, preallocate } from "./process/system_calls.ts";
import { systemMemory } from "./process/system_memory.ts";

/** Loads its module at the first use, because only the SQL store needs it. */
async function watchWriteBacks(path: string): Promise<WriteBackWatch | null> {
  return await (await import("./files/write_back_watch.ts")).watchWriteBacks(path);
}

/** `sync` replaces the runtime's own calls for fsync and fdatasync. */
export function createSystemRuntime(network: Network, sync?: SystemFileCalls["sync"]): Runtime {
  const name = "Deno" in globalThis ? "deno" : "Bun" in globalThis ? "bun" : "node";
  return {
    name,
    version: process.versions[name] ?? "unknown",
    network,
    files: new SystemFileSystem({
      writeParts: name === "deno" ? writeEach : writeVectored,
      loadKernelLock,
      preallocate,
      dropPages,
      ...process.platform === "linux" &&
        { isOnlyDescriptor: isOnlyDescriptorOnLinux, watchWriteBacks },
      ...sync && { sync },
    }),
    clock: new SystemClock(),
    random: new SystemRandom(),
    memory: systemMemory(),
    sandbox: process.platform === "linux" ? linuxSandbox : undefined,
  };
}
