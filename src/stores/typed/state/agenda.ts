/**
 * The pending timers and effects of a typed state machine. They are replicated, hashed and stored
 * in snapshots, like the application's state.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { DeadlineQueue, type QueuedDeadline } from "../../../base/collections/deadline_queue.ts";
import type { PendingEffect } from "../../../core/state_machine/machine_agenda.ts";
import { foreignSnapshotError } from "./state_snapshot.ts";
import { hashPrimitive } from "./value_hash.ts";

/** It holds the input before validation, because a later version's schema may have to read it. */
export interface StoredRequest {
  readonly name: string;
  /** JSON in the encoding of values.ts. */
  readonly input: string;
  /** The date of the request. The schema sees it, so "must be in the future" holds later too. */
  readonly timeMs: number;
}

export interface Timer extends StoredRequest {
  readonly key: string;
  readonly deadlineMs: number;
}

export interface Effect extends StoredRequest, PendingEffect {
  /** Gives the schema the same random values in every attempt. */
  readonly seed: string;
}

interface QueuedTimer extends Timer, QueuedDeadline {
  /** Orders timers with the same deadline. It follows the order of `#timers`. */
  readonly sequence: number;
}

/** Null removes the timer with that key, or the effect with that id. */
export interface AgendaChanges {
  timers?: Map<string, Timer | null>;
  effects?: Map<string, Effect | null>;
}

type AgendaItemFields = [
  id: string,
  name: string,
  input: string,
  timeMs: number,
  last: number | string,
];
const FIELD_COUNT = 5;

function toFieldTuple(item: Timer | Effect): AgendaItemFields {
  const { name, input, timeMs } = item;
  return "key" in item
    ? [item.key, name, input, timeMs, item.deadlineMs]
    : [item.id, name, input, timeMs, item.seed];
}

/** Adding this to a deadline moves it beyond every date, and keeps the order of timers. */
const BLOCKED_MS = 9e15;

/** Returns the timer in the form in which it waits for the next version. */
export function asBlockedTimer(timer: Timer): Timer {
  return { ...timer, deadlineMs: Math.max(0, timer.deadlineMs) + BLOCKED_MS };
}

function newTimerQueue(): DeadlineQueue<QueuedTimer> {
  return new DeadlineQueue((a, b) => a.sequence < b.sequence);
}

export class Agenda {
  onEffect: ((effect: PendingEffect) => void) | null = null;
  /**
   * The last version whose migration replaced or removed data, or 0. A handler that was replaced by
   * then must not run, because it may misread the state.
   */
  reshapedIn = 0;
  readonly #blockedTimers = new Set<Timer>();
  readonly #timers = new Map<string, QueuedTimer>();
  readonly #effects = new Map<string, Effect>();
  #timerQueue = newTimerQueue();
  #nextTimerSequence = 0;

  get timers(): ReadonlyMap<string, Timer> {
    return this.#timers;
  }

  get effects(): ReadonlyMap<string, Effect> {
    return this.#effects;
  }

  get firstTimer(): Timer | undefined {
    const timer = this.#timerQueue.first();
    return timer && this.#blockedTimers.has(timer) ? undefined : timer;
  }

  /** The overdue timers whose input no usable definition accepts. */
  get blockedTimers(): ReadonlySet<Timer> {
    return this.#blockedTimers;
  }

  unblockTimers(): void {
    for (const timer of [...this.#blockedTimers]) {
      this.#setTimer(timer.key, { ...timer, deadlineMs: timer.deadlineMs - BLOCKED_MS });
    }
  }

  dueCount(dateMs: number, max: number): number {
    return this.#timerQueue.countDue(dateMs, max);
  }

  /** Applies the changes, and adds them to the hash of all writes. */
  commit({ timers, effects }: AgendaChanges, writes: { hash: number } | null): void {
    if (timers === undefined && effects === undefined) return;
    timers?.forEach((timer, key) => this.#setTimer(key, timer));
    effects?.forEach((effect, id) => this.#setEffect(id, effect));
    if (writes === null) return;
    for (const [id, item] of [...timers ?? [], ...effects ?? []]) {
      for (const field of item === null ? [id] : toFieldTuple(item)) {
        writes.hash = hashPrimitive(writes.hash, field);
      }
    }
  }

  /** Returns the fields of all timers and effects in one flat list, for a snapshot. */
  toSnapshotFields(): unknown[] {
    const fields = new Array(FIELD_COUNT * (this.#timers.size + this.#effects.size));
    let at = 0;
    const add = (item: Timer | Effect): void => {
      for (const field of toFieldTuple(item)) fields[at++] = field;
    };
    this.#timers.forEach(add);
    this.#effects.forEach(add);
    return fields;
  }

  restore(fields: readonly unknown[]): void {
    this.#timers.clear();
    this.#blockedTimers.clear();
    this.#effects.clear();
    this.#timerQueue = newTimerQueue();
    for (let at = 0; at < fields.length; at += FIELD_COUNT) {
      const [id, name, input, timeMs, last] = fields.slice(
        at,
        at + FIELD_COUNT,
      ) as AgendaItemFields;
      const hasTexts = [id, name, input].every((field) => typeof field === "string");
      if (!hasTexts || !Number.isFinite(timeMs)) throw foreignSnapshotError();
      if (typeof last === "string") this.#setEffect(id, { id, name, input, timeMs, seed: last });
      else if (!Number.isFinite(last)) throw foreignSnapshotError();
      else this.#setTimer(id, { key: id, name, input, timeMs, deadlineMs: last });
    }
  }

  #setTimer(key: string, timer: Timer | null): void {
    const replaced = this.#timers.get(key);
    if (replaced !== undefined) {
      this.#timerQueue.remove(replaced);
      this.#blockedTimers.delete(replaced);
    }
    this.#timers.delete(key);
    const { count } = this.#timerQueue;
    assert(count === this.#timers.size, "{} of {} timers are queued", count, this.#timers.size);
    if (timer === null) return;
    const { name, input, timeMs, deadlineMs } = timer;
    const [sequence, heapDeadlineMs] = [this.#nextTimerSequence++, deadlineMs];
    const queued = {
      key,
      name,
      input,
      timeMs,
      deadlineMs,
      sequence,
      heapDeadlineMs,
      queuePlace: -1,
    };
    this.#timers.set(key, queued);
    this.#timerQueue.add(queued);
    if (deadlineMs >= BLOCKED_MS) this.#blockedTimers.add(queued);
  }

  #setEffect(id: string, effect: Effect | null): void {
    if (effect === null) return void this.#effects.delete(id);
    this.#effects.set(id, effect);
    this.onEffect?.(effect);
  }
}
