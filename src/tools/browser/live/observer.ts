/**
 * Converts the sequence of responses from the server into the state that the live page displays.
 *
 * @module
 */
import type { LiveView } from "../../../core/wire/messages/live_view.ts";
import type { Picture } from "../parts/picture.ts";
import { LivePicture } from "./live_picture.ts";
import { Measures, type Sample } from "./measures.ts";
import { type Situation, situationOf } from "./situation.ts";

/** The page state, derived from the latest response and the responses before it. */
export interface Seen {
  readonly view: LiveView;
  /** The data for the drawings. Its timestamps use the `performance.now()` clock. */
  readonly picture: Picture;
  readonly situation: Situation;
  readonly samples: readonly Sample[];
  /** The number of log entries that one box in the log drawing represents. */
  readonly entriesPerBox: number;
}

/** Limit on new boxes per second in the log drawing. A viewer cannot follow a higher rate. */
const BOXES_PER_SECOND_MAX = 20;

export class Observer {
  readonly #picture = new LivePicture();
  readonly #measures = new Measures();
  #entriesPerBox = 1;

  /** Processes a new response from the server and returns the updated page state. */
  take(view: LiveView): Seen {
    // Use the monotonic clock. If the wall clock were set back, the charts would freeze until it
    // caught up.
    const nowMs = performance.now();
    const samples = this.#measures.take(view, nowMs);
    const entriesPerBox = this.#fitBox(samples.at(-1)?.entriesPerSecond ?? 0);
    const picture = this.#picture.take(view, nowMs, entriesPerBox);
    return { view, picture, situation: situationOf(view), samples, entriesPerBox };
  }

  #fitBox(entriesPerSecond: number): number {
    const fitting = boxOf(entriesPerSecond);
    // Reduce the entries per box only if the smaller value would also suit twice the current rate.
    // This hysteresis prevents flicker.
    const hasRoom = boxOf(2 * entriesPerSecond) < this.#entriesPerBox;
    if (fitting > this.#entriesPerBox || hasRoom) this.#entriesPerBox = fitting;
    return this.#entriesPerBox;
  }
}

function boxOf(entriesPerSecond: number): number {
  const boxes = Math.max(1, entriesPerSecond / BOXES_PER_SECOND_MAX);
  return 10 ** Math.ceil(Math.log10(boxes));
}
