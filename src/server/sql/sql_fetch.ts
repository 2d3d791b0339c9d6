/**
 * Connects a libSQL client to the cluster without an HTTP port.
 *
 * @module
 */
import { checkFreshness, checkObject, invalidArgument } from "../../base/checks.ts";
import type { Bytes } from "../../base/types.ts";
import { clusterClient, sendCall } from "../../client/proposer.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import { errorToProblem } from "../gateways/api/problems.ts";
import { keyedWriteProblem, sqlErrorResponse } from "../gateways/api/sql_requests.ts";
import type { Raft } from "../library/raft.ts";
import { serveHrana } from "./hrana_routes.ts";
import { withLeaseReads } from "./lease_reads.ts";
import { createCallSender } from "./send_call.ts";

/**
 * Returns a `fetch` function for a libSQL client, as in
 * `createClient({ url: "http://raft", fetch: sqlFetch(raft) })`. This form has the default options,
 * and also serves as a callback, as in `clients.map(sqlFetch)`.
 *
 * @param target A node in this process, or a client of the cluster.
 * @returns The function for the client's `fetch` option.
 */
export function sqlFetch(
  target: Raft | RaftClient,
): (input: Request | URL | string, init?: RequestInit) => Promise<Response>;
/**
 * Returns a `fetch` function for a libSQL client, as in
 * `createClient({ url: "http://raft", fetch: sqlFetch(raft) })`. It ignores the host in the URL, and
 * sends each request with the permissions of `target`. A node in this process runs reads itself, and
 * sends the rest to the leader. Aborting a request rejects it at once, and cancels it unless its
 * commit has begun.
 *
 * @param target A node in this process, or a client of the cluster.
 * @param options With `consistency: "lease"`, a leader with `leaseReads` answers queries without
 * contacting a quorum. With `consistency: "stale"`, reads need no quorum and may miss recent commits,
 * and writes fail. `maxAgeMs` then limits the age of the data; the default, 0, allows any age.
 * @returns The function for the client's `fetch` option.
 */
export function sqlFetch(
  target: Raft | RaftClient,
  options?: {
    readonly consistency?: "linearizable" | "lease" | "stale";
    readonly maxAgeMs?: number;
  },
): (input: Request | URL | string, init?: RequestInit) => Promise<Response>;
export function sqlFetch(
  target: Raft | RaftClient,
  options: {
    readonly consistency?: "linearizable" | "lease" | "stale";
    readonly maxAgeMs?: number;
  } = {},
): (input: Request | URL | string, init?: RequestInit) => Promise<Response> {
  // `map` and `Array.from` pass the position of the element as the second argument.
  if (typeof options === "number") options = {};
  if (![sendCall, clusterClient].some((key) => key in Object(target))) {
    throw invalidArgument("the target", target, "a Raft or a RaftClient");
  }
  checkObject("the options", options);
  checkFreshness(options);
  const { consistency, maxAgeMs = 0, ...others } = options;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) {
    throw invalidArgument("the option", unknown, "consistency or maxAgeMs");
  }
  return async (input, init) => {
    // Some libSQL clients use their own `Request` class, which the global one cannot copy.
    const isRequest = typeof input === "object" && "url" in input && init === undefined;
    const request = isRequest ? input : new Request(input as Request, init);
    const { method, url } = request;
    const signal = request.signal ?? undefined;
    const bytes = new Uint8Array(await request.arrayBuffer());
    signal?.throwIfAborted();
    const sender = createCallSender(target, {});
    const writeRefusal = request.headers?.has("idempotency-key") ? keyedWriteProblem() : null;
    // An aborted request continues in the background, to roll back a transaction that it began.
    const served = serveHrana(
      { method, path: new URL(url).pathname, body: bytes, signal, writeRefusal },
      consistency === "lease" ? withLeaseReads(sender) : sender,
      consistency === "stale" ? maxAgeMs : undefined,
    ).catch((error) => sqlErrorResponse(errorToProblem(error)));
    const { status, contentType, body } = await unlessAborted(served, signal);
    return new Response(body as string | Bytes, {
      status,
      headers: { "content-type": contentType },
    });
  };
}

function unlessAborted<Result>(work: Promise<Result>, signal?: AbortSignal): Promise<Result> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal!.reason);
    signal?.addEventListener("abort", abort);
    work.then(resolve, reject).finally(() => signal?.removeEventListener("abort", abort));
  });
}
