/**
 * The interface between a node and a gateway, which is an extra port for clients that use
 * another protocol: the HTTP API or etcd's API. The code that starts the node passes the gateway in, so
 * the node does not depend on any implementation.
 *
 * @module
 */
import type { PendingWrites } from "../../client/pending/pending_writes.ts";
import type { Requests } from "../../core/driver/requests/requests.ts";
import type { CallReadings, NodeReadings } from "../../core/driver/node_readings.ts";
import type { KeyValueStore } from "../../stores/key_value/key_value_store.ts";
import type { Address, NodeId } from "../../base/types.ts";
import type { AccessControl } from "./clients/access_control.ts";
import type { ClientAdmission } from "./clients/client_admission.ts";
import type { NodeAddresses } from "./port/named_listener.ts";
import type { Port } from "./port/port.ts";
import type { ApiOptions, EtcdOptions } from "./options/node_options.ts";
import type { Dependencies } from "./dependencies.ts";

export interface AdministeredNode {
  readings(): NodeReadings;
  transferLeadership(target: NodeId): Promise<unknown>;
}

type Deps = Dependencies<
  "runtime" | "clock" | "logger" | "options" | "directory" | "port" | "driver" | "ownAddress"
>;

export interface ServingNode extends Deps {
  /** Returns null if the member does not serve the etcd API, or has not reported its URL yet. */
  readonly etcdUrlOf: (member: NodeId) => string | null;
  readonly requests: Requests & AdministeredNode;
  /** Null if the node runs a custom state machine. */
  readonly store: KeyValueStore | null;
  readonly access: AccessControl;
  readonly admission: ClientAdmission;
}

/** Listens before the node opens its data directory, and stops with the node's main port. */
export interface Gateway {
  readonly address: Address;
  readonly connectionCount: number;
  readonly calls: readonly CallReadings[];
  readonly writes?: PendingWrites;
  serve(node: ServingNode): void;
  /** Listens on the same additional addresses as the main port. See `NamedListener`. */
  follow(nodeAddresses: NodeAddresses): Promise<void>;
  /** Keeps serving until its clients have no open SQL transaction, or until `endMs`. */
  awaitTransactions?(endMs: number): Promise<void>;
  /** Directs the clients to other nodes, and resolves after all their requests have finished. */
  drain(): Promise<void>;
  /** Stops listening. Connected clients still receive the responses that are ready. */
  stop(): void;
}

export interface GatewayOpeners {
  readonly etcd?: (port: Port, options: EtcdOptions) => Promise<Gateway>;
  readonly api?: (port: Port, options: ApiOptions, machine?: object) => Promise<Gateway>;
}
