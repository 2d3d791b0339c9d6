/**
 * How many frames a client may send that bring no call further: pings, settings, resets and what
 * comes for streams that are over. Each costs little, and a client could go on for ever.
 *
 * @module
 */
import { HTTP_IDLE_FRAMES_MAX, HTTP_IDLE_FRAMES_PER_MS } from "../../../limits.ts";
import type { Clock } from "../../../runtime/runtime.ts";

/** A call that was answered pays for so many: some clients send a ping or a window with each. */
const FRAMES_A_CALL = 4;

export class FrameAllowance {
  readonly #clock: Clock;
  #usedCount = 0;
  #usedUpAtMs: number;

  /** Nothing is used. */
  constructor(clock: Clock) {
    this.#clock = clock;
    this.#usedUpAtMs = clock.nowMs();
  }

  /** Another one has come; false where it is one too many. */
  use(): boolean {
    this.#usedCount += 1;
    if (this.#usedCount <= HTTP_IDLE_FRAMES_MAX) return true;
    const nowMs = this.#clock.nowMs();
    const regained = (nowMs - this.#usedUpAtMs) * HTTP_IDLE_FRAMES_PER_MS;
    this.#usedUpAtMs = nowMs;
    this.#usedCount = Math.max(0, this.#usedCount - Math.floor(regained));
    return this.#usedCount <= HTTP_IDLE_FRAMES_MAX;
  }

  /** A call was answered. */
  answered(): void {
    this.#usedCount = Math.max(0, this.#usedCount - FRAMES_A_CALL);
  }
}
