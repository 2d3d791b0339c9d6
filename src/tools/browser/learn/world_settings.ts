/**
 * The timing and limits of the tutorial's simulation. Messages are about a hundred times slower
 * than in a real cluster, so that the user can follow each one.
 *
 * @module
 */
import type { Timer } from "../../../core/consensus/input.ts";

export const worldSettings = {
  /**
   * Each follower waits between one and two times this value (§5.2). It is long enough to see which
   * timer expires first, and to lose one heartbeat without an election.
   */
  electionTimeoutMs: 1_500,
  /** Three heartbeats per election timeout, so that the animation never stops for long. */
  heartbeatMs: 500,
  /** The one-way message latency. An election takes four one-way trips, including the pre-vote. */
  latencyMs: 150,
  /** The minimum interval between messages on one link, so that logs visibly grow. */
  spacingMs: 100,
  /** The effect of each entry must be visible for Figure 8 of the Raft paper. */
  entriesPerMessage: 1,
  /** The number of entries drawn from the end of each log. */
  entriesShown: 40,
  /** The cluster drawing becomes unreadable with more nodes. */
  nodesMax: 9,
  slownessMax: 20,
  /** The maximum simulated time, which limits the size of the recording. */
  lengthMaxMs: 3_600_000,
} as const;

const { electionTimeoutMs, heartbeatMs } = worldSettings;

/**
 * The duration of each timer of the Raft core. The null timers never expire, because they are
 * optimizations beyond the Raft paper that would hide the basic behaviour.
 */
export const timerMs: Readonly<Record<Timer, number | null>> = {
  election: electionTimeoutMs,
  leaderContact: electionTimeoutMs,
  heartbeat: heartbeatMs,
  quorum: electionTimeoutMs,
  promise: electionTimeoutMs,
  transfer: electionTimeoutMs,
  succession: null,
  commitNotice: null,
};
