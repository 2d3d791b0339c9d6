/**
 * The snapshot format of the built-in state machines: a sequence of frames, each of which can be
 * verified independently. All fields are little-endian.
 *
 * ```
 * offset  size  field
 *      0     4  length    size of the body in bytes, at most 65,520
 *      4     4  checksum  CRC-32 of the bytes from offset 8 to the end of the body
 *      8     4  number    0, 1, 2 …; detects missing, duplicated and reordered frames
 *     12     1  last      1 in the last frame, otherwise 0; detects truncation
 *     13     1  kind      type of data in the bodies
 *     14     2  version   format version of the bodies
 *     16     n  body
 * ```
 *
 * The concatenated bodies form one stream of records, and a record may span frames. A record
 * consists of varints (seven bits per byte, least significant first), followed by raw bytes whose
 * length the varints determine. The writer produces one frame per chunk. The reader accepts chunks
 * that are split at any offset.
 *
 * @module
 */
import type { Words } from "../../base/advice.ts";
import { BAD_SNAPSHOT_FIX } from "../../base/advice/state_machine_advice.ts";
import { assert } from "../../base/assert.ts";
import { BadDataError } from "../../base/errors.ts";
import { crc32 } from "../../base/crypto/checksum.ts";
import { INTEGER_MAX } from "../../base/types.ts";
import type { ByteSource } from "./byte_source.ts";
import { getUint32 } from "../../base/bytes.ts";

/** Also the maximum size of one chunk from a snapshot iterator. */
export const SNAPSHOT_FRAME_BYTES_MAX = 64 * 1024;

export const SNAPSHOT_FRAME_HEADER_BYTES = 16;

/** Up to this many bytes, a plain loop copies faster than a call to `set`. */
const SHORT_BYTES = 64;

/** The same limit for a loop that copies 32-bit words. */
const SHORT_WORD_BYTES = 512;

const BODY_BYTES_MAX = SNAPSHOT_FRAME_BYTES_MAX - SNAPSHOT_FRAME_HEADER_BYTES;

const INTEGER_BYTES_MAX = 8;

export interface SnapshotFormat {
  /** The name used in error messages, such as `key-value store`. */
  readonly name: string;
  /** Distinguishes the snapshots of different state machines. Range: 1 to 255. */
  readonly kind: number;
  /** Incremented with each change of the format. Range: 1 to 65,535. */
  readonly version: number;
  /** Advice for an unreadable first frame, which usually indicates a different state machine. */
  readonly firstFrameFix?: Words;
}

export function badSnapshotError(
  format: SnapshotFormat,
  fault: string,
  firstFix?: Words,
): BadDataError {
  return new BadDataError(`Cannot restore the snapshot of the ${format.name}: ${fault}`, [
    ...firstFix === undefined ? [] : [firstFix],
    BAD_SNAPSHOT_FIX,
  ]);
}

/** Call `return` to stop early. */
export interface SnapshotChunks extends IterableIterator<Uint8Array, void> {
  next(): IteratorResult<Uint8Array, void>;
  return(): IteratorResult<Uint8Array, void>;
}

/**
 * Calls `ended` exactly once, after the last chunk or on `return`. A `finally` block would not run
 * in a generator that was never started.
 */
export function withCleanup(
  chunks: Generator<Uint8Array, void>,
  ended: () => void,
): SnapshotChunks {
  let isDone = false;
  const end = (result: IteratorResult<Uint8Array, void>) => {
    if (!isDone) ended();
    isDone = true;
    return result;
  };
  return {
    next: () => {
      const chunk = chunks.next();
      return chunk.done === true ? end(chunk) : chunk;
    },
    return: () => end(chunks.return()),
    [Symbol.iterator]() {
      return this;
    },
  };
}

/** Enough free frames for the snapshot parts that are written at the same time. */
const KEPT_FRAMES_MAX = 3;

/**
 * A pool of frame buffers, because allocation would dominate the cost of a snapshot. Returning a
 * buffer is optional.
 */
export class SnapshotFrameMemory {
  readonly #freeBuffers: Uint8Array[] = [];
  /**
   * Only these buffers are recycled, because other chunks may be the state machine's own memory.
   */
  readonly #lentBuffers = new WeakSet<ArrayBufferLike>();

  /** The buffer is not zeroed. */
  take(): Uint8Array {
    const frame = this.#freeBuffers.pop() ?? new Uint8Array(SNAPSHOT_FRAME_BYTES_MAX);
    this.#lentBuffers.add(frame.buffer);
    return frame;
  }

  /** Returns a chunk's buffer to the pool. The chunk must not be read afterwards. */
  giveBack({ buffer }: Uint8Array): void {
    if (this.#lentBuffers.delete(buffer)) this.#freeBuffers.push(new Uint8Array(buffer));
  }

  /** Frees surplus buffers. Call it after a snapshot. */
  trim(): void {
    this.#freeBuffers.length = Math.min(this.#freeBuffers.length, KEPT_FRAMES_MAX);
  }
}

/** The first buffer starts small, because most snapshot parts are short. */
const FIRST_FRAME_BYTES = 512;

/** Packs records into frames. After each record, collect the completed frames with `takeReady`. */
export class SnapshotFrameWriter {
  readonly #format: SnapshotFormat;
  readonly #memory: SnapshotFrameMemory;
  readonly #sealedFrames: Uint8Array[] = [];
  #frame: Uint8Array = new Uint8Array(FIRST_FRAME_BYTES);
  #view: DataView = new DataView(this.#frame.buffer);
  #end = SNAPSHOT_FRAME_HEADER_BYTES;
  #frameNumber = 0;

  constructor(format: SnapshotFormat, memory: SnapshotFrameMemory = new SnapshotFrameMemory()) {
    this.#format = format;
    this.#memory = memory;
  }

  /** Appends an unsigned integer below 2^53 as a varint. */
  putInteger(value: number): void {
    let rest = value;
    while (rest >= 2 ** 31) {
      this.#putByte((rest % 128) | 128);
      rest = Math.floor(rest / 128);
    }
    for (; rest >= 128; rest >>>= 7) this.#putByte((rest & 127) | 128);
    this.#putByte(rest);
  }

  /** Allocates an array, so use `putInteger` for records that are written once per key. */
  putIntegers(...values: readonly number[]): void {
    for (const value of values) this.putInteger(value);
  }

  putBytes(bytes: Uint8Array): void {
    this.putPart(bytes, 0, bytes.length);
  }

  putPart(bytes: Uint8Array, start: number, end: number): void {
    for (let at = start; at < end;) {
      if (this.#end === this.#frame.length) this.#makeSpace();
      const stop = Math.min(end, at + this.#frame.length - this.#end);
      if (stop - at <= SHORT_BYTES) this.#copyShortRange(bytes, at, stop);
      else {
        const isAll = stop - at === bytes.length;
        this.#frame.set(isAll ? bytes : bytes.subarray(at, stop), this.#end);
      }
      this.#end += stop - at;
      at = stop;
    }
  }

  /** Appends a 32-bit integer as four bytes. */
  putWord(word: number): void {
    if (this.#end + 4 > this.#frame.length) {
      for (let shift = 0; shift < 32; shift += 8) this.#putByte(word >>> shift);
      return;
    }
    this.#view.setInt32(this.#end, word, true);
    this.#end += 4;
  }

  /** Appends `byteCount` bytes that start at `firstWord`. This is faster than `putPart`. */
  putWords(words: Int32Array | Uint32Array, firstWord: number, byteCount: number): void {
    const start = this.#end;
    // The loop copies whole words, so it writes up to 3 bytes too many. Later data overwrites them.
    if (byteCount > SHORT_WORD_BYTES || start + byteCount + 3 > this.#frame.length) {
      this.putBytes(new Uint8Array(words.buffer, words.byteOffset + 4 * firstWord, byteCount));
      return;
    }
    const view = this.#view;
    for (let at = 0; at < byteCount; at += 4) {
      view.setInt32(start + at, words[firstWord + (at >>> 2)]!, true);
    }
    this.#end = start + byteCount;
  }

  /** All character codes must be below 256. */
  putByteString(text: string): void {
    for (let i = 0; i < text.length; i += 1) this.#putByte(text.charCodeAt(i));
  }

  /** Ends the current frame, and appends a frame with an empty body, which occurs nowhere else. */
  putSeparator(): void {
    if (this.#end > SNAPSHOT_FRAME_HEADER_BYTES) this.#sealFrame(false);
    this.#sealFrame(false);
  }

  finish(): void {
    this.#sealFrame(true);
  }

  takeReady(): Uint8Array | undefined {
    return this.#sealedFrames.length === 0 ? undefined : this.#sealedFrames.shift();
  }

  #copyShortRange(bytes: Uint8Array, start: number, end: number): void {
    const frame = this.#frame;
    const shift = this.#end - start;
    for (let at = start; at < end; at += 1) frame[at + shift] = bytes[at]!;
  }

  #putByte(byte: number): void {
    if (this.#end === this.#frame.length) this.#makeSpace();
    this.#frame[this.#end] = byte;
    this.#end += 1;
  }

  /** Starts the next frame, or grows the first frame's small buffer to the maximum size. */
  #makeSpace(): void {
    if (this.#end === SNAPSHOT_FRAME_BYTES_MAX) return this.#sealFrame(false);
    const larger = this.#memory.take();
    larger.set(this.#frame);
    this.#useFrame(larger);
  }

  #useFrame(frame: Uint8Array): void {
    this.#frame = frame;
    this.#view = new DataView(frame.buffer, frame.byteOffset, frame.length);
  }

  #sealFrame(last: boolean): void {
    const frame = this.#frame.subarray(0, this.#end);
    const view = this.#view;
    assert(this.#frameNumber < 2 ** 32, "a snapshot has too many frames");
    view.setUint32(0, frame.length - SNAPSHOT_FRAME_HEADER_BYTES, true);
    view.setUint32(8, this.#frameNumber, true);
    view.setUint8(12, last ? 1 : 0);
    view.setUint8(13, this.#format.kind);
    view.setUint16(14, this.#format.version, true);
    view.setUint32(4, crc32(frame.subarray(8)), true);
    this.#sealedFrames.push(frame);
    this.#frameNumber += 1;
    this.#useFrame(last ? new Uint8Array(0) : this.#memory.take());
    this.#end = SNAPSHOT_FRAME_HEADER_BYTES;
  }
}

/**
 * Yields the verified body of each frame, up to the last frame of one snapshot.
 *
 * @throws {BadDataError} If a frame is truncated, corrupt, out of order or of another format.
 */
export async function* readSnapshotFrames(
  source: ByteSource,
  format: SnapshotFormat,
): AsyncGenerator<Uint8Array, void> {
  let last = false;
  for (let number = 0; !last; number += 1) {
    const bad = (fault: string): BadDataError =>
      badSnapshotError(format, fault, number === 0 ? format.firstFrameFix : undefined);
    const header = await source.read(SNAPSHOT_FRAME_HEADER_BYTES);
    if (header.length < SNAPSHOT_FRAME_HEADER_BYTES) {
      throw bad(`it is truncated before or within the header of frame ${number}`);
    }
    const view = new DataView(header.buffer, header.byteOffset, header.length);
    const length = view.getUint32(0, true);
    if (length > BODY_BYTES_MAX) {
      throw bad(`frame ${number} has the invalid length ${length}`);
    }
    const body = await source.read(length);
    if (body.length < length) throw bad(`it is truncated in frame ${number}`);
    const checksum = crc32(body, crc32(header.subarray(8)));
    if (checksum !== view.getUint32(4, true)) {
      throw bad(`the checksum of frame ${number} does not match`);
    }
    const fault = headerFault(view, { number, format });
    if (fault !== null) throw bad(fault);
    last = view.getUint8(12) === 1;
    yield body;
  }
}

/** True if `bytes` starts with an intact frame of any version of `format`. */
export function startsWithFrame(bytes: Uint8Array, format: SnapshotFormat): boolean {
  if (bytes.length < SNAPSHOT_FRAME_HEADER_BYTES || bytes[13] !== format.kind) return false;
  const end = SNAPSHOT_FRAME_HEADER_BYTES + getUint32(bytes, 0);
  return crc32(bytes.subarray(8, end)) === getUint32(bytes, 4);
}

function headerFault(
  view: DataView,
  wanted: { readonly number: number; readonly format: SnapshotFormat },
): string | null {
  const { number, format } = wanted;
  const kind = view.getUint8(13);
  const version = view.getUint16(14, true);
  if (kind !== format.kind) return `its kind is ${kind}, expected ${format.kind}`;
  if (version !== format.version) {
    return `its format version is ${version}, but this program supports version ${format.version}`;
  }
  if (view.getUint32(8, true) !== number) {
    return `found frame ${view.getUint32(8, true)}, expected frame ${number}`;
  }
  if (view.getUint8(12) > 1) {
    return `frame ${number} has the invalid end marker ${view.getUint8(12)}`;
  }
  return null;
}

/** Buffers frame bodies and parses records from them. */
export class SnapshotRecordReader {
  readonly #format: SnapshotFormat;
  #integers: number[] = [];
  #bytes: Uint8Array = new Uint8Array(0);
  #start = 0;
  #end = 0;
  /** The offset after the last peeked varints, where the record's raw bytes start. */
  #integersEnd = 0;

  constructor(format: SnapshotFormat) {
    this.#format = format;
  }

  get isEmpty(): boolean {
    return this.#start === this.#end;
  }

  /** The buffer, which `push` may replace. */
  get bytes(): Uint8Array {
    return this.#bytes;
  }

  push(body: Uint8Array): void {
    const held = this.#end - this.#start;
    if (this.#end + body.length > this.#bytes.length) {
      const needed = held + body.length;
      const target = needed > this.#bytes.length ? new Uint8Array(2 * needed) : this.#bytes;
      target.set(this.#bytes.subarray(this.#start, this.#end));
      this.#bytes = target;
      this.#start = 0;
      this.#end = held;
    }
    this.#bytes.set(body, this.#end);
    this.#end += body.length;
  }

  /**
   * Returns the integers of the next record, or null if they are not fully buffered. Call
   * {@linkcode takeBytes} to consume the record. The next call reuses the returned array.
   *
   * @throws {BadDataError} If an integer is 2^53 or larger.
   */
  peekIntegers(count: number): readonly number[] | null {
    this.#integersEnd = this.#start;
    if (this.#integers.length !== count) this.#integers = Array.from({ length: count }, () => 0);
    for (let at = 0; at < count; at += 1) {
      const value = this.#peekInteger();
      if (value < 0) return null;
      this.#integers[at] = value;
    }
    return this.#integers;
  }

  /**
   * Consumes the peeked record and returns its raw bytes, which are valid until the next `push`.
   * Returns null and consumes nothing if they are not fully buffered.
   */
  takeBytes(length: number): Uint8Array | null {
    const start = this.takeOffset(length);
    return start < 0 ? null : this.#bytes.subarray(start, start + length);
  }

  /** Like `takeBytes`, but allocates nothing. Returns an offset in `bytes`, or -1. */
  takeOffset(length: number): number {
    const start = this.#integersEnd;
    assert(start >= this.#start, "the bytes of a record were read before its integers");
    if (this.#end - start < length) return -1;
    this.#start = start + length;
    return start;
  }

  /** The returned bytes are valid until the next `push`. */
  takeRest(): Uint8Array {
    const rest = this.#bytes.subarray(this.#start, this.#end);
    this.#start = this.#end;
    return rest;
  }

  #peekInteger(): number {
    let value = 0;
    let factor = 1;
    for (let i = 0; i < INTEGER_BYTES_MAX; i += 1) {
      if (this.#integersEnd === this.#end) return -1;
      const byte = this.#bytes[this.#integersEnd]!;
      this.#integersEnd += 1;
      value += (byte & 127) * factor;
      factor *= 128;
      if (byte < 128 && value <= INTEGER_MAX) return value;
    }
    throw badSnapshotError(this.#format, "a record has an integer beyond 2^53 − 1");
  }
}
