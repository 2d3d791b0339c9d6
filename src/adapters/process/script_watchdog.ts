/**
 * The watchdog of a script's process, which script_host.ts starts. It runs on its own thread, because
 * native code can block the main thread indefinitely. It is bundled as a separate program.
 *
 * @module
 */
import fs from "node:fs";
import { workerData } from "node:worker_threads";
import { WORK_RESERVE } from "../../base/limits.ts";
import { reserveBytes, spareMemoryBytes } from "../../base/runtime/spare_memory.ts";
import { formatShortage, type MemoryShortage } from "./memory_shortage.ts";
import type { WatchdogData } from "./script_host.ts";
import { SystemMemory } from "./system_memory.ts";

/**
 * A process is a cause of a memory shortage after it has grown by half of the free memory, within
 * these bounds. With a fixed amount, a process could use up the reserve in small steps.
 */
const GROWTH_BYTES = { min: 4 * 1024 * 1024, max: 16 * 1024 * 1024 };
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
/** The lowest use of this process during the current task, and since its start. */
let taskLowestBytes = Infinity;
let lowestBytes = Infinity;
let spareBytes = Infinity;
let groupAtMs = -Infinity;

/** Returns null unless this process has driven the node into its reserve. */
function findShortage(gauge: SystemMemory): MemoryShortage | null {
  const previousTask = task;
  task = Atomics.load(flags, 2);
  // The previous measurement is the last one before the start of a new task.
  if (task !== previousTask) taskLowestBytes = ownBytes;
  ownBytes = gauge.ownBytes();
  const isIdle = Atomics.load(flags, 0) === 0;
  if (isIdle || ownBytes < taskLowestBytes) taskLowestBytes = ownBytes;
  lowestBytes = Math.min(lowestBytes, ownBytes);
  const yieldsEarly = !isIdle && Atomics.load(flags, 3) === 1;
  // A task that yields is repeated in a new process, which frees the garbage of earlier tasks too.
  const growthBytes = ownBytes - (yieldsEarly ? lowestBytes : taskLowestBytes);
  const hasGrown = growthBytes >= GROWTH_BYTES.min;
  if (!hasGrown && performance.now() - groupAtMs < GROUP_CHECK_MS) return null;
  groupAtMs = performance.now();
  const reading = gauge.read();
  spareBytes = spareMemoryBytes(reading, WORK_RESERVE);
  if (!hasGrown || reading === null || task !== Atomics.load(flags, 2)) return null;
  const { limitBytes, usedBytes } = reading;
  const isCause = growthBytes >= Math.min((limitBytes - usedBytes) / 2, GROWTH_BYTES.max);
  const spareBytesMin = yieldsEarly ? reserveBytes(limitBytes, WORK_RESERVE) : 0;
  return isCause && spareBytes < spareBytesMin ? { limitBytes, growthBytes } : null;
}

function reasonToEnd(): string | null {
  if (process.ppid !== parent || process.memoryUsage.rss() > bytesMax) return message;
  const shortage = gauge && findShortage(gauge);
  return shortage && formatShortage(shortage);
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
