/**
 * Sends a call in the name of a viewer. The node that runs the call then applies the roles and the
 * access rules, as it does for a client of the HTTP API.
 *
 * @module
 */
import { DeniedError, NoQuorumError, RaftError } from "../../../base/errors.ts";
import { pause } from "../../../base/runtime/pause.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { responseError } from "../../../client/connections/response_error.ts";
import { isTemporary } from "../../../client/retry_rule.ts";
import type { LeaderHint, Requests } from "../../../core/driver/requests/requests.ts";
import type { Caller } from "../../../core/wire/messages/hello.ts";
import { errorCodeOf } from "../../node/clients/error_code.ts";
import { ForwardedError, Forwarder } from "../../node/clients/forwarder.ts";

export type CallingNode = Requests & { readonly runtime: Runtime };

interface ViewerCall {
  /** The viewer's identities. If the cluster denies one, the next is tried. */
  readonly callers: readonly Caller[];
  readonly request: Uint8Array;
  readonly signal: AbortSignal;
  /** Default: the leader. A call to a follower is not retried. */
  readonly follower?: LeaderHint | undefined;
}

export const LEADER_WAIT_MS = 5_000;
const RETRY_MS = 100;

/** The call must not write, because it is repeated after a lost reply. */
export async function callAsViewer(node: CallingNode, call: ViewerCall): Promise<Uint8Array> {
  const { callers: [caller, ...others], request, signal, follower } = call;
  if (caller === undefined) throw new DeniedError("The request has no credential");
  const { clock } = node.runtime;
  const endMs = clock.nowMs() + LEADER_WAIT_MS;
  for (;;) {
    signal.throwIfAborted();
    const target = follower ?? node.leader;
    const forwarder = target && new Forwarder({ runtime: node.runtime, node, target }, caller);
    const close = (): void => forwarder?.close();
    signal.addEventListener("abort", close);
    try {
      if (forwarder === null) throw new NoQuorumError("this node knows no leader");
      return await forwarder.call(request, caller, { signal, address: "web page" });
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      const answer = error instanceof ForwardedError ? error.answer : null;
      const code = answer?.code ?? errorCodeOf(error);
      const cause = (answer && responseError(answer, () => ({}))) ?? error;
      if (cause instanceof DeniedError && others.length > 0) {
        return await callAsViewer(node, { ...call, callers: others });
      }
      if (follower || !isTemporary(code) || clock.nowMs() >= endMs) throw cause;
    } finally {
      signal.removeEventListener("abort", close);
      close();
    }
    await pause(RETRY_MS, { clock, signal });
  }
}
