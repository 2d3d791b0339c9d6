/**
 * The time axis of an incident. Long gaps without recorded data are compressed, so positions on the
 * axis (in milliseconds) differ from the real time after such a gap.
 *
 * @module
 */
import type { Span } from "../../incident/report/report.ts";
import { countUntil } from "../parts/count_until.ts";

/** Longer gaps are compressed to this length. */
const GAP_MS = 2_000;

type Point = readonly [atMs: number, position: number];

export class Axis {
  /** The time ranges of the compressed gaps. */
  readonly gaps: Span[] = [];
  readonly length: number;
  /** The mapping from time to position is linear between consecutive points. */
  readonly #points: Point[] = [[0, 0]];

  constructor(recorded: readonly Span[]) {
    let [lastMs, skippedMs] = [0, 0];
    for (const [fromMs, untilMs] of recorded) {
      if (fromMs - lastMs > GAP_MS) {
        this.gaps.push([lastMs, fromMs]);
        this.#points.push([lastMs, lastMs - skippedMs]);
        skippedMs += fromMs - lastMs - GAP_MS;
        this.#points.push([fromMs, fromMs - skippedMs]);
      }
      lastMs = untilMs;
    }
    this.length = Math.max(1, lastMs - skippedMs);
  }

  positionOf(atMs: number): number {
    return this.#interpolate(atMs, 0);
  }

  timeAt(position: number): number {
    return this.#interpolate(position, 1);
  }

  #interpolate(value: number, from: 0 | 1): number {
    const to = from === 0 ? 1 : 0;
    const count = Math.max(1, countUntil(this.#points, value, (point) => point[from]));
    const [before, next] = [this.#points[count - 1]!, this.#points[count]];
    const slope = next === undefined
      ? 1
      : (next[to] - before[to]) / (next[from] - before[from] || 1);
    return before[to] + (value - before[from]) * slope;
  }
}
