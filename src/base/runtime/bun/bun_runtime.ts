/**
 * The `Runtime` implementation for Bun, which the compiled binary also uses.
 *
 * @module
 */
import process from "node:process";
import type { Runtime, WriteBackWatch } from "../runtime.ts";
import { systemMemory } from "../shared/process/system_memory.ts";
import { SystemClock, SystemRandom } from "../system_clock.ts";
import { SystemFileSystem, writeVectored } from "../shared/files/system_files.ts";
import { BunNetwork } from "./bun_network.ts";
import {
  dropPagesOnBun,
  isOnlyDescriptorOnLinux,
  loadBunKernelLock,
  preallocateOnBun,
} from "../shared/process/bun_system_calls.ts";

/** Loads its module at the first use, because only the SQL store needs it. */
async function watchWriteBacks(path: string): Promise<WriteBackWatch | null> {
  return await (await import("./write_back_watch.ts")).watchWriteBacks(path);
}

export async function createBunRuntime(): Promise<Runtime> {
  return {
    name: "bun",
    version: process.versions["bun"] ?? "unknown",
    network: new BunNetwork(),
    files: new SystemFileSystem({
      writeParts: writeVectored,
      loadKernelLock: loadBunKernelLock,
      preallocate: preallocateOnBun,
      dropPages: dropPagesOnBun,
      ...process.platform === "linux"
        ? { isOnlyDescriptor: isOnlyDescriptorOnLinux, watchWriteBacks }
        : {},
      ...process.platform === "darwin" ? { sync: (await import("./full_sync.ts")).macosSync } : {},
    }),
    clock: new SystemClock(),
    random: new SystemRandom(),
    memory: systemMemory(),
  };
}
