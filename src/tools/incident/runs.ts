/**
 * Splits flight recorder data into runs and tracks.
 * - A *turn* is a group of records with one timestamp, usually a batch of inputs to the consensus
 *   core and the resulting outputs.
 * - A *run* is a sequence of turns that one process recorded without a gap.
 * - A *track* is the sequence of all runs of one data directory.
 *
 * A run keeps its records encoded, and extracts only the data that is needed for ordering.
 *
 * @module
 */
import type { BeginRecord, BoxRecord } from "../../core/black_box/box_record.ts";
import { type Stored, type StoredTurn, unpack } from "../../core/black_box/packing.ts";
import { contentOf, findSections } from "../../core/black_box/pages.ts";
import { recordOf } from "../../core/black_box/rows.ts";
import type { Message } from "../../core/consensus/messages.ts";
import type { NodeId } from "../../base/types.ts";

/** The send or the arrival of a message. */
export interface MessageEnd {
  readonly run: Run;
  readonly turn: number;
  /**
   * Derived from the message content, and equal for the send and the arrival. Null if the other end
   * bypasses the consensus core and is not recorded.
   */
  readonly key: string | null;
  /**
   * True if the content identifies the send time: all messages with this key are sent within one
   * heartbeat interval.
   */
  readonly isDated: boolean;
  /**
   * Pre-votes are repeated indefinitely, so any gap in the recording may contain an identical one.
   */
  readonly isPreVote: boolean;
  /** The time from the start of the run to the previous turn. */
  readonly recordedMs: number;
  /** For an arrival: the matching send, or null if it is unknown. */
  cause: MessageEnd | null;
  /** For a send: true if an identical message was sent earlier, or may have been. */
  isRepeat: boolean;
  /** For a send: its position among all sends, starting at 1. It is 0 until the send is written. */
  number: number;
}

/** The result changes when the clocks of the runs are aligned. */
export function timeOf({ run, turn }: MessageEnd): number {
  return run.timesMs[turn]!;
}

export function decodeStored(stored: Stored): BoxRecord {
  return Array.isArray(stored) ? recordOf(stored) : stored as BoxRecord;
}

export class Run {
  readonly beginning: BeginRecord;
  /** All runs of the same data directory, including this one. */
  readonly track: readonly Run[];
  /**
   * The time of each turn. `orderTurns` converts it from the flight recorder's clock to the
   * incident's clock.
   */
  readonly timesMs: number[] = [];
  readonly sends: MessageEnd[] = [];
  readonly arrivals: MessageEnd[] = [];
  /** The wall-clock time minus the flight recorder's time, at the first and at the last reading. */
  readonly wallAheadMs = { first: 0, last: 0 };
  readonly #contents: Uint8Array[] = [];

  constructor(beginning: BeginRecord, track: readonly Run[]) {
    this.beginning = beginning;
    this.track = track;
  }

  add(content: Uint8Array): void {
    this.#contents.push(content);
    const { nodeId } = this.beginning;
    for (const { atMs, stored } of unpack(content)) {
      for (const record of stored.map(decodeStored)) {
        if (record.type === "send") {
          const { send } = record;
          const message = "message" in send ? send.message : null;
          const hasEntries = send.type === "entries";
          this.sends.push(
            this.#createMessageEnd(message, { from: nodeId, to: send.to, hasEntries }),
          );
        } else if (record.type === "input" && record.input.type === "message") {
          const { from, message } = record.input;
          const hasEntries = message.type === "appendEntriesRequest" && message.entries !== null;
          this.arrivals.push(this.#createMessageEnd(message, { from, to: nodeId, hasEntries }));
        } else if (record.type === "begin" || record.type === "clock") {
          this.wallAheadMs.last = record.wallMs - atMs;
          if (this.timesMs.length === 0) this.wallAheadMs.first = this.wallAheadMs.last;
        }
      }
      this.timesMs.push(atMs);
    }
  }

  /** Each call decodes the turns again. */
  *turns(): Generator<StoredTurn> {
    for (const content of this.#contents) yield* unpack(content);
  }

  #createMessageEnd(
    message: Message | null,
    link: { readonly from: NodeId; readonly to: NodeId; readonly hasEntries: boolean },
  ): MessageEnd {
    const fields = message === null ? null : keyFieldsOf(message);
    const key = fields && [link.from, link.to, link.hasEntries ? 1 : 0, ...fields].join();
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

/**
 * Returns the fields that distinguish a message from others between the same nodes. Returns null
 * for snapshot transfer messages, which the driver handles.
 */
function keyFieldsOf(message: Message): (number | string | boolean | null)[] | null {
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

/**
 * True if the content of the message identifies its send time. Each heartbeat starts a new round of
 * AppendEntries, and a vote is requested only once per term. Pre-votes do not qualify, because they
 * are repeated indefinitely.
 */
export function isDatedMessage(message: Message): boolean {
  if (message.type === "appendEntriesRequest") return true;
  if (message.type === "appendEntriesResponse") return message.accepted;
  return message.type === "requestVoteRequest" && !message.preVote;
}

interface Section {
  readonly number: number;
  readonly isFollowed: boolean;
  readonly content: Uint8Array;
  readonly beginning: BeginRecord;
}

/** Skips any section that does not start with a `begin` record. */
export function sectionsOf(pages: Uint8Array): Section[] {
  return findSections(pages).sections.flatMap((found) => {
    const content = contentOf(pages, found);
    const [first] = unpack(content);
    const beginning = first?.stored[0] as BoxRecord | undefined;
    if (beginning?.type !== "begin") return [];
    return [{ number: found.number, isFollowed: found.isFollowed, content, beginning }];
  });
}

/** Sorts the tracks by node id. If a section occurs twice, the longer copy is used. */
export function tracksOf(sections: readonly Section[]): Run[][] {
  const sorted = [...sections].sort((a, b) =>
    a.beginning.nodeId - b.beginning.nodeId ||
    a.beginning.instanceId.localeCompare(b.beginning.instanceId) || a.number - b.number ||
    a.beginning.wallMs - b.beginning.wallMs || b.content.length - a.content.length
  );
  const tracks: Run[][] = [];
  let last: Section | null = null;
  for (const section of sorted) {
    const { number, beginning, content } = section;
    const isSameTrack = last?.beginning.instanceId === beginning.instanceId &&
      last.beginning.nodeId === beginning.nodeId;
    if (!isSameTrack) tracks.push([]);
    else if (last?.number === number && last.beginning.wallMs === beginning.wallMs) continue;
    const runs = tracks.at(-1)!;
    const continues = isSameTrack && last?.isFollowed === true && last.number + 1 === number &&
      beginning.checkpoint !== undefined;
    if (!continues) runs.push(new Run(beginning, runs));
    runs.at(-1)!.add(content);
    last = section;
  }
  return tracks;
}
