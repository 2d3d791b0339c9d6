/**
 * The interface of a cluster, as commands need it. The client library provides it; tests have
 * another.
 *
 * @module
 */
import { KeyValueClient } from "../../client/key_value/key_value_client.ts";
import type { ProposeOptions, ProposeOutcome } from "../../client/proposer.ts";
import { RaftClient } from "../../client/raft_client.ts";
import { reportsAttemptOnly } from "../../client/retry_error.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import { Credentials, type TlsFiles } from "../../core/transport/credentials.ts";
import type { Address } from "../../base/types.ts";

/** The key-value operations that commands use: they read page by page where there are many keys. */
export type KeyValueAccess = Omit<KeyValueClient, "getText" | "getJson">;

/** The operations of the client that commands use as they are. */
type ClientOperation =
  | "propose"
  | "query"
  | "events"
  | "status"
  | "statusOfAll"
  | "leader"
  | "members"
  | "changeMembership"
  | "transferLeadership"
  | "triggerSnapshot"
  | "openSnapshot"
  | "observations"
  | "requestCounts"
  | "close";

/** The cluster as commands see it. Rejects with the errors of the client library. */
export interface Cluster extends Pick<RaftClient, ClientOperation> {
  /** The key-value state machine. */
  readonly keyValue: KeyValueAccess;
}

/** How a cluster is reached. */
export interface Reach {
  readonly endpoints: readonly Address[];
  /** The name of the cluster, where nodes of several share a port. */
  readonly clusterName?: string;
  /** Whether a cluster with another name is refused. */
  readonly isNameRequired?: boolean;
  /** Encrypts; plain unless given. */
  readonly tls?: TlsFiles | undefined;
}

/** A cluster, and the world that it is reached from. */
export interface ConnectOptions extends Reach {
  readonly runtime: Runtime;
}

/** A cluster by the client library, with all that this one can. */
export class ConnectedCluster extends RaftClient implements Cluster {
  /** See {@linkcode Cluster}. */
  readonly keyValue = new KeyValueClient(this);

  /** Reports the outcome of this attempt, because `--request-id` may name a first attempt. */
  override propose(command: Uint8Array, options: ProposeOptions = {}): Promise<ProposeOutcome> {
    if (options.commandId === undefined) return super.propose(command, options);
    const attempt = { ...options, [reportsAttemptOnly]: true };
    return super.propose(command, attempt);
  }
}

/** Opens a cluster by the client library; nothing is dialed before the first request. */
export async function connectCluster(options: ConnectOptions): Promise<ConnectedCluster> {
  const { runtime, tls, ...where } = options;
  if (tls === undefined) return new ConnectedCluster(runtime, where);
  // Files that cannot be used are no fault of a node: said before anything is dialed.
  await new Credentials(tls, { ...runtime, holder: "client" }).read();
  return new ConnectedCluster(runtime, { ...where, tls });
}
