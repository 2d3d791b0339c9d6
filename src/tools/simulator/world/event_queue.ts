/**
 * The event queue of a simulation. Events run in order of virtual time, and then in insertion
 * order. Most events are due immediately, so these bypass the heap and go into a plain list.
 */
import { assert } from "../../../base/assert.ts";
import { ceilToTimeStep } from "./latency.ts";

/** The process that an event belongs to. It blocks its events while it is crashed or paused. */
export interface EventOwner {
  /** The number that identifies the owner in the trace. */
  readonly number: number;
  /** Returns true if the due event may run. Otherwise the owner may keep it and run it later. */
  admit(event: ScheduledEvent): boolean;
}

/** A callback that is scheduled for a point in virtual time. */
export interface ScheduledEvent {
  /** The virtual time at which the event is due, in milliseconds. */
  timeMs: number;
  /** The insertion order, which breaks ties between events with the same time. */
  sequence: number;
  /** The function to call, or null after the event was canceled or has run. */
  callback: (() => void) | null;
  /** The process that owns the event, or null if the event belongs to the simulation itself. */
  readonly owner: EventOwner | null;
}

export class EventQueue {
  #nowMs = 0;
  #sequence = 0;
  readonly #heap: ScheduledEvent[] = [];
  #immediateEvents: ScheduledEvent[] = [];
  #immediateHead = 0;

  get nowMs(): number {
    return this.#nowMs;
  }

  /** The sequence number of the next event. It changes whenever an event is added. */
  get sequence(): number {
    return this.#sequence;
  }

  /** Includes canceled events. */
  get length(): number {
    return this.#heap.length + this.#immediateEvents.length - this.#immediateHead;
  }

  add(event: { callback: () => void; delayMs: number; owner: EventOwner | null }): ScheduledEvent {
    const delayMs = event.delayMs > 0 ? ceilToTimeStep(event.delayMs) : 0;
    assert(delayMs < Number.MAX_SAFE_INTEGER, () => `delayMs ${event.delayMs} is too large`);
    const added: ScheduledEvent = {
      timeMs: this.#nowMs + delayMs,
      sequence: this.#sequence,
      callback: event.callback,
      owner: event.owner,
    };
    this.#insert(added);
    return added;
  }

  /** Requeues an event that was taken earlier, to run at the current time. */
  addAgain(event: ScheduledEvent): void {
    assert(event.timeMs <= this.#nowMs, () => `the event at ${event.timeMs} ms is not due yet`);
    event.timeMs = this.#nowMs;
    event.sequence = this.#sequence;
    this.#insert(event);
  }

  /**
   * Removes the next event and advances the time to it. Returns null if none is due by `untilMs`.
   */
  take(untilMs: number): ScheduledEvent | null {
    for (;;) {
      const event = this.#peekNext();
      if (event === null || event.timeMs > untilMs) return null;
      this.#remove(event);
      if (event.callback === null) continue;
      assert(event.timeMs >= this.#nowMs, () => `event of ${event.timeMs} ms is in the past`);
      this.#nowMs = event.timeMs;
      return event;
    }
  }

  /** No pending event may be due before `timeMs`. */
  advance(timeMs: number): void {
    assert(timeMs >= this.#nowMs, () => `time ${timeMs} ms is before ${this.#nowMs} ms`);
    assert(
      (this.#peekNext()?.timeMs ?? timeMs) >= timeMs,
      "advancing the time would skip an event",
    );
    this.#nowMs = timeMs;
  }

  #insert(event: ScheduledEvent): void {
    this.#sequence++;
    if (event.timeMs === this.#nowMs) this.#immediateEvents.push(event);
    else this.#siftUp(event);
  }

  #peekNext(): ScheduledEvent | null {
    const first = this.#immediateEvents[this.#immediateHead];
    const top = this.#heap[0];
    if (first === undefined) return top ?? null;
    if (top === undefined) return first;
    return runsBefore(top, first) ? top : first;
  }

  #remove(event: ScheduledEvent): void {
    if (event !== this.#immediateEvents[this.#immediateHead]) return this.#siftDown();
    this.#immediateHead++;
    if (this.#immediateHead === this.#immediateEvents.length) {
      this.#immediateEvents = [];
      this.#immediateHead = 0;
    }
  }

  #siftUp(event: ScheduledEvent): void {
    const heap = this.#heap;
    let position = heap.length;
    heap.push(event);
    while (position > 0) {
      const parent = (position - 1) >> 1;
      const above = heap[parent] as ScheduledEvent;
      if (!runsBefore(event, above)) break;
      heap[position] = above;
      position = parent;
    }
    heap[position] = event;
  }

  /** Removes the top of the heap. */
  #siftDown(): void {
    const heap = this.#heap;
    const moved = heap.pop() as ScheduledEvent;
    const count = heap.length;
    if (count === 0) return;
    let position = 0;
    for (;;) {
      let child = 2 * position + 1;
      if (child >= count) break;
      let least = heap[child] as ScheduledEvent;
      const right = heap[child + 1];
      if (right !== undefined && runsBefore(right, least)) {
        child++;
        least = right;
      }
      if (!runsBefore(least, moved)) break;
      heap[position] = least;
      position = child;
    }
    heap[position] = moved;
  }
}

function runsBefore(one: ScheduledEvent, other: ScheduledEvent): boolean {
  if (one.timeMs !== other.timeMs) return one.timeMs < other.timeMs;
  return one.sequence < other.sequence;
}
