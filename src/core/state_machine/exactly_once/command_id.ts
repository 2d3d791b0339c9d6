/**
 * The 16 bytes in front of every command, which name it for ever, so that a retry is recognised.
 * Two forms of them are told apart by the top bit of the first byte. All integers are big endian.
 *
 * ```
 * request id  | 0, and 47 bits log time at issue | 80 bits random or of a digest              |
 * session id  | 1, and 63 bits session number    | 40 bits sequence number | 24 bits distance |
 * ```
 *
 * A *request id* stands alone. A client makes one for every command, of the log time and 10 random
 * bytes; one that a user chose has no time, and 10 bytes of SHA-256 of the user's text. The time is
 * log time (the clock that the log carries), and it lets the replicated table forget: an id that is
 * too old to be in the table is refused, never applied again. A chosen id is recognised within the
 * window only.
 *
 * So a client needs neither a handshake nor a state, and a person can repeat a command by its id.
 * Who repeats commands for longer than the table remembers them opens a session (session_table.ts).
 *
 * Printed, a request id is "raft-" and 32 hexadecimal digits. Any other text is one that a user
 * chose, also one of 32 digits, such as the digest of something: what a text stands for must not
 * depend on a time that could be read into it.
 *
 * A *session id* names a command by the session of its client and a sequence number that the client
 * counts up from 1. The session number is the index of the entry that opened the session. The
 * distance is the sequence number less the lowest one of the client that has no answer yet: answers
 * below it will never be asked for again. A command is the same command whatever its distance.
 *
 * Some numbers mean something else:
 *
 * - Session number 0 opens a session. The other 8 bytes are a random nonce: the same nonce opens
 *   one session, however often it is sent. The command is {@linkcode encodeOpenSession}.
 * - Sequence number 0 speaks about its session. The command is one of
 *   {@linkcode SessionControl}, one byte.
 *
 * What the commands of sessions do is told in session_table.ts.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { getUint32BigEndian, putUint32BigEndian } from "../../../base/bytes.ts";
import { InvalidRequestError } from "../../../base/errors.ts";
import type { Random } from "../../../base/runtime/runtime.ts";
import { type Index, INTEGER_MAX, type LogTimeMs } from "../../../base/types.ts";

/** The bytes in front of the command in a payload: its id. */
export const COMMAND_ID_BYTES = 16;

const TWO_POW_32 = 4294967296;

/** The random part of an id that a client makes. */
export const REQUEST_ID_RANDOM_BYTES = 10;

/** The longest text that a user may choose as an id, in bytes of UTF-8. */
const REQUEST_ID_TEXT_BYTES_MAX = 128;

const TIME_BYTES = 6;
/** The top bit marks the ids of sessions. */
const TIME_MS_MAX = 2 ** 47 - 1;
const PRINTED_PREFIX = "raft-";
const PRINTED_TEXT = /^raft-[0-7][0-9a-f]{31}$/;

/**
 * Makes the id of a new command.
 *
 * @param logTimeMs The log time as the client knows it. 0 counts as 1, for 0 marks a chosen id.
 * @param random Unpredictable bytes, of which {@linkcode REQUEST_ID_RANDOM_BYTES} are used.
 * @param offset Where those start.
 *
 * @example
 * ```ts
 * import { formatRequestId, makeRequestId } from "./command_id.ts";
 *
 * const id = makeRequestId(1_000, crypto.getRandomValues(new Uint8Array(10)));
 * console.log(formatRequestId(id)); // raft-0000000003e8…
 * ```
 */
export function makeRequestId(
  logTimeMs: LogTimeMs,
  random: Uint8Array,
  offset = 0,
): Uint8Array {
  assert(Number.isSafeInteger(logTimeMs), "log time {} is not an integer", logTimeMs);
  assert(logTimeMs >= 0 && logTimeMs <= TIME_MS_MAX, "log time {} is out of range", logTimeMs);
  const left = random.length - offset;
  assert(left >= REQUEST_ID_RANDOM_BYTES, "{} random bytes, want 10", left);
  const id = new Uint8Array(COMMAND_ID_BYTES);
  const timeMs = Math.max(1, logTimeMs);
  const high = Math.floor(timeMs / TWO_POW_32);
  id[0] = high >>> 8;
  id[1] = high;
  putUint32BigEndian(id, 2, timeMs >>> 0);
  for (let i = 0; i < REQUEST_ID_RANDOM_BYTES; i += 1) id[TIME_BYTES + i] = random[offset + i]!;
  return id;
}

/**
 * The log time at which an id was issued, or 0 for one that a user chose.
 *
 * @param bytes Bytes that hold the id: a payload of a command will do.
 * @param offset Where the id starts.
 */
export function requestIssueTimeMs(bytes: Uint8Array, offset = 0): LogTimeMs {
  const high = bytes[offset]! * 256 + bytes[offset + 1]!;
  const low = ((bytes[offset + 2]! << 24) | (bytes[offset + 3]! << 16) |
    (bytes[offset + 4]! << 8) | bytes[offset + 5]!) >>> 0;
  return high * TWO_POW_32 + low;
}

/** The id as people see it: "raft-" and 32 lower-case hexadecimal digits. */
export function formatRequestId(id: Uint8Array): string {
  assert(id.length === COMMAND_ID_BYTES, () => `a request id has ${id.length} bytes, want 16`);
  let text = PRINTED_PREFIX;
  for (const byte of id) text += byte.toString(16).padStart(2, "0");
  return text;
}

/** Reads what {@linkcode formatRequestId} wrote, or returns null for any other text. */
export function parseRequestId(text: string): Uint8Array | null {
  if (!PRINTED_TEXT.test(text)) return null;
  const digits = text.slice(PRINTED_PREFIX.length);
  const id = new Uint8Array(COMMAND_ID_BYTES);
  for (let i = 0; i < COMMAND_ID_BYTES; i += 1) {
    id[i] = Number.parseInt(digits.slice(2 * i, 2 * i + 2), 16);
  }
  return id;
}

/**
 * The id that a user's own text stands for: the same text, the same id. For clients only, as it
 * awaits a digest; nothing that is replayed may.
 *
 * @throws {InvalidRequestError} If the text is empty or too long.
 */
export async function userRequestId(text: string): Promise<Uint8Array> {
  const bytes = new TextEncoder().encode(text);
  if (bytes.length === 0 || bytes.length > REQUEST_ID_TEXT_BYTES_MAX) {
    throw new InvalidRequestError(
      `The request id must have 1 to ${REQUEST_ID_TEXT_BYTES_MAX} bytes, but it has ` +
        `${bytes.length}`,
    );
  }
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
  const id = new Uint8Array(COMMAND_ID_BYTES);
  id.set(digest.subarray(0, REQUEST_ID_RANDOM_BYTES), TIME_BYTES);
  return id;
}

/**
 * The id that a person typed: the printed form of an id that a client made, or any other text as a
 * chosen id.
 *
 * @throws {InvalidRequestError} If the text is empty or too long.
 */
export async function requestIdFromText(text: string): Promise<Uint8Array> {
  return parseRequestId(text) ?? await userRequestId(text);
}

/** The bytes of the nonce that a session is opened with. */
export const SESSION_NONCE_BYTES = 8;

/** The largest sequence number. */
export const SESSION_SEQUENCE_MAX = 2 ** 40 - 1;

/** The largest distance between a sequence number and the lowest unanswered one. */
export const SESSION_DISTANCE_MAX = 2 ** 24 - 1;

/** What a command with sequence number 0 says of its session. */
export const SessionControl = {
  /** The client is there. Any other command of the session says so too. */
  keepAlive: 1,
  /** The client is done: the session and its answers may be forgotten. */
  close: 2,
} as const;

/** One of the values of {@linkcode SessionControl}. */
export type SessionControl = (typeof SessionControl)[keyof typeof SessionControl];

/** The first byte of the command that opens a session: a later form of it gets another one. */
const OPEN_FORM = 1;
const OPEN_BYTES = 8;

const SESSION_FLAG = 0x80;

/** A session id as numbers. */
export interface SessionCommandId {
  /** The index of the entry that opened the session; 0 to open one. */
  readonly session: Index;
  /** From 1 on; 0 for a {@linkcode SessionControl}. */
  readonly sequence: number;
  /** The lowest sequence number of the client that has no answer yet: at most `sequence`. */
  readonly lowestUnanswered: number;
}

/** Whether an id, or a payload that starts with one, is of a session. */
export function isSessionCommand(bytes: Uint8Array, offset = 0): boolean {
  return (bytes[offset]! & SESSION_FLAG) !== 0;
}

/** Writes the id of a command of a session, or (sequence number 0) of a word about it. */
export function makeSessionCommandId(id: SessionCommandId): Uint8Array {
  const { session, sequence, lowestUnanswered } = id;
  assert(session >= 1 && session <= INTEGER_MAX, () => `session number ${session} is out of range`);
  assert(
    sequence >= 0 && sequence <= SESSION_SEQUENCE_MAX,
    () => `sequence number ${sequence} is out of range: want at most ${SESSION_SEQUENCE_MAX}`,
  );
  const distance = sequence === 0 ? 0 : sequence - lowestUnanswered;
  assert(
    distance >= 0 && distance <= SESSION_DISTANCE_MAX && (sequence === 0 || lowestUnanswered >= 1),
    () => `sequence number ${sequence} and lowest unanswered ${lowestUnanswered} do not fit`,
  );
  const bytes = new Uint8Array(COMMAND_ID_BYTES);
  putUint32BigEndian(bytes, 0, Math.floor(session / TWO_POW_32));
  putUint32BigEndian(bytes, 4, session % TWO_POW_32);
  bytes[0]! |= SESSION_FLAG;
  bytes[8] = Math.floor(sequence / TWO_POW_32);
  putUint32BigEndian(bytes, 9, sequence % TWO_POW_32);
  bytes[13] = distance >>> 16;
  bytes[14] = distance >>> 8;
  bytes[15] = distance;
  return bytes;
}

/**
 * Reads a session id.
 *
 * @param bytes Bytes that start with it: a payload will do.
 * @returns Null where the numbers cannot be: a session beyond 2^53 − 1, or a distance that is not
 * below the sequence number. `sequence` and `lowestUnanswered` mean nothing where `session` is 0.
 */
export function readSessionCommandId(bytes: Uint8Array): SessionCommandId | null {
  const session = (getUint32BigEndian(bytes, 0) & 0x7fffffff) * TWO_POW_32 +
    getUint32BigEndian(bytes, 4);
  if (session > INTEGER_MAX) return null;
  const sequence = bytes[8]! * TWO_POW_32 + getUint32BigEndian(bytes, 9);
  const distance = (bytes[13]! << 16) | (bytes[14]! << 8) | bytes[15]!;
  const isControl = sequence === 0;
  if (session !== 0 && (isControl ? distance !== 0 : distance >= sequence)) return null;
  return { session, sequence, lowestUnanswered: sequence - distance };
}

/** Writes the id that opens a session. */
export function makeOpenSessionId(nonce: Uint8Array): Uint8Array {
  assert(nonce.length === SESSION_NONCE_BYTES, () => `a nonce has ${nonce.length} bytes, want 8`);
  const bytes = new Uint8Array(COMMAND_ID_BYTES);
  bytes[0] = SESSION_FLAG;
  bytes.set(nonce, COMMAND_ID_BYTES - SESSION_NONCE_BYTES);
  return bytes;
}

/** The command that opens a session: a byte for its form, and 7 bytes of its time-out. */
export function encodeOpenSession(timeoutMs: number): Uint8Array {
  assert(
    Number.isSafeInteger(timeoutMs) && timeoutMs >= 0,
    () => `a time-out of ${timeoutMs} ms is no integer from 0 on`,
  );
  const bytes = new Uint8Array(OPEN_BYTES);
  putUint32BigEndian(bytes, 0, Math.floor(timeoutMs / TWO_POW_32));
  putUint32BigEndian(bytes, 4, timeoutMs % TWO_POW_32);
  bytes[0] = OPEN_FORM;
  return bytes;
}

/** The time-out that a command asks for, or null where it is of no form that this build knows. */
export function decodeOpenSession(command: Uint8Array): number | null {
  if (command.length !== OPEN_BYTES || command[0] !== OPEN_FORM) return null;
  return (getUint32BigEndian(command, 0) & 0xffffff) * TWO_POW_32 + getUint32BigEndian(command, 4);
}

/** What a command with sequence number 0 says, or null where this build does not know it. */
export function decodeSessionControl(command: Uint8Array): SessionControl | null {
  if (command.length !== 1) return null;
  const [control] = command;
  return control === SessionControl.keepAlive || control === SessionControl.close ? control : null;
}

/** What an id tells of who sent its command, for people. */
export function describeSender(id: Uint8Array): string {
  if (!isSessionCommand(id)) return `request ${formatRequestId(id)}`;
  const numbers = readSessionCommandId(id);
  return `command ${numbers?.sequence} of session ${numbers?.session}`;
}

/** Random bytes are drawn for so many ids at once: the call costs more than the bytes. */
const IDS_AT_ONCE = 256;

/** Gives each command of one client an id of its own. */
export class RequestIds {
  readonly #random: Random;
  #pool: Uint8Array = new Uint8Array(0);
  /** How many bytes of the pool were given out. */
  #usedBytes = 0;

  /** Draws nothing before the first id. */
  constructor(random: Random) {
    this.#random = random;
  }

  /** A new id, made at this log time. */
  next(logTimeMs: LogTimeMs): Uint8Array {
    if (this.#usedBytes === this.#pool.length) {
      this.#pool = this.#random.fill(new Uint8Array(IDS_AT_ONCE * REQUEST_ID_RANDOM_BYTES));
      this.#usedBytes = 0;
    }
    const id = makeRequestId(logTimeMs, this.#pool, this.#usedBytes);
    this.#usedBytes += REQUEST_ID_RANDOM_BYTES;
    return id;
  }
}
