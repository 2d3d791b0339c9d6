/**
 * Makes a new server of a typed state machine start from the leader's current state.
 *
 * A new server has no record with which to check a replay. If its code differs from the code that
 * first applied the log, it would compute another state, and two such servers could outvote the
 * leader. After a snapshot, the leader sends no server the log from its start (snapshot_taker.ts).
 *
 * @module
 */
import type { MemberAction, MemberChange } from "../../../base/types.ts";
import { allMembers } from "../../../core/consensus/quorum.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";

const JOINS: readonly MemberAction[] = ["add", "addLearner", "addSpare", "rejoin"];

export function needsJoinerSnapshot(driver: DriverLoop, changes: readonly MemberChange[]): boolean {
  const { applyLoop, consensus, gate, isLeader } = driver;
  if (!isLeader || gate.store.handlers === null || !applyLoop.hasAppliedToMachine) return false;
  const known = allMembers(consensus.configuration).map(({ instanceId }) => instanceId);
  return changes.some(({ action, instanceId }) =>
    JOINS.includes(action) && (instanceId === "" || !known.includes(instanceId))
  );
}
