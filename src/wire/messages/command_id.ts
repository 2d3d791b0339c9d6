/**
 * Every command in the log starts with a unique 16-byte id, which lets the cluster recognize a
 * retry. The top bit selects one of two forms. All integers are big endian.
 *
 * ```
 * request id  | 0 + 47 bits log time at creation | 80 bits random or digest                   |
 * session id  | 1 + 63 bits session number       | 40 bits sequence number | 24 bits distance |
 * ```
 *
 * A *request id* needs no handshake and no client state. It contains the log time (the cluster's
 * clock, recorded in log entries). An id that is too old to be cached is rejected, so it is never
 * applied twice.
 *
 * A *user-chosen id* is a request id with timestamp 0 and 10 bytes of the SHA-256 of the user's
 * text. It is only recognized while the cluster remembers it (see chosen_ids.ts).
 *
 * A request id is printed as "raft-" followed by 32 hexadecimal digits. Any other text is a
 * user-chosen id. The prefix prevents a checksum from being mistaken for a timestamp.
 *
 * A *session id* identifies a command by session number (see session_table.ts) and sequence number.
 * The distance is the sequence number minus the lowest one that still awaits a result. It is not
 * part of the command's identity, so it may differ between retries.
 *
 * Two values are special:
 *
 * - Session number 0 opens a session. The other 8 bytes are a random nonce, and retries with the
 *   same nonce open only one session.
 * - Sequence number 0 renews or closes the session. The command is one {@linkcode SessionControl}
 *   byte.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { getUint32BigEndian, putUint32BigEndian } from "../../base/bytes.ts";
import type { Random } from "../../base/runtime/runtime.ts";
import { type Index, INTEGER_MAX, type LogTimeMs } from "../../base/types.ts";

export const COMMAND_ID_BYTES = 16;

const TWO_POW_32 = 4294967296;

export const REQUEST_ID_RANDOM_BYTES = 10;

const TIME_BYTES = 6;
/** The top bit is reserved to mark session ids. */
const TIME_MS_MAX = 2 ** 47 - 1;
const PRINTED_PREFIX = "raft-";
const PRINTED_TEXT = /^raft-[0-7][0-9a-f]{31}$/;

/**
 * Generates the request id for a new command.
 *
 * @param logTimeMs The client's estimate of the log time. 0 is stored as 1, because 0 marks a
 *   user-chosen id.
 * @param random A buffer with {@linkcode REQUEST_ID_RANDOM_BYTES} unpredictable bytes at `offset`.
 *
 * @example
 * ```ts
 * import { formatRequestId, makeRequestId } from "./command_id.ts";
 *
 * const id = makeRequestId(1_000, crypto.getRandomValues(new Uint8Array(10)));
 * console.log(formatRequestId(id)); // raft-0000000003e8…
 * ```
 */
export function makeRequestId(logTimeMs: LogTimeMs, random: Uint8Array, offset = 0): Uint8Array {
  assert(Number.isSafeInteger(logTimeMs), "log time {} is not an integer", logTimeMs);
  assert(logTimeMs >= 0 && logTimeMs <= TIME_MS_MAX, "log time {} is out of range", logTimeMs);
  const left = random.length - offset;
  assert(left >= REQUEST_ID_RANDOM_BYTES, "only {} random bytes are left, expected 10", left);
  const id = new Uint8Array(COMMAND_ID_BYTES);
  const timeMs = Math.max(1, logTimeMs);
  const high = Math.floor(timeMs / TWO_POW_32);
  id[0] = high >>> 8;
  id[1] = high;
  putUint32BigEndian(id, 2, timeMs >>> 0);
  for (let i = 0; i < REQUEST_ID_RANDOM_BYTES; i += 1) id[TIME_BYTES + i] = random[offset + i]!;
  return id;
}

/** Reads the log time at which a request id was generated. Returns 0 for a user-chosen id. */
export function requestIssueTimeMs(bytes: Uint8Array, offset = 0): LogTimeMs {
  const high = bytes[offset]! * 256 + bytes[offset + 1]!;
  const low = ((bytes[offset + 2]! << 24) | (bytes[offset + 3]! << 16) |
    (bytes[offset + 4]! << 8) | bytes[offset + 5]!) >>> 0;
  return high * TWO_POW_32 + low;
}

export function formatRequestId(id: Uint8Array): string {
  assert(id.length === COMMAND_ID_BYTES, () => `a request id has ${id.length} bytes, expected 16`);
  let text = PRINTED_PREFIX;
  for (const byte of id) text += byte.toString(16).padStart(2, "0");
  return text;
}

/** Returns null unless the text has the form that {@linkcode formatRequestId} produces. */
export function parseRequestId(text: string): Uint8Array | null {
  if (!PRINTED_TEXT.test(text)) return null;
  const digits = text.slice(PRINTED_PREFIX.length);
  const id = new Uint8Array(COMMAND_ID_BYTES);
  for (let i = 0; i < COMMAND_ID_BYTES; i += 1) {
    id[i] = Number.parseInt(digits.slice(2 * i, 2 * i + 2), 16);
  }
  return id;
}

export const SESSION_NONCE_BYTES = 8;

export const SESSION_SEQUENCE_MAX = 2 ** 40 - 1;

export const SESSION_DISTANCE_MAX = 2 ** 24 - 1;

export const SessionControl = {
  /** Any ordinary command also renews the session. */
  keepAlive: 1,
  close: 2,
} as const;

export type SessionControl = (typeof SessionControl)[keyof typeof SessionControl];

/** The format version of the command that opens a session. */
const OPEN_VERSION = 1;
const OPEN_BYTES = 8;

const SESSION_FLAG = 0x80;

export interface SessionCommandId {
  /** The index of the log entry that opened the session, or 0 in a request to open a session. */
  readonly session: Index;
  /** The sequence number, starting at 1. 0 marks a {@linkcode SessionControl} command. */
  readonly sequence: number;
  /** The lowest sequence number that still awaits a result. At most `sequence`. */
  readonly lowestUnanswered: number;
}

/** True if the command id at `offset` belongs to a session. */
export function isSessionCommand(bytes: Uint8Array, offset = 0): boolean {
  return (bytes[offset]! & SESSION_FLAG) !== 0;
}

/** True if the command opens, renews or closes a session. The state machine never receives it. */
export function isSessionControl(id: Uint8Array): boolean {
  if (!isSessionCommand(id)) return false;
  const numbers = readSessionCommandId(id);
  return numbers !== null && (numbers.session === 0 || numbers.sequence === 0);
}

export function makeSessionCommandId(id: SessionCommandId): Uint8Array {
  const { session, sequence, lowestUnanswered } = id;
  assert(session >= 1 && session <= INTEGER_MAX, () => `session number ${session} is out of range`);
  assert(
    sequence >= 0 && sequence <= SESSION_SEQUENCE_MAX,
    () => `sequence number ${sequence} is out of range: expected at most ${SESSION_SEQUENCE_MAX}`,
  );
  const distance = sequence === 0 ? 0 : sequence - lowestUnanswered;
  assert(
    distance >= 0 && distance <= SESSION_DISTANCE_MAX && (sequence === 0 || lowestUnanswered >= 1),
    () =>
      `sequence number ${sequence} is out of range ` +
      `for the lowest pending number ${lowestUnanswered}`,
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
 * Decodes the id of a session's command. Returns null if the id is invalid. If `session` is 0, the
 * other fields are meaningless.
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

export function makeOpenSessionId(nonce: Uint8Array): Uint8Array {
  assert(
    nonce.length === SESSION_NONCE_BYTES,
    () => `a nonce has ${nonce.length} bytes, expected 8`,
  );
  const bytes = new Uint8Array(COMMAND_ID_BYTES);
  bytes[0] = SESSION_FLAG;
  bytes.set(nonce, COMMAND_ID_BYTES - SESSION_NONCE_BYTES);
  return bytes;
}

/** The command is one byte of format version and 7 bytes of timeout. */
export function encodeOpenSession(timeoutMs: number): Uint8Array {
  assert(
    Number.isSafeInteger(timeoutMs) && timeoutMs >= 0,
    () => `the timeout ${timeoutMs} is not a non-negative integer`,
  );
  const bytes = new Uint8Array(OPEN_BYTES);
  putUint32BigEndian(bytes, 0, Math.floor(timeoutMs / TWO_POW_32));
  putUint32BigEndian(bytes, 4, timeoutMs % TWO_POW_32);
  bytes[0] = OPEN_VERSION;
  return bytes;
}

/**
 * Decodes the command that opens a session. Returns the timeout, or null if this build does not
 * support the command's format.
 */
export function decodeOpenSession(command: Uint8Array): number | null {
  if (command.length !== OPEN_BYTES || command[0] !== OPEN_VERSION) return null;
  return (getUint32BigEndian(command, 0) & 0xffffff) * TWO_POW_32 + getUint32BigEndian(command, 4);
}

/**
 * Decodes a command that renews or closes a session. Returns null if this build does not support
 * the command.
 */
export function decodeSessionControl(command: Uint8Array): SessionControl | null {
  if (command.length !== 1) return null;
  const [control] = command;
  return control === SessionControl.keepAlive || control === SessionControl.close ? control : null;
}

export function describeCommandId(id: Uint8Array): string {
  if (!isSessionCommand(id)) return `request ${formatRequestId(id)}`;
  const numbers = readSessionCommandId(id);
  return `command ${numbers?.sequence} of session ${numbers?.session}`;
}

/** Random bytes are generated in batches, because the overhead per call dominates the cost. */
const IDS_PER_BATCH = 256;

export class RequestIds {
  readonly #random: Random;
  #randomBytePool: Uint8Array = new Uint8Array(0);
  #usedBytes = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  next(logTimeMs: LogTimeMs): Uint8Array {
    if (this.#usedBytes === this.#randomBytePool.length) {
      this.#randomBytePool = this.#random.fill(
        new Uint8Array(IDS_PER_BATCH * REQUEST_ID_RANDOM_BYTES),
      );
      this.#usedBytes = 0;
    }
    const id = makeRequestId(logTimeMs, this.#randomBytePool, this.#usedBytes);
    this.#usedBytes += REQUEST_ID_RANDOM_BYTES;
    return id;
  }
}
