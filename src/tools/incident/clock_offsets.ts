/**
 * Estimates the clock offsets between runs (see runs.ts).
 *
 * The wall clocks of different hosts disagree, so the offsets are derived from messages, assuming a
 * similar latency in both directions. A run without messages is aligned with the other runs of its
 * node or, as a last resort, by its wall clock. causal_order.ts corrects any message that would
 * still arrive before it was sent.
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

/** Returns the offset to add to each run's times to convert them to one clock. */
export function clockOffsets(
  tracks: readonly (readonly RecordedRun[])[],
): Map<RecordedRun, number> {
  // Start with the longest run, because it provides the most data.
  const runs = tracks.flat().sort((a, b) => b.timesMs.length - a.timesMs.length);
  const delays = collectMessageDelays(runs);
  const offsets = new Map<RecordedRun, number>();
  while (offsets.size < runs.length) {
    const lone = runs.find((run) => !offsets.has(run))!;
    const placed = offsetFromMessages(delays, offsets) ?? offsetFromAdjacentRun(tracks, offsets);
    offsets.set(...placed ?? [lone, lone.wallAheadMs.first]);
  }
  return offsets;
}

/**
 * Returns the unaligned run that has the most message samples with an aligned run, and its offset.
 * A pair with a short round trip takes precedence, because delayed messages give only wide bounds.
 */
function offsetFromMessages(
  delays: UncorrectedLatencies,
  offsets: ReadonlyMap<RecordedRun, number>,
): [RecordedRun, number] | null {
  let best = null;
  for (const [run, offsetMs] of offsets) {
    for (const [other, there] of delays.get(run)!) {
      if (offsets.has(other)) continue;
      const back = delays.get(other)!.get(run)!;
      const isPrecise = Math.min(...there) + Math.min(...back) <= WALL_SKEW_MS;
      const weight = (there.length + 1) * (back.length + 1) + (isPrecise ? PRECISE_WEIGHT : 0);
      if (weight > (best?.weight ?? 0)) best = { weight, other, offsetMs, there, back };
    }
  }
  if (best === null) return null;
  const { other, there, back } = best;
  if (there.length > 0 && back.length > 0) {
    const bounds = [best.offsetMs - Math.min(...there), best.offsetMs + Math.min(...back)] as const;
    return [other, offsetBetweenBounds(other, bounds, offsets)];
  }
  return [other, offsetFromOneDirection(other, { delays, offsets, isReceiver: there.length > 0 })];
}

/**
 * Normally returns the midpoint. The bounds are far apart if all messages in one direction were
 * delayed. The wall-clock estimate is then used if it lies within the bounds.
 */
function offsetBetweenBounds(
  run: RecordedRun,
  [lowMs, highMs]: readonly [number, number],
  offsets: ReadonlyMap<RecordedRun, number>,
): number {
  const middleMs = (lowMs + highMs) / 2;
  if (highMs - lowMs <= WALL_SKEW_MS) return middleMs;
  const agreeing = wallClockEstimates([run.track], offsets).find((guess) =>
    guess.run === run && Math.abs(guess.offsetMs - middleMs) <= (highMs - lowMs) / 2 + ROUNDING_MS
  );
  return agreeing === undefined ? middleMs : Math.min(highMs, Math.max(lowMs, agreeing.offsetMs));
}

/**
 * Messages in one direction give only a bound, because they may all have been delayed. The
 * wall-clock estimate is used if it is consistent with the bound.
 */
function offsetFromOneDirection(
  run: RecordedRun,
  { delays, offsets, isReceiver }: {
    readonly delays: UncorrectedLatencies;
    readonly offsets: ReadonlyMap<RecordedRun, number>;
    readonly isReceiver: boolean;
  },
): number {
  const bounds = [...offsets].map(([other, offsetMs]) =>
    isReceiver
      ? offsetMs - Math.min(...delays.get(other)!.get(run) ?? [])
      : offsetMs + Math.min(...delays.get(run)!.get(other) ?? [])
  );
  const boundMs = isReceiver ? Math.max(...bounds) : Math.min(...bounds);
  const agreeing = wallClockEstimates([run.track], offsets).find((guess) => {
    const delayMs = isReceiver ? guess.offsetMs - boundMs : boundMs - guess.offsetMs;
    return guess.run === run && delayMs >= 0 && delayMs <= DELAY_MS_MAX;
  });
  return agreeing?.offsetMs ?? boundMs;
}

function collectMessageDelays(runs: readonly RecordedRun[]): UncorrectedLatencies {
  const delays: UncorrectedLatencies = new Map(runs.map((run) => [run, new Map()]));
  const between = (from: RecordedRun, to: RecordedRun): number[] => {
    const links = delays.get(from)!;
    return links.get(to) ?? links.set(to, []).get(to)!;
  };
  for (const run of runs) {
    for (const arrival of run.arrivals) {
      const { matchingSend } = arrival;
      if (matchingSend === null || matchingSend.isRepeat) continue;
      between(run, matchingSend.run);
      const samples = between(matchingSend.run, run);
      if (samples.length < SAMPLES_MAX) {
        samples.push(messageTimeMs(arrival) - messageTimeMs(matchingSend));
      }
    }
  }
  return delays;
}

/** Returns an unaligned run next to an aligned run of the same track, and its offset. */
function offsetFromAdjacentRun(
  tracks: readonly (readonly RecordedRun[])[],
  offsets: ReadonlyMap<RecordedRun, number>,
): [RecordedRun, number] | null {
  const [best] = wallClockEstimates(tracks, offsets);
  return best === undefined ? null : [best.run, best.offsetMs];
}

/**
 * Returns wall-clock estimates for the offsets of runs next to an aligned run, best first. The wall
 * clock may have jumped between two runs, so the shortest downtime is preferred and a negative one
 * comes last.
 */
function wallClockEstimates(
  tracks: readonly (readonly RecordedRun[])[],
  offsets: ReadonlyMap<RecordedRun, number>,
): { readonly run: RecordedRun; readonly offsetMs: number }[] {
  const guesses = tracks.flatMap((runs) =>
    runs.slice(1).flatMap((after, index) => {
      const before = runs[index]!;
      if (offsets.has(before) === offsets.has(after)) return [];
      const gapMs = after.wallAheadMs.first - before.wallAheadMs.last;
      const doubt = gapMs < -WALL_SKEW_MS ? Number.MAX_VALUE : gapMs;
      const downMs = Math.max(0, gapMs);
      if (offsets.has(after)) {
        return [{ doubt, run: before, offsetMs: offsets.get(after)! - downMs }];
      }
      const later = runs.slice(index + 2).find((other) => offsets.has(other));
      const latestMs = later && offsets.get(later)! + later.timesMs[0]! - after.timesMs.at(-1)!;
      const offsetMs = Math.min(offsets.get(before)! + downMs, latestMs ?? Infinity);
      return [{ doubt, run: after, offsetMs }];
    })
  );
  return guesses.sort((a, b) => a.doubt - b.doubt);
}
