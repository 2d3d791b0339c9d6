/**
 * Mutations of the checks that a typed state machine replays its log with the results of its first
 * run.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

export const replayMutations: readonly Mutation[] = [
  {
    name: "replay_unchecked",
    fault: "A restarted node does not compare its state with its recorded write hash.",
    file: "src/core/driver/typed/replay_check.ts",
    find: "else if (index > startIndex) this.#dueIndex = index;",
    replace: "",
    simulator: "replay",
  },
  {
    name: "write_hash_only_at_stop",
    fault: "A node records its write hash only at a clean stop.",
    file: "src/core/driver/typed/replay_check.ts",
    find: "      else this.#recordState();\n",
    replace: "",
    simulator: "replay",
  },
  {
    name: "write_hash_not_at_stop",
    fault: "A node does not record its write hash at a clean stop.",
    file: "src/core/driver/typed/replay_check.ts",
    find: "if (failure === null) this.#recordState();",
    replace: "",
    seedFactor: 5,
    simulator: "replay",
  },
  {
    name: "write_hash_unsynced",
    fault: "A node does not sync the record of its write hash.",
    file: "src/core/storage/directory/write_hash_file.ts",
    find: "await file.writeAside(bytes, offset);\n      await syncFile(file);",
    replace: "await file.writeAside(bytes, offset);",
    simulator: "replay",
  },
  {
    name: "commands_pass_unhashed_ones",
    fault:
      "The leader appends a hash entry and more commands before it has applied the earlier ones.",
    file: "src/core/driver/typed/hash_entries.ts",
    find: "return this.isEnabled && this.#parts.proposals.inLogCount > 0;",
    replace: "return false;",
    simulator: "hashEntries",
  },
  {
    name: "hash_entry_not_compared",
    fault: "A node does not compare its state with a hash entry.",
    file: "src/core/driver/apply/apply_loop.ts",
    find: "if (hash === gate.writeHash) return",
    replace: "if (hash >= 0) return",
    simulator: "hashEntries",
  },
  {
    name: "result_precedes_hash_entry",
    fault: "The result of a typed command does not wait for a hash entry.",
    file: "src/core/driver/apply/apply_loop.ts",
    find: "if (!hashEntries || hashEntries.isCovered) {",
    replace: "if (true) {",
    simulator: "hashEntries",
  },
  {
    name: "read_precedes_hash_entry",
    fault: "The result of a typed query does not wait for a hash entry.",
    file: "src/core/driver/typed/typed_rules.ts",
    find: "return { ...query, heldBy: this.hashEntries };",
    replace: "return query;",
    simulator: "hashEntries",
  },
  {
    name: "effect_precedes_hash_entry",
    fault: "An effect starts before a hash entry covers its request.",
    file: "src/stores/typed/leader/effect_runner.ts",
    find: "const covered = this.#host.whenCovered?.();",
    replace: "const covered = null;",
    simulator: "hashEntries",
  },
  {
    name: "held_response_never_ends",
    fault: "A node without a leader holds its responses for ever.",
    file: "src/core/driver/typed/hash_entries.ts",
    find: "if (consensus.isLeader && !consensus.isOutOfSpace) return this.#armTimer();",
    replace: "return;",
    seedFactor: 3,
    simulator: "hashEntries",
  },
  {
    name: "snapshot_of_uncovered_state",
    fault: "A node takes a snapshot of a state that no hash entry covers.",
    file: "src/core/driver/typed/typed_rules.ts",
    find: "if (this.hashEntries.isCovered) return false;",
    replace: "return false;",
    simulator: "hashEntries",
  },
  {
    name: "witness_outweighs_stuck_peer",
    fault: "A leader beside a witness accepts commands while its peer is stuck.",
    file: "src/core/driver/checks/stuck_nodes.ts",
    find: "2 * ids.length < servers.length",
    replace: "2 * ids.length <= servers.length",
    simulator: "hashEntries",
  },
  {
    name: "uncovered_state_outvotes",
    fault: "Nodes compare the hashes of states that no hash entry covers.",
    file: "src/core/driver/checks/state_comparison.ts",
    find: "this.#isHashPostponed = this.#isUncovered;",
    replace: "",
    simulator: "hashEntries",
  },
];
