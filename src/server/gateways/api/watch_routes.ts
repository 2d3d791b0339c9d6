/**
 * The routes that stream changes as Server-Sent Events.
 *
 * If the node may miss changes, for example after it loses contact with the leader, the stream ends
 * with a `problem` event. The client then resumes on any node with `Last-Event-ID`.
 *
 * @module
 */
import type * as z from "zod/mini";
import type { Index } from "../../../base/types.ts";
import { fromByteString } from "../../../core/state_machine/byte_string.ts";
import { keyRange, prefixRange } from "../../../core/state_machine/key_value/key_range.ts";
import {
  decodeKvResult,
  encodeKvQuery,
  encodeKvWatch,
} from "../../../core/wire/messages/kv_codec.ts";
import type { QueryFreshness } from "../../../core/wire/messages/client_messages.ts";
import { type KvKeys, PLAIN_RANGE } from "../../../core/wire/messages/kv_messages.ts";
import type { ClusterCalls } from "./cluster_calls.ts";
import { EVENTS_MEDIA } from "./event_source.ts";
import { compactedProblem, invalidRequest, Problem } from "./problems.ts";
import { type Call, freshnessOf, READ_PROBLEMS, type Route, route } from "./route.ts";
import { headers, parameters } from "./schemas.ts";
import { eventText, WatchPosition } from "./watch_position.ts";

/** Clients ignore this line. */
const COMMENT = ":\n\n";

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
    handle: (call) => stream(call, keyRange(call.key)),
  }),
  route({
    ...common,
    operationId: "watchPrefix",
    path: "/v1/watch",
    summary: "Stream the changes of the keys with a prefix",
    parameters: parameters.watchPrefix,
    handle: (call) => stream(call, prefixRange(fromByteString(call.parameters.prefix ?? ""))),
  }),
];

/** Resolves after the stream has ended. Rejects if the watch fails before the response starts. */
async function stream(
  call: Call<z.output<typeof parameters.watchKey>, z.output<typeof headers.watch>>,
  keys: KvKeys,
): Promise<null> {
  const { cluster, exchange, parameters: { from = 0, previous = false } } = call;
  const position = new WatchPosition(call.headers["Last-Event-ID"] ?? "", from);
  const freshness = freshnessOf(call.parameters);
  // A future `from` produces ids in the future.
  if (position.from > from || position.resumesWithin) {
    await checkEventId(cluster, { position, keys, freshness });
  }
  const watch = encodeKvWatch({
    keys,
    from: position.from,
    withPrevious: previous,
    withoutPuts: false,
    withoutDeletes: false,
  });
  exchange.isEndless = true;
  // Reverse proxies such as nginx would otherwise delay the events.
  call.responseHeaders["x-accel-buffering"] = "no";
  let cancel = (): void => {};
  return await new Promise<null>((resolve, reject) => {
    const failed = (problem: Problem): void => {
      if (exchange.state !== "goes on") return reject(problem);
      exchange.write(eventText("problem", { data: problem.toJson() }));
      resolve(null);
    };
    exchange.listen({ cancelled: () => resolve(null), drained: () => {}, filler: COMMENT });
    const opened = cluster.watch({ watch, freshness }, {
      get takesMore(): boolean {
        return exchange.takesMore;
      },
      notify(bytes) {
        const result = decodeKvResult(bytes);
        if (result.type === "compacted") return failed(compactedProblem(result.keptFrom));
        if (result.type === "invalid") return failed(invalidRequest(result.message));
        if (result.type !== "changes") return;
        exchange.begin(200, EVENTS_MEDIA);
        exchange.write(position.eventsOf(result));
        if (exchange.method === "HEAD") resolve(null);
      },
      keepAlive() {
        if (exchange.takesMore) exchange.write(COMMENT);
      },
      failed,
    });
    cancel = opened.cancel;
    opened.started.catch(reject);
  }).finally(() => {
    // This runs outside the node's callbacks, which must not open or cancel watches. Ending the
    // response can start a pipelined request.
    cancel();
    exchange.end();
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
    keys: keyRange(keys.key.length > 0 ? keys.key : Uint8Array.of(0)),
    revision: position.resumedAfter,
    withValues: false,
  });
  let result = decodeKvResult((await cluster.query(query, freshness)).result);
  if (result.type === "futureRevision" && freshness.consistency === "stale") {
    // This node may only be behind.
    result = decodeKvResult((await cluster.query(query, freshnessOf({}))).result);
  }
  if (result.type === "futureRevision") throw unknownIdProblem(result.revision);
  // The store checks the revision before a watch's first one, which covers the other ids.
  if (result.type === "compacted" && position.resumesWithin) {
    throw compactedProblem(result.keptFrom);
  }
}

/** Without this error, the watch would skip all changes until the cluster reaches the id. */
function unknownIdProblem(revision: Index): Problem {
  const detail = `The Last-Event-ID is not from this cluster, which is at revision ${revision}`;
  return new Problem("compacted", detail, {
    why: ["the id is from another cluster, or the cluster was restored or created again"],
  });
}
