/**
 * The interface through which CLI commands access a cluster. The client library implements it, and
 * tests substitute a fake.
 *
 * @module
 */
import { clientCredentials, securedRuntime } from "../client/connections/secured_runtime.ts";
import { KeyValueClient } from "../client/key_value/key_value_client.ts";
import type {
  ProposeOptions,
  ProposeOutcome,
  sendCall,
  sendRevocations,
} from "../client/proposer.ts";
import { RaftClient } from "../client/raft_client.ts";
import { reportsAttemptOnly } from "../client/retry_error.ts";
import { detectLimitedFiles } from "../adapters/detect.ts";
import type { DialingRuntime, Runtime } from "../base/runtime/runtime.ts";
import { checkTlsSource, type TlsFiles } from "../wire/security/credentials.ts";
import type { Address } from "../base/types.ts";

export type KeyValueAccess = Omit<KeyValueClient, "getText" | "getJson">;

type ClientOperation =
  | "propose"
  | "query"
  | typeof sendCall
  | typeof sendRevocations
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

/** The methods reject with the errors of the client library. */
export interface Cluster extends Pick<RaftClient, ClientOperation> {
  readonly keyValue: KeyValueAccess;
}

export interface ConnectionSettings {
  readonly endpoints: readonly Address[];
  /** Unless this is empty, a cluster with another name is rejected. */
  readonly clusterName?: string;
  /** True for a command that may use the connections that a node reserves for operators. */
  readonly isAdministrative?: boolean;
  /** Without TLS files, connections are not encrypted. */
  readonly tls?: TlsFiles | undefined;
}

export interface ConnectOptions extends ConnectionSettings {
  readonly runtime: DialingRuntime;
}

export class ConnectedCluster extends RaftClient implements Cluster {
  readonly keyValue = new KeyValueClient(this);

  /** Errors describe only this attempt, even with `--request-id`, as the CLI's exit codes do. */
  override propose(command: Uint8Array, options: ProposeOptions = {}): Promise<ProposeOutcome> {
    if (options.commandId === undefined) return super.propose(command, options);
    const attempt = { ...options, [reportsAttemptOnly]: true };
    return super.propose(command, attempt);
  }
}

/** Returns a client of the cluster, which connects lazily, on the first request. */
export async function connectCluster(options: ConnectOptions): Promise<ConnectedCluster> {
  const { runtime, tls, ...where } = options;
  const credentials = tls && clientCredentials(runtime, tls, detectLimitedFiles);
  // Validate the TLS files first, so that a local problem is not reported as a node failure.
  await credentials?.read();
  if (tls !== undefined) checkTlsSource(tls);
  // The client's public type asks for a file system, but the client uses it only for TLS.
  return new ConnectedCluster({
    ...where,
    runtime: securedRuntime(runtime, credentials) as Runtime,
  });
}
