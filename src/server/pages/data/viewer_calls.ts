/**
 * Sends a request in the name of a _viewer_: a user of the cluster's web page. The node that runs
 * the request then applies the roles and the access rules, as it does for a client of the HTTP API.
 *
 * @module
 */
import { DeniedError, NoQuorumError, RaftError } from "../../../base/errors.ts";
import { pause } from "../../../base/runtime/pause.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { responseError } from "../../../client/connections/response_error.ts";
import { isTemporary } from "../../../client/retry_rule.ts";
import type { LeaderHint, Requests } from "../../../core/driver/requests/requests.ts";
import type { Caller } from "../../../wire/messages/hello.ts";
import { errorCodeOf } from "../../node/clients/error_code.ts";
import { ForwardedError, Forwarder } from "../../node/clients/forwarder.ts";

/** The address under which the running statements list the page's requests. */
export const PAGE_ADDRESS = "web page";

export type CallingNode = Requests & { readonly runtime: Runtime };

interface ViewerCall {
  /**
   * The viewer's identities: one for the page's token, one for a client certificate, or both. Their
   * permissions can differ, so if the cluster denies one, the next is tried. Null is anonymous.
   */
  readonly callers: readonly (Caller | null)[];
  readonly request: Uint8Array;
  readonly signal: AbortSignal;
  /** Default: the leader. Retries wait for a leader, so a call to a follower is not retried. */
  readonly follower?: LeaderHint | undefined;
}

export const LEADER_WAIT_MS = 5_000;
const RETRY_MS = 100;

/**
 * Sends a call with the credentials of a page's viewer, and tries each credential until one is
 * allowed. The call must not write, because it is repeated after a lost reply.
 */
export async function callAsViewer(node: CallingNode, call: ViewerCall): Promise<Uint8Array> {
  const { callers, signal, follower } = call;
  const [caller, ...otherCallers] = callers;
  if (caller === undefined) throw new DeniedError("The request has no credential");
  const { clock } = node.runtime;
  const endMs = clock.nowMs() + LEADER_WAIT_MS;
  for (;;) {
    signal.throwIfAborted();
    try {
      return await sendOnce(node, caller, call);
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      const cause = originalError(error);
      if (cause instanceof DeniedError && otherCallers.length > 0) {
        return await callAsViewer(node, { ...call, callers: otherCallers });
      }
      const code = error instanceof ForwardedError ? error.answer.code : errorCodeOf(error);
      const mayRetry = follower === undefined && isTemporary(code) && clock.nowMs() < endMs;
      if (!mayRetry) throw cause;
    }
    await pause(RETRY_MS, { clock, signal });
  }
}

/** Uses a connection of its own, so that an abort can end the call by closing it. */
async function sendOnce(
  node: CallingNode,
  caller: Caller | null,
  { request, signal, follower }: ViewerCall,
): Promise<Uint8Array> {
  const target = follower ?? node.leader;
  if (target === null) throw new NoQuorumError("this node knows no leader");
  const forwarder = new Forwarder({ runtime: node.runtime, node, target }, caller);
  const close = (): void => forwarder.close();
  signal.addEventListener("abort", close);
  try {
    return await forwarder.call(request, caller, { signal, address: PAGE_ADDRESS });
  } finally {
    signal.removeEventListener("abort", close);
    close();
  }
}

/** Converts another node's error response to the typed error that a client would throw. */
function originalError(error: RaftError): Error {
  if (!(error instanceof ForwardedError)) return error;
  return responseError(error.answer, () => ({})) ?? error;
}
