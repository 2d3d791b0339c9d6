/**
 * The measures of the cluster's activity in the last two minutes, a sample a second. The page
 * gathers it itself, from the moment that it is opened.
 *
 * @module
 */
import { wordFor } from "../../../base/counted.ts";
import type { LiveView } from "../../../core/wire/messages/live_view.ts";
import { leaderOf } from "./situation.ts";

/** How the cluster was in one second. */
export interface Sample {
  readonly atMs: number;
  /** Entries that were committed a second. */
  readonly entriesPerSecond: number | null;
  /** The median time that an entry took until it was committed; null where there was none. */
  readonly commitMs: number | null;
  /** How many entries each member is behind the leader. */
  readonly lags: ReadonlyMap<number, number | null>;
}

/** So far back do the charts go. */
export const WINDOW_MS = 120_000;
const SAMPLE_MS = 1_000;
/** More are no entries: a restored cluster goes on from an index that is higher by far. */
const ENTRIES_MAX = 1e9;

export class Measures {
  #last: { readonly atMs: number; readonly commitIndex: number } | null = null;
  #samples: readonly Sample[] = [];

  /** Takes an answer that came at `nowMs`. */
  take(view: LiveView, nowMs: number): readonly Sample[] {
    const last = this.#last;
    if (last !== null && nowMs - last.atMs < SAMPLE_MS) return this.#samples;
    const commitIndex = Math.max(0, ...view.members.map(({ status }) => status?.commitIndex ?? 0));
    this.#last = { atMs: nowMs, commitIndex };
    if (last === null) return this.#samples;
    const entries = commitIndex - last.commitIndex;
    const isKnown = entries >= 0 && entries < ENTRIES_MAX && commitIndex > 0;
    const leader = leaderOf(view);
    const sample: Sample = {
      atMs: nowMs,
      entriesPerSecond: isKnown ? entries * 1000 / (nowMs - last.atMs) : null,
      commitMs: entries > 0 ? medianOf(leader?.activity?.commitMs ?? []) : null,
      lags: new Map(
        view.members.filter(({ id }) => id !== leader?.id).map(({ id, lag }) => [id, lag]),
      ),
    };
    this.#samples = [
      ...this.#samples.filter(({ atMs }) => atMs > nowMs - WINDOW_MS - 2 * SAMPLE_MS),
      sample,
    ];
    return this.#samples;
  }
}

/** 1,240 or 98.3k: what the eye takes in at once. */
export function countOf(count: number | null | undefined): string {
  if (count === null || count === undefined) return "–";
  if (count < 10_000) return Math.round(count).toLocaleString("en");
  return count < 1e6 ? `${(count / 1e3).toFixed(0)}k` : `${(count / 1e6).toFixed(1)}M`;
}

/** "1 entry/s", "12 entries/s". */
export function sayRate(entriesPerSecond: number | null | undefined): string {
  return `${countOf(entriesPerSecond)} ${wordFor(Math.round(entriesPerSecond ?? 0), "entry")}/s`;
}

function medianOf(numbers: readonly number[]): number | null {
  return [...numbers].sort((a, b) => a - b)[Math.floor(numbers.length / 2)] ?? null;
}
