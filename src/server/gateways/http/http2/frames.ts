/**
 * Parses and validates HTTP/2 frames (RFC 9113, section 4). A frame is a nine-byte header followed
 * by a payload that depends on the frame type.
 *
 * ```
 * offset  size  field
 *      0     3  payload length
 *      3     1  type
 *      4     1  flags
 *      5     4  stream id, 0 for the whole connection; the highest bit is ignored
 * ```
 *
 * @module
 */
import { getUint32BigEndian } from "../../../../base/bytes.ts";
import { counted } from "../../../../base/text/counted.ts";
import { ErrorCode, Http2Error, protocolError } from "./http2_error.ts";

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

/** The meaning of a bit depends on the frame type. */
export const Flag = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 32 } as const;

export const FRAME_HEADER_BYTES = 9;

/** The protocol's default, which every peer must accept. */
export const PAYLOAD_BYTES_MAX = 16_384;

/** A client sends this before its first frame. */
export const PREFACE: Uint8Array = new TextEncoder().encode("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");

export interface Frame {
  type: number;
  flags: number;
  streamId: number;
  /** The buffer that contains the frame. It is never modified afterwards. */
  bytes: Uint8Array;
  /** The payload is the range from `start` to `end` in `bytes`. */
  start: number;
  end: number;
}

const NO_BYTES = new Uint8Array(0);

/** Splits incoming chunks into frames. A frame is copied only if it spans chunks. */
export class FrameReader {
  /** Reused for every frame, to avoid allocations. */
  readonly #frame: Frame = { type: 0, flags: 0, streamId: 0, bytes: NO_BYTES, start: 0, end: 0 };
  #chunk: Uint8Array = NO_BYTES;
  #readOffset = 0;
  #partialFrame: Uint8Array = NO_BYTES;
  #partialBytes = 0;

  /** Call this only after `next` has returned null. */
  push(chunk: Uint8Array): void {
    this.#chunk = chunk;
    this.#readOffset = 0;
  }

  /** Returns null if more input is needed. The frame is valid until the next call. */
  next(): Frame | null {
    if (this.#partialBytes > 0) return this.#completePartialFrame();
    const chunk = this.#chunk;
    const start = this.#readOffset;
    const left = chunk.length - start;
    if (left === 0) {
      this.#chunk = NO_BYTES;
      this.#readOffset = 0;
      return null;
    }
    const length = left < FRAME_HEADER_BYTES ? Infinity : frameLengthAt(chunk, start);
    if (left < length) {
      this.#partialFrame = new Uint8Array(length === Infinity ? FRAME_HEADER_BYTES : length);
      this.#fillPartialFrame(left);
      this.#chunk = NO_BYTES;
      this.#readOffset = 0;
      return null;
    }
    this.#readOffset = start + length;
    return this.#parseFrame(chunk, start, length);
  }

  #completePartialFrame(): Frame | null {
    if (this.#partialBytes < FRAME_HEADER_BYTES) {
      if (!this.#fillPartialFrame(FRAME_HEADER_BYTES)) return null;
      const header = this.#partialFrame;
      this.#partialFrame = new Uint8Array(frameLengthAt(header, 0));
      this.#partialFrame.set(header);
    }
    if (!this.#fillPartialFrame(this.#partialFrame.length)) return null;
    const frame = this.#partialFrame;
    this.#partialFrame = NO_BYTES;
    this.#partialBytes = 0;
    return this.#parseFrame(frame, 0, frame.length);
  }

  /** Returns true once the partial frame has `wantedBytes` bytes. */
  #fillPartialFrame(wantedBytes: number): boolean {
    const count = Math.min(wantedBytes - this.#partialBytes, this.#chunk.length - this.#readOffset);
    this.#partialFrame.set(
      this.#chunk.subarray(this.#readOffset, this.#readOffset + count),
      this.#partialBytes,
    );
    this.#partialBytes += count;
    this.#readOffset += count;
    return this.#partialBytes >= wantedBytes;
  }

  #parseFrame(bytes: Uint8Array, start: number, length: number): Frame {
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

/** Includes the frame header. */
function frameLengthAt(bytes: Uint8Array, at: number): number {
  const payloadBytes = (bytes[at]! << 16) | (bytes[at + 1]! << 8) | bytes[at + 2]!;
  if (payloadBytes <= PAYLOAD_BYTES_MAX) return FRAME_HEADER_BYTES + payloadBytes;
  const wanted = `expected at most ${PAYLOAD_BYTES_MAX}`;
  throw new Http2Error(ErrorCode.frameSize, `A frame has ${payloadBytes} bytes, ${wanted}`);
}

/** The constraints on a frame type that do not depend on earlier frames (RFC 9113, section 6). */
interface FrameConstraints {
  /** False if the frame must belong to the connection (stream 0). Null if both are allowed. */
  readonly requiresStream: boolean | null;
  readonly isValidSize: (bytes: number) => boolean;
}

const streamFrameRule = (isValidSize: FrameConstraints["isValidSize"]): FrameConstraints => ({
  requiresStream: true,
  isValidSize,
});
const connectionFrameRule = (isValidSize: FrameConstraints["isValidSize"]): FrameConstraints => ({
  requiresStream: false,
  isValidSize,
});
const acceptsAnyLength = (): boolean => true;

const rules: Readonly<Record<number, FrameConstraints>> = {
  [FrameType.data]: streamFrameRule(acceptsAnyLength),
  [FrameType.headers]: streamFrameRule(acceptsAnyLength),
  [FrameType.priority]: streamFrameRule((bytes) => bytes === 5),
  [FrameType.resetStream]: streamFrameRule((bytes) => bytes === 4),
  [FrameType.settings]: connectionFrameRule((bytes) => bytes % 6 === 0),
  [FrameType.ping]: connectionFrameRule((bytes) => bytes === 8),
  [FrameType.goAway]: connectionFrameRule((bytes) => bytes >= 8),
  [FrameType.windowUpdate]: { requiresStream: null, isValidSize: (bytes) => bytes === 4 },
  [FrameType.continuation]: streamFrameRule(acceptsAnyLength),
};

/** Validates the stream id and the size. Frames of unknown types are accepted. */
export function checkFrame({ type, streamId, start, end }: Frame): void {
  if (type === FrameType.pushPromise) {
    throw protocolError("A client must not send PUSH_PROMISE");
  }
  const rule = rules[type];
  if (rule === undefined) return;
  if (rule.requiresStream !== null && rule.requiresStream !== (streamId !== 0)) {
    throw protocolError(`A frame of type ${type} is not allowed on stream ${streamId}`);
  }
  if (!rule.isValidSize(end - start)) {
    const size = counted(end - start, "byte");
    throw new Http2Error(
      ErrorCode.frameSize,
      `A frame of type ${type} has an invalid size of ${size}`,
    );
  }
}

/** Narrows the payload to exclude the padding and the deprecated priority fields. */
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
