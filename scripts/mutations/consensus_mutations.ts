/**
 * Mutations of the consensus core.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

const elections: readonly Mutation[] = [
  {
    name: "two_votes_in_a_term",
    fault: "a node votes for several candidates in one term",
    file: "src/core/consensus/request_vote.ts",
    find: "if (state.votedFor !== 0 && state.votedFor !== from) return false;",
    replace: "",
  },
  {
    name: "vote_not_persisted",
    fault: "a vote is granted but not persisted",
    trap: 3,
    file: "src/core/consensus/request_vote.ts",
    find: "state.outbox.effects.hardState = { currentTerm: state.currentTerm, votedFor: from };",
    replace: "",
  },
  {
    name: "up_to_date_ignores_term",
    fault: "the up-to-date check compares only log lengths and ignores the last term",
    trap: 5,
    file: "src/core/consensus/request_vote.ts",
    find: "if (request.lastLogTerm !== lastTerm) return request.lastLogTerm > lastTerm;",
    replace: "void lastTerm;",
  },
  {
    name: "up_to_date_ignores_index",
    fault: "the up-to-date check ignores the log length if the last terms are equal",
    trap: 5,
    file: "src/core/consensus/request_vote.ts",
    find: "return request.lastLogIndex >= lastIndex;",
    replace: "return lastIndex >= 0;",
  },
  {
    name: "everybody_is_up_to_date",
    fault: "a node grants its vote without checking the candidate's log",
    trap: 5,
    file: "src/core/consensus/request_vote.ts",
    find: "if (!isUpToDate(state, request)) return false;",
    replace: "",
  },
  {
    name: "term_forgets_no_vote",
    fault: "a candidate counts a late vote from an earlier term",
    trap: 6,
    file: "src/core/consensus/request_vote.ts",
    find: "if (response.voteGranted && response.term !== electionTerm) return;",
    replace: "",
  },
  {
    name: "majority_is_half",
    fault: "half of an even number of voters counts as a majority",
    file: "src/core/consensus/quorum.ts",
    find: "return majorityOf(voters);",
    replace: "return Math.max(1, Math.ceil(voters / 2));",
  },
];

const replication: readonly Mutation[] = [
  {
    name: "commit_old_term_by_counting",
    fault: "an entry of an older term is committed by counting replicas (Figure 8 of the paper)",
    trap: 1,
    file: "src/core/consensus/commit.ts",
    find: "if (state.log.term(index) !== state.currentTerm) return;",
    replace: "",
  },
  {
    name: "match_from_last_index",
    fault: "a follower acknowledges its whole log instead of the prefix that matches the leader's",
    trap: 16,
    file: "src/core/consensus/append_entries.ts",
    find: "const index = Math.min(state.follower.verifiedIndex, state.log.durableIndex);",
    replace: "const index = state.log.durableIndex;",
  },
  {
    name: "ack_before_sync",
    fault: "a follower acknowledges entries before they are durable",
    trap: 23,
    file: "src/core/consensus/append_entries.ts",
    find: "const index = Math.min(state.follower.verifiedIndex, state.log.durableIndex);",
    replace: "const index = state.follower.verifiedIndex;",
  },
  {
    name: "leader_counts_itself_before_sync",
    fault: "a leader counts entries that it has not synced",
    trap: 24,
    file: "src/core/consensus/followers.ts",
    find: "if (id === state.nodeId) return state.log.durableIndex;",
    replace: "if (id === state.nodeId) return state.log.lastIndex;",
  },
  {
    name: "follower_commits_its_own_tail",
    fault: "a follower commits up to leaderCommit, including entries that it has not verified",
    trap: 17,
    file: "src/core/consensus/append_entries.ts",
    find: "advanceCommitIndex(state, Math.min(request.leaderCommit, lastNewIndex));",
    replace: "advanceCommitIndex(state, Math.min(request.leaderCommit, state.log.lastIndex));",
  },
  {
    name: "previous_entry_not_checked",
    fault: "a follower appends entries without checking the term of the previous entry",
    file: "src/core/consensus/append_entries.ts",
    find: "if (!state.log.matches(request.prevLogIndex, request.prevLogTerm)) {",
    replace: "if (request.prevLogIndex > state.log.lastIndex) {",
  },
  {
    name: "conflict_not_truncated",
    fault: "a follower keeps a conflicting entry that has the same index but another term",
    trap: 19,
    file: "src/core/consensus/append_entries.ts",
    find: "if (index > log.lastIndex || log.term(index) !== runs[i]!.term) return index;",
    replace: "if (index > log.lastIndex) return index;",
  },
  {
    name: "indexes_sorted_as_text",
    fault: "match indexes are sorted as strings, so 100 comes before 9",
    trap: 22,
    file: "src/core/consensus/quorum.ts",
    find: "reached[at - 1]! > own",
    replace: "String(reached[at - 1]) > String(own)",
  },
  {
    name: "late_completion_counts",
    fault: "a sync that began before a truncation marks the replacement entries as durable (ABA)",
    trap: 25,
    file: "src/core/consensus/log_view.ts",
    seedFactor: 5,
    find: "append.lastIndex = Math.min(append.lastIndex, lastIndexKept);",
    replace: "",
  },
  {
    name: "durable_index_survives_truncation",
    fault: "entries that replace durable entries count as durable before their sync",
    trap: 25,
    file: "src/core/consensus/log_view.ts",
    find: "this.#durableIndex = Math.min(this.#durableIndex, lastIndexKept);",
    replace: "",
  },
];

const leases: readonly Mutation[] = [
  {
    name: "lease_survives_timeout_now",
    fault: "a leader keeps using its lease after it has started a leadership transfer",
    trap: 42,
    kinds: ["leadership_transfer", "slow_network"],
    file: "src/core/consensus/confirmation.ts",
    find: "return state.committedInTerm && state.transfer === null && !state.lease.isRevoked &&",
    replace: "return state.committedInTerm &&",
  },
  {
    name: "lease_outlasts_the_promise",
    fault: "a lease lasts longer than the followers' promises not to vote",
    trap: 42,
    file: "src/core/driver/leader_lease.ts",
    find: "return Math.max(0, promiseMs * (1 - LEASE_DRIFT_SHARE) - LEASE_DRIFT_MS);",
    replace: "return Math.max(LEASE_DRIFT_MS, promiseMs * (3 + LEASE_DRIFT_SHARE));",
  },
  {
    name: "promise_not_kept",
    fault: "a voter that has lost contact with its leader votes while the lease is still valid",
    trap: 42,
    kinds: ["deposed_leader", "slow_network"],
    file: "src/core/consensus/request_vote.ts",
    find: "if ((hasLeaderContact(state) || state.lease.promised) && !request.leadershipTransfer) {",
    replace: "if (hasLeaderContact(state) && !request.leadershipTransfer) {",
  },
  {
    name: "promise_forgotten_in_a_crash",
    fault: "a restarted node votes immediately, although the leader's lease may still be valid",
    trap: 42,
    kinds: ["deposed_leader", "slow_network"],
    file: "src/core/consensus/state.ts",
    find: "this.lease.promised = options.mayHavePromised ?? false;",
    replace: "this.lease.promised = false;",
  },
];

/** Linearizable reads. */
const reads: readonly Mutation[] = [
  {
    name: "read_without_confirmation",
    fault: "a leader serves reads without confirming its leadership",
    trap: 40,
    file: "src/core/consensus/confirmation.ts",
    find: "  if (!isRoundConfirmed(state, round.readSequence)) return;\n",
    replace: "",
  },
  {
    name: "read_confirmed_by_older_answer",
    fault: "a response to a message that was sent before a read confirms that read",
    trap: 40,
    kinds: ["deposed_leader", "leader_isolation", "leader_swap"],
    file: "src/core/consensus/confirmation.ts",
    seedFactor: 10,
    find: "isRoundConfirmed(state, round.readSequence)",
    replace: "isRoundConfirmed(state, round.readSequence - 1)",
  },
];

const newLeaderReads: readonly Mutation[] = [
  {
    name: "read_before_commit_in_term",
    fault: "a new leader serves reads before it has committed an entry in its term",
    trap: 39,
    file: "src/core/consensus/confirmation.ts",
    find: "reads.waiting.length === 0 || !state.committedInTerm) return;",
    replace: "reads.waiting.length === 0) return;",
  },
];

const PAIR_QUORUM =
  "return hasQuorumOfServers(configuration, (id) => id === state.nodeId || id === from);";

/** The leader responds to a follower's ReadIndex request without a round. */
const followerReads: readonly Mutation[] = [
  {
    name: "follower_read_without_quorum",
    fault: "a follower's request confirms its read, although it is no quorum with the leader",
    trap: 40,
    kinds: ["deposed_leader"],
    file: "src/core/consensus/confirmation.ts",
    find: PAIR_QUORUM,
    replace: "return configuration.voters.some(({ id }) => id === from);",
  },
  {
    name: "learner_read_without_quorum",
    fault: "with three voters, a learner's request confirms its read",
    trap: 40,
    kinds: ["deposed_leader"],
    file: "src/core/consensus/confirmation.ts",
    seedFactor: 3,
    find: PAIR_QUORUM,
    replace: "return configuration.voters.length <= 3 && configuration.votersOld.length === 0;",
  },
  {
    name: "follower_read_before_commit_in_term",
    fault: "a new leader responds to a follower's read before it has committed in its term",
    trap: 39,
    simulator: "cores",
    cores: { nodes: 3 },
    file: "src/core/consensus/confirmation.ts",
    find: "if (state.isWitness || !state.committedInTerm) return false;",
    replace: "if (state.isWitness) return false;",
  },
  {
    name: "follower_read_at_sent_commit",
    fault: "a follower's read index is the commit index that the follower already knows",
    simulator: "cores",
    cores: { nodes: 3 },
    file: "src/core/consensus/confirmation.ts",
    find: "respondToRead(state, read, state.commitIndex);",
    replace: "respondToRead(state, read, state.leader.progress.get(from)!.commitIndexSent);",
  },
  {
    name: "read_joins_earlier_request",
    fault: "a read shares a ReadIndex request that was created before the read arrived",
    trap: 40,
    kinds: ["slow_network", "deposed_leader"],
    file: "src/core/driver/requests/reads.ts",
    find: "    const { length } = this.#unconfirmedQueries;\n",
    replace: "    if (this.#inFlightBatch) return void this.#inFlightBatch.queries.push(query);\n" +
      "    const { length } = this.#unconfirmedQueries;\n",
  },
];

/** Members and snapshots. */
const configurations: readonly Mutation[] = [
  {
    name: "rejoined_member_votes_at_once",
    fault: "a member that lost its data votes from its new directory before it has caught up",
    kinds: ["damaged_rejoin"],
    file: "src/core/consensus/member_draft.ts",
    find: "    voter: false,\n    promote: !known.isWitness &&\n" +
      "      (voter || promote || (drained && !facts.isDrain && !known.isSpare)),\n",
    replace: "    voter,\n    promote,\n",
  },
  {
    name: "joint_needs_new_majority_only",
    fault: "a joint configuration requires only a majority of the new voters",
    trap: 36,
    file: "src/core/consensus/quorum.ts",
    find: "    : [configuration.voters, configuration.votersOld];",
    replace: "    : [configuration.voters];",
  },
  {
    name: "configuration_not_rolled_back",
    fault: "a configuration stays in effect after its entry is truncated",
    trap: 33,
    file: "src/core/consensus/append_entries.ts",
    find: "  state.membership.truncateSuffix(lastIndexKept);\n",
    replace: "",
  },
  {
    name: "voters_change_at_once",
    fault: "the voters change in one step, without joint consensus",
    trap: 34,
    file: "src/core/consensus/membership_change.ts",
    find: "hasSameVoters(current, target) ? target : enterJoint(current, target)",
    replace: "target",
  },
  {
    name: "joining_node_votes",
    fault: "a node with an empty directory votes with the id of a removed member",
    trap: 14,
    simulator: "cores",
    cores: { replacements: true },
    file: "src/core/consensus/request_vote.ts",
    find: "  if (!state.hasJoined) {\n",
    replace: "  if (request.term < 0) {\n",
  },
  {
    name: "snapshot_without_configuration",
    fault: "the configuration in an installed snapshot does not take effect",
    trap: 35,
    file: "src/core/consensus/install_snapshot.ts",
    find: "  state.membership.reset({ index: configurationIndex, configuration });\n",
    replace: "  void configuration;\n",
  },
  {
    name: "format_without_asking",
    fault: "the cluster's format is upgraded while a member runs an older binary",
    file: "src/core/consensus/format_upgrade.ts",
    find: "    if (capabilities === null) return null;\n" +
      "    format = Math.min(format, highestAllowedFormat(capabilities));\n",
    replace: "    void capabilities;\n",
  },
  {
    name: "session_ignored",
    fault: "the leader accepts a response from an earlier membership of the same node id",
    trap: 27,
    simulator: "cores",
    cores: { replacements: true },
    file: "src/core/consensus/replication.ts",
    find: "if (progress === undefined || response.session !== progress.session) return;",
    replace: "if (progress === undefined) return;",
  },
  {
    name: "snapshot_keeps_another_log",
    fault: "a follower keeps a log that reaches the snapshot's index, without comparing terms",
    trap: 43,
    simulator: "cores",
    cores: { snapshots: true },
    file: "src/core/consensus/install_snapshot.ts",
    find: "    state.log.matches(lastIncludedIndex, lastIncludedTerm);",
    replace: "    (lastIncludedTerm > 0 && lastIncludedIndex <= state.log.lastIndex);",
  },
];

export const consensusMutations: readonly Mutation[] = [
  ...elections,
  ...replication,
  ...leases,
  ...reads,
  ...newLeaderReads,
  ...followerReads,
  ...configurations,
];
