/**
 * The form of the snapshots that the machines of this folder write: a sequence of frames, each of
 * which can be checked by itself. Little endian.
 *
 * ```
 * offset  size  field
 *      0     4  length    bytes of the body, at most 65,520
 *      4     4  checksum  CRC-32 of the bytes from offset 8 to the end of the body
 *      8     4  number    0, 1, 2 …: a frame that is missing, doubled or moved is noticed
 *     12     1  last      1 for the last frame, else 0: a cut is noticed
 *     13     1  kind      what the bodies hold
 *     14     2  version   of the format of the bodies
 *     16     n  body
 * ```
 *
 * The bodies, one after the other, are one stream of records; a record may go on in the next frame.
 * It is a number of integers (seven bits a byte, the lowest first) and bytes behind them, whose
 * length the integers tell. A chunk of a snapshot is one frame; a reader takes them cut at any
 * place.
 *
 * @module
 */
import type { Words } from "../../base/advice.ts";
import { BAD_SNAPSHOT_FIX } from "./state_machine_advice.ts";
import { assert } from "../../base/assert.ts";
import { BadDataError } from "../../base/errors.ts";
import { crc32 } from "../../base/runtime/checksum.ts";
import { INTEGER_MAX } from "../../base/types.ts";
import type { ByteSource } from "./byte_source.ts";

/** The largest frame: what one call of the iterator of a snapshot returns. */
export const SNAPSHOT_FRAME_BYTES_MAX = 64 * 1024;

/** The bytes in front of the body of a frame. */
export const SNAPSHOT_FRAME_HEADER_BYTES = 16;

/** So few bytes are copied faster one by one than by calls into the engine. */
const SHORT_BYTES = 64;

const BODY_BYTES_MAX = SNAPSHOT_FRAME_BYTES_MAX - SNAPSHOT_FRAME_HEADER_BYTES;

/** The bytes of the largest integer. */
const INTEGER_BYTES_MAX = 8;

/** What the frames of a snapshot hold. */
export interface SnapshotFormat {
  /** Names the snapshot in errors, such as `key-value store`. */
  readonly name: string;
  /** Tells the snapshots of different machines apart: 1 to 255. */
  readonly kind: number;
  /** Counts the changes of the format: 1 to 65,535. */
  readonly version: number;
  /** The first advice if the first frame is unreadable, as it is for another machine's state. */
  readonly firstFrameFix?: Words;
}

/** Says that a snapshot cannot be used, and what an operator can do about it. */
export function badSnapshot(format: SnapshotFormat, fault: string, firstFix?: Words): BadDataError {
  return new BadDataError(`Cannot restore the snapshot of the ${format.name}: ${fault}`, [
    ...firstFix === undefined ? [] : [firstFix],
    BAD_SNAPSHOT_FIX,
  ]);
}

/** The chunks of a snapshot, until somebody says that no more are wanted. */
export interface SnapshotChunks extends IterableIterator<Uint8Array, void> {
  next(): IteratorResult<Uint8Array, void>;
  return(): IteratorResult<Uint8Array, void>;
}

/**
 * Calls `ended`, once, when all chunks were drawn or no more are wanted: a generator that was never
 * started would not hear of that.
 */
export function withEnd(
  chunks: Generator<Uint8Array, void>,
  ended: () => void,
): SnapshotChunks {
  let isOver = false;
  const end = (result: IteratorResult<Uint8Array, void>) => {
    if (!isOver) ended();
    isOver = true;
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

/** So many frames are kept from one snapshot for the next: those of its parts that are open. */
const KEPT_FRAMES_MAX = 3;

/**
 * The memory of the frames of snapshots. Whoever is done with a frame may give it back, and need
 * not: else a snapshot takes as much fresh memory as it has bytes, which costs more than the rest.
 */
export class SnapshotFrameMemory {
  readonly #free: Uint8Array[] = [];
  /** What was given out: a chunk may be a machine's own bytes, which nobody writes over. */
  readonly #lent = new WeakSet<ArrayBufferLike>();

  /** Room for the largest frame, whatever there is in it. */
  take(): Uint8Array {
    const frame = this.#free.pop() ?? new Uint8Array(SNAPSHOT_FRAME_BYTES_MAX);
    this.#lent.add(frame.buffer);
    return frame;
  }

  /** Nobody reads this chunk of the snapshot any more. */
  giveBack({ buffer }: Uint8Array): void {
    if (this.#lent.delete(buffer)) this.#free.push(new Uint8Array(buffer));
  }

  /** A snapshot is over: lets go of what only its large values took. */
  trim(): void {
    this.#free.length = Math.min(this.#free.length, KEPT_FRAMES_MAX);
  }
}

/** The first frame starts with so much memory: most parts of most snapshots are short. */
const FIRST_FRAME_BYTES = 512;

/** Fills frames with records. Draw the frames that are ready after every record. */
export class SnapshotFrameWriter {
  readonly #format: SnapshotFormat;
  readonly #memory: SnapshotFrameMemory;
  readonly #ready: Uint8Array[] = [];
  #frame: Uint8Array = new Uint8Array(FIRST_FRAME_BYTES);
  #end = SNAPSHOT_FRAME_HEADER_BYTES;
  #number = 0;

  /** Starts a snapshot of this format. */
  constructor(format: SnapshotFormat, memory: SnapshotFrameMemory = new SnapshotFrameMemory()) {
    this.#format = format;
    this.#memory = memory;
  }

  /** Appends an unsigned integer below 2^53, seven bits a byte, the lowest first. */
  putInteger(value: number): void {
    let rest = value;
    while (rest >= 2 ** 31) {
      this.#putByte((rest % 128) | 128);
      rest = Math.floor(rest / 128);
    }
    for (; rest >= 128; rest >>>= 7) this.#putByte((rest & 127) | 128);
    this.#putByte(rest);
  }

  /** Appends bytes as they are. */
  putBytes(bytes: Uint8Array): void {
    this.putPart(bytes, 0, bytes.length);
  }

  /** Appends some of `bytes`. */
  putPart(bytes: Uint8Array, start: number, end: number): void {
    for (let at = start; at < end;) {
      if (this.#end === this.#frame.length) this.#makeRoom();
      const stop = Math.min(end, at + this.#frame.length - this.#end);
      if (stop - at <= SHORT_BYTES) this.#copyShort(bytes, at, stop);
      else {
        const isWhole = stop - at === bytes.length;
        this.#frame.set(isWhole ? bytes : bytes.subarray(at, stop), this.#end);
      }
      this.#end += stop - at;
      at = stop;
    }
  }

  /** Appends the character codes of a text, each below 256, as bytes. */
  putByteString(text: string): void {
    for (let i = 0; i < text.length; i += 1) this.#putByte(text.charCodeAt(i));
  }

  /** Ends the snapshot: the rest becomes the last frame. */
  finish(): void {
    this.#seal(true);
  }

  /** The next frame that is full, if there is one. */
  takeReady(): Uint8Array | undefined {
    return this.#ready.length === 0 ? undefined : this.#ready.shift();
  }

  #copyShort(bytes: Uint8Array, start: number, end: number): void {
    const frame = this.#frame;
    const shift = this.#end - start;
    for (let at = start; at < end; at += 1) frame[at + shift] = bytes[at]!;
  }

  #putByte(byte: number): void {
    if (this.#end === this.#frame.length) this.#makeRoom();
    this.#frame[this.#end] = byte;
    this.#end += 1;
  }

  /** Goes on in the next frame; or in the first one, with room for all of it. */
  #makeRoom(): void {
    if (this.#end === SNAPSHOT_FRAME_BYTES_MAX) return this.#seal(false);
    const larger = this.#memory.take();
    larger.set(this.#frame);
    this.#frame = larger;
  }

  #seal(last: boolean): void {
    const frame = this.#frame.subarray(0, this.#end);
    const view = new DataView(frame.buffer, frame.byteOffset, frame.length);
    assert(this.#number < 2 ** 32, "a snapshot has too many frames");
    view.setUint32(0, frame.length - SNAPSHOT_FRAME_HEADER_BYTES, true);
    view.setUint32(8, this.#number, true);
    view.setUint8(12, last ? 1 : 0);
    view.setUint8(13, this.#format.kind);
    view.setUint16(14, this.#format.version, true);
    view.setUint32(4, crc32(frame.subarray(8)), true);
    this.#ready.push(frame);
    this.#number += 1;
    this.#frame = last ? new Uint8Array(0) : this.#memory.take();
    this.#end = SNAPSHOT_FRAME_HEADER_BYTES;
  }
}

/**
 * Reads the frames of one snapshot up to its last, checks each, and yields the bodies.
 *
 * @throws {BadDataError} If they are not whole frames of this format in their order.
 */
export async function* readSnapshotFrames(
  source: ByteSource,
  format: SnapshotFormat,
): AsyncGenerator<Uint8Array, void> {
  let last = false;
  for (let number = 0; !last; number += 1) {
    const bad = (fault: string): BadDataError =>
      badSnapshot(format, fault, number === 0 ? format.firstFrameFix : undefined);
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

/** Reads records from the bodies of frames: holds what came and was not read yet. */
export class SnapshotRecordReader {
  readonly #format: SnapshotFormat;
  readonly #integers: number[] = [];
  #bytes: Uint8Array = new Uint8Array(0);
  #start = 0;
  #end = 0;
  /** Where the integers that were read last end, and the bytes of their record start. */
  #integersEnd = 0;

  /** Reads records of a snapshot of this format. */
  constructor(format: SnapshotFormat) {
    this.#format = format;
  }

  /** Whether all that came was read. */
  get isEmpty(): boolean {
    return this.#start === this.#end;
  }

  /** Adds the body of the next frame. */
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
   * The integers of the next record, or null where they did not all come yet. Reads nothing: ask
   * for the bytes of the record next, with {@linkcode takeBytes}. The array is used again.
   *
   * @throws {BadDataError} If one is not below 2^53.
   */
  peekIntegers(count: number): readonly number[] | null {
    this.#integersEnd = this.#start;
    this.#integers.length = 0;
    while (this.#integers.length < count) {
      const value = this.#peekInteger();
      if (value < 0) return null;
      this.#integers.push(value);
    }
    return this.#integers;
  }

  /**
   * The bytes of the record whose integers were read last: a view, valid until the next push; or
   * null where they did not all come yet. Where it returns bytes the record is read.
   */
  takeBytes(length: number): Uint8Array | null {
    const start = this.#integersEnd;
    assert(start >= this.#start, "the integers of a record are read before its bytes");
    if (this.#end - start < length) return null;
    this.#start = start + length;
    return this.#bytes.subarray(start, start + length);
  }

  /** All that came and was not read: a view, valid until the next push. It is read then. */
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
    throw badSnapshot(this.#format, "a record has an integer beyond 2^53 − 1");
  }
}
