/**
 * The one order of all turns of an incident: each node's as they happened, and no message arrives
 * before it is sent.
 *
 * Messages carry no number, so an arrival is paired with a sending by what it says. Some are said
 * again and again, so it takes two passes: first those are paired that date themselves, and put the
 * runs on one clock; by that clock all others are paired, and the order is made anew.
 *
 * Where a message would arrive too early, the clock of its receiver is set forward from there on.
 * So the order is exact, and times across nodes may be off by as long as a message takes.
 *
 * @module
 */
import { clockOffsets } from "./clock_offsets.ts";
import { type MessageEnd, type Run, timeOf } from "./runs.ts";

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
    sending!.isRepeat = !isSurelyFirst(sending!);
  }
  merge(tracks, clockOffsets(tracks));
  for (const group of groups) pair(group);
  return merge(tracks, new Map());
}

/** Right behind a gap, a sending may repeat one that is not recorded. */
function isSurelyFirst(sending: MessageEnd): boolean {
  const { timesMs, beginning: { options, heartbeatMs } } = sending.run;
  return options !== undefined || timeOf(sending) - timesMs[0]! > 2 * heartbeatMs;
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
 * Pairs them from the last arrival back, each with the latest sending that can be its own. Sendings
 * that are left over were lost; arrivals that are have come twice.
 */
function pair({ sendings, arrivals: all }: Alike): void {
  if (sendings.length === 1 && all.length === 1 && all[0]!.cause !== null) return;
  for (const ends of [sendings, all]) ends.sort((a, b) => timeOf(a) - timeOf(b));
  for (const arrival of all) arrival.cause = null;
  for (const sending of sendings.slice(1)) sending.isRepeat = true;
  const arrivals = all.filter((one) => mayBeOf(one, sendings[0]!));
  let last = sendings.length - 1;
  for (let place = arrivals.length - 1; place >= 0; place -= 1) {
    const arrival = arrivals[place]!;
    while (last > 0 && timeOf(sendings[last]!) > timeOf(arrival) + DOUBT_MS) last -= 1;
    // The first sending is kept for the first arrival, whatever the clocks say.
    if (last > 0 || place === 0) arrival.cause = sendings[last--]!;
  }
}

/**
 * Whether an arrival may be that of a sending. Where the sender has recorded since well before it,
 * no sending is missing, whatever the clocks say.
 */
function mayBeOf(arrival: MessageEnd, sending: MessageEnd): boolean {
  if (timeOf(sending) <= timeOf(arrival) + DOUBT_MS) return true;
  const atMs = timeOf(arrival);
  return sending.run.track.some(({ timesMs, beginning: { options, electionTimeoutMs } }) =>
    timesMs[0]! < atMs - (options === undefined ? electionTimeoutMs : 0) && atMs <= timesMs.at(-1)!
  );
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

  /** When its next turn is by its own clock; infinite at its end. */
  get ownMs(): number {
    return this.run === undefined ? Infinity : this.run.timesMs[this.#turn]! + this.#offsetMs;
  }

  /** When that can be at the earliest; infinite while it waits for a sending. */
  get dueMs(): number {
    const arrivals = this.run?.arrivals ?? [];
    let atMs = this.ownMs;
    for (let at = this.#arrival; arrivals[at]?.turn === this.#turn; at += 1) {
      const { cause } = arrivals[at]!;
      if (cause === null) continue;
      if (!this.#isDone(cause)) return Infinity;
      atMs = Math.max(atMs, timeOf(cause) + WAY_MS_MIN);
    }
    return atMs;
  }

  /** The arrival of its next turn whose sending it waits for, if there is one. */
  get awaited(): MessageEnd | undefined {
    const arrivals = this.run?.arrivals ?? [];
    for (let at = this.#arrival; arrivals[at]?.turn === this.#turn; at += 1) {
      const { cause } = arrivals[at]!;
      if (cause !== null && !this.#isDone(cause)) return arrivals[at];
    }
    return undefined;
  }

  /** How long that message has taken, if the clocks are right. */
  get awaitedWayMs(): number {
    const cause = this.awaited!.cause!;
    const sentMs = timeOf(cause) + (this.#offsets.get(cause.run) ?? 0);
    return timeOf(this.awaited!) + (this.#offsets.get(this.run!) ?? 0) - sentMs;
  }

  /** Gives its next turn this time. */
  take(atMs: number): void {
    const run = this.run!;
    while (run.arrivals[this.#arrival]?.turn === this.#turn) this.#arrival += 1;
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
    const first = leastOf(cursors, (one) => one.ownMs);
    if (first === null) return order;
    const circle = circleBefore(first, cursors);
    if (circle.length > 0) {
      wrongPairOf(circle).awaited!.cause = null;
      continue;
    }
    const next = leastOf(cursors, (one) => one.dueMs)!;
    nowMs = Math.max(nowMs, next.dueMs);
    order.push(next.run!);
    next.take(nowMs);
  }
}

/**
 * The cursor of a cycle that most likely waits for the wrong sending. The first suspects are
 * repeated messages that the clocks contradict. The next are pre-votes that were sent soon after
 * their recording began, because an identical one may lie in the gap before it.
 */
function wrongPairOf(circle: readonly Cursor[]): Cursor {
  const repeated = circle.filter(({ awaited }) => awaited!.cause!.isRepeat);
  const preVotes = circle.filter(({ awaited }) => awaited!.isPreVote);
  return leastOf(repeated, (one) => one.awaitedWayMs) ??
    leastOf(preVotes, (one) => one.awaited!.cause!.recordedMs) ??
    leastOf(circle, (one) => one.awaitedWayMs)!;
}

/** Those of which each waits for the next, where a cursor waits for such; else none. */
function circleBefore(first: Cursor, cursors: readonly Cursor[]): Cursor[] {
  const path: Cursor[] = [];
  for (let cursor = first; cursor.awaited !== undefined;) {
    if (path.includes(cursor)) return path.slice(path.indexOf(cursor));
    path.push(cursor);
    const { track } = cursor.awaited.cause!.run;
    cursor = cursors.find(({ run }) => run?.track === track)!;
  }
  return [];
}

/** Null where all are infinite. */
function leastOf(cursors: readonly Cursor[], valueOf: (cursor: Cursor) => number): Cursor | null {
  let found = null;
  let least = Infinity;
  for (const cursor of cursors) {
    const value = valueOf(cursor);
    if (value >= least) continue;
    found = cursor;
    least = value;
  }
  return found;
}
