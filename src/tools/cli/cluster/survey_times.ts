/**
 * The timeouts for a survey, which requests the status of every member.
 *
 * @module
 */
import type { StatusOfAllOptions } from "../../../client/raft_client.ts";
import type { CommandContext } from "../command.ts";

/**
 * How long to wait for an unresponsive member if other members have responded and `--timeout` was
 * not specified. A dead member must not delay the output for the others.
 */
export const PATIENCE_MS = 1_500;

/**
 * Returns the timeouts for a single survey. An explicit `--timeout` gives every member the full
 * time.
 */
export function surveyTimes(context: CommandContext): StatusOfAllOptions {
  const timeoutMs = context.remainingMs();
  const timeout = context.resolved.find(({ field }) => field.flag === "timeout");
  const isGiven = timeout !== undefined && timeout.source !== "default";
  return isGiven ? { timeoutMs } : { timeoutMs, patienceMs: PATIENCE_MS };
}

/**
 * Returns the timeouts for a survey in a polling loop. The wait for each member is always short,
 * because the next poll tries again.
 */
export function lookTimes(context: CommandContext): StatusOfAllOptions {
  return { timeoutMs: context.remainingMs(), patienceMs: PATIENCE_MS };
}

/**
 * Returns the timeouts for a survey that repeats without an overall deadline. Each survey gets the
 * full `--timeout`.
 */
export function repeatTimes({ globals }: CommandContext): StatusOfAllOptions {
  return { timeoutMs: globals.timeoutMs, patienceMs: PATIENCE_MS };
}
