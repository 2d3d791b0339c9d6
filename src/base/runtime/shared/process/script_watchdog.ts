/**
 * The watchdog of a script's process, which script_host.ts starts. It runs on its own thread, because
 * native code can block the main thread indefinitely. It is bundled as a separate program.
 *
 * @module
 */
import fs from "node:fs";
import { workerData } from "node:worker_threads";
import { WORK_RESERVE } from "../../../limits.ts";
import { reserveBytes, spareMemoryBytes } from "../../spare_memory.ts";
import { MEMORY_SHORTAGE } from "./memory_shortage.ts";
import type { WatchdogData } from "./script_host.ts";
import { SystemMemory } from "./system_memory.ts";

/** A process that has grown less during its current task is not the cause of a memory shortage. */
const GROWTH_BYTES_MIN = 16 * 1024 * 1024;
/** With less spare memory, the watchdog checks more often. A statement can allocate 1 MiB per ms. */
const NEAR_BYTES = 256 * 1024 * 1024;
const CHECK_MS = { far: 20, near: 4 };
/** The watchdog reads the group's memory at this interval, unless this process has grown. */
const GROUP_CHECK_MS = 1_000;

const { process } = globalThis;
const { flags, parent, bytesMax, message, systemRoot } = workerData as WatchdogData;
const gauge = systemRoot === undefined
  ? null
  : new SystemMemory((path) => fs.readFileSync(systemRoot + path, "utf8"), undefined, 0);

let task = 0;
let ownBytes = Infinity;
let startBytes = Infinity;
let spareBytes = Infinity;
let groupAtMs = -Infinity;

/** Returns the limit if the current task has driven the node into its reserve, or else null. */
function exceededLimit(gauge: SystemMemory): number | null {
  const previousTask = task;
  task = Atomics.load(flags, 2);
  // The previous measurement is the last one before the start of a new task.
  if (task !== previousTask) startBytes = ownBytes;
  ownBytes = gauge.ownBytes();
  const isIdle = Atomics.load(flags, 0) === 0;
  if (isIdle || ownBytes < startBytes) startBytes = ownBytes;
  const hasGrown = ownBytes - startBytes >= GROWTH_BYTES_MIN;
  if (!hasGrown && performance.now() - groupAtMs < GROUP_CHECK_MS) return null;
  groupAtMs = performance.now();
  const reading = gauge.read();
  spareBytes = spareMemoryBytes(reading, WORK_RESERVE);
  const isCause = hasGrown && task === Atomics.load(flags, 2);
  if (!isCause || reading === null) return null;
  const yieldsEarly = Atomics.load(flags, 3) === 1;
  const spareBytesMin = yieldsEarly ? reserveBytes(reading.limitBytes, WORK_RESERVE) : 0;
  return spareBytes < spareBytesMin ? reading.limitBytes : null;
}

function reasonToEnd(): string | null {
  if (process.ppid !== parent || process.memoryUsage.rss() > bytesMax) return message;
  const limitBytes = gauge && exceededLimit(gauge);
  return limitBytes === null ? null : MEMORY_SHORTAGE + limitBytes;
}

try {
  let reason: string | null;
  while ((reason = reasonToEnd()) === null) {
    Atomics.wait(flags, 0, 0);
    Atomics.wait(flags, 1, 0, spareBytes < NEAR_BYTES ? CHECK_MS.near : CHECK_MS.far);
  }
  fs.writeSync(2, reason);
} finally {
  process.kill(process.pid, "SIGKILL");
}
