/**
 * Reason codes state why a connection or a request failed. Code decides by them, never by the text
 * of a message, so that messages can be reworded.
 *
 * @module
 */

/** The codes that a node sends with a refusal. The strings are on the wire, and never change. */
export type RefusalCode =
  /** The node accepts only TLS connections, and the dialer did not use TLS. */
  | "tls_required"
  /** The dialer uses TLS, and the other side does not support it, or not version 1.3. */
  | "tls_unsupported"
  /** A certificate was issued by an authority that the other side does not trust. */
  | "untrusted_authority"
  /** A certificate, or that of its authority, is not valid yet. */
  | "certificate_not_yet_valid"
  /** A certificate has expired. */
  | "certificate_expired"
  /** The certificate of an authority has expired. */
  | "authority_expired"
  /** The node has no id yet. */
  | "uninitialized"
  /** Several clusters share the port, and the requested cluster is not among them. */
  | "cluster_not_on_port"
  /** The node id belongs to a member that has another data directory. */
  | "id_in_use"
  /** A server tried to join with the id of the witness. */
  | "member_is_witness"
  /** A witness tried to join with the id of a server. */
  | "member_is_server"
  /** The program of the node cannot read the format of the cluster. */
  | "format_unsupported"
  /** The program of the node lacks a version of the state machine that the cluster needs. */
  | "machine_version_missing"
  /** The request id was already used for a different command. */
  | "request_id_reused"
  /** The state machine cannot apply an entry. Arguments: the failure, and the advice. */
  | "node_stuck";

/** A reason that the dialer determines itself. It is never accepted from another node. */
export type ConnectionCode =
  /** The host responded, and no process listens on the port. */
  | "connection_refused"
  /** The dial, the handshake or the request timed out. */
  | "no_response"
  /** The host name could not be resolved. */
  | "name_not_resolved"
  /** The node refused the connection for a temporary reason that has no more specific code. */
  | "not_ready"
  /** The response is not a message of this protocol. */
  | "wrong_protocol"
  /** The node belongs to another cluster than the requested one. */
  | "wrong_cluster"
  /** Another member now has the address of this member. */
  | "address_reused";

/** Why a connection or a request failed. Later versions may add codes. */
export type ReasonCode = RefusalCode | ConnectionCode;

/** The machine-readable reason of a failure. */
export interface CodedReason {
  /** Absent if no code describes the failure. */
  readonly reasonCode?: ReasonCode | undefined;
  /** The parts of the message that the receiver shows separately; the code defines their order. */
  readonly reasonArgs?: readonly string[] | undefined;
}

/** Copies the reason of a failure, for the error that wraps it. */
export function codedReasonOf({ reasonCode, reasonArgs }: CodedReason): CodedReason {
  if (reasonCode === undefined) return {};
  return reasonArgs === undefined ? { reasonCode } : { reasonCode, reasonArgs };
}

/** True if a certificate was refused for its dates, which a clock change or a renewal can fix. */
export function isAboutDates(code: ReasonCode | undefined): boolean {
  return code === "certificate_not_yet_valid" || code === "certificate_expired" ||
    code === "authority_expired";
}

/** True if an error, or an error in its chain of causes, has the reason code. */
export function hasReasonCode(error: unknown, code: ReasonCode): boolean {
  if (!(error instanceof Error)) return false;
  return (error as CodedReason).reasonCode === code || hasReasonCode(error.cause, code);
}
