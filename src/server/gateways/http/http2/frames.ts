/**
 * Frames of HTTP/2 (RFC 9113, section 4): nine bytes, then what belongs to the type.
 *
 * ```
 * offset  size  field
 *      0     3  length of what follows the nine bytes
 *      3     1  type
 *      4     1  flags
 *      5     4  stream, 0 for the whole connection; the highest bit means nothing
 * ```
 *
 * @module
 */
import { getUint32BigEndian } from "../../../../base/bytes.ts";
import { counted } from "../../../../base/counted.ts";
import { ErrorCode, Http2Error, protocolError } from "./http2_error.ts";

/** What a frame is about. */
export const FrameType = {
  data: 0,
  headers: 1,
  priority: 2,
  resetStream: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

/** Bits whose meaning depends on the type. */
export const Flag = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 32 } as const;

/** The bytes in front of what a frame carries. */
export const FRAME_HEADER_BYTES = 9;

/** The most that a frame carries: what every side takes, unless it says more. */
export const PAYLOAD_BYTES_MAX = 16_384;

/** What a client says before its first frame. */
export const PREFACE: Uint8Array = new TextEncoder().encode("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");

/** Where a frame lies. */
export interface Frame {
  type: number;
  flags: number;
  streamId: number;
  /** Nobody writes to them afterwards. */
  bytes: Uint8Array;
  /** What it carries, in `bytes`. */
  start: number;
  end: number;
}

const NOTHING = new Uint8Array(0);

/**
 * Cuts frames out of chunks. One that lies in a chunk is a view of it; one that spans chunks is
 * copied together, and needs no more memory than itself.
 */
export class FrameReader {
  /** The same object for each frame. */
  readonly #frame: Frame = { type: 0, flags: 0, streamId: 0, bytes: NOTHING, start: 0, end: 0 };
  #chunk: Uint8Array = NOTHING;
  #at = 0;
  /** The beginning of a frame whose rest has not come. */
  #partial: Uint8Array = NOTHING;
  #partialBytes = 0;

  /** Takes what has arrived, once `next` has found no more. */
  push(chunk: Uint8Array): void {
    this.#chunk = chunk;
    this.#at = 0;
  }

  /** The next frame, valid until the next call; null if more has to arrive. */
  next(): Frame | null {
    if (this.#partialBytes > 0) return this.#complete();
    const chunk = this.#chunk;
    const start = this.#at;
    const left = chunk.length - start;
    if (left === 0) {
      this.#chunk = NOTHING;
      this.#at = 0;
      return null;
    }
    const length = left < FRAME_HEADER_BYTES ? Infinity : lengthOf(chunk, start);
    if (left < length) {
      this.#partial = new Uint8Array(length === Infinity ? FRAME_HEADER_BYTES : length);
      this.#fill(left);
      this.#chunk = NOTHING;
      this.#at = 0;
      return null;
    }
    this.#at = start + length;
    return this.#read(chunk, start, length);
  }

  /** Adds to the frame that has begun. */
  #complete(): Frame | null {
    if (this.#partialBytes < FRAME_HEADER_BYTES) {
      if (!this.#fill(FRAME_HEADER_BYTES)) return null;
      const header = this.#partial;
      this.#partial = new Uint8Array(lengthOf(header, 0));
      this.#partial.set(header);
    }
    if (!this.#fill(this.#partial.length)) return null;
    const frame = this.#partial;
    this.#partial = NOTHING;
    this.#partialBytes = 0;
    return this.#read(frame, 0, frame.length);
  }

  /** Copies until so many bytes of the frame are there; false if the chunk has too few. */
  #fill(wantedBytes: number): boolean {
    const count = Math.min(wantedBytes - this.#partialBytes, this.#chunk.length - this.#at);
    this.#partial.set(this.#chunk.subarray(this.#at, this.#at + count), this.#partialBytes);
    this.#partialBytes += count;
    this.#at += count;
    return this.#partialBytes >= wantedBytes;
  }

  #read(bytes: Uint8Array, start: number, length: number): Frame {
    const frame = this.#frame;
    frame.type = bytes[start + 3]!;
    frame.flags = bytes[start + 4]!;
    frame.streamId = getUint32BigEndian(bytes, start + 5) & 0x7fff_ffff;
    frame.bytes = bytes;
    frame.start = start + FRAME_HEADER_BYTES;
    frame.end = start + length;
    return frame;
  }
}

/** The length of a frame with its header. */
function lengthOf(bytes: Uint8Array, at: number): number {
  const payloadBytes = (bytes[at]! << 16) | (bytes[at + 1]! << 8) | bytes[at + 2]!;
  if (payloadBytes <= PAYLOAD_BYTES_MAX) return FRAME_HEADER_BYTES + payloadBytes;
  const wanted = `expected at most ${PAYLOAD_BYTES_MAX}`;
  throw new Http2Error(ErrorCode.frameSize, `A frame has ${payloadBytes} bytes, ${wanted}`);
}

/** What a frame of one type must be by itself (section 6), whatever came before it. */
interface Rule {
  /** Whether it is about a stream, or about the connection; null for either. */
  readonly isOfStream: boolean | null;
  /** Whether a frame may carry so many bytes. */
  readonly fits: (bytes: number) => boolean;
}

const ofStream = (fits: Rule["fits"]): Rule => ({ isOfStream: true, fits });
const ofConnection = (fits: Rule["fits"]): Rule => ({ isOfStream: false, fits });
const anyBytes = (): boolean => true;

const rules: Readonly<Record<number, Rule>> = {
  [FrameType.data]: ofStream(anyBytes),
  [FrameType.headers]: ofStream(anyBytes),
  [FrameType.priority]: ofStream((bytes) => bytes === 5),
  [FrameType.resetStream]: ofStream((bytes) => bytes === 4),
  [FrameType.settings]: ofConnection((bytes) => bytes % 6 === 0),
  [FrameType.ping]: ofConnection((bytes) => bytes === 8),
  [FrameType.goAway]: ofConnection((bytes) => bytes >= 8),
  [FrameType.windowUpdate]: { isOfStream: null, fits: (bytes) => bytes === 4 },
  [FrameType.continuation]: ofStream(anyBytes),
};

/** Throws an {@linkcode Http2Error} where a frame cannot be right. Unknown types always are. */
export function checkFrame({ type, streamId, start, end }: Frame): void {
  if (type === FrameType.pushPromise) {
    throw protocolError("A client must not send PUSH_PROMISE");
  }
  const rule = rules[type];
  if (rule === undefined) return;
  if (rule.isOfStream !== null && rule.isOfStream !== (streamId !== 0)) {
    throw protocolError(`A frame of type ${type} is not allowed on stream ${streamId}`);
  }
  if (!rule.fits(end - start)) {
    const size = counted(end - start, "byte");
    throw new Http2Error(
      ErrorCode.frameSize,
      `A frame of type ${type} has an invalid size of ${size}`,
    );
  }
}

/** Leaves out what only makes a frame longer, and the priority, which means nothing any more. */
export function unpad(frame: Frame): void {
  const { flags, bytes, start } = frame;
  if ((flags & Flag.padded) !== 0) {
    frame.start += 1;
    frame.end -= start < frame.end ? bytes[start]! : 0;
  }
  if ((flags & Flag.priority) !== 0 && frame.type === FrameType.headers) frame.start += 5;
  if (frame.start <= frame.end) return;
  throw protocolError("A frame is shorter than its padding");
}
