/**
 * The leader's additional state for the witness. witness_replication.ts has the rules.
 *
 * @module
 */
import type { Index, NodeId } from "../../base/types.ts";
import type { Membership } from "./membership.ts";
import { isVoter, memberOf } from "./quorum.ts";

/** The part of the witness's progress that a server does not have. */
export class WitnessProgress {
  /** True if the witness is to store entries, false if it is idle. */
  isActive: boolean;
  /** The servers alone were not a quorum at some heartbeat since the last quorum check. */
  wasNeeded = false;
  /** The witness gets a base once this entry is committed, unless it already has the entry. */
  wantedIndex: Index;
  /** The base that was sent since the last heartbeat, or 0. */
  sentIndex: Index = 0;
  /** The leader's last index at the last heartbeat, and at the last quorum check but one. */
  heartbeatIndex: Index = 0;
  checkedIndex: Index = 0;
  /** The no-op that made the witness idle. Reset to 0 at the next quorum check. */
  idleNoopIndex: Index = 0;
  /** An idle witness receives the timer's heartbeats, but not those that reads trigger. */
  isHeartbeatDue = true;

  /** An idle witness first gets the base at `nextIndex`, the leader's next entry. */
  constructor(nextIndex: Index, isActive: boolean) {
    this.isActive = isActive;
    this.wantedIndex = isActive ? 0 : nextIndex;
  }
}

/**
 * Returns the initial state for a new follower, or null if the follower is a server. A voting
 * witness starts active, because a new leader does not know which servers are reachable.
 */
export function newWitnessProgress(
  { held, latest }: Membership,
  id: NodeId,
  nextIndex: Index,
): WitnessProgress | null {
  const last = held.findLast(({ configuration }) => memberOf(configuration, id) !== null);
  if (last?.configuration.witness !== id) return null;
  return new WitnessProgress(nextIndex, isVoter(latest.configuration, id));
}
