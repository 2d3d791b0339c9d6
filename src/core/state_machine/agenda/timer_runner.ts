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
import { type AgendaHost, PROPOSAL_RETRY_MS } from "./agenda_host.ts";

export class TimerRunner {
  readonly #host: AgendaHost;
  #handle: TimerHandle | null = null;
  /** Only a timer before this date needs an earlier check than the one that is already planned. */
  #plannedMs = Infinity;
  #isClosed = false;

  constructor(host: AgendaHost) {
    this.#host = host;
  }

  /** Call this after entries were applied. */
  update(): void {
    if (this.#host.agenda.nextDueMs >= this.#plannedMs) return;
    this.#plannedMs = -Infinity;
    this.#clearTimer();
    this.#host.clock.defer(this.#check);
  }

  close(): void {
    this.#isClosed = true;
    this.#clearTimer();
  }

  readonly #check = (): void => {
    const { agenda, dateCheckMs } = this.#host;
    const dueMs = this.#plannedMs = agenda.nextDueMs;
    if (this.#isClosed || dueMs === Infinity) return;
    const dateMs = agenda.dateAt(this.#host.logTimeMs()) ?? -Infinity;
    if (dateMs < dueMs) return this.#checkAfter(Math.min(dueMs - dateMs, dateCheckMs));
    this.#plannedMs = -Infinity;
    const length = agenda.dueCount(dateMs, TIMER_COMMANDS_MAX);
    const proposals = Array.from({ length }, () => this.#host.propose(agenda.timerCommand));
    void Promise.all(proposals).then((applied) => {
      if (applied.includes(false)) this.#checkAfter(PROPOSAL_RETRY_MS);
      else this.#host.clock.defer(this.#check);
    });
  };

  #checkAfter(delayMs: number): void {
    if (!this.#isClosed) this.#handle = this.#host.clock.setTimer(this.#check, delayMs);
  }

  #clearTimer(): void {
    if (this.#handle !== null) this.#host.clock.clearTimer(this.#handle);
    this.#handle = null;
  }
}
