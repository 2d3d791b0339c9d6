/**
 * The routes of Hrana over HTTP, versions 2 and 3 with JSON. A pipeline and its response pass
 * through without being parsed, unless the request fails.
 *
 * @module
 */
import { isOperatorCall } from "../../wire/messages/operator_call.ts";
import { decodeStaleCall } from "../../wire/messages/stale_call.ts";
import { invalidRequest, Problem } from "../gateways/api/problems.ts";
import {
  sqlErrorBody,
  type SqlRequest,
  type SqlResponse,
  sqlResponse,
  VERSION_PATHS,
} from "../gateways/api/sql_requests.ts";
import { cursorToPipeline, toCursorResponse } from "../../stores/sql/protocol/cursor.ts";
import { IN_TRANSACTION } from "../../stores/sql/protocol/baton.ts";
import { failureResponse } from "../../stores/sql/protocol/failure_response.ts";
import { isLeaseCall } from "../../stores/sql/protocol/lease_call.ts";
import { mayWrite } from "../../stores/sql/protocol/pipeline.ts";
import { decodeFailure, decodeImport, FAILURE_STATUS } from "../../stores/sql/protocol/sql_call.ts";
import { withLeaseReads } from "./lease_reads.ts";
import { type CallSender, deliverCall } from "./send_call.ts";
import { withStaleReads } from "./stale_reads.ts";

/** Some drivers append their path to the final slash of the URL. */
const CONSISTENCY_PREFIX = /^\/(stale|lease)\/+/;

/**
 * Serves one HTTP request of Hrana, the protocol of libSQL clients.
 *
 * @param staleMaxAgeMs If set, the request is a stale read on any path.
 * @throws {Problem} If there is no such route, or the body is not valid for it.
 */
export async function serveHrana(
  { method, path, body, signal, abortIfHalfClosed, writeRefusal }: SqlRequest,
  sender: CallSender,
  staleMaxAgeMs?: number,
): Promise<SqlResponse> {
  const route = path.replace(CONSISTENCY_PREFIX, "/");
  const consistency = staleMaxAgeMs === undefined ? CONSISTENCY_PREFIX.exec(path)?.[1] : "stale";
  if (consistency === "stale") sender = withStaleReads(sender, staleMaxAgeMs ?? 0);
  else if (consistency === "lease") sender = withLeaseReads(sender);
  const isCursor = route === "/v3/cursor";
  if (method !== "POST" || !(isCursor || route === "/v2/pipeline" || route === "/v3/pipeline")) {
    const isRead = method === "GET" || method === "HEAD";
    if (isRead && VERSION_PATHS.includes(route)) return sqlResponse(200, "{}");
    throw new Problem("not_found", `There is no route for ${method} ${path.slice(0, 100)}`, {
      fix: [
        "POST JSON to /v2/pipeline, /v3/pipeline or /v3/cursor",
        "WebSocket and protobuf are not supported, so give a libSQL client an http:// or " +
        "https:// URL without a path, or with the path /lease/ or /stale/ for such reads",
      ],
    });
  }
  const call = isCursor ? cursorToPipeline(body) : body;
  if (call === null || hasMarker(call)) {
    throw invalidRequest("The body is not a JSON object", "send a Hrana request as JSON");
  }
  if (writeRefusal && mayWrite(call)) throw writeRefusal;
  let reply = await deliverCall(sender, call, signal);
  const failure = decodeFailure(reply);
  // A client that may have disconnected must not be left with an open transaction.
  abortIfHalfClosed?.();
  if (failure !== null) {
    const { code, message } = failure;
    const response = failureResponse(call, failure);
    if (response === null) {
      return sqlResponse(FAILURE_STATUS[code] ?? 500, sqlErrorBody(code, message));
    }
    reply = response;
  } else if (signal?.aborted) await rollBackAbandonedStream(reply, sender);
  if (!isCursor) return sqlResponse(200, reply);
  return { status: 200, contentType: "application/x-ndjson", body: toCursorResponse(reply) };
}

/** True if the leader would take the body for one of the calls that are not plain JSON. */
function hasMarker(body: Uint8Array): boolean {
  return decodeImport(body) !== null || isOperatorCall(body) || decodeStaleCall(body) !== null ||
    isLeaseCall(body);
}

/** Otherwise each queued transaction of a client that has died would block writes for a timeout. */
async function rollBackAbandonedStream(reply: Uint8Array, sender: CallSender): Promise<void> {
  const { baton } = JSON.parse(new TextDecoder().decode(reply)) as { baton: string | null };
  if (!baton?.endsWith(IN_TRANSACTION)) return;
  const close = JSON.stringify({ baton, requests: [{ type: "close" }] });
  await deliverCall(sender, new TextEncoder().encode(close));
}
