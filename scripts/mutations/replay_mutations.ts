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
];
