/**
 * The runtime seam on Bun, and in the compiled binary.
 *
 * @module
 */
import process from "node:process";
import type { Runtime } from "../runtime.ts";
import { SystemClock, SystemRandom } from "../system_clock.ts";
import { SystemFileSystem, writeVectored } from "../shared/system_files.ts";
import { BunNetwork } from "./bun_network.ts";
import {
  forgetPagesOnBun,
  loadBunKernelLock,
  reserveRoomOnBun,
} from "../shared/bun_system_calls.ts";

/** The world as Bun shows it. */
export async function createBunRuntime(): Promise<Runtime> {
  return {
    name: "bun",
    version: process.versions["bun"] ?? "unknown",
    network: new BunNetwork(),
    files: new SystemFileSystem({
      writeParts: writeVectored,
      loadKernelLock: loadBunKernelLock,
      reserveRoom: reserveRoomOnBun,
      forgetPages: forgetPagesOnBun,
      ...process.platform === "darwin" ? { sync: (await import("./full_sync.ts")).macosSync } : {},
    }),
    clock: new SystemClock(),
    random: new SystemRandom(),
  };
}
