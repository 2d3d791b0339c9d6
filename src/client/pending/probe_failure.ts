/**
 * Why a node did not respond to a client, as a code and a message.
 *
 * @module
 */
import type { ReasonCode } from "../../base/reason_codes.ts";

/** Why a node did not respond. Later versions may add codes. */
export type ProbeFailureCode =
  /** The host responded, and no process listens on the port. */
  | "connection_refused"
  /** The dial, the handshake or the request timed out. The node may be running. */
  | "no_response"
  /** The host name could not be resolved. */
  | "name_not_resolved"
  /** A node without an id runs at the address. */
  | "uninitialized"
  /** Several clusters share the port, and the requested cluster is not among them. */
  | "cluster_not_on_port"
  /** The node refused the connection for another temporary reason. */
  | "not_ready"
  /** The process at the address does not use this protocol. */
  | "wrong_protocol"
  /** Another member now has the address of this member. */
  | "address_reused"
  /** The node refused this client, or the client refused the node. See `reasonCode`. */
  | "denied"
  | "other";

/** Why a node did not respond. */
export interface ProbeFailure {
  /** The reason, for programs. */
  readonly code: ProbeFailureCode;
  /** The reason, for people. With `uninitialized`, it states what the node waits for. */
  readonly detail: string;
  /** With `denied`: the specific reason, if it has a code. */
  readonly reasonCode?: ReasonCode;
}

/** The code of a failed connection that was not denied. */
export function probeFailureCodeOf(reasonCode: ReasonCode | undefined): ProbeFailureCode {
  switch (reasonCode) {
    case "connection_refused":
    case "no_response":
    case "name_not_resolved":
    case "uninitialized":
    case "cluster_not_on_port":
    case "not_ready":
    case "wrong_protocol":
    case "address_reused":
      return reasonCode;
    default:
      return "other";
  }
}

/** Classifies the failure of a connection. */
export function probeFailureOf({ kind, reason, reasonCode, waitsFor }: {
  readonly kind: string;
  readonly reason: string;
  readonly reasonCode?: ReasonCode | undefined;
  readonly waitsFor?: string;
}): ProbeFailure {
  if (kind === "denied") {
    return { code: "denied", detail: reason, ...(reasonCode && { reasonCode }) };
  }
  return { code: probeFailureCodeOf(reasonCode), detail: waitsFor ?? reason };
}
