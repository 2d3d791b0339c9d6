/**
 * The timeouts for asking every member for its status.
 *
 * @module
 */
import type { StatusOfAllOptions } from "../../../client/raft_client.ts";
import type { CommandContext } from "../command.ts";

/**
 * How long a silent member is waited for where others answer and nobody said `--timeout`, in
 * milliseconds: one that is dead must not hold up the picture of the rest.
 */
export const PATIENCE_MS = 1_500;

/** The time for one question to every member. */
export function surveyTimes(context: CommandContext): StatusOfAllOptions {
  const timeoutMs = context.remainingMs();
  const timeout = context.resolved.find(({ field }) => field.flag === "timeout");
  const isGiven = timeout !== undefined && timeout.source !== "default";
  return isGiven ? { timeoutMs } : { timeoutMs, patienceMs: PATIENCE_MS };
}

/** The same for a question that is asked again and again: who is silent now may answer then. */
export function lookTimes(context: CommandContext): StatusOfAllOptions {
  return { timeoutMs: context.remainingMs(), patienceMs: PATIENCE_MS };
}

/** The same where there is no end: each look has the time of a command. */
export function repeatTimes({ globals }: CommandContext): StatusOfAllOptions {
  return { timeoutMs: globals.timeoutMs, patienceMs: PATIENCE_MS };
}
