/**
 * The voice of the autopilot while no node runs: it says what it waits for when that changes, and
 * warns where it lasts.
 *
 * @module
 */
import type { AutopilotOptions } from "./autopilot_options.ts";

/** After so many milliseconds nobody is merely early: a person should look. */
const PEACE_MS = 15_000;

/** How often a warning is repeated, in milliseconds. */
const REMIND_MS = 60_000;

export class Waiting {
  /** What it waits for. */
  reason = "it looks for the other nodes";
  readonly #options: AutopilotOptions;
  readonly #what: string;
  #warnAtMs: number;

  /** Begins to wait; `what` is what the log says of it, as "Waits for its cluster". */
  constructor(options: AutopilotOptions, what: string) {
    this.#options = options;
    this.#what = what;
    this.#warnAtMs = options.runtime.clock.nowMs() + PEACE_MS;
    options.waits?.(this.reason);
  }

  /** This is what it waits for now. */
  say(reason: string): void {
    const { logger, runtime, waits } = this.#options;
    const nowMs = runtime.clock.nowMs();
    if (nowMs >= this.#warnAtMs) {
      this.#warnAtMs = nowMs + REMIND_MS;
      logger.warn(this.#what, { reason });
    } else if (reason !== this.reason) logger.info(this.#what, { reason });
    if (reason !== this.reason) waits?.(reason);
    this.reason = reason;
  }
}
