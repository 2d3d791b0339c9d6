/**
 * Reports why the autopilot is waiting while no node is running. Logs the reason whenever it
 * changes, and logs warnings if the wait lasts long.
 *
 * @module
 */
import type { AutopilotOptions, WaitDetails } from "./autopilot_options.ts";

/** After this time, different start times of the nodes no longer explain the wait. */
const WARN_AFTER_MS = 15_000;

const REMIND_MS = 60_000;

export class WaitReporter {
  reason = "discovering the other nodes";
  readonly #options: AutopilotOptions;
  readonly #waitMessage: string;
  #warnAtMs: number;
  #isUninitialized = false;

  /** `what` is the log message, such as "Waiting to join or create a cluster". */
  constructor(options: AutopilotOptions, what: string) {
    this.#options = options;
    this.#waitMessage = what;
    this.#warnAtMs = options.runtime.clock.nowMs() + WARN_AFTER_MS;
    options.onWaiting?.(this.reason);
  }

  report(reason: string, details: WaitDetails = {}): void {
    const { logger, runtime, onWaiting, signal } = this.#options;
    if (signal.aborted) return;
    const { isUninitialized = false, code, command } = details;
    const fields = { reason, ...(code && { code }), ...(command && { command }) };
    const nowMs = runtime.clock.nowMs();
    const isNew = reason !== this.reason;
    if (nowMs >= this.#warnAtMs || (isNew && command !== undefined)) {
      this.#warnAtMs = nowMs + REMIND_MS;
      logger.warn(this.#waitMessage, { event: "startup_waiting", ...fields });
    } else if (isNew) logger.info(this.#waitMessage, { event: "startup_waiting", ...fields });
    if (isNew || isUninitialized !== this.#isUninitialized) onWaiting?.(reason, details);
    this.#isUninitialized = isUninitialized;
    this.reason = reason;
  }
}
