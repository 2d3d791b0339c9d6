/**
 * The write lock of all SQLite processes, as a state machine.
 *
 * - `free`: no task may write, and the next request can have the lock.
 * - `pipelined`: one process has unreported tasks that may write. None of them can leave a
 *   transaction open, so more tasks can queue behind them in the same process.
 * - `held`: one stream has a write transaction, or its unreported task may open one.
 * - `paused`: no task may write, because a checkpoint is running.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { Stream, Worker } from "./service_parts.ts";

type State = "free" | "pipelined" | "held" | "paused";

const NEXT_STATES: Readonly<Record<State, readonly State[]>> = {
  free: ["pipelined", "held", "paused"],
  pipelined: ["pipelined", "held", "free"],
  held: ["pipelined", "free"],
  paused: ["free"],
};

export class WriteLock {
  #state: State = "free";
  #holder: Stream | null = null;
  #worker: Worker | null = null;
  #unreportedTasks = 0;
  /** While set, the lock is not granted. It is called when the lock becomes `paused`. */
  #onPaused: (() => void) | null = null;

  /** Null unless the lock is `held`. */
  get holder(): Stream | null {
    return this.#holder;
  }

  /** The only process that may write. Null if the lock is `free` or `paused`. */
  get worker(): Worker | null {
    return this.#worker;
  }

  get isPaused(): boolean {
    return this.#state === "paused";
  }

  /** The stream whose write is running, or else the holder. */
  get writingStream(): Stream | null {
    return this.#worker?.tasks[0]?.job?.stream ?? this.#holder;
  }

  canGrant(worker: Worker): boolean {
    if (this.#onPaused !== null) return false;
    return this.#state === "free" || (this.#state === "pipelined" && worker === this.#worker);
  }

  /** Call `taskSent` next. `holder` is null if the task closes its stream. */
  grant(worker: Worker, holder: Stream | null): void {
    assert(this.canGrant(worker), "the write lock was granted while it is {}", this.#state);
    this.#enter(holder === null ? "pipelined" : "held");
    this.#worker = worker;
    this.#holder = holder;
  }

  taskSent(worker: Worker): void {
    assert(worker === this.#worker, "a process without the write lock was allowed to write");
    this.#unreportedTasks += 1;
  }

  taskReported(worker: Worker): void {
    assert(worker === this.#worker && this.#unreportedTasks > 0, "a write was reported twice");
    this.#unreportedTasks -= 1;
    if (this.#unreportedTasks === 0 && this.#state === "pipelined") this.#becomeFree();
  }

  /** The holder's transaction has ended, or its unreported task is certain to end it. */
  release(stream: Stream): void {
    assert(stream === this.#holder, "stream {} does not hold the write lock", stream.number);
    this.#holder = null;
    if (this.#unreportedTasks > 0) this.#enter("pipelined");
    else this.#becomeFree();
  }

  /** Calls `onPaused` after the current writes have ended. */
  pause(onPaused: () => void): void {
    assert(this.#onPaused === null, "two checkpoints have paused the write lock");
    this.#onPaused = onPaused;
    if (this.#state !== "free") return;
    this.#enter("paused");
    onPaused();
  }

  /** Does nothing unless the lock is `paused`. */
  resume(): void {
    if (this.#state !== "paused") return;
    this.#onPaused = null;
    this.#enter("free");
  }

  #becomeFree(): void {
    this.#enter("free");
    this.#worker = null;
    if (this.#onPaused === null) return;
    this.#enter("paused");
    this.#onPaused();
  }

  #enter(state: State): void {
    const isLegal = NEXT_STATES[this.#state].includes(state);
    assert(isLegal, "the write lock cannot go from {} to {}", this.#state, state);
    this.#state = state;
  }
}
