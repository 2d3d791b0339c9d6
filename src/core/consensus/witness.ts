/**
 * A witness is a member without a state machine. It lets a cluster of two _servers_ (members with
 * data) and one small host survive the loss of any one node. This file has the witness's side, and
 * witness_replication.ts has the leader's side.
 *
 * For Raft, the witness is a voter that often lags. Its log consists of a _base_ and the entries
 * after it. A base is a snapshot without data: the index, term, configuration and log time of one
 * entry. Elections, reads and leases treat the witness like any other voter.
 *
 * Other files refer to these rules by number:
 *
 * 1. A base is always a committed entry (witness_replication.ts).
 * 2. The witness installs a base only if it lacks that entry, and never compacts its log otherwise.
 *    Such an entry was committed without the witness, so the servers alone have a quorum for it and
 *    for all earlier entries. The witness checks this itself when the base arrives
 *    (install_snapshot.ts), and does not rely on the leader's view.
 * 3. The witness counts towards a commit only for entries that are on its disk (commit.ts).
 * 4. The witness votes based on its log, like any voter (request_vote.ts).
 * 5. Entries that the witness has acknowledged survive a crash. With a new disk, it is a new
 *    member.
 * 6. The witness may have the newest log. It then campaigns, brings one server up to date, and
 *    transfers leadership to that server.
 * 7. If a change of voters includes the witness among the new voters, the new servers alone must
 *    have a quorum for all committed entries. Otherwise a lagging server and the witness could form
 *    a quorum that lacks committed entries (membership_change.ts).
 * 8. Rule 7 is checked against a commit index of the leader's own term. Every membership change
 *    waits for such a commit.
 * 9. The witness votes if and only if the number of voting servers is even
 *    (configuration_change.ts). With one server, the witness would have to store every entry
 *    forever. With three servers, it would add no fault tolerance.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { stepElectionTimer } from "./election.ts";
import { sendTimeoutNow } from "./leadership_transfer.ts";
import { isVoter } from "./quorum.ts";
import type { ConsensusState } from "./state.ts";

/**
 * Makes a witness campaign now, and does nothing on a server. Called after this node has rejected a
 * candidate with an older log while there is no leader. A witness normally campaigns last, but in
 * this case it may be the only node that can win.
 */
export function campaignIfWitness(state: ConsensusState): void {
  if (state.isWitness && state.role !== "candidate") stepElectionTimer(state);
}

/**
 * On a witness that is leader: sends TimeoutNow to a server that has the whole log. The target may
 * be unfit to lead, so the witness tries the next server at each heartbeat.
 *
 * The witness does not wait for a commit. A commit may be impossible, because the witness has no
 * snapshot for servers that lack its base.
 */
export function handOverToServer(state: ConsensusState): void {
  assert(state.isWitness, () => `node ${state.nodeId} is not a witness`);
  if (state.leader.lastHandoverHeartbeat === state.leader.heartbeatCount) return;
  const { configuration } = state.membership.latest;
  const targets = [...state.leader.progress].filter(([id, { isUp, matchIndex }]) =>
    isUp && matchIndex === state.log.lastIndex && isVoter(configuration, id)
  );
  if (targets.length === 0) return;
  state.leader.lastHandoverHeartbeat = state.leader.heartbeatCount;
  sendTimeoutNow(state, targets[state.leader.heartbeatCount % targets.length]![0]);
}
