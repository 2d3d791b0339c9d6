/**
 * The event loop of a simulation. It runs events in the order of virtual time.
 *
 * All microtasks must run between two events, but JavaScript cannot report that the microtask queue
 * is empty. Yielding to the real event loop costs 4 to 8 µs, and its ordering is unspecified. So
 * after each event, the scheduler awaits `undefined` a fixed number of times (hops). The count
 * restarts whenever an event is scheduled. Microtask order is specified, so all engines agree.
 *
 * Each level of `return await` takes one hop, a returned promise takes three, and `Promise.all` or
 * an async generator takes one to four. A chain longer than {@linkcode QUIET_HOPS_DEFAULT} would
 * overlap with the next event. Tests detect this by comparing the trace with runs that use `settle`
 * or `drain`, which are exact.
 *
 * Do not use `.finally()` in simulated code. It takes four hops on two of the supported engines,
 * and two hops on the third.
 */
import { assert } from "../../../base/assert.ts";
import type { MicrotaskDrain } from "../../../base/runtime/runtime.ts";
import type { TraceHash } from "../trace_hash.ts";
import { EventQueue, type ScheduledEvent } from "./event_queue.ts";
import { SimulatedProcess } from "./simulated_process.ts";

const QUIET_HOPS_DEFAULT = 192;

/** More events than this at the same virtual time are treated as an infinite loop. */
const EVENTS_PER_INSTANT_MAX = 1_000_000;

/** Options for {@linkcode SimulatedScheduler}. */
export interface SimulatedSchedulerOptions {
  /** A hash to which every executed event is added. */
  readonly trace?: TraceHash;
  /**
   * How many times the scheduler yields to pending microtasks after each event. The count restarts
   * whenever a new event is scheduled. Use 0 for code without promises. Default: 192.
   */
  readonly quietHops?: number;
  /** Runs all pending microtasks at once. If set, it is used instead of `quietHops`. */
  readonly drain?: MicrotaskDrain | undefined;
  /**
   * Awaited after each event. Use it to yield to the real event loop, to verify that `quietHops` is
   * large enough.
   */
  readonly settle?: () => Promise<void>;
  /** Receives exceptions from event callbacks. By default, `run` rejects with them. */
  readonly onError?: (error: unknown, process: SimulatedProcess | null) => void;
}

/** The stop conditions for {@linkcode SimulatedScheduler.run}. */
export interface RunOptions {
  /** Runs all events up to this virtual time, and then advances the clock to it. */
  readonly untilMs?: number;
  /** Called after each event. Return true to stop. */
  readonly until?: () => boolean;
  /** The maximum number of events to run. */
  readonly eventsMax?: number;
}

/** The reason why {@linkcode SimulatedScheduler.run} returned. */
export type RunEnd = "idle" | "time" | "until" | "events";

/** Runs the events of all simulated processes, networks and disks on virtual time. */
export class SimulatedScheduler {
  readonly #queue = new EventQueue();
  readonly #options: SimulatedSchedulerOptions;
  readonly #microtaskHops: number;
  #processCount = 0;
  #eventCount = 0;
  #instantMs = 0;
  #eventsAtInstant = 0;
  #running = false;

  /** Creates a scheduler at time zero. */
  constructor(options: SimulatedSchedulerOptions = {}) {
    this.#options = options;
    this.#microtaskHops = options.quietHops ?? QUIET_HOPS_DEFAULT;
    assert(this.#microtaskHops >= 0, () => `quietHops ${this.#microtaskHops} is negative`);
  }

  /** Virtual milliseconds since the start of the run. */
  get nowMs(): number {
    return this.#queue.nowMs;
  }

  /** The number of events that have run. */
  get eventCount(): number {
    return this.#eventCount;
  }

  /** The number of pending events, including canceled ones. */
  get waitingCount(): number {
    return this.#queue.length;
  }

  /** Creates a running process with the next process id. */
  createProcess(name: string): SimulatedProcess {
    this.#processCount++;
    return new SimulatedProcess({ name, number: this.#processCount, queue: this.#queue });
  }

  /** Runs `callback` after `delayMs`. Crashes and pauses do not affect it. */
  schedule(callback: () => void, delayMs: number): ScheduledEvent {
    return this.#queue.add({ callback, delayMs, owner: null });
  }

  /** Cancels an event that was returned by `schedule`. */
  cancel(event: ScheduledEvent): void {
    assert(event.owner === null, "the cancelled event belongs to a process");
    event.callback = null;
  }

  /** Runs events until a stop condition in `options` is met, or until no events are left. */
  async run(options: RunOptions = {}): Promise<RunEnd> {
    assert(!this.#running, "run was called during another run");
    this.#running = true;
    const { drain } = this.#options;
    try {
      if (drain !== undefined) return await this.#runWithMicrotaskDrain(drain, options);
      await this.#flushMicrotasks();
      return await this.#runWithMicrotaskHops(options);
    } finally {
      this.#running = false;
    }
  }

  #runWithMicrotaskDrain({ drain, enter }: MicrotaskDrain, options: RunOptions): Promise<RunEnd> {
    const eventsMax = this.#eventCount + (options.eventsMax ?? Infinity);
    const loop = (): RunEnd => {
      drain();
      for (;;) {
        const end = this.#runNextEvent(options, eventsMax);
        if (end !== null) return end;
        drain();
        if (options.until?.() === true) return "until";
      }
    };
    return new Promise((resolve, reject) => {
      enter(() => {
        try {
          resolve(loop());
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  async #runWithMicrotaskHops(options: RunOptions): Promise<RunEnd> {
    const eventsMax = this.#eventCount + (options.eventsMax ?? Infinity);
    const { settle } = this.#options;
    for (;;) {
      const end = this.#runNextEvent(options, eventsMax);
      if (end !== null) return end;
      if (this.#microtaskHops > 0) {
        // Awaiting a helper function here would cost three more hops.
        let seen = this.#queue.sequence;
        for (let quiet = 0; quiet < this.#microtaskHops; quiet++) {
          await undefined;
          if (this.#queue.sequence === seen) continue;
          seen = this.#queue.sequence;
          quiet = -1;
        }
      }
      if (settle !== undefined) await settle();
      if (options.until?.() === true) return "until";
    }
  }

  #runNextEvent(options: RunOptions, eventsMax: number): RunEnd | null {
    const untilMs = options.untilMs ?? Infinity;
    for (;;) {
      if (this.#eventCount >= eventsMax) return "events";
      const event = this.#queue.take(untilMs);
      if (event === null) break;
      if (this.#execute(event)) return null;
    }
    if (untilMs === Infinity) return "idle";
    this.#queue.advance(untilMs);
    return "time";
  }

  /** Runs the microtasks of code that was started before `run`. */
  async #flushMicrotasks(): Promise<void> {
    for (let hop = 0; hop < this.#microtaskHops; hop++) await undefined;
    await this.#options.settle?.();
  }

  /** Returns false if the event's process is crashed or paused. */
  #execute(event: ScheduledEvent): boolean {
    const owner = event.owner;
    if (owner !== null && !owner.admit(event)) return false;
    this.#countEvent(event);
    const callback = event.callback;
    assert(callback !== null, "a cancelled event became due");
    event.callback = null;
    try {
      callback();
    } catch (error) {
      if (this.#options.onError === undefined) throw error;
      this.#options.onError(error, owner instanceof SimulatedProcess ? owner : null);
    }
    return true;
  }

  #countEvent(event: ScheduledEvent): void {
    this.#eventCount++;
    if (event.timeMs !== this.#instantMs) {
      this.#instantMs = event.timeMs;
      this.#eventsAtInstant = 0;
    }
    this.#eventsAtInstant++;
    assert(
      this.#eventsAtInstant <= EVENTS_PER_INSTANT_MAX,
      () =>
        `time does not advance at ${event.timeMs} ms: more than ${EVENTS_PER_INSTANT_MAX} ` +
        "events",
    );
    const trace = this.#options.trace;
    if (trace === undefined) return;
    trace.addNumber(event.timeMs);
    trace.addWord(event.sequence);
    trace.addWord(event.owner?.number ?? 0);
  }
}
