/**
 * Converts the server's responses into the state that the live page displays.
 *
 * @module
 */
import type { LiveView } from "../../../wire/pages/live_view.ts";
import type { Picture } from "../parts/picture.ts";
import { LivePicture } from "./live_picture.ts";
import { type Sample, Sampler } from "./sampler.ts";
import { type ClusterSituation, situationOf } from "./situation.ts";

export interface PageState {
  readonly view: LiveView;
  /** Its timestamps use the `performance.now()` clock. */
  readonly picture: Picture;
  readonly situation: ClusterSituation;
  readonly samples: readonly Sample[];
  /** The number of log entries that one box in the log drawing represents. */
  readonly entriesPerBox: number;
}

/** A viewer cannot follow a higher rate of new boxes in the log drawing. */
const BOXES_PER_SECOND_MAX = 20;

export class Observer {
  readonly #picture = new LivePicture();
  readonly #sampler = new Sampler();
  #entriesPerBox = 1;

  update(view: LiveView): PageState {
    // Use the monotonic clock, because the charts would freeze if the wall clock were set back.
    const nowMs = performance.now();
    const samples = this.#sampler.addSample(view, nowMs);
    const entriesPerBox = this.#adjustEntriesPerBox(samples.at(-1)?.entriesPerSecond ?? 0);
    const picture = this.#picture.update(view, nowMs, entriesPerBox);
    return { view, picture, situation: situationOf(view), samples, entriesPerBox };
  }

  #adjustEntriesPerBox(entriesPerSecond: number): number {
    const fitting = entriesPerBoxForRate(entriesPerSecond);
    // Shrink the box only if it would also suit twice the rate. This prevents flicker.
    const canShrink = entriesPerBoxForRate(2 * entriesPerSecond) < this.#entriesPerBox;
    if (fitting > this.#entriesPerBox || canShrink) this.#entriesPerBox = fitting;
    return this.#entriesPerBox;
  }
}

function entriesPerBoxForRate(entriesPerSecond: number): number {
  const boxes = Math.max(1, entriesPerSecond / BOXES_PER_SECOND_MAX);
  return 10 ** Math.ceil(Math.log10(boxes));
}
