/**
 * Estimates the clock offsets between runs (see runs.ts).
 *
 * The wall clocks of different hosts disagree, so the runs are *aligned* one at a time. Each step
 * uses the first of these estimators that applies to an unaligned run:
 *
 * 1. Messages in both directions give two bounds, and the latencies are assumed to be similar.
 * 2. Messages in one direction give one bound.
 * 3. The node's wall clock gives the downtime between the run and an aligned run next to it.
 * 4. The wall clock gives the offset itself.
 *
 * causal_order.ts corrects any message that would still arrive before it was sent.
 *
 * @module
 */
import { messageTimeMs, type RecordedRun } from "./runs.ts";

/**
 * The limit per direction. The earliest messages are used, because clock drift affects them least.
 */
const SAMPLES_MAX = 1_000;

/** Exceeds the weight that any number of samples can give. */
const PRECISE_WEIGHT = (SAMPLES_MAX + 1) ** 2;

/** A larger difference between the wall clock and the monotonic clock counts as a clock jump. */
const WALL_SKEW_MS = 100;

/** Wall clocks are recorded in whole milliseconds, and an estimate combines several readings. */
const ROUNDING_MS = 5;

/** If a wall clock implies a longer message delay, the clock is assumed to have jumped. */
const DELAY_MS_MAX = 5_000;

/** Message latencies without clock correction, by sending run and then by receiving run. */
type UncorrectedLatencies = Map<RecordedRun, Map<RecordedRun, number[]>>;

/** The offsets of the runs that are aligned so far. */
type Offsets = ReadonlyMap<RecordedRun, number>;

interface Estimate {
  readonly run: RecordedRun;
  readonly offsetMs: number;
}

/** Returns the offset to add to each run's times to convert them to one clock. */
export function clockOffsets(
  tracks: readonly (readonly RecordedRun[])[],
): Map<RecordedRun, number> {
  // Start with the longest run, because it provides the most data.
  const runs = tracks.flat().sort((a, b) => b.timesMs.length - a.timesMs.length);
  const latencies = collectLatencies(runs);
  const offsets = new Map<RecordedRun, number>();
  while (offsets.size < runs.length) {
    const longest = runs.find((run) => !offsets.has(run))!;
    const { run, offsetMs } = estimateFromMessages(latencies, offsets) ??
      estimatesFromDowntime(tracks, offsets)[0] ??
      { run: longest, offsetMs: longest.wallAheadMs.first };
    offsets.set(run, offsetMs);
  }
  return offsets;
}

/**
 * Returns the unaligned run that has the most message samples with an aligned run, and its offset.
 * A pair with a short round trip takes precedence, because delayed messages give only wide bounds.
 */
function estimateFromMessages(latencies: UncorrectedLatencies, offsets: Offsets): Estimate | null {
  let best = null;
  for (const [aligned, alignedMs] of offsets) {
    // `received` and `sent` are the latencies of the messages that `run` has received and sent.
    for (const [run, received] of latencies.get(aligned)!) {
      if (offsets.has(run)) continue;
      const sent = latencies.get(run)!.get(aligned)!;
      const isPrecise = Math.min(...received) + Math.min(...sent) <= WALL_SKEW_MS;
      const weight = (received.length + 1) * (sent.length + 1) + (isPrecise ? PRECISE_WEIGHT : 0);
      if (weight > (best?.weight ?? 0)) best = { weight, run, alignedMs, received, sent };
    }
  }
  if (best === null) return null;
  const { run, alignedMs, received, sent } = best;
  const isReceiver = received.length > 0;
  if (isReceiver && sent.length > 0) {
    const bounds = [alignedMs - Math.min(...received), alignedMs + Math.min(...sent)] as const;
    return { run, offsetMs: offsetFromBothDirections(run, bounds, offsets) };
  }
  return { run, offsetMs: offsetFromOneDirection(run, { latencies, offsets, isReceiver }) };
}

/**
 * Normally returns the midpoint. The bounds are far apart if all messages in one direction were
 * delayed. The wall-clock estimate is then used if it lies within the bounds.
 */
function offsetFromBothDirections(
  run: RecordedRun,
  [lowMs, highMs]: readonly [number, number],
  offsets: Offsets,
): number {
  const middleMs = (lowMs + highMs) / 2;
  if (highMs - lowMs <= WALL_SKEW_MS) return middleMs;
  const toleranceMs = (highMs - lowMs) / 2 + ROUNDING_MS;
  const agreeing = estimatesFromDowntime([run.track], offsets).find((estimate) =>
    estimate.run === run && Math.abs(estimate.offsetMs - middleMs) <= toleranceMs
  );
  return agreeing === undefined ? middleMs : Math.min(highMs, Math.max(lowMs, agreeing.offsetMs));
}

/**
 * Messages in one direction give only a bound, because they may all have been delayed. The
 * wall-clock estimate is used if it is consistent with the bound.
 */
function offsetFromOneDirection(
  run: RecordedRun,
  { latencies, offsets, isReceiver }: {
    readonly latencies: UncorrectedLatencies;
    readonly offsets: Offsets;
    readonly isReceiver: boolean;
  },
): number {
  const bounds = [...offsets].map(([other, offsetMs]) =>
    isReceiver
      ? offsetMs - Math.min(...latencies.get(other)!.get(run) ?? [])
      : offsetMs + Math.min(...latencies.get(run)!.get(other) ?? [])
  );
  const boundMs = isReceiver ? Math.max(...bounds) : Math.min(...bounds);
  const agreeing = estimatesFromDowntime([run.track], offsets).find((estimate) => {
    const delayMs = isReceiver ? estimate.offsetMs - boundMs : boundMs - estimate.offsetMs;
    return estimate.run === run && delayMs >= 0 && delayMs <= DELAY_MS_MAX;
  });
  return agreeing?.offsetMs ?? boundMs;
}

function collectLatencies(runs: readonly RecordedRun[]): UncorrectedLatencies {
  const latencies: UncorrectedLatencies = new Map(runs.map((run) => [run, new Map()]));
  for (const run of runs) {
    for (const arrival of run.arrivals) {
      const { matchingSend } = arrival;
      if (matchingSend === null || matchingSend.isRepeat) continue;
      // Every pair of runs with a message has a list for both directions.
      latencies.get(run)!.getOrInsert(matchingSend.run, []);
      const samples = latencies.get(matchingSend.run)!.getOrInsert(run, []);
      if (samples.length < SAMPLES_MAX) {
        samples.push(messageTimeMs(arrival) - messageTimeMs(matchingSend));
      }
    }
  }
  return latencies;
}

/**
 * Returns wall-clock estimates for the offsets of runs next to an aligned run, best first. The wall
 * clock may have jumped between two runs, so the shortest downtime is preferred and a negative one
 * comes last.
 */
function estimatesFromDowntime(
  tracks: readonly (readonly RecordedRun[])[],
  offsets: Offsets,
): Estimate[] {
  const estimates = tracks.flatMap((runs) =>
    runs.slice(1).flatMap((after, index) => {
      const before = runs[index]!;
      if (offsets.has(before) === offsets.has(after)) return [];
      const gapMs = after.wallAheadMs.first - before.wallAheadMs.last;
      const rank = gapMs < -WALL_SKEW_MS ? Number.MAX_VALUE : gapMs;
      const downtimeMs = Math.max(0, gapMs);
      if (offsets.has(after)) {
        return [{ rank, run: before, offsetMs: offsets.get(after)! - downtimeMs }];
      }
      // The run must end before the next aligned run of its track begins.
      const next = runs.slice(index + 2).find((other) => offsets.has(other));
      const offsetMsMax = next && offsets.get(next)! + next.timesMs[0]! - after.timesMs.at(-1)!;
      const offsetMs = Math.min(offsets.get(before)! + downtimeMs, offsetMsMax ?? Infinity);
      return [{ rank, run: after, offsetMs }];
    })
  );
  return estimates.sort((a, b) => a.rank - b.rank);
}
