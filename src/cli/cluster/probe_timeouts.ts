/**
 * The timeouts for a survey, which requests the status of every member.
 *
 * @module
 */
import { STATUS_WAIT_MS } from "../../client/health/check_health.ts";
import type { StatusOfAllOptions } from "../../client/raft_client.ts";
import type { CommandContext } from "../command.ts";

/**
 * Returns the timeouts for a single survey. An explicit `--timeout` gives every member the full
 * time.
 */
export function probeTimeouts(context: CommandContext): StatusOfAllOptions {
  const timeoutMs = context.remainingMs();
  const timeout = context.resolvedGlobals.find(({ field }) => field.flag === "timeout");
  const isGiven = timeout !== undefined && timeout.source !== "default";
  return isGiven ? { timeoutMs } : { timeoutMs, patienceMs: STATUS_WAIT_MS };
}

/**
 * Returns the timeouts for a polling loop. The wait for each member is short, because the next poll
 * tries again.
 */
export function pollTimeouts(context: CommandContext): StatusOfAllOptions {
  return { timeoutMs: context.remainingMs(), patienceMs: STATUS_WAIT_MS };
}

/**
 * Returns the timeouts for surveys that repeat without an overall deadline. Each one gets the full
 * `--timeout`.
 */
export function repeatTimeouts({ globals }: CommandContext): StatusOfAllOptions {
  return { timeoutMs: globals.timeoutMs, patienceMs: STATUS_WAIT_MS };
}
