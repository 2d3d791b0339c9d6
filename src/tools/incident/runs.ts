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
import type { BeginRecord, BoxRecord } from "../../server/black_box/box_record.ts";
import { type StoredRecord, type StoredTurn, unpack } from "../../server/black_box/packing.ts";
import { findSections, sectionRecordBytes } from "../../server/black_box/pages.ts";
import { rowToRecord } from "../../server/black_box/rows.ts";
import type { Message } from "../../core/consensus/messages.ts";
import type { NodeId } from "../../base/types.ts";

/** The send or the arrival of a message. */
export interface MessageSendOrArrival {
  readonly run: RecordedRun;
  readonly turnIndex: number;
  /**
   * Derived from the message content, and equal for the send and the arrival. Null if the other end
   * bypasses the consensus core and is not recorded.
   */
  readonly key: string | null;
  /**
   * True if the content identifies the send time: all messages with this key are sent within one
   * heartbeat interval.
   */
  readonly identifiesSendTime: boolean;
  /**
   * Pre-votes are repeated indefinitely, so any gap in the recording may contain an identical one.
   */
  readonly isPreVote: boolean;
  /** The time from the start of the run to the previous turn. */
  readonly recordedMs: number;
  /** For an arrival: the matching send, or null if it is unknown. */
  matchingSend: MessageSendOrArrival | null;
  /** For a send: true if an identical message was sent earlier, or may have been. */
  isRepeat: boolean;
  /** For a send: its position among all sends, starting at 1. It is 0 until the send is written. */
  sendNumber: number;
}

/**
 * Returns the time at which a message was sent or arrived. The result changes when the clocks of
 * the runs are aligned.
 */
export function messageTimeMs({ run, turnIndex }: MessageSendOrArrival): number {
  return run.timesMs[turnIndex]!;
}

/**
 * Returns a record of the flight recorder as an object, also if it is stored as a row of integers.
 */
export function decodeStored(stored: StoredRecord): BoxRecord {
  return Array.isArray(stored) ? rowToRecord(stored) : stored as BoxRecord;
}

export class RecordedRun {
  readonly beginning: BeginRecord;
  /** All runs of the same data directory, including this one. */
  readonly track: readonly RecordedRun[];
  /**
   * The time of each turn. `orderTurns` converts it from the flight recorder's clock to the
   * incident's clock.
   */
  readonly timesMs: number[] = [];
  /** How far `orderTurns` has moved each turn, so that no message arrives before it was sent. */
  readonly correctionsMs: number[] = [];
  readonly sends: MessageSendOrArrival[] = [];
  readonly arrivals: MessageSendOrArrival[] = [];
  /** The wall-clock time minus the flight recorder's time, at the first and at the last reading. */
  readonly wallAheadMs = { first: 0, last: 0 };
  readonly #contents: Uint8Array[] = [];

  constructor(beginning: BeginRecord, track: readonly RecordedRun[]) {
    this.beginning = beginning;
    this.track = track;
  }

  addSection(content: Uint8Array): void {
    this.#contents.push(content);
    const { nodeId } = this.beginning;
    for (const { atMs, records } of unpack(content)) {
      for (const record of records.map(decodeStored)) {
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
      this.correctionsMs.push(0);
    }
  }

  /** Each call decodes the turns again. */
  *turns(): Generator<StoredTurn> {
    for (const content of this.#contents) yield* unpack(content);
  }

  #createMessageEnd(
    message: Message | null,
    link: { readonly from: NodeId; readonly to: NodeId; readonly hasEntries: boolean },
  ): MessageSendOrArrival {
    const fields = message === null ? null : keyFieldsOf(message);
    const key = fields && [link.from, link.to, link.hasEntries ? 1 : 0, ...fields].join();
    const isDated = message !== null && identifiesSendTime(message);
    const turnIndex = this.timesMs.length;
    const recordedMs = turnIndex === 0 ? 0 : this.timesMs.at(-1)! - this.timesMs[0]!;
    const isPreVote = message !== null && "preVote" in message && message.preVote;
    return {
      run: this,
      turnIndex,
      key,
      identifiesSendTime: isDated,
      isPreVote,
      recordedMs,
      matchingSend: null,
      isRepeat: false,
      sendNumber: 0,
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
    case "installSnapshotResponse": {
      const { status, lastIncludedIndex, snapshotId, session } = message;
      if (status === "receiving") return null;
      return ["s", term, status, lastIncludedIndex, snapshotId, session];
    }
    case "installSnapshotRequest":
      return null;
  }
}

/**
 * True if the content of the message identifies its send time. Each heartbeat starts a new round of
 * AppendEntries, and a vote is requested only once per term. Pre-votes do not qualify, because they
 * are repeated indefinitely.
 */
export function identifiesSendTime(message: Message): boolean {
  if (message.type === "appendEntriesRequest") return true;
  if (message.type === "appendEntriesResponse") return message.accepted;
  return message.type === "requestVoteRequest" && !message.preVote;
}

interface Section {
  readonly number: number;
  readonly isFollowed: boolean;
  readonly content: Uint8Array;
  readonly beginRecord: BeginRecord;
}

/**
 * Splits flight recorder pages into sections. It skips any section that does not start with a
 * `begin` record.
 */
export function parseSections(pages: Uint8Array): Section[] {
  return findSections(pages).sections.flatMap((found) => {
    const content = sectionRecordBytes(pages, found);
    const [first] = unpack(content);
    const beginRecord = first?.records[0] as BoxRecord | undefined;
    if (beginRecord?.type !== "begin") return [];
    return [{ number: found.number, isFollowed: found.adjoinsNext, content, beginRecord }];
  });
}

/**
 * Joins the sections into runs, and returns one track of runs for each data directory. The tracks
 * are sorted by node id. If a section occurs twice, the longer copy is used.
 */
export function buildTracks(sections: readonly Section[]): RecordedRun[][] {
  const sorted = [...sections].sort((a, b) =>
    a.beginRecord.nodeId - b.beginRecord.nodeId ||
    a.beginRecord.instanceId.localeCompare(b.beginRecord.instanceId) || a.number - b.number ||
    a.beginRecord.wallMs - b.beginRecord.wallMs || b.content.length - a.content.length
  );
  const tracks: RecordedRun[][] = [];
  let last: Section | null = null;
  for (const section of sorted) {
    const { number, beginRecord, content } = section;
    const isSameTrack = last?.beginRecord.instanceId === beginRecord.instanceId &&
      last.beginRecord.nodeId === beginRecord.nodeId;
    if (!isSameTrack) tracks.push([]);
    else if (last?.number === number && last.beginRecord.wallMs === beginRecord.wallMs) continue;
    const runs = tracks.at(-1)!;
    const continues = isSameTrack && last?.isFollowed === true && last.number + 1 === number &&
      beginRecord.checkpoint !== undefined;
    if (!continues) runs.push(new RecordedRun(beginRecord, runs));
    runs.at(-1)!.addSection(content);
    last = section;
  }
  return tracks;
}
