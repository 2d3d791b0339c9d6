/**
 * The runs that black boxes hold: each is what one process of one node has recorded without a gap.
 * The runs of one data directory, one after the other, are its *track*.
 *
 * A run keeps its happenings packed, and beside them only what it takes to put them in order: the
 * time of each turn, and the ends of messages.
 *
 * @module
 */
import type { Beginning, Happening } from "../../core/black_box/happening.ts";
import { type Stored, type StoredTurn, unpack } from "../../core/black_box/packing.ts";
import { contentOf, findStretches } from "../../core/black_box/pages.ts";
import { happeningOf } from "../../core/black_box/rows.ts";
import type { Message } from "../../core/consensus/messages.ts";
import type { NodeId } from "../../base/types.ts";

/** The sending of a message, or its arrival. */
export interface MessageEnd {
  readonly run: Run;
  /** The place of its turn in the run. */
  readonly turn: number;
  /** The same at both ends; null where the other end is not the core's, and so not recorded. */
  readonly key: string | null;
  /** Messages with this key are sent within one heartbeat of each other, if more than one is. */
  readonly isDated: boolean;
  /** Pre-votes are repeated without a limit, so an identical one may lie in any gap. */
  readonly isPreVote: boolean;
  /** How long its run had been recording, up to the previous turn. */
  readonly recordedMs: number;
  /** Of an arrival: the sending, where that is known. */
  cause: MessageEnd | null;
  /** Of a sending: the same was sent before, or may have been. */
  isRepeat: boolean;
  /** Of a sending: its place among all of the incident, from 1 on, once that is known. */
  number: number;
}

/** When that was, by the clock that its run has now. */
export function timeOf({ run, turn }: MessageEnd): number {
  return run.timesMs[turn]!;
}

/** The happening that is stored so. */
export function happeningIn(stored: Stored): Happening {
  return Array.isArray(stored) ? happeningOf(stored) : stored as Happening;
}

/** What one process has recorded without a gap. */
export class Run {
  readonly beginning: Beginning;
  /** All runs of its data directory. */
  readonly track: readonly Run[];
  /** The time of each turn: by the clock of its black box, and later by that of the incident. */
  readonly timesMs: number[] = [];
  readonly sendings: MessageEnd[] = [];
  readonly arrivals: MessageEnd[] = [];
  /** How far the time of day was ahead of the clock of its black box, at first and at last. */
  readonly wallAheadMs = { first: 0, last: 0 };
  readonly #contents: Uint8Array[] = [];

  /** An empty one. */
  constructor(beginning: Beginning, track: readonly Run[]) {
    this.beginning = beginning;
    this.track = track;
  }

  /** Adds the stretch that follows. */
  add(content: Uint8Array): void {
    this.#contents.push(content);
    const { nodeId } = this.beginning;
    for (const { atMs, stored } of unpack(content)) {
      for (const happening of stored.map(happeningIn)) {
        if (happening.type === "send") {
          const { send } = happening;
          const message = "message" in send ? send.message : null;
          const hasEntries = send.type === "entries";
          this.sendings.push(this.#endOf(message, { from: nodeId, to: send.to, hasEntries }));
        } else if (happening.type === "input" && happening.input.type === "message") {
          const { from, message } = happening.input;
          const hasEntries = message.type === "appendEntriesRequest" && message.entries !== null;
          this.arrivals.push(this.#endOf(message, { from, to: nodeId, hasEntries }));
        } else if (happening.type === "begin" || happening.type === "clock") {
          this.wallAheadMs.last = happening.wallMs - atMs;
          if (this.timesMs.length === 0) this.wallAheadMs.first = this.wallAheadMs.last;
        }
      }
      this.timesMs.push(atMs);
    }
  }

  /** Its turns, unpacked anew. */
  *turns(): Generator<StoredTurn> {
    for (const content of this.#contents) yield* unpack(content);
  }

  #endOf(
    message: Message | null,
    way: { readonly from: NodeId; readonly to: NodeId; readonly hasEntries: boolean },
  ): MessageEnd {
    const said = message === null ? null : saidBy(message);
    const key = said && [way.from, way.to, way.hasEntries ? 1 : 0, ...said].join();
    const isDated = message !== null && isDatedMessage(message);
    const turn = this.timesMs.length;
    const recordedMs = turn === 0 ? 0 : this.timesMs.at(-1)! - this.timesMs[0]!;
    const isPreVote = message !== null && "preVote" in message && message.preVote;
    return {
      run: this,
      turn,
      key,
      isDated,
      isPreVote,
      recordedMs,
      cause: null,
      isRepeat: false,
      number: 0,
    };
  }
}

/** What tells a message from others on the same way; null for the driver's own. */
function saidBy(message: Message): (number | string | boolean | null)[] | null {
  const { term } = message;
  switch (message.type) {
    case "appendEntriesRequest": {
      const { prevLogIndex, leaderCommit, readSequence, provenToken, session, isNotice } = message;
      return ["a", term, prevLogIndex, leaderCommit, readSequence, provenToken, session, +isNotice];
    }
    case "appendEntriesResponse": {
      const round = [term, message.readSequence, message.session, +message.storageFull];
      return message.accepted
        ? ["y", ...round, message.matchIndex, message.ageToken, message.isApplyBehind === true]
        : ["n", ...round, message.prevLogIndex, message.hintIndex, message.hintTerm];
    }
    case "requestVoteRequest":
      return ["v", term, message.lastLogIndex, message.preVote, message.leadershipTransfer];
    case "requestVoteResponse":
      return ["g", term, message.voteGranted, message.preVote];
    case "readIndexRequest":
      return ["r", term, message.readId];
    case "readIndexResponse":
      return ["i", term, message.readId, message.readIndex];
    case "timeoutNow":
      return ["t", term];
    case "installSnapshotResponse":
      if (message.status !== "installed") return null;
      return ["s", term, message.lastIncludedIndex, message.snapshotId, message.session];
    case "installSnapshotRequest":
      return null;
  }
}

/** Each heartbeat starts a round, and a vote is asked for once; a pre-vote comes again for ever. */
export function isDatedMessage(message: Message): boolean {
  if (message.type === "appendEntriesRequest") return true;
  if (message.type === "appendEntriesResponse") return message.accepted;
  return message.type === "requestVoteRequest" && !message.preVote;
}

/** A stretch with what it begins with. */
interface Stretch {
  readonly number: number;
  readonly isFollowed: boolean;
  readonly content: Uint8Array;
  readonly beginning: Beginning;
}

/** The stretches that some pages hold. */
export function stretchesOf(pages: Uint8Array): Stretch[] {
  return findStretches(pages).stretches.flatMap((found) => {
    const content = contentOf(pages, found);
    const [first] = unpack(content);
    const beginning = first?.stored[0] as Happening | undefined;
    if (beginning?.type !== "begin") return [];
    return [{ number: found.number, isFollowed: found.isFollowed, content, beginning }];
  });
}

/** The tracks of these stretches, by node id. What is there twice counts where it is longer. */
export function tracksOf(stretches: readonly Stretch[]): Run[][] {
  const sorted = [...stretches].sort((a, b) =>
    a.beginning.nodeId - b.beginning.nodeId ||
    a.beginning.instanceId.localeCompare(b.beginning.instanceId) || a.number - b.number ||
    a.beginning.wallMs - b.beginning.wallMs || b.content.length - a.content.length
  );
  const tracks: Run[][] = [];
  let last: Stretch | null = null;
  for (const stretch of sorted) {
    const { number, beginning, content } = stretch;
    const isSameTrack = last?.beginning.instanceId === beginning.instanceId &&
      last.beginning.nodeId === beginning.nodeId;
    if (!isSameTrack) tracks.push([]);
    else if (last?.number === number && last.beginning.wallMs === beginning.wallMs) continue;
    const runs = tracks.at(-1)!;
    const goesOn = isSameTrack && last?.isFollowed === true && last.number + 1 === number &&
      beginning.checkpoint !== undefined;
    if (!goesOn) runs.push(new Run(beginning, runs));
    runs.at(-1)!.add(content);
    last = stretch;
  }
  return tracks;
}
