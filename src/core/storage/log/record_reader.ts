/**
 * Reads the records in a range of indexes from segment files.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { getUint32, getUint64 } from "../../../base/bytes.ts";
import { BadDataError, StorageError } from "../../../base/errors.ts";
import { crc32 } from "../../../base/crypto/checksum.ts";
import type { Index } from "../../../base/types.ts";
import type { ReadRange, RecordBatch } from "./log.ts";
import { RECORD_HEADER_BYTES, recordEnd, recordFault } from "./record.ts";
import { POINT_BYTES, type SeekPoint, type Segment } from "./segment.ts";
import {
  decodeUnitHeader,
  UNIT_HEADER_BYTES,
  unitBytes,
  UnitKind,
  type WriteUnitHeader,
} from "./unit.ts";
import { SegmentScanner } from "./unit_cursor.ts";

/** Record sizes are not known until their headers have been read. */
const READ_BYTES_MIN = 4 * 1024;
const READ_BYTES_MAX = 1024 * 1024;

const COLLECTOR_BYTES = 1024;

/** Caches one buffer for consecutive reads. */
export class ReadWindow {
  #spareBuffer: Uint8Array | null = null;

  /** Returns a buffer of at least `bytes` bytes that is not zeroed. */
  take(bytes: number): Uint8Array {
    const spare = this.#spareBuffer;
    if (spare === null || spare.length < bytes) return new Uint8Array(bytes);
    this.#spareBuffer = null;
    return spare;
  }

  /** The caller must not access the buffer afterwards. */
  release(window: Uint8Array): void {
    if (window.length > READ_BYTES_MAX || window.length < (this.#spareBuffer?.length ?? 0)) return;
    this.#spareBuffer = window;
  }
}

export class RecordCollector {
  readonly firstIndex: Index;
  readonly window: ReadWindow;
  readonly #lastIndexMax: Index;
  readonly #bytesMax: number;
  #buffer = new Uint8Array(COLLECTOR_BYTES);
  #bytes = 0;
  #lastIndex: Index;
  #isFull = false;

  constructor(range: ReadRange, window: ReadWindow) {
    assert(
      range.firstIndex <= range.lastIndex,
      () => `the range ${range.firstIndex} to ${range.lastIndex} is empty`,
    );
    assert(range.bytesMax >= 0, () => `the byte limit ${range.bytesMax} is negative`);
    this.firstIndex = range.firstIndex;
    this.window = window;
    this.#lastIndexMax = range.lastIndex;
    this.#lastIndex = range.firstIndex - 1;
    this.#bytesMax = range.bytesMax;
  }

  get nextIndex(): Index {
    return this.#lastIndex + 1;
  }

  get isDone(): boolean {
    return this.#isFull || this.#lastIndex === this.#lastIndexMax;
  }

  get bytesLeft(): number {
    return Math.max(0, this.#bytesMax - this.#bytes);
  }

  /** Copies complete records until the collector is done. Returns the number of bytes copied. */
  add(bytes: Uint8Array): number {
    let offset = 0;
    while (offset < bytes.length && !this.isDone) {
      const end = recordEnd(bytes, offset);
      assert(
        end <= bytes.length,
        () => `a record ends at ${end}, but the buffer has ${bytes.length} bytes`,
      );
      const isFirst = this.#bytes + offset === 0;
      if (!isFirst && this.#bytes + end > this.#bytesMax) this.#isFull = true;
      else {
        offset = end;
        this.#lastIndex += 1;
      }
    }
    this.#ensureCapacity(this.#bytes + offset);
    this.#buffer.set(offset === bytes.length ? bytes : bytes.subarray(0, offset), this.#bytes);
    this.#bytes += offset;
    return offset;
  }

  /** All `count` records must be within the range and the byte limit. */
  addAll(bytes: Uint8Array, count: number): void {
    assert(
      bytes.length <= this.bytesLeft,
      () => `${bytes.length} bytes do not fit in the remaining ${this.bytesLeft}`,
    );
    assert(
      this.#lastIndex + count <= this.#lastIndexMax,
      () =>
        `${count} records after index ${this.#lastIndex} ` +
        `would go past index ${this.#lastIndexMax}`,
    );
    this.#ensureCapacity(this.#bytes + bytes.length);
    this.#buffer.set(bytes, this.#bytes);
    this.#bytes += bytes.length;
    this.#lastIndex += count;
  }

  reserve(bytes: number): void {
    const enough = Math.min(this.#bytesMax, this.#bytes + bytes);
    if (enough > this.#buffer.length) this.#resizeBuffer(enough);
  }

  /** The collector must not be used afterwards. */
  take(): RecordBatch {
    assert(this.#lastIndex >= this.firstIndex, () => `index ${this.firstIndex} was not found`);
    const bytes = this.#buffer.subarray(0, this.#bytes);
    return { firstIndex: this.firstIndex, lastIndex: this.#lastIndex, bytes };
  }

  #ensureCapacity(bytes: number): void {
    if (bytes <= this.#buffer.length) return;
    // A read that reaches a quarter of the limit usually reaches the limit.
    const isLarge = bytes >= this.#bytesMax / 4;
    const enough = isLarge ? this.#bytesMax : 2 * this.#buffer.length;
    this.#resizeBuffer(Math.max(bytes, enough));
  }

  #resizeBuffer(bytes: number): void {
    const larger = new Uint8Array(bytes);
    larger.set(this.#buffer.subarray(0, this.#bytes));
    this.#buffer = larger;
  }
}

/**
 * Reads and verifies the records from the collector's next index to `lastIndex`. Throws a
 * StorageError if they are corrupt.
 */
export async function readFromSegment(
  segment: Segment,
  { collector, lastIndex }: { readonly collector: RecordCollector; readonly lastIndex: Index },
): Promise<void> {
  assert(
    collector.nextIndex >= segment.firstIndex,
    () => `index ${collector.nextIndex} is before the segment`,
  );
  assert(
    lastIndex <= segment.lastIndex,
    () => `index ${lastIndex} is after the last index ${segment.lastIndex}`,
  );
  const expected = segment.positionIndex.bytesBetween(collector.nextIndex, lastIndex);
  // Do not preallocate for small reads, because the sparse index can overestimate their size.
  if (expected > 2 * POINT_BYTES) collector.reserve(expected);
  const wanted = Math.min(collector.bytesLeft, expected) + RECORD_HEADER_BYTES;
  const windowBytes = Math.max(READ_BYTES_MIN, Math.min(READ_BYTES_MAX, wanted));
  const buffer = collector.window.take(windowBytes);
  const scanner = new SegmentScanner(segment, { end: segment.end, buffer, windowBytes });
  const cursor = new RecordCursor(segment, { scanner, collector, lastIndex });
  for (;;) {
    const needed = cursor.consumeLoaded();
    if (needed === 0) break;
    await scanner.load(cursor.seekPoint.position, needed);
  }
  // The buffer is not returned after an error, because a read into it may still be in progress.
  collector.window.release(buffer);
  segment.positionIndex.addReadEnd(cursor.seekPoint);
}

/** Iterates synchronously over the records that a scanner has loaded. */
class RecordCursor {
  readonly #segment: Segment;
  readonly #scanner: SegmentScanner;
  readonly #collector: RecordCollector;
  readonly #lastIndex: Index;
  /** The position of the next record, or the unit boundary before it. */
  readonly #nextRecord: { -readonly [Key in keyof SeekPoint]: SeekPoint[Key] };
  /** Set only while the cursor is at the start of a unit. */
  #unitHeader: WriteUnitHeader | null = null;

  constructor(
    segment: Segment,
    options: { scanner: SegmentScanner; collector: RecordCollector; lastIndex: Index },
  ) {
    this.#segment = segment;
    this.#scanner = options.scanner;
    this.#collector = options.collector;
    this.#lastIndex = options.lastIndex;
    this.#nextRecord = { ...segment.positionIndex.find(options.collector.nextIndex) };
  }

  get seekPoint(): SeekPoint {
    return this.#nextRecord;
  }

  /**
   * Consumes the loaded data. Returns the number of bytes to load next, or 0 if the read is
   * complete.
   */
  consumeLoaded(): number {
    while (this.#nextRecord.index <= this.#lastIndex && !this.#collector.isDone) {
      const needed = this.#nextRecord.position === this.#nextRecord.recordsEnd
        ? this.#enterUnit()
        : this.#collectRecords();
      if (needed > 0) return needed;
    }
    return 0;
  }

  #enterUnit(): number {
    this.#nextRecord.position = this.#nextRecord.unitEnd;
    this.#nextRecord.recordsEnd = this.#nextRecord.unitEnd;
    if (!this.#scanner.isBuffered(this.#nextRecord.position, UNIT_HEADER_BYTES)) {
      return UNIT_HEADER_BYTES;
    }
    const bytes = this.#scanner.view(this.#nextRecord.position, UNIT_HEADER_BYTES);
    if (bytes.length < UNIT_HEADER_BYTES) throw this.#corruptionError("unexpected end of file");
    const { checksumSeed: seed } = this.#segment;
    const header = decodeUnitHeader(bytes, 0, { seed, position: this.#nextRecord.position });
    if (typeof header === "string") {
      throw this.#corruptionError("the header of a write unit is damaged");
    }
    if (header.kind !== UnitKind.records) throw this.#corruptionError("unexpected end of segment");
    this.#nextRecord.unitEnd = this.#nextRecord.position + unitBytes(header);
    this.#nextRecord.position += UNIT_HEADER_BYTES;
    this.#nextRecord.recordsEnd = this.#nextRecord.position + header.recordBytes;
    this.#unitHeader = header;
    return 0;
  }

  /** Collects a whole unit if possible, which verifies one checksum instead of one per record. */
  #collectWholeUnit(): boolean {
    const unit = this.#unitHeader;
    this.#unitHeader = null;
    if (unit === null || this.#nextRecord.index !== this.#collector.nextIndex) return false;
    const { recordBytes, recordCount, recordChecksum, firstIndex } = unit;
    const isWanted = recordBytes <= this.#collector.bytesLeft &&
      this.#nextRecord.index + recordCount - 1 <= this.#lastIndex;
    if (!isWanted || !this.#scanner.isBuffered(this.#nextRecord.position, recordBytes)) {
      return false;
    }
    const held = this.#scanner.view(this.#nextRecord.position, recordBytes);
    if (held.length < recordBytes || firstIndex !== this.#nextRecord.index) return false;
    // On a mismatch, fall back to checking each record, which locates the corruption.
    if (crc32(held) !== recordChecksum) return false;
    this.#collector.addAll(held, recordCount);
    this.#nextRecord.index += recordCount;
    this.#nextRecord.position += recordBytes;
    return true;
  }

  /** Returns the number of bytes to load, or 0. */
  #collectRecords(): number {
    if (this.#collectWholeUnit()) return 0;
    // Records before the requested range are skipped by their lengths, without verification.
    const isWanted = this.#nextRecord.index === this.#collector.nextIndex;
    const held = this.#scanner.view(
      this.#nextRecord.position,
      this.#nextRecord.recordsEnd - this.#nextRecord.position,
    );
    const { bytesLeft } = this.#collector;
    let offset = 0;
    let needed = 0;
    while (
      this.#nextRecord.index <= this.#lastIndex &&
      offset < this.#nextRecord.recordsEnd - this.#nextRecord.position
    ) {
      needed = this.#bytesNeeded(held, offset);
      if (needed > 0) break;
      if (isWanted) this.#verifyRecord(held, offset);
      offset = recordEnd(held, offset);
      this.#nextRecord.index += 1;
      // Include one record beyond the byte limit, so that the collector marks itself as full.
      if (isWanted ? offset > bytesLeft : this.#nextRecord.index === this.#collector.nextIndex) {
        break;
      }
    }
    if (isWanted && offset > 0) {
      offset = this.#collector.add(held.subarray(0, offset));
      this.#nextRecord.index = this.#collector.nextIndex;
    }
    this.#nextRecord.position += offset;
    return offset > 0 ? 0 : needed;
  }

  /** Returns 0 if the record at `offset` is fully loaded. */
  #bytesNeeded(held: Uint8Array, offset: number): number {
    const position = this.#nextRecord.position + offset;
    const isHeaderHeld = offset + RECORD_HEADER_BYTES <= held.length;
    const bytes = isHeaderHeld ? Math.ceil(getUint32(held, offset) / 8) * 8 : RECORD_HEADER_BYTES;
    if (bytes < RECORD_HEADER_BYTES || position + bytes > this.#nextRecord.recordsEnd) {
      throw this.#corruptionError(`the record has an invalid size of ${bytes} bytes`, offset);
    }
    if (isHeaderHeld && offset + bytes <= held.length) return 0;
    if (this.#scanner.isBuffered(position, bytes)) {
      throw this.#corruptionError("unexpected end of file", offset);
    }
    return bytes;
  }

  #verifyRecord(held: Uint8Array, offset: number): void {
    const fault = recordFault(held, offset);
    if (fault !== null) throw this.#corruptionError(fault, offset);
    const index = getUint64(held, offset + 8);
    if (index === this.#nextRecord.index) return;
    throw this.#corruptionError(
      `the index is ${index}, expected ${this.#nextRecord.index}`,
      offset,
    );
  }

  #corruptionError(fault: string, delta = 0): StorageError {
    const { path } = this.#segment.file;
    const offset = this.#nextRecord.position + delta;
    return new StorageError(
      `Cannot read "${path}" at offset ${offset}: the file was damaged after it was opened: ` +
        `${fault}`,
      // Self-repair uses the cause to distinguish corruption from an I/O error.
      { cause: new BadDataError(fault, []) },
    );
  }
}
