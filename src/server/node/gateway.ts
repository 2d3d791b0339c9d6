/**
 * The interface between a node and a gateway, which is an extra port for clients that use the
 * protocol of another system, such as etcd. The code that starts the node passes the gateway in, so
 * the node does not depend on any implementation.
 *
 * @module
 */
import type { Requests } from "../../core/driver/requests/requests.ts";
import type { CallReadings, NodeReadings } from "../../core/observability/node_readings.ts";
import type { KeyValueStore } from "../../core/state_machine/key_value/key_value_store.ts";
import type { Address, NodeId } from "../../base/types.ts";
import type { AccessControl } from "./clients/access_control.ts";
import type { Neighbours } from "./port/named_listener.ts";
import type { Port, Service } from "./port/port.ts";
import type { EtcdOptions } from "./options/node_options.ts";
import type { ThisNode } from "./this_node.ts";

/** The administrative operations that a gateway can call on its node. */
export interface AdministeredNode {
  readings(): NodeReadings;
  transferLeadership(target: NodeId): Promise<unknown>;
}

/** The parts of a node that a gateway needs to serve requests. */
export interface AnsweringNode {
  readonly node: ThisNode;
  readonly requests: Requests & AdministeredNode;
  readonly store: KeyValueStore;
  readonly access: AccessControl;
}

/**
 * A port for another protocol. It starts to listen before the node opens its data directory, and
 * stops together with the node's main port.
 */
export interface Gateway extends Service {
  /** The address on which the gateway listens. */
  readonly address: Address;
  /** The number of open client connections. */
  readonly connectionCount: number;
  /** The metrics of all client calls since the start. */
  readonly calls: readonly CallReadings[];
  /** Starts to serve requests with this node. */
  serve(node: AnsweringNode): void;
  /**
   * Listens on the same additional addresses as the node's main port, if both use the same host
   * name. See `NamedListener`.
   */
  follow(neighbours: Neighbours): Promise<void>;
  /**
   * Stops listening and directs the clients to other nodes, while this node keeps running. Resolves
   * after the clients have received the responses to all their requests.
   */
  leave(): Promise<void>;
  /** Stops listening. Connected clients still receive the responses that are ready. */
  stop(): void;
}

/** Creates a gateway and starts its listener. */
export type OpenGateway = (port: Port, listen: EtcdOptions) => Promise<Gateway>;
