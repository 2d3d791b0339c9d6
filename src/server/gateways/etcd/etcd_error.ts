/**
 * The errors of the etcd API. The messages are identical to etcd's, because clients compare them as
 * strings.
 *
 * @module
 */

import { GRPC_STATUS, type GrpcStatus } from "../http/grpc_status.ts";

export { GRPC_STATUS, type GrpcStatus };

export class EtcdError extends Error {
  /** Stable under minification. */
  override readonly name = "EtcdError";
  readonly status: GrpcStatus;
  /** The name of the standard etcd error, or undefined for any other error. */
  readonly kind: keyof typeof TEXTS | undefined;

  /** `message` is sent to the client unchanged. */
  constructor(status: GrpcStatus, message: string, kind?: keyof typeof TEXTS) {
    super(message);
    this.kind = kind;
    this.status = status;
  }
}

const TEXTS = {
  emptyKey: ["invalidArgument", "key is not provided"],
  keyNotFound: ["invalidArgument", "key not found"],
  valueProvided: ["invalidArgument", "value is provided"],
  leaseProvided: ["invalidArgument", "lease is provided"],
  tooManyOperations: ["invalidArgument", "too many operations in txn request"],
  duplicateKey: ["invalidArgument", "duplicate key given in txn request"],
  requestTooLarge: ["invalidArgument", "request is too large"],
  leaseNotFound: ["notFound", "requested lease not found"],
  permissionDenied: ["permissionDenied", "permission denied"],
  noSpace: ["resourceExhausted", "mvcc: database space exceeded"],
  tooManyRequests: ["resourceExhausted", "too many requests"],
  leaseExists: ["failedPrecondition", "lease already exists"],
  authNotEnabled: ["failedPrecondition", "authentication is not enabled"],
  userNotFound: ["failedPrecondition", "user name not found"],
  roleNotFound: ["failedPrecondition", "role name not found"],
  notLeader: ["failedPrecondition", "not leader"],
  badTransferee: ["failedPrecondition", "bad leader transferee"],
  compacted: ["outOfRange", "mvcc: required revision has been compacted"],
  futureRevision: ["outOfRange", "mvcc: required revision is a future revision"],
  ttlTooLarge: ["outOfRange", "too large lease TTL"],
  noLeader: ["unavailable", "no leader"],
  timedOut: ["unavailable", "request timed out"],
  stopped: ["unavailable", "server stopped"],
  corrupt: ["dataLoss", "corrupt cluster"],
} as const satisfies Record<string, readonly [keyof typeof GRPC_STATUS, string]>;

export function etcdError(what: keyof typeof TEXTS): EtcdError {
  const [status, text] = TEXTS[what];
  return new EtcdError(GRPC_STATUS[status], `etcdserver: ${text}`, what);
}
