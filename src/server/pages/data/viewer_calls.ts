/**
 * Sends a call in the name of a viewer. The node that runs the call then applies the roles and the
 * access rules, as it does for a client of the HTTP API.
 *
 * @module
 */
import { DeniedError, RaftError } from "../../../base/errors.ts";
import { pause } from "../../../base/runtime/pause.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { responseError } from "../../../client/connections/response_error.ts";
import { isTemporary } from "../../../client/retry_rule.ts";
import type { Requests } from "../../../core/driver/requests/requests.ts";
import type { Caller } from "../../../core/wire/messages/hello.ts";
import { errorCodeOf } from "../../node/clients/error_code.ts";
import { ForwardedError, Forwarders } from "../../node/clients/forwarder.ts";

export type CallingNode = Requests & { readonly runtime: Runtime };

interface ViewerCall {
  /** The viewer's identities. If the cluster denies one, the next is tried. */
  readonly callers: readonly Caller[];
  readonly request: Uint8Array;
  readonly signal: AbortSignal;
}

export const LEADER_WAIT_MS = 5_000;
const RETRY_MS = 100;

/** The call must not write, because it is repeated after a lost reply. */
export async function callAsViewer(node: CallingNode, call: ViewerCall): Promise<Uint8Array> {
  const { callers: [caller, ...others], request, signal } = call;
  if (caller === undefined) throw new DeniedError("The request has no credential");
  const { clock } = node.runtime;
  const forwarders = new Forwarders(node.runtime, node);
  const leader = forwarders.acquire(caller).node;
  signal.addEventListener("abort", () => forwarders.close());
  const endMs = clock.nowMs() + LEADER_WAIT_MS;
  for (;;) {
    signal.throwIfAborted();
    try {
      return await leader.call(request, caller, { signal, address: "web page" });
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      const answer = error instanceof ForwardedError ? error.answer : null;
      const code = answer?.code ?? errorCodeOf(error);
      const cause = (answer && responseError(answer, () => ({}))) ?? error;
      if (cause instanceof DeniedError && others.length > 0) {
        return await callAsViewer(node, { ...call, callers: others });
      }
      if (!isTemporary(code) || clock.nowMs() >= endMs) throw cause;
    } finally {
      forwarders.close();
    }
    await pause(RETRY_MS, { clock, signal });
  }
}
