/**
 * The offsets between the clocks of runs. Machines disagree about the time of day, so their
 * messages tell: a way there takes about as long as a way back. Only a run that has exchanged none
 * is placed by its node's other runs, or at last by its time of day.
 *
 * An offset is a guess, and clocks drift: causal_order.ts mends what would arrive before it is sent.
 *
 * @module
 */
import type { MessageEnd, Run } from "./runs.ts";

/** So many messages of each way are looked at: the first ones, before the clocks have drifted. */
const SAMPLES_MAX = 100;

/** By how much later than it was sent each message from one run arrived at another, by its clock. */
type Delays = Map<Run, Map<Run, number[]>>;

/** What is to be added to the times of each run, so that they are those of one clock. */
export function clockOffsets(tracks: readonly (readonly Run[])[]): Map<Run, number> {
  // The longest run has the most to say.
  const runs = tracks.flat().sort((a, b) => b.timesMs.length - a.timesMs.length);
  const delays = delaysOf(runs);
  const offsets = new Map<Run, number>();
  while (offsets.size < runs.length) {
    const lone = runs.find((run) => !offsets.has(run))!;
    const [first, offsetMs] = besideOwnRuns(tracks, offsets) ?? [lone, lone.wallAheadMs.first];
    offsets.set(first, offsetMs);
    const placed = [first];
    for (const run of placed) {
      for (const [other, there] of delays.get(run) ?? []) {
        if (offsets.has(other)) continue;
        offsets.set(other, offsets.get(run)! - aheadMs(there, delays.get(other)!.get(run)!));
        placed.push(other);
      }
    }
  }
  return offsets;
}

function delaysOf(runs: readonly Run[]): Delays {
  const delays: Delays = new Map(runs.map((run) => [run, new Map()]));
  const between = (from: Run, to: Run): number[] => {
    const ways = delays.get(from)!;
    return ways.get(to) ?? ways.set(to, []).get(to)!;
  };
  const timeOf = ({ run, turn }: MessageEnd): number => run.timesMs[turn]!;
  for (const run of runs) {
    for (const arrival of run.arrivals) {
      const { cause } = arrival;
      if (cause === null) continue;
      between(run, cause.run);
      const samples = between(cause.run, run);
      if (samples.length < SAMPLES_MAX) samples.push(timeOf(arrival) - timeOf(cause));
    }
  }
  return delays;
}

/** How far the clock at the other end is ahead. Messages that waited say little: quick ones count. */
function aheadMs(there: readonly number[], back: readonly number[]): number {
  const quick = (samples: readonly number[]): number | undefined =>
    [...samples].sort((a, b) => a - b)[samples.length >> 2];
  const [thereMs, backMs] = [quick(there), quick(back)];
  if (thereMs === undefined) return -backMs!;
  return backMs === undefined ? thereMs : (thereMs - backMs) / 2;
}

/** A run without an offset beside one of its track that has one, and its own by that; or null. */
function besideOwnRuns(
  tracks: readonly (readonly Run[])[],
  offsets: ReadonlyMap<Run, number>,
): [Run, number] | null {
  for (const runs of tracks) {
    for (const [place, run] of runs.entries()) {
      if (offsets.has(run)) continue;
      const [before, next] = [runs[place - 1], runs[place + 1]];
      const later = runs.slice(place + 1).find((other) => offsets.has(other));
      let offsetMs: number;
      if (before !== undefined && offsets.has(before)) {
        offsetMs = offsets.get(before)! + downMs(before, run);
      } else if (next !== undefined && next === later) {
        offsetMs = offsets.get(next)! - downMs(run, next);
      } else continue;
      if (later === undefined) return [run, offsetMs];
      const latestMs = offsets.get(later)! + later.timesMs[0]! - run.timesMs.at(-1)!;
      return [run, Math.min(offsetMs, latestMs)];
    }
  }
  return null;
}

/** For how long the clock of a black box stood between two runs: only the time of day can say. */
function downMs(before: Run, after: Run): number {
  return Math.max(0, after.wallAheadMs.first - before.wallAheadMs.last);
}
