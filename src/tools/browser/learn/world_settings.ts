/**
 * The timing and limits of the tutorial's simulation. Messages are about a hundred times slower
 * than in a real cluster, so that the user can follow each one. Elections are still fast enough not
 * to bore the user.
 *
 * @module
 */
import type { Timer } from "../../../core/consensus/input.ts";

export const worldSettings = {
  /**
   * The base election timeout (§5.2). Each follower picks a random timeout between one and two
   * times this value. It is long enough to see which timer expires first, and to lose one heartbeat
   * without an election.
   */
  electionTimeoutMs: 1_500,
  /** Three heartbeats per election timeout, so that the animation never stops for long. */
  heartbeatMs: 500,
  /** The one-way message latency. An election takes four one-way trips, including the pre-vote. */
  latencyMs: 150,
  /**
   * The minimum interval between two messages on one link, so that the user sees a log grow entry
   * by entry.
   */
  spacingMs: 100,
  /**
   * One entry per message, so that the effect of each entry on a log is visible (needed for Figure
   * 8 of the Raft paper).
   */
  entriesPerMessage: 1,
  /** The number of entries drawn from the end of each log. */
  entriesShown: 40,
  /** The cluster drawing becomes unreadable with more nodes. */
  nodesMax: 9,
  /** The maximum latency factor of a slow node. */
  slownessMax: 20,
  /**
   * The maximum simulated time (one hour). It limits the size of the recording that is kept for
   * rewinding.
   */
  lengthMaxMs: 3_600_000,
} as const;

const { electionTimeoutMs, heartbeatMs } = worldSettings;

/**
 * The duration of each timer of the Raft core. Null means that the timer never expires.
 *
 * The two disabled timers are optimizations beyond the Raft paper, and would hide the basic
 * behaviour. Without them, a node starts an election only after its election timeout, and followers
 * learn of a commit with the leader's next message.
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
