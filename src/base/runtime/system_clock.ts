/**
 * The real clock and random number generator. They use only APIs that Node, Deno and Bun all have.
 *
 * @module
 */
import { clearTimeout, setImmediate, setTimeout } from "node:timers";
import type { Clock, Random, TimerHandle } from "./runtime.ts";

/** The longest delay that `setTimeout` accepts. With a longer delay it fires immediately. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** A timer that calls `setTimeout` as many times as needed to reach its deadline. */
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
    // Add 1 ms so that the timer does not fire early. The runtimes round the start time down to a
    // whole millisecond.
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

/** The real clock. A pending timer keeps the process alive unless `unref` is called for it. */
export class SystemClock implements Clock {
  /** Returns the milliseconds since the process started, with a fractional part. */
  nowMs(): number {
    return performance.now();
  }

  /** Returns the milliseconds since the Unix epoch. */
  wallMs(): number {
    return Date.now();
  }

  /** Calls `callback` once, no earlier than `delayMs` from now and at most about 2 ms later. */
  setTimer(callback: () => void, delayMs: number): TimerHandle {
    return new SystemTimer(callback, performance.now() + delayMs);
  }

  clearTimer(timer: TimerHandle): void {
    if (timer instanceof SystemTimer) timer.clear();
  }

  /** Lets the process exit while the timer is pending. */
  unref(timer: TimerHandle): void {
    if (timer instanceof SystemTimer) timer.unref();
  }

  /** Makes the pending timer keep the process alive. */
  ref(timer: TimerHandle): void {
    if (timer instanceof SystemTimer) timer.ref();
  }

  /** Calls `callback` after the event loop has handled the I/O events that are ready. */
  defer(callback: () => void): void {
    setImmediate(callback);
  }
}

/** The maximum number of bytes that one `getRandomValues` call can fill. */
const CALL_BYTES_MAX = 65_536;

/**
 * The size of the pool that serves small requests. Pooling spreads the high fixed cost of a
 * `getRandomValues` call over many requests.
 */
const POOL_BYTES = 1024;

/** A cryptographically secure random number generator. */
export class SystemRandom implements Random {
  readonly #pool = new Uint8Array(POOL_BYTES);
  readonly #integer = new Uint32Array(1);
  readonly #integerBytes = new Uint8Array(this.#integer.buffer);
  /**
   * The number of pool bytes already used. Starts at `POOL_BYTES`, so that the first call fills the
   * pool.
   */
  #used = POOL_BYTES;

  /** Returns a uniformly distributed integer from 0 to 2^32 − 1. */
  uint32(): number {
    this.#fillFromPool(this.#integerBytes);
    return this.#integer[0]!;
  }

  fill(target: Uint8Array): Uint8Array {
    if (target.length <= POOL_BYTES / 8) return this.#fillFromPool(target);
    for (let start = 0; start < target.length; start += CALL_BYTES_MAX) {
      // Use a temporary buffer, because `getRandomValues` rejects some memory, such as a shared
      // buffer.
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
