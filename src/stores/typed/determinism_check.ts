/**
 * Reveals a handler that is not deterministic, by running it twice on the same state. Such a handler
 * works on a single node, but would stop a cluster. Development servers and tests use this check.
 *
 * The first run is a _trial_, whose changes are discarded. The second run commits its changes only
 * if they equal those of the trial. Both runs are in one process, so the check cannot detect a value
 * that differs only between processes, such as an environment variable.
 *
 * @module
 */
import { orElse } from "../../base/or_else.ts";
import { decodeUtf8OrEmpty, messageOf } from "./messages.ts";
import type { AgendaChanges } from "./state/agenda.ts";

/** What a handler has produced, before anything is committed. */
export interface HandlerOutput extends AgendaChanges {
  /** The encoded result. A migration has none. */
  readonly result: unknown;
  readonly writeHash: number | undefined;
}

/** Throws to discard the output. */
export type OutputReview = (output: HandlerOutput) => void;

/** The caller receives a `HandlerError` with this `handlerCode`. */
const HANDLER_CODE = "not_deterministic";

/** The message omits the values, so that a replay produces the same result. */
export class NotDeterministicError extends Error {
  readonly code = HANDLER_CODE;

  constructor(name: string, difference: string) {
    super(
      `The handler "${name}" is not deterministic: two runs on the same state produced different ` +
        `${difference}. Its changes were discarded, because it would stop a cluster. Use only the ` +
        "state, the input, the context, Date, Math.random and crypto.randomUUID. Look for a " +
        "variable outside the state, performance.now, or a library that generates ids",
    );
  }
}

/** Each key names a part of the output in the error message. */
type OutputSummary = Readonly<Record<string, unknown>>;

function summarizeOutput({ result, writeHash, timers, effects }: HandlerOutput): OutputSummary {
  return {
    "results": result instanceof Uint8Array ? decodeUtf8OrEmpty(result) : null,
    "changes to the state": writeHash,
    "timers or effects": JSON.stringify([[...timers ?? []], [...effects ?? []]]),
  };
}

function summarizeError(thrown: unknown): OutputSummary {
  return { "results": `threw ${orElse(() => messageOf(thrown), "")}` };
}

/**
 * Returns the result of the second call of `run`, which must pass its output to `review` before it
 * commits.
 *
 * @throws {NotDeterministicError} If the runs differ. Nothing is committed in that case.
 */
export function runTwice<Result>(
  name: string,
  run: (review: OutputReview, isTrial: boolean) => Result,
): Result {
  let trial: OutputSummary | undefined;
  try {
    run((output) => {
      trial = summarizeOutput(output);
      throw new Error("The trial commits nothing");
    }, true);
  } catch (thrown) {
    trial ??= summarizeError(thrown);
  }
  let isCompared = false;
  const compare = (summary: OutputSummary): void => {
    isCompared = true;
    const difference = Object.keys(summary).find((part) => summary[part] !== trial![part]);
    if (difference !== undefined) throw new NotDeterministicError(name, difference);
  };
  try {
    return run((output) => compare(summarizeOutput(output)), false);
  } catch (thrown) {
    if (!isCompared) compare(summarizeError(thrown));
    throw thrown;
  }
}

const CONSOLE_METHODS = ["log", "info", "warn", "error", "debug", "dir", "table", "trace"] as const;

/** The original methods of the console. Null unless they are replaced. */
let mutedMethods: object | null = null;

/** Ends a call of `withoutConsole`, also if that call was interrupted. */
export function unmuteConsole(): void {
  Object.assign(console, mutedMethods);
  mutedMethods = null;
}

/** Calls `work` for a trial, so that the developer sees each printed line only once. */
export function withoutConsole<Result>(work: () => Result): Result {
  if (mutedMethods !== null) return work();
  mutedMethods = Object.fromEntries(CONSOLE_METHODS.map((name) => [name, console[name]]));
  try {
    for (const name of CONSOLE_METHODS) console[name] = () => {};
    return work();
  } finally {
    unmuteConsole();
  }
}
