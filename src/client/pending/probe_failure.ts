/**
 * The reasons why a node did not respond to a client, each with a code and a message.
 *
 * @module
 */
import type { ReasonCode } from "../../base/reason_codes.ts";

/** The reason why a node did not respond. Later versions may add codes. */
export type ProbeFailureCode =
  /** The host responded, but no process listens on the port. */
  | "connection_refused"
  /** Connecting or the request timed out. The node may still be running. */
  | "no_response"
  /** The host name could not be resolved. */
  | "name_not_resolved"
  /** The node at the address is uninitialized: it has no node id yet. */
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

/** The reason why a node did not respond, as a code and a message. */
export interface ProbeFailure {
  /** The machine-readable reason. */
  readonly code: ProbeFailureCode;
  /** The human-readable reason. For `uninitialized`, it states what the node is waiting for. */
  readonly detail: string;
  /** The specific reason for a `denied` failure, if that reason has a code. */
  readonly reasonCode?: ReasonCode;
  /** For `not_ready`: true if the node has an id, but its data directory has no cluster data. */
  readonly isEmpty?: boolean;
}

/** True if a node responded at the address, but has no data of any cluster. */
export function isEmptyNode(failure: ProbeFailure | null | undefined): boolean {
  return failure?.code === "uninitialized" || failure?.isEmpty === true;
}

/**
 * Maps the reason code of a failed connection to the code of a probe failure. Not used for denied
 * connections.
 */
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

/** Converts a failed attempt to reach a node into a `ProbeFailure`. */
export function probeFailureOf({ kind, reason, reasonCode, waitsFor, isEmpty }: {
  readonly kind: string;
  readonly reason: string;
  readonly reasonCode?: ReasonCode | undefined;
  readonly waitsFor?: string;
  readonly isEmpty?: boolean;
}): ProbeFailure {
  if (kind === "denied") {
    return { code: "denied", detail: reason, ...(reasonCode && { reasonCode }) };
  }
  return {
    code: probeFailureCodeOf(reasonCode),
    detail: waitsFor ?? reason,
    ...(isEmpty && { isEmpty }),
  };
}
