/**
 * Fires the timers that are still pending at the end of a recording. The old code has scheduled
 * them, but the new code will run them.
 *
 * @module
 */
import { REHEARSAL_TIMERS_MAX } from "../../base/limits.ts";
import type { ApplyContext } from "../../core/state_machine/state_machine.ts";
import type { Replica } from "./machine_code.ts";

const HORIZON_MS = 2 * 366 * 86_400_000;

/**
 * Fires the pending timers, and returns the errors of those that fail. `last` is the last applied
 * entry.
 */
export function firePendingTimers(
  { machine, gate }: Replica,
  last: ApplyContext,
  { errorsMax }: { readonly errorsMax: number },
): string[] {
  const { store: { agenda, stamping }, activeVersion: { version } } = gate;
  if (agenda === null || stamping === null) return [];
  const errors: string[] = [];
  const { lastTimeMs } = stamping;
  const count = agenda.dueTimerCount(lastTimeMs + HORIZON_MS, REHEARSAL_TIMERS_MAX);
  // All timers fire at one date, as after an outage. Otherwise a recurring timer could use every turn.
  let delayMs = 1;
  while (agenda.dueTimerCount(lastTimeMs + delayMs, count) < count) delayMs *= 2;
  for (let index = last.index + 1; index <= last.index + count; index += 1) {
    const context = { index, term: last.term, logTimeMs: last.logTimeMs + delayMs, version };
    const stamp = { wallMs: lastTimeMs + delayMs, isAgreed: true, seed: `${index}` };
    const entry = stamping.stamp(agenda.timerCommand, { ...context, ...stamp });
    const error = "reason" in entry
      ? entry.reason
      : agenda.errorInResult(machine.apply(entry, context));
    if (error !== null) errors.push(error);
    if (errors.length >= errorsMax) break;
  }
  return errors;
}
