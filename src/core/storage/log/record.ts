/**
 * A record is the encoding of one log entry. It is the same on disk and on the wire. All fields are
 * little-endian.
 *
 * ```
 * offset  size  field
 *      0     4  length     size of header and payload, without the padding
 *      4     4  checksum   CRC-32 of the bytes from offset 8 to `length`
 *      8     8  index
 *     16     8  term
 *     24     8  timestamp  log time in milliseconds
 *     32     1  kind       EntryKind
 *     33     1  zero
 *     34     6  date       the leader's wall clock in milliseconds since 1970, or 0
 *     40     n  payload
 *            p  zeros up to the next multiple of 8
 * ```
 *
 * The leader encodes a record once. Followers verify the received bytes and append them unchanged.
 * Records are not Cap'n Proto structs, because a list of those would have to be decoded object by
 * object. The length is never 0, so zero-filled space cannot be mistaken for a record.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { getUint32, getUint64, putUint32, putUint64 } from "../../../base/bytes.ts";
import { ProtocolError } from "../../../base/errors.ts";
import { ENTRY_BYTES_MAX } from "../../../base/limits.ts";
import { crc32 } from "../../../base/crypto/checksum.ts";
import {
  EntryKind,
  type Index,
  INTEGER_MAX,
  type LogTimeMs,
  type Term,
  type TermRun,
} from "../../../base/types.ts";
import type { EntryHeader, RecordBatch } from "./log.ts";

export const RECORD_HEADER_BYTES = 40;

/**
 * Returns the size of a log record with a payload of `payloadBytes`, including the header and the
 * padding.
 */
export function recordBytes(payloadBytes: number): number {
  return (RECORD_HEADER_BYTES + payloadBytes + 7) & ~7;
}

/**
 * Writes the header, padding and checksum around a payload that is already in place. Returns the
 * offset after the record.
 */
export function sealRecord(
  bytes: Uint8Array,
  offset: number,
  entry: EntryHeader & { readonly payloadBytes: number; readonly dateMs?: number },
): number {
  assert(
    entry.payloadBytes <= ENTRY_BYTES_MAX,
    "a payload of {} bytes is too large",
    entry.payloadBytes,
  );
  const length = RECORD_HEADER_BYTES + entry.payloadBytes;
  const end = offset + recordBytes(entry.payloadBytes);
  assert(
    end <= bytes.length,
    "a record ends at {}, but the buffer has {} bytes",
    end,
    bytes.length,
  );
  putUint32(bytes, offset, length);
  putUint64(bytes, offset + 8, entry.index);
  putUint64(bytes, offset + 16, entry.term);
  putUint64(bytes, offset + 24, entry.timestampMs);
  const dateMs = entry.dateMs ?? 0;
  putUint32(bytes, offset + 32, (entry.kind | dateMs << 16) >>> 0);
  putUint32(bytes, offset + 36, (dateMs / 0x10000) >>> 0);
  for (let i = offset + length; i < end; i += 1) bytes[i] = 0;
  putUint32(bytes, offset + 4, crc32(bytes.subarray(offset + 8, offset + length)));
  return end;
}

/** Returns the payload of the record at `offset` as a view, without copying it. */
export function recordPayload(bytes: Uint8Array, offset: number): Uint8Array {
  return bytes.subarray(offset + RECORD_HEADER_BYTES, offset + getUint32(bytes, offset));
}

/** Returns the offset after the record at `offset`, including its padding. */
export function recordEnd(bytes: Uint8Array, offset: number): number {
  return offset + ((getUint32(bytes, offset) + 7) & ~7);
}

export function recordKind(bytes: Uint8Array, offset: number): EntryKind {
  return bytes[offset + 32] as EntryKind;
}

/**
 * Reads the wall-clock time of the record at `offset`. Returns 0 if the record has no date, as
 * below format 12.
 */
export function recordDateMs(bytes: Uint8Array, offset: number): number {
  return getUint32(bytes, offset + 36) * 0x10000 + (getUint32(bytes, offset + 32) >>> 16);
}

/** Reads the header of the record at `offset`. The record must already be verified. */
export function recordHeader(bytes: Uint8Array, offset: number): EntryHeader {
  return {
    index: getUint64(bytes, offset + 8),
    term: getUint64(bytes, offset + 16),
    timestampMs: getUint64(bytes, offset + 24),
    kind: recordKind(bytes, offset),
  };
}

/** Returns an error message, or null if the record is valid. */
export function recordFault(bytes: Uint8Array, offset: number): string | null {
  if (offset + RECORD_HEADER_BYTES > bytes.length) return "the header is truncated";
  const length = getUint32(bytes, offset);
  if (length < RECORD_HEADER_BYTES || length > RECORD_HEADER_BYTES + ENTRY_BYTES_MAX) {
    return `the length ${length} is invalid`;
  }
  const end = offset + ((length + 7) & ~7);
  if (end > bytes.length) {
    return `the payload is truncated: it needs ${end} bytes, but only ${bytes.length} are present`;
  }
  const stored = getUint32(bytes, offset + 4);
  const computed = crc32(bytes.subarray(offset + 8, offset + length));
  if (stored !== computed) return `checksum mismatch: stored ${stored}, computed ${computed}`;
  for (let i = offset + length; i < end; i += 1) {
    if (bytes[i] !== 0) return "the padding is not zero";
  }
  const { index, term, timestampMs, kind } = recordHeader(bytes, offset);
  if (index < 1 || index > INTEGER_MAX) return `the index ${index} is invalid`;
  if (term < 1 || term > INTEGER_MAX) return `the term ${term} is invalid`;
  if (timestampMs > INTEGER_MAX) return `the timestamp ${timestampMs} is invalid`;
  if (kind < EntryKind.noop || kind > EntryKind.tick) return `the kind ${kind} is invalid`;
  return null;
}

/** The result of {@linkcode verifyRecords}. */
export interface VerifiedRecords {
  /** The index of the first record. */
  readonly firstIndex: Index;
  /** The index of the last record, or `firstIndex - 1` if there are no records. */
  readonly lastIndex: Index;
  /** The first index of each term, in ascending order. */
  readonly termRuns: readonly TermRun[];
  /** The offset of each record, in ascending order. */
  readonly offsets: readonly number[];
  /** The offsets of the configuration records. */
  readonly configurationOffsets: readonly number[];
}

/**
 * Verifies that `bytes` contains only valid records, with consecutive indexes starting at
 * `firstIndex` and non-decreasing terms.
 *
 * @throws {ProtocolError} If a record is invalid or out of sequence.
 */
export function verifyRecords(bytes: Uint8Array, firstIndex: Index): VerifiedRecords {
  const offsets: number[] = [];
  const configurationOffsets: number[] = [];
  const termRuns: TermRun[] = [];
  let term: Term = 0;
  let offset = 0;
  while (offset < bytes.length) {
    const fault = recordFault(bytes, offset);
    if (fault !== null) {
      throw new ProtocolError(`The log record at offset ${offset} is damaged: ${fault}`);
    }
    const header = recordHeader(bytes, offset);
    const expected = firstIndex + offsets.length;
    if (header.index !== expected || header.term < term) {
      throw new ProtocolError(
        `The log record at offset ${offset} is out of sequence: index ${header.index}, expected ` +
          `${expected}; term ${header.term} after ${term}`,
      );
    }
    if (header.term > term) {
      term = header.term;
      termRuns.push({ term, firstIndex: header.index });
    }
    if (header.kind === EntryKind.configuration) configurationOffsets.push(offset);
    offsets.push(offset);
    offset = recordEnd(bytes, offset);
  }
  const lastIndex = firstIndex + offsets.length - 1;
  return { firstIndex, lastIndex, termRuns, offsets, configurationOffsets };
}

/** All records of a batch share the term, the log time and the date. */
export interface BatchHeader {
  readonly firstIndex: Index;
  readonly term: Term;
  readonly timestampMs: LogTimeMs;
  readonly dateMs?: number;
}

/** Encodes one log entry as a batch with a single record. */
export function encodeEntry(
  kind: EntryKind,
  payload: Uint8Array,
  header: BatchHeader,
): RecordBatch {
  const bytes = new Uint8Array(recordBytes(payload.length));
  bytes.set(payload, RECORD_HEADER_BYTES);
  sealRecord(bytes, 0, {
    index: header.firstIndex,
    term: header.term,
    timestampMs: header.timestampMs,
    dateMs: header.dateMs ?? 0,
    kind,
    payloadBytes: payload.length,
  });
  return { firstIndex: header.firstIndex, lastIndex: header.firstIndex, bytes };
}
