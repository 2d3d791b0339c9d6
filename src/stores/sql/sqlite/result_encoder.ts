/**
 * Encodes the rows and errors of one pipeline as JSON, within the size limit of a response.
 *
 * @module
 */
import { AssertionError } from "../../../base/assert.ts";
import { toBase64 } from "../../../base/runtime/base64.ts";
import type { SqlValue } from "../../../base/runtime/shared/node_sqlite.ts";
import { utf8Length } from "../../../base/runtime/shared/script_host.ts";
import { SQL_RESULT_BYTES_MAX } from "../protocol/sql_limits.ts";
import { MIB } from "./child_limits.ts";
import type { StreamRequest } from "./requests.ts";
import { SqlError, sqlErrorCode } from "./sql_error.ts";

/** Reserved for each result, so that a write that has committed can always be reported. */
const REQUEST_BYTES = 192;
const STEP_BYTES = 112;
/** For the fields that the leader adds. */
const ENVELOPE_BYTES = 1_024;
const MESSAGE_LENGTH_MAX = 1_000;
const DAMAGE_CODES = ["SQLITE_CORRUPT", "SQLITE_NOTADB", "SQLITE_IOERR"];

export class ResultEncoder {
  /** The caller restores this value if it discards JSON. */
  freeBytes: number = SQL_RESULT_BYTES_MAX - ENVELOPE_BYTES;
  /** True after an error that can mean a damaged file. */
  suspectsDamage = false;

  constructor(requests: readonly StreamRequest[]) {
    for (const request of requests) {
      const steps = request.type === "batch" ? request.steps.length : 0;
      this.freeBytes -= REQUEST_BYTES + steps * STEP_BYTES;
    }
    if (this.freeBytes < 0) {
      throw new RangeError("Too many statements. Send them in several requests");
    }
  }

  /** Stops reading at the first row that does not fit. */
  encodeRows(rows: Iterable<SqlValue[]>): string {
    const parts: string[] = [];
    for (const row of rows) {
      this.#consumeFreeBytes(2);
      parts.push(`[${row.map((value) => this.#encodeWithinLimit(value)).join()}]`);
    }
    return `[${parts.join()}]`;
  }

  encodeJson(value: unknown): string {
    const json = JSON.stringify(value);
    this.#consumeFreeBytes(utf8Length(json));
    return json;
  }

  /** Throws only a failed assertion, which must end the process. */
  error(error: unknown): string {
    if (error instanceof AssertionError) throw error;
    const code = sqlErrorCode(error);
    this.suspectsDamage ||= DAMAGE_CODES.includes(code);
    try {
      const message = (error as Error).message.slice(0, MESSAGE_LENGTH_MAX);
      return this.encodeJson({ message, code });
    } catch {
      const message = "The error message was omitted, because the response is too large";
      return JSON.stringify({ message, code });
    }
  }

  #encodeWithinLimit(value: SqlValue): string {
    // Check before encoding, which copies the value.
    if (typeof value === "string" || value instanceof Uint8Array) {
      this.#requireFreeBytes(value.length);
    }
    const json = encodeValue(value);
    this.#consumeFreeBytes(1 + (typeof value === "string" ? utf8Length(json) : json.length));
    return json;
  }

  #consumeFreeBytes(bytes: number): void {
    this.#requireFreeBytes(bytes);
    this.freeBytes -= bytes;
  }

  #requireFreeBytes(bytes: number): void {
    if (bytes <= this.freeBytes) return;
    throw new SqlError(
      "RESPONSE_TOO_LARGE",
      `The response exceeds ${SQL_RESULT_BYTES_MAX / MIB} MiB. Request fewer rows or columns`,
    );
  }
}

function encodeValue(value: SqlValue): string {
  if (value === null) return '{"type":"null"}';
  if (typeof value === "bigint") return `{"type":"integer","value":"${value}"}`;
  if (typeof value === "string") return `{"type":"text","value":${JSON.stringify(value)}}`;
  if (typeof value === "number") {
    // JSON has no infinity, but parsers round 1e999 to it. SQLite has no NaN.
    const text = Object.is(value, -0) ? "-0.0" : String(value).replace("Infinity", "1e999");
    return `{"type":"float","value":${text}}`;
  }
  // libSQL's server sends no padding, so clients may not accept it.
  const base64 = toBase64(value).slice(0, Math.ceil(value.length * 4 / 3));
  return `{"type":"blob","base64":"${base64}"}`;
}
