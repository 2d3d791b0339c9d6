/**
 * The declaration of a route. The same declaration dispatches requests, validates them, and
 * generates the route's part of the OpenAPI document.
 *
 * @module
 */
import type * as z from "zod/mini";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { ClusterId } from "../../../base/types.ts";
import { parseDuration, type QuantityRange } from "../../../base/text/units.ts";
import type {
  Consistency,
  ProposalOutcome,
  QueryFreshness,
  QueryOutcome,
} from "../../../wire/messages/client_messages.ts";
import type { BodyPart } from "../http/calls.ts";
import type { Http1Exchange } from "../http/http1/http1_exchange.ts";
import { RESENDING_DENO_FIX } from "../http/resending_clients.ts";
import type { ClusterCalls } from "./cluster_calls.ts";
import { jsonParts } from "./lazy_json.ts";
import { invalidRequest, type ProblemCode } from "./problems.ts";
import { parseIdempotencyKey } from "./request_text.ts";
import type { Fields } from "./validation.ts";

export const JSON_MEDIA = "application/json";
export const BYTES_MEDIA = "application/octet-stream";

export const RESPONSE_HEADERS = {
  "ETag": "The revision of the key, in quotes.",
  "Raft-Create-Revision": "The revision at which the key was created.",
  "Raft-Version": "The number of writes to the key since it was created.",
  "Raft-Index": "The log index of the command, or the applied index at which the query ran.",
  "Raft-Age-Ms": "For a stale read: the age of the node's state in milliseconds.",
  "Idempotent-Replayed": "true if this is the result of an earlier request with the same key.",
} as const;

export interface RouteCall<Parameters = unknown, Headers = unknown> {
  /** Empty if the path has no key. */
  readonly key: Uint8Array;
  readonly parameters: Parameters;
  readonly headers: Headers;
  readonly body: Uint8Array;
  readonly cluster: ClusterCalls;
  /**
   * Set only for a live SQL query, whose event ids name the cluster. It returns an empty string
   * until the node has joined its cluster, which can happen while the request waits.
   */
  readonly sqlClusterId?: (() => ClusterId) | undefined;
  readonly clock: Clock;
  readonly exchange: Http1Exchange;
  /** The handler may add response headers, with names in lower case. */
  readonly responseHeaders: Record<string, string>;
  /** The reason to refuse a write that has no `Idempotency-Key`, or null. */
  readonly unkeyedWriteRefusal: string | null;
}

export interface Reply {
  readonly status: number;
  readonly contentType: string;
  readonly body: string | Uint8Array | readonly BodyPart[];
}

export interface ResponseDescription {
  readonly description: string;
  /** Absent if there is no body. */
  readonly media?: string;
  readonly schema?: z.ZodMiniType;
  readonly headers?: readonly (keyof typeof RESPONSE_HEADERS)[];
}

export interface Route<Parameters extends Fields = Fields, Headers extends Fields = Fields> {
  readonly operationId: string;
  /** A GET route also serves HEAD. */
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** A final parameter such as `{key}` matches the rest of the path and becomes `RouteCall.key`. */
  readonly path: string;
  readonly summary: string;
  /** The state machine that the route needs. Default: any. */
  readonly machine?: "keyValue" | "custom";
  readonly parameters: Parameters;
  readonly headers: Headers;
  /** Absent if the request must have no body. */
  readonly body?: ResponseDescription;
  readonly responses: Readonly<Record<number, ResponseDescription>>;
  /** The errors in addition to those that every route can return. */
  readonly problems: readonly ProblemCode[];
  /** Returns null if the handler has started a streaming response. */
  handle(call: RouteCall<z.output<Parameters>, z.output<Headers>>): Promise<Reply | null>;
}

export const READ_PROBLEMS: readonly ProblemCode[] = [
  "overloaded",
  "wrong_state_machine",
  "no_quorum",
  "too_stale",
  "refused",
];

export const WRITE_PROBLEMS: readonly ProblemCode[] = [
  "request_expired",
  "answer_forgotten",
  "too_large",
  "request_id_reused",
  "overloaded",
  "wrong_state_machine",
  "no_quorum",
  "unknown_outcome",
  "refused",
  "no_space",
];

/** Declares a route. It exists so that the compiler infers the handler's types from the schemas. */
export function route<Parameters extends Fields, Headers extends Fields>(
  declaration: Route<Parameters, Headers>,
): Route {
  return declaration as unknown as Route;
}

export function jsonReply(document: unknown, status: number = 200): Reply {
  return { status, contentType: JSON_MEDIA, body: `${JSON.stringify(document)}\n` };
}

/** Like `jsonReply`, for a document that contains stored values. */
export function valuesReply(document: unknown): Reply {
  return { status: 200, contentType: JSON_MEDIA, body: [...jsonParts(document), "\n"] };
}

export function bytesReply(body: Uint8Array): Reply {
  return { status: 200, contentType: BYTES_MEDIA, body };
}

export function durationParameter(
  text: string,
  { name, ...range }: QuantityRange & { readonly name: string },
): number {
  try {
    return parseDuration(text, range);
  } catch (error) {
    throw invalidRequest(`Invalid parameter "${name}": ${(error as Error).message}`);
  }
}

interface FreshnessParameters {
  readonly consistency?: Consistency | undefined;
  readonly maxAge?: string | undefined;
}

export function requestedFreshness(
  { consistency = "linearizable", maxAge }: FreshnessParameters,
): QueryFreshness {
  if (maxAge === undefined) return { consistency, maxAgeMs: 0 };
  if (consistency !== "stale") throw invalidRequest("Cannot use maxAge without consistency=stale");
  return { consistency, maxAgeMs: durationParameter(maxAge, { name: "maxAge", min: 1 }) };
}

export async function sendQuery(
  { cluster, parameters, responseHeaders }: RouteCall<FreshnessParameters>,
  query: Uint8Array,
): Promise<QueryOutcome> {
  const outcome = await cluster.query(query, requestedFreshness(parameters));
  if (parameters.consistency === "stale") responseHeaders["raft-age-ms"] = String(outcome.ageMs);
  return outcome;
}

export async function sendCommand(
  call: RouteCall<unknown, { readonly "Idempotency-Key"?: string | undefined }>,
  command: Uint8Array,
): Promise<ProposalOutcome> {
  const key = call.headers["Idempotency-Key"];
  if (key === undefined && call.unkeyedWriteRefusal !== null) {
    const keyFix = "send a unique Idempotency-Key with each write";
    throw invalidRequest(call.unkeyedWriteRefusal, keyFix, RESENDING_DENO_FIX);
  }
  const outcome = await call.cluster.propose(
    command,
    key === undefined ? null : parseIdempotencyKey(key),
  );
  if (outcome.isReplayed) call.responseHeaders["idempotent-replayed"] = "true";
  return outcome;
}
