/**
 * A mutation is a deliberate bug in the source, which a simulator must catch.
 *
 * @module
 */
import type { FaultKind } from "../../src/tools/simulator/faults/fault_table.ts";
import type { CorePlanOverrides } from "../../tests/kit/core_plan.ts";

/**
 * "cores" runs bare consensus cores and delivers their messages in any order. "decoders" runs the
 * fuzzer in tests/fuzz. "followerReads" runs real SQLite processes.
 * The others run complete nodes on simulated machines.
 */
export type Simulator =
  | "clusters"
  | "releases"
  | "files"
  | "replay"
  | "hashEntries"
  | "revocations"
  | "deployments"
  | "hastyDeployments"
  | "disasters"
  | "health"
  | "sql"
  | "liveSql"
  | "sqlImport"
  | "sqlLeases"
  | "sqlDisks"
  | "sqlSpace"
  | "keysSpace"
  | "followerReads"
  | "billing"
  | "priorities"
  | "cores"
  | "decoders";

export interface Mutation {
  /** In snake_case, unique. */
  readonly name: string;
  /** A one-sentence description of the bug. */
  readonly fault: string;
  /** The number of the matching trap in docs/internals/test-coverage.md, if any. */
  readonly trap?: number;
  /** Path relative to the repository root. */
  readonly file: string;
  /** The kinds of faults to inject. By default, each seed chooses them. */
  readonly kinds?: readonly FaultKind[];
  /** The default is "clusters". */
  readonly simulator?: Simulator;
  /** Whether simulated clusters have a witness. The default is false. */
  readonly witness?: boolean;
  /** Settings for bare cores. By default, each seed chooses them. */
  readonly cores?: CorePlanOverrides;
  /** Multiplies the number of seeds, for a fault that only few seeds expose. The default is 1. */
  readonly seedFactor?: number;
  /** The text to replace. It must occur exactly once in the file. */
  readonly find: string;
  readonly replace: string;
  /** Further edits, for example to remove an assertion that only repeats the mutated line. */
  readonly also?: readonly Pick<Mutation, "file" | "find" | "replace">[];
}

/** Splits a mutation into its single replacements. */
export function partsOf(mutation: Mutation): Mutation[] {
  return [mutation, ...(mutation.also ?? []).map((part) => ({ ...mutation, ...part }))];
}

/**
 * Applies a mutation to the text of its file.
 *
 * @throws {Error} If the text to replace is not there exactly once.
 */
export function mutate(mutation: Mutation, text: string): string {
  const parts = text.split(mutation.find);
  if (parts.length !== 2) {
    throw new Error(
      `Cannot apply "${mutation.name}": its text occurs ${parts.length - 1} times in ` +
        `${mutation.file}, expected once; update the mutation`,
    );
  }
  return parts.join(mutation.replace);
}
