/**
 * The clock and the chance that a state machine finds, if it looks for them where it should not.
 *
 * Two runs one after the other may well see the same second, or toss a coin alike. So one of them
 * is more than a year later, and each of its random numbers is the mirror of the other's. The
 * globals are replaced only while code runs that does not wait: nothing else ever sees them.
 *
 * @module
 */
import { finishHash, HASH_SEED, hashInteger } from "../../core/state_machine/content_hash.ts";

/** When a run takes place; `still` is always the same instant, for a look at a state. */
export type Moment = "now" | "later" | "earlier" | "still";

/** Another year, month, day of the week, hour, minute, second and millisecond. */
const SHIFT_MS = (((409 * 24 + 13) * 60 + 31) * 60 + 37) * 1000 + 457;

/** An instant of 2001, before every date in a command. */
const LONG_AGO_MS = 1_000_000_000_000;

export class Surroundings {
  /** Whether the code has asked for the date. */
  hasReadClock = false;
  /** Whether it has asked for a random number. */
  hasReadChance = false;
  readonly #moment: Moment;
  #drawnCount = 0;

  /** Nothing is replaced yet. */
  constructor(moment: Moment) {
    this.#moment = moment;
  }

  /** Calls `work` in these surroundings. */
  around<Result>(work: () => Result): Result {
    const leave = this.#enter();
    try {
      return work();
    } finally {
      leave();
    }
  }

  /** The same until `work` is done, for a process in which nothing else goes on. */
  async during<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    const leave = this.#enter();
    try {
      return await work();
    } finally {
      leave();
    }
  }

  #enter(): () => void {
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
      replace(RealDate, { now }),
      replace(RealDate.prototype, { constructor: OtherDate }),
      replace(globalThis, { Date: OtherDate }),
      replace(Math, { random: () => this.#random() }),
      replace(performance, this.#moment === "later" ? { now: () => uptimeMs() + SHIFT_MS } : {}),
    ];
    return () => undo.forEach((step) => step());
  }

  #wallMs(realMs: number): number {
    this.hasReadClock = true;
    if (this.#moment === "now") return realMs;
    return this.#moment === "later" ? realMs + SHIFT_MS : LONG_AGO_MS;
  }

  #random(): number {
    this.hasReadChance = true;
    this.#drawnCount += 1;
    const share = ((finishHash(hashInteger(HASH_SEED, this.#drawnCount)) >>> 0) + 0.5) / 2 ** 32;
    return this.#moment === "later" ? 1 - share : share;
  }
}

/** Gives an object other properties, as far as it lets that be done; returns what undoes it. */
function replace(object: object, values: Readonly<Record<string, unknown>>): () => void {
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
