/**
 * Reads a log from start to end, one write unit at a time, possibly while a node is writing to it.
 * It uses the same checks as recovery, but reports each problem and continues at the next valid
 * unit or segment.
 *
 * An invalid unit at the end of the last segment may be a write in progress, so it is read again. A
 * node starts a unit only after the previous unit is complete. If a later unit exists and the
 * second read is still invalid, the unit is therefore corrupt.
 *
 * An incomplete unit at the very end is either a write in progress or the result of a crash. The
 * caller distinguishes the two by checking if a node is running.
 */
import { DAMAGED_DIRECTORY_FIX } from "../../core/storage/storage_advice.ts";
import { assert } from "../../base/assert.ts";
import { BadDataError } from "../../base/errors.ts";
import { sleep } from "../../base/runtime/next_turn.ts";
import { type File, FileError } from "../../base/runtime/runtime.ts";
import type { Index, Term } from "../../base/types.ts";
import type { EntryHeader } from "../../core/storage/log/log.ts";
import {
  recordEnd,
  recordFault,
  recordHeader,
  recordPayload,
} from "../../core/storage/log/record.ts";
import { Segment } from "../../core/storage/log/segment.ts";
import {
  classifySegmentEnd,
  scanSegmentTail,
  type SegmentEndVerdict,
  successorFault,
} from "../../core/storage/log/segment_verdict.ts";
import { UNIT_HEADER_BYTES, unitBytes, type WriteUnitHeader } from "../../core/storage/log/unit.ts";
import {
  RecoveredEntries,
  type SegmentScanEnd,
  SegmentScanner,
  type VerifiedWriteUnit,
  WriteUnitCursor,
} from "../../core/storage/log/unit_cursor.ts";
import type { LogView, ViewedSegment } from "./log_view.ts";
import type { Problem, ProblemKind } from "../../core/storage/problem.ts";

/** How often an invalid tail is read again. */
const REREADS = 3;
const REREAD_PAUSE_MS = 10;

export interface LogTail {
  /**
   * - `clean`: no data follows.
   * - `torn`: an incomplete write that was never acknowledged, or a write in progress.
   * - `damaged`: corrupt data that may have been acknowledged, with no valid unit after it.
   * - `missing`: the log continued in a segment that is missing.
   */
  readonly state: "clean" | "torn" | "damaged" | "missing";
  /** The name of the last segment, or "" if there is none. Its valid units end at `offset`. */
  readonly segment: string;
  readonly offset: number;
  /** The number of bytes from `offset` to the end of the non-zero data. */
  readonly bytes: number;
  /** The last entry in a damaged tail, if it is known. */
  readonly lastIndex: Index | null;
  readonly fault: string;
}

const EMPTY_TAIL: LogTail = {
  state: "clean",
  segment: "",
  offset: 0,
  bytes: 0,
  lastIndex: null,
  fault: "",
};

/** Events are in log order, and `end` is always the last. */
export type LogEvent =
  | { readonly type: "segment"; readonly segment: ViewedSegment }
  /** The bytes of the unit are valid only until the next event is requested. */
  | { readonly type: "unit"; readonly segment: ViewedSegment; readonly unit: VerifiedWriteUnit }
  | { readonly type: "problem"; readonly problem: Problem }
  | {
    readonly type: "segmentEnd";
    readonly segment: ViewedSegment;
    readonly usedBytes: number;
    readonly isSealed: boolean;
  }
  /** The running node removed this segment after the view was opened. */
  | { readonly type: "compacted"; readonly segment: ViewedSegment }
  | { readonly type: "end"; readonly tail: LogTail };

/**
 * Scans the log's files in order, and yields an event for each segment, write unit and problem.
 *
 * @param from Start at the segment that contains this index.
 * @param isOffline True if no node is writing to the log, so an invalid tail is read only once.
 * @throws {StorageError} If the node rewrote a segment before it was read.
 */
export async function* walkLog(
  view: LogView,
  from: Index = 0,
  isOffline = false,
): AsyncGenerator<LogEvent, void> {
  const { segments, bad } = view;
  const after = segments.findLastIndex(({ firstIndex }) => firstIndex <= from);
  const start = Math.max(0, after);
  let term: Term = 0;
  let tail: LogTail = EMPTY_TAIL;
  let reported = 0;
  for (const [at, segment] of segments.entries()) {
    for (; reported < bad.length; reported += 1) {
      const { firstIndex, problem } = bad[reported]!;
      if (firstIndex > segment.firstIndex) break;
      if (firstIndex >= from || at >= start) yield { type: "problem", problem };
    }
    if (at < start) continue;
    const file = await view.openSegment(segment);
    if (file === null) {
      yield { type: "compacted", segment };
      continue;
    }
    // `next` cannot be checked against this segment if a bad segment lies in between.
    const next = segments[at + 1] ?? null;
    const isAdjacent = next !== null &&
      !bad.some(({ firstIndex }) =>
        firstIndex > segment.firstIndex && firstIndex < next.firstIndex
      );
    const walk = new SegmentWalk(view, { segment, file, next, isAdjacent, isOffline, term });
    try {
      yield* walk.events();
    } finally {
      await view.closeSegment(segment, file);
    }
    term = walk.term;
    tail = walk.tail;
  }
  for (const { problem } of bad.slice(reported)) yield { type: "problem", problem };
  yield { type: "end", tail };
}

interface SegmentWalkOptions {
  readonly segment: ViewedSegment;
  readonly file: File;
  readonly next: ViewedSegment | null;
  /** True if `next` must directly continue this segment. */
  readonly isAdjacent: boolean;
  readonly isOffline: boolean;
  /** The term of the last entry before this segment. */
  readonly term: Term;
}

class SegmentWalk {
  readonly #view: LogView;
  readonly #options: SegmentWalkOptions;
  readonly #segment: Segment;
  readonly #scanner: SegmentScanner;
  #cursor: WriteUnitCursor;
  #entries: RecoveredEntries;
  #tail: LogTail | null = null;

  constructor(view: LogView, options: SegmentWalkOptions) {
    const { segment, file, term } = options;
    this.#view = view;
    this.#options = options;
    this.#segment = new Segment(file, segment.header);
    const end = Math.min(segment.fileBytes, segment.header.segmentBytes);
    this.#scanner = new SegmentScanner(file, { end });
    this.#cursor = new WriteUnitCursor(this.#segment, this.#scanner);
    this.#entries = new RecoveredEntries(segment.firstIndex, term);
  }

  get term(): Term {
    return this.#entries.term;
  }

  /** Meaningful only for the last segment. */
  get tail(): LogTail {
    return this.#tail ?? this.#buildLogTail("clean", { bytes: 0, fault: "" });
  }

  async *events(): AsyncGenerator<LogEvent, void> {
    const { segment } = this.#options;
    yield { type: "segment", segment };
    let isSealed = false;
    try {
      for (let hasMore = true; hasMore;) {
        const end = yield* this.#readValidUnits();
        isSealed = end.stopReason === "seal";
        hasMore = yield* this.#options.next === null
          ? this.#checkLastSegmentEnd(end)
          : this.#checkInnerSegmentEnd(end);
      }
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      const { code, message } = error;
      yield this.#problemEvent("unreadable", message, { code });
    }
    yield { type: "segmentEnd", segment, usedBytes: this.#segment.end, isSealed };
  }

  async *#readValidUnits(): AsyncGenerator<LogEvent, SegmentScanEnd> {
    const { segment } = this.#options;
    for (;;) {
      const step = this.#cursor.peek();
      if (step.type === "end") return step.end;
      if (step.type === "load") {
        await this.#cursor.load();
        continue;
      }
      const { unit } = step;
      const { header, bytes } = unit;
      const fault = this.#entries.addUnit(bytes, { header, index: this.#segment.positionIndex });
      if (fault === null) {
        yield { type: "unit", segment, unit };
        this.#cursor.advancePast(header, this.#entries.nextIndex - 1);
      } else {
        yield this.#problemEvent(
          "bad_entries",
          `write unit ${header.sequence} was written incorrectly: ${fault}`,
        );
        this.#skipUnit(header);
      }
    }
  }

  /** Returns true if reading can continue in this segment, which has a successor. */
  async *#checkInnerSegmentEnd(end: SegmentScanEnd): AsyncGenerator<LogEvent, boolean> {
    const { next, isAdjacent } = this.#options;
    assert(next !== null, "there is no next segment");
    const found = isAdjacent ? successorFault(this.#segment, next, end) : null;
    if (found === null) return false;
    if (found.isMissing) {
      const lastIndex = next.firstIndex - 1;
      const range = lastIndex >= this.#nextIndex ? { lastIndex } : {};
      yield this.#problemEvent("missing_segment", found.fault, range);
      return false;
    }
    const { laterUnit } = await scanSegmentTail(this.#segment, end, this.#scanner);
    yield* this.#reportCorruption(end, found.fault, (laterUnit ?? next).firstIndex - 1);
    return this.#skipDamage(end.stopReason, laterUnit);
  }

  /** Returns true if reading can continue in this segment, which is the last. */
  async *#checkLastSegmentEnd(end: SegmentScanEnd): AsyncGenerator<LogEvent, boolean> {
    let verdict: SegmentEndVerdict = await classifySegmentEnd(this.#segment, end, this.#scanner);
    const reads = this.#options.isOffline ? 0 : REREADS;
    for (let read = 1; read <= reads && verdict.state !== "clean"; read += 1) {
      if (read > 1) await sleep(this.#view.runtime.clock, REREAD_PAUSE_MS);
      const again = await this.#rereadTail();
      if (again === null) return true;
      end = again;
      verdict = await classifySegmentEnd(this.#segment, end, this.#scanner);
    }
    if (verdict.state === "clean") return false;
    if (verdict.state === "torn") {
      const bytes = verdict.end - this.#segment.end;
      this.#tail = this.#buildLogTail("torn", { bytes, fault: end.fault });
      return false;
    }
    const { fault } = verdict;
    if (verdict.state === "missing segment") {
      if (await this.#view.hasAdvanced(this.#options.segment, this.#nextIndex)) return false;
      yield this.#problemEvent("missing_segment", fault);
      this.#tail = this.#buildLogTail("missing", { bytes: 0, fault });
      return false;
    }
    const { laterUnit } = verdict;
    yield* this.#reportCorruption(end, fault, laterUnit === null ? null : laterUnit.firstIndex - 1);
    if (laterUnit !== null) return this.#skipDamage(end.stopReason, laterUnit);
    const rest = await scanSegmentTail(this.#segment, end, this.#scanner);
    const { stopReason } = end;
    const last = typeof stopReason === "object"
      ? stopReason.firstIndex + stopReason.recordCount - 1
      : null;
    this.#tail = this.#buildLogTail("damaged", {
      bytes: rest.end - this.#segment.end,
      fault,
      lastIndex: last !== null && last >= this.#nextIndex ? last : null,
    });
    return false;
  }

  /** Reports the corruption after the valid units. `lastIndex` is the last affected entry. */
  async *#reportCorruption(
    { stopReason }: SegmentScanEnd,
    fault: string,
    lastIndex: Index | null,
  ): AsyncGenerator<LogEvent, void> {
    if (typeof stopReason !== "object") {
      const range = lastIndex !== null && lastIndex >= this.#nextIndex ? { lastIndex } : {};
      yield this.#problemEvent("bad_unit_header", fault, range);
      return;
    }
    const { name, end: offset } = this.#segment;
    const bytes = unitBytes(stopReason);
    if (!this.#scanner.isBuffered(offset, bytes)) await this.#scanner.load(offset, bytes);
    const unit = this.#scanner.view(offset, bytes);
    for (const problem of unitProblems(unit, stopReason, name, fault)) {
      yield { type: "problem", problem };
    }
  }

  /** Returns false if no unit follows the corrupt data in this segment. */
  #skipDamage(stop: SegmentScanEnd["stopReason"], laterUnit: WriteUnitHeader | null): boolean {
    if (typeof stop === "object" && this.#segment.end + unitBytes(stop) <= this.#scanner.end) {
      this.#skipUnit(stop);
      return true;
    }
    if (laterUnit === null || laterUnit.firstIndex < this.#nextIndex) return false;
    this.#segment.end = laterUnit.position;
    this.#segment.lastChecksum = laterUnit.previousChecksum;
    this.#resumeAt(laterUnit.firstIndex, laterUnit.sequence - 1);
    return true;
  }

  #skipUnit(header: WriteUnitHeader): void {
    const lastIndex = Math.max(this.#nextIndex, header.firstIndex + header.recordCount) - 1;
    this.#segment.end += unitBytes(header);
    this.#segment.lastChecksum = header.checksum;
    this.#resumeAt(lastIndex + 1, header.sequence);
  }

  #resumeAt(index: Index, sequence: number): void {
    this.#segment.lastIndex = index - 1;
    this.#entries = new RecoveredEntries(index, this.#entries.term);
    this.#cursor = new WriteUnitCursor(this.#segment, this.#scanner, sequence);
  }

  /** Returns null if a valid unit has appeared at the end of the segment. */
  async #rereadTail(): Promise<SegmentScanEnd | null> {
    this.#scanner.invalidate();
    for (;;) {
      const step = this.#cursor.peek();
      if (step.type === "unit") return null;
      if (step.type === "end") return step.end;
      await this.#cursor.load();
    }
  }

  get #nextIndex(): Index {
    return this.#segment.lastIndex + 1;
  }

  #problemEvent(kind: ProblemKind, message: string, more: Partial<Problem> = {}): LogEvent {
    const { name: segment, end: offset } = this.#segment;
    const problem = { segment, offset, index: this.#nextIndex, kind, message, ...more };
    return { type: "problem", problem };
  }

  #buildLogTail(
    state: LogTail["state"],
    rest: Pick<LogTail, "bytes" | "fault"> & Partial<Pick<LogTail, "lastIndex">>,
  ): LogTail {
    const { name: segment, end: offset } = this.#segment;
    return { state, segment, offset, lastIndex: null, ...rest };
  }
}

/** For a unit with a valid header and an invalid body. The end of the file may cut `unit` short. */
function unitProblems(
  unit: Uint8Array,
  header: WriteUnitHeader,
  segment: string,
  fault: string,
): Problem[] {
  const { position: offset, firstIndex: index, recordCount } = header;
  const base = { segment, offset, index, lastIndex: index + recordCount - 1, message: fault };
  if (unit.length < unitBytes(header)) return [{ ...base, kind: "cut_unit" }];
  const problems = [...badRecords(unit, header, segment)];
  return problems.length > 0 ? problems : [{ ...base, kind: "bad_unit" }];
}

/** Stops if the length of a corrupt record does not lead to a valid next record. */
function* badRecords(
  unit: Uint8Array,
  header: WriteUnitHeader,
  segment: string,
): Generator<Problem> {
  const records = unit.subarray(0, UNIT_HEADER_BYTES + header.recordBytes);
  const lastIndex = header.firstIndex + header.recordCount - 1;
  let index = header.firstIndex;
  for (let offset = UNIT_HEADER_BYTES; offset < records.length; index += 1) {
    const fault = recordFaultAt(records, offset, index);
    const next = recordEnd(records, offset);
    if (fault === null) {
      offset = next;
      continue;
    }
    const leads = next > offset &&
      (index === lastIndex
        ? next === records.length
        : next < records.length && recordFaultAt(records, next, index + 1) === null);
    const last = leads || index === lastIndex ? {} : { lastIndex };
    yield {
      segment,
      offset: header.position + offset,
      index,
      ...last,
      kind: "bad_record",
      message: `the record of entry ${index} is damaged: ${fault}`,
    };
    if (!leads) return;
    offset = next;
  }
}

function recordFaultAt(records: Uint8Array, offset: number, index: Index): string | null {
  const fault = recordFault(records, offset);
  if (fault !== null) return fault;
  const found = recordHeader(records, offset).index;
  return found === index ? null : `its index is ${found}`;
}

export interface StoredEntry extends EntryHeader {
  /** A view into the read buffer, valid until the next unit is read. */
  readonly payload: Uint8Array;
  readonly segment: string;
  readonly offset: number;
}

export function* entriesInUnit(
  segment: string,
  { header, bytes }: VerifiedWriteUnit,
): Generator<StoredEntry> {
  const end = UNIT_HEADER_BYTES + header.recordBytes;
  for (let offset = UNIT_HEADER_BYTES; offset < end; offset = recordEnd(bytes, offset)) {
    yield {
      ...recordHeader(bytes, offset),
      payload: recordPayload(bytes, offset),
      segment,
      offset: header.position + offset,
    };
  }
}

/** Yields the invalid records of a unit with a correct checksum. They were written incorrectly. */
export function* findInvalidRecords(
  segment: string,
  { header, bytes }: VerifiedWriteUnit,
): Generator<Problem> {
  const end = UNIT_HEADER_BYTES + header.recordBytes;
  let index = header.firstIndex;
  for (let offset = UNIT_HEADER_BYTES; offset < end; offset = recordEnd(bytes, offset)) {
    const fault = recordFault(bytes, offset);
    if (fault !== null) {
      const message = `the record of entry ${index} was written incorrectly: ${fault}`;
      yield { segment, offset: header.position + offset, index, kind: "bad_record", message };
    }
    index += 1;
  }
}

/**
 * Yields the entries from `from` to `to`. Skips entries that the node compacts during the read.
 *
 * @throws {BadDataError} On reaching corrupt data. A torn tail does not count as corruption.
 */
export async function* readEntries(
  view: LogView,
  { from, to }: { readonly from: Index; readonly to: Index },
): AsyncGenerator<StoredEntry, void> {
  for await (const event of walkLog(view, from)) {
    if (event.type === "problem") throw problemError(event.problem);
    if (event.type === "segment" && event.segment.firstIndex > to) return;
    if (event.type !== "unit") continue;
    for (const entry of entriesInUnit(event.segment.name, event.unit)) {
      if (entry.index > to) return;
      if (entry.index >= from) yield entry;
      if (entry.index === to) return;
    }
  }
}

function problemError({ segment, offset, index, message }: Problem): BadDataError {
  const from = index === undefined ? "" : `, starting at index ${index}`;
  return new BadDataError(
    `"${segment}" is damaged at offset ${offset}${from}: ${message}`,
    DAMAGED_DIRECTORY_FIX,
  );
}
