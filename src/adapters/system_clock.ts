/**
 * The real clock and a cryptographically secure random number generator.
 *
 * @module
 */
import { clearTimeout, setImmediate, setTimeout } from "node:timers";
import type { Script } from "node:vm";
import type { Clock, Random, TimerHandle } from "../base/runtime/runtime.ts";
import { vm } from "../base/runtime/lazy_builtins.ts";

/** With a longer delay, `setTimeout` fires immediately. */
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
    this.#scheduleTimeout();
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

  #scheduleTimeout(): void {
    // Add 1 ms, because the runtimes round the start time down to a whole millisecond.
    const delayMs = Math.max(0, Math.ceil(this.#deadlineMs - performance.now())) + 1;
    this.#timeout = setTimeout(() => this.#fireIfDue(), Math.min(delayMs, TIMEOUT_MS_MAX));
    if (!this.#isReferenced) this.#timeout.unref();
  }

  #fireIfDue(): void {
    this.#timeout = null;
    if (performance.now() < this.#deadlineMs) this.#scheduleTimeout();
    else this.#callback();
  }
}

/** Only a script can have a timeout. This one calls `scope.work`, and is created at its first use. */
let caller: { readonly script: Script; readonly scope: { work?: (() => void) | null } } | undefined;

/** Reading the CPU time costs as much as the watchdog, so calls within this interval share a reading. */
const CPU_READING_MS = 50;

export class SystemClock implements Clock {
  #cpuReading:
    | { readonly atMs: number; readonly usage: { user: number; system: number } }
    | undefined;

  nowMs(): number {
    return performance.now();
  }

  wallMs(): number {
    return Date.now();
  }

  /** The timer fires at most about 2 ms late. */
  setTimer(callback: () => void, delayMs: number): TimerHandle {
    return new SystemTimer(callback, performance.now() + delayMs);
  }

  clearTimer(timer: TimerHandle): void {
    if (timer instanceof SystemTimer) timer.clear();
  }

  unref(timer: TimerHandle): void {
    if (timer instanceof SystemTimer) timer.unref();
  }

  ref(timer: TimerHandle): void {
    if (timer instanceof SystemTimer) timer.ref();
  }

  defer(callback: () => void): void {
    setImmediate(callback);
  }

  runWithLimit(work: () => void, limitMs: number): { readonly cpuMs: number } | null {
    caller ??= { script: new vm.Script("work()"), scope: vm.createContext({ work: null }) };
    const { script, scope } = caller;
    const nowMs = performance.now();
    if (
      !this.#cpuReading || nowMs - this.#cpuReading.atMs > Math.min(CPU_READING_MS, limitMs / 20)
    ) {
      this.#cpuReading = { atMs: nowMs, usage: globalThis.process.cpuUsage() };
    }
    scope.work = work;
    try {
      script.runInContext(scope, { timeout: Math.ceil(limitMs) });
      return null;
    } catch (error) {
      if (Object(error).code !== "ERR_SCRIPT_EXECUTION_TIMEOUT") throw error;
      const { user, system } = globalThis.process.cpuUsage(this.#cpuReading.usage);
      return { cpuMs: (user + system) / 1_000 };
    } finally {
      scope.work = null;
    }
  }
}

/** The maximum number of bytes that one `getRandomValues` call can fill. */
const CALL_BYTES_MAX = 65_536;

/** Small requests are served from a pool, because `getRandomValues` has a high fixed cost. */
const POOL_BYTES = 1024;

export class SystemRandom implements Random {
  readonly #randomBytePool = new Uint8Array(POOL_BYTES);
  readonly #scratchUint32 = new Uint32Array(1);
  readonly #scratchUint32Bytes = new Uint8Array(this.#scratchUint32.buffer);
  /** The pool starts as used up, so that the first call fills it. */
  #usedPoolBytes = POOL_BYTES;

  uint32(): number {
    this.#fillFromPool(this.#scratchUint32Bytes);
    return this.#scratchUint32[0]!;
  }

  fill(target: Uint8Array): Uint8Array {
    if (target.length <= POOL_BYTES / 8) return this.#fillFromPool(target);
    for (let start = 0; start < target.length; start += CALL_BYTES_MAX) {
      // `getRandomValues` rejects some memory, such as a shared buffer.
      const part = new Uint8Array(Math.min(CALL_BYTES_MAX, target.length - start));
      target.set(crypto.getRandomValues(part), start);
    }
    return target;
  }

  #fillFromPool(target: Uint8Array): Uint8Array {
    if (this.#usedPoolBytes + target.length > POOL_BYTES) {
      crypto.getRandomValues(this.#randomBytePool);
      this.#usedPoolBytes = 0;
    }
    for (let at = 0; at < target.length; at += 1) {
      target[at] = this.#randomBytePool[this.#usedPoolBytes + at]!;
    }
    this.#usedPoolBytes += target.length;
    return target;
  }
}
