/**
 * Encodes the rows and errors of one pipeline as JSON, within the size limit of a response.
 *
 * @module
 */
import { AssertionError } from "../../../base/assert.ts";
import type { SqlValue } from "../../../adapters/process/node_sqlite.ts";
import { utf8Length } from "../../../adapters/process/script_host.ts";
import { SQL_RESULT_BYTES_MAX } from "../protocol/sql_limits.ts";
import { MIB } from "./child_limits.ts";
import type { StreamRequest } from "./requests.ts";
import { canMeanFullDisk, MigrationError, SqlError, sqlErrorCode } from "../text/sql_error.ts";
import { withoutJsonPath } from "./vector_index.ts";

/** Reserved for each result, so that a write that has committed can always be reported. */
const REQUEST_BYTES = 192;
const STEP_BYTES = 112;
/** For the fields that the leader adds. */
const ENVELOPE_BYTES = 1_024;
const MESSAGE_LENGTH_MAX = 1_000;
/** One call of `JSON.stringify` for many rows is several times faster than one for each value. */
const BATCH_BYTES = 32 * 1024;
const VALUE_BYTES_MIN = '{"type":"null"}'.length;
/** Finds -0 and the infinities, which were quoted. Text values have only escaped quotes. */
const QUOTED_FLOAT = /("float","value":)"([^"]+)"/g;
const DAMAGE_CODES = ["SQLITE_CORRUPT", "SQLITE_NOTADB", "SQLITE_IOERR"];

export class ResultEncoder {
  /** The caller restores this value if it discards JSON. */
  freeBytes: number = SQL_RESULT_BYTES_MAX - ENVELOPE_BYTES;
  /** True after an error that can mean a damaged file. */
  suspectsDamage = false;
  suspectsFullDisk = false;
  reportedError: "STATEMENT_FAILED" | "DENIED" | undefined;
  migrationError: string | undefined;
  #hasQuotedFloat = false;

  constructor(requests: readonly StreamRequest[]) {
    for (const request of requests) {
      const steps = request.type === "batch" ? request.steps.length : 0;
      this.freeBytes -= REQUEST_BYTES + steps * STEP_BYTES;
    }
    if (this.freeBytes < 0) {
      throw new RangeError("Too many statements. Send them in several requests");
    }
  }

  /** Stops reading soon after the first row that does not fit. Overwrites the values in the rows. */
  encodeRows(rows: Iterable<SqlValue[]>): string {
    let json = "";
    const batch: unknown[][] = [];
    /** A lower bound of the batch's size as JSON. */
    let batchBytes = 0;
    for (const row of rows) {
      batchBytes = this.#convertRow(row, batchBytes);
      batch.push(row);
      if (batchBytes < BATCH_BYTES) continue;
      json += this.#encodeBatch(batch.splice(0), json === "");
      batchBytes = 0;
    }
    if (batch.length > 0) json += this.#encodeBatch(batch, json === "");
    return `[${json}]`;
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
    this.suspectsFullDisk ||= canMeanFullDisk(code);
    this.reportedError ??= "STATEMENT_FAILED";
    try {
      if (error instanceof MigrationError) {
        this.migrationError ??= error.message;
        // The message can have statements for the user to run, so it is never truncated.
        return this.encodeJson({ message: error.message, code });
      }
      const message = withoutJsonPath((error as Error).message.slice(0, MESSAGE_LENGTH_MAX))
        .replace(/^database or disk is full$/, "$&. Delete data, or see the cluster's health")
        .replace(/^no such module: .*/, "$&. Start every node with its SQLite extension");
      return this.encodeJson({ message, code });
    } catch {
      const message = "The error message was omitted, because the response is too large";
      return JSON.stringify({ message, code });
    }
  }

  /** Replaces each value with its Hrana form, and returns the new lower bound of the batch's size. */
  #convertRow(row: unknown[], batchBytes: number): number {
    for (let column = 0; column < row.length; column += 1) {
      const value = row[column] as SqlValue;
      batchBytes += VALUE_BYTES_MIN;
      if (typeof value === "number") {
        this.#hasQuotedFloat ||= Object.is(value, -0) || !Number.isFinite(value);
      } else if (typeof value !== "bigint" && value !== null) batchBytes += value.length;
      // Check before encoding, which copies the value.
      this.#requireFreeBytes(batchBytes);
      row[column] = toHranaValue(value);
    }
    return batchBytes;
  }

  /** Returns the rows without the brackets around them. */
  #encodeBatch(rows: readonly unknown[][], isFirst: boolean): string {
    let json = JSON.stringify(rows);
    if (this.#hasQuotedFloat) json = json.replace(QUOTED_FLOAT, "$1$2");
    this.#consumeFreeBytes(utf8Length(json) - 1);
    return (isFirst ? "" : ",") + json.slice(1, -1);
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

function toHranaValue(value: SqlValue): object {
  if (value === null) return { type: "null" };
  if (typeof value === "bigint") {
    // The runtime formats a number faster than a bigint.
    const number = Number(value);
    return { type: "integer", value: Number.isSafeInteger(number) ? `${number}` : `${value}` };
  }
  if (typeof value === "string") return { type: "text", value };
  if (typeof value === "number") {
    if (Object.is(value, -0)) return { type: "float", value: "-0.0" };
    if (Number.isFinite(value)) return { type: "float", value };
    // JSON has no infinity, but parsers round 1e999 to it. SQLite has no NaN.
    return { type: "float", value: value > 0 ? "1e999" : "-1e999" };
  }
  // libSQL's server sends no padding, so clients may not accept it.
  return { type: "blob", base64: value.toBase64().slice(0, Math.ceil(value.length * 4 / 3)) };
}
