/**
 * The checks for common mistakes in a state machine and its trials, made before these do harm
 * elsewhere: an answer that is a text or a promise, a command that is no bytes.
 *
 * @module
 */
import { plainBytes } from "../../base/bytes.ts";
import { checkBytes, checkMethods, describeValue, invalid, isBytes } from "../../base/checks.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";

/** What every machine has. */
export const MACHINE_METHODS: readonly (keyof StateMachine)[] = [
  ...["apply", "query", "takeSnapshot", "restoreSnapshot"] as const,
];

/** The bytes of an answer, which may still be the machine's own. */
export function answerBytes(name: "apply" | "query", answer: unknown): Uint8Array {
  if (isBytes(answer)) return plainBytes(answer);
  throw new TypeError(
    `${name} returned ${describeValue(answer)}, but must return a Uint8Array ` +
      "synchronously",
  );
}

/**
 * Refuses what no machine can be tried with.
 *
 * @throws {InvalidRequestError} If an option cannot be meant.
 */
export function checkTrial(
  options: {
    readonly createMachine: () => StateMachine;
    readonly queries: readonly Uint8Array[];
  },
): void {
  checkMethods("the options", options, ["createMachine", "createCommand"]);
  checkMethods("the result of createMachine", options.createMachine(), MACHINE_METHODS);
  if (!Array.isArray(options.queries)) throw invalid("queries", options.queries, "an array");
  for (const query of options.queries) checkBytes("a query", query);
}
