/**
 * The time since boot, including sleep. A process and its _helper_, a child process, exchange the
 * deadline of a lease. They need a clock that is the same in both, and that keeps counting while
 * the machine sleeps, because the lease expires on the cluster meanwhile.
 *
 * Linux has such a clock in /proc/uptime. macOS reports only whole seconds, which is too coarse for
 * a short lease. Without /proc, the clock is therefore the wall time since an estimated boot time.
 * Two estimates could differ by a second, so a helper inherits that of its parent.
 *
 * @module
 */
import process from "node:process";
import { orElse } from "../../../base/or_else.ts";
import { fs, os } from "../../../base/runtime/lazy_builtins.ts";

/** The underscore distinguishes it from the variables that users set. */
const BOOT_TIME_VARIABLE = "_RAFT_BOOT_TIME_MS";
const COARSE_STEP_MS = 1_000;

export interface ClockReadings {
  /** Counts sleep, but may advance in steps of one second. */
  readonly coarseUptimeMs: number;
  /** Counts sleep, but jumps if the system's time is set. */
  readonly wallMs: number;
  /** Never jumps, but may stop during sleep. */
  readonly monotonicMs: number;
}

/**
 * Combines three imperfect clocks. The uptime advances with the monotonic time, and jumps forward
 * if the wall time shows that the machine has slept. The coarse uptime limits that jump.
 */
export class RefinedUptime {
  readonly bootWallMs: number;
  /**
   * The uptime minus the monotonic time. The first reading sets it. Afterwards it only grows, so
   * the uptime never slows down.
   */
  #offsetMs = -Infinity;

  constructor(bootWallMs: number) {
    this.bootWallMs = bootWallMs;
  }

  uptimeMs({ coarseUptimeMs, wallMs, monotonicMs }: ClockReadings): number {
    // If the system's time is set, the wall time jumps although no time has passed. The coarse
    // uptime does not jump, so the estimate is kept within one step of it.
    const lowestMs = coarseUptimeMs - COARSE_STEP_MS;
    const highestMs = coarseUptimeMs + COARSE_STEP_MS;
    const estimateMs = Math.min(Math.max(wallMs - this.bootWallMs, lowestMs), highestMs);
    this.#offsetMs = Math.max(this.#offsetMs, estimateMs - monotonicMs);
    return monotonicMs + this.#offsetMs;
  }
}

let refined: RefinedUptime | undefined;

function refinedUptime(): RefinedUptime {
  // Only a helper has the variable. Any other process gets NaN, and makes its own estimate.
  const inheritedMs = Number(process.env[BOOT_TIME_VARIABLE]);
  return refined ??= new RefinedUptime(inheritedMs || Date.now() - os.uptime() * 1_000);
}

function linuxUptimeMs(): number | null {
  return orElse(() => Number(fs.readFileSync("/proc/uptime", "utf8").split(" ")[0]) * 1_000, null);
}

export function systemUptimeMs(): number {
  return linuxUptimeMs() ?? refinedUptime().uptimeMs({
    coarseUptimeMs: os.uptime() * 1_000,
    wallMs: Date.now(),
    // Read this last, so that a pause between the readings cannot increase the offset.
    monotonicMs: performance.now(),
  });
}

/** Returns the environment that gives a helper the same clock, or undefined if it needs none. */
export function environmentWithUptime(): NodeJS.ProcessEnv | undefined {
  if (linuxUptimeMs() !== null) return undefined;
  return { ...process.env, [BOOT_TIME_VARIABLE]: String(refinedUptime().bootWallMs) };
}
