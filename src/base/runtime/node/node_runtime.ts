/**
 * The `Runtime` implementation for Node.
 *
 * @module
 */
import { spawnSync } from "node:child_process";
import process from "node:process";
import type { Runtime } from "../runtime.ts";
import { lockByDescriptor } from "../shared/files/file_lock.ts";
import { SocketNetwork } from "../shared/socket_network.ts";
import { systemMemory } from "../shared/process/system_memory.ts";
import { SystemClock, SystemRandom } from "../system_clock.ts";
import { SystemFileSystem, writeVectored } from "../shared/files/system_files.ts";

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
    memory: systemMemory(),
  };
}

/** The exit code of `flock` if the file is already locked. */
const HELD = 1;

/** The file descriptor number under which `flock` inherits the file. */
const INHERITED = 3;

/**
 * Node has no API for flock(2), so this runs the `flock` command on an inherited descriptor. The
 * lock belongs to the open file, so this process still holds it after the command has exited.
 */
const nodeKernelLock = lockByDescriptor((descriptor, kind) => {
  const args = [kind === "exclusive" ? "-x" : "-s", "-n", String(INHERITED)];
  const stdio = ["ignore", "ignore", "ignore", descriptor] as const;
  const { status } = spawnSync("flock", args, { stdio: [...stdio] });
  // Any other status means that the `flock` command is not available.
  return status === 0 ? true : status === HELD ? false : null;
});
