/**
 * The name and header of a segment file, and its in-memory state. All fields are little-endian.
 *
 * The file name is the index of the first entry as 20 digits, plus ".segment", so that names sort
 * in log order. The first sector contains only the header:
 *
 * ```
 *  offset  size  field
 *       0     8  magic       "raft-log"
 *       8     4  formatVersion  1
 *      12     4  checksum    CRC-32 of all other bytes of the header
 *      16    16  logId       random, the same in all segments of a log
 *      32     8  firstIndex  same as in the file name
 *      40     8  sequence    larger than every earlier sequence number in this log
 *      48     4  previousChecksum  of the previous segment's last unit, or 0 if none
 *      52     4  flags       1: the log starts here, and earlier segments are obsolete
 *      56     8  segmentBytes  size of the file
 *      64   448  zero
 * ```
 *
 * The header is durable before the file is renamed into the log directory, and it never changes. An
 * invalid header is therefore corruption, never the result of a crash. Magic, version and checksum
 * have the same offsets in every format version, so that a newer version is not mistaken for
 * corruption.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { getUint32, getUint64, putUint32, putUint64 } from "../../../base/bytes.ts";
import { crc32 } from "../../../base/runtime/checksum.ts";
import type { File } from "../../../base/runtime/runtime.ts";
import { type Index, INTEGER_MAX } from "../../../base/types.ts";
import type { RecordBatch } from "./log.ts";
import {
  type EncodedUnit,
  placeSeed,
  SEAL_BYTES,
  SECTOR_BYTES,
  UNIT_HEADER_BYTES,
} from "./unit.ts";

/** The size of a segment header. The first write unit starts at this offset. */
export const SEGMENT_HEADER_BYTES = SECTOR_BYTES;

/**
 * The segment format version that this build writes. It is also the newest version that this build
 * can read.
 */
export const SEGMENT_FORMAT_VERSION = 1;

const MAGIC = new TextEncoder().encode("raft-log");
const NAME_PATTERN = /^([0-9]{20})\.segment$/;
const FLAG_STARTS_LOG = 1;

interface SegmentHeader {
  readonly logId: Uint8Array;
  readonly firstIndex: Index;
  readonly sequence: number;
  readonly previousChecksum: number;
  /** True if all segments with a lower first index are obsolete. */
  readonly startsLog: boolean;
  readonly segmentBytes: number;
}

/**
 * A header with its checksum. The first write unit of the segment records this checksum as its
 * predecessor.
 */
export interface DecodedSegmentHeader extends SegmentHeader {
  readonly checksum: number;
}

/** The reason why a header is unusable, and the file offset of the problem. */
interface SegmentHeaderFault {
  readonly kind: "bad_segment_header" | "renamed_segment" | "newer_format";
  readonly offset: number;
  readonly fault: string;
  /** The format version, if the header is intact but too new for this build. */
  readonly newerVersion?: number;
}

/** Returns the file name of the segment that starts at `firstIndex`. */
export function segmentName(firstIndex: Index): string {
  assert(firstIndex >= 1, () => `the first index is ${firstIndex}`);
  assert(firstIndex <= INTEGER_MAX, () => `the first index is ${firstIndex}`);
  return `${String(firstIndex).padStart(20, "0")}.segment`;
}

/** Parses the first index from a segment's file name. Returns null for any other file name. */
export function segmentFirstIndex(name: string): Index | null {
  const digits = NAME_PATTERN.exec(name)?.[1];
  if (digits === undefined) return null;
  const index = Number(digits);
  return index >= 1 && index <= INTEGER_MAX ? index : null;
}

export function encodeSegmentHeader(
  header: SegmentHeader,
): { bytes: Uint8Array; checksum: number } {
  assert(header.logId.length === 16, () => `the log id has ${header.logId.length} bytes, want 16`);
  assert(header.segmentBytes > SEGMENT_HEADER_BYTES, () => `the size is ${header.segmentBytes}`);
  const bytes = new Uint8Array(SEGMENT_HEADER_BYTES);
  bytes.set(MAGIC);
  putUint32(bytes, 8, SEGMENT_FORMAT_VERSION);
  bytes.set(header.logId, 16);
  putUint64(bytes, 32, header.firstIndex);
  putUint64(bytes, 40, header.sequence);
  putUint32(bytes, 48, header.previousChecksum);
  putUint32(bytes, 52, header.startsLog ? FLAG_STARTS_LOG : 0);
  putUint64(bytes, 56, header.segmentBytes);
  const checksum = headerChecksum(bytes);
  putUint32(bytes, 12, checksum);
  return { bytes, checksum };
}

/** Reads and validates a segment header. `firstIndex` is the index in the file name. */
export async function readSegmentHeader(
  file: File,
  firstIndex: Index,
): Promise<DecodedSegmentHeader | SegmentHeaderFault> {
  const bytes = new Uint8Array(SEGMENT_HEADER_BYTES);
  const count = await file.read(bytes, 0);
  if (count < SEGMENT_HEADER_BYTES) return badHeader(`it is truncated at ${count} bytes`);
  if (MAGIC.some((byte, offset) => bytes[offset] !== byte)) {
    return badHeader("its magic number is wrong");
  }
  const checksum = getUint32(bytes, 12);
  const computed = headerChecksum(bytes);
  if (checksum !== computed) {
    return badHeader(`checksum mismatch: stored ${checksum}, computed ${computed}`);
  }
  const formatVersion = getUint32(bytes, 8);
  if (formatVersion > SEGMENT_FORMAT_VERSION) {
    const fault = `its format version is ${formatVersion}, but this program supports only ` +
      `versions up to ${SEGMENT_FORMAT_VERSION}`;
    return { kind: "newer_format", offset: 8, fault, newerVersion: formatVersion };
  }
  if (formatVersion < 1) return badHeader(`its format version ${formatVersion} is invalid`);
  const header: DecodedSegmentHeader = {
    checksum,
    logId: bytes.slice(16, 32),
    firstIndex: getUint64(bytes, 32),
    sequence: getUint64(bytes, 40),
    previousChecksum: getUint32(bytes, 48),
    startsLog: getUint32(bytes, 52) === FLAG_STARTS_LOG,
    segmentBytes: getUint64(bytes, 56),
  };
  if (header.firstIndex === firstIndex) {
    const { sequence, segmentBytes } = header;
    if (sequence < 1 || sequence > INTEGER_MAX) {
      return badHeader(`its sequence number ${sequence} is invalid`);
    }
    const isPlausible = segmentBytes > SEGMENT_HEADER_BYTES && segmentBytes <= INTEGER_MAX;
    return isPlausible ? header : badHeader(`its size ${segmentBytes} is invalid`);
  }
  const fault = `the file was renamed: its header begins at index ${header.firstIndex}`;
  return { kind: "renamed_segment", offset: 32, fault };
}

function badHeader(why: string): SegmentHeaderFault {
  return { kind: "bad_segment_header", offset: 0, fault: `the segment header is damaged: ${why}` };
}

function headerChecksum(bytes: Uint8Array): number {
  return crc32(bytes.subarray(16), crc32(bytes.subarray(0, 12)));
}

/** A segment of an open log. */
export class Segment {
  readonly header: DecodedSegmentHeader;
  /** The file, open for reading and writing. */
  file: File;
  readonly name: string;
  /** The seed for the header checksums of this segment's write units. */
  readonly seed: number;
  /** The sparse index from log indexes to file offsets. */
  readonly index = new PositionIndex();
  /** The index of the last entry, or `firstIndex - 1` if the segment is empty. */
  lastIndex: Index;
  /** The offset at which the next write unit starts. */
  end = SEGMENT_HEADER_BYTES;
  /**
   * The offset up to which the operating system was advised to drop the file from the page cache.
   */
  forgottenTo = 0;
  /** The checksum that the next write unit records as its predecessor. */
  lastChecksum: number;
  #readers = 0;
  #retired = false;

  /** Takes ownership of an open file whose header the caller has read or written. */
  constructor(file: File, header: DecodedSegmentHeader) {
    this.file = file;
    this.header = header;
    this.name = segmentName(header.firstIndex);
    this.seed = placeSeed(header.logId, header.firstIndex);
    this.lastIndex = header.firstIndex - 1;
    this.lastChecksum = header.checksum;
  }

  /**
   * The index of the first entry. If the segment is empty, the index that its first entry will get.
   */
  get firstIndex(): Index {
    return this.header.firstIndex;
  }

  /** The space left for write units, excluding the space reserved for the seal. */
  get bytesLeft(): number {
    return this.header.segmentBytes - SEAL_BYTES - this.end;
  }

  /**
   * Updates the in-memory state after a unit with the records of `batches` was written at `end`.
   */
  addUnit(unit: EncodedUnit, batches: readonly RecordBatch[]): void {
    const lastIndex = batches.at(-1)?.lastIndex ?? 0;
    assert(batches[0]?.firstIndex === this.lastIndex + 1, `the unit does not follow the last`);
    assert(unit.bytes <= this.bytesLeft, "{} bytes, left {}", unit.bytes, this.bytesLeft);
    const unitEnd = this.end + unit.bytes;
    let position = this.end + UNIT_HEADER_BYTES;
    for (const { firstIndex, bytes } of batches) {
      this.index.add({ index: firstIndex, position, recordsEnd: unit.recordsEnd, unitEnd });
      position += bytes.length;
    }
    assert(position === unit.recordsEnd, "{}, want {}", position, unit.recordsEnd);
    this.lastIndex = lastIndex;
    this.lastChecksum = unit.checksum;
    this.end = unitEnd;
  }

  /**
   * Keeps the file open until `release` is called, even if the segment is retired in the meantime.
   */
  retain(): void {
    assert(!this.#retired, () => `segment "${this.name}" is retired`);
    this.#readers += 1;
  }

  /**
   * Undoes one `retain`. The last reader of a retired segment closes the file in the background.
   */
  release(): void {
    assert(this.#readers > 0, () => `segment "${this.name}" is not retained`);
    this.#readers -= 1;
    if (this.#retired && this.#readers === 0) this.file.close().catch(() => {});
  }

  /** Closes the file. If readers are still using it, the last reader closes it instead. */
  async retire(): Promise<void> {
    assert(!this.#retired, () => `segment "${this.name}" is retired already`);
    this.#retired = true;
    if (this.#readers === 0) await this.file.close();
  }
}

/** The minimum distance between two points of the sparse index, in bytes. */
export const POINT_BYTES = 64 * 1024;

/**
 * The number of cached read end positions: one per follower of a large cluster, plus a few more.
 */
export const READ_ENDS_MAX = 16;

/** An item of the sparse index: the position of a record and the end of its write unit. */
export interface Point {
  readonly index: Index;
  /**
   * The offset of the record. It may equal `recordsEnd` if the record is the first of the next
   * unit.
   */
  readonly position: number;
  /** The offset at which the unit's records end. */
  readonly recordsEnd: number;
  /** The offset at which the unit ends and the next unit starts. */
  readonly unitEnd: number;
}

/**
 * A sparse in-memory index of the record positions in a segment.
 *
 * It stores about one point per {@linkcode POINT_BYTES} bytes. A reader scans forward from a point:
 * record by record to the end of the write unit, then to the next unit header. Memory use therefore
 * depends on the size of the segment, not on the number of entries.
 *
 * Applying and replicating entries both read sequentially, often a few entries at a time. The end
 * positions of recent reads are cached as extra points, so that the next read does not have to scan
 * again.
 */
export class PositionIndex {
  readonly #points: Point[] = [];
  /** The end positions of recent reads. The oldest is replaced first. */
  readonly #readEnds: Point[] = [];
  #oldestReadEnd = 0;

  /** Adds a point, unless it is less than `POINT_BYTES` after the previous point. */
  add(point: Point): void {
    const last = this.#points.at(-1);
    if (last !== undefined) {
      assert(point.index > last.index, "index {} after {}", point.index, last.index);
      assert(point.position > last.position, "{} after {}", point.position, last.position);
      if (point.position - last.position < POINT_BYTES) return;
    }
    this.#points.push(point);
  }

  /** Caches the end position of a read, so that the next sequential read can start there. */
  addReadEnd(point: Point): void {
    assert(
      point.position <= point.recordsEnd && point.recordsEnd <= point.unitEnd,
      () => `${point.position} to ${point.recordsEnd} to ${point.unitEnd}`,
    );
    for (const { index } of this.#readEnds) if (index === point.index) return;
    this.#readEnds[this.#oldestReadEnd] = point;
    this.#oldestReadEnd = (this.#oldestReadEnd + 1) % READ_ENDS_MAX;
  }

  /**
   * Estimates the size of the records from `firstIndex` to `lastIndex`. The estimate tends to be
   * too high.
   */
  bytesBetween(firstIndex: Index, lastIndex: Index): number {
    const behind = this.#points[this.#placeOf(lastIndex) + 1];
    const end = behind?.position ?? this.#points.at(-1)!.unitEnd + POINT_BYTES;
    return Math.max(0, end - this.find(firstIndex).position);
  }

  /** Returns the last point at or before the record with `index`. */
  find(index: Index): Point {
    const point = this.#points[this.#placeOf(index)];
    assert(point !== undefined, () => `no record is known, asked for index ${index}`);
    assert(point.index <= index, () => `the first record has index ${point.index}, want ${index}`);
    let nearest = point;
    for (const end of this.#readEnds) {
      if (end.index <= index && end.index > nearest.index) nearest = end;
    }
    return nearest;
  }

  #placeOf(index: Index): number {
    let low = 0;
    let high = this.#points.length - 1;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.#points[middle]!.index <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}
