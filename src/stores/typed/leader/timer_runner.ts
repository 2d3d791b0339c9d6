/**
 * Proposes one command for each due timer, during one term of a leader.
 *
 * The command names no timer. Every node removes and runs its first timer, if that is due at the
 * date in the entry. A repeated or premature command therefore cannot fire a timer twice, early or
 * out of order.
 *
 * @module
 */
import { TIMER_COMMANDS_MAX } from "../../../base/limits.ts";
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Note } from "../../../base/note_codes.ts";
import { type AgendaHost, PROPOSAL_RETRY_MS } from "./agenda_host.ts";

/** Health warns after the first timer has been this late for this long. */
const OVERDUE_MS = 10_000;

export class TimerRunner {
  readonly #host: AgendaHost;
  #checkTimer: TimerHandle | null = null;
  /** Only a timer before this date needs an earlier check than the one that is already planned. */
  #plannedCheckMs = Infinity;
  /** Since when the first timer has been late at every check, on the monotonic clock. */
  #lateSinceMs = Infinity;
  #isClosed = false;

  constructor(host: AgendaHost) {
    this.#host = host;
  }

  get notes(): Note[] {
    const { agenda, clock } = this.#host;
    if (clock.nowMs() - this.#lateSinceMs < OVERDUE_MS) return [];
    const lateMs = (agenda.dateAt(this.#host.logTimeMs()) ?? -Infinity) - agenda.nextDueMs;
    if (lateMs < OVERDUE_MS) return [];
    const message = `Timers are overdue: the next one was due ${Math.round(lateMs / 1000)} s ago`;
    return [{ code: "timer_overdue", message }];
  }

  /** Call this after entries were applied. */
  update(): void {
    if (this.#host.agenda.nextDueMs >= this.#plannedCheckMs) return;
    this.#plannedCheckMs = -Infinity;
    this.#clearTimer();
    this.#host.clock.defer(this.#checkDueTimers);
  }

  close(): void {
    this.#isClosed = true;
    this.#clearTimer();
  }

  readonly #checkDueTimers = (): void => {
    const { agenda, dateCheckMs } = this.#host;
    const dueMs = this.#plannedCheckMs = agenda.nextDueMs;
    const lateSinceMs = this.#lateSinceMs;
    this.#lateSinceMs = Infinity;
    if (this.#isClosed || dueMs === Infinity) return;
    const dateMs = agenda.dateAt(this.#host.logTimeMs()) ?? -Infinity;
    if (dateMs < dueMs) return this.#checkAfter(Math.min(dueMs - dateMs, dateCheckMs));
    if (dateMs - dueMs >= OVERDUE_MS) {
      this.#lateSinceMs = Math.min(lateSinceMs, this.#host.clock.nowMs());
    }
    this.#plannedCheckMs = -Infinity;
    const length = agenda.dueTimerCount(dateMs, TIMER_COMMANDS_MAX);
    const proposals = Array.from({ length }, () => this.#host.propose(agenda.timerCommand));
    void Promise.all(proposals).then((applied) => {
      if (applied.includes(false)) this.#checkAfter(PROPOSAL_RETRY_MS);
      else this.#host.clock.defer(this.#checkDueTimers);
    });
  };

  #checkAfter(delayMs: number): void {
    if (!this.#isClosed) {
      this.#checkTimer = this.#host.clock.setTimer(this.#checkDueTimers, delayMs);
    }
  }

  #clearTimer(): void {
    if (this.#checkTimer !== null) this.#host.clock.clearTimer(this.#checkTimer);
    this.#checkTimer = null;
  }
}
