/**
 * A known way to get Raft wrong, as one change to our own code: what the simulator must find.
 *
 * @module
 */
import type { FaultKind } from "../../src/tools/simulator/faults/fault_table.ts";
import type { CorePlanOverrides } from "../../tests/kit/core_plan.ts";

/**
 * Whole nodes on simulated machines, the same as they go through releases of a state machine or
 * through deployments, bare cores whose messages arrive in any order, or the inputs that tests/fuzz
 * gives each decoder.
 */
export type Simulator =
  | "clusters"
  | "releases"
  | "deployments"
  | "hastyDeployments"
  | "disasters"
  | "health"
  | "cores"
  | "decoders";

/** One wrong change. */
export interface Mutation {
  /** In snake_case, unique. */
  readonly name: string;
  /** What is wrong, in a sentence. */
  readonly fault: string;
  /** The number of the trap in docs/internals/test-coverage.md, where it is one. */
  readonly trap?: number;
  /** The file, from the root. */
  readonly file: string;
  /** The kinds of faults that it is tried under; what the seeds draw unless given. */
  readonly kinds?: readonly FaultKind[];
  /** Which simulator it is tried under; that of whole clusters unless given. */
  readonly simulator?: Simulator;
  /** Whether whole clusters have a witness; none has unless given. */
  readonly witness?: boolean;
  /** What bare cores are tried with; what the seeds draw unless given. */
  readonly cores?: CorePlanOverrides;
  /** Multiplies the number of seeds, for a fault that only few seeds expose. The default is 1. */
  readonly seedFactor?: number;
  /** A text that the file holds exactly once. */
  readonly find: string;
  /** What stands there instead. */
  readonly replace: string;
  /** What is changed with it: an assertion that would only say the same line again, for one. */
  readonly also?: readonly Pick<Mutation, "file" | "find" | "replace">[];
}

/** The changes of a mutation, each to one text. */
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
        `${mutation.file}, want once; change it with the code`,
    );
  }
  return parts.join(mutation.replace);
}
