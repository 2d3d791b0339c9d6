/**
 * The offsets between the clocks of runs. Machines disagree about the time of day, so their
 * messages tell: a way there takes about as long as a way back. Only a run that has exchanged none
 * is placed by its node's other runs, or at last by its time of day.
 *
 * An offset is a guess, and clocks drift: causal_order.ts mends what would arrive too early.
 *
 * @module
 */
import { type Run, timeOf } from "./runs.ts";

/** So many messages of each way are looked at: the first ones, before the clocks have drifted. */
const SAMPLES_MAX = 1_000;

/** By so many milliseconds the time of day may differ from a monotonic clock without any jump. */
const WALL_DOUBT_MS = 100;

/** Wall clocks are recorded in whole milliseconds, and a guess combines several readings. */
const ROUNDING_MS = 5;

/** If the wall clock implies a longer delay of the messages, it is assumed to have been stepped. */
const DELAY_MS_MAX = 5_000;

/** How long each message from one run to another took, if their clocks were the same. */
type Delays = Map<Run, Map<Run, number[]>>;

/** What is to be added to the times of each run, so that they are those of one clock. */
export function clockOffsets(tracks: readonly (readonly Run[])[]): Map<Run, number> {
  // The longest run has the most to say.
  const runs = tracks.flat().sort((a, b) => b.timesMs.length - a.timesMs.length);
  const delays = delaysOf(runs);
  const offsets = new Map<Run, number>();
  while (offsets.size < runs.length) {
    const lone = runs.find((run) => !offsets.has(run))!;
    const placed = byMessages(delays, offsets) ?? besideOwnRuns(tracks, offsets);
    offsets.set(...placed ?? [lone, lone.wallAheadMs.first]);
  }
  return offsets;
}

/** The run without an offset that has the most to go by in one that has, and its own; or null. */
function byMessages(delays: Delays, offsets: ReadonlyMap<Run, number>): [Run, number] | null {
  let best = null;
  for (const [run, offsetMs] of offsets) {
    for (const [other, there] of delays.get(run)!) {
      if (offsets.has(other)) continue;
      const back = delays.get(other)!.get(run)!;
      const weight = (there.length + 1) * (back.length + 1);
      if (weight > (best?.weight ?? 0)) best = { weight, other, offsetMs, there, back };
    }
  }
  if (best === null) return null;
  const { other, there, back } = best;
  if (there.length > 0 && back.length > 0) {
    const bounds = [best.offsetMs - Math.min(...there), best.offsetMs + Math.min(...back)] as const;
    return [other, betweenBounds(other, bounds, offsets)];
  }
  return [other, byOneDirection(other, { delays, offsets, isReceiver: there.length > 0 })];
}

/**
 * The offset of a run between the bounds that messages in both directions give. The bounds are far
 * apart if all messages in one direction were delayed. The node's wall clock then decides, if it
 * agrees with them.
 */
function betweenBounds(
  run: Run,
  [lowMs, highMs]: readonly [number, number],
  offsets: ReadonlyMap<Run, number>,
): number {
  const middleMs = (lowMs + highMs) / 2;
  if (highMs - lowMs <= WALL_DOUBT_MS) return middleMs;
  const agreeing = guessesOf([run.track], offsets).find((guess) =>
    guess.run === run && Math.abs(guess.offsetMs - middleMs) <= (highMs - lowMs) / 2 + ROUNDING_MS
  );
  return agreeing === undefined ? middleMs : Math.min(highMs, Math.max(lowMs, agreeing.offsetMs));
}

/**
 * The offset of a run that only received, or only sent. Such messages give just a bound, because a
 * partition or a stalled disk may have delayed them. The node's wall clock decides if it agrees
 * with the bound.
 */
function byOneDirection(
  run: Run,
  { delays, offsets, isReceiver }: {
    readonly delays: Delays;
    readonly offsets: ReadonlyMap<Run, number>;
    readonly isReceiver: boolean;
  },
): number {
  const bounds = [...offsets].map(([other, offsetMs]) =>
    isReceiver
      ? offsetMs - Math.min(...delays.get(other)!.get(run) ?? [])
      : offsetMs + Math.min(...delays.get(run)!.get(other) ?? [])
  );
  const boundMs = isReceiver ? Math.max(...bounds) : Math.min(...bounds);
  const agreeing = guessesOf([run.track], offsets).find((guess) => {
    const delayMs = isReceiver ? guess.offsetMs - boundMs : boundMs - guess.offsetMs;
    return guess.run === run && delayMs >= 0 && delayMs <= DELAY_MS_MAX;
  });
  return agreeing?.offsetMs ?? boundMs;
}

function delaysOf(runs: readonly Run[]): Delays {
  const delays: Delays = new Map(runs.map((run) => [run, new Map()]));
  const between = (from: Run, to: Run): number[] => {
    const ways = delays.get(from)!;
    return ways.get(to) ?? ways.set(to, []).get(to)!;
  };
  for (const run of runs) {
    for (const arrival of run.arrivals) {
      const { cause } = arrival;
      if (cause === null || cause.isRepeat) continue;
      between(run, cause.run);
      const samples = between(cause.run, run);
      if (samples.length < SAMPLES_MAX) samples.push(timeOf(arrival) - timeOf(cause));
    }
  }
  return delays;
}

/**
 * A run without an offset beside one of its track that has one, and its own by that; or null. Only
 * the time of day says for how long a node was down, and that may have jumped: so the node counts
 * that says the shortest time, and last of all one that says less than none.
 */
function besideOwnRuns(
  tracks: readonly (readonly Run[])[],
  offsets: ReadonlyMap<Run, number>,
): [Run, number] | null {
  const [best] = guessesOf(tracks, offsets);
  return best === undefined ? null : [best.run, best.offsetMs];
}

/** The offsets that the wall clocks give to runs beside placed ones, the most credible first. */
function guessesOf(
  tracks: readonly (readonly Run[])[],
  offsets: ReadonlyMap<Run, number>,
): { readonly run: Run; readonly offsetMs: number }[] {
  const guesses = tracks.flatMap((runs) =>
    runs.slice(1).flatMap((after, place) => {
      const before = runs[place]!;
      if (offsets.has(before) === offsets.has(after)) return [];
      const saidMs = after.wallAheadMs.first - before.wallAheadMs.last;
      const doubt = saidMs < -WALL_DOUBT_MS ? Number.MAX_VALUE : saidMs;
      const downMs = Math.max(0, saidMs);
      if (offsets.has(after)) {
        return [{ doubt, run: before, offsetMs: offsets.get(after)! - downMs }];
      }
      const later = runs.slice(place + 2).find((other) => offsets.has(other));
      const latestMs = later && offsets.get(later)! + later.timesMs[0]! - after.timesMs.at(-1)!;
      const offsetMs = Math.min(offsets.get(before)! + downMs, latestMs ?? Infinity);
      return [{ doubt, run: after, offsetMs }];
    })
  );
  return guesses.sort((a, b) => a.doubt - b.doubt);
}
