/**
 * The runtime seam on Node.
 *
 * @module
 */
import { spawnSync } from "node:child_process";
import process from "node:process";
import type { Runtime } from "../runtime.ts";
import { lockByDescriptor } from "../shared/file_lock.ts";
import { SocketNetwork } from "../shared/socket_network.ts";
import { SystemClock, SystemRandom } from "../system_clock.ts";
import { SystemFileSystem, writeVectored } from "../shared/system_files.ts";

/** The world as Node shows it. */
export async function createNodeRuntime(): Promise<Runtime> {
  return {
    name: "node",
    version: process.versions.node,
    network: new SocketNetwork(),
    files: new SystemFileSystem({
      writeParts: writeVectored,
      loadKernelLock: async () => nodeKernelLock,
    }),
    clock: new SystemClock(),
    random: new SystemRandom(),
  };
}

/** What the command exits with where somebody else holds the file. */
const HELD = 1;

/** Where the command finds the file. */
const INHERITED = 3;

/**
 * flock(2), which Node has no call for: the command `flock` of util-linux and busybox locks a file
 * that it inherits. Such a lock belongs to the open file, not to a process, so it stays with this
 * one when the command has ended, and is like that of the other runtimes.
 */
const nodeKernelLock = lockByDescriptor((descriptor, kind) => {
  const words = [kind === "exclusive" ? "-x" : "-s", "-n", String(INHERITED)];
  const stdio = ["ignore", "ignore", "ignore", descriptor] as const;
  const { status } = spawnSync("flock", words, { stdio: [...stdio] });
  // Another one, or null, where there is no such command.
  return status === 0 ? true : status === HELD ? false : null;
});
