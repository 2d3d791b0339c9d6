/**
 * Replaces the clock and `Math.random` while a state machine runs, to detect code that depends on
 * them.
 *
 * Two consecutive runs could see the same second or make the same random choice by chance. To
 * prevent this, one run's clock is more than a year ahead, and each of its random numbers is 1
 * minus the number in the other run.
 *
 * `withFakes` replaces the globals only during a synchronous call, so other code never sees the
 * replacements.
 *
 * @module
 */
import { finishHash, HASH_SEED, hashInteger } from "../../core/state_machine/content_hash.ts";

/**
 * The time that a run sees: the real time (`now`), over a year ahead (`later`), or a fixed time in
 * the past (`earlier` and `still`). `still` is used to capture states reproducibly.
 */
export type ClockMode = "now" | "later" | "earlier" | "still";

/** This offset changes the year, month, weekday, hour, minute, second and millisecond. */
const SHIFT_MS = (((409 * 24 + 13) * 60 + 31) * 60 + 37) * 1000 + 457;

/** A time in 2001, earlier than any date that a command is expected to contain. */
const LONG_AGO_MS = 1_000_000_000_000;

export class FakeGlobals {
  hasReadClock = false;
  hasReadRandom = false;
  readonly #clockMode: ClockMode;
  #randomCallCount = 0;

  constructor(mode: ClockMode) {
    this.#clockMode = mode;
  }

  /** Replaces the clock and `Math.random` until `work` returns. */
  withFakes<Result>(work: () => Result): Result {
    const leave = this.#installFakes();
    try {
      return work();
    } finally {
      leave();
    }
  }

  /**
   * Like `withFakes`, but keeps the replacements until the promise from `work` settles. Safe only if
   * nothing else runs in this process.
   */
  async withFakesAsync<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    const leave = this.#installFakes();
    try {
      return await work();
    } finally {
      leave();
    }
  }

  #installFakes(): () => void {
    const RealDate = Date;
    const realNow = Date.now;
    const now = (): number => this.#wallMs(realNow());
    const OtherDate = new Proxy(RealDate, {
      construct: (_, given, target) =>
        Reflect.construct(RealDate, given.length > 0 ? given : [now()], target),
      apply: () => new RealDate(now()).toString(),
    });
    const uptimeMs = performance.now.bind(performance);
    const undo = [
      overrideProperties(RealDate, { now }),
      overrideProperties(RealDate.prototype, { constructor: OtherDate }),
      overrideProperties(globalThis, { Date: OtherDate }),
      overrideProperties(Math, { random: () => this.#random() }),
      overrideProperties(
        performance,
        this.#clockMode === "later" ? { now: () => uptimeMs() + SHIFT_MS } : {},
      ),
    ];
    return () => undo.forEach((step) => step());
  }

  #wallMs(realMs: number): number {
    this.hasReadClock = true;
    if (this.#clockMode === "now") return realMs;
    return this.#clockMode === "later" ? realMs + SHIFT_MS : LONG_AGO_MS;
  }

  #random(): number {
    this.hasReadRandom = true;
    this.#randomCallCount += 1;
    const share = ((finishHash(hashInteger(HASH_SEED, this.#randomCallCount)) >>> 0) + 0.5) /
      2 ** 32;
    return this.#clockMode === "later" ? 1 - share : share;
  }
}

/** Skips properties that cannot be redefined. Returns a function that restores the originals. */
function overrideProperties(object: object, values: Readonly<Record<string, unknown>>): () => void {
  const before = Object.entries(values).map(([name, value]) => {
    const descriptor = Object.getOwnPropertyDescriptor(object, name);
    Reflect.defineProperty(object, name, { value, writable: true, configurable: true });
    return { name, descriptor };
  });
  return () => {
    for (const { name, descriptor } of before) {
      if (descriptor === undefined) Reflect.deleteProperty(object, name);
      else Reflect.defineProperty(object, name, descriptor);
    }
  };
}
