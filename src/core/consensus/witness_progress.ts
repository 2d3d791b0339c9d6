/**
 * The leader's additional state for the witness. witness_replication.ts has the rules.
 *
 * @module
 */
import type { Index, NodeId } from "../../base/types.ts";
import type { Membership } from "./membership.ts";
import { isVoter, memberOf } from "./quorum.ts";

export class WitnessProgress {
  /** True if the witness is to store entries, false if it is idle. */
  isActive: boolean;
  /** True if the witness was needed for a quorum at any time since the last quorum check. */
  wasNeeded = false;
  /** After this index is committed, the leader sends a base unless the witness has the entry. */
  wantedIndex: Index;
  /** The index of the base that was sent since the last heartbeat, or 0 if none was sent. */
  sentIndex: Index = 0;
  /** The leader's last index at the last heartbeat, and at the second-to-last quorum check. */
  heartbeatIndex: Index = 0;
  checkedIndex: Index = 0;
  /**
   * The no-op that was appended when the witness became idle. The next quorum check resets it to 0.
   */
  idleNoopIndex: Index = 0;
  /** An idle witness receives only the periodic heartbeats, not the extra heartbeats for reads. */
  isHeartbeatDue = true;

  /** A witness that starts idle receives its first base after `nextIndex` is committed. */
  constructor(nextIndex: Index, isActive: boolean) {
    this.isActive = isActive;
    this.wantedIndex = isActive ? 0 : nextIndex;
  }
}

/**
 * Creates the leader's replication state for a witness. Returns null if the follower is a server. A
 * voting witness starts active, because a new leader does not know which servers are reachable.
 */
export function newWitnessProgress(
  { configurations, latest }: Membership,
  id: NodeId,
  nextIndex: Index,
): WitnessProgress | null {
  const last = configurations.findLast(({ configuration }) => memberOf(configuration, id) !== null);
  if (last?.configuration.witness !== id) return null;
  return new WitnessProgress(nextIndex, isVoter(latest.configuration, id));
}
