/**
 * A node sends a query notice to a client just before it runs that client's queries on a custom
 * state machine. Such a query can block the process indefinitely. If the connection becomes
 * unresponsive directly after the notice, the client must not retry those queries on another node,
 * because they would block that node too.
 *
 * The notice is a query response with correlation id 0 and the node's id in `servedBy`. A keepalive
 * has the same form with `servedBy` 0. A simple client can ignore both.
 *
 * @module
 */
import type { NodeId } from "../../base/types.ts";
import type { ClientMessage, QueryResponse } from "./client_messages.ts";

const NO_RESULT = new Uint8Array(0);

/** Builds the message that notifies a client that this node is about to run its queries. */
export function queryNotice(servedBy: NodeId): QueryResponse {
  return { type: "queryAnswer", correlationId: 0, servedBy, index: 0, ageMs: 0, result: NO_RESULT };
}

export function isQueryNotice(message: ClientMessage): boolean {
  return message.type === "queryAnswer" && message.correlationId === 0 && message.servedBy !== 0;
}
