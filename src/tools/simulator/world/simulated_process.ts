/**
 * Simulated processes, which can crash, pause and resume.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { EventOwner, EventQueue, ScheduledEvent } from "./event_queue.ts";

/** How a process crashes: `kill` is SIGKILL, and `power_loss` is a power failure of its host. */
export type CrashKind = "kill" | "power_loss";

/** Aborts code that is still running in a crashed process. Do not handle this error. */
export class SimulatedCrashError extends Error {
  /** The class name, stable under minification. */
  override readonly name = "SimulatedCrashError";

  /** Creates the error. */
  constructor(processName: string) {
    super(`Process "${processName}" has crashed, so its code must not continue`);
  }
}

export interface SimulatedProcessOptions {
  readonly name: string;
  readonly number: number;
  readonly queue: EventQueue;
}

/**
 * One process on a simulated host, from its start until it ends.
 *
 * JavaScript cannot be stopped in the middle of a function, so a crashed process is isolated
 * instead: its callbacks never run, and its network and disk calls do nothing.
 *
 * After a `kill`, the kernel closes the connections and keeps all written data. After a
 * `power_loss`, the connections stop responding, and a random part of the unsynced data is lost.
 */
export class SimulatedProcess implements EventOwner {
  /** The name of the process, used in messages. */
  readonly name: string;
  /** The process id, which also identifies the process in the trace. */
  readonly number: number;
  readonly #queue: EventQueue;
  readonly #crashHooks: ((kind: CrashKind) => void)[] = [];
  /** The events that became due during a pause, in order. */
  #eventsDueInPause: ScheduledEvent[] = [];
  #alive = true;
  #paused = false;
  #blockedUntilMs = 0;
  #isBlocked = false;
  #lastAdmittedSequence = -1;
  /**
   * The last event that `resume` requeued. Until it has run, `deliver` queues callbacks to preserve
   * their order.
   */
  #catchUpSequence = -1;

  /** Use `SimulatedScheduler.createProcess` instead of calling this directly. */
  constructor(options: SimulatedProcessOptions) {
    this.name = options.name;
    this.number = options.number;
    this.#queue = options.queue;
  }

  /** True until the process crashes. */
  get alive(): boolean {
    return this.#alive;
  }

  /** True while the process is suspended by {@linkcode pause}. */
  get paused(): boolean {
    return this.#paused;
  }

  /**
   * The virtual time that the process still spends in blocking calls.
   *
   * @ignore
   */
  get blockedMs(): number {
    return this.#isBlocked ? this.#blockedUntilMs - this.#queue.nowMs : 0;
  }

  /** Runs `callback` in this process after `delayMs`, unless the process has crashed by then. */
  schedule(callback: () => void, delayMs: number): ScheduledEvent {
    return this.#queue.add({ callback, delayMs, owner: this });
  }

  /** Cancels a scheduled event. Does nothing if the event has already run. */
  cancel(event: ScheduledEvent): void {
    assert(event.owner === this, "the cancelled event belongs to another process");
    event.callback = null;
  }

  /**
   * Delivers an I/O completion to the process. `callback` runs immediately if the process is
   * running, after it resumes if it is paused, and never if it has crashed.
   */
  deliver(callback: () => void): void {
    if (!this.#alive) return;
    const catchingUp = this.#lastAdmittedSequence < this.#catchUpSequence;
    if (this.#paused || this.#isBlocked || catchingUp) this.schedule(callback, 0);
    else callback();
  }

  /** Registers `hook` to be called when the process crashes. */
  onCrash(hook: (kind: CrashKind) => void): void {
    assert(this.#alive, () => `process "${this.name}" has crashed`);
    this.#crashHooks.push(hook);
  }

  /** Terminates the process. This is idempotent, and safe to call from the process's own code. */
  crash(kind: CrashKind): void {
    if (!this.#alive) return;
    this.#alive = false;
    this.#eventsDueInPause = [];
    for (const hook of this.#crashHooks) hook(kind);
  }

  /** Suspends the process after its current event, like SIGSTOP. Events are held until `resume`. */
  pause(): void {
    assert(this.#alive, () => `process "${this.name}" has crashed`);
    this.#paused = true;
  }

  /** Resumes a paused process, and runs its held events in order. */
  resume(): void {
    if (!this.#alive || !this.#paused) return;
    this.#paused = false;
    this.#requeueHeldEvents();
  }

  /**
   * Lets a synchronous call take `durationMs`. Virtual time cannot pass within an event, so the
   * process's clock runs ahead instead, and its later events wait until virtual time has caught up.
   *
   * @ignore
   */
  block(durationMs: number): void {
    const delayMs = this.blockedMs + durationMs;
    const untilMs = this.#blockedUntilMs = this.#queue.nowMs + delayMs;
    this.#isBlocked = true;
    const callback = (): void => {
      if (this.#blockedUntilMs !== untilMs) return;
      this.#isBlocked = false;
      this.#requeueHeldEvents();
    };
    this.#queue.add({ callback, delayMs, owner: null });
  }

  #requeueHeldEvents(): void {
    const waiting = this.#eventsDueInPause;
    this.#eventsDueInPause = [];
    for (const event of waiting) {
      this.#catchUpSequence = this.#queue.sequence;
      this.#queue.addAgain(event);
    }
  }

  /** Returns true if the event may run now. Only the scheduler calls this method. */
  admit(event: ScheduledEvent): boolean {
    assert(event.owner === this, "the admitted event belongs to another process");
    if (!this.#alive) return false;
    if (this.#paused || this.#isBlocked) {
      this.#eventsDueInPause.push(event);
      return false;
    }
    this.#lastAdmittedSequence = event.sequence;
    return true;
  }
}
