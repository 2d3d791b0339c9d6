/**
 * Decides from a connection's handshake which capacity of the node it may use.
 *
 * @module
 */
import type { PeerCertificate } from "../../../base/runtime/runtime.ts";
import { nodeNamedBy } from "../../../core/transport/node_identity.ts";
import type { Hello } from "../../../core/wire/messages/hello.ts";
import { roleOf } from "../clients/caller.ts";

/**
 * From the lowest priority to the highest. A `forwarder` carries the writes of another node's
 * clients. An `operator` is an administrative command, or a request from another node.
 */
export const RANKS = ["client", "forwarder", "operator", "peer"] as const;

export type Rank = typeof RANKS[number];

/**
 * With TLS, the certificate must support what the handshake claims. An operator's certificate alone
 * is not enough, because applications use such certificates too.
 *
 * @param certificate Null for a plaintext connection, which may claim any rank.
 */
export function rankOf(
  hello: Hello,
  certificate: PeerCertificate | null,
  mayOperate: (certificate: PeerCertificate) => boolean,
): Rank {
  const isNode = certificate === null || mayBeNode(certificate);
  if (hello.role !== "client") return isNode ? "peer" : "client";
  if (hello.forwarding === "done") return isNode ? "forwarder" : "client";
  if (hello.isAdministrative !== true) return "client";
  return isNode || mayOperate(certificate) ? "operator" : "client";
}

/** Does not use the membership, because a joining node is not a member yet. */
function mayBeNode(certificate: PeerCertificate): boolean {
  return certificate.isForServers &&
    (nodeNamedBy(certificate) !== null || roleOf(certificate) === null);
}
