/**
 * Samples the cluster's activity once per second, and keeps the last two minutes for the charts.
 *
 * @module
 */
import { plural } from "../../../base/text/counted.ts";
import type { LiveView } from "../../../wire/pages/live_view.ts";
import { leaderOf } from "./situation.ts";

export interface Sample {
  readonly atMs: number;
  readonly entriesPerSecond: number | null;
  /** Median commit latency. Null if no entry was committed in the interval. */
  readonly commitMs: number | null;
  /** The number of entries by which each member is behind the leader, by node id. */
  readonly lags: ReadonlyMap<number, number | null>;
}

export const WINDOW_MS = 120_000;
const SAMPLE_MS = 1_000;
/** A jump in the commit index of this size is not throughput. It comes from a restore. */
const ENTRIES_MAX = 1e9;

export class Sampler {
  #lastCommitReading: { readonly atMs: number; readonly commitIndex: number } | null = null;
  #samples: readonly Sample[] = [];

  /** Adds at most one sample per second, and returns all samples. */
  addSample(view: LiveView, nowMs: number): readonly Sample[] {
    const last = this.#lastCommitReading;
    if (last !== null && nowMs - last.atMs < SAMPLE_MS) return this.#samples;
    const commitIndex = Math.max(0, ...view.members.map(({ status }) => status?.commitIndex ?? 0));
    this.#lastCommitReading = { atMs: nowMs, commitIndex };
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

/** Formats a count compactly, such as "1,240", "98k" or "1.2M". */
export function formatCount(count: number | null | undefined): string {
  if (count === null || count === undefined) return "–";
  if (count < 10_000) return Math.round(count).toLocaleString("en");
  return count < 1e6 ? `${(count / 1e3).toFixed(0)}k` : `${(count / 1e6).toFixed(1)}M`;
}

export function rateText(entriesPerSecond: number | null | undefined): string {
  return `${formatCount(entriesPerSecond)} ${plural(Math.round(entriesPerSecond ?? 0), "entry")}/s`;
}

export function latencyText(durationMs: number | null | undefined): string {
  return typeof durationMs === "number" ? `${durationMs.toFixed(1)} ms` : "–";
}

function medianOf(numbers: readonly number[]): number | null {
  return [...numbers].sort((a, b) => a - b)[Math.floor(numbers.length / 2)] ?? null;
}
