/**
 * A segment file: its name and its header, and what is known of it in memory. Little endian.
 *
 * A segment is named after the index of its first entry, 20 digits and ".segment", so that names
 * sort as entries do. Its first sector holds the header and nothing else:
 *
 * ```
 *  offset  size  field
 *       0     8  magic       "raft-log"
 *       8     4  formatVersion  1
 *      12     4  checksum    CRC-32 of all other bytes of the header
 *      16    16  logId       random, the same in all segments of a log
 *      32     8  firstIndex  as in the name
 *      40     8  sequence    larger than that of everything written to this log before
 *      48     4  previousChecksum  of the last unit of the segment before, 0 where none was
 *      52     4  flags       1: the log starts here, whatever is before is obsolete
 *      56     8  segmentBytes  the size of the file
 *      64   448  zero
 * ```
 *
 * The header is durable before the file gets its name in the log's directory, and it is never
 * changed. So a bad header is never the trace of a crash. Magic, version and checksum stay where
 * they are in every version, so that a newer one is not taken for damage.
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

/** The size of a segment header; the first unit starts behind it. */
export const SEGMENT_HEADER_BYTES = SECTOR_BYTES;

/** The version of the format of segments that this build writes, and the newest that it reads. */
export const SEGMENT_FORMAT_VERSION = 1;

const MAGIC = new TextEncoder().encode("raft-log");
const NAME_PATTERN = /^([0-9]{20})\.segment$/;
const FLAG_STARTS_LOG = 1;

/** What a segment header says. */
interface SegmentHeader {
  readonly logId: Uint8Array;
  readonly firstIndex: Index;
  readonly sequence: number;
  readonly previousChecksum: number;
  /** Whether all segments with lower names are obsolete. */
  readonly startsLog: boolean;
  readonly segmentBytes: number;
}

/** A header that was read, and its checksum, which the first unit chains to. */
export interface DecodedSegmentHeader extends SegmentHeader {
  readonly checksum: number;
}

/** Why a header cannot be used, and where in the file that shows. */
interface SegmentHeaderFault {
  readonly kind: "bad_segment_header" | "renamed_segment" | "newer_format";
  readonly offset: number;
  readonly fault: string;
  /** The version of a whole header that this build does not know. */
  readonly newerVersion?: number;
}

/** The file name of the segment whose first entry has `firstIndex`. */
export function segmentName(firstIndex: Index): string {
  assert(firstIndex >= 1, () => `the first index is ${firstIndex}`);
  assert(firstIndex <= INTEGER_MAX, () => `the first index is ${firstIndex}`);
  return `${String(firstIndex).padStart(20, "0")}.segment`;
}

/** The first index that a file name stands for, or null where it names no segment. */
export function segmentFirstIndex(name: string): Index | null {
  const digits = NAME_PATTERN.exec(name)?.[1];
  if (digits === undefined) return null;
  const index = Number(digits);
  return index >= 1 && index <= INTEGER_MAX ? index : null;
}

/** Encodes a header. */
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

/** Reads the header of the segment that is named after `firstIndex`. */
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
  /** The file's name in the log's directory. */
  readonly name: string;
  /** The seed of its unit checksums. */
  readonly seed: number;
  /** Where its records are. */
  readonly index = new PositionIndex();
  /** The index of its last entry; one less than its first index where it is empty. */
  lastIndex: Index;
  /** Where the next unit goes. */
  end = SEGMENT_HEADER_BYTES;
  /** Up to here the system was told to forget what was written. */
  forgottenTo = 0;
  /** The checksum that the next unit chains to. */
  lastChecksum: number;
  #readers = 0;
  #retired = false;

  /** Takes over an open file, of which the caller has read or written the header. */
  constructor(file: File, header: DecodedSegmentHeader) {
    this.file = file;
    this.header = header;
    this.name = segmentName(header.firstIndex);
    this.seed = placeSeed(header.logId, header.firstIndex);
    this.lastIndex = header.firstIndex - 1;
    this.lastChecksum = header.checksum;
  }

  /** The index of its first entry, or of the one it will get. */
  get firstIndex(): Index {
    return this.header.firstIndex;
  }

  /** How many bytes a further unit may have; the rest is kept for a seal. */
  get bytesLeft(): number {
    return this.header.segmentBytes - SEAL_BYTES - this.end;
  }

  /** Notes a unit that was written at `end` and holds the records of `batches`. */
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

  /** Keeps the file open until `release`, even if the segment is retired meanwhile. */
  retain(): void {
    assert(!this.#retired, () => `segment "${this.name}" is retired`);
    this.#readers += 1;
  }

  /** Ends a `retain`; nobody waits for a file that is closed late. */
  release(): void {
    assert(this.#readers > 0, () => `segment "${this.name}" is not retained`);
    this.#readers -= 1;
    if (this.#retired && this.#readers === 0) this.file.close().catch(() => {});
  }

  /** Closes the file, or leaves that to its last reader. */
  async retire(): Promise<void> {
    assert(!this.#retired, () => `segment "${this.name}" is retired already`);
    this.#retired = true;
    if (this.#readers === 0) await this.file.close();
  }
}

/** How far apart points are at least, in bytes of the segment. */
export const POINT_BYTES = 64 * 1024;

/** How many ends of reads are kept: one for each follower of a large cluster, and some to spare. */
export const READ_ENDS_MAX = 16;

/** A record, and the end of the unit that it belongs to. */
export interface Point {
  readonly index: Index;
  /** Where the record starts, or where the records end if it is the first of the next unit. */
  readonly position: number;
  /** Where the records of its unit end. */
  readonly recordsEnd: number;
  /** Where the unit ends and the next one starts. */
  readonly unitEnd: number;
}

/**
 * Where the records of a segment are: a sparse index in memory.
 *
 * A point is kept for the first record behind every {@linkcode POINT_BYTES}. From a point a reader
 * walks on: record by record to the end of the unit, then to the next unit header. So memory grows
 * with the bytes of a segment and not with the count of its entries.
 *
 * Who applies entries and who sends them to a follower read on where they stopped, often a few
 * entries at a time. The ends of the last reads are points too, so that they do not walk there
 * again.
 */
export class PositionIndex {
  readonly #points: Point[] = [];
  /** Where reads ended; the oldest is replaced first. */
  readonly #readEnds: Point[] = [];
  #oldestReadEnd = 0;

  /** Takes a point, or leaves it out where the last one is near. */
  add(point: Point): void {
    const last = this.#points.at(-1);
    if (last !== undefined) {
      assert(point.index > last.index, "index {} after {}", point.index, last.index);
      assert(point.position > last.position, "{} after {}", point.position, last.position);
      if (point.position - last.position < POINT_BYTES) return;
    }
    this.#points.push(point);
  }

  /** Keeps where a read ended, for the one that goes on there. */
  addReadEnd(point: Point): void {
    assert(
      point.position <= point.recordsEnd && point.recordsEnd <= point.unitEnd,
      () => `${point.position} to ${point.recordsEnd} to ${point.unitEnd}`,
    );
    for (const { index } of this.#readEnds) if (index === point.index) return;
    this.#readEnds[this.#oldestReadEnd] = point;
    this.#oldestReadEnd = (this.#oldestReadEnd + 1) % READ_ENDS_MAX;
  }

  /** About how many bytes there are from one record to behind another; rather more than less. */
  bytesBetween(firstIndex: Index, lastIndex: Index): number {
    const behind = this.#points[this.#placeOf(lastIndex) + 1];
    const end = behind?.position ?? this.#points.at(-1)!.unitEnd + POINT_BYTES;
    return Math.max(0, end - this.find(firstIndex).position);
  }

  /** The last point at or before the record with `index`. */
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
