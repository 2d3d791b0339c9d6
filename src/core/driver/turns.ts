/**
 * Schedules the iterations (_turns_) of the driver loop.
 *
 * Peer messages and disk completions are on the critical path, so they are processed as soon as the
 * current synchronous code ends. Client requests are collected until all data that has arrived on
 * other connections is read. They then share one batch, one fsync and one message to each follower.
 * An urgent turn in the meantime does not interrupt this collection.
 *
 * # Batches
 *
 * A batch of commands shares one fsync and the messages to the followers. A batch of queries shares
 * one leadership confirmation.
 *
 * Clients that receive their responses together send their next requests at nearly, but not
 * exactly, the same time. The first few would form a small batch, all others would wait for it, and
 * the pattern would repeat forever. With 64 concurrent commands, batches of 8 and 56 would
 * alternate. A batch therefore waits up to one millisecond until it reaches most of the recent
 * number of concurrent requests. If the requests do not arrive, the clients do not follow this
 * pattern, and waiting is disabled with exponential backoff.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../base/runtime/runtime.ts";
import type { Inbox } from "./inbox.ts";

/** The batch size above which the cost per request barely decreases. */
const BATCH_TARGET = 256;

/** The fraction of the recent concurrent requests that a batch waits for. */
const SHARE = 0.9;

/** With fewer concurrent requests, batches never wait, because the clients may be unrelated. */
const PENDING_MIN = 4;

const WAIT_MS = 1;

/** The maximum number of batches that start without waiting after a wait has timed out. */
const SKIPS_MAX = 1024;

interface RequestCounts {
  readonly waitingCount: number;
  /** The number of requests in progress, including the waiting ones. */
  readonly pendingCount: number;
}

/** Briefly delays a batch so that more requests can join it. */
export class BatchDelay {
  readonly #clock: Clock;
  readonly #driver: Pick<Inbox, "wake">;
  /**
   * The peak number of concurrent requests since the last batch, and in the interval before that.
   */
  #peakConcurrency = 0;
  #previousPeakConcurrency = 0;
  #timer: TimerHandle | null = null;
  /** True if the current batch has reached its maximum wait. */
  #hasWaitExpired = false;
  #delaysToSkip = 0;
  #nextSkipCount = 1;

  constructor(clock: Clock, driver: Pick<Inbox, "wake">) {
    this.#clock = clock;
    this.#driver = driver;
  }

  /** If this returns false, the caller must start the batch now. */
  shouldWaitForMore({ waitingCount, pendingCount }: RequestCounts): boolean {
    this.#peakConcurrency = Math.max(this.#peakConcurrency, pendingCount);
    const peak = Math.max(this.#peakConcurrency, this.#previousPeakConcurrency);
    const isLarge = peak < PENDING_MIN || waitingCount >= Math.min(BATCH_TARGET, SHARE * peak);
    if (isLarge || this.#hasWaitExpired || this.#delaysToSkip > 0) {
      this.#beginBatch(isLarge);
      return false;
    }
    this.#timer ??= this.#clock.setTimer(() => {
      this.#timer = null;
      this.#hasWaitExpired = true;
      this.#driver.wake();
    }, WAIT_MS);
    return true;
  }

  #beginBatch(isLarge: boolean): void {
    if (this.#hasWaitExpired) {
      this.#delaysToSkip = this.#nextSkipCount;
      this.#nextSkipCount = Math.min(SKIPS_MAX, 2 * this.#nextSkipCount);
    } else if (this.#delaysToSkip > 0) this.#delaysToSkip -= 1;
    else if (isLarge && this.#timer !== null) this.#nextSkipCount = 1;
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = null;
    this.#hasWaitExpired = false;
    this.#previousPeakConcurrency = this.#peakConcurrency;
    this.#peakConcurrency = 0;
  }
}

export class TurnSchedule {
  readonly #clock: Clock;
  readonly #runTurn: () => void;
  readonly commandDelay: BatchDelay;
  readonly queryDelay: BatchDelay;
  #isBatching = false;
  #isTurnQueued = false;

  constructor(clock: Clock, turn: () => void) {
    this.#clock = clock;
    this.#runTurn = turn;
    this.commandDelay = new BatchDelay(clock, this);
    this.queryDelay = new BatchDelay(clock, this);
  }

  /** True while pending I/O events may still deliver more client requests. */
  get isBatching(): boolean {
    return this.#isBatching;
  }

  /** Schedules an iteration after the pending I/O events. */
  wake(): void {
    if (this.#isBatching) return;
    this.#isBatching = true;
    this.#clock.defer(() => {
      this.#isBatching = false;
      this.#runTurn();
    });
  }

  /** Schedules an iteration as a microtask. */
  wakeNow(): void {
    if (this.#isTurnQueued) return;
    this.#isTurnQueued = true;
    Promise.resolve().then(() => {
      this.#isTurnQueued = false;
      this.#runTurn();
    });
  }
}
