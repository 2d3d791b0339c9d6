/**
 * The query notice: a node sends it just before it runs queries of that connection on a custom state
 * machine. Such a query can block the process for any time. If the notice is the last message on a
 * silent connection, the client must not send those queries to another node, which would block too.
 *
 * The notice is a query answer to request 0 that names the node. A keepalive has the same form and
 * names no node. Older clients ignore both, so the notice needs no new protocol version.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";
import type { ClientMessage, QueryAnswer } from "./client_messages.ts";

const NO_RESULT = new Uint8Array(0);

/** The notice that node `servedBy` sends. */
export function queryNotice(servedBy: NodeId): QueryAnswer {
  return { type: "queryAnswer", requestId: 0, servedBy, index: 0, ageMs: 0, result: NO_RESULT };
}

/** Distinguishes the notice from responses and keepalives. */
export function isQueryNotice(message: ClientMessage): boolean {
  return message.type === "queryAnswer" && message.requestId === 0 && message.servedBy !== 0;
}
