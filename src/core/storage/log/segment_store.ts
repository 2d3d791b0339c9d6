/**
 * The files of a segmented log: makes, seals, rewrites and removes segments. Each method is one
 * step between two states of the directory that recovery understands; calls never overlap.
 *
 * What needs new room rejects with a NoRoomError where there is none: then nothing has happened.
 * The rename that gives a file its place in the log is the boundary. Until then a new file is among
 * the spares (spare_segments.ts), and is removed; from then on a failure leaves open what is
 * durable.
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

/** Where a log lies and how large its segments get. */
interface SegmentStoreOptions {
  /** The directory of the segments. */
  readonly logDirectory: string;
  /** The directory of what is being prepared; the same file system. */
  readonly spareDirectory: string;
  readonly segmentBytes: number;
}

/**
 * From this mean size of units on (or a 64th of a segment) a spare is not filled with zeros: to
 * write as many bytes once more costs the disk more than the syncs get cheaper by.
 */
const LARGE_UNIT_BYTES = 256 * 1024;

/**
 * After this part of a segment the system is told that it need not keep it in its memory. Peers
 * that follow closely are sent what the tail cache has; others wait for the disk.
 */
const FORGOTTEN_SHARE = 1 / 16;

/** Over about so many units the mean is taken. */
const MEAN_UNITS = 16;

/** What a new segment starts with. */
interface NewSegmentOptions {
  readonly firstIndex: Index;
  /** The checksum of the last unit of the segment before it. */
  readonly previousChecksum: number;
  /** Whether all segments before it are obsolete. */
  readonly startsLog: boolean;
  /** The least bytes of records that must fit. */
  readonly recordBytes: number;
}

/** A segment that has a header, and lies among the spares still. */
interface BegunSegment {
  readonly segment: Segment;
  readonly path: string;
}

/** The files of a log. */
export class SegmentStore {
  readonly #runtime: Runtime;
  readonly #logId: Uint8Array;
  readonly #options: SegmentStoreOptions;
  /** What is prepared. */
  readonly spares: SpareSegments;
  #nextSequence: number;
  /** The mean size of the last units, those that are newer with more weight. */
  #meanUnitBytes = 0;

  /** Continues a log whose id and next sequence number are known. */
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
   * Makes a segment; when it resolves file, header and name are durable.
   *
   * @throws {NoRoomError} If there is no room for it.
   */
  async create(options: NewSegmentOptions): Promise<Segment> {
    return this.#publish(await this.#begin(options, bytesFor(options.recordBytes)));
  }

  /** Makes a unit of `batches` and writes it; not durable before a sync of the segment's file. */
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
    // The next units take the pages that these held: fresh memory costs more than the write. (To
    // use old segments again would leave old units where a torn tail must find zeros.)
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

  /** Marks a segment as one with a successor, durably. The successor must be durable already. */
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
   * Replaces a segment by a copy without the entries after `lastIndexKept`, in one step: a crash
   * leaves the old one or the new one. The new one's sequence number tells recovery that segments
   * behind it are obsolete.
   *
   * @throws {NoRoomError} If there is no room for the copy.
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

  /** Copies the units of `old` up to `lastIndexKept`, verified once more, and syncs them. */
  async #copy(old: Segment, copy: Segment, lastIndexKept: Index): Promise<void> {
    const scanner = new SegmentScanner(old.file, { end: old.end });
    for (let position = SEGMENT_HEADER_BYTES; copy.lastIndex < lastIndexKept;) {
      const place = { seed: old.seed, position };
      // Without an await for what is in memory: there are many small units.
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

  /** Removes segments one after the other, each durably before the next. */
  async remove(names: readonly string[]): Promise<void> {
    const { logDirectory } = this.#options;
    for (const name of names) {
      assert(name.endsWith(".segment"), () => `"${name}" is no segment`);
      await this.#runtime.files.remove(`${logDirectory}/${name}`);
      await this.#runtime.files.syncDirectory(logDirectory);
    }
  }

  /** The next sequence number, which is never used again. */
  #takeSequence(): number {
    const sequence = this.#nextSequence;
    assert(sequence < Number.MAX_SAFE_INTEGER, "the sequence number is {}", sequence);
    this.#nextSequence = sequence + 1;
    return sequence;
  }

  /** A spare with a header, which has no name in the log's directory yet. */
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

  /** Takes a step with a file that has no place in the log yet, and removes it for want of room. */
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

  /** Gives a segment its name, durably. */
  async #publish(begun: BegunSegment): Promise<Segment> {
    const { logDirectory, spareDirectory } = this.#options;
    const { files } = this.#runtime;
    const { segment, path } = begun;
    const named = `${logDirectory}/${segment.name}`;
    await this.#undoWithoutRoom(begun, () => files.rename(path, named));
    // A rename between two directories may need a sync of both to survive as a whole.
    await Promise.all([files.syncDirectory(logDirectory), files.syncDirectory(spareDirectory)]);
    // Opened again so that error messages name the file as it is called now.
    const spareFile = segment.file;
    segment.file = await files.open(named, "write");
    await spareFile.close();
    return segment;
  }
}

/** The least size of a segment that must take `recordBytes` in one unit. */
function bytesFor(recordBytes: number): number {
  const needed = SEGMENT_HEADER_BYTES + unitBytesFor(recordBytes) + SEAL_BYTES;
  return Math.ceil(needed / 4096) * 4096;
}

function damaged({ file }: Segment, offset: number): Error {
  return new Error(
    `Cannot copy "${file.path}": the file was damaged at offset ${offset} after it was opened`,
  );
}
