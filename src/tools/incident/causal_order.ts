/**
 * Merges the turns of all nodes into one causal order. The turns of each node keep their order, and
 * no message arrives before it was sent. See runs.ts for the terms turn, run and track.
 *
 * Messages have no ids, so an arrival is paired with its send by the message content. Some messages
 * are repeated with identical content, so pairing takes two passes:
 * 1. Pair the messages whose content identifies their send time, and use these pairs to align the
 *    clocks of all runs.
 * 2. Pair the remaining messages by the aligned times, and compute the order again.
 *
 * If a message would arrive before it was sent, the receiver's clock is moved forward from that
 * point on. The order is therefore exact, but times on different nodes can be off by up to one
 * message latency. A pass counts the corrections of earlier passes, and adds only what is missing.
 *
 * @module
 */
import { clockOffsets } from "./clock_offsets.ts";
import { type MessageSendOrArrival, messageTimeMs, type RecordedRun } from "./runs.ts";

/** The minimum latency that is assumed for a message. */
const LATENCY_MS_MIN = 0.01;

/** An arrival may appear this long before its send, because clock alignment is imprecise. */
const SKEW_MS = 2;

interface MessageGroup {
  readonly sends: MessageSendOrArrival[];
  readonly arrivals: MessageSendOrArrival[];
}

/**
 * Converts the times of all runs to one clock, and links each arrival to its send. Modifies the
 * runs in place.
 *
 * @returns The run of each turn, in causal order.
 */
export function orderTurns(tracks: readonly (readonly RecordedRun[])[]): RecordedRun[] {
  const groups = groupByMessageKey(tracks.flat());
  for (const { sends: [send], arrivals: [arrival] } of groups) {
    if (arrival!.identifiesSendTime) arrival!.matchingSend = send!;
    send!.isRepeat = !isSurelyFirstSend(send!);
  }
  for (const [{ timesMs }, offsetMs] of clockOffsets(tracks)) {
    for (const turn of timesMs.keys()) timesMs[turn]! += offsetMs;
  }
  mergeTracks(tracks);
  const tooEarly = groups.filter(isFirstArrivalTooEarly);
  for (const group of groups) pairSendsWithArrivals(group);
  const order = mergeTracks(tracks);
  // The new pairs can move a clock so far that a further arrival matches its send.
  const nowMatching = tooEarly.filter((group) => !isFirstArrivalTooEarly(group));
  if (nowMatching.length === 0) return order;
  for (const group of nowMatching) pairSendsWithArrivals(group);
  return mergeTracks(tracks);
}

/** True if no recorded send can have caused the first arrival, according to the current times. */
function isFirstArrivalTooEarly({ sends, arrivals }: MessageGroup): boolean {
  return !mayMatch(arrivals[0]!, sends[0]!);
}

/**
 * False if the send occurred just after a gap in the recording, because it may then repeat an
 * unrecorded message.
 */
function isSurelyFirstSend(send: MessageSendOrArrival): boolean {
  const { timesMs, beginning: { options, heartbeatMs } } = send.run;
  return options !== undefined || messageTimeMs(send) - timesMs[0]! > 2 * heartbeatMs;
}

function groupByMessageKey(runs: readonly RecordedRun[]): MessageGroup[] {
  const groups = new Map<string | null, MessageGroup>();
  for (const send of runs.flatMap((run) => run.sends)) {
    const group = groups.get(send.key);
    if (group !== undefined) group.sends.push(send);
    else if (send.key !== null) groups.set(send.key, { sends: [send], arrivals: [] });
  }
  for (const arrival of runs.flatMap((run) => run.arrivals)) {
    groups.get(arrival.key)?.arrivals.push(arrival);
  }
  return [...groups.values()].filter(({ arrivals }) => arrivals.length > 0);
}

/**
 * Pairs each arrival, starting with the last, with the latest send that could have caused it.
 * Unpaired sends were lost, and unpaired arrivals are duplicates.
 */
function pairSendsWithArrivals({ sends, arrivals: all }: MessageGroup): void {
  if (sends.length === 1 && all.length === 1 && all[0]!.matchingSend !== null) return;
  for (const ends of [sends, all]) ends.sort((a, b) => messageTimeMs(a) - messageTimeMs(b));
  for (const arrival of all) arrival.matchingSend = null;
  for (const send of sends.slice(1)) send.isRepeat = true;
  const arrivals = all.filter((one) => mayMatch(one, sends[0]!));
  let last = sends.length - 1;
  for (let index = arrivals.length - 1; index >= 0; index -= 1) {
    const arrival = arrivals[index]!;
    while (last > 0 && messageTimeMs(sends[last]!) > messageTimeMs(arrival) + SKEW_MS) last -= 1;
    // Reserve the first send for the first arrival, regardless of the timestamps.
    if (last > 0 || index === 0) arrival.matchingSend = sends[last--]!;
  }
}

/**
 * True if `send` may have caused `arrival`. If the sender was recording from well before the
 * arrival, the send must be in the recording, so the timestamps are ignored.
 */
function mayMatch(arrival: MessageSendOrArrival, send: MessageSendOrArrival): boolean {
  if (messageTimeMs(send) <= messageTimeMs(arrival) + SKEW_MS) return true;
  const atMs = messageTimeMs(arrival);
  return send.run.track.some(({ timesMs, beginning: { options, electionTimeoutMs } }) =>
    timesMs[0]! < atMs - (options === undefined ? electionTimeoutMs : 0) && atMs <= timesMs.at(-1)!
  );
}

class TurnMergeCursor {
  /** Number of merged turns in each run. Shared by all cursors. */
  readonly #mergedTurnCounts: Map<RecordedRun, number>;
  readonly #remainingRuns: RecordedRun[];
  run: RecordedRun | undefined;
  #turnIndex = 0;
  #arrivalIndex = 0;
  /** How far all passes have moved the previous turn of this run. */
  #correctionMs = 0;

  constructor(runs: readonly RecordedRun[], mergedTurnCounts: Map<RecordedRun, number>) {
    this.#mergedTurnCounts = mergedTurnCounts;
    this.#remainingRuns = [...runs];
    this.#nextRun();
  }

  /** The time of the next turn by this track's corrected clock. Infinity at the end of the track. */
  get nextTurnMs(): number {
    if (this.run === undefined) return Infinity;
    const missingMs = this.#correctionMs - this.run.correctionsMs[this.#turnIndex]!;
    return this.run.timesMs[this.#turnIndex]! + Math.max(0, missingMs);
  }

  /**
   * The earliest time for the next turn at which all its messages have been sent. Infinity while
   * one of those sends is not merged.
   */
  get earliestMergeMs(): number {
    const arrivals = this.run?.arrivals ?? [];
    let atMs = this.nextTurnMs;
    for (let at = this.#arrivalIndex; arrivals[at]?.turnIndex === this.#turnIndex; at += 1) {
      const { matchingSend } = arrivals[at]!;
      if (matchingSend === null) continue;
      if (!this.#isTurnMerged(matchingSend)) return Infinity;
      atMs = Math.max(atMs, messageTimeMs(matchingSend) + LATENCY_MS_MIN);
    }
    return atMs;
  }

  /** An arrival in the next turn whose send has not been merged yet. */
  get blockedArrival(): MessageSendOrArrival | undefined {
    const arrivals = this.run?.arrivals ?? [];
    for (let at = this.#arrivalIndex; arrivals[at]?.turnIndex === this.#turnIndex; at += 1) {
      const { matchingSend } = arrivals[at]!;
      if (matchingSend !== null && !this.#isTurnMerged(matchingSend)) return arrivals[at];
    }
    return undefined;
  }

  /** The latency of the `blockedArrival` message, according to the estimated offsets. */
  get latencyMs(): number {
    const arrival = this.blockedArrival!;
    return messageTimeMs(arrival) - messageTimeMs(arrival.matchingSend!);
  }

  /** Assigns the time `atMs` to the next turn, and advances the cursor. */
  mergeTurn(atMs: number): void {
    const run = this.run!;
    while (run.arrivals[this.#arrivalIndex]?.turnIndex === this.#turnIndex) this.#arrivalIndex += 1;
    run.correctionsMs[this.#turnIndex]! += atMs - run.timesMs[this.#turnIndex]!;
    this.#correctionMs = run.correctionsMs[this.#turnIndex]!;
    run.timesMs[this.#turnIndex] = atMs;
    this.#mergedTurnCounts.set(run, this.#turnIndex += 1);
    if (this.#turnIndex === run.timesMs.length) this.#nextRun();
  }

  #isTurnMerged({ run, turnIndex }: MessageSendOrArrival): boolean {
    return turnIndex < (this.#mergedTurnCounts.get(run) ?? 0);
  }

  #nextRun(): void {
    this.run = this.#remainingRuns.shift();
    this.#turnIndex = 0;
    this.#arrivalIndex = 0;
    this.#correctionMs = 0;
  }
}

function mergeTracks(tracks: readonly (readonly RecordedRun[])[]): RecordedRun[] {
  const doneCounts = new Map<RecordedRun, number>();
  const cursors = tracks.map((runs) => new TurnMergeCursor(runs, doneCounts));
  const order: RecordedRun[] = [];
  for (let nowMs = -Infinity;;) {
    const first = minCursorBy(cursors, (one) => one.nextTurnMs);
    if (first === null) return order;
    const cycle = findCycle(first, cursors);
    if (cycle.length > 0) {
      likelyMispairedCursor(cycle).blockedArrival!.matchingSend = null;
      continue;
    }
    const next = minCursorBy(cursors, (one) => one.earliestMergeMs)!;
    nowMs = Math.max(nowMs, next.earliestMergeMs);
    order.push(next.run!);
    next.mergeTurn(nowMs);
  }
}

/**
 * Returns the cursor in a wait cycle whose arrival is most likely paired wrongly. Prefers the
 * repeated message with the lowest latency. Next comes the pre-vote sent soonest after its
 * recording began, because the preceding gap may contain an identical one.
 */
function likelyMispairedCursor(cycle: readonly TurnMergeCursor[]): TurnMergeCursor {
  const repeated = cycle.filter(({ blockedArrival }) => blockedArrival!.matchingSend!.isRepeat);
  const preVotes = cycle.filter(({ blockedArrival }) => blockedArrival!.isPreVote);
  return minCursorBy(repeated, (one) => one.latencyMs) ??
    minCursorBy(preVotes, (one) => one.blockedArrival!.matchingSend!.recordedMs) ??
    minCursorBy(cycle, (one) => one.latencyMs)!;
}

/**
 * Returns the cycle of cursors that wait for each other's sends, searching from `first`. Empty if
 * there is no cycle.
 */
function findCycle(first: TurnMergeCursor, cursors: readonly TurnMergeCursor[]): TurnMergeCursor[] {
  const path: TurnMergeCursor[] = [];
  for (let cursor = first; cursor.blockedArrival !== undefined;) {
    if (path.includes(cursor)) return path.slice(path.indexOf(cursor));
    path.push(cursor);
    const { track } = cursor.blockedArrival.matchingSend!.run;
    cursor = cursors.find(({ run }) => run?.track === track)!;
  }
  return [];
}

/** Returns the cursor with the smallest value, or null if all values are Infinity. */
function minCursorBy(
  cursors: readonly TurnMergeCursor[],
  valueOf: (cursor: TurnMergeCursor) => number,
): TurnMergeCursor | null {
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
