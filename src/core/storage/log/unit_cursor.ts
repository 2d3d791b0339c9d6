/**
 * A cursor that walks through the units of one segment in order, for as long as they are good and
 * chained. What becomes of what it finds, its callers say: recovery (log_recovery.ts) refuses
 * damage, a reader beside a running node (log_walk.ts) lists it.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { getUint32, getUint64 } from "../../../base/bytes.ts";
import type { File } from "../../../base/runtime/runtime.ts";
import {
  EntryKind,
  type Index,
  INTEGER_MAX,
  type LogTimeMs,
  type Term,
  type TermRun,
} from "../../../base/types.ts";
import type { LogRecovery } from "./log.ts";
import { RECORD_HEADER_BYTES, recordEnd, recordKind, recordPayload } from "./record.ts";
import { POINT_BYTES, type PositionIndex, type Segment } from "./segment.ts";
import {
  decodeUnitHeader,
  UNIT_HEADER_BYTES,
  unitBodyFault,
  unitBytes,
  type UnitHeader,
  UnitKind,
} from "./unit.ts";

/** Where the good units of a segment end, and why. */
export interface ScanEnd {
  /** The sequence number of the last good unit, or of the segment header. */
  readonly sequence: number;
  /** What follows: zeros, the end of the file, a bad header, a seal, or a unit with a bad body. */
  readonly stop: "blank" | "cut" | "bad header" | "seal" | UnitHeader;
  /** What is wrong there, in words. */
  readonly fault: string;
}

/** A unit whose checksums match and which chains to the one before it. */
export interface GoodUnit {
  readonly header: UnitHeader;
  /** The whole unit; valid until the cursor goes on. */
  readonly bytes: Uint8Array;
}

/** A step of a {@linkcode UnitCursor}. */
type CursorStep =
  | { readonly type: "unit"; readonly unit: GoodUnit }
  | { readonly type: "end"; readonly end: ScanEnd }
  /** The window has to be loaded first: call `load`, then `next` again. */
  | { readonly type: "load" };

const HEADER_FAULTS = {
  blank: "a write unit is missing",
  cut: "unexpected end of file",
  "bad header": "the header of a write unit is damaged",
} as const;

const LOAD: CursorStep = { type: "load" };

/** A place in a segment, which is the segment's own end: where its next unit would start. */
export class UnitCursor {
  readonly #segment: Segment;
  readonly #scanner: SegmentScanner;
  #sequence: number;
  #neededBytes = 0;

  /** Starts where `segment` ends as far as it was read; `sequence` is that of what is before. */
  constructor(segment: Segment, scanner: SegmentScanner, sequence = segment.header.sequence) {
    assert(sequence >= 1, () => `the sequence is ${sequence}`);
    this.#segment = segment;
    this.#scanner = scanner;
    this.#sequence = sequence;
  }

  /** The sequence number of the last good unit, or of the segment header. */
  get sequence(): number {
    return this.#sequence;
  }

  /** Looks at what is next; never waits. A good unit stays next until it is taken. */
  next(): CursorStep {
    const segment = this.#segment;
    if (!this.#holds(UNIT_HEADER_BYTES)) return LOAD;
    const header = this.#viewHeader();
    if (typeof header === "string") return this.#stop(header, HEADER_FAULTS[header]);
    if (header.previousChecksum !== segment.lastChecksum || header.sequence <= this.#sequence) {
      const fault =
        `write unit ${header.sequence} is out of sequence after write unit ${this.#sequence}`;
      return this.#stop("bad header", fault);
    }
    const bytes = unitBytes(header);
    if (!this.#holds(bytes)) return LOAD;
    const unit = this.#scanner.view(segment.end, bytes);
    const name = `write unit ${header.sequence}`;
    if (unit.length < bytes) return this.#stop(header, `${name} is truncated`);
    const bodyFault = unitBodyFault(unit, header);
    if (bodyFault !== null) return this.#stop(header, `${name} is damaged: ${bodyFault}`);
    if (header.kind === UnitKind.seal) {
      return { type: "end", end: { sequence: header.sequence, stop: "seal", fault: "" } };
    }
    return { type: "unit", unit: { header, bytes: unit } };
  }

  /** Reads what `next` asked for. */
  load(): Promise<void> {
    assert(this.#neededBytes > 0, "nothing has to be read");
    return this.#scanner.load(this.#segment.end, this.#neededBytes);
  }

  /** Moves the segment's end behind a unit that ends with the entry of `lastIndex`. */
  take(header: UnitHeader, lastIndex: number): void {
    const segment = this.#segment;
    assert(header.position === segment.end, () => `unit at ${header.position}, not ${segment.end}`);
    assert(lastIndex >= header.firstIndex, () => `${lastIndex} is before ${header.firstIndex}`);
    this.#sequence = header.sequence;
    segment.end += unitBytes(header);
    segment.lastChecksum = header.checksum;
    segment.lastIndex = lastIndex;
  }

  #stop(stop: ScanEnd["stop"], fault: string): CursorStep {
    return { type: "end", end: { sequence: this.#sequence, stop, fault } };
  }

  #holds(bytes: number): boolean {
    this.#neededBytes = bytes;
    return this.#scanner.holds(this.#segment.end, bytes);
  }

  /** The header at the end of what was read, or what is there instead. */
  #viewHeader(): UnitHeader | "blank" | "cut" | "bad header" {
    const { end: position, seed } = this.#segment;
    const bytes = this.#scanner.view(position, UNIT_HEADER_BYTES);
    if (bytes.length < UNIT_HEADER_BYTES) return "cut";
    const header = decodeUnitHeader(bytes, 0, { seed, position });
    return header === "bad" ? "bad header" : header;
  }
}

/** What the records found at opening add up to: a LogRecovery in the making. */
export class RecoveredEntries {
  #nextIndex: Index;
  #term: Term;
  #timestampMs: LogTimeMs = 0;
  #firstTimestampMs: LogTimeMs = 0;
  #bytes = 0;
  readonly #termRuns: TermRun[] = [];
  readonly #configurations: { index: Index; payload: Uint8Array }[] = [];

  /** Starts before the entry with `firstIndex`; `term` is that of the entry before, if known. */
  constructor(firstIndex: Index, term: Term = 0) {
    assert(firstIndex >= 1, () => `the first index is ${firstIndex}`);
    this.#nextIndex = firstIndex;
    this.#term = term;
  }

  /** The index that the next entry must have. */
  get nextIndex(): Index {
    return this.#nextIndex;
  }

  /** The term of the last entry, or of the one before the first. */
  get term(): Term {
    return this.#term;
  }

  /** Everything that was found. */
  recovery(tornTailBytes: number): LogRecovery {
    assert(tornTailBytes >= 0, () => `the torn tail has ${tornTailBytes} bytes`);
    const held = { bytes: this.#bytes, firstTimestampMs: this.#firstTimestampMs };
    return {
      ...(held.bytes > 0 && { held }),
      termRuns: this.#termRuns,
      lastTimestampMs: this.#timestampMs,
      configurations: this.#configurations,
      tornTailBytes,
    };
  }

  /**
   * Takes the records of a unit whose checksums match, and points to them in `index`.
   *
   * The checksum of the unit covers every byte, those of the single records are left alone here;
   * readers verify them.
   *
   * @param unit The whole unit; nothing of it is kept.
   * @returns What is wrong with the records, or null.
   */
  addUnit(
    unit: Uint8Array,
    { header, index }: { readonly header: UnitHeader; readonly index: PositionIndex },
  ): string | null {
    const expectedIndex = this.#nextIndex;
    if (header.firstIndex !== expectedIndex) {
      return `the first index is ${header.firstIndex}, expected ${expectedIndex}`;
    }
    const end = UNIT_HEADER_BYTES + header.recordBytes;
    const recordsEnd = header.position + end;
    const unitEnd = header.position + unitBytes(header);
    let offset = UNIT_HEADER_BYTES;
    let nextPoint = offset;
    while (offset < end) {
      if (offset >= nextPoint) {
        const position = header.position + offset;
        index.add({ index: this.#nextIndex, position, recordsEnd, unitEnd });
        nextPoint = offset + POINT_BYTES;
      }
      if (offset + RECORD_HEADER_BYTES > end) return `record ${this.#nextIndex} is truncated`;
      const length = getUint32(unit, offset);
      const next = offset + Math.ceil(length / 8) * 8;
      if (length < RECORD_HEADER_BYTES || next > end) {
        return `record ${this.#nextIndex} has the invalid length ${length}`;
      }
      const fault = this.addRecord(unit, offset);
      if (fault !== null) return fault;
      offset = next;
    }
    const count = this.#nextIndex - expectedIndex;
    return count === header.recordCount
      ? null
      : `it contains ${count}, expected ${header.recordCount}`;
  }

  /** Takes the record at `offset`; says what is wrong with its header, or null. */
  addRecord(bytes: Uint8Array, offset: number): string | null {
    const index = getUint64(bytes, offset + 8);
    const term = getUint64(bytes, offset + 16);
    const timestampMs = getUint64(bytes, offset + 24);
    const kind = recordKind(bytes, offset);
    if (index !== this.#nextIndex) {
      return `a record has index ${index}, expected ${this.#nextIndex}`;
    }
    if (term < this.#term || term < 1 || term > INTEGER_MAX) {
      return `record ${index} has the invalid term ${term} after term ${this.#term}`;
    }
    if (timestampMs > INTEGER_MAX) {
      return `record ${index} has the invalid timestamp ${timestampMs}`;
    }
    if (kind < EntryKind.noop || kind > EntryKind.tick) {
      return `record ${index} has the invalid kind ${kind}`;
    }
    if (term > this.#term) {
      this.#term = term;
      this.#termRuns.push({ term, firstIndex: index });
    }
    if (kind === EntryKind.configuration) {
      this.#configurations.push({ index, payload: recordPayload(bytes, offset).slice() });
    }
    if (this.#bytes === 0) this.#firstTimestampMs = timestampMs;
    this.#bytes += recordEnd(bytes, offset) - offset;
    this.#timestampMs = timestampMs;
    this.#nextIndex = index + 1;
    return null;
  }
}

/** How much is read at once unless more is asked for. */
export const WINDOW_BYTES = 1024 * 1024;

/**
 * Reads a segment from one end to the other through one buffer, so that memory stays bounded
 * however large the log is.
 */
export class SegmentScanner {
  readonly #file: File;
  #end: number;
  #buffer: Uint8Array;
  /** Where in the file the buffer starts, and how much of it is filled. */
  #start = 0;
  #filled = 0;

  /**
   * Creates a window into `file`, which ends at `end`.
   *
   * @param options.windowBytes How much to read at once.
   * @param options.buffer What to read into, of so many bytes at least; a new one unless given.
   */
  constructor(
    file: File,
    options: {
      readonly end: number;
      readonly windowBytes?: number;
      readonly buffer?: Uint8Array;
    },
  ) {
    const { end, windowBytes = WINDOW_BYTES, buffer } = options;
    this.#file = file;
    this.#end = end;
    const bytes = Math.min(windowBytes, Math.max(end, 1));
    assert((buffer?.length ?? bytes) >= bytes, () => `the buffer has ${buffer?.length} bytes`);
    this.#buffer = buffer?.subarray(0, bytes) ?? new Uint8Array(bytes);
  }

  /** Where the file ends. */
  get end(): number {
    return this.#end;
  }

  /**
   * Whether `view` would show these bytes, as far as the file has them. A caller that asks before
   * it waits runs through a whole window without giving the loop away.
   */
  holds(position: number, bytes: number): boolean {
    const wanted = Math.max(0, Math.min(bytes, this.#end - position));
    const offset = position - this.#start;
    return offset >= 0 && offset + wanted <= this.#filled;
  }

  /** Reads so that the window starts at `position` and has at least `bytes`, or the file ends. */
  async load(position: number, bytes: number): Promise<void> {
    assert(position >= 0, () => `the position is ${position}`);
    assert(!this.holds(position, bytes), () => `the bytes at ${position} were read already`);
    const rest = Math.max(0, this.#end - position);
    const wanted = Math.min(bytes, rest);
    if (this.#buffer.length < wanted) this.#buffer = new Uint8Array(wanted);
    this.#filled = 0;
    this.#start = position;
    const window = this.#buffer.subarray(0, rest);
    this.#filled = await this.#file.read(window, position);
    assert(this.#filled <= window.length, () => `read ${this.#filled} bytes into ${window.length}`);
    // Fewer only at the end: the file was cut since it was measured.
    if (this.#filled < window.length) this.#end = Math.min(this.#end, position + this.#filled);
  }

  /** Forgets what was read, so that the next look shows what is there then. */
  forget(): void {
    this.#start = 0;
    this.#filled = 0;
  }

  /** The bytes at `position`, or fewer where the file ends; valid until the next `load`. */
  view(position: number, bytes: number): Uint8Array {
    const offset = position - this.#start;
    assert(offset >= 0, () => `the window starts at ${this.#start}, behind ${position}`);
    return this.#buffer.subarray(offset, Math.max(offset, Math.min(offset + bytes, this.#filled)));
  }
}
