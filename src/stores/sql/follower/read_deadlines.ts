/**
 * Decides when a read that waits on a follower is _late_. follower_reads.ts then lets the leader run
 * it.
 *
 * @module
 */
import type { PipelineCall } from "../leader/service_parts.ts";

/** The interval at which waiting calls are checked against their time limits. */
export const CHECK_MS = 10;

/** The time limit for each reason why a call can wait. */
export const WAIT_MS = {
  /** ReadIndex has not confirmed the applied state yet. */
  confirmation: 500,
  /** SQLite is starting. */
  open: 1_000,
  /** The database is open, but cannot yet show the applied changes. */
  blocked: 50,
} as const;

/** Replaces those limits for a stale read, because there may be no leader to run it instead. */
const STALE_WAIT_MS = 3_000;

/** During a large change, a late call that cannot run on both nodes may wait this long in total. */
export const LARGE_CHANGE_WAIT_MS = 10_000;

/** Why a call waits, and the time from which the limit for that reason counts. */
export interface Wait {
  readonly reason: keyof typeof WAIT_MS;
  readonly sinceMs: number;
}

export function isLate({ caller, arrivedMs }: PipelineCall, wait: Wait, nowMs: number): boolean {
  if (caller.staleRead) return nowMs - arrivedMs > STALE_WAIT_MS;
  return nowMs - wait.sinceMs > WAIT_MS[wait.reason];
}
