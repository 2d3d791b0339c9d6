/**
 * The on-disk format for a small message with checksums that detect corruption. All fields are
 * little-endian.
 *
 * ```
 *  offset  size  field
 *       0     8  magic       type of the message, in ASCII
 *       8     4  formatVersion
 *      12     4  length      size of the message in bytes
 *      16     8  generation  increases each time the message is overwritten
 *      24     4  messageChecksum  CRC-32 of the message
 *      28     4  headerChecksum   CRC-32 of the bytes from 0 to 28
 *      32     n  message     a Cap'n Proto message of schema/storage.capnp in stream framing
 * ```
 *
 * The header is the same in all format versions, so an older build can distinguish a newer file
 * from a corrupt file.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { getUint32, getUint64, putUint32, putUint64 } from "../../base/bytes.ts";
import { counted } from "../../base/text/counted.ts";
import { crc32 } from "../../base/crypto/checksum.ts";
import { type Bytes, INTEGER_MAX } from "../../base/types.ts";

export const CHECKED_HEADER_BYTES = 32;

const MAGIC_BYTES = 8;

interface ChecksummedHeader {
  /** Eight ASCII characters. */
  readonly magic: string;
  readonly formatVersion: number;
  readonly generation: number;
}

interface ChecksummedMessage {
  readonly formatVersion: number;
  readonly generation: number;
  readonly message: Uint8Array;
}

/** Prefixes `message` with a header that has a magic number, a format version and checksums. */
export function encodeChecksummed(header: ChecksummedHeader, message: Uint8Array): Bytes {
  const magic = new TextEncoder().encode(header.magic);
  assert(
    magic.length === MAGIC_BYTES,
    () => `the magic number "${header.magic}" has the wrong length`,
  );
  assert(header.formatVersion >= 1, () => `format version ${header.formatVersion} is below 1`);
  const bytes = new Uint8Array(CHECKED_HEADER_BYTES + message.length);
  bytes.set(magic);
  putUint32(bytes, 8, header.formatVersion);
  putUint32(bytes, 12, message.length);
  putUint64(bytes, 16, header.generation);
  putUint32(bytes, 24, crc32(message));
  putUint32(bytes, 28, crc32(bytes.subarray(0, 28)));
  bytes.set(message, CHECKED_HEADER_BYTES);
  return bytes;
}

/** Returns the total size of a message from its header, or an error message. */
export function checksummedSize(magic: string, bytes: Uint8Array): number | string {
  const expected = new TextEncoder().encode(magic);
  assert(expected.length === MAGIC_BYTES, () => `the magic number "${magic}" has the wrong length`);
  if (bytes.length < CHECKED_HEADER_BYTES) return `it has only ${counted(bytes.length, "byte")}`;
  if (expected.some((byte, at) => bytes[at] !== byte)) return "its magic number is wrong";
  const computed = crc32(bytes.subarray(0, 28));
  if (getUint32(bytes, 28) !== computed) return "the checksum of its header is wrong";
  const generation = getUint64(bytes, 16);
  if (generation > INTEGER_MAX) return `its generation ${generation} is out of range`;
  return CHECKED_HEADER_BYTES + getUint32(bytes, 12);
}

/**
 * Verifies and unwraps the output of `encodeChecksummed`. Returns an error message if the bytes are
 * invalid.
 */
export function decodeChecksummed(magic: string, bytes: Uint8Array): ChecksummedMessage | string {
  const end = checksummedSize(magic, bytes);
  if (typeof end === "string") return end;
  if (end > bytes.length) return `it is truncated at ${bytes.length} of ${end} bytes`;
  const message = bytes.slice(CHECKED_HEADER_BYTES, end);
  if (crc32(message) !== getUint32(bytes, 24)) return "its checksum is wrong";
  return { formatVersion: getUint32(bytes, 8), generation: getUint64(bytes, 16), message };
}
