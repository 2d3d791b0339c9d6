/**
 * Mutations of the rules for resuming from a state machine's own files.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

export const fileMutations: readonly Mutation[] = [
  {
    name: "mark_checksum_ignored",
    fault: "A node resumes from a mark without verifying its checksum.",
    file: "src/core/driver/persistent/state_mark.ts",
    find: "decodeChecksummed(MAGIC, bytes)",
    replace: "{ formatVersion: 1, message: bytes.slice(32) }",
    simulator: "files",
  },
  {
    name: "mark_of_other_cluster",
    fault: "A node resumes from the files of another cluster.",
    file: "src/core/driver/persistent/state_mark.ts",
    find: "meta.clusterId !== identity.clusterId",
    replace: "false",
    simulator: "files",
  },
  {
    name: "mark_of_other_directory",
    fault: "A node resumes from the files of another data directory.",
    file: "src/core/driver/persistent/state_mark.ts",
    find: "meta.snapshotId !== identity.instanceId",
    replace: "false",
    simulator: "files",
  },
  {
    name: "mark_below_snapshot",
    fault: "A node resumes from files that are older than its snapshot.",
    file: "src/core/driver/persistent/state_mark.ts",
    find: "index < snapshot.lastIncludedIndex",
    replace: "false",
    simulator: "files",
  },
  {
    name: "mark_beyond_log",
    fault: "A node resumes from files that are ahead of its log.",
    file: "src/core/driver/persistent/state_mark.ts",
    find: "return isInLog ?",
    replace: "return isInLog || index > log.lastIndex ?",
    simulator: "files",
  },
  {
    name: "mark_term_ignored",
    fault: "A node resumes although its log has another term at the mark.",
    file: "src/core/driver/persistent/state_mark.ts",
    find: "termAt(log, index) === term",
    replace: "true",
    simulator: "files",
  },
  {
    name: "diverged_files_resumed",
    fault: "A node resumes from files whose state has diverged.",
    file: "src/core/driver/persistent/state_mark.ts",
    find: "identity.deviatesSince > 0",
    replace: "false",
    simulator: "files",
  },
  {
    name: "incomplete_files_resumed",
    fault: "A node resumes from files that it had begun to replace.",
    file: "src/core/driver/persistent/persistent_state.ts",
    find: "await this.#files.isComplete()",
    replace: "await this.#files.exist()",
    simulator: "files",
  },
];
