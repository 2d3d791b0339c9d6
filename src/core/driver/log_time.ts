/**
 * Log time is the cluster's own clock, as in LogCabin. It is the timestamp of the last entry before
 * the election, plus the time since the election on the leader's monotonic clock. It stops while
 * there is no leader, and changes of the wall clock do not affect it. Keys and sessions therefore
 * expire identically on every replica.
 *
 * Expiry happens only when an entry is applied, based on that entry's log time. A key or session
 * exists until the first entry after its deadline is applied, so it never expires early but may
 * expire late. To bound the delay, the leader appends _ticks_: empty entries that only advance log
 * time. While there is a leader, the delay is at most about {@linkcode TICK_INTERVAL_MS_MIN} plus
 * one commit. Reads do not hide overdue keys. That would rely on the clock of a leader that may
 * already be deposed, and two reads could disagree on whether a key exists.
 *
 * A new leader knows only the timestamp of the last entry. The time that the old leader counted
 * after that entry is lost, which extends every TTL by the same amount. To limit the loss, the
 * leader appends ticks whenever a deadline exists. The interval after the last entry is a tenth of
 * the shorter of two durations, clamped to between one second and one minute:
 *
 * - The time until the next deadline.
 * - The time since this leader was elected. Without this rule, a key with a TTL of one hour would
 *   never expire if the leader changed every minute.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { Input } from "../consensus/input.ts";
import { errorMessage, StateMachineError } from "../../base/errors.ts";
import {
  TICK_INTERVAL_MS_MIN,
  TIME_LOSS_MS_MAX,
  TIME_LOSS_MS_MIN,
  TIME_LOSS_SHARE,
} from "../../base/limits.ts";
import type { Clock, TimerHandle } from "../../base/runtime/runtime.ts";
import type { CommandGate } from "../state_machine/exactly_once/command_gate.ts";
import { recordBytes } from "../storage/log/record.ts";
import { EntryKind, type LogTimeMs } from "../../base/types.ts";
import type { DriverView, Inbox } from "./inbox.ts";

export class LogTime {
  readonly #clock: Clock;
  #lastEntryMs: LogTimeMs;
  /** Monotonic time. Null if this node is not the leader. */
  #electedAtMs: number | null = null;
  #logTimeAtElectionMs: LogTimeMs = 0;

  /** `lastEntryMs` is 0 if the log is empty. */
  constructor(clock: Clock, lastEntryMs: LogTimeMs) {
    this.#clock = clock;
    this.#lastEntryMs = lastEntryMs;
  }

  /** Returns whole milliseconds, at least 1. On a follower, this is the time of the last entry. */
  now(): LogTimeMs {
    if (this.#electedAtMs === null) return Math.max(1, this.#lastEntryMs);
    const sinceElectionMs = Math.floor(this.#clock.nowMs() - this.#electedAtMs);
    return Math.max(1, this.#lastEntryMs, this.#logTimeAtElectionMs + sinceElectionMs);
  }

  /** A new leader would continue from this value. */
  get lastEntryMs(): LogTimeMs {
    return this.#lastEntryMs;
  }

  get atElectionMs(): LogTimeMs {
    return this.#logTimeAtElectionMs;
  }

  /** Called for every appended entry, including those from another leader. */
  onAppended(timestampMs: LogTimeMs): void {
    this.#lastEntryMs = timestampMs;
  }

  onElected(): void {
    assert(this.#electedAtMs === null, "the node was elected while it was already the leader");
    this.#logTimeAtElectionMs = this.#lastEntryMs;
    this.#electedAtMs = this.#clock.nowMs();
  }

  onSteppedDown(): void {
    this.#electedAtMs = null;
  }
}

/** The input with which `TickTimer` advances the log time. A hash entry has the same kind. */
export const TICK: Input = {
  type: "propose",
  kind: EntryKind.tick,
  count: 1,
  bytes: recordBytes(0),
  source: null,
};

interface TickTimerOptions {
  readonly clock: Clock;
  readonly gate: Pick<CommandGate, "nextDeadlineMs">;
}

export class TickTimer {
  readonly #options: TickTimerOptions;
  readonly #driver: Inbox & DriverView;
  readonly #logTime: LogTime;
  #timerHandle: TimerHandle | null = null;
  /** The monotonic time at which the pending runtime timer fires. */
  #firesAtMs = Infinity;
  #lastTickMs = -Infinity;
  #closed = false;

  constructor(options: TickTimerOptions, driver: Inbox & DriverView, logTime: LogTime) {
    this.#options = options;
    this.#driver = driver;
    this.#logTime = logTime;
  }

  /** Reschedules the next tick. Call this after entries were applied or leadership changed. */
  reschedule(): void {
    if (this.#closed || !this.#driver.isLeader) return;
    const deadlineMs = this.#nextDeadlineMs();
    if (deadlineMs === null) return;
    const clock = this.#options.clock;
    const nowMs = clock.nowMs();
    const dueMs = nowMs + Math.max(0, this.#tickDueMs(deadlineMs) - this.#logTime.now());
    const atMs = Math.max(dueMs, this.#lastTickMs + TICK_INTERVAL_MS_MIN);
    // Keep a timer that would fire early, because it reschedules itself. That is cheaper than
    // cancelling it after every entry.
    if (this.#timerHandle !== null && this.#firesAtMs <= atMs) return;
    if (this.#timerHandle !== null) clock.clearTimer(this.#timerHandle);
    this.#firesAtMs = atMs;
    this.#timerHandle = clock.setTimer(() => this.#fire(), atMs - nowMs);
  }

  /** If overdue items remain after a tick, the next tick skips the minimum interval. */
  onTickApplied(logTimeMs: LogTimeMs): void {
    const deadlineMs = this.#nextDeadlineMs();
    if (deadlineMs !== null && deadlineMs <= logTimeMs) this.#lastTickMs = -Infinity;
  }

  close(): void {
    this.#closed = true;
    if (this.#timerHandle !== null) this.#options.clock.clearTimer(this.#timerHandle);
    this.#timerHandle = null;
  }

  /** Returns the log time at which the next tick is due, unless another entry is appended first. */
  #tickDueMs(deadlineMs: LogTimeMs): LogTimeMs {
    const { lastEntryMs, atElectionMs } = this.#logTime;
    const shorterMs = Math.min(deadlineMs - lastEntryMs, lastEntryMs - atElectionMs);
    const intervalMs = Math.min(
      Math.max(shorterMs * TIME_LOSS_SHARE, TIME_LOSS_MS_MIN),
      TIME_LOSS_MS_MAX,
    );
    return Math.min(deadlineMs, lastEntryMs + Math.floor(intervalMs));
  }

  #fire(): void {
    this.#timerHandle = null;
    if (!this.#driver.isLeader) return;
    const deadlineMs = this.#nextDeadlineMs();
    if (deadlineMs !== null && this.#tickDueMs(deadlineMs) <= this.#logTime.now()) {
      this.#lastTickMs = this.#options.clock.nowMs();
      this.#driver.push(TICK);
    }
    this.reschedule();
  }

  #nextDeadlineMs(): LogTimeMs | null {
    if (this.#driver.isRestoring) return null;
    try {
      return this.#options.gate.nextDeadlineMs();
    } catch (error) {
      const reason = errorMessage(error);
      this.#driver.fail(new StateMachineError(this.#driver.appliedIndex, reason, { cause: error }));
      return null;
    }
  }
}
