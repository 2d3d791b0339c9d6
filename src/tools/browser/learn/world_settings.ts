/**
 * The timing of the world of the page to learn from. Real clusters are a hundred times as fast:
 * here a person can follow each message, and is not bored by the wait for an election.
 *
 * @module
 */
import type { Timer } from "../../../core/consensus/input.ts";

/** The settings of every world. */
export const worldSettings = {
  /**
   * One election timeout (§5.2); a follower draws its own, from one to two of them. Long enough to
   * see which timer runs out first, and to lose a heartbeat without an election.
   */
  electionTimeoutMs: 1_500,
  /** Three in an election timeout, so that the ring is never still for long. */
  heartbeatMs: 500,
  /** The way from one node to another. An election takes four of them, its pre-vote included. */
  latencyMs: 150,
  /** Between two messages on one way: so a log is seen to grow entry by entry. */
  spacingMs: 100,
  /** One entry a message: what a message does to a log is seen entry by entry (Figure 8). */
  entriesPerMessage: 1,
  /** The last entries of a log that a picture has. */
  entriesShown: 40,
  /** More than nine are no ring that anybody can read. */
  nodesMax: 9,
  /** How many times as long as usual the messages of a slow node may take. */
  slownessMax: 20,
  /** An hour: what is kept for rewinding has an end. */
  lengthMaxMs: 3_600_000,
} as const;

const { electionTimeoutMs, heartbeatMs } = worldSettings;

/**
 * What each timer of the core waits for; null where it never runs out. Those two make a real
 * cluster faster than the paper's, which would hide what is to be seen: here nobody stands before
 * its election timeout, and followers hear of a commit with the next message.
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
