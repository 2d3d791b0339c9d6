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
import { crc32 } from "../../../base/crypto/checksum.ts";
import type { File } from "../../../base/runtime/runtime.ts";
import { type Index, INTEGER_MAX } from "../../../base/types.ts";
import type { RecordBatch } from "./log.ts";
import {
  type EncodedWriteUnit,
  SEAL_BYTES,
  SECTOR_BYTES,
  segmentSeed,
  UNIT_HEADER_BYTES,
} from "./unit.ts";

export const SEGMENT_HEADER_BYTES = SECTOR_BYTES;

export const SEGMENT_FORMAT_VERSION = 1;

const MAGIC = new TextEncoder().encode("raft-log");
const NAME_PATTERN = /^([0-9]{20})\.segment$/;
const FLAG_STARTS_LOG = 1;

interface SegmentHeader {
  readonly logId: Uint8Array;
  readonly firstIndex: Index;
  readonly sequence: number;
  readonly previousChecksum: number;
  readonly startsLog: boolean;
  readonly segmentBytes: number;
}

/** The first write unit of the segment records `checksum` as its predecessor. */
export interface DecodedSegmentHeader extends SegmentHeader {
  readonly checksum: number;
}

interface SegmentHeaderFault {
  readonly kind: "bad_segment_header" | "renamed_segment" | "newer_format";
  readonly offset: number;
  readonly fault: string;
  /** Set if the header is intact but too new for this build. */
  readonly newerVersion?: number;
}

export function segmentName(firstIndex: Index): string {
  assert(firstIndex >= 1, () => `first index ${firstIndex} is below 1`);
  assert(firstIndex <= INTEGER_MAX, () => `first index ${firstIndex} is too large`);
  return `${String(firstIndex).padStart(20, "0")}.segment`;
}

/**
 * Parses the first log index from the file name of a segment. Returns null if `name` is not the
 * name of a segment.
 */
export function segmentFirstIndex(name: string): Index | null {
  const digits = NAME_PATTERN.exec(name)?.[1];
  if (digits === undefined) return null;
  const index = Number(digits);
  return index >= 1 && index <= INTEGER_MAX ? index : null;
}

export function encodeSegmentHeader(
  header: SegmentHeader,
): { bytes: Uint8Array; checksum: number } {
  assert(
    header.logId.length === 16,
    () => `the log id has ${header.logId.length} bytes, expected 16`,
  );
  assert(
    header.segmentBytes > SEGMENT_HEADER_BYTES,
    () => `segment size ${header.segmentBytes} is too small`,
  );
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

export async function readSegmentHeader(
  file: File,
  firstIndex: Index,
): Promise<DecodedSegmentHeader | SegmentHeaderFault> {
  const bytes = new Uint8Array(SEGMENT_HEADER_BYTES);
  const count = await file.read(bytes, 0);
  if (count < SEGMENT_HEADER_BYTES) return headerFault(`it is truncated at ${count} bytes`);
  if (MAGIC.some((byte, offset) => bytes[offset] !== byte)) {
    return headerFault("its magic number is wrong");
  }
  const checksum = getUint32(bytes, 12);
  const computed = headerChecksum(bytes);
  if (checksum !== computed) {
    return headerFault(`checksum mismatch: stored ${checksum}, computed ${computed}`);
  }
  const formatVersion = getUint32(bytes, 8);
  if (formatVersion > SEGMENT_FORMAT_VERSION) {
    const fault = `its format version is ${formatVersion}, but this program supports only ` +
      `versions up to ${SEGMENT_FORMAT_VERSION}`;
    return { kind: "newer_format", offset: 8, fault, newerVersion: formatVersion };
  }
  if (formatVersion < 1) return headerFault(`its format version ${formatVersion} is invalid`);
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
      return headerFault(`its sequence number ${sequence} is invalid`);
    }
    const isPlausible = segmentBytes > SEGMENT_HEADER_BYTES && segmentBytes <= INTEGER_MAX;
    return isPlausible ? header : headerFault(`its size ${segmentBytes} is invalid`);
  }
  const fault = `the file was renamed: its header begins at index ${header.firstIndex}`;
  return { kind: "renamed_segment", offset: 32, fault };
}

function headerFault(why: string): SegmentHeaderFault {
  return { kind: "bad_segment_header", offset: 0, fault: `the segment header is damaged: ${why}` };
}

function headerChecksum(bytes: Uint8Array): number {
  return crc32(bytes.subarray(16), crc32(bytes.subarray(0, 12)));
}

export class Segment {
  readonly header: DecodedSegmentHeader;
  file: File;
  readonly name: string;
  readonly checksumSeed: number;
  readonly positionIndex = new PositionIndex();
  /** `firstIndex - 1` if the segment is empty. */
  lastIndex: Index;
  /** The offset at which the next write unit starts. */
  end = SEGMENT_HEADER_BYTES;
  /** The OS was advised to drop the file from the page cache up to this offset. */
  cacheEvictedOffset = 0;
  /** The checksum that the next write unit records as its predecessor. */
  lastChecksum: number;
  #readerCount = 0;
  #retired = false;
  /** Serves the reads after `moveToMemory`. `file` must not be used while this is set. */
  #content: Uint8Array | null = null;
  readonly #runningReads = new Set<Promise<number>>();

  constructor(file: File, header: DecodedSegmentHeader) {
    this.file = file;
    this.header = header;
    this.name = segmentName(header.firstIndex);
    this.checksumSeed = segmentSeed(header.logId, header.firstIndex);
    this.lastIndex = header.firstIndex - 1;
    this.lastChecksum = header.checksum;
  }

  get firstIndex(): Index {
    return this.header.firstIndex;
  }

  /** Excludes the space that is reserved for the seal. */
  get bytesLeft(): number {
    return this.header.segmentBytes - SEAL_BYTES - this.end;
  }

  addUnit(unit: EncodedWriteUnit, batches: readonly RecordBatch[]): void {
    const lastIndex = batches.at(-1)?.lastIndex ?? 0;
    assert(
      batches[0]?.firstIndex === this.lastIndex + 1,
      "the write unit does not follow the last entry",
    );
    assert(
      unit.bytes <= this.bytesLeft,
      "{} bytes do not fit in the remaining {}",
      unit.bytes,
      this.bytesLeft,
    );
    const unitEnd = this.end + unit.bytes;
    let position = this.end + UNIT_HEADER_BYTES;
    for (const { firstIndex, bytes } of batches) {
      this.positionIndex.add({ index: firstIndex, position, recordsEnd: unit.recordsEnd, unitEnd });
      position += bytes.length;
    }
    assert(
      position === unit.recordsEnd,
      "the records end at {}, expected {}",
      position,
      unit.recordsEnd,
    );
    this.lastIndex = lastIndex;
    this.lastChecksum = unit.checksum;
    this.end = unitEnd;
  }

  /** Like `File.read`, but also works after `moveToMemory`. */
  read(target: Uint8Array, position: number): Promise<number> {
    if (this.#content !== null) {
      const bytes = this.#content.subarray(position, position + target.length);
      target.set(bytes);
      return Promise.resolve(bytes.length);
    }
    const read = this.file.read(target, position);
    const forget = (): boolean => this.#runningReads.delete(read);
    this.#runningReads.add(read);
    read.then(forget, forget);
    return read;
  }

  /** Closes the file without disturbing its readers. Nothing may be written until `moveToFile`. */
  async moveToMemory(): Promise<void> {
    const content = new Uint8Array(this.end);
    this.#content = content.subarray(0, await this.file.read(content, 0));
    await Promise.allSettled(this.#runningReads);
    await this.file.close();
  }

  /** Undoes `moveToMemory`. */
  moveToFile(reopened: File): void {
    this.file = reopened;
    this.#content = null;
  }

  /** Keeps the file open until `release`, even if the segment is retired in the meantime. */
  retain(): void {
    assert(!this.#retired, () => `segment "${this.name}" is retired`);
    this.#readerCount += 1;
  }

  release(): void {
    assert(this.#readerCount > 0, () => `segment "${this.name}" is not retained`);
    this.#readerCount -= 1;
    if (this.#retired && this.#readerCount === 0) this.#closeFile().catch(() => {});
  }

  /** Closes the file, or leaves that to the last reader. */
  async closeWhenUnused(): Promise<void> {
    assert(!this.#retired, () => `segment "${this.name}" is already retired`);
    this.#retired = true;
    if (this.#readerCount === 0) await this.#closeFile();
  }

  #closeFile(): Promise<void> {
    return this.#content === null ? this.file.close() : Promise.resolve();
  }
}

/** The minimum distance between two points of the sparse index, in bytes. */
export const POINT_BYTES = 64 * 1024;

/** One cached position per follower of a large cluster, plus a few more. */
export const READ_ENDS_MAX = 16;

/** The file offsets of a record and of the end of its write unit. */
export interface SeekPoint {
  readonly index: Index;
  /** May equal `recordsEnd` if the record is the first of the next unit. */
  readonly position: number;
  readonly recordsEnd: number;
  readonly unitEnd: number;
}

/**
 * A sparse index of the record positions in a segment. A reader scans forward from the nearest
 * point. Reads are usually small and sequential, so their end positions are cached as extra points.
 */
export class PositionIndex {
  readonly #seekPoints: SeekPoint[] = [];
  readonly #recentReadEnds: SeekPoint[] = [];
  #oldestReadEnd = 0;

  add(point: SeekPoint): void {
    const last = this.#seekPoints.at(-1);
    if (last !== undefined) {
      assert(point.index > last.index, "index {} is not after {}", point.index, last.index);
      assert(
        point.position > last.position,
        "position {} is not after {}",
        point.position,
        last.position,
      );
      if (point.position - last.position < POINT_BYTES) return;
    }
    this.#seekPoints.push(point);
  }

  addReadEnd(point: SeekPoint): void {
    assert(
      point.position <= point.recordsEnd && point.recordsEnd <= point.unitEnd,
      () =>
        `position ${point.position}, records end ${point.recordsEnd} and ` +
        `unit end ${point.unitEnd} are out of order`,
    );
    for (const { index } of this.#recentReadEnds) if (index === point.index) return;
    this.#recentReadEnds[this.#oldestReadEnd] = point;
    this.#oldestReadEnd = (this.#oldestReadEnd + 1) % READ_ENDS_MAX;
  }

  /** An estimate that tends to be too high. */
  bytesBetween(firstIndex: Index, lastIndex: Index): number {
    const after = this.#seekPoints[this.#findSeekPoint(lastIndex) + 1];
    const end = after?.position ?? this.#seekPoints.at(-1)!.unitEnd + POINT_BYTES;
    return Math.max(0, end - this.find(firstIndex).position);
  }

  /** Returns the last point at or before the record with `index`. */
  find(index: Index): SeekPoint {
    const point = this.#seekPoints[this.#findSeekPoint(index)];
    assert(point !== undefined, () => `cannot find index ${index}: the segment has no records`);
    assert(
      point.index <= index,
      () => `the first record has index ${point.index}, expected at most ${index}`,
    );
    let nearest = point;
    for (const end of this.#recentReadEnds) {
      if (end.index <= index && end.index > nearest.index) nearest = end;
    }
    return nearest;
  }

  #findSeekPoint(index: Index): number {
    let low = 0;
    let high = this.#seekPoints.length - 1;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.#seekPoints[middle]!.index <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}
