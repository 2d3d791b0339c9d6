/**
 * Clock and randomness of a real process, by the calls that Node, Deno and Bun share.
 *
 * @module
 */
import { clearTimeout, setImmediate, setTimeout } from "node:timers";
import type { Clock, Random, TimerHandle } from "./runtime.ts";

/** The longest delay that `setTimeout` takes; a longer one would fire at once. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** One timer, which may need several rounds of `setTimeout` to get where it goes. */
class SystemTimer {
  readonly #callback: () => void;
  readonly #deadlineMs: number;
  #timeout: ReturnType<typeof setTimeout> | null = null;
  #isReferenced = true;

  constructor(callback: () => void, deadlineMs: number) {
    this.#callback = callback;
    this.#deadlineMs = deadlineMs;
    this.#arm();
  }

  clear(): void {
    if (this.#timeout !== null) clearTimeout(this.#timeout);
    this.#timeout = null;
  }

  ref(): void {
    this.#isReferenced = true;
    this.#timeout?.ref();
  }

  unref(): void {
    this.#isReferenced = false;
    this.#timeout?.unref();
  }

  #arm(): void {
    // The runtimes count whole milliseconds from a rounded-down start, so a timer may fire up to
    // one early: the millisecond on top makes "no earlier than" true.
    const delayMs = Math.max(0, Math.ceil(this.#deadlineMs - performance.now())) + 1;
    this.#timeout = setTimeout(() => this.#fire(), Math.min(delayMs, TIMEOUT_MS_MAX));
    if (!this.#isReferenced) this.#timeout.unref();
  }

  #fire(): void {
    this.#timeout = null;
    if (performance.now() < this.#deadlineMs) this.#arm();
    else this.#callback();
  }
}

/** Real time. A timer that is set keeps the process alive, unless told otherwise. */
export class SystemClock implements Clock {
  /** Milliseconds since the process started, with a fraction. */
  nowMs(): number {
    return performance.now();
  }

  /** Milliseconds since 1970. */
  wallMs(): number {
    return Date.now();
  }

  /** Calls `callback` once, no earlier than `delayMs` from now and at most about 2 ms later. */
  setTimer(callback: () => void, delayMs: number): TimerHandle {
    return new SystemTimer(callback, performance.now() + delayMs);
  }

  /** Cancels a timer. */
  clearTimer(timer: TimerHandle): void {
    if (timer instanceof SystemTimer) timer.clear();
  }

  /** Has the process end without waiting for a timer. */
  unref(timer: TimerHandle): void {
    if (timer instanceof SystemTimer) timer.unref();
  }

  /** Has the process wait for a timer. */
  ref(timer: TimerHandle): void {
    if (timer instanceof SystemTimer) timer.ref();
  }

  /** Calls `callback` after the events that are ready now. */
  defer(callback: () => void): void {
    setImmediate(callback);
  }
}

/** The most bytes that one call of `getRandomValues` fills. */
const CALL_BYTES_MAX = 65_536;

/** Bytes drawn in one call for those who want few: the call costs far more than they do. */
const POOL_BYTES = 1024;

/** Random numbers that nobody can predict. */
export class SystemRandom implements Random {
  readonly #pool = new Uint8Array(POOL_BYTES);
  readonly #integer = new Uint32Array(1);
  readonly #integerBytes = new Uint8Array(this.#integer.buffer);
  /** Bytes of the pool that were given out. Starts as if all were, so the first call draws. */
  #used = POOL_BYTES;

  /** A uniform integer from 0 to 2^32 − 1. */
  uint32(): number {
    this.#fillFromPool(this.#integerBytes);
    return this.#integer[0]!;
  }

  /** Fills `target` with random bytes and returns it. */
  fill(target: Uint8Array): Uint8Array {
    if (target.length <= POOL_BYTES / 8) return this.#fillFromPool(target);
    for (let start = 0; start < target.length; start += CALL_BYTES_MAX) {
      // A copy in between, as a target may lie in memory that getRandomValues does not take.
      const part = new Uint8Array(Math.min(CALL_BYTES_MAX, target.length - start));
      target.set(crypto.getRandomValues(part), start);
    }
    return target;
  }

  #fillFromPool(target: Uint8Array): Uint8Array {
    if (this.#used + target.length > POOL_BYTES) {
      crypto.getRandomValues(this.#pool);
      this.#used = 0;
    }
    for (let at = 0; at < target.length; at += 1) target[at] = this.#pool[this.#used + at]!;
    this.#used += target.length;
    return target;
  }
}
