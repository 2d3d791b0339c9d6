/**
 * Mutations of the check that a node replays its log with the result of its first run.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

export const replayMutations: readonly Mutation[] = [
  {
    name: "replay_unchecked",
    fault: "A restarted node does not compare its state with its recorded write hash.",
    file: "src/core/driver/checks/replay_check.ts",
    find: "else if (index > startIndex) this.#dueIndex = index;",
    replace: "",
    simulator: "replay",
  },
  {
    name: "write_hash_only_at_stop",
    fault: "A node records its write hash only at a clean stop.",
    file: "src/core/driver/checks/replay_check.ts",
    find: "      else this.#recordState();\n",
    replace: "",
    simulator: "replay",
  },
  {
    name: "write_hash_not_at_stop",
    fault: "A node does not record its write hash at a clean stop.",
    file: "src/core/driver/checks/replay_check.ts",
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
    name: "logged_range_unchecked",
    fault: "A server of a pair does not compare its state with the write hashes in the log.",
    file: "src/core/driver/checks/replica_checks.ts",
    find: "this.#leaderRecords.compareLogged(entry);",
    replace: "",
    simulator: "pairs",
  },
  {
    name: "range_logged_only_at_stop",
    fault: "The leader of a pair logs its write hashes only before a stop or a transfer.",
    file: "src/core/driver/checks/replica_checks.ts",
    find: "this.#loggedRanges?.schedule();",
    replace: "",
    simulator: "pairs",
  },
  {
    name: "range_misses_last_writes",
    fault: "The leader of a pair logs no write hash for the commands that end during its stop.",
    file: "src/core/driver/driver_loop.ts",
    find: "void this.checks.beforeLeadershipEnds();",
    replace: "",
    simulator: "pairs",
  },
];
