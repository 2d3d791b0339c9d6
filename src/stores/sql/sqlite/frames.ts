/**
 * The encoding of tasks and reports on the pipes of a child process. Both sides are always of the
 * same release. A frame has its length (4 bytes), two tags, 12 bytes of numbers, and a body.
 *
 * @module
 */
import { getUint32, getUint64, joinBytes, putUint32, putUint64 } from "../../../base/bytes.ts";
import type { SqlReport, SqlTask } from "../protocol/sql_process.ts";

const HEADER_BYTES = 18;
const TYPES = ["run", "resume", "drop", "checkpoint"] as const;
const WRITES = ["allow", "ask", "deny"] as const;
const STATUSES = ["done", "blocked", "invalid"] as const;
const STATES = ["closed", "idle", "reading", "writing"] as const;

function buildFrame(body: ArrayLike<number>): Uint8Array {
  const frame = new Uint8Array(HEADER_BYTES + body.length);
  putUint32(frame, 0, frame.length);
  frame.set(body, HEADER_BYTES);
  return frame;
}

export function encodeTask(task: SqlTask): Uint8Array {
  const frame = buildFrame(task.type === "run" ? task.body : []);
  frame[4] = TYPES.indexOf(task.type);
  if (task.type === "run") frame[5] = WRITES.indexOf(task.writes);
  if (task.type !== "checkpoint") putUint64(frame, 6, task.stream);
  return frame;
}

export function decodeTask(frame: Uint8Array): SqlTask {
  const body = frame.subarray(HEADER_BYTES);
  return { type: TYPES[frame[4]!]!, writes: WRITES[frame[5]!]!, stream: getUint64(frame, 6), body };
}

export function encodeReport({ status, stream, position, body }: SqlReport): Uint8Array {
  const frame = buildFrame(body);
  frame[4] = STATUSES.indexOf(status);
  frame[5] = STATES.indexOf(stream);
  putUint32(frame, 6, position.commits);
  putUint32(frame, 10, position.frames);
  putUint32(frame, 14, position.salt);
  return frame;
}

export function decodeReport(frame: Uint8Array): SqlReport {
  return {
    status: STATUSES[frame[4]!]!,
    stream: STATES[frame[5]!]!,
    position: {
      commits: getUint32(frame, 6),
      frames: getUint32(frame, 10),
      salt: getUint32(frame, 14),
    },
    body: frame.subarray(HEADER_BYTES),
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

  push(chunk: Uint8Array): void {
    this.#missingBytes -= chunk.length;
    if (this.#missingBytes > 0) return void this.#parts.push(chunk.slice());
    const bytes = this.#parts.length === 0 ? chunk : joinBytes([...this.#parts.splice(0), chunk]);
    for (let at = 0; at < bytes.length;) {
      const end = at + (bytes.length - at < 4 ? 4 : getUint32(bytes, at));
      this.#missingBytes = end - bytes.length;
      if (this.#missingBytes > 0) this.#parts.push(bytes.slice(at));
      else this.#onFrame(bytes.subarray(at, end));
      at = end;
    }
  }
}
