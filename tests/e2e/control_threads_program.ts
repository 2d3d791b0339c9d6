/** Calls Linux's fcntl through the threads that are meant for macOS, and prints the results. */
import { openSync } from "node:fs";
import process from "node:process";
import { promisify } from "node:util";
import { SYNC_THREADS_MAX } from "../../src/base/limits.ts";
import { ControlThreads } from "../../src/adapters/bun/control_threads.ts";
import { fullSync } from "../../src/adapters/bun/full_sync.ts";

const F_GETFD = 1;
const NO_COMMAND = 51;
const NO_DESCRIPTOR = 1_000_000;

const threads = new ControlThreads({ path: "libc.so.6", errnoFunction: "__errno_location" });
const descriptor = openSync(process.argv[2]!, "w");
// There are more calls than threads, and each call must get its own result.
const codes = await Promise.all(
  Array.from({ length: SYNC_THREADS_MAX }).flatMap(() => [
    threads.control(descriptor, F_GETFD),
    threads.control(descriptor, NO_COMMAND),
    threads.control(NO_DESCRIPTOR, F_GETFD),
  ]),
);
const sync = promisify(fullSync(threads));
const outcomes = await Promise.allSettled([
  sync(descriptor),
  sync(NO_DESCRIPTOR),
  new ControlThreads({ path: "libnone.so", errnoFunction: "none" }).control(descriptor, F_GETFD),
]);
// Idle threads must not keep the process alive.
console.log(JSON.stringify({ codes, outcomes: outcomes.map(({ status }) => status) }));
