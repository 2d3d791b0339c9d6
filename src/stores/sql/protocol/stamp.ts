/**
 * The messages with which a sender learns the outcome of a call whose reply was lost.
 * docs/internals/sql.md explains the protocol.
 *
 * A _call_ is one SQL request. Its _sender_ is the node or client that passes it to the leader, in
 * one or more _attempts_.
 *
 * - An _epoch_ is a random id that the leader chooses. It refuses writes with any other epoch.
 * - A _ticket_ is the leader's epoch, followed by a version of the database.
 * - A _stamp_ is a ticket, followed by the random id of one attempt. It is the first field of the
 *   call's JSON.
 * - A _question_ requests the outcome of the attempt with a given stamp.
 *
 * @module
 */
import type { Random } from "../../../base/runtime/runtime.ts";
import { fromByteString, toByteString } from "../../../base/text/byte_string.ts";
import { decodeFailure } from "./sql_call.ts";

export interface Stamp {
  readonly epoch: string;
  /**
   * The database version when the leader issued the ticket. The attempt was sent later, so the
   * search for its outcome can ignore all earlier commits.
   */
  readonly version: number;
  readonly id: string;
}

const ID_ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
/** Each character has 6 random bits, so an id or an epoch has 66. */
const ID_LENGTH = 11;
const VERSION_DIGITS = 16;
const STAMP_LENGTH = 2 * ID_LENGTH + VERSION_DIGITS;
const STAMP = /^([\w-]{11})(\d{16})([\w-]{11})$/;

/** No leader accepts this epoch. */
export const NO_EPOCH: string = "0".repeat(ID_LENGTH);
/**
 * For a sender without a recent ticket. The leader refuses the write, and replies with a ticket.
 */
export const NO_TICKET: string = encodeTicket(NO_EPOCH, 0);

const CALL_START = '{"stamp":"';
const QUESTION_START = '{"outcome_of":"';
/** How much a stamp adds to the size of a call. */
export const STAMP_BYTES: number = '"stamp":"",'.length + STAMP_LENGTH;

const NOT_RUN = "NOT_RUN";
const QUOTE = '"'.charCodeAt(0);
const OPEN_BRACE = "{".charCodeAt(0);
const WHITESPACE = fromByteString(" \t\r\n");
const randomBytes = new Uint8Array(ID_LENGTH);

export function randomId(random: Random): string {
  random.fill(randomBytes);
  for (let at = 0; at < ID_LENGTH; at += 1) {
    randomBytes[at] = ID_ALPHABET.charCodeAt(randomBytes[at]! % ID_ALPHABET.length);
  }
  return toByteString(randomBytes);
}

export function encodeTicket(epoch: string, version: number): string {
  return epoch + String(version).padStart(VERSION_DIGITS, "0");
}

/**
 * True if the call may write, so that it needs a stamp. False for a call that is not JSON, and for
 * the usual form of a read. Safety does not depend on this result, because a sender never asks
 * about a call without a stamp.
 */
export function needsStamp(call: Uint8Array): boolean {
  if (call[skipWhitespace(call)] !== OPEN_BRACE) return false;
  // The client's own JSON may start with "stamp" or "outcome_of". The leader recognizes these only
  // as the first field, so a real stamp in front makes it ignore the client's field.
  const startsWithReservedField = hasTextAt(call, 0, CALL_START) ||
    hasTextAt(call, 0, QUESTION_START);
  return startsWithReservedField || !hasOnlySelects(call);
}

/**
 * Inserts the stamp as the first field. `needsStamp` must be true for the call.
 *
 *     before: {"requests":[]}
 *     after:  {"stamp":"<stamp>","requests":[]}
 */
export function addStamp(call: Uint8Array, stamp: string): Uint8Array {
  const stamped = new Uint8Array(STAMP_BYTES + call.length);
  stamped.set(call, STAMP_BYTES);
  const start = `${CALL_START}${stamp}"`;
  for (let at = 0; at < start.length; at += 1) stamped[at] = start.charCodeAt(at);
  // A comma replaces the call's own opening brace.
  stamped[STAMP_BYTES + skipWhitespace(call)] = ",".charCodeAt(0);
  return stamped;
}

export function readStamp(call: Uint8Array): Stamp | null {
  return readStampAfter(CALL_START, call);
}

/** Encodes the call that requests the outcome of the attempt with this stamp. */
export function encodeQuestion(stamp: string): Uint8Array {
  return fromByteString(`${QUESTION_START}${stamp}"}`);
}

/** Returns the stamp of the attempt whose outcome the call requests, or null for any other call. */
export function decodeQuestion(call: Uint8Array): Stamp | null {
  return readStampAfter(QUESTION_START, call);
}

/** Encodes the reply that an attempt has committed nothing, and never will. Only senders see it. */
export function encodeNotRun(ticket: string): Uint8Array {
  return fromByteString(JSON.stringify({ code: NOT_RUN, message: ticket }));
}

/** Returns the new ticket, or null for any other reply. */
export function decodeNotRun(reply: Uint8Array): string | null {
  const failure: { code: string; message: string } | null = decodeFailure(reply);
  return failure?.code === NOT_RUN ? failure.message : null;
}

function readStampAfter(start: string, call: Uint8Array): Stamp | null {
  if (!hasTextAt(call, 0, start)) return null;
  const match = STAMP.exec(toByteString(call.slice(start.length, start.length + STAMP_LENGTH)));
  return match && { epoch: match[1]!, version: Number(match[2]), id: match[3]! };
}

/** Scans the bytes, because parsing the JSON would slow every read down. */
function hasOnlySelects(call: Uint8Array): boolean {
  let hasSelect = false;
  for (let at = 0; at < call.length; at += 1) {
    if (call[at] !== QUOTE) continue;
    // A request of this type runs a script, which may write after its first `SELECT`.
    if (hasTextAt(call, at, '"sequence"')) return false;
    // This also matches `"sql_id"`, whose statement is unknown.
    if (!hasTextAt(call, at, '"sql')) continue;
    hasSelect = hasTextAt(call, at, '"sql":"select ') || hasTextAt(call, at, '"sql":"SELECT ');
    if (!hasSelect) return false;
  }
  // If no statement was recognized, the call is treated as a possible write.
  return hasSelect;
}

function hasTextAt(bytes: Uint8Array, start: number, text: string): boolean {
  if (start + text.length > bytes.length) return false;
  for (let at = 0; at < text.length; at += 1) {
    if (bytes[start + at] !== text.charCodeAt(at)) return false;
  }
  return true;
}

/** Returns the offset of the first byte that is not whitespace, or -1 if there is none. */
function skipWhitespace(call: Uint8Array): number {
  return call[0] === OPEN_BRACE ? 0 : call.findIndex((byte) => !WHITESPACE.includes(byte));
}
