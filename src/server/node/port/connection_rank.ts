/**
 * Decides from a connection's handshake which capacity of the node it may use.
 *
 * @module
 */
import type { Hello } from "../../../wire/messages/hello.ts";

/**
 * From the lowest priority to the highest. A `forwarder` carries the writes of another node's
 * clients. An `operator` is an administrative command, or a request from another node.
 */
export const RANKS = ["client", "forwarder", "operator", "peer"] as const;

export type Rank = typeof RANKS[number];

/**
 * Returns the rank of a connection: `peer`, `forwarder`, `operator` or `client`. With TLS, the
 * certificate must support what the handshake claims. An operator's certificate alone is not
 * enough, because applications use such certificates too.
 *
 * @param rankMax The highest rank that the certificate supports: `peer` for a node's certificate
 *   or a plaintext connection.
 */
export function rankOf(hello: Hello, rankMax: Rank): Rank {
  const isNode = rankMax === "peer";
  if (hello.role !== "client") return isNode ? "peer" : "client";
  if (hello.forwarding === "done") return isNode ? "forwarder" : "client";
  return hello.isAdministrative === true && rankMax !== "client" ? "operator" : "client";
}
