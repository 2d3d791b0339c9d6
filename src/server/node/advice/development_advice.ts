/**
 * Advice for the refusals and warnings of development mode. If the advice has two forms, `program`
 * is for users of the library, and `command` is for users of the CLI.
 *
 * @module
 */
import type { Words } from "../../../base/advice.ts";

export const NO_MEMBERS_FIX: readonly Words[] = [
  "for a cluster, start all nodes on new data directories, without development mode",
];

export const OWN_DIRECTORY_FIX: readonly Words[] = [
  { program: "set dataPath to a new directory", command: "use a new directory: --data DIR" },
];

export const DEVELOPMENT_DATA_FIX: readonly Words[] = [{
  program: "set dev: true, or set dataPath to a new directory",
  command: "add --dev, or use a new directory: --data DIR",
}];

/** Ends a log message, which users of the library and of the CLI both read. */
export const MISMATCH_FIX: string =
  "If that is not intended, set the fields in a migration with .version(N, (state) => …), or " +
  "start with an empty data directory (raft dev FILE --reset)";
