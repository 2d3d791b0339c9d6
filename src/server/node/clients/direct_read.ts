/**
 * Passes a SQL read of the embedding application to its own node, without the client protocol. If
 * the node fails or declines the read, the embedded client sends it again. That client then decides
 * all retries, timeouts and errors, as it does for any other call.
 *
 * @module
 */
import { admitDirectRead, type RequestOptions, sendCall } from "../../../client/proposer.ts";
import type { RaftClient } from "../../../client/raft_client.ts";
import type { Requests } from "../../../core/driver/requests/requests.ts";
import type { LateReadListener } from "../../../wire/messages/hello.ts";
import { EMBEDDED_ADDRESS } from "./embedded_client.ts";
import { readOrForward } from "./read_or_forward.ts";

/**
 * Runs a read on this node if possible, and otherwise sends it through the embedded client. The
 * request can run twice, so it must be unable to write.
 */
export function readDirectly(
  { node, client }: { readonly node: Requests; readonly client: RaftClient },
  request: Uint8Array,
  options: RequestOptions,
): Promise<Uint8Array> {
  const { signal } = options;
  const readLocally = (onLate: LateReadListener): Promise<Uint8Array | null> | null => {
    // The embedded client has every permission too.
    const origin = { address: EMBEDDED_ADDRESS, isUnrestricted: true, signal, onLate };
    const reply = node.leader?.id === node.nodeId
      ? node.call(request, null, origin)
      : node.callLocally?.(request, null, origin);
    return reply?.catch(() => null) ?? null;
  };
  // Runs if this node fails or declines the read, or if its reply is late.
  const forward = (signal: AbortSignal | undefined): Promise<Uint8Array> =>
    client[sendCall](request, { ...options, signal }, { hasTriedNearest: true });
  const read = (): Promise<Uint8Array> => readOrForward({ readLocally, forward }, signal);
  const admittedReply = client[admitDirectRead](request.length, read);
  if (admittedReply !== null) return admittedReply;
  // The client is busy or closed, so `read` has not run. The client queues or rejects the request.
  return client[sendCall](request, options, { isRead: () => true });
}
