/** The encoding of commands, queries and results. Clients and the state machine both use it. */

/** SQL text, followed by the values of its `?` parameters. For a blob, use `unhex(?)`. */
export type Statement = readonly [sql: string, ...parameters: (string | number | null)[]];

/** The statements of one request run in one transaction. */
export interface Request {
  readonly statements: readonly Statement[];
  /** The client's time in Unix milliseconds. SQL uses it for 'now' and CURRENT_TIMESTAMP. */
  readonly nowMs?: number;
}

/**
 * One result for each statement, or an error if the transaction was rolled back. Blobs are returned
 * as hexadecimal text, and integers beyond 2^53 as decimal text.
 */
export type Response =
  | { readonly results: readonly ({ rows: Record<string, unknown>[] } | { changes: number })[] }
  | { readonly error: string };

/** A mistake in a request. Every replica finds the same mistake. */
export class RequestError extends Error {}

/** PRAGMA, ATTACH, VACUUM and transaction control would affect the connection or other files. */
const ALLOWED = /^\s*(SELECT|VALUES|WITH|INSERT|REPLACE|UPDATE|DELETE|CREATE|ALTER|DROP)\b/i;

/** The start of the year 10000, which SQLite's date functions do not support. */
const NOW_MS_MAX = 253_402_300_800_000;

/** Encodes a command or a query, and records the current time in it. */
export function encodeRequest(...statements: Statement[]): Uint8Array {
  return new TextEncoder().encode(JSON.stringify({ statements, nowMs: Date.now() }));
}

export function decodeResponse(bytes: Uint8Array): Response {
  return JSON.parse(new TextDecoder().decode(bytes));
}

/** Accepts a `Request` as JSON, or one statement as plain text, as typed in `raft propose`. */
export function decodeRequest(bytes: Uint8Array): Request {
  const text = new TextDecoder().decode(bytes);
  let request: Request;
  try {
    request = text.startsWith("{") ? JSON.parse(text) : { statements: [[text]] };
  } catch {
    throw new RequestError("the request is not valid JSON");
  }
  const { statements, nowMs = 0 } = request;
  if (!Array.isArray(statements) || !statements.every(isStatement)) {
    throw new RequestError("expected statements: [[SQL, ...strings, numbers or nulls], ...]");
  }
  if (!Number.isInteger(nowMs) || nowMs < 0 || nowMs >= NOW_MS_MAX) {
    throw new RequestError("expected nowMs to be a Unix time in milliseconds");
  }
  if (statements.every(([sql]) => ALLOWED.test(sql))) return request;
  throw new RequestError(
    "expected SELECT, VALUES, WITH, INSERT, REPLACE, UPDATE, DELETE, CREATE, ALTER or DROP",
  );
}

function isStatement(parts: unknown): boolean {
  return Array.isArray(parts) && typeof parts[0] === "string" &&
    parts.every((part) => part === null || typeof part === "string" || typeof part === "number");
}
