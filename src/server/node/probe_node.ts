/**
 * Short calls that find out which node responds at an address.
 *
 * @module
 */
import { ADDRESS_CHECK_TIMEOUT_MS } from "../../base/limits.ts";
import { callNode, type NodeCall } from "../../core/transport/call_node.ts";
import type { HelloReply } from "../../core/wire/messages/hello.ts";
import type { ThisNode } from "./this_node.ts";

/** Requests the node's status, unless the node rejects the handshake. */
export function statusRequest({ refusal }: HelloReply): ReturnType<NodeCall["request"]> {
  return refusal === "none" ? { type: "status", correlationId: 1 } : null;
}

/** Without a `request`, only performs the handshake. */
export function probeNode(
  { runtime }: ThisNode,
  call: Pick<NodeCall, "address" | "hello" | "signal">,
  request: NodeCall["request"] = () => null,
): ReturnType<typeof callNode> {
  const timeoutMs = ADDRESS_CHECK_TIMEOUT_MS;
  return callNode(runtime, { ...call, request, connectTimeoutMs: timeoutMs, timeoutMs });
}
