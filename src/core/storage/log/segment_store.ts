/**
 * Creates, seals, rewrites and removes the files of a segmented log. Each method moves the
 * directory from one recoverable state to another. Calls never overlap.
 *
 * If the disk is full, a method rejects with a NoSpaceError and has no effect. The commit point is
 * the rename of a spare file into the log directory. After that, a failure leaves it unknown which
 * changes are durable.
 */
import { assert } from "../../../base/assert.ts";
import { isWindows } from "../../../base/runtime/platform.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import { isResourceShortage, NoSpaceError } from "../storage_errors.ts";
import { type PlaceCheck, syncFile } from "../sync_file.ts";
import type { RecordBatch } from "./log.ts";
import { recordEnd, recordFault, recordHeader } from "./record.ts";
import { encodeSegmentHeader, Segment, SEGMENT_HEADER_BYTES } from "./segment.ts";
import { SpareSegments } from "./spare_segments.ts";
import {
  decodeUnitHeader,
  encodeUnit,
  SEAL_BYTES,
  UNIT_HEADER_BYTES,
  unitBytes,
  unitBytesFor,
} from "./unit.ts";
import { SegmentScanner } from "./unit_cursor.ts";

interface SegmentStoreOptions {
  readonly logDirectory: string;
  /** Must be on the same file system as the log. */
  readonly spareDirectory: string;
  readonly segmentBytes: number;
}

/**
 * From this mean unit size on, filling spares with zeros costs more than it saves on each fsync.
 */
const LARGE_UNIT_BYTES = 256 * 1024;

/**
 * Written data is dropped from the page cache in steps of this fraction of a segment. Up-to-date
 * followers are served from the in-memory tail cache.
 */
const EVICT_FRACTION = 1 / 16;

/** One block of a typical file system. */
const ZERO_BLOCK = new Uint8Array(4096);

const MEAN_UNITS = 16;

interface NewSegmentOptions {
  readonly firstIndex: Index;
  readonly previousChecksum: number;
  readonly startsLog: boolean;
  /** The minimum number of record bytes that must fit into the segment. */
  readonly recordBytes: number;
}

/** A segment that has a header but is still in the spare directory. */
interface StagedSegment {
  readonly segment: Segment;
  readonly path: string;
  readonly isInPlace: PlaceCheck;
}

export class SegmentStore {
  readonly #runtime: Runtime;
  readonly #logId: Uint8Array;
  readonly #options: SegmentStoreOptions;
  readonly spares: SpareSegments;
  /** See `#writeAtEnd`. It doubles the copied bytes of small appends. */
  fillsBlocks = false;
  #nextSequence: number;
  #meanUnitBytes = 0;

  constructor(
    runtime: Runtime,
    options: SegmentStoreOptions & { readonly logId: Uint8Array; readonly nextSequence: number },
  ) {
    assert(
      options.logId.length === 16,
      () => `the log id has ${options.logId.length} bytes, expected 16`,
    );
    assert(
      options.nextSequence >= 1,
      () => `the next sequence number ${options.nextSequence} is below 1`,
    );
    this.#runtime = runtime;
    this.#logId = options.logId;
    this.#nextSequence = options.nextSequence;
    this.#options = options;
    this.spares = new SpareSegments(runtime, options.spareDirectory, options.segmentBytes);
  }

  /** @param replaced The open segment that has the same name, if there is one. */
  async create(options: NewSegmentOptions, replaced: Segment | null = null): Promise<Segment> {
    const bytesMin = minimumSegmentBytes(options.recordBytes);
    return await this.#stageAndPublish(() => this.#stageSegment(options, bytesMin), replaced);
  }

  /** The unit is durable only after the segment's file is synced. */
  writeUnit(segment: Segment, batches: readonly RecordBatch[]): void {
    const first = batches[0];
    const last = batches.at(-1);
    assert(first !== undefined && last !== undefined, "the unit is empty");
    const unit = encodeUnit({
      seed: segment.checksumSeed,
      sequence: this.#takeSequence(),
      position: segment.end,
      previousChecksum: segment.lastChecksum,
      firstIndex: first.firstIndex,
      recordCount: last.lastIndex - first.firstIndex + 1,
      parts: batches.map(({ bytes }) => bytes),
    });
    assert(
      unit.bytes <= segment.bytesLeft,
      "{} bytes do not fit in the remaining {}",
      unit.bytes,
      segment.bytesLeft,
    );
    // Let later units reuse the cached pages, because allocating new pages costs more than the
    // write. Old segment files cannot be recycled, because torn tail detection requires zeros.
    if (segment.end - segment.cacheEvictedOffset >= this.#options.segmentBytes * EVICT_FRACTION) {
      segment.file.forget(0, segment.end);
      segment.cacheEvictedOffset = segment.end;
    }
    this.#writeAtEnd(segment, unit, segment.end);
    segment.addUnit(unit, batches);
    this.#meanUnitBytes += (unit.bytes - this.#meanUnitBytes) / MEAN_UNITS;
    const largeBytes = Math.min(LARGE_UNIT_BYTES, this.#options.segmentBytes / 64);
    this.spares.skipsZeroFill = this.#meanUnitBytes >= largeBytes;
  }

  /** Durably writes the seal. The successor of the segment must already be durable. */
  async seal(segment: Segment): Promise<void> {
    const unit = encodeUnit({
      seed: segment.checksumSeed,
      sequence: this.#takeSequence(),
      position: segment.end,
      previousChecksum: segment.lastChecksum,
      firstIndex: segment.lastIndex + 1,
      recordCount: 0,
      parts: [],
    });
    assert(
      unit.bytes === SEAL_BYTES,
      () => `the seal has ${unit.bytes} bytes, expected ${SEAL_BYTES}`,
    );
    assert(
      segment.bytesLeft >= 0,
      () => `the seal does not fit: ${segment.bytesLeft} bytes are left`,
    );
    this.#writeAtEnd(segment, unit, segment.end);
    await syncFile(segment.file);
  }

  /**
   * Atomically replaces a segment with a copy that ends at `lastIndexKept`. The copy's higher
   * sequence number marks all later segments as obsolete.
   */
  async rewriteTruncated(old: Segment, lastIndexKept: Index): Promise<Segment> {
    assert(
      lastIndexKept < old.lastIndex,
      () => `there are no entries to truncate after ${lastIndexKept}`,
    );
    assert(
      lastIndexKept >= old.firstIndex - 1,
      () => `index ${lastIndexKept} is before the segment`,
    );
    const { firstIndex, previousChecksum, startsLog } = old.header;
    const bytesMin = Math.min(old.header.segmentBytes, minimumSegmentBytes(old.end));
    const stageCopy = async (): Promise<StagedSegment> => {
      const staged = await this.#stageSegment(
        { firstIndex, previousChecksum, startsLog },
        bytesMin,
      );
      await this.#discardIfDiskFull(
        staged,
        () => this.#copySegmentPrefix(old, staged.segment, lastIndexKept),
      );
      return staged;
    };
    return await this.#stageAndPublish(stageCopy, old);
  }

  async #copySegmentPrefix(old: Segment, copy: Segment, lastIndexKept: Index): Promise<void> {
    const scanner = new SegmentScanner(old.file, { end: old.end });
    for (let position = SEGMENT_HEADER_BYTES; copy.lastIndex < lastIndexKept;) {
      const location = { seed: old.checksumSeed, position };
      // Avoid an `await` if possible, because there can be many small units.
      if (!scanner.isBuffered(position, UNIT_HEADER_BYTES)) {
        await scanner.load(position, UNIT_HEADER_BYTES);
      }
      const header = decodeUnitHeader(scanner.view(position, UNIT_HEADER_BYTES), 0, location);
      if (typeof header === "string") throw damagedSegmentError(old, position);
      const bytesOfUnit = unitBytes(header);
      if (!scanner.isBuffered(position, bytesOfUnit)) await scanner.load(position, bytesOfUnit);
      const unit = scanner.view(position, bytesOfUnit);
      let end = UNIT_HEADER_BYTES;
      let lastIndex = header.firstIndex - 1;
      while (end < UNIT_HEADER_BYTES + header.recordBytes && lastIndex < lastIndexKept) {
        if (recordFault(unit, end) !== null) throw damagedSegmentError(old, position + end);
        lastIndex += 1;
        assert(
          recordHeader(unit, end).index === lastIndex,
          () => `the record does not have index ${lastIndex}`,
        );
        end = recordEnd(unit, end);
      }
      const bytes = unit.subarray(UNIT_HEADER_BYTES, end);
      this.writeUnit(copy, [{ firstIndex: header.firstIndex, lastIndex, bytes }]);
      position += bytesOfUnit;
    }
    assert(
      copy.lastIndex === lastIndexKept,
      () => `the copy ends at the wrong index, ${copy.lastIndex}`,
    );
    await syncFile(copy.file);
  }

  /** Each removal is durable before the next starts. */
  async remove(names: readonly string[]): Promise<void> {
    const { logDirectory } = this.#options;
    for (const name of names) {
      assert(name.endsWith(".segment"), () => `"${name}" is not a segment name`);
      await this.#runtime.files.remove(`${logDirectory}/${name}`);
      await this.#runtime.files.syncDirectory(logDirectory);
    }
  }

  #takeSequence(): number {
    const sequence = this.#nextSequence;
    assert(sequence < Number.MAX_SAFE_INTEGER, "sequence number {} is out of range", sequence);
    this.#nextSequence = sequence + 1;
    return sequence;
  }

  async #stageSegment(
    { firstIndex, previousChecksum, startsLog }: Omit<NewSegmentOptions, "recordBytes">,
    bytesMin: number,
  ): Promise<StagedSegment> {
    const { file, path, bytes, isInPlace } = await this.spares.take(bytesMin);
    const sequence = this.#takeSequence();
    const fields = { logId: this.#logId, firstIndex, sequence, previousChecksum, startsLog };
    const header = { ...fields, segmentBytes: bytes };
    const encoded = encodeSegmentHeader(header);
    const segment = new Segment(file, { ...header, checksum: encoded.checksum });
    const staged = { segment, path, isInPlace };
    await this.#discardIfDiskFull(staged, () => {
      this.#writeAtEnd(segment, { parts: [encoded.bytes], bytes: SEGMENT_HEADER_BYTES }, 0);
      return syncFile(file);
    });
    return staged;
  }

  /** Runs `step`. If the disk is full, removes the file and throws a NoSpaceError. */
  async #discardIfDiskFull(staged: StagedSegment, step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      if (!isResourceShortage(error)) throw error;
      const { segment: { file, header }, path } = staged;
      await this.spares.discard({ file, path });
      throw new NoSpaceError(header.segmentBytes, error);
    }
  }

  /**
   * Appends to the written part of a segment. If the data reaches a new block, `fillsBlocks` writes
   * the zeros in the rest of that block again. The system would otherwise read an uncached block
   * first, and the event loop would wait behind everything in the disk's queue.
   */
  #writeAtEnd(
    { file, header }: Segment,
    { parts, bytes }: { readonly parts: readonly Uint8Array[]; readonly bytes: number },
    start: number,
  ): void {
    const blockBytes = ZERO_BLOCK.length;
    const end = start + bytes;
    const blockEnd = Math.ceil(end / blockBytes) * blockBytes;
    const isNewBlock = blockEnd - blockBytes >= start;
    const zeroBytes = isNewBlock && this.fillsBlocks
      ? Math.min(blockEnd, header.segmentBytes) - end
      : 0;
    file.write(zeroBytes > 0 ? [...parts, ZERO_BLOCK.subarray(0, zeroBytes)] : parts, start);
  }

  /** Starts again if the spare file was deleted or replaced, because it holds no needed data. */
  async #stageAndPublish(
    stage: () => Promise<StagedSegment>,
    replaced: Segment | null,
  ): Promise<Segment> {
    for (;;) {
      const staged = await stage();
      if (await staged.isInPlace()) return await this.#publishSegment(staged, replaced);
      await this.spares.discard({ file: staged.segment.file, path: staged.path });
    }
  }

  async #publishSegment(staged: StagedSegment, replaced: Segment | null): Promise<Segment> {
    const { logDirectory, spareDirectory } = this.#options;
    const { files } = this.#runtime;
    const { segment, path } = staged;
    const named = `${logDirectory}/${segment.name}`;
    const mustClose = replaced !== null && (files.replacesOnlyClosedFiles ?? isWindows());
    if (mustClose) await replaced.moveToMemory();
    try {
      await this.#discardIfDiskFull(staged, () => files.rename(path, named));
    } catch (error) {
      const staysInUse = error instanceof NoSpaceError;
      if (mustClose && staysInUse) replaced.moveToFile(await files.open(named, "write"));
      throw error;
    }
    // A rename across directories may be durable only after both directories are synced.
    await Promise.all([files.syncDirectory(logDirectory), files.syncDirectory(spareDirectory)]);
    // Reopen the file so that error messages show its new path.
    const spareFile = segment.file;
    segment.file = await files.open(named, "write", { mustExist: true });
    await spareFile.close();
    return segment;
  }
}

/** The minimum size of a segment that holds `recordBytes` in one write unit. */
function minimumSegmentBytes(recordBytes: number): number {
  const needed = SEGMENT_HEADER_BYTES + unitBytesFor(recordBytes) + SEAL_BYTES;
  return Math.ceil(needed / 4096) * 4096;
}

function damagedSegmentError({ file }: Segment, offset: number): Error {
  return new Error(
    `Cannot copy "${file.path}": the file was damaged at offset ${offset} after it was opened`,
  );
}
