/**
 * Finds the route of a request, validates the request, and sends the route's response or a problem.
 *
 * @module
 */
import type { Clock } from "../../../base/runtime/runtime.ts";
import { fromByteString } from "../../../base/text/byte_string.ts";
import type { ClusterId } from "../../../base/types.ts";
import { noSqlStoreError } from "../../../base/advice/state_machine_advice.ts";
import type { Http1Exchange } from "../http/http1/http1_exchange.ts";
import { RESENDING_DENO_FIX, resendRefusal } from "../http/resending_clients.ts";
import { NO_CUSTOM_MACHINE_FIX } from "./api_advice.ts";
import { browserRequestProblem, PASSIVE_HEADER_LINES } from "./browser_guard.ts";
import type { ClusterCalls } from "./cluster_calls.ts";
import { EVENTS_MEDIA, REJECTION_MS, rejectionStream } from "./event_source.ts";
import { keyRoutes } from "./routes/key_routes.ts";
import { leaseRoutes } from "./routes/lease_routes.ts";
import { lockRoutes } from "./routes/lock_routes.ts";
import { machineRoutes } from "./routes/machine_routes.ts";
import { openApiDocument } from "./openapi.ts";
import { errorToProblem, invalidRequest, Problem, PROBLEM_TYPE } from "./problems.ts";
import { percentDecode } from "./request_text.ts";
import { JSON_MEDIA, jsonReply, type Reply, type Route, route } from "./route.ts";
import { headers, parameters } from "./schemas.ts";
import {
  isSqlRequest,
  keyedWriteProblem,
  sqlErrorResponse,
  type SqlRoutes,
  VERSION_PATHS,
} from "./sql_requests.ts";
import { subscribeRoute } from "./routes/subscribe_route.ts";
import { readHeaders, readParameters } from "./validation.ts";
import { watchRoutes } from "./routes/watch_routes.ts";

export interface RouterContext {
  readonly clock: Clock;
  readonly machine: NonNullable<Route["machine"]> | "sql";
  /** Null unless the node runs the SQL store. */
  readonly sqlRoutes: SqlRoutes | null;
  /** Absent while the node is starting. */
  readonly clusterId?: (() => ClusterId) | undefined;
  /** Null if the request has a valid token, which a web page cannot have obtained. */
  readonly knownHosts: (() => readonly string[]) | null;
  /** @throws {Problem} If the node does not serve this client. */
  readonly cluster: () => ClusterCalls;
}

/** With the headers, a chunk fits into the buffer that a connection reuses for its writes. */
const CHUNK_BYTES = 60 * 1024;

let document: Reply | null = null;

const describe = route({
  operationId: "getOpenApi",
  method: "GET",
  path: "/v1/openapi.json",
  summary: "Read this document",
  parameters: parameters.none,
  headers: headers.none,
  responses: { 200: { description: "The OpenAPI document.", media: JSON_MEDIA } },
  problems: [],
  handle: () => Promise.resolve(document ??= jsonReply(openApiDocument(ROUTES))),
});

export const ROUTES: readonly Route[] = [
  ...keyRoutes,
  ...watchRoutes,
  ...leaseRoutes,
  ...lockRoutes,
  ...machineRoutes,
  subscribeRoute,
  describe,
];

/** The routes of each path. A path that takes a key ends with the slash before the key. */
const BY_PATH = new Map<string, Route[]>();
for (const one of ROUTES) {
  const path = one.path.replace(/\{\w+\}$/, "");
  BY_PATH.set(path, [...BY_PATH.get(path) ?? [], one]);
}

/** Routes one request of the HTTP API, and sends the response or the error. It never rejects. */
export async function handleRequest(
  exchange: Http1Exchange,
  context: RouterContext,
): Promise<void> {
  const responseHeaders: Record<string, string> = {};
  exchange.addHeaders(responseHeaders, PASSIVE_HEADER_LINES);
  const { method, path } = exchange;
  const isSql = isSqlRequest(exchange, context.sqlRoutes);
  let isAdmitted = false;
  try {
    const cluster = context.cluster();
    const fromPage = browserRequestProblem(exchange, context.knownHosts);
    if (fromPage !== null) throw fromPage;
    isAdmitted = true;
    if (isSql) {
      if (context.sqlRoutes === null) throw errorToProblem(noSqlStoreError()).with({ status: 501 });
      checkBodyIsPlain(exchange);
      const request = {
        method,
        path,
        body: await exchange.body(),
        clientName: cluster.clientName,
        signal: exchange.signal,
        abortIfHalfClosed: () => exchange.abortIfHalfClosed(),
        writeRefusal: sqlWriteRefusal(exchange),
      };
      const reply = await context.sqlRoutes(request, {
        call: (call, signal) => cluster.call(call, signal),
      });
      return exchange.respond(reply.status, reply.contentType, inChunks(reply.body));
    }
    const { found, key } = findRoute(exchange, responseHeaders, context.sqlRoutes !== null);
    const served = context.machine === "sql" ? "keyValue" : context.machine;
    const isLiveSql = context.machine === "sql" && found === subscribeRoute;
    if ((found.machine ?? served) !== served && !isLiveSql) {
      throw wrongStateMachineProblem(context.machine);
    }
    if (found.body !== undefined) checkBodyIsPlain(exchange);
    const reply = await found.handle({
      key,
      parameters: readParameters(found.parameters, exchange.query),
      headers: readHeaders(found.headers, exchange),
      body: rejectUnexpectedBody(await exchange.body(), found),
      cluster,
      sqlClusterId: isLiveSql ? context.clusterId : undefined,
      clock: context.clock,
      exchange,
      responseHeaders,
      // A route that takes no key is safe to repeat.
      unkeyedWriteRefusal: "Idempotency-Key" in found.headers.shape
        ? resendRefusal(exchange)
        : null,
    });
    if (reply !== null) exchange.respond(reply.status, reply.contentType, reply.body);
  } catch (error) {
    let problem = errorToProblem(error);
    // This node refused the client, but another node may have applied an earlier attempt.
    if (!isAdmitted && method !== "GET" && exchange.header("idempotency-key") !== null) {
      problem = problem.with({ applied: "unknown" });
    }
    const events = rejectionStream(exchange, problem);
    if (events !== null) {
      exchange.beginStream(200, EVENTS_MEDIA);
      exchange.write(events);
      // A stopping node would reset the connection during the delay, which can discard the event.
      const isStopping = isAdmitted && problem.code === "shutdown";
      return isStopping ? exchange.end() : exchange.endAfter(REJECTION_MS);
    }
    const isVersionCheck = context.sqlRoutes && method === "GET" && VERSION_PATHS.includes(path);
    if (problem.status === 401 && isVersionCheck) return exchange.respond(200, JSON_MEDIA, "{}");
    if (problem.status === 401) responseHeaders["www-authenticate"] = "Bearer";
    if (problem.status === 415) responseHeaders["accept-encoding"] = "identity";
    if (problem.status === 429 || problem.status === 503) responseHeaders["retry-after"] = "1";
    if (isSql) return exchange.respond(problem.status, JSON_MEDIA, sqlErrorResponse(problem).body);
    exchange.respond(problem.status, PROBLEM_TYPE, `${problem.toJson()}\n`);
  }
}

/** SQL has no request ids, so a request that is sent again would be applied again. */
function sqlWriteRefusal(exchange: Http1Exchange): Problem | null {
  if (exchange.header("idempotency-key") !== null) return keyedWriteProblem();
  const reason = resendRefusal(exchange);
  return reason === null ? null : invalidRequest(reason, RESENDING_DENO_FIX);
}

function inChunks(body: string | Uint8Array): string | Uint8Array | Uint8Array[] {
  if (typeof body === "string" || body.length <= CHUNK_BYTES) return body;
  const length = Math.ceil(body.length / CHUNK_BYTES);
  return Array.from({ length }, (_, at) => body.subarray(at * CHUNK_BYTES, (at + 1) * CHUNK_BYTES));
}

function findRoute(
  { method, path }: Http1Exchange,
  responseHeaders: Record<string, string>,
  hasSql: boolean,
): { readonly found: Route; readonly key: Uint8Array } {
  const keyAt = path.indexOf("/", "/v1/".length) + 1 || path.length;
  const routes = BY_PATH.get(path.slice(0, keyAt));
  if (routes === undefined) {
    const usual = hasSql ? "SQL has the path /v2/pipeline" : "a key has the path /v1/kv/KEY";
    throw new Problem("not_found", `There is no route for the path ${path.slice(0, 100)}`, {
      fix: [`${usual}; see /v1/openapi.json for the other routes`],
    });
  }
  const found = routes.find((one) => one.method === (method === "HEAD" ? "GET" : method));
  if (found === undefined) {
    const allowed = routes.map((one) => one.method === "GET" ? "GET, HEAD" : one.method).join(", ");
    responseHeaders.allow = allowed;
    throw new Problem("method_not_allowed", `Cannot use ${method} on ${routes[0]!.path}`, {
      fix: [`use one of these methods: ${allowed}`],
    });
  }
  if (keyAt === path.length && path.endsWith("/")) {
    throw invalidRequest(
      `Cannot use an empty ${found.path.slice(keyAt + 1, -1)}`,
      "in a script, check for an empty variable" +
        (found.path.endsWith("{key}") ? "; to list the keys: GET /v1/kv?prefix=PREFIX" : ""),
    );
  }
  return { found, key: fromByteString(percentDecode(path.slice(keyAt))) };
}

/** Ignoring these headers would replace a value with a fragment or with compressed bytes. */
function checkBodyIsPlain(exchange: Http1Exchange): void {
  if (exchange.header("content-range") !== null) {
    throw invalidRequest("The header Content-Range is not supported", "send the entire body");
  }
  if ((exchange.header("content-encoding")?.toLowerCase() ?? "identity") === "identity") return;
  throw invalidRequest(
    "The header Content-Encoding is not supported",
    "send the body uncompressed, or omit the header to store the compressed bytes",
  ).with({ status: 415 });
}

function rejectUnexpectedBody(bytes: Uint8Array, { body, method, path }: Route): Uint8Array {
  if (body !== undefined || bytes.length === 0) return bytes;
  throw invalidRequest(
    `${method} ${path} takes no body`,
    "put the parameters in the query string: see /v1/openapi.json",
  );
}

function wrongStateMachineProblem(machine: RouterContext["machine"]): Problem {
  const [runs, fix] = ({
    custom: ["a custom state machine", "use POST /v1/propose and POST /v1/query"],
    keyValue: ["the key-value store", NO_CUSTOM_MACHINE_FIX],
    sql: ["the SQL store", "use a libSQL client, or POST /v2/pipeline"],
  } as const)[machine];
  return new Problem(
    "wrong_state_machine",
    `This route is not available, because the cluster runs ${runs}`,
    { fix: [fix] },
  );
}
