/**
 * Recognizes a node or client whose release is too old to work with this one.
 *
 * @module
 */
import { type Format, FORMAT_FLOOR, type NodeId } from "../../base/types.ts";
import { type HelloReply, PROTOCOL_VERSION_MIN } from "../wire/messages/hello.ts";

/**
 * True if a node with this protocol version and data format is older than release 0.7.0. Releases
 * 0.4.0 to 0.11.0 have the same protocol version, so only the format distinguishes them.
 */
export function isUnsupportedRelease(protocol: number, formatMax: Format): boolean {
  return protocol <= PROTOCOL_VERSION_MIN && formatMax < FORMAT_FLOOR;
}

export function unsupportedNodeReason(nodeId: NodeId): string {
  return `Node ${nodeId} runs a raft release before 0.7.0, which does not work with this release: ` +
    "take a backup, stop all nodes, and start each with the new release on its data directory";
}

/** Returns a refusal if the reply comes from an unsupported release, and else the reply itself. */
export function refuseUnsupportedRelease(reply: HelloReply): HelloReply {
  const { refusal, reasonCode, protocol, formatMax, nodeId } = reply;
  const lacksProtocol = refusal === "noCommonVersion" && reasonCode === undefined;
  const showsRelease = refusal === "none" || lacksProtocol;
  if (!showsRelease || !isUnsupportedRelease(protocol, formatMax)) return reply;
  const reason = unsupportedNodeReason(nodeId);
  return { ...reply, refusal: "noCommonVersion", reason, reasonCode: "release_unsupported" };
}
