/**
 * The snapshot format of the session table. The first record is a header:
 *
 * ```
 * nowMs | number of sessions
 * ```
 *
 * One record per session follows, in ascending order of session number. Each session record is
 * followed by one record per cached result:
 *
 * ```
 * number | term | timeoutMs | deadlineMs | lowestUnanswered | number of results
 * nonce (8 bytes)
 *
 * sequence − lowestUnanswered | index − number | term | 1 + length, or 0 if too large to cache
 * digest (4 bytes, little endian), result
 * ```
 *
 * Results have a digest from cluster format 9 on. `HAS_DIGEST` is then added to the first integer.
 * The frame version is unchanged, because older clients skip these frames to export the keys.
 *
 * @module
 */
import { getUint32 } from "../../../base/bytes.ts";
import { SESSION_TIMEOUT_MS_MAX } from "../../../base/limits.ts";
import { INTEGER_MAX } from "../../../base/types.ts";
import type { ByteSource } from "../byte_source.ts";
import { toByteString } from "../../../base/text/byte_string.ts";
import {
  badSnapshotError,
  readSnapshotFrames,
  type SnapshotFormat,
  SnapshotFrameWriter,
  SnapshotRecordReader,
} from "../snapshot_frames.ts";
import { SESSION_NONCE_BYTES, SESSION_SEQUENCE_MAX } from "../../../wire/messages/command_id.ts";
import {
  type SessionLimits,
  SessionTable,
  type SessionTableView,
  type SessionView,
} from "./session_table.ts";

export const SESSIONS_FORMAT: SnapshotFormat = { name: "client sessions", kind: 3, version: 1 };

/** Larger than any limit on the results of a session. */
const HAS_DIGEST = 2 ** 20;
const DIGEST_BYTES = 4;

/** Equal tables give identical bytes. */
export function* encodeSessions(view: SessionTableView): Generator<Uint8Array, void> {
  const writer = new SnapshotFrameWriter(SESSIONS_FORMAT);
  writer.putIntegers(view.nowMs, view.sessions.length);
  for (const session of view.sessions) {
    putSession(writer, session);
    for (const [sequence, { index, term, result, digest }] of session.results) {
      writer.putInteger(sequence - session.lowestUnanswered + (digest === 0 ? 0 : HAS_DIGEST));
      writer.putInteger(index - session.number);
      writer.putInteger(term);
      writer.putInteger(result === null ? 0 : 1 + result.length);
      if (digest !== 0) writer.putWord(digest);
      if (result !== null) writer.putBytes(result);
      for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) yield frame;
    }
    for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) yield frame;
  }
  writer.finish();
  for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) yield frame;
}

function putSession(writer: SnapshotFrameWriter, session: SessionView): void {
  const { number, term, timeoutMs, deadlineMs, lowestUnanswered, results } = session;
  writer.putIntegers(number, term, timeoutMs, deadlineMs, lowestUnanswered, results.length);
  writer.putByteString(session.nonce);
}

/**
 * Restores the session table from a snapshot. Reads `source` up to the end of the table's frames.
 *
 * @throws {BadDataError} If the bytes are not a valid table, or exceed `limits`.
 */
export async function restoreSessions(
  source: ByteSource,
  limits: SessionLimits,
): Promise<SessionTable> {
  const restorer = new SessionTableRestorer(limits);
  for await (const body of readSnapshotFrames(source, SESSIONS_FORMAT)) restorer.push(body);
  return restorer.finish();
}

class SessionTableRestorer {
  readonly #table: SessionTable;
  readonly #reader = new SnapshotRecordReader(SESSIONS_FORMAT);
  /** The expected number of sessions, or -1 before the header. */
  #expectedSessionCount = -1;
  #nowMs = 0;
  /** These three fields describe the session that is being read. */
  #sessionNumber = 0;
  #lowestUnanswered = 0;
  #resultsLeft = 0;

  constructor(limits: SessionLimits) {
    this.#table = new SessionTable(limits);
  }

  push(body: Uint8Array): void {
    this.#reader.push(body);
    if (this.#expectedSessionCount < 0 && !this.#readHeader()) return;
    for (;;) {
      if (this.#resultsLeft > 0) {
        if (!this.#readResult()) return;
      } else if (this.#table.count === this.#expectedSessionCount || !this.#readSession()) return;
    }
  }

  finish(): SessionTable {
    const isComplete = this.#table.count === this.#expectedSessionCount && this.#resultsLeft === 0;
    if (!isComplete || !this.#reader.isEmpty) {
      const expectedCount = Math.max(0, this.#expectedSessionCount);
      throw corruptSnapshotError(
        `it ends after ${this.#table.count} sessions, expected ${expectedCount}`,
      );
    }
    return this.#table;
  }

  #readHeader(): boolean {
    const integers = this.#reader.peekIntegers(2);
    if (integers === null) return false;
    const [nowMs = 0, count = 0] = integers;
    const { sessionsMax } = this.#table.limits;
    if (count > sessionsMax) {
      throw corruptSnapshotError(`it has ${count} sessions, expected at most ${sessionsMax}`);
    }
    this.#reader.takeBytes(0);
    this.#table.restoreLogTime(nowMs);
    this.#nowMs = nowMs;
    this.#expectedSessionCount = count;
    return true;
  }

  #readSession(): boolean {
    const integers = this.#reader.peekIntegers(6);
    if (integers === null) return false;
    const [number = 0, term = 0, timeoutMs = 0, deadlineMs = 0, lowest = 0, answers = 0] = integers;
    const bytes = this.#reader.takeBytes(SESSION_NONCE_BYTES);
    if (bytes === null) return false;
    const isInRange = number > this.#sessionNumber && term >= 1 &&
      timeoutMs <= SESSION_TIMEOUT_MS_MAX &&
      deadlineMs <= this.#nowMs + timeoutMs && lowest >= 1 && lowest <= SESSION_SEQUENCE_MAX;
    if (!isInRange || answers > this.#table.limits.resultsMax) {
      throw corruptSnapshotError(`session ${this.#table.count} has a field out of range`);
    }
    const nonce = toByteString(bytes);
    const lowestUnanswered = lowest;
    this.#table.restoreSession({ number, term, nonce, timeoutMs, deadlineMs, lowestUnanswered });
    this.#sessionNumber = number;
    this.#lowestUnanswered = lowest;
    this.#resultsLeft = answers;
    return true;
  }

  #readResult(): boolean {
    const integers = this.#reader.peekIntegers(4);
    if (integers === null) return false;
    const [first = 0, age = 0, term = 0, size = 0] = integers;
    const [above, resultStart] = first < HAS_DIGEST
      ? [first, 0]
      : [first - HAS_DIGEST, DIGEST_BYTES];
    const { resultsMax, resultsTotalMax, resultBytesMax } = this.#table.limits;
    const index = this.#sessionNumber + age;
    const isInRange = above < resultsMax && index <= INTEGER_MAX && term >= 1 &&
      size <= 1 + resultBytesMax && this.#table.resultCount < resultsTotalMax;
    if (!isInRange) {
      throw corruptSnapshotError(
        `a result of session ${this.#sessionNumber} has a field out of range`,
      );
    }
    const bytes = this.#reader.takeBytes(resultStart + Math.max(0, size - 1));
    if (bytes === null) return false;
    const result = size === 0 ? null : bytes.slice(resultStart);
    const digest = resultStart === 0 ? 0 : getUint32(bytes, 0) | 0;
    const sequence = this.#lowestUnanswered + above;
    if (
      !this.#table.restoreResult(this.#sessionNumber, sequence, { index, term, result, digest })
    ) {
      throw corruptSnapshotError(
        `command ${sequence} of session ${this.#sessionNumber} appears twice`,
      );
    }
    this.#resultsLeft -= 1;
    return true;
  }
}

function corruptSnapshotError(fault: string): Error {
  return badSnapshotError(SESSIONS_FORMAT, fault);
}
