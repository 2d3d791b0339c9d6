/**
 * The voice of the autopilot while no node runs: it says what it waits for when that changes, and
 * warns where it lasts.
 *
 * @module
 */
import type { AutopilotOptions, WaitDetails } from "./autopilot_options.ts";

/** After so many milliseconds nobody is merely early: a person should look. */
const PEACE_MS = 15_000;

/** How often a warning is repeated, in milliseconds. */
const REMIND_MS = 60_000;

export class Waiting {
  /** What it waits for. */
  reason = "discovering the other nodes";
  readonly #options: AutopilotOptions;
  readonly #what: string;
  #warnAtMs: number;
  #isNewcomer = false;

  /** Begins to wait; `what` is what the log says of it, as "Waits for its cluster". */
  constructor(options: AutopilotOptions, what: string) {
    this.#options = options;
    this.#what = what;
    this.#warnAtMs = options.runtime.clock.nowMs() + PEACE_MS;
    options.waits?.(this.reason);
  }

  /** Reports the current reason for waiting. */
  say(reason: string, details: WaitDetails = {}): void {
    const { logger, runtime, waits, signal } = this.#options;
    if (signal.aborted) return;
    const { isNewcomer = false, code, command } = details;
    const fields = { reason, ...(code && { code }), ...(command && { command }) };
    const nowMs = runtime.clock.nowMs();
    const isNew = reason !== this.reason;
    if (nowMs >= this.#warnAtMs || (isNew && command !== undefined)) {
      this.#warnAtMs = nowMs + REMIND_MS;
      logger.warn(this.#what, fields);
    } else if (isNew) logger.info(this.#what, fields);
    if (isNew || isNewcomer !== this.#isNewcomer) waits?.(reason, details);
    this.#isNewcomer = isNewcomer;
    this.reason = reason;
  }
}
