/**
 * Reason codes identify why a connection or a request failed. Code must branch on them and never on
 * the message text, which may be reworded.
 *
 * @module
 */

/**
 * The reason codes that a node sends when it refuses a connection or a request. The strings are
 * part of the wire protocol and never change.
 */
export type RefusalCode =
  /** The node accepts only TLS connections, and the connecting side did not use TLS. */
  | "tls_required"
  /** The connecting side uses TLS, but the other side does not support TLS 1.3. */
  | "tls_unsupported"
  /** The other side does not trust the certificate authority (CA) of a certificate. */
  | "untrusted_authority"
  /** Like `untrusted_authority`, if the CA of either side comes from a cluster secret. */
  | "wrong_secret"
  /** A certificate or its CA certificate is not valid yet. */
  | "certificate_not_yet_valid"
  /** The other side presented no certificate. */
  | "certificate_missing"
  /** A certificate has expired. */
  | "certificate_expired"
  /** A certificate is on the other side's revocation list. */
  | "certificate_revoked"
  /** A CA certificate has expired. */
  | "authority_expired"
  /** The node has no credentials, and the client runs as another user of the same machine. */
  | "other_user"
  /** The node is uninitialized: it has no node id yet. */
  | "uninitialized"
  /** Several clusters share the port, and the requested cluster is not among them. */
  | "cluster_not_on_port"
  /** The node id belongs to a member with a different data directory. */
  | "id_in_use"
  /** A server tried to join with the id of the witness. */
  | "member_is_witness"
  /** A witness tried to join with the id of a server. */
  | "member_is_server"
  /** The release of a node or client is too old to work with the other side. */
  | "release_unsupported"
  /** The node's release cannot read the cluster's data format. */
  | "format_unsupported"
  /** The node does not support a state machine version that the cluster requires. */
  | "machine_version_missing"
  /** The node runs another kind of state machine than its cluster or its data directory. */
  | "machine_kind_differs"
  /** The request id was already used for a different command. */
  | "request_id_reused"
  /** A query, or the schema of a command, has exceeded the time limit for handlers. */
  | "handler_timeout"
  /** The witness is full and a server is unreachable or behind, so a write would have one copy. */
  | "witness_full"
  /** The state machine cannot apply an entry. `reasonArgs` holds the failure, then the advice. */
  | "node_stuck";

/**
 * The reason codes that the connecting side determines locally. They are never accepted from a
 * remote node.
 */
export type ConnectionCode =
  /** The host is reachable, but no process is listening on the port. */
  | "connection_refused"
  /** The connection attempt, the handshake or the request timed out. */
  | "no_response"
  /** The host name could not be resolved. */
  | "name_not_resolved"
  /** The node refused the connection for a temporary reason that has no more specific code. */
  | "not_ready"
  /** The response is not a valid message of this library's protocol. */
  | "wrong_protocol"
  /** The node belongs to a different cluster than the one requested. */
  | "wrong_cluster"
  /** A different member responded at the address of the requested member. */
  | "address_reused";

/** The reason why a connection or a request failed. Later versions may add codes. */
export type ReasonCode = RefusalCode | ConnectionCode;

/** The machine-readable reason of a failure. */
export interface CodedReason {
  /** The reason code. Absent if no code describes the failure. */
  readonly reasonCode?: ReasonCode | undefined;
  /**
   * Parts of the error message that the receiver displays separately. Their meaning and order
   * depend on `reasonCode`.
   */
  readonly reasonArgs?: readonly string[] | undefined;
}

/** Extracts the reason fields, for copying to a wrapping error. */
export function codedReasonOf({ reasonCode, reasonArgs }: CodedReason): CodedReason {
  if (reasonCode === undefined) return {};
  return reasonArgs === undefined ? { reasonCode } : { reasonCode, reasonArgs };
}

/** True if the code reports a certificate or a CA that is outside its validity period. */
export function isValidityCode(code: ReasonCode | undefined): boolean {
  return code === "certificate_not_yet_valid" || code === "certificate_expired" ||
    code === "authority_expired";
}

/** True if `error` or any of its causes has the reason code. */
export function hasReasonCode(error: unknown, code: ReasonCode): boolean {
  if (!(error instanceof Error)) return false;
  return (error as CodedReason).reasonCode === code || hasReasonCode(error.cause, code);
}
