/**
 * The writer of the messages that are not placed by hand, by the offsets that the schema gives
 * their fields. struct_view.ts reads them.
 *
 * What a pointer leads to lies behind all that was written before it: the order of the calls is the
 * order in the message. The bytes are those that capnp-ts 0.9.3 makes of the same calls. They must
 * be: answers of the key-value store are compared between nodes of different builds.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { putUint32, putUint64 } from "../../../base/bytes.ts";
import { LIST_BYTES_MAX } from "../../../base/limits.ts";
import { INTEGER_MAX } from "../../../base/types.ts";
import { FRAME_HEADER_BYTES } from "./frame.ts";

/** How large a struct is: the sizes of its two sections, as a `StructLayout` has them. */
export interface StructSize {
  readonly dataWords: number;
  readonly pointers: number;
}

/** The room that a message gets at first. */
const MESSAGE_BYTES = 512;
/** So much is kept for the next one: a page of a long list fits. */
const SPARE_BYTES_MAX = 2 * LIST_BYTES_MAX;

/** The element sizes that pointers to lists name. */
const BYTES = 2;
const POINTERS = 6;
const STRUCTS = 7;

const utf8 = new TextEncoder();

/** Builds a message in stream framing: `fill` sets the fields of its root. */
export function buildFramed(size: StructSize, fill: (root: StructWriter) => void): Uint8Array {
  const message = new MessageBytes();
  message.allocate(FRAME_HEADER_BYTES);
  fill(message.addRoot(size));
  const frame = message.take();
  putUint32(frame, 4, (frame.length - FRAME_HEADER_BYTES) / 8);
  return frame;
}

/** Builds a message of one segment without a segment table. */
export function buildFlat(size: StructSize, fill: (root: StructWriter) => void): Uint8Array {
  const message = new MessageBytes();
  fill(message.addRoot(size));
  return message.take();
}

/**
 * Zeros for the next message. Without them a short one pays more for its room than for its fields,
 * and a long one grows by copies, which are garbage then. Null while a message is made there.
 */
let spare: Uint8Array | null = null;

/** A message that grows. Whatever nobody has written to is zero. */
class MessageBytes {
  bytes: Uint8Array = spare ?? new Uint8Array(MESSAGE_BYTES);
  length = 0;

  constructor() {
    spare = null;
  }

  /** What was written, in memory of its own. */
  take(): Uint8Array {
    const { bytes, length } = this;
    const taken = bytes.slice(0, length);
    if (bytes.length <= SPARE_BYTES_MAX) spare = bytes.fill(0, 0, length);
    return taken;
  }

  /** Adds whole words with room for so many bytes; returns where they start. */
  allocate(byteCount: number): number {
    const start = this.length;
    this.length += Math.ceil(byteCount / 8) * 8;
    if (this.length > this.bytes.length) {
      const { bytes } = this;
      this.bytes = new Uint8Array(Math.max(this.length, 2 * bytes.length));
      this.bytes.set(bytes);
    }
    return start;
  }

  /** Adds the root pointer and the struct that it leads to. */
  addRoot(size: StructSize): StructWriter {
    return new StructWriter(this, this.addStruct(this.allocate(8), size), size);
  }

  /** Adds a struct, to which the pointer at `pointer` leads from now on. */
  addStruct(pointer: number, { dataWords, pointers }: StructSize): number {
    const start = this.allocate(8 * (dataWords + pointers));
    this.#point(pointer, start, 0);
    putUint32(this.bytes, pointer + 4, dataWords | (pointers << 16));
    return start;
  }

  /** Adds a list. `count` is that of its elements; of a list of structs, that of their words. */
  addList(pointer: number, elementSize: number, { count, byteCount }: ListSize): number {
    const start = this.allocate(byteCount);
    this.#point(pointer, start, 1);
    putUint32(this.bytes, pointer + 4, elementSize | (count << 3));
    return start;
  }

  /** Writes the half of a pointer that says where it leads to. */
  #point(pointer: number, start: number, kind: number): void {
    putUint32(this.bytes, pointer, kind | (((start - pointer) / 8 - 1) << 2));
  }
}

interface ListSize {
  readonly count: number;
  readonly byteCount: number;
}

/** One struct of a message that is being written; offsets and slots are those of the schema. */
export class StructWriter {
  readonly #message: MessageBytes;
  readonly #dataStart: number;
  readonly #pointersStart: number;

  /** Writes to the struct of this size that starts at `start`. */
  constructor(message: MessageBytes, start: number, { dataWords }: StructSize) {
    this.#message = message;
    this.#dataStart = start;
    this.#pointersStart = start + 8 * dataWords;
  }

  /** A UInt64: an index, a term, an id or another count. */
  integer(byte: number, value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, "{} is an integer from 0 to 2^53 − 1", value);
    putUint64(this.#message.bytes, this.#dataStart + byte, value);
  }

  /** An Int64. */
  signedInteger(byte: number, value: number): void {
    assert(Number.isSafeInteger(value), () => `${value} is an integer within ±(2^53 − 1)`);
    // Both halves are those of the two's complement, also of a negative number.
    putUint64(this.#message.bytes, this.#dataStart + byte, value);
  }

  /** A UInt32. */
  uint32(byte: number, value: number): void {
    putUint32(this.#message.bytes, this.#dataStart + byte, value);
  }

  /** A UInt16 or an enum. */
  uint16(byte: number, value: number): void {
    const offset = this.#dataStart + byte;
    this.#message.bytes[offset] = value;
    this.#message.bytes[offset + 1] = value >>> 8;
  }

  /** A Bool, by the number of its bit in the data section; false until it is written. */
  bool(bit: number, value: boolean): void {
    if (value) this.#message.bytes[this.#dataStart + (bit >>> 3)]! |= 1 << (bit & 7);
  }

  /** A Data. */
  data(slot: number, value: Uint8Array): void {
    const size = { count: value.length, byteCount: value.length };
    const start = this.#message.addList(this.#pointer(slot), BYTES, size);
    this.#message.bytes.set(value, start);
  }

  /** A Text. */
  text(slot: number, value: string): void {
    this.#textAt(this.#pointer(slot), value);
  }

  /** A List(Text). */
  texts(slot: number, values: readonly string[]): void {
    const size = { count: values.length, byteCount: 8 * values.length };
    const start = this.#message.addList(this.#pointer(slot), POINTERS, size);
    for (const [i, value] of values.entries()) this.#textAt(start + 8 * i, value);
  }

  /** Adds a struct, whose fields are to be written. */
  struct(slot: number, size: StructSize): StructWriter {
    const start = this.#message.addStruct(this.#pointer(slot), size);
    return new StructWriter(this.#message, start, size);
  }

  /** Adds a list of structs: `write` is called for each value, in their order. */
  structs<Value>(
    slot: number,
    list: { readonly size: StructSize; readonly values: readonly Value[] },
    write: (element: StructWriter, value: Value) => void,
  ): void {
    const { size, values } = list;
    const words = size.dataWords + size.pointers;
    const count = words * values.length;
    const start = this.#message.addList(this.#pointer(slot), STRUCTS, {
      count,
      byteCount: 8 * (1 + count),
    });
    // In front of the elements stands a word with their count and their size.
    putUint32(this.#message.bytes, start, values.length << 2);
    putUint32(this.#message.bytes, start + 4, size.dataWords | (size.pointers << 16));
    for (const [i, value] of values.entries()) {
      write(new StructWriter(this.#message, start + 8 * (1 + i * words), size), value);
    }
  }

  #pointer(slot: number): number {
    return this.#pointersStart + 8 * slot;
  }

  #textAt(pointer: number, value: string): void {
    const bytes = utf8.encode(value);
    // A NUL ends every text.
    const length = bytes.length + 1;
    const start = this.#message.addList(pointer, BYTES, { count: length, byteCount: length });
    this.#message.bytes.set(bytes, start);
  }
}

/** A duration as whole milliseconds, rounded up and capped: an age is never told too small. */
export function wholeMs(durationMs: number): number {
  return Math.min(Math.ceil(Math.max(durationMs, 0)), INTEGER_MAX);
}

/** The position of `name` in the schema's enum. */
export function enumValue<Name extends string>(names: readonly Name[], name: Name): number {
  const value = names.indexOf(name);
  assert(value >= 0, () => `"${name}" is one of ${names.join(", ")}`);
  return value;
}
