/**
 * Mutations of the witness rules in src/core/consensus/witness.ts, run on bare cores. They also
 * remove any assertion of the core that would fail first, because a checker must catch each bug.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

/** Disables the invariant that a witness advances its base only to an entry that it lacked. */
const withoutBaseInvariant = {
  file: "src/core/consensus/invariants.ts",
  find: "baseIndex === lastIndex && !wasHeld,",
  replace: "lastIndex >= 0 || !wasHeld,",
};

/** Rules 1, 2 and 5: what the witness stores. */
const storing: readonly Mutation[] = [
  {
    name: "witness_early",
    fault: "the leader uses its last entry as the witness's base, even if it is uncommitted",
    file: "src/core/consensus/witness_replication.ts",
    find: "const index = state.commitIndex;",
    replace: "const index = state.log.lastIndex;",
  },
  {
    name: "witness_drops",
    fault: "a witness replaces entries that it has stored with a base",
    file: "src/core/consensus/install_snapshot.ts",
    find: "  return lastIncludedIndex <= state.commitIndex ||",
    replace: "  const known = Math.max(state.log.baseIndex, state.commitIndex - 1);\n" +
      "  if (state.isWitness && lastIncludedIndex > known) return false;\n" +
      "  return lastIncludedIndex <= state.commitIndex ||",
    also: [withoutBaseInvariant],
  },
  {
    name: "witness_stores_held_base",
    fault: "a witness stores a base for an entry that it already has, and restarts from that base",
    file: "src/core/consensus/install_snapshot.ts",
    find: "if (!logCoversSnapshot(state, request)) {",
    replace: "if (state.isWitness || !logCoversSnapshot(state, request)) {",
  },
  {
    name: "witness_compacts",
    fault: "a witness takes snapshots and compacts its log, as a server does",
    file: "src/core/consensus/consensus.ts",
    find: "if (this.isWitness) return log.baseIndex;",
    replace: "",
    also: [withoutBaseInvariant, {
      file: "src/core/consensus/install_snapshot.ts",
      find: "assert(!state.isWitness, () => `a witness tried to compact its log up to ${index}`);",
      replace: "",
    }],
  },
  {
    name: "witness_card",
    fault: "a witness acknowledges entries before they are durable",
    file: "src/core/consensus/append_entries.ts",
    find: "  if (state.follower.restoringIndex === 0) return index;",
    replace:
      "  if (state.follower.restoringIndex === 0) return state.isWitness ? state.follower.verifiedIndex : index;",
  },
  {
    name: "witness_card_keeps_vote",
    fault: "a witness that returns with a new data directory keeps its vote",
    cores: { replacements: true },
    file: "src/core/consensus/member_draft.ts",
    find: "    voter: false,\n    promote: !known.isWitness &&",
    replace: "    voter: voter && known.isWitness === true,\n    promote: !known.isWitness &&",
  },
  {
    name: "witness_is_sent_snapshot",
    fault: "a witness that lacks compacted entries is sent a snapshot",
    cores: { snapshots: true },
    file: "src/core/consensus/progress.ts",
    find: "if (!this.isServer) return this.pause();",
    replace: 'if (this.mode === "paused") return;',
    also: [{
      file: "src/core/consensus/witness_replication.ts",
      find: 'assert(progress.mode !== "snapshot",',
      replace: "assert(true,",
    }],
  },
];

/** Rules 3 and 4: when the witness counts toward a quorum, and when the leader activates it. */
const counting: readonly Mutation[] = [
  {
    name: "witness_counted",
    fault: "a reachable witness counts toward the quorum for entries that it has not stored",
    file: "src/core/consensus/followers.ts",
    find: "  return state.leader.progress.get(id)?.matchIndex ?? 0;",
    replace: "  const progress = state.leader.progress.get(id);\n" +
      "  if (progress?.witness && progress.isUp) return state.log.durableIndex;\n" +
      "  return progress?.matchIndex ?? 0;",
  },
  {
    name: "witness_ballot",
    fault: "a witness grants its vote without checking the candidate's log",
    file: "src/core/consensus/request_vote.ts",
    find: "  const { lastTerm, lastIndex } = state.log;",
    replace: "  if (state.isWitness) return true;\n  const { lastTerm, lastIndex } = state.log;",
  },
  {
    name: "witness_never_called",
    fault: "a leader never activates the witness",
    file: "src/core/consensus/witness_replication.ts",
    find: "  witness.isActive = true;\n",
    replace: "",
    also: [{
      file: "src/core/consensus/witness_progress.ts",
      find: "isVoter(latest.configuration, id));",
      replace: "false);",
    }],
  },
  {
    name: "witness_called_only_at_first",
    fault: "a leader activates the witness only immediately after its election",
    file: "src/core/consensus/witness_replication.ts",
    find: "  witness.isActive = true;\n",
    replace: "",
  },
];

/** Rule 6: the witness as a leader. */
const leading: readonly Mutation[] = [
  {
    name: "witness_hand",
    fault: "a witness never starts an election",
    file: "src/core/consensus/state.ts",
    find: "return this.hasJoined && !this.health.stateDiverged &&",
    replace: "return this.hasJoined && !this.health.stateDiverged && !this.isWitness &&",
  },
  {
    name: "witness_waits_for_commit",
    fault: "a witness that is leader transfers leadership only after it has committed an entry",
    cores: { nodes: 4 },
    file: "src/core/consensus/witness.ts",
    find: "if (state.leader.lastHandoverHeartbeat === state.leader.heartbeatCount) return;",
    replace:
      "if (state.leader.lastHandoverHeartbeat === state.leader.heartbeatCount || !state.committedInTerm) return;",
  },
  {
    name: "witness_takes_commands",
    fault: "a witness that is leader accepts commands",
    file: "src/core/consensus/own_entries.ts",
    find: ' || !state.hasStateMachine) return "not_leader";',
    replace: ') return "not_leader";',
  },
  {
    name: "witness_takes_reads",
    fault: "a witness that is leader returns a read index to a server",
    file: "src/core/consensus/confirmation.ts",
    find: "if (state.isWitness || state.reads.waiting.length",
    replace: "if (state.reads.waiting.length",
  },
];

/** Rules 7 to 9: changes of the voters. */
const changing: readonly Mutation[] = [
  {
    name: "witness_change",
    fault: "servers that lack committed entries can form a quorum with the witness",
    cores: { members: true },
    file: "src/core/consensus/membership_change.ts",
    find: "if (!isBacked) return false;",
    replace: "void isBacked;",
  },
  {
    name: "witness_soon",
    fault:
      "a new leader uses a commit index of an earlier term to decide which servers are caught up",
    cores: { nodes: 3, members: true, snapshots: false },
    file: "src/core/consensus/membership_change.ts",
    find: "if (state.committedInTerm) return null;",
    replace:
      "if (state.committedInTerm || state.membership.latest.configuration.witness) return null;",
    also: [{
      file: "src/core/consensus/membership_change.ts",
      find:
        "assert(state.committedInTerm, () => `nothing is committed in term ${state.currentTerm}`);",
      replace: "",
    }],
  },
  {
    name: "witness_never_caught_up",
    fault: "an idle witness must catch up like a server before it is promoted",
    cores: { members: true },
    file: "src/core/consensus/membership_change.ts",
    find: "if (progress.witness !== null) return progress.matchIndex >=",
    replace: "if (progress.witness?.isActive) return progress.matchIndex >=",
  },
  {
    name: "witness_always_votes",
    fault: "a witness keeps its vote although the number of voting servers is odd",
    file: "src/core/consensus/configuration_change.ts",
    find: "serverCount > 0 && serverCount % 2 === 0;",
    replace: "serverCount > 0;",
  },
];

export const witnessMutations: readonly Mutation[] = [
  ...storing,
  ...counting,
  ...leading,
  ...changing,
].map((mutation) => ({
  ...mutation,
  simulator: "cores",
  cores: { ...mutation.cores, witness: true },
}));
