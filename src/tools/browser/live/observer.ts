/**
 * The observer of a cluster: it turns the server's answers, one after the other, into the state
 * that the page shows.
 *
 * @module
 */
import type { LiveView } from "../../../core/wire/messages/live_view.ts";
import type { Picture } from "../parts/picture.ts";
import { LivePicture } from "./live_picture.ts";
import { Measures, type Sample } from "./measures.ts";
import { type Situation, situationOf } from "./situation.ts";

/** What the page shows of an answer, and of those before. */
export interface Seen {
  readonly view: LiveView;
  /** On the clock of `performance.now()`. */
  readonly picture: Picture;
  readonly situation: Situation;
  readonly samples: readonly Sample[];
  /** So many entries are drawn as one. */
  readonly entriesPerBox: number;
}

/** More boxes a second are not followed by eyes. */
const BOXES_PER_SECOND_MAX = 20;

export class Observer {
  readonly #picture = new LivePicture();
  readonly #measures = new Measures();
  #entriesPerBox = 1;

  /** Takes an answer that has just come. */
  take(view: LiveView): Seen {
    // The time of day may be set back, and the charts would wait until it has come again.
    const nowMs = performance.now();
    const samples = this.#measures.take(view, nowMs);
    const entriesPerBox = this.#fitBox(samples.at(-1)?.entriesPerSecond ?? 0);
    const picture = this.#picture.take(view, nowMs, entriesPerBox);
    return { view, picture, situation: situationOf(view), samples, entriesPerBox };
  }

  #fitBox(entriesPerSecond: number): number {
    const fitting = boxOf(entriesPerSecond);
    // A box becomes smaller only where there is room for twice as much, and does not flicker so.
    const hasRoom = boxOf(2 * entriesPerSecond) < this.#entriesPerBox;
    if (fitting > this.#entriesPerBox || hasRoom) this.#entriesPerBox = fitting;
    return this.#entriesPerBox;
  }
}

function boxOf(entriesPerSecond: number): number {
  const boxes = Math.max(1, entriesPerSecond / BOXES_PER_SECOND_MAX);
  return 10 ** Math.ceil(Math.log10(boxes));
}
