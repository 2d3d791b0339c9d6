/**
 * The gateway's part of Hrana, libSQL's protocol over HTTP: its paths and its form of errors. The
 * SQL store supplies the routes, so that other nodes do not load them.
 *
 * @module
 */
import { redactTokens } from "../../../base/text/without_tokens.ts";
import type { CallOrigin } from "../../../client/proposer.ts";
import type { HttpExchange, HttpResponse } from "../http/calls.ts";
import { SQL_KEY_FIX } from "./api_advice.ts";
import type { ClusterCalls } from "./cluster_calls.ts";
import { invalidRequest, type Problem } from "./problems.ts";

export interface SqlRequest {
  readonly method: string;
  readonly path: string;
  readonly body: Uint8Array;
  /** The name in the client's token or certificate, or else its host. */
  readonly clientName?: string | undefined;
  /** Aborted when the client has gone. */
  readonly signal?: AbortSignal | undefined;
  /** Aborts `signal` at once if the client may have gone. */
  readonly abortIfHalfClosed?: () => void;
  /** If set, only a request that writes nothing may run. Any other fails with this problem. */
  readonly writeRefusal?: Problem | null;
}

export interface SqlResponse {
  readonly status: number;
  readonly contentType: string;
  readonly body: string | Uint8Array;
}

export type SqlRoutes = (
  request: SqlRequest,
  cluster: Pick<ClusterCalls, "call"> & { readonly origin?: CallOrigin },
) => Promise<SqlResponse>;

/** The property of a state machine that holds its `SqlRoutes`. */
export const SQL_ROUTES: unique symbol = Symbol.for("raft.sqlRoutes");

/** Clients request these paths to find the protocol version. They send no token with them. */
export const VERSION_PATHS: readonly string[] = [
  "/v2",
  "/v3",
  "/lease/v2",
  "/lease/v3",
  "/stale/v2",
  "/stale/v3",
];

/** libSQL clients read an error only if the content type has no parameters. */
const JSON_TYPE = "application/json";

export const SQL_PATH: RegExp =
  /^(?:\/(?:lease|stale)\/*)?\/v[23](?:-protobuf)?(?:\/pipeline|\/cursor)?$/;

const CODES: Readonly<Record<number, string>> = {
  401: "DENIED",
  403: "DENIED",
  408: "UNAVAILABLE",
  413: "REQUEST_TOO_LARGE",
  429: "OVERLOADED",
  500: "OUTCOME_UNKNOWN",
  503: "UNAVAILABLE",
};

export function sqlRoutesOf(machine: object | undefined): SqlRoutes | null {
  return (machine as { [SQL_ROUTES]?: SqlRoutes } | undefined)?.[SQL_ROUTES] ?? null;
}

/**
 * Wraps the routes so that every call has this origin. All requests of one node then share a
 * ticket.
 */
export function withOrigin(routes: SqlRoutes, origin: CallOrigin): SqlRoutes {
  return (request, { call }) => routes(request, { call, origin });
}

/**
 * True if the request is for the SQL API. On a SQL node, this includes all paths outside `/v1/`, so
 * that libSQL clients can read the error for an unknown path.
 */
export function isSqlRequest({ path }: HttpExchange, routes: SqlRoutes | null): boolean {
  return !path.startsWith("/v1/") && (routes !== null || SQL_PATH.test(path));
}

export function sqlResponse(status: number, body: string | Uint8Array): SqlResponse {
  return { status, contentType: JSON_TYPE, body };
}

/** Returns the JSON body of a SQL error. The Go driver shows only the field `error`. */
export function sqlErrorBody(code: string, message: string): string {
  return JSON.stringify({ code, message, error: `${code}: ${message}` });
}

/**
 * Converts a problem to an error response for libSQL clients. The advice is part of the message,
 * because the clients show no other field.
 */
export function sqlErrorResponse({ status, message, options }: Problem): HttpResponse {
  const { fix = [] } = options;
  const text = fix.length === 0 ? message : `${message}: ${fix.join("; ")}`;
  const body = redactTokens(sqlErrorBody(CODES[status] ?? "BAD_REQUEST", text));
  return { status, contentType: JSON_TYPE, body };
}

/** The `writeRefusal` of a request that has the header `Idempotency-Key`. */
export function keyedWriteProblem(): Problem {
  return invalidRequest(
    "Cannot accept a SQL write with the header Idempotency-Key, because a retry would be applied " +
      "again",
    ...SQL_KEY_FIX,
  );
}
