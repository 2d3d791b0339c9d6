/**
 * Connects a libSQL client to the cluster without an HTTP port.
 *
 * @module
 */
import { invalidArgument } from "../../base/checks.ts";
import type { Bytes } from "../../base/types.ts";
import { clusterClient, sendCall } from "../../client/proposer.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import { errorToProblem } from "../gateways/api/problems.ts";
import { sqlErrorResponse } from "../gateways/api/sql_requests.ts";
import type { Raft } from "../library/raft.ts";
import { serveHrana } from "./hrana_routes.ts";
import { createCallSender } from "./send_call.ts";

/**
 * Returns a `fetch` function for a libSQL client, as in
 * `createClient({ url: "http://raft", fetch: sqlFetch(raft) })`. It ignores the host in the URL, and
 * sends each request to the cluster's leader with the permissions of `target`. Aborting a request
 * rejects it at once, and the leader cancels it unless its commit has begun.
 *
 * @param target A node in this process, or a client of the cluster.
 * @returns The function for the client's `fetch` option.
 */
export function sqlFetch(
  target: Raft | RaftClient,
): (input: Request | URL | string, init?: RequestInit) => Promise<Response> {
  if (![sendCall, clusterClient].some((key) => key in Object(target))) {
    throw invalidArgument("the target", target, "a Raft or a RaftClient");
  }
  return async (input, init) => {
    // Some libSQL clients use their own `Request` class, which the global one cannot copy.
    const isRequest = typeof input === "object" && "url" in input && init === undefined;
    const request = isRequest ? input : new Request(input as Request, init);
    const { method, url } = request;
    const signal = request.signal ?? undefined;
    const bytes = new Uint8Array(await request.arrayBuffer());
    signal?.throwIfAborted();
    // An aborted request continues in the background, to roll back a transaction that it began.
    const served = serveHrana(
      { method, path: new URL(url).pathname, body: bytes, signal },
      createCallSender(target, {}),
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
