/**
 * The child's side of script_process.ts: blocking I/O, and a watchdog. The process always ends with
 * SIGKILL, so no destructor of a native library runs.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import fs from "node:fs";
import { Worker } from "node:worker_threads";
import { orElse } from "../../base/or_else.ts";
import { budgetBytes } from "../../base/runtime/memory_budgets.ts";

const { process } = globalThis;
const parent = Number(process.env["SCRIPT_PARENT"]);
const [input, output] = JSON.parse(process.env["SCRIPT_PIPES"] ?? "[0, 1]") as [number, number];
export const scriptFile: string = process.env["SCRIPT_FILE"]!;
export const scriptArgs: readonly string[] = JSON.parse(process.env["SCRIPT_ARGS"] ?? "[]");
/** The numbers that the `descriptors` of `ScriptOptions` have in this process. */
export const scriptDescriptors: readonly number[] = JSON.parse(
  process.env["SCRIPT_DESCRIPTORS"] ?? "[]",
);

/** The runtime frees some memory only between turns of the event loop. */
const READS_PER_TURN = 64;
const GARBAGE_BYTES_MAX = Math.min(
  32 * 1024 * 1024,
  budgetBytes("sqliteGarbage", process.constrainedMemory() || Infinity),
);

let garbageBytes = 0;

/**
 * Element 0 is 1 while the script works. Element 1 never changes, and is used to sleep. Element 2
 * counts the finished tasks. Element 3 is 1 if the task yields early.
 */
const flags = new Int32Array(new SharedArrayBuffer(16));

/** The input of script_watchdog.ts. */
export interface WatchdogData {
  readonly flags: Int32Array;
  readonly parent: number;
  readonly bytesMax: number;
  readonly message: string;
  /** See `ScriptOptions`. */
  readonly systemRoot: string | undefined;
}

/** Writes `reason` to standard error, where the parent receives it, and kills this process. */
export function abort(reason: unknown): never {
  try {
    fs.writeSync(2, String(reason));
  } finally {
    process.kill(process.pid, "SIGKILL");
  }
  for (;;) sleep(1_000);
}

export function abortIfOrphaned(): void {
  if (process.ppid !== parent) abort("The parent process has ended");
}

/**
 * Ends the process if its parent ends, or with `message` if its RSS exceeds `bytesMax`. It also ends
 * the process if its current task drives the node into the reserve of its memory limit.
 */
export function guardProcess(bytesMax: number, message: string): void {
  for (const event of ["exit", "uncaughtException", "unhandledRejection"]) process.on(event, abort);
  // A terminal or a service manager signals all processes, but the parent needs time to shut down.
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => {});
  const systemRoot = process.env["SCRIPT_SYSTEM_ROOT"];
  if (systemRoot !== undefined) volunteerForOomKill(systemRoot);
  const workerData: WatchdogData = { flags, parent, bytesMax, message, systemRoot };
  new Worker(process.env["SCRIPT_WATCHDOG"]!, { eval: true, workerData }).on("error", abort);
}

/** If the watchdog comes too late, the kernel should end this process, which the parent can replace. */
function volunteerForOomKill(systemRoot: string): void {
  orElse(() => fs.writeFileSync(`${systemRoot}/proc/self/oom_score_adj`, "1000"), undefined);
}

/** Makes the watchdog measure the growth of this process from here. */
export function finishTask(): void {
  Atomics.add(flags, 2, 1);
}

/** If true, the watchdog ends the process at twice the usual reserve. */
export function setYieldsEarly(yieldsEarly: boolean): void {
  Atomics.store(flags, 3, Number(yieldsEarly));
}

/** Blocks the thread for `durationMs`. */
export function sleep(durationMs: number): void {
  Atomics.wait(flags, 1, 0, durationMs);
}

/** Node makes stdout non-blocking, so a large write can fail with EAGAIN. */
function retrySystemCall(systemCall: () => number): number {
  for (;;) {
    try {
      return systemCall();
    } catch (error) {
      const { code } = error as { readonly code?: string };
      if (code !== "EINTR" && code !== "EAGAIN") throw error;
      sleep(1);
    }
  }
}

/**
 * Calls `receive` with each chunk of bytes that the parent process sends. A chunk is valid only
 * during the call.
 */
export function serveInput(receive: (chunk: Uint8Array) => void): void {
  const buffer = new Uint8Array(256 * 1024);
  const serve = (): void => {
    for (let reads = 0; reads < READS_PER_TURN; reads += 1) {
      Atomics.store(flags, 0, 0);
      const count = retrySystemCall(() => fs.readSync(input, buffer, 0, buffer.length, null));
      if (count === 0) abort("The parent process has closed the pipe");
      Atomics.store(flags, 0, 1);
      Atomics.notify(flags, 0);
      receive(buffer.subarray(0, count));
    }
    setImmediate(serve);
  };
  serve();
}

/** Sends `bytes` to the parent process, and blocks until all are written. */
export function writeOutput(bytes: Uint8Array): void {
  for (let at = 0; at < bytes.length;) {
    at += retrySystemCall(() => fs.writeSync(output, bytes, at, bytes.length - at));
  }
}

/**
 * Returns a function that reads the start of a file. The file is never closed, because that would
 * release all POSIX locks that this process holds on it.
 */
export function openHeaderReader(path: string): (into: Uint8Array) => number {
  const file = fs.openSync(path, "r");
  return (into) => fs.readSync(file, into, 0, into.length, 0);
}

export function utf8Length(text: string): number {
  return Buffer.byteLength(text);
}

/**
 * Counts discarded memory, and collects it at a limit. The runtime does not know the size of native
 * objects, and does not collect while this process waits for input.
 */
export function trackGarbage(bytes: number): void {
  garbageBytes += bytes;
  if (garbageBytes < GARBAGE_BYTES_MAX) return;
  garbageBytes = 0;
  (globalThis as { gc?(): void }).gc?.();
}
