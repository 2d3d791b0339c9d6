/**
 * Early checks for common mistakes in a user's state machine and simulation options, which would
 * otherwise cause confusing failures elsewhere.
 */
import { plainBytes } from "../../base/bytes.ts";
import {
  checkBytes,
  checkMethods,
  describeValue,
  invalidArgument,
  isBytes,
} from "../../base/checks.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";

export const MACHINE_METHODS: readonly (keyof StateMachine)[] = [
  ...["apply", "query", "takeSnapshot", "restoreSnapshot"] as const,
];

/**
 * Returns a state machine's result, and throws unless it is a `Uint8Array`. It does not copy the
 * bytes, so the state machine may still modify them.
 */
export function resultBytes(name: "apply" | "query", result: unknown): Uint8Array {
  if (isBytes(result)) return plainBytes(result);
  throw new TypeError(
    `${name} returned ${describeValue(result)}, but must return a Uint8Array synchronously`,
  );
}

/** Validates the options of a state machine test. */
export function checkMachineTest(
  options: {
    readonly createMachine: () => StateMachine;
    readonly queries: readonly Uint8Array[];
  },
): void {
  checkMethods("the options", options, ["createMachine", "createCommand"]);
  checkMethods("the result of createMachine", options.createMachine(), MACHINE_METHODS);
  if (!Array.isArray(options.queries)) {
    throw invalidArgument("queries", options.queries, "an array");
  }
  for (const query of options.queries) checkBytes("a query", query);
}
