/**
 * The one order of all turns of an incident: each node's as they happened, and no message arrives
 * before it is sent.
 *
 * Messages carry no number, so an arrival is paired with a sending by what it says. Some are said
 * again and again, so it takes two passes: first those are paired that date themselves, and put the
 * runs on one clock; by that clock all others are paired, and the order is made anew.
 *
 * Where a message would arrive too early, the clock of its receiver is set forward from there on.
 * So the order is exact, and times across nodes are right to about the way of one message.
 *
 * @module
 */
import { clockOffsets } from "./clock_offsets.ts";
import type { MessageEnd, Run } from "./runs.ts";

/** The least that a message takes, in milliseconds. */
const WAY_MS_MIN = 0.01;

/** By so much an arrival may seem to be before its sending, for all that is known of the clocks. */
const DOUBT_MS = 2;

/** The ends of all messages that say the same. */
interface Alike {
  readonly sendings: MessageEnd[];
  readonly arrivals: MessageEnd[];
}

/**
 * Gives the runs the times of one clock, and their arrivals their causes.
 *
 * @returns The run of each turn, in their order.
 */
export function orderTurns(tracks: readonly (readonly Run[])[]): Run[] {
  const groups = groupsOf(tracks.flat());
  for (const { sendings: [sending], arrivals: [arrival] } of groups) {
    if (arrival!.isDated) arrival!.cause = sending!;
  }
  merge(tracks, clockOffsets(tracks));
  for (const group of groups) pair(group);
  return merge(tracks, new Map());
}

/** Those that have ends of both kinds. */
function groupsOf(runs: readonly Run[]): Alike[] {
  const groups = new Map<string | null, Alike>();
  for (const sending of runs.flatMap((run) => run.sendings)) {
    const group = groups.get(sending.key);
    if (group !== undefined) group.sendings.push(sending);
    else if (sending.key !== null) groups.set(sending.key, { sendings: [sending], arrivals: [] });
  }
  for (const arrival of runs.flatMap((run) => run.arrivals)) {
    groups.get(arrival.key)?.arrivals.push(arrival);
  }
  return [...groups.values()].filter(({ arrivals }) => arrivals.length > 0);
}

/**
 * Pairs them from the last arrival back, each with the latest sending that can be its own. Those
 * that are left over were lost.
 */
function pair({ sendings, arrivals }: Alike): void {
  if (sendings.length === 1 && arrivals.length === 1 && arrivals[0]!.isDated) return;
  const timeOf = ({ run, turn }: MessageEnd): number => run.timesMs[turn]!;
  for (const ends of [sendings, arrivals]) ends.sort((a, b) => timeOf(a) - timeOf(b));
  let last = sendings.length - 1;
  for (let place = arrivals.length - 1; place >= 0; place -= 1) {
    const arrival = arrivals[place]!;
    const latestMs = timeOf(arrival) + DOUBT_MS;
    while (last > place && timeOf(sendings[last]!) > latestMs) last -= 1;
    const sending = sendings[last];
    const isFit = sending !== undefined &&
      (timeOf(sending) <= latestMs || isRecordedAround(sending.run, timeOf(arrival)));
    arrival.cause = isFit ? sending : null;
    if (isFit) last -= 1;
  }
}

/** Where the sender recorded long before an arrival, it has the sending, whatever its clock says. */
function isRecordedAround({ timesMs, beginning }: Run, atMs: number): boolean {
  return timesMs[0]! < atMs - (beginning.options === undefined ? beginning.electionTimeoutMs : 0);
}

/** How far a track is in the merge. */
class Cursor {
  /** How many turns of each run have their place; shared by all cursors. */
  readonly #doneCounts: Map<Run, number>;
  readonly #offsets: ReadonlyMap<Run, number>;
  readonly #later: Run[];
  run: Run | undefined;
  #turn = 0;
  #arrival = 0;
  #offsetMs = 0;

  constructor(
    runs: readonly Run[],
    shared: { readonly doneCounts: Map<Run, number>; readonly offsets: ReadonlyMap<Run, number> },
  ) {
    this.#doneCounts = shared.doneCounts;
    this.#offsets = shared.offsets;
    this.#later = [...runs];
    this.#nextRun();
  }

  /** When its next turn is by its own clock. */
  get ownMs(): number {
    return this.run === undefined ? Infinity : this.run.timesMs[this.#turn]! + this.#offsetMs;
  }

  /** When that can be at the earliest; infinite while it waits for a sending. */
  get dueMs(): number {
    let atMs = this.ownMs;
    const arrivals = this.run?.arrivals ?? [];
    for (let at = this.#arrival; arrivals[at]?.turn === this.#turn; at += 1) {
      const { cause } = arrivals[at]!;
      if (cause === null) continue;
      if (!this.#isDone(cause)) return Infinity;
      atMs = Math.max(atMs, cause.run.timesMs[cause.turn]! + WAY_MS_MIN);
    }
    return atMs;
  }

  /** Gives its next turn this time. A sending that it still waits for was not its own. */
  take(atMs: number): void {
    const run = this.run!;
    for (; run.arrivals[this.#arrival]?.turn === this.#turn; this.#arrival += 1) {
      const arrival = run.arrivals[this.#arrival]!;
      if (arrival.cause !== null && !this.#isDone(arrival.cause)) arrival.cause = null;
    }
    this.#offsetMs = atMs - run.timesMs[this.#turn]!;
    run.timesMs[this.#turn] = atMs;
    this.#doneCounts.set(run, this.#turn += 1);
    if (this.#turn === run.timesMs.length) this.#nextRun();
  }

  #isDone({ run, turn }: MessageEnd): boolean {
    return turn < (this.#doneCounts.get(run) ?? 0);
  }

  #nextRun(): void {
    this.run = this.#later.shift();
    this.#turn = 0;
    this.#arrival = 0;
    this.#offsetMs = this.run === undefined ? 0 : this.#offsets.get(this.run) ?? 0;
  }
}

function merge(tracks: readonly (readonly Run[])[], offsets: ReadonlyMap<Run, number>): Run[] {
  const doneCounts = new Map<Run, number>();
  const cursors = tracks.map((runs) => new Cursor(runs, { doneCounts, offsets }));
  const order: Run[] = [];
  for (let nowMs = -Infinity;;) {
    // Where all wait for each other, a pair is wrong.
    const next = earliest(cursors, (one) => one.dueMs) ?? earliest(cursors, (one) => one.ownMs);
    if (next === null) return order;
    nowMs = Math.max(nowMs, next.atMs);
    order.push(next.cursor.run!);
    next.cursor.take(nowMs);
  }
}

function earliest(
  cursors: readonly Cursor[],
  timeOf: (cursor: Cursor) => number,
): { readonly cursor: Cursor; readonly atMs: number } | null {
  let found = null;
  for (const cursor of cursors) {
    const atMs = timeOf(cursor);
    if (atMs < (found?.atMs ?? Infinity)) found = { cursor, atMs };
  }
  return found;
}
