/**
 * The table of answers in snapshots. The first record has the counters:
 *
 * ```
 * nowMs | floorMs | carriesSaved | count of answers
 * ```
 *
 * Then follows a record for each answer, oldest first. Indexes and terms are differences to those
 * of the answer before, as most are small:
 *
 * ```
 * flags      1: the answer was too large to be kept; 2: the index falls; 4: the term falls;
 *            8: there is a digest of the command, from format 2 of the cluster on
 * index      difference
 * term       difference
 * sinceMs    0 for an id that carries its time
 * length     bytes of the answer
 * id, digest (4 bytes, little endian), answer
 * ```
 *
 * The digests are a flag and no version of the frames: clients of the first format, which skip
 * these frames on the way to the keys, go on reading exports. For them, too, what a machine wants
 * written apart (hooked_state_machine.ts) lies here, behind the answers, as it comes.
 *
 * @module
 */
import { getUint32, putUint32 } from "../../../base/bytes.ts";
import { counted } from "../../../base/counted.ts";
import { INTEGER_MAX, type LogTimeMs } from "../../../base/types.ts";
import type { ByteSource } from "../byte_source.ts";
import {
  badSnapshot,
  readSnapshotFrames,
  type SnapshotChunks,
  type SnapshotFormat,
  SnapshotFrameMemory,
  SnapshotFrameWriter,
  SnapshotRecordReader,
  withEnd,
} from "../snapshot_frames.ts";
import { COMMAND_ID_BYTES, requestIssueTimeMs } from "./command_id.ts";
import {
  CARRIES_PER_COMMAND,
  CARRIES_SAVED_MAX,
  Deduplication,
  type DeduplicationLimits,
  type DeduplicationView,
} from "./deduplication.ts";

/** The format of the frames that hold it. */
export const ANSWERS_FORMAT: SnapshotFormat = { name: "deduplication cache", kind: 1, version: 1 };

const FLAG_FORGOTTEN = 1;
const FLAG_INDEX_FALLS = 2;
const FLAG_TERM_FALLS = 4;
const FLAG_DIGEST = 8;
const FLAGS_MAX = 15;
const DIGEST_BYTES = 4;

/**
 * The chunks of a snapshot of the table. Equal tables give equal bytes. The view is released at the
 * end, also where it is an early one.
 *
 * @param apart What is written behind the table, if anything is.
 */
export function encodeDeduplication(
  view: DeduplicationView,
  apart: Iterator<Uint8Array, void> | null = null,
  memory: SnapshotFrameMemory = new SnapshotFrameMemory(),
): SnapshotChunks {
  return withEnd(encodeFrames(view, apart, memory), () => {
    view.queue.release();
    apart?.return?.();
  });
}

function* encodeFrames(
  view: DeduplicationView,
  apart: Iterator<Uint8Array, void> | null,
  memory: SnapshotFrameMemory,
): Generator<Uint8Array, void> {
  const writer = new SnapshotFrameWriter(ANSWERS_FORMAT, memory);
  const digestBytes = new Uint8Array(DIGEST_BYTES);
  writer.putInteger(view.nowMs);
  writer.putInteger(view.floorMs);
  writer.putInteger(view.carriesSaved);
  writer.putInteger(view.queue.count);
  let index = 0;
  let term = 0;
  for (const [number, page] of view.queue.pages.entries()) {
    const count = view.queue.pageCounts[number]!;
    for (let place = number === 0 ? view.queue.firstPlace : 0; place < count; place += 1) {
      const indexStep = page.index(place) - index;
      const termStep = page.term(place) - term;
      // Not a view of the answer: a snapshot has hundreds of thousands.
      const answerBytes = page.answerBytes(place);
      const digest = page.digest(place);
      writer.putInteger(
        (page.isForgotten(place) ? FLAG_FORGOTTEN : 0) |
          (indexStep < 0 ? FLAG_INDEX_FALLS : 0) | (termStep < 0 ? FLAG_TERM_FALLS : 0) |
          (digest === 0 ? 0 : FLAG_DIGEST),
      );
      writer.putInteger(Math.abs(indexStep));
      writer.putInteger(Math.abs(termStep));
      const idStart = page.idStart(place);
      writer.putInteger(requestIssueTimeMs(page.bytes, idStart) === 0 ? page.sinceMs(place) : 0);
      writer.putInteger(answerBytes);
      writer.putPart(page.bytes, idStart, idStart + COMMAND_ID_BYTES);
      if (digest !== 0) {
        putUint32(digestBytes, 0, digest);
        writer.putBytes(digestBytes);
      }
      const start = page.answerStart(place);
      writer.putPart(page.answerSource(place), start, start + answerBytes);
      index += indexStep;
      term += termStep;
      for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) yield frame;
    }
  }
  for (let next = apart?.next(); next && next.done !== true; next = apart!.next()) {
    writer.putBytes(next.value);
    memory.giveBack(next.value);
    for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) yield frame;
  }
  writer.finish();
  for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) yield frame;
}

/**
 * Reads a table from a snapshot, up to the last of its own frames.
 *
 * @param apart Gets what is behind the table, in pieces that are its own.
 * @throws {BadDataError} If the bytes are not a table within these limits.
 */
export async function restoreDeduplication(
  source: ByteSource,
  limits: DeduplicationLimits,
  apart: (bytes: Uint8Array) => void = () => {},
): Promise<Deduplication> {
  const restorer = new Restorer(limits, apart);
  for await (const body of readSnapshotFrames(source, ANSWERS_FORMAT)) restorer.push(body);
  return restorer.finish();
}

/** Builds a table record by record. */
class Restorer {
  readonly #table: Deduplication;
  readonly #reader = new SnapshotRecordReader(ANSWERS_FORMAT);
  /** How many answers there will be; -1 until the first record came. */
  #count = -1;
  #index = 0;
  #term = 0;
  #nowMs: LogTimeMs = 0;

  readonly #apart: (bytes: Uint8Array) => void;

  constructor(limits: DeduplicationLimits, apart: (bytes: Uint8Array) => void) {
    this.#table = new Deduplication(limits);
    this.#apart = apart;
  }

  push(body: Uint8Array): void {
    this.#reader.push(body);
    if (this.#count < 0 && !this.#readCounters()) return;
    while (this.#table.count < this.#count && this.#readAnswer());
    if (this.#table.count < this.#count || this.#reader.isEmpty) return;
    this.#apart(this.#reader.takeRest().slice());
  }

  finish(): Deduplication {
    if (this.#table.count !== this.#count || !this.#reader.isEmpty) {
      throw damaged(
        `it ends after ${counted(this.#table.count, "answer")}, expected ` +
          `${Math.max(0, this.#count)}`,
      );
    }
    return this.#table;
  }

  #readCounters(): boolean {
    const integers = this.#reader.peekIntegers(4);
    if (integers === null) return false;
    const [nowMs = 0, floorMs = 0, carriesSaved = 0, count = 0] = integers;
    const { idsMax, windowMs } = this.#table.limits;
    if (count > idsMax) {
      throw damaged(`it has ${count} results, expected at most ${idsMax}`);
    }
    if (carriesSaved >= CARRIES_SAVED_MAX + CARRIES_PER_COMMAND) {
      throw damaged(`it has ${carriesSaved} carry records, expected at most ${CARRIES_SAVED_MAX}`);
    }
    if (floorMs > nowMs + windowMs) {
      throw damaged(`its expiry threshold ${floorMs} is later than its log time ${nowMs}`);
    }
    this.#reader.takeBytes(0);
    this.#table.restoreCounters({ nowMs, floorMs, carriesSaved });
    this.#nowMs = nowMs;
    this.#count = count;
    return true;
  }

  #readAnswer(): boolean {
    const integers = this.#reader.peekIntegers(5);
    if (integers === null) return false;
    const [flags = 0, indexStep = 0, termStep = 0, since = 0, length = 0] = integers;
    const { answerKeptBytesMax } = this.#table.limits;
    if (length > answerKeptBytesMax) {
      throw damaged(`a result has ${length} bytes, expected at most ${answerKeptBytesMax}`);
    }
    const resultStart = COMMAND_ID_BYTES + (flags & FLAG_DIGEST ? DIGEST_BYTES : 0);
    const bytes = this.#reader.takeBytes(resultStart + length);
    if (bytes === null) return false;
    const index = this.#index + (flags & FLAG_INDEX_FALLS ? -indexStep : indexStep);
    const term = this.#term + (flags & FLAG_TERM_FALLS ? -termStep : termStep);
    const sinceMs = requestIssueTimeMs(bytes) || since;
    if (!isPosition(index) || !isPosition(term) || flags > FLAGS_MAX || since > this.#nowMs) {
      throw damaged(`result ${this.#table.count} has a field out of range`);
    }
    const result = flags & FLAG_FORGOTTEN ? null : bytes.subarray(resultStart);
    const digest = flags & FLAG_DIGEST ? getUint32(bytes, COMMAND_ID_BYTES) | 0 : 0;
    this.#table.restoreAnswer(bytes, { index, term, sinceMs, result, digest });
    this.#index = index;
    this.#term = term;
    return true;
  }
}

function isPosition(value: number): boolean {
  return value >= 1 && value <= INTEGER_MAX;
}

function damaged(fault: string): Error {
  return badSnapshot(ANSWERS_FORMAT, fault);
}
