/**
 * A gateway, as a node sees it: a port for programs that speak the protocol of another system.
 * Whoever starts the node hands it in, so the node knows none of them.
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

/** What operators ask of a node through a gateway. */
export interface AdministeredNode {
  readings(): NodeReadings;
  transferLeadership(target: NodeId): Promise<unknown>;
}

/** A node that answers. */
export interface AnsweringNode {
  readonly node: ThisNode;
  readonly requests: Requests & AdministeredNode;
  readonly store: KeyValueStore;
  readonly access: AccessControl;
}

/** It listens from before the node opens its data, and stops with the node's own port. */
export interface Gateway extends Service {
  /** Where it listens. */
  readonly address: Address;
  /** Clients that are connected. */
  readonly connectionCount: number;
  /** The calls of all clients so far. */
  readonly calls: readonly CallReadings[];
  /** Has this node answer from now on. */
  serve(node: AnsweringNode): void;
  /** Listens where the node's own port does, if it has the same name. */
  follow(neighbours: Neighbours): Promise<void>;
  /**
   * Listens no more and sends its clients elsewhere, while the node still works. Resolves when they
   * have the answers to all that they have sent.
   */
  leave(): Promise<void>;
  /** Listens no more; who is connected gets the answers that there are. */
  stop(): void;
}

/** Makes a gateway listen. */
export type OpenGateway = (port: Port, listen: EtcdOptions) => Promise<Gateway>;
