/**
 * Splits a byte stream into frames, and computes and verifies frame checksums. Frames use the
 * standard stream framing of Cap'n Proto with exactly one segment per message, so `capnp decode`
 * can read captured traffic.
 *
 * ```
 * offset  size  field
 *      0     4  segment count minus one: always 0
 *      4     4  size of the segment in words of 8 bytes
 *      8     n  the segment
 * ```
 *
 * Other input, such as an HTTP request, a TLS handshake, a port scan or a corrupt header, is
 * rejected after its first bytes, before memory is allocated for it. Memory use grows with the
 * bytes received, never with the untrusted size in the header.
 *
 * The checksum is the CRC-32 of the whole frame, computed with the four checksum bytes set to zero.
 * It is the first field of both root structs, PeerMessage and ClientMessage.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { getUint32, joinBytes, putUint32 } from "../../base/bytes.ts";
import { counted } from "../../base/text/counted.ts";
import { ProtocolError } from "../../base/errors.ts";
import { FRAME_BYTES_MAX } from "../../base/limits.ts";
import { crc32, crc32OfWords } from "../../base/crypto/checksum.ts";

export const FRAME_HEADER_BYTES = 8;

export const HELLO_FRAME_BYTES_MAX = 4 * 1024;

/** The smallest valid message has a root pointer and one data word. */
const SEGMENT_WORDS_MIN = 2;

const ASSEMBLY_BYTES_MIN = 4 * 1024;

const EMPTY = new Uint8Array(0);

/**
 * Turns incoming chunks into complete frames, including their headers. A frame that lies within one
 * chunk is returned as a view of that chunk. A frame that spans chunks is reassembled by copying,
 * in linear time.
 *
 * @example
 * ```ts
 * import { FrameDecoder, HELLO_FRAME_BYTES_MAX } from "./frame.ts";
 *
 * const decoder = new FrameDecoder();
 * decoder.frameBytesMax = HELLO_FRAME_BYTES_MAX; // until the handshake message has arrived
 * decoder.push(new Uint8Array(7));
 * decoder.next(); // null: the header is incomplete
 * ```
 */
export class FrameDecoder {
  /**
   * Maximum frame size, including the header. A change between two calls of `next` applies to the
   * next frame.
   */
  frameBytesMax: number = FRAME_BYTES_MAX;

  #chunk: Uint8Array = EMPTY;
  #offset = 0;
  /** Chunks that were pushed before the current chunk was fully consumed. */
  #queuedChunks: Uint8Array[] = [];
  /** Reassembly buffer for a frame that spans chunks. It never holds bytes of a later frame. */
  #reassemblyBuffer: Uint8Array = EMPTY;
  #assembledBytes = 0;
  #error: ProtocolError | null = null;

  /** The number of bytes that were pushed but not yet returned in a frame. */
  get bufferedBytes(): number {
    const queued = this.#queuedChunks.reduce((sum, chunk) => sum + chunk.length, 0);
    return this.#assembledBytes + this.#chunk.length - this.#offset + queued;
  }

  /** Bytes received of the incomplete frame that {@linkcode next} has reached. */
  get partialBytes(): number {
    return this.#assembledBytes;
  }

  /** The received start of that frame. It is valid until the next call of {@linkcode next}. */
  get partialFrame(): Uint8Array {
    return this.#reassemblyBuffer.subarray(0, this.#assembledBytes);
  }

  /** Forgets the incomplete frame. The caller must not push the rest of it. */
  dropPartialFrame(): void {
    this.#reassemblyBuffer = EMPTY;
    this.#assembledBytes = 0;
  }

  /**
   * Adds a received chunk, which must not be modified afterwards. A caller that does not read all
   * frames at once should use {@linkcode bufferedBytes} to apply backpressure.
   */
  push(chunk: Uint8Array): void {
    if (this.#offset < this.#chunk.length) {
      this.#queuedChunks.push(chunk);
      return;
    }
    assert(
      this.#queuedChunks.length === 0,
      "{} chunks are queued, but there is no current chunk",
      this.#queuedChunks.length,
    );
    this.#chunk = chunk;
    this.#offset = 0;
  }

  /**
   * Returns the next complete frame, or null if more bytes are needed.
   *
   * @throws {ProtocolError} If the input is not a frame, or the frame is too large. Every later
   *   call throws the same error.
   */
  next(): Uint8Array | null {
    if (this.#error !== null) throw this.#error;
    try {
      for (;;) {
        const frame = this.#assembledBytes === 0 ? this.#nextInChunk() : this.#nextAssembled();
        if (frame !== null) return frame;
        assert(
          this.#offset === this.#chunk.length,
          "the chunk has unread bytes, but produced no frame",
        );
        const chunk = this.#queuedChunks.shift();
        this.#chunk = chunk ?? EMPTY;
        this.#offset = 0;
        if (chunk === undefined) return null;
      }
    } catch (error) {
      if (error instanceof ProtocolError) this.#error = error;
      throw error;
    }
  }

  /**
   * Removes and returns the bytes received after the last frame, so that another reader can take
   * over the connection. Call it only directly after {@linkcode next} has returned a frame.
   */
  takeRest(): Uint8Array {
    assert(
      this.#assembledBytes === 0,
      () => `${this.#assembledBytes} bytes of an incomplete frame are left over`,
    );
    const rest = [this.#chunk.subarray(this.#offset), ...this.#queuedChunks];
    this.#chunk = EMPTY;
    this.#offset = 0;
    this.#queuedChunks = [];
    return rest.length === 1 ? rest[0]! : joinBytes(rest);
  }

  #nextInChunk(): Uint8Array | null {
    const start = this.#offset;
    const available = this.#chunk.length - start;
    if (available === 0) return null;
    const frameBytes = this.#readFrameSize(this.#chunk, start, available);
    if (frameBytes === null || frameBytes > available) {
      this.#assembleUpTo(frameBytes ?? FRAME_HEADER_BYTES);
      return null;
    }
    this.#offset = start + frameBytes;
    // Common case: the chunk is exactly one frame, so avoid allocating a view.
    if (frameBytes === this.#chunk.length) return this.#chunk;
    return this.#chunk.subarray(start, this.#offset);
  }

  #nextAssembled(): Uint8Array | null {
    this.#assembleUpTo(Math.max(FRAME_HEADER_BYTES, this.#assembledBytes));
    const frameBytes = this.#readFrameSize(this.#reassemblyBuffer, 0, this.#assembledBytes);
    if (frameBytes === null) return null;
    this.#assembleUpTo(frameBytes);
    if (this.#assembledBytes < frameBytes) return null;
    const frame = this.#reassemblyBuffer.subarray(0, frameBytes);
    this.#reassemblyBuffer = EMPTY;
    this.#assembledBytes = 0;
    return frame;
  }

  /** Copies from the current chunk until `#reassemblyBuffer` has `targetBytes` bytes or the chunk ends. */
  #assembleUpTo(targetBytes: number): void {
    const start = this.#assembledBytes;
    const count = Math.min(targetBytes - start, this.#chunk.length - this.#offset);
    assert(count >= 0, () => `assembled ${start} bytes, expected at most ${targetBytes}`);
    const total = start + count;
    if (total > this.#reassemblyBuffer.length) {
      // Grow to four times the bytes received. Never allocate from the untrusted header size alone.
      const capacity = Math.min(targetBytes, Math.max(ASSEMBLY_BYTES_MIN, 4 * total));
      const grown = new Uint8Array(capacity);
      grown.set(this.#reassemblyBuffer.subarray(0, start));
      this.#reassemblyBuffer = grown;
    }
    this.#reassemblyBuffer.set(this.#chunk.subarray(this.#offset, this.#offset + count), start);
    this.#assembledBytes = total;
    this.#offset += count;
  }

  /** Validates the header at `start` and returns the frame size, or null if it is incomplete. */
  #readFrameSize(bytes: Uint8Array, start: number, available: number): number | null {
    if (available < 4) return null;
    if (getUint32(bytes, start) !== 0) throw badFrameStartError(bytes, start);
    if (available < FRAME_HEADER_BYTES) return null;
    const words = getUint32(bytes, start + 4);
    if (words < SEGMENT_WORDS_MIN) {
      throw new ProtocolError(
        `Cannot read a message of ${counted(words, "word")}: expected at least ` +
          `${SEGMENT_WORDS_MIN}`,
      );
    }
    const frameBytes = FRAME_HEADER_BYTES + words * 8;
    if (frameBytes > this.frameBytesMax) {
      throw new ProtocolError(
        `Cannot read a message of ${frameBytes} bytes: expected at most ${this.frameBytesMax}`,
      );
    }
    return frameBytes;
  }
}

const HTTP_STARTS = [
  "GET ",
  "HEAD",
  "POST",
  "PUT ",
  "DELE",
  "CONN",
  "OPTI",
  "TRAC",
  "PATC",
  "PRI ",
];

/** Thrown if the input looks like another known protocol, such as HTTP, TLS or SSH. */
export class ForeignBytesError extends ProtocolError {
  /** Describes the detected protocol, for example "it looks like SSH". */
  readonly fault: string;

  constructor(fault: string) {
    super(`Cannot decode the data as a Raft message: ${fault}`);
    this.fault = fault;
  }
}

/** Identifies another protocol by the first four bytes of its message. */
function detectOtherProtocol(first: Uint8Array): string | null {
  const text = String.fromCharCode(...first);
  if (HTTP_STARTS.includes(text)) return "an HTTP request, but this port uses the Raft protocol";
  if (text === "HTTP") return "an HTTP response";
  const isTls = first[0]! >= 0x14 && first[0]! <= 0x17 && first[1] === 3;
  if (isTls) return "TLS; enable TLS on both sides or on neither";
  return text.startsWith("SSH") ? "SSH" : null;
}

function badFrameStartError(bytes: Uint8Array, start: number): ProtocolError {
  const protocol = detectOtherProtocol(bytes.subarray(start, start + 4));
  if (protocol !== null) return new ForeignBytesError(`it looks like ${protocol}`);
  const count = getUint32(bytes, start) + 1;
  return new ProtocolError(`Cannot read a message of ${count} segments: expected exactly 1`);
}

/** Offset of the checksum in frames that we write. Received frames may differ. */
export const CHECKSUM_OFFSET = FRAME_HEADER_BYTES + 8;

/** Writes the checksum of an outgoing frame. The checksum field must still be zero. */
export function sealFrame(frame: Uint8Array): void {
  putUint32(frame, CHECKSUM_OFFSET, crc32(frame));
}

/** Writes the checksum of a frame at `offset` in a larger buffer, like {@linkcode sealFrame}. */
export function sealFrameAt(bytes: Uint8Array, offset: number, frameBytes: number): void {
  putUint32(bytes, offset + CHECKSUM_OFFSET, crc32OfWords(bytes, offset, offset + frameBytes));
}

/**
 * Writes the checksum of a frame that is split into parts, like {@linkcode sealFrame}. The first
 * part holds the checksum.
 */
export function sealParts(parts: readonly Uint8Array[]): void {
  let checksum = 0;
  for (const part of parts) checksum = crc32(part, checksum);
  putUint32(parts[0]!, CHECKSUM_OFFSET, checksum);
}

/**
 * Returns the offset of the root struct's data section, which starts with the checksum.
 *
 * @throws {ProtocolError} If the root pointer does not point to a struct with a data section.
 */
export function rootOffset(frame: Uint8Array): number {
  const low = getUint32(frame, FRAME_HEADER_BYTES) | 0;
  const dataWords = getUint32(frame, FRAME_HEADER_BYTES + 4) & 0xffff;
  const offset = FRAME_HEADER_BYTES + 8 + (low >> 2) * 8;
  if ((low & 3) !== 0 || dataWords === 0 || offset < CHECKSUM_OFFSET) {
    throw new ProtocolError("Cannot find the checksum: the message has no root struct with data");
  }
  if (offset + dataWords * 8 > frame.length) {
    throw new ProtocolError(
      "Cannot find the checksum: the root struct extends past the end of the message",
    );
  }
  return offset;
}

/**
 * Temporarily sets the checksum field to zero, because one `crc32` call over the whole frame costs
 * half as much as three calls over its parts.
 *
 * @throws {ProtocolError} If the checksum does not match.
 */
export function verifyFrame(frame: Uint8Array): void {
  const offset = rootOffset(frame);
  const stored = getUint32(frame, offset);
  putUint32(frame, offset, 0);
  const computed = crc32(frame);
  putUint32(frame, offset, stored);
  if (stored !== computed) {
    throw new ProtocolError(
      `Checksum mismatch in a message of ${frame.length} bytes: stored ${stored}, computed ` +
        `${computed}`,
    );
  }
}
