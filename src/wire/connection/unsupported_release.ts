/**
 * Recognizes a node whose release is too old to work with this one.
 *
 * @module
 */
import type { NodeId } from "../../base/types.ts";
import { type HelloReply, PROTOCOL_VERSION_MIN } from "../messages/hello.ts";

export function unsupportedNodeReason(nodeId: NodeId): string {
  return `Node ${nodeId} runs a raft release before 0.12.0, which does not work with this release: ` +
    "take a backup, stop all nodes, and start each with the new release on its data directory";
}

/** Returns a refusal if the reply comes from an unsupported release, and else the reply itself. */
export function refuseUnsupportedRelease(reply: HelloReply): HelloReply {
  const { refusal, reasonCode, protocol, nodeId } = reply;
  const lacksProtocol = refusal === "noCommonVersion" && reasonCode === undefined;
  const showsRelease = refusal === "none" || lacksProtocol;
  if (!showsRelease || protocol >= PROTOCOL_VERSION_MIN) return reply;
  const reason = unsupportedNodeReason(nodeId);
  return { ...reply, refusal: "noCommonVersion", reason, reasonCode: "release_unsupported" };
}
