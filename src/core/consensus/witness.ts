/**
 * The witness: a member without a state machine, so that two _servers_ and something tiny outlive
 * the loss of any one of them. This is its own side; the leader's is witness_replication.ts.
 *
 * To Raft it is a voter that often lags. Its log is a _base_ (index, term, configuration and log
 * time of an entry) and the entries behind it. Elections, reads and leases know nothing of it.
 *
 * 1. A base is committed (witness_replication.ts).
 * 2. The witness takes a base only if it lacks that entry, and drops nothing else. What it lacks
 *    was committed without it, so a majority of servers has that and all before. It sees this by
 *    itself when the base arrives (install_snapshot.ts), whatever a leader knows or has forgotten.
 * 3. It counts for the entries that are on its disk, not for being there (commit.ts).
 * 4. It votes by its log, like all (request_vote.ts).
 * 5. What it acknowledged outlasts a crash; on another disk it is another member.
 * 6. Its log may be the newest: so it stands, brings one server up to date, and hands over.
 * 7. New voters among which it is: a majority of them without it has all that is committed, or a
 *    server that lags and the witness would be a quorum that has lost it (membership_change.ts).
 * 8. That is counted by a commit index of the leader's own term, which any change waits for.
 * 9. It has a vote exactly while the voting servers are even (configuration_change.ts). Beside one
 *    server it would have to store everything for ever; beside three it helps nobody.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { stepElectionTimer } from "./election.ts";
import { sendTimeoutNow } from "./leadership_transfer.ts";
import { isVoter } from "./quorum.ts";
import type { ConsensusState } from "./state.ts";

/**
 * Called when a node without leader contact has refused a candidate with an older log. A witness
 * normally campaigns last, but now it may be the only node that can win.
 */
export function campaignIfWitness(state: ConsensusState): void {
  if (state.isWitness && state.role !== "candidate") stepElectionTimer(state);
}

/**
 * The witness leads: it asks a server that has its whole log to stand. It waits for no commit,
 * which it may be unable to bring about, for it has no snapshot for those who lack its base. One
 * that is asked may be unfit to lead, so with each heartbeat it is the turn of the next.
 */
export function handOverToServer(state: ConsensusState): void {
  assert(state.isWitness, () => `node ${state.nodeId} is no witness`);
  if (state.leader.lastHandoverHeartbeat === state.leader.heartbeatCount) return;
  const { configuration } = state.membership.latest;
  const targets = [...state.leader.progress].filter(([id, { isUp, matchIndex }]) =>
    isUp && matchIndex === state.log.lastIndex && isVoter(configuration, id)
  );
  if (targets.length === 0) return;
  state.leader.lastHandoverHeartbeat = state.leader.heartbeatCount;
  sendTimeoutNow(state, targets[state.leader.heartbeatCount % targets.length]![0]);
}
