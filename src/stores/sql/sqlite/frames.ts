/**
 * The encoding of tasks and reports on the pipes of a child process. Both sides are always of the
 * same release. A frame has its length (4 bytes), a header of tags and numbers, a session,
 * stored SQL, and a body. A report can end with the error of a migration.
 *
 * @module
 */
import { getUint32, getUint64, joinBytes, putUint32, putUint64 } from "../../../base/bytes.ts";
import { responseStart } from "../protocol/sql_call.ts";
import type { RunTask, SqlReport, SqlTask, WalPosition } from "../protocol/sql_process.ts";
import type { Outcome } from "./stream.ts";

const HEADER_BYTES = 44;
const TYPES = ["run", "resume", "drop", "checkpoint"] as const;
const WRITES = ["allow", "ask", "deny"] as const;
const READS = ["all", "outside_transaction", "in_transaction"] as const;
const STATUSES = ["done", "blocked", "misplaced", "skipped", "invalid"] as const;
const STATES = ["closed", "detached", "idle", "reading", "writing"] as const;
const ERRORS = [undefined, "STATEMENT_FAILED", "DENIED"] as const;

type Payload = Pick<RunTask, "session" | "storedSql" | "body">;

const NO_PAYLOAD: Payload = { session: "", storedSql: "", body: new Uint8Array(0) };
const encoder = new TextEncoder();
const decoder = new TextDecoder();
const CLOSED_START = responseStart(null);
/** New memory for each report would cost a page fault for every 4 KiB. */
const reusedFrame = new Uint8Array(512 * 1024);
const reusedPayload = reusedFrame.subarray(HEADER_BYTES);

/** A session is ASCII, so its length is the same in bytes and in characters. */
function buildFrame({ session, storedSql, body }: Payload): Uint8Array {
  const text = session === "" ? NO_PAYLOAD.body : encoder.encode(session + storedSql);
  const frame = new Uint8Array(HEADER_BYTES + text.length + body.length);
  putUint32(frame, 0, frame.length);
  putUint32(frame, 24, session.length);
  putUint32(frame, 28, text.length);
  frame.set(text, HEADER_BYTES);
  frame.set(body, HEADER_BYTES + text.length);
  return frame;
}

function readPayload(frame: Uint8Array, bodyEnd: number = frame.length): Payload {
  const [sessionLength, end] = [getUint32(frame, 24), HEADER_BYTES + getUint32(frame, 28)];
  const text = sessionLength === 0 ? "" : decoder.decode(frame.subarray(HEADER_BYTES, end));
  const body = frame.subarray(end, bodyEnd);
  return { session: text.slice(0, sessionLength), storedSql: text.slice(sessionLength), body };
}

export function encodeTask(task: SqlTask): Uint8Array {
  const payload = task.type === "run" ? task : NO_PAYLOAD;
  const progress = task.type === "run" ? task.progress : undefined;
  const frame = buildFrame(
    progress ? { ...payload, body: joinBytes([progress, payload.body]) } : payload,
  );
  frame[4] = TYPES.indexOf(task.type);
  if (task.type !== "checkpoint") putUint64(frame, 8, task.stream);
  if (task.type !== "run") return frame;
  frame[5] = WRITES.indexOf(task.writes);
  frame[6] = READS.indexOf(task.reads);
  frame[7] = task.tasksAhead;
  putUint32(frame, 16, progress?.length ?? 0);
  putUint32(frame, 20, Math.min(task.pagesMax, 0xffffffff));
  putUint32(frame, 32, task.statisticsVersion);
  putUint32(frame, 36, task.firstDataVersion);
  frame[40] = Number(task.isTrace === true);
  frame[41] = Number(task.yieldsEarly === true);
  return frame;
}

export function decodeTask(frame: Uint8Array): SqlTask {
  const [{ session, storedSql, body }, progressBytes] = [readPayload(frame), getUint32(frame, 16)];
  const task = {
    type: TYPES[frame[4]!]!,
    writes: WRITES[frame[5]!]!,
    reads: READS[frame[6]!]!,
    tasksAhead: frame[7]!,
    pagesMax: getUint32(frame, 20),
    statisticsVersion: getUint32(frame, 32),
    firstDataVersion: getUint32(frame, 36),
    isTrace: frame[40] === 1,
    yieldsEarly: frame[41] === 1,
    stream: getUint64(frame, 8),
    session,
    storedSql,
    body,
  };
  if (progressBytes === 0) return task;
  return { ...task, progress: body.subarray(0, progressBytes), body: body.subarray(progressBytes) };
}

/** A final report contains the whole response, so that the leader need not copy the results. */
function isFinal(status: SqlReport["status"], stream: SqlReport["stream"]): boolean {
  return status === "done" && stream === "closed";
}

/** Encodes the outcome of a task as a frame, which is valid until the next call. */
export function encodeReport(
  report: Outcome,
  position: WalPosition,
  checksPages: boolean,
): Uint8Array {
  const { status, stream, session, storedSql, text, migrationError = "" } = report;
  const payload = session + storedSql +
    (isFinal(status, stream) ? `${CLOSED_START}${text}}` : text) + migrationError;
  const { read, written } = encoder.encodeInto(payload, reusedPayload);
  const frame = read === payload.length
    ? reusedFrame.subarray(0, HEADER_BYTES + written)
    : joinBytes([reusedFrame.subarray(0, HEADER_BYTES), encoder.encode(payload)]);
  putUint32(frame, 0, frame.length);
  putUint32(frame, 24, session.length);
  putUint32(frame, 28, session.length + (storedSql === "" ? 0 : encoder.encode(storedSql).length));
  frame[4] = STATUSES.indexOf(report.status);
  frame[5] = STATES.indexOf(report.stream);
  frame[6] = Number(report.suspectsDamage);
  frame[7] = ERRORS.indexOf(report.error);
  putUint32(frame, 8, position.commits);
  putUint32(frame, 12, position.frames);
  putUint32(frame, 16, position.salt);
  putUint32(frame, 20, report.transactionPages);
  frame[32] = Number(report.hasAnalyzed === true);
  frame[33] = Number(report.suspectsFullDisk === true);
  frame[34] = Number(report.mayLackChecksums === true);
  frame[35] = Number(checksPages);
  putUint32(frame, 36, migrationError === "" ? 0 : encoder.encode(migrationError).length);
  return frame;
}

export function decodeReport(frame: Uint8Array, arrivedWithPrevious = false): SqlReport {
  const bodyEnd = frame.length - getUint32(frame, 36);
  const { session, storedSql, body } = readPayload(frame, bodyEnd);
  const [status, stream] = [STATUSES[frame[4]!]!, STATES[frame[5]!]!];
  const response = isFinal(status, stream) ? body : undefined;
  return {
    arrivedWithPrevious,
    status,
    stream,
    suspectsDamage: frame[6] === 1,
    suspectsFullDisk: frame[33] === 1,
    mayLackChecksums: frame[34] === 1,
    checksPages: frame[35] === 1,
    hasAnalyzed: frame[32] === 1,
    error: ERRORS[frame[7]!],
    migrationError: bodyEnd < frame.length ? decoder.decode(frame.subarray(bodyEnd)) : undefined,
    position: {
      commits: getUint32(frame, 8),
      frames: getUint32(frame, 12),
      salt: getUint32(frame, 16),
    },
    transactionPages: getUint32(frame, 20),
    session,
    storedSql,
    body: response?.subarray(CLOSED_START.length, -1) ?? body,
    response,
  };
}

/** Splits a byte stream into frames. A frame can be a view of the chunk that completed it. */
export class FrameReader {
  readonly #onFrame: (frame: Uint8Array) => void;
  readonly #parts: Uint8Array[] = [];
  #missingBytes = 0;

  constructor(receive: (frame: Uint8Array) => void) {
    this.#onFrame = receive;
  }

  /** @param isReused False if the caller never overwrites the chunk, which saves a copy. */
  push(chunk: Uint8Array, isReused: boolean = true): void {
    // Join only the incomplete frame, so that the frames after it are not copied.
    const missingBytes = this.#missingBytes;
    if (missingBytes > 0 && missingBytes < chunk.length) {
      this.push(chunk.subarray(0, missingBytes), isReused);
      return this.push(chunk.subarray(missingBytes), isReused);
    }
    this.#missingBytes -= chunk.length;
    if (this.#missingBytes > 0) return void this.#parts.push(isReused ? chunk.slice() : chunk);
    const bytes = this.#parts.length === 0 ? chunk : joinBytes([...this.#parts.splice(0), chunk]);
    for (let at = 0; at < bytes.length;) {
      const end = at + (bytes.length - at < 4 ? 4 : getUint32(bytes, at));
      this.#missingBytes = end - bytes.length;
      if (this.#missingBytes > 0) this.#parts.push(isReused ? bytes.slice(at) : bytes.subarray(at));
      else this.#onFrame(bytes.subarray(at, end));
      at = end;
    }
  }
}
