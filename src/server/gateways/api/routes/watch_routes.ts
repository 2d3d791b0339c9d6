/**
 * The routes that stream changes as Server-Sent Events.
 *
 * If the node may miss changes, for example after it loses contact with the leader, the stream ends
 * with a `problem` event. The client then resumes on any node with `Last-Event-ID`.
 *
 * @module
 */
import type * as z from "zod/mini";
import type { Index } from "../../../../base/types.ts";
import { fromByteString } from "../../../../base/text/byte_string.ts";
import { prefixRange, singleKeyRange } from "../../../../client/key_value/key_range.ts";
import {
  decodeKvResult,
  encodeKvQuery,
  encodeKvWatch,
} from "../../../../wire/key_value/kv_codec.ts";
import type { QueryFreshness } from "../../../../wire/messages/client_messages.ts";
import { type KvKeys, PLAIN_RANGE } from "../../../../wire/key_value/kv_messages.ts";
import type { ClusterCalls } from "../cluster_calls.ts";
import { EVENTS_MEDIA } from "../event_source.ts";
import { markAsStream, streamWatch } from "../event_stream.ts";
import { compactedProblem, invalidRequest, Problem } from "../problems.ts";
import { READ_PROBLEMS, requestedFreshness, type Route, route, type RouteCall } from "../route.ts";
import { headers, parameters } from "../schemas.ts";
import { WatchPosition } from "../watch_position.ts";

const common = {
  method: "GET",
  machine: "keyValue",
  headers: headers.watch,
  responses: {
    200: {
      description: "Server-Sent Events. The data of put, delete and expire is a Change. A " +
        "progress event only advances the id. A problem event has a Problem, and ends the stream. " +
        "With Last-Event-ID or Accept: text/event-stream, it replaces the statuses 429 and 503.",
      media: EVENTS_MEDIA,
    },
  },
  problems: [...READ_PROBLEMS, "compacted"],
} as const;

export const watchRoutes: readonly Route[] = [
  route({
    ...common,
    operationId: "watchKey",
    path: "/v1/watch/{key}",
    summary: "Stream the changes of a key",
    parameters: parameters.watchKey,
    handle: (call) => streamChanges(call, singleKeyRange(call.key)),
  }),
  route({
    ...common,
    operationId: "watchPrefix",
    path: "/v1/watch",
    summary: "Stream the changes of the keys with a prefix",
    parameters: parameters.watchPrefix,
    handle: (call) =>
      streamChanges(call, prefixRange(fromByteString(call.parameters.prefix ?? ""))),
  }),
];

async function streamChanges(
  call: RouteCall<z.output<typeof parameters.watchKey>, z.output<typeof headers.watch>>,
  keys: KvKeys,
): Promise<null> {
  const { cluster, parameters: { from = 0, previous = false } } = call;
  const position = new WatchPosition(call.headers["Last-Event-ID"] ?? "", from);
  const freshness = requestedFreshness(call.parameters);
  // A future `from` produces ids in the future.
  if (position.fromRevision > from || position.resumesMidRevision) {
    markAsStream(call);
    await checkEventId(cluster, { position, keys, freshness });
  }
  const watch = encodeKvWatch({
    keys,
    from: position.fromRevision,
    withPrevious: previous,
    withoutPuts: false,
    withoutDeletes: false,
  });
  return await streamWatch(call, { watch, freshness }, (bytes) => {
    const result = decodeKvResult(bytes);
    if (result.type === "compacted") return compactedProblem(result.keptFrom);
    if (result.type === "invalid") return invalidRequest(result.message);
    return result.type === "changes" ? position.formatEvents(result) : null;
  });
}

/** Throws unless this cluster's history has the revision of the client's last event. */
async function checkEventId(
  cluster: ClusterCalls,
  { position, keys, freshness }: {
    readonly position: WatchPosition;
    readonly keys: KvKeys;
    readonly freshness: QueryFreshness;
  },
): Promise<void> {
  // The store rejects a read at a revision that is in the future or that a restore has discarded.
  const query = encodeKvQuery({
    ...PLAIN_RANGE,
    // The client may read the first key of its watch. A key cannot be empty.
    keys: singleKeyRange(keys.key.length > 0 ? keys.key : Uint8Array.of(0)),
    revision: position.resumedAfter,
    withValues: false,
  });
  let result = decodeKvResult((await cluster.query(query, freshness)).result);
  if (result.type === "futureRevision" && freshness.consistency === "stale") {
    // This node may only be behind.
    result = decodeKvResult((await cluster.query(query, requestedFreshness({}))).result);
  }
  if (result.type === "futureRevision") throw unknownIdProblem(result.revision);
  // The store checks the revision before a watch's first one, which covers the other ids.
  if (result.type === "compacted" && position.resumesMidRevision) {
    throw compactedProblem(result.keptFrom);
  }
}

/** Without this error, the watch would skip all changes until the cluster reaches the id. */
function unknownIdProblem(revision: Index): Problem {
  const detail = "The Last-Event-ID does not belong to this cluster's history, which ends at " +
    `revision ${revision}`;
  return new Problem("compacted", detail, {
    why: ["the id is from another cluster, or the cluster was restored or created again"],
  });
}
