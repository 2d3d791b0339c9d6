/**
 * The route that streams the results of a live query as Server-Sent Events.
 *
 * The id of an event is the applied index of its result. The events have the default type, so the
 * `onmessage` of an `EventSource` receives them.
 *
 * For SQL, the id is `INDEX-CLUSTER_ID`. A restore changes the cluster id, so a client that
 * reconnects gets an error instead of an older result.
 *
 * @module
 */
import type { ClusterId, Index } from "../../../../base/types.ts";
import { fromByteString } from "../../../../base/text/byte_string.ts";
import {
  decodeLiveMessage,
  encodeLiveMessage,
} from "../../../../wire/messages/live_query_messages.ts";
import { EVENTS_MEDIA } from "../event_source.ts";
import { streamWatch } from "../event_stream.ts";
import { invalidRequest, Problem } from "../problems.ts";
import { READ_PROBLEMS, requestedFreshness, type Route, route } from "../route.ts";
import { headers, parameters } from "../schemas.ts";
import { eventParts } from "../watch_position.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const strictDecoder = new TextDecoder("utf-8", { fatal: true });

/** `input` is a byte string. */
function encodeNamedQuery(name: Uint8Array, input: string): Uint8Array {
  try {
    const json = strictDecoder.decode(fromByteString(input));
    JSON.parse(json);
    return encoder.encode(`{${JSON.stringify(decoder.decode(name))}:${json}}`);
  } catch {
    throw invalidRequest(
      'Invalid parameter "input": expected JSON',
      "put a string in double quotes, and percent-encode the JSON: input=%22text%22",
    );
  }
}

/** `lastEventId` is empty or matches its schema. */
function resumedIndex(lastEventId: string): Index {
  return Number(lastEventId.split("-")[0]);
}

/** Returns null unless the client's last event is from another cluster or another store. */
function foreignIdProblem(
  lastEventId: string,
  sqlClusterId: ClusterId | undefined,
): Problem | null {
  if (lastEventId === "" || lastEventId.split("-")[1] === sqlClusterId) return null;
  if (sqlClusterId === undefined) {
    return invalidRequest(
      'Invalid header "Last-Event-ID": expected the id of an event, such as 12',
    );
  }
  return new Problem("compacted", "The Last-Event-ID does not belong to this cluster's history", {
    why: ["the cluster was restored or recovered, or the id is from another cluster"],
    fix: ["discard the last result, and subscribe again without Last-Event-ID"],
  });
}

export const subscribeRoute: Route = route({
  operationId: "subscribe",
  method: "GET",
  path: "/v1/subscribe/{query}",
  summary: "Stream the results of a SQL query, or of a query of a typed state machine",
  machine: "custom",
  parameters: parameters.subscribe,
  headers: headers.subscribe,
  responses: {
    200: {
      description: "Server-Sent Events. A message event has the current response to the query, " +
        "as POST /v1/query returns it. On a SQL cluster, the path is /v1/subscribe/sql, and the " +
        'data is {"result": RESULT}, with the Hrana result of the statement. ' +
        "A problem event has a Problem, and ends the stream. With " +
        "Last-Event-ID or Accept: text/event-stream, it replaces the statuses 429 and 503.",
      media: EVENTS_MEDIA,
    },
  },
  problems: [...READ_PROBLEMS, "compacted", "too_large"],
  handle(call) {
    const lastEventId = call.headers["Last-Event-ID"] ?? "";
    // A node that has not joined yet has no cluster id, so it can check the id only with a result.
    const isJoining = call.sqlClusterId?.() === "";
    const problem = isJoining ? null : foreignIdProblem(lastEventId, call.sqlClusterId?.());
    if (problem !== null) throw problem;
    const watch = encodeLiveMessage({
      index: resumedIndex(lastEventId),
      body: encodeNamedQuery(call.key, call.parameters.input ?? "null"),
    });
    return streamWatch(call, { watch, freshness: requestedFreshness(call.parameters) }, (bytes) => {
      const { index, body } = decodeLiveMessage(bytes)!;
      const sqlClusterId = call.sqlClusterId?.();
      const id = sqlClusterId === undefined ? `${index}` : `${index}-${sqlClusterId}`;
      const lateProblem = isJoining ? foreignIdProblem(lastEventId, sqlClusterId) : null;
      return lateProblem ?? eventParts("message", { id, data: [body] });
    });
  },
});
