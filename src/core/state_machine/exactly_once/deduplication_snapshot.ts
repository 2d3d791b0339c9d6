/**
 * The snapshot format of the deduplication cache. The first record holds the counters:
 *
 * ```
 * nowMs | floorMs | carriesSaved | number of results
 * ```
 *
 * One record per result follows, oldest first. Indexes and terms are stored as deltas from the
 * previous record, because most deltas are small:
 *
 * ```
 * flags      1: the result was too large to cache; 2: negative index delta; 4: negative term delta;
 *            8: the record has a command digest (cluster format 2 and later)
 * index      absolute value of the delta
 * term       absolute value of the delta
 * sinceMs    0 if the id contains a timestamp
 * length     size of the result in bytes
 * id, digest (4 bytes, little endian), result
 * ```
 *
 * Clients that only support format 1 skip these frames when they export the keys from a snapshot.
 * To keep those clients working, digests are marked by a flag and not by a new frame version. For
 * the same reason, the state machine's extra snapshot data (see `takeSnapshotInParts` in
 * hooked_state_machine.ts) is stored unchanged in these frames, after the last result.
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

export const ANSWERS_FORMAT: SnapshotFormat = { name: "deduplication cache", kind: 1, version: 1 };

const FLAG_FORGOTTEN = 1;
const FLAG_INDEX_FALLS = 2;
const FLAG_TERM_FALLS = 4;
const FLAG_DIGEST = 8;
const FLAGS_MAX = 15;
const DIGEST_BYTES = 4;

/**
 * Equal caches give identical bytes. The view is released when the iteration ends. `apart` is extra
 * state machine data to write after the results.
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
      // Avoid a subarray per result, because there are hundreds of thousands.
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
 * Reads `source` up to the end of the cache's frames. `apart` receives the extra data after the
 * results, in chunks that it may keep.
 *
 * @throws {BadDataError} If the bytes are not a valid cache, or exceed `limits`.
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

class Restorer {
  readonly #table: Deduplication;
  readonly #reader = new SnapshotRecordReader(ANSWERS_FORMAT);
  /** The expected number of results, or -1 before the header. */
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
