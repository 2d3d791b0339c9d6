/**
 * Log time, LogCabin's cluster clock: the time of the last entry, plus the time that the leader's
 * monotonic clock measured since its election. It stands still between leaders and never jumps with
 * a wall clock, so that what expires by it expires the same way on every replica.
 *
 * Nothing expires but at apply, by the log time of an entry. So a key or a session is there until
 * the first entry behind its deadline is applied: never gone too early on any replica, and gone
 * late by the time that this takes. A leader sees to it with ticks, entries that only say that time
 * has passed: at most about {@linkcode TICK_INTERVAL_MS_MIN} and a commit while there is a leader.
 * (To hide at reads what is due would take the clock of a leader that may be none any more, and
 * give two answers to what is there.)
 *
 * A new leader knows no more of the time than the last entry says, so what the old one counted
 * since then is forgotten, and everything lives that much longer. While something has a deadline, a
 * tick therefore follows the last entry after a tenth of the time that is left, or of the time that
 * this node has led if that is less, at least a second and at most a minute. The second rule is for
 * leaders that do not last: one a minute would otherwise let a key of an hour live for ever.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { Input } from "../consensus/input.ts";
import { StateMachineError } from "../../base/errors.ts";
import {
  TICK_INTERVAL_MS_MIN,
  TIME_FORGOTTEN_MS_MAX,
  TIME_FORGOTTEN_MS_MIN,
  TIME_FORGOTTEN_SHARE,
} from "../../base/limits.ts";
import type { Clock, TimerHandle } from "../../base/runtime/runtime.ts";
import type { CommandGate } from "../state_machine/exactly_once/command_gate.ts";
import { recordBytes } from "../storage/log/record.ts";
import { EntryKind, type LogTimeMs } from "../../base/types.ts";
import type { Facts, Inbox } from "./inbox.ts";

/** The clock of one node's log. */
export class LogTime {
  readonly #clock: Clock;
  /** The log time of the last entry of this node's log. */
  #lastEntryMs: LogTimeMs;
  /** The monotonic time when this node was elected, or null where it does not lead. */
  #electedAtMs: number | null = null;
  #atElectionMs: LogTimeMs = 0;

  /** Starts from the log time of the last entry, 0 for an empty log. */
  constructor(clock: Clock, lastEntryMs: LogTimeMs) {
    this.#clock = clock;
    this.#lastEntryMs = lastEntryMs;
  }

  /** The log time now, in whole milliseconds from 1 on. A leader's runs, a follower's stands. */
  now(): LogTimeMs {
    if (this.#electedAtMs === null) return Math.max(1, this.#lastEntryMs);
    const sinceElectionMs = Math.floor(this.#clock.nowMs() - this.#electedAtMs);
    return Math.max(1, this.#lastEntryMs, this.#atElectionMs + sinceElectionMs);
  }

  /** The log time of the last entry: all that a new leader would know of it. */
  get lastEntryMs(): LogTimeMs {
    return this.#lastEntryMs;
  }

  /** The log time at which this node was elected last. */
  get atElectionMs(): LogTimeMs {
    return this.#atElectionMs;
  }

  /** Notes the time of an entry that was appended, here or by a leader elsewhere. */
  appended(timestampMs: LogTimeMs): void {
    this.#lastEntryMs = timestampMs;
  }

  /** Starts to run, from the last entry on. */
  elected(): void {
    assert(this.#electedAtMs === null, "elected twice");
    this.#atElectionMs = this.#lastEntryMs;
    this.#electedAtMs = this.#clock.nowMs();
  }

  /** Stands still. */
  steppedDown(): void {
    this.#electedAtMs = null;
  }
}

/** An entry that says that time has passed; nobody waits for it. */
const TICK: Input = {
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

/** The timer of one node. */
export class TickTimer {
  readonly #options: TickTimerOptions;
  readonly #driver: Inbox & Facts;
  readonly #logTime: LogTime;
  #handle: TimerHandle | null = null;
  /** When the timer of the runtime fires. */
  #firesAtMs = Infinity;
  #lastTickMs = -Infinity;
  #closed = false;

  /** Creates a timer that waits for {@linkcode TickTimer.update}. */
  constructor(options: TickTimerOptions, driver: Inbox & Facts, logTime: LogTime) {
    this.#options = options;
    this.#driver = driver;
    this.#logTime = logTime;
  }

  /** Looks again when a tick is due: entries were applied, or leadership changed. */
  update(): void {
    if (this.#closed || !this.#driver.isLeader) return;
    const deadlineMs = this.#nextDeadlineMs();
    if (deadlineMs === null) return;
    const clock = this.#options.clock;
    const nowMs = clock.nowMs();
    const dueMs = nowMs + Math.max(0, this.#tickDueMs(deadlineMs) - this.#logTime.now());
    const atMs = Math.max(dueMs, this.#lastTickMs + TICK_INTERVAL_MS_MIN);
    // A timer that fires too early looks again: cheaper than cancelling it after every entry.
    if (this.#handle !== null && this.#firesAtMs <= atMs) return;
    if (this.#handle !== null) clock.clearTimer(this.#handle);
    this.#firesAtMs = atMs;
    this.#handle = clock.setTimer(() => this.#fire(), atMs - nowMs);
  }

  /** A tick was applied: where it left something that was due, the next one follows at once. */
  ticked(logTimeMs: LogTimeMs): void {
    const deadlineMs = this.#nextDeadlineMs();
    if (deadlineMs !== null && deadlineMs <= logTimeMs) this.#lastTickMs = -Infinity;
  }

  /** Appends nothing more. */
  close(): void {
    this.#closed = true;
    if (this.#handle !== null) this.#options.clock.clearTimer(this.#handle);
    this.#handle = null;
  }

  /** The log time of the next tick, where no other entry comes before it. */
  #tickDueMs(deadlineMs: LogTimeMs): LogTimeMs {
    const { lastEntryMs, atElectionMs } = this.#logTime;
    const shorterMs = Math.min(deadlineMs - lastEntryMs, lastEntryMs - atElectionMs);
    const intervalMs = Math.min(
      Math.max(shorterMs * TIME_FORGOTTEN_SHARE, TIME_FORGOTTEN_MS_MIN),
      TIME_FORGOTTEN_MS_MAX,
    );
    return Math.min(deadlineMs, lastEntryMs + Math.floor(intervalMs));
  }

  #fire(): void {
    this.#handle = null;
    if (!this.#driver.isLeader) return;
    const deadlineMs = this.#nextDeadlineMs();
    if (deadlineMs !== null && this.#tickDueMs(deadlineMs) <= this.#logTime.now()) {
      this.#lastTickMs = this.#options.clock.nowMs();
      this.#driver.push(TICK);
    }
    this.update();
  }

  /** The log time at which the next thing is due in the state as it is applied here. */
  #nextDeadlineMs(): LogTimeMs | null {
    try {
      return this.#options.gate.nextDeadlineMs();
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      this.#driver.fail(new StateMachineError(this.#driver.appliedIndex, reason, { cause: error }));
      return null;
    }
  }
}
