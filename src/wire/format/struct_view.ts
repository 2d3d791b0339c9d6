/**
 * Reads the structs of a Cap'n Proto message in place, using the field offsets from the schema. The
 * capnp-ts library would allocate an object for each pointer and a bigint for each integer, which
 * is five times the work.
 *
 * A view can read any valid layout. It does no validation, because {@linkcode checkMessage} has
 * already checked the message. Fields that are missing in a message from an older build are read as
 * 0 or empty.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { getUint32, getUint64 } from "../../base/bytes.ts";
import { ProtocolError } from "../../base/errors.ts";
import { FRAME_HEADER_BYTES } from "./frame.ts";
import { checkMessage, type StructLayout } from "./message_check.ts";

const NO_BYTES = new Uint8Array(0);
const TWO_POW_32 = 4294967296;
const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });

/** Up to this length, building an ASCII string in a loop is often faster than `TextDecoder`. */
const SHORT_TEXT_BYTES = 64;

/**
 * Validates a framed message and returns a view of its root struct.
 *
 * @throws {ProtocolError} If the message is invalid.
 */
export function viewFramed(frame: Uint8Array, layout: StructLayout): StructView {
  checkMessage(frame, { segmentStart: FRAME_HEADER_BYTES, layout });
  return StructView.at(frame, FRAME_HEADER_BYTES);
}

/**
 * Validates a single segment without a frame header and returns a view of its root struct, like
 * {@linkcode viewFramed}.
 */
export function viewFlat(bytes: Uint8Array, layout: StructLayout): StructView {
  checkMessage(bytes, { segmentStart: 0, layout });
  return StructView.at(bytes, 0);
}

export function enumName<Name extends string>(names: readonly Name[], value: number): Name {
  const name = names[value];
  if (name === undefined) {
    throw new ProtocolError(
      `Invalid enum value ${value}: expected a value below ${names.length}`,
    );
  }
  return name;
}

export class StructView {
  readonly #bytes: Uint8Array;
  readonly #dataStart: number;
  readonly #dataBytes: number;
  readonly #pointersStart: number;
  readonly #pointerCount: number;

  private constructor(bytes: Uint8Array, start: number, size: number) {
    this.#bytes = bytes;
    this.#dataStart = start;
    this.#dataBytes = (size & 0xffff) * 8;
    this.#pointersStart = start + this.#dataBytes;
    this.#pointerCount = size >>> 16;
  }

  /** Follows the struct pointer at `offset`. A null pointer gives a struct with default values. */
  static at(bytes: Uint8Array, offset: number): StructView {
    assert(
      offset + 8 <= bytes.length,
      "the pointer at {} is outside a message of {} bytes",
      offset,
      bytes.length,
    );
    return new StructView(bytes, pointerTargetOffset(bytes, offset), getUint32(bytes, offset + 4));
  }

  /** Reads a UInt64. */
  integer(byte: number): number {
    return byte < this.#dataBytes ? getUint64(this.#bytes, this.#dataStart + byte) : 0;
  }

  signedInteger(byte: number): number {
    const high = this.uint32(byte + 4) | 0;
    return this.uint32(byte) + high * TWO_POW_32;
  }

  uint32(byte: number): number {
    return byte < this.#dataBytes ? getUint32(this.#bytes, this.#dataStart + byte) : 0;
  }

  uint16(byte: number): number {
    if (byte >= this.#dataBytes) return 0;
    const offset = this.#dataStart + byte;
    return this.#bytes[offset]! | (this.#bytes[offset + 1]! << 8);
  }

  bool(bit: number): boolean {
    const byte = bit >>> 3;
    if (byte >= this.#dataBytes) return false;
    return ((this.#bytes[this.#dataStart + byte]! >>> (bit & 7)) & 1) === 1;
  }

  /** Returns a view of the message, not a copy. */
  data(slot: number): Uint8Array {
    const offset = this.#pointerOffset(slot);
    if (offset < 0) return NO_BYTES;
    const start = pointerTargetOffset(this.#bytes, offset);
    return this.#bytes.subarray(start, start + (getUint32(this.#bytes, offset + 4) >>> 3));
  }

  text(slot: number): string {
    const offset = this.#pointerOffset(slot);
    return offset < 0 ? "" : textAt(this.#bytes, offset);
  }

  texts(slot: number): string[] {
    const offset = this.#pointerOffset(slot);
    if (offset < 0) return [];
    const start = pointerTargetOffset(this.#bytes, offset);
    const count = getUint32(this.#bytes, offset + 4) >>> 3;
    const texts: string[] = [];
    for (let i = 0; i < count; i += 1) {
      const isNull = getUint32(this.#bytes, start + 8 * i + 4) === 0;
      texts.push(isNull ? "" : textAt(this.#bytes, start + 8 * i));
    }
    return texts;
  }

  /** A null pointer gives a struct with default values. */
  struct(slot: number): StructView {
    const offset = this.#pointerOffset(slot);
    return offset < 0 ? new StructView(this.#bytes, 0, 0) : StructView.at(this.#bytes, offset);
  }

  has(slot: number): boolean {
    return this.#pointerOffset(slot) >= 0;
  }

  structs(slot: number): StructView[] {
    const offset = this.#pointerOffset(slot);
    if (offset < 0) return [];
    // The list starts with a tag word that holds the number of elements and their size.
    const tag = pointerTargetOffset(this.#bytes, offset);
    const count = getUint32(this.#bytes, tag) >>> 2;
    const size = getUint32(this.#bytes, tag + 4);
    const bytes = 8 * ((size & 0xffff) + (size >>> 16));
    const views: StructView[] = [];
    for (let i = 0; i < count; i += 1) {
      views.push(new StructView(this.#bytes, tag + 8 + i * bytes, size));
    }
    return views;
  }

  /** Returns the byte offset of the pointer in `slot`, or -1 if the pointer is null or missing. */
  #pointerOffset(slot: number): number {
    if (slot >= this.#pointerCount) return -1;
    const offset = this.#pointersStart + 8 * slot;
    const isNull = getUint32(this.#bytes, offset) === 0 &&
      getUint32(this.#bytes, offset + 4) === 0;
    return isNull ? -1 : offset;
  }
}

function pointerTargetOffset(bytes: Uint8Array, offset: number): number {
  return offset + 8 + ((getUint32(bytes, offset) | 0) >> 2) * 8;
}

function textAt(bytes: Uint8Array, offset: number): string {
  const start = pointerTargetOffset(bytes, offset);
  // Exclude the terminating NUL byte.
  const end = start + (getUint32(bytes, offset + 4) >>> 3) - 1;
  if (end - start > SHORT_TEXT_BYTES) return utf8.decode(bytes.subarray(start, end));
  let text = "";
  for (let i = start; i < end; i += 1) {
    if (bytes[i]! > 127) return utf8.decode(bytes.subarray(start, end));
    text += String.fromCharCode(bytes[i]!);
  }
  return text;
}
