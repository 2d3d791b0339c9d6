/**
 * Writes Cap'n Proto messages, using the field offsets from the schema. struct_view.ts is the
 * matching reader.
 *
 * Each pointer target is appended at the end of the message, so the order of the calls determines
 * the layout. The output must be byte-identical to that of capnp-ts 0.9.3 for the same calls,
 * because nodes that run different builds compare the results of the key-value store.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { putUint32, putUint64 } from "../../base/bytes.ts";
import { LIST_BYTES_MAX } from "../../base/limits.ts";
import { INTEGER_MAX } from "../../base/types.ts";
import { FRAME_HEADER_BYTES } from "./frame.ts";

export interface StructSize {
  readonly dataWords: number;
  readonly pointers: number;
}

const MESSAGE_BYTES = 512;
/** The largest buffer that is kept for reuse. It fits one page of a key listing. */
const REUSED_BYTES_MAX = 2 * LIST_BYTES_MAX;

/** Cap'n Proto element size codes, as stored in list pointers. */
const BYTES = 2;
const POINTERS = 6;
const STRUCTS = 7;

const utf8 = new TextEncoder();

/** Builds a message with a frame header. `fill` sets the fields of the root struct. */
export function buildFramed(size: StructSize, fill: (root: StructWriter) => void): Uint8Array {
  const message = new MessageBytes();
  message.allocate(FRAME_HEADER_BYTES);
  fill(message.addRoot(size));
  const frame = message.take();
  putUint32(frame, 4, (frame.length - FRAME_HEADER_BYTES) / 8);
  return frame;
}

/** Builds a single-segment message without a frame header. */
export function buildFlat(size: StructSize, fill: (root: StructWriter) => void): Uint8Array {
  const message = new MessageBytes();
  fill(message.addRoot(size));
  return message.take();
}

/**
 * A zeroed buffer for the next message, or null while it is in use. Without reuse, allocation would
 * dominate the cost of a short message.
 */
let freeBuffer: Uint8Array | null = null;

/** The growable buffer of a message that is being built. Unwritten bytes are zero. */
class MessageBytes {
  bytes: Uint8Array = freeBuffer ?? new Uint8Array(MESSAGE_BYTES);
  length = 0;

  constructor() {
    freeBuffer = null;
  }

  /** Returns a copy of the message, and keeps the buffer for reuse unless it is too large. */
  take(): Uint8Array {
    const { bytes, length } = this;
    const taken = bytes.slice(0, length);
    if (bytes.length <= REUSED_BYTES_MAX) freeBuffer = bytes.fill(0, 0, length);
    return taken;
  }

  /** Appends `byteCount` zero bytes, rounded up to whole words. Returns their offset. */
  allocate(byteCount: number): number {
    const start = this.length;
    this.length += Math.ceil(byteCount / 8) * 8;
    if (this.length > this.bytes.length) {
      const { bytes } = this;
      // Without the margin, a short field after 1 MiB would make the buffer too large for reuse.
      this.bytes = new Uint8Array(Math.max(this.length + MESSAGE_BYTES, 2 * bytes.length));
      this.bytes.set(bytes);
    }
    return start;
  }

  addRoot(size: StructSize): StructWriter {
    return new StructWriter(this, this.addStruct(this.allocate(8), size), size);
  }

  /** Appends a struct, points `pointer` to it, and returns the struct's offset. */
  addStruct(pointer: number, { dataWords, pointers }: StructSize): number {
    const start = this.allocate(8 * (dataWords + pointers));
    this.#writePointerLow32(pointer, start, 0);
    putUint32(this.bytes, pointer + 4, dataWords | (pointers << 16));
    return start;
  }

  /** Appends a list. `count` is the number of elements or, for a list of structs, of words. */
  addList(pointer: number, elementSize: number, { count, byteCount }: ListSize): number {
    const start = this.allocate(byteCount);
    this.#writePointerLow32(pointer, start, 1);
    putUint32(this.bytes, pointer + 4, elementSize | (count << 3));
    return start;
  }

  /** Writes the lower 32 bits of a pointer, which hold its kind and the offset of its target. */
  #writePointerLow32(pointer: number, start: number, kind: number): void {
    putUint32(this.bytes, pointer, kind | (((start - pointer) / 8 - 1) << 2));
  }
}

interface ListSize {
  readonly count: number;
  readonly byteCount: number;
}

export class StructWriter {
  readonly #message: MessageBytes;
  readonly #dataStart: number;
  readonly #pointersStart: number;

  constructor(message: MessageBytes, start: number, { dataWords }: StructSize) {
    this.#message = message;
    this.#dataStart = start;
    this.#pointersStart = start + 8 * dataWords;
  }

  /** Writes a UInt64. */
  integer(byte: number, value: number): void {
    assert(
      Number.isSafeInteger(value) && value >= 0,
      "{} is not an integer from 0 to 2^53 − 1",
      value,
    );
    putUint64(this.#message.bytes, this.#dataStart + byte, value);
  }

  signedInteger(byte: number, value: number): void {
    assert(Number.isSafeInteger(value), () => `${value} is not an integer within ±(2^53 − 1)`);
    // `putUint64` writes the two's complement, so it also works for negative numbers.
    putUint64(this.#message.bytes, this.#dataStart + byte, value);
  }

  uint32(byte: number, value: number): void {
    putUint32(this.#message.bytes, this.#dataStart + byte, value);
  }

  uint16(byte: number, value: number): void {
    const offset = this.#dataStart + byte;
    this.#message.bytes[offset] = value;
    this.#message.bytes[offset + 1] = value >>> 8;
  }

  /** Writing false does not clear a bit that is already set. */
  bool(bit: number, value: boolean): void {
    if (value) this.#message.bytes[this.#dataStart + (bit >>> 3)]! |= 1 << (bit & 7);
  }

  data(slot: number, value: Uint8Array): void {
    const size = { count: value.length, byteCount: value.length };
    const start = this.#message.addList(this.#pointerOffset(slot), BYTES, size);
    this.#message.bytes.set(value, start);
  }

  text(slot: number, value: string): void {
    this.#writeTextAt(this.#pointerOffset(slot), value);
  }

  texts(slot: number, values: readonly string[]): void {
    const size = { count: values.length, byteCount: 8 * values.length };
    const start = this.#message.addList(this.#pointerOffset(slot), POINTERS, size);
    for (const [i, value] of values.entries()) this.#writeTextAt(start + 8 * i, value);
  }

  struct(slot: number, size: StructSize): StructWriter {
    const start = this.#message.addStruct(this.#pointerOffset(slot), size);
    return new StructWriter(this.#message, start, size);
  }

  structs<Value>(
    slot: number,
    list: { readonly size: StructSize; readonly values: readonly Value[] },
    write: (element: StructWriter, value: Value) => void,
  ): void {
    const { size, values } = list;
    const words = size.dataWords + size.pointers;
    const count = words * values.length;
    const start = this.#message.addList(this.#pointerOffset(slot), STRUCTS, {
      count,
      byteCount: 8 * (1 + count),
    });
    // The list starts with a tag word that holds the number of elements and their size.
    putUint32(this.#message.bytes, start, values.length << 2);
    putUint32(this.#message.bytes, start + 4, size.dataWords | (size.pointers << 16));
    for (const [i, value] of values.entries()) {
      write(new StructWriter(this.#message, start + 8 * (1 + i * words), size), value);
    }
  }

  #pointerOffset(slot: number): number {
    return this.#pointersStart + 8 * slot;
  }

  #writeTextAt(pointer: number, value: string): void {
    const bytes = utf8.encode(value);
    // Include the terminating NUL byte.
    const length = bytes.length + 1;
    const start = this.#message.addList(pointer, BYTES, { count: length, byteCount: length });
    this.#message.bytes.set(bytes, start);
  }
}

/**
 * Rounds a duration up to an integer from 0 to `INTEGER_MAX`, so that an age is never
 * under-reported.
 */
export function roundUpMs(durationMs: number): number {
  return Math.min(Math.ceil(Math.max(durationMs, 0)), INTEGER_MAX);
}

export function enumValue<Name extends string>(names: readonly Name[], name: Name): number {
  const value = names.indexOf(name);
  assert(value >= 0, () => `"${name}" is not one of ${names.join(", ")}`);
  return value;
}
