/**
 * The calls that the leader's SQL service accepts, and its replies.
 *
 * A call is the JSON of a Hrana pipeline request, or an import chunk. A reply is JSON: a pipeline
 * response, or a {@linkcode SqlFailure}. Errors of single statements are part of the response.
 *
 * @module
 */
import { getUint32, joinBytes } from "../../../base/bytes.ts";
import { PAGE_BYTES } from "./sql_limits.ts";

/**
 * The HTTP status of each failure. Except for `OUTCOME_UNKNOWN`, the failed request has committed
 * nothing. Its transaction is rolled back. A client that keeps its stream receives status 200.
 */
export const FAILURE_STATUS = {
  BAD_REQUEST: 400,
  BATON_INVALID: 400,
  STREAM_EXPIRED: 400,
  STATEMENT_TIMEOUT: 400,
  KILLED: 400,
  SQLITE_NOMEM: 400,
  DENIED: 403,
  DATABASE_NOT_EMPTY: 409,
  REQUEST_TOO_LARGE: 413,
  TRANSACTION_TOO_LARGE: 413,
  TOO_MANY_STREAMS: 429,
  OVERLOADED: 429,
  // Proxies retry some requests after a 502, 503 or 504, which is not safe here.
  OUTCOME_UNKNOWN: 500,
  QUEUE_TIMEOUT: 503,
  UNAVAILABLE: 503,
  SQLITE_FULL: 507,
} as const;

export interface SqlFailure {
  readonly code: keyof typeof FAILURE_STATUS;
  readonly message: string;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Returns the start of a pipeline response. The JSON array of its results and a closing brace must
 * follow.
 */
export function responseStart(baton: string | null): string {
  return `{"baton":${JSON.stringify(baton)},"base_url":null,"results":`;
}

export function encodeFailure({ code, message }: SqlFailure): Uint8Array {
  return encoder.encode(JSON.stringify({ code, message }));
}

/**
 * Returns the failure in a reply. Returns null for a pipeline response, whose first key is `baton`,
 * without parsing it.
 */
export function decodeFailure(reply: Uint8Array): SqlFailure | null {
  return reply[2] === "c".charCodeAt(0) ? JSON.parse(decoder.decode(reply)) : null;
}

/**
 * A part of a database file with pages of `PAGE_BYTES`. The chunks are sent in order, each after the
 * reply to the previous one. The last chunk replaces the database atomically.
 */
export interface ImportChunk {
  /** A random 32-bit number that is the same for all chunks. */
  readonly importId: number;
  /** The number of the first page in `pages`, from 1. */
  readonly firstPage: number;
  /** The number of pages in the whole file. */
  readonly pageCount: number;
  /** If false, the import fails if the database has any table. */
  readonly replaces: boolean;
  /** Exactly `IMPORT_CHUNK_BYTES`, or fewer whole pages in the last chunk. */
  readonly pages: Uint8Array;
}

export function isLastChunk({ firstPage, pageCount, pages }: ImportChunk): boolean {
  return firstPage + pages.length / PAGE_BYTES > pageCount;
}

const IMPORT_HEADER_BYTES = 20;

/**
 * Encodes a chunk of an imported database as a call. The call starts with a zero byte, which JSON
 * never does.
 */
export function encodeImport(chunk: ImportChunk): Uint8Array {
  const { importId, firstPage, pageCount, replaces, pages } = chunk;
  const header = Uint32Array.of(0, importId, firstPage, pageCount, Number(replaces));
  return joinBytes([new Uint8Array(header.buffer), pages]);
}

/** Returns null if the call is not an import chunk. */
export function decodeImport(call: Uint8Array): ImportChunk | null {
  if (call.length < IMPORT_HEADER_BYTES || getUint32(call, 0) !== 0) return null;
  return {
    importId: getUint32(call, 4),
    firstPage: getUint32(call, 8),
    pageCount: getUint32(call, 12),
    replaces: getUint32(call, 16) === 1,
    pages: call.subarray(IMPORT_HEADER_BYTES),
  };
}
