/**
 * Helpers for the fast path, which encodes and decodes frequent messages by hand at fixed offsets.
 * These messages occur hundreds of thousands of times per second, and a Cap'n Proto library object
 * would cost a microsecond or more for each.
 *
 * The frames are valid Cap'n Proto. If a received frame has a different valid layout, the decoder
 * falls back to struct_view.ts. All fast-path frames share this fixed layout:
 *
 * ```
 * offset
 *      0  segment table: one segment, its size in words
 *      8  root pointer: the root struct follows, 2 words of data and 1 pointer
 *     16  checksum (32 bits), union tag (16 bits), zero (16 bits)
 *     24  term or correlation id
 *     32  pointer: the struct of the union member follows
 *     40  that struct: data words, then pointers, then the pointer targets in order
 * ```
 *
 * Like the helpers in bytes.ts, these functions take positional parameters, because allocating an
 * options object would cost more than the call itself.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { getUint32, getUint64, putUint32, putUint64 } from "../../base/bytes.ts";
import { INTEGER_MAX } from "../../base/types.ts";
import type { ByteBuilder } from "./byte_builder.ts";
import { FRAME_HEADER_BYTES } from "./frame.ts";

export const MEMBER_OFFSET = 40;

/** Offset of the root struct's union tag (16 bits, little endian). */
export const TAG_OFFSET = 20;

/** Offset of the term or correlation id. */
export const ID_OFFSET = 24;

const ROOT_POINTER_HIGH = 2 | (1 << 16);

/** Returns the upper 32 bits of a Cap'n Proto struct pointer, which encode the section sizes. */
export function structSize(dataWords: number, pointers: number): number {
  return dataWords | (pointers << 16);
}

/** Returns the upper 32 bits of a Cap'n Proto pointer to a list of `count` bytes. */
export function byteListSize(count: number): number {
  return (count << 3) | 2;
}

/** Rounds `count` up to a multiple of 8. */
export function paddedBytes(count: number): number {
  return (count + 7) & ~7;
}

/** Writes a UInt64. */
export function putInteger(bytes: Uint8Array, offset: number, value: number): void {
  if (!(value >= 0 && value <= INTEGER_MAX && Number.isInteger(value))) {
    assert(false, `${value} is not an integer from 0 to 2^53 − 1`);
  }
  putUint64(bytes, offset, value);
}

/** Describes one message type, which is a member of the root struct's union. */
export interface UnionMember {
  readonly tag: number;
  /** The section sizes of the member's struct, as encoded by {@linkcode structSize}. */
  readonly size: number;
}

/** Writes the 40-byte prefix that all fixed-layout frames share. Leaves the checksum zero. */
export function putEnvelope(
  bytes: Uint8Array,
  offset: number,
  frameBytes: number,
  member: UnionMember,
  id: number,
): void {
  putUint32(bytes, offset + 4, (frameBytes - FRAME_HEADER_BYTES) >>> 3);
  putUint32(bytes, offset + 12, ROOT_POINTER_HIGH);
  putUint32(bytes, offset + TAG_OFFSET, member.tag);
  putInteger(bytes, offset + ID_OFFSET, id);
  putUint32(bytes, offset + 36, member.size);
}

/** Reserves a frame and writes its first 40 bytes. Returns its offset in `target.bytes`. */
export function startFrame(
  target: ByteBuilder,
  frameBytes: number,
  member: UnionMember,
  id: number,
): number {
  const offset = target.reserve(frameBytes);
  putEnvelope(target.bytes, offset, frameBytes, member, id);
  return offset;
}

/**
 * True if `frame` contains this message type in the fixed layout. The caller must already have
 * checked the frame's length against its header and verified its checksum.
 */
export function hasUnionMember(frame: Uint8Array, member: UnionMember): boolean {
  return frame.length >= MEMBER_OFFSET &&
    getUint32(frame, 8) === 0 && getUint32(frame, 12) === ROOT_POINTER_HIGH &&
    getUint32(frame, 32) === 0 && getUint32(frame, 36) === member.size &&
    (frame[TAG_OFFSET]! | (frame[TAG_OFFSET + 1]! << 8)) === member.tag;
}

/** Reads the term or correlation id. The caller must reject a value above `INTEGER_MAX`. */
export function envelopeId(frame: Uint8Array): number {
  return getUint64(frame, ID_OFFSET);
}

/**
 * Returns the length of the byte list that directly follows the pointer at `offset` and ends the
 * frame. Returns -1 if the pointer does not describe such a list.
 */
export function trailingDataLength(frame: Uint8Array, offset: number): number {
  const high = getUint32(frame, offset + 4);
  const count = high >>> 3;
  const fits = getUint32(frame, offset) === 1 && (high & 7) === 2 &&
    offset + 8 + paddedBytes(count) === frame.length;
  return fits ? count : -1;
}
