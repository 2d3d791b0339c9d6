/**
 * Creates, seals, rewrites and removes the files of a segmented log. Each method moves the
 * directory from one recoverable state to another. Calls never overlap.
 *
 * A method that needs disk space rejects with a NoRoomError if the disk is full, and then has no
 * effect. The commit point is the rename of a new file into the log directory. Before the rename,
 * the file is in the spare directory (spare_segments.ts) and is removed on failure. After the
 * rename, a failure leaves it unknown which changes are durable.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import { isShortage, NoRoomError } from "../storage_errors.ts";
import { syncFile } from "../sync_file.ts";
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
  /** The directory that contains the segments. */
  readonly logDirectory: string;
  /**
   * The directory for preallocated segment files. It must be on the same file system as the log.
   */
  readonly spareDirectory: string;
  readonly segmentBytes: number;
}

/**
 * If the mean size of write units reaches this value (or 1/64 of a segment), spare segments are not
 * filled with zeros. Writing the zeros would then cost more than it saves on each fsync.
 */
const LARGE_UNIT_BYTES = 256 * 1024;

/**
 * Each time this fraction of a segment has been written, the operating system is advised to drop it
 * from the page cache. Up-to-date followers are served from the in-memory tail cache. Other
 * followers wait for disk reads.
 */
const FORGOTTEN_SHARE = 1 / 16;

/** The approximate number of write units in the moving average of their size. */
const MEAN_UNITS = 16;

interface NewSegmentOptions {
  readonly firstIndex: Index;
  /** The checksum of the previous segment's last write unit. */
  readonly previousChecksum: number;
  /** True if all earlier segments are obsolete. */
  readonly startsLog: boolean;
  /** The minimum number of record bytes that must fit into the segment. */
  readonly recordBytes: number;
}

/** A segment that has a header but is still in the spare directory. */
interface BegunSegment {
  readonly segment: Segment;
  readonly path: string;
}

export class SegmentStore {
  readonly #runtime: Runtime;
  readonly #logId: Uint8Array;
  readonly #options: SegmentStoreOptions;
  /** The preallocated files for new segments. */
  readonly spares: SpareSegments;
  #nextSequence: number;
  /** The exponential moving average of the size of write units. */
  #meanUnitBytes = 0;

  /** Creates the store for a log with a known id and next sequence number. */
  constructor(
    runtime: Runtime,
    options: SegmentStoreOptions & { readonly logId: Uint8Array; readonly nextSequence: number },
  ) {
    assert(options.logId.length === 16, () => `the log id has ${options.logId.length} bytes`);
    assert(options.nextSequence >= 1, () => `the next sequence number is ${options.nextSequence}`);
    this.#runtime = runtime;
    this.#logId = options.logId;
    this.#nextSequence = options.nextSequence;
    this.#options = options;
    this.spares = new SpareSegments(runtime, options.spareDirectory, options.segmentBytes);
  }

  /**
   * Creates a segment. When the promise resolves, its file, header and name are durable.
   *
   * @throws {NoRoomError} If the disk is full.
   */
  async create(options: NewSegmentOptions): Promise<Segment> {
    return this.#publish(await this.#begin(options, bytesFor(options.recordBytes)));
  }

  /**
   * Writes `batches` as one write unit. The unit is durable only after the segment's file is
   * synced.
   */
  writeUnit(segment: Segment, batches: readonly RecordBatch[]): void {
    const first = batches[0];
    const last = batches.at(-1);
    assert(first !== undefined && last !== undefined, "the unit is empty");
    const unit = encodeUnit({
      seed: segment.seed,
      sequence: this.#takeSequence(),
      position: segment.end,
      previousChecksum: segment.lastChecksum,
      firstIndex: first.firstIndex,
      recordCount: last.lastIndex - first.firstIndex + 1,
      parts: batches.map(({ bytes }) => bytes),
    });
    assert(unit.bytes <= segment.bytesLeft, "{} bytes, left {}", unit.bytes, segment.bytesLeft);
    // Drop the written pages from the page cache so that later units can reuse them, because
    // allocating new pages costs more than the write. Recycling old segment files is not an option:
    // they contain old units, and torn tail detection requires zeros.
    if (segment.end - segment.forgottenTo >= this.#options.segmentBytes * FORGOTTEN_SHARE) {
      segment.file.forget(0, segment.end);
      segment.forgottenTo = segment.end;
    }
    segment.file.write(unit.parts, segment.end);
    segment.addUnit(unit, batches);
    this.#meanUnitBytes += (unit.bytes - this.#meanUnitBytes) / MEAN_UNITS;
    const largeBytes = Math.min(LARGE_UNIT_BYTES, this.#options.segmentBytes / 64);
    this.spares.areReserved = this.#meanUnitBytes >= largeBytes;
  }

  /**
   * Durably writes the seal, which marks a segment as having a successor. The successor must
   * already be durable.
   */
  async seal(segment: Segment): Promise<void> {
    const unit = encodeUnit({
      seed: segment.seed,
      sequence: this.#takeSequence(),
      position: segment.end,
      previousChecksum: segment.lastChecksum,
      firstIndex: segment.lastIndex + 1,
      recordCount: 0,
      parts: [],
    });
    assert(unit.bytes === SEAL_BYTES, () => `the seal has ${unit.bytes} bytes, want ${SEAL_BYTES}`);
    assert(segment.bytesLeft >= 0, () => `${segment.bytesLeft} bytes are left for the seal`);
    segment.file.write(unit.parts, segment.end);
    await syncFile(segment.file);
  }

  /**
   * Atomically replaces a segment with a copy that omits the entries after `lastIndexKept`. A crash
   * leaves either the old or the new segment. The copy has a higher sequence number, which marks
   * all later segments as obsolete for recovery.
   *
   * @throws {NoRoomError} If there is no disk space for the copy.
   */
  async rewrite(old: Segment, lastIndexKept: Index): Promise<Segment> {
    assert(lastIndexKept < old.lastIndex, () => `nothing to cut after ${lastIndexKept}`);
    assert(lastIndexKept >= old.firstIndex - 1, () => `${lastIndexKept} is before the segment`);
    const { firstIndex, previousChecksum, startsLog } = old.header;
    const bytesMin = Math.min(old.header.segmentBytes, bytesFor(old.end));
    const begun = await this.#begin({ firstIndex, previousChecksum, startsLog }, bytesMin);
    await this.#undoWithoutRoom(begun, () => this.#copy(old, begun.segment, lastIndexKept));
    return this.#publish(begun);
  }

  /**
   * Copies the units of `old` up to `lastIndexKept` and syncs the copy. Verifies each record again.
   */
  async #copy(old: Segment, copy: Segment, lastIndexKept: Index): Promise<void> {
    const scanner = new SegmentScanner(old.file, { end: old.end });
    for (let position = SEGMENT_HEADER_BYTES; copy.lastIndex < lastIndexKept;) {
      const place = { seed: old.seed, position };
      // Avoid an `await` if the data is already loaded, because there can be many small units.
      if (!scanner.holds(position, UNIT_HEADER_BYTES)) {
        await scanner.load(position, UNIT_HEADER_BYTES);
      }
      const header = decodeUnitHeader(scanner.view(position, UNIT_HEADER_BYTES), 0, place);
      if (typeof header === "string") throw damaged(old, position);
      const bytesOfUnit = unitBytes(header);
      if (!scanner.holds(position, bytesOfUnit)) await scanner.load(position, bytesOfUnit);
      const unit = scanner.view(position, bytesOfUnit);
      let end = UNIT_HEADER_BYTES;
      let lastIndex = header.firstIndex - 1;
      while (end < UNIT_HEADER_BYTES + header.recordBytes && lastIndex < lastIndexKept) {
        if (recordFault(unit, end) !== null) throw damaged(old, position + end);
        lastIndex += 1;
        assert(recordHeader(unit, end).index === lastIndex, () => `want index ${lastIndex}`);
        end = recordEnd(unit, end);
      }
      const bytes = unit.subarray(UNIT_HEADER_BYTES, end);
      this.writeUnit(copy, [{ firstIndex: header.firstIndex, lastIndex, bytes }]);
      position += bytesOfUnit;
    }
    assert(copy.lastIndex === lastIndexKept, () => `copied to ${copy.lastIndex}`);
    await syncFile(copy.file);
  }

  /** Removes segments in order. Each removal is durable before the next starts. */
  async remove(names: readonly string[]): Promise<void> {
    const { logDirectory } = this.#options;
    for (const name of names) {
      assert(name.endsWith(".segment"), () => `"${name}" is no segment`);
      await this.#runtime.files.remove(`${logDirectory}/${name}`);
      await this.#runtime.files.syncDirectory(logDirectory);
    }
  }

  /** Returns a new sequence number. Numbers are never reused. */
  #takeSequence(): number {
    const sequence = this.#nextSequence;
    assert(sequence < Number.MAX_SAFE_INTEGER, "the sequence number is {}", sequence);
    this.#nextSequence = sequence + 1;
    return sequence;
  }

  /**
   * Takes a spare file and durably writes a segment header to it. The file stays in the spare
   * directory.
   */
  async #begin(
    { firstIndex, previousChecksum, startsLog }: Omit<NewSegmentOptions, "recordBytes">,
    bytesMin: number,
  ): Promise<BegunSegment> {
    const { file, path, bytes } = await this.spares.take(bytesMin);
    const sequence = this.#takeSequence();
    const fields = { logId: this.#logId, firstIndex, sequence, previousChecksum, startsLog };
    const header = { ...fields, segmentBytes: bytes };
    const encoded = encodeSegmentHeader(header);
    const segment = new Segment(file, { ...header, checksum: encoded.checksum });
    const begun = { segment, path };
    await this.#undoWithoutRoom(begun, () => {
      file.write([encoded.bytes], 0);
      return syncFile(file);
    });
    return begun;
  }

  /**
   * Runs `step` on a segment that is still in the spare directory. If the disk is full, removes the
   * file and throws a NoRoomError.
   */
  async #undoWithoutRoom(begun: BegunSegment, step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      if (!isShortage(error)) throw error;
      const { segment: { file, header }, path } = begun;
      await this.spares.discard({ file, path });
      throw new NoRoomError(header.segmentBytes, error);
    }
  }

  /** Durably renames a segment into the log directory. */
  async #publish(begun: BegunSegment): Promise<Segment> {
    const { logDirectory, spareDirectory } = this.#options;
    const { files } = this.#runtime;
    const { segment, path } = begun;
    const named = `${logDirectory}/${segment.name}`;
    await this.#undoWithoutRoom(begun, () => files.rename(path, named));
    // A rename across directories may be durable only after both directories are synced.
    await Promise.all([files.syncDirectory(logDirectory), files.syncDirectory(spareDirectory)]);
    // Reopen the file so that error messages show its new path.
    const spareFile = segment.file;
    segment.file = await files.open(named, "write");
    await spareFile.close();
    return segment;
  }
}

/** Returns the minimum size of a segment that can hold `recordBytes` in one write unit. */
function bytesFor(recordBytes: number): number {
  const needed = SEGMENT_HEADER_BYTES + unitBytesFor(recordBytes) + SEAL_BYTES;
  return Math.ceil(needed / 4096) * 4096;
}

function damaged({ file }: Segment, offset: number): Error {
  return new Error(
    `Cannot copy "${file.path}": the file was damaged at offset ${offset} after it was opened`,
  );
}
