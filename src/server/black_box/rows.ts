/**
 * Encodes the flight recorder records that every write, read and heartbeat produces as *rows*,
 * which are arrays of integers. All other records are stored as JSON.
 *
 * The first element of a row is its kind. The kind numbers and the field order are part of the file
 * format, so add new fields only at the end. The fields that change most often come first, because
 * packing.ts encodes changes to early fields in fewer bytes.
 *
 * @module
 */
import type { Consensus } from "../../core/consensus/consensus.ts";
import type { Effects, RoundPromised, Send } from "../../core/consensus/effects.ts";
import type { Input, Timer } from "../../core/consensus/input.ts";
import type { AppendEntriesRequest, Message } from "../../core/consensus/messages.ts";
import type { EntryKind, Index, NodeId } from "../../base/types.ts";
import type { BoxRecord } from "./box_record.ts";

/** An array of integers from 0 to 2^53 - 1. */
export type IntegerRow = readonly number[];

const EFFECTS = 1;
const DURABLE = 2;
const PROPOSE = 3;
const TIMER = 4;
const AGE_TOKEN = 5;
const READ_INDEX = 6;
const READ = 7;
const PROMISED = 8;
/** In rows of this kind and higher kinds, the first field is the id of a peer. */
export const FIRST_PEER_KIND = 15;
const SENT = 15;
/** The kinds for received messages. The kind for the same message when sent is one higher. */
const REQUEST = 16;
const ACCEPTED = 18;
const READ_REQUEST = 20;
const READ_RESPONSE = 22;

const REQUEST_FIELDS = "prevLogIndex leaderCommit count readSequence provenToken isNotice term " +
  "prevLogTerm session entriesTerm";
const ACCEPTED_FIELDS = "matchIndex readSequence ageToken term session promiseMs storageFull " +
  "isApplyBehind";

/** Incident files include this table, so that other tools can read them. */
export const ROW_FIELDS: Readonly<Record<number, string>> = {
  [EFFECTS]: "effects: commitIndex lastIndex durableIndex isAppliable armed canceled",
  [DURABLE]: "durable: sequence",
  [PROPOSE]: "propose: count bytes kind",
  [TIMER]: "timer: timer",
  [AGE_TOKEN]: "ageToken: token",
  [READ_INDEX]: "readIndex: readId",
  [READ]: "read: readId readIndex",
  [PROMISED]: "promised: readSequence term promiseMs",
  [SENT]: "sent: to lastIndex bytes term",
  [REQUEST]: `appendEntriesRequest: from ${REQUEST_FIELDS}`,
  [REQUEST + 1]: `appendEntriesRequest: to ${REQUEST_FIELDS}`,
  [ACCEPTED]: `appendEntriesResponse: from ${ACCEPTED_FIELDS}`,
  [ACCEPTED + 1]: `appendEntriesResponse: to ${ACCEPTED_FIELDS}`,
  [READ_REQUEST]: "readIndexRequest: from readId term",
  [READ_REQUEST + 1]: "readIndexRequest: to readId term",
  [READ_RESPONSE]: "readIndexResponse: from readId readIndex term",
  [READ_RESPONSE + 1]: "readIndexResponse: to readId readIndex term",
};

const TIMER_BITS: Readonly<Record<Timer, number>> = {
  election: 1,
  leaderContact: 2,
  heartbeat: 4,
  commitNotice: 8,
  quorum: 16,
  promise: 32,
  succession: 64,
  transfer: 128,
};

const TIMERS = Object.keys(TIMER_BITS) as Timer[];

/**
 * Encodes an input of the Raft core as a row of integers. Returns null if the input must be stored
 * as JSON.
 */
export function inputRow(input: Input): IntegerRow | null {
  switch (input.type) {
    case "message":
      return messageToRow(input.from, input.message);
    case "sent":
      return [SENT, input.peer, input.lastIndex, input.bytes, input.term];
    case "durable":
      return [DURABLE, input.sequence];
    case "propose":
      return [PROPOSE, input.count, input.bytes, input.kind];
    case "timer":
      return [TIMER, TIMER_BITS[input.timer]];
    case "ageToken":
      return [AGE_TOKEN, input.token];
    case "readIndex":
      return [READ_INDEX, input.readId];
    default:
      return null;
  }
}

/**
 * Encodes an outgoing message as a row of integers. Returns null if the message must be stored as
 * JSON.
 */
export function sendRow(send: Send): IntegerRow | null {
  if (send.type !== "message" && send.type !== "entries") return null;
  const row = messageToRow(send.to, send.message);
  if (row === null) return null;
  row[0]! += 1;
  if (send.type === "entries") row[4] = send.lastIndex - send.message.prevLogIndex;
  return row;
}

/** Encodes a confirmed read as a row of integers for the flight recorder. */
export function readIndexRow(readId: number, readIndex: Index): IntegerRow {
  return [READ, readId, readIndex];
}

/** Encodes a lease promise as a row of integers for the flight recorder. */
export function leasePromiseRow({ readSequence, term, promiseMs }: RoundPromised): IntegerRow {
  return [PROMISED, readSequence, term, promiseMs];
}

/** Encodes the core's indexes and the timer changes in `Effects` as a row of integers. */
export function effectsRow(core: Consensus, { timers, appliableIndex }: Effects): IntegerRow {
  let changed = 0;
  let armed = 0;
  for (let i = 0; i < timers.length; i += 1) {
    const bit = TIMER_BITS[timers[i]!.timer];
    changed |= bit;
    if (timers[i]!.armed) armed |= bit;
  }
  const { commitIndex, lastIndex, durableIndex } = core;
  const isAppliable = appliableIndex === null ? 0 : 1;
  return [EFFECTS, commitIndex, lastIndex, durableIndex, isAppliable, armed, changed - armed];
}

function messageToRow(peer: NodeId, message: Message): number[] | null {
  const { term } = message;
  switch (message.type) {
    case "appendEntriesRequest":
      return appendEntriesToRow(peer, message);
    case "appendEntriesResponse": {
      if (!message.accepted) return null;
      const { matchIndex, readSequence, ageToken, session, promiseMs } = message;
      const isFull = message.storageFull ? 1 : 0;
      const isBehind = message.isApplyBehind === true ? 1 : 0;
      return [
        ACCEPTED,
        peer,
        matchIndex,
        readSequence,
        ageToken,
        term,
        session,
        promiseMs,
        isFull,
        isBehind,
      ];
    }
    case "readIndexRequest":
      return [READ_REQUEST, peer, message.readId, term];
    case "readIndexResponse":
      if (message.readIndex === null) return null;
      return [READ_RESPONSE, peer, message.readId, message.readIndex, term];
    default:
      return null;
  }
}

function appendEntriesToRow(peer: NodeId, request: AppendEntriesRequest): number[] | null {
  const { entries, prevLogIndex, term } = request;
  if (entries !== null && (entries.termRuns.length !== 1 || entries.configurations.length > 0)) {
    return null;
  }
  return [
    REQUEST,
    peer,
    prevLogIndex,
    request.leaderCommit,
    entries === null ? 0 : entries.lastIndex - prevLogIndex,
    request.readSequence,
    request.provenToken,
    request.isNotice ? 1 : 0,
    term,
    request.prevLogTerm,
    request.session,
    entries === null ? term : entries.termRuns[0]!.term,
  ];
}

/** Decodes a row of integers into a record of the flight recorder. The row's kind must be known. */
export function rowToRecord(row: IntegerRow): BoxRecord {
  const [kind = 0, a = 0, b = 0, c = 0, d = 0, armed = 0, canceled = 0] = row;
  if (kind === READ) return { type: "read", readId: a, readIndex: b };
  if (kind === PROMISED) return { type: "promised", readSequence: a, term: b, promiseMs: c };
  if (kind === EFFECTS) {
    const timers = TIMERS.filter((timer) => ((armed | canceled) & TIMER_BITS[timer]) !== 0)
      .map((timer) => ({ timer, armed: (armed & TIMER_BITS[timer]) !== 0 }));
    const indexes = { commitIndex: a, lastIndex: b, durableIndex: c };
    return { type: "effects", ...indexes, isAppliable: d === 1, timers };
  }
  if (kind < REQUEST || kind % 2 === 0) return { type: "input", input: rowToInput(row) };
  const message = rowToMessage(row);
  const send: Send = message.type === "appendEntriesRequest" && d > 0
    ? { type: "entries", to: a, message, lastIndex: message.prevLogIndex + d }
    : { type: "message", to: a, message };
  return { type: "send", send };
}

function rowToInput(row: IntegerRow): Input {
  const [kind, a = 0, b = 0, c = 0, d = 0] = row;
  switch (kind) {
    case SENT:
      return { type: "sent", peer: a, lastIndex: b, bytes: c, term: d };
    case DURABLE:
      return { type: "durable", sequence: a };
    case PROPOSE:
      return { type: "propose", count: a, bytes: b, kind: c as EntryKind, source: null };
    case TIMER:
      return { type: "timer", timer: TIMERS.find((timer) => TIMER_BITS[timer] === a)! };
    case AGE_TOKEN:
      return { type: "ageToken", token: a };
    case READ_INDEX:
      return { type: "readIndex", readId: a };
    default:
      return { type: "message", from: a, message: rowToMessage(row) };
  }
}

function rowToMessage(row: IntegerRow): Message {
  const [kind = 0, , a = 0, b = 0, c = 0, d = 0, session = 0, promiseMs = 0, isFull, isBehind] =
    row;
  switch (kind & ~1) {
    case READ_REQUEST:
      return { type: "readIndexRequest", readId: a, term: b };
    case READ_RESPONSE:
      return { type: "readIndexResponse", readId: a, readIndex: b, term: c };
    case ACCEPTED:
      return {
        type: "appendEntriesResponse",
        accepted: true,
        matchIndex: a,
        readSequence: b,
        ageToken: c,
        term: d,
        session,
        promiseMs,
        storageFull: isFull === 1,
        ...(isBehind === 1 && { isApplyBehind: true }),
      };
    default:
      return rowToAppendEntries(row);
  }
}

function rowToAppendEntries(row: IntegerRow): AppendEntriesRequest {
  const [kind, , prevLogIndex = 0, leaderCommit = 0, count = 0, readSequence = 0] = row;
  const [provenToken = 0, isNotice, term = 0, prevLogTerm = 0, session = 0, entriesTerm = 0] = row
    .slice(6);
  const firstIndex = prevLogIndex + 1;
  return {
    type: "appendEntriesRequest",
    term,
    prevLogIndex,
    prevLogTerm,
    leaderCommit,
    readSequence,
    session,
    provenToken,
    isNotice: isNotice === 1,
    // The driver attaches the entries of an outgoing request later.
    entries: count === 0 || kind !== REQUEST ? null : {
      firstIndex,
      lastIndex: prevLogIndex + count,
      termRuns: [{ term: entriesTerm, firstIndex }],
      configurations: [],
      source: null,
    },
  };
}
