/**
 * Converts the messages of a live query, which is a `SELECT` that runs again after each change
 * (live_sql.ts). The SQL service uses Hrana, the JSON protocol of libSQL's clients.
 *
 * 1. `readLiveStatement` turns a subscription, `{"sql": STATEMENT}`, into a Hrana statement.
 * 2. `encodeLiveCall` builds the request for one run. It is marked as a _stale_ read, which uses
 *    the node's own data without a quorum, and cannot write.
 * 3. `readLiveReply` turns the reply into the subscribers' message, `{"result": HRANA_RESULT}`.
 *
 * @module
 */
import { isSameBytes, joinBytes } from "../../../base/bytes.ts";
import {
  InvalidRequestError,
  OverloadedError,
  type RaftError,
  TooLargeError,
} from "../../../base/errors.ts";
import { LIVE_SQL_STATEMENT_BYTES_MAX } from "../../../base/limits.ts";
import { encodeStaleCall } from "../../../wire/messages/stale_call.ts";
import { decodeFailure, responseStart } from "../protocol/sql_call.ts";
import { isReadOnlyQuery } from "../text/only_reads.ts";
import { findStatement, withoutLiterals } from "../text/tokenizer.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * A successful reply is always `REPLY_START`, then `"result":{...}}`, then `REPLY_END`. An opening
 * brace before the middle part gives the subscribers' message, so the rows need not be parsed.
 */
const REPLY_START = encoder.encode(
  `${responseStart(null)}[{"type":"ok","response":{"type":"execute",`,
);
const REPLY_END = '},{"type":"ok","response":{"type":"close"}}]}';
const OPENING_BRACE = encoder.encode("{");
/** A stale read can limit the age of its data. This value sets no limit. */
const ANY_AGE = 0;
const SHAPE_LENGTH_MAX = 1_000;

/** The failures that a later run, or another node, may not have. */
const TEMPORARY_CODE =
  /^(UNAVAILABLE|OVERLOADED|QUEUE_TIMEOUT|SQLITE_(CORRUPT|NOTADB|IOERR|BUSY|FULL|CANTOPEN))$/;

/**
 * Returns the JSON of a Hrana statement. Subscribers with the same JSON share one query, so it is
 * normalized: `"SELECT 1"` and `{"sql": "SELECT 1", "args": []}` give the same text. The arguments
 * are not validated until the first run.
 *
 * @throws {RaftError} If the subscription is too large, or is not one query.
 */
export function readLiveStatement(subscription: Uint8Array): string {
  if (subscription.length > LIVE_SQL_STATEMENT_BYTES_MAX) {
    throw new TooLargeError(
      `Cannot subscribe to a statement of ${subscription.length} bytes: the limit is ` +
        `${LIVE_SQL_STATEMENT_BYTES_MAX}`,
      { fix: ["put long SQL into a view, and large arguments into a table"] },
    );
  }
  const statement = parseStatement(subscription);
  if (statement === null) {
    throw new InvalidRequestError(
      "Cannot subscribe: this cluster runs the SQL store, and expected a SQL statement",
      { fix: ['use subscribeSql, or GET /v1/subscribe/sql?input="SELECT ..."'] },
    );
  }
  if (isOneQuery(statement.sql)) return statement.json;
  throw new InvalidRequestError("Cannot subscribe: expected exactly one SELECT statement", {
    fix: ["subscribe to each SELECT separately, and run other statements without a subscription"],
  });
}

/**
 * Returns null for invalid JSON or a wrong shape. A missing `sql` field also reaches the `catch`.
 */
function parseStatement(subscription: Uint8Array): { sql: string; json: string } | null {
  try {
    const input = JSON.parse(decoder.decode(subscription)).sql;
    const statement = typeof input === "string" ? { sql: input } : input;
    const { sql, args = [], named_args: namedArgs = [] } = statement;
    if (typeof sql !== "string") return null;
    return { sql, json: JSON.stringify({ sql, args, "named_args": namedArgs }) };
  } catch {
    return null;
  }
}

/** Safety does not depend on this check, because a stale call cannot write. */
function isOneQuery(sql: string): boolean {
  const span = findStatement(sql, 0);
  if (span === null || findStatement(sql, span.next) !== null) return false;
  return isReadOnlyQuery(sql.slice(span.start, span.end));
}

/** Returns the start of the statement's SQL, without its literals. */
export function shapeOf(statementJson: string): string {
  return withoutLiterals(JSON.parse(statementJson).sql, SHAPE_LENGTH_MAX).slice(
    0,
    SHAPE_LENGTH_MAX,
  );
}

export function encodeLiveCall(statementJson: string): Uint8Array {
  const pipeline = `{"requests":[{"type":"execute","stmt":${statementJson}},{"type":"close"}]}`;
  return encodeStaleCall(encoder.encode(pipeline), ANY_AGE);
}

/**
 * Converts the reply of one run to the subscribers' message, or to an error. A temporary failure
 * becomes an `OverloadedError`, after which the caller retries the query.
 */
export function readLiveReply(reply: Uint8Array): Uint8Array | RaftError {
  if (isSameBytes(reply.subarray(0, REPLY_START.length), REPLY_START)) {
    return joinBytes([OPENING_BRACE, reply.subarray(REPLY_START.length, -REPLY_END.length)]);
  }
  // Either the whole request has failed, or its first result has the error of the statement.
  const failure = decodeFailure(reply) ?? JSON.parse(decoder.decode(reply)).results[0].error;
  const message = `${failure.code}: ${failure.message}`;
  if (TEMPORARY_CODE.test(failure.code)) return new OverloadedError(message);
  if (failure.code === "RESPONSE_TOO_LARGE") return new TooLargeError(message);
  return new InvalidRequestError(message);
}

/**
 * True if the query failed because SQLite ran out of memory. `result` comes from `readLiveReply`,
 * whose error messages start with the failure's code.
 */
export function isOutOfMemory(result: Uint8Array | RaftError): boolean {
  return result instanceof InvalidRequestError && result.message.startsWith("SQLITE_NOMEM:");
}
