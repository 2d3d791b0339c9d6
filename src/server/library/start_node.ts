/**
 * A node as it was started before {@linkcode Raft} served clients itself.
 *
 * @module
 */
import type { NodeReadings } from "../../core/observability/node_readings.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../base/types.ts";
import type { NodeStatus } from "../../core/wire/messages/node_status.ts";
import { Raft } from "./raft.ts";
import type { StopReason } from "../node/raft_node.ts";
import type { NodeOptions, RaftOptions } from "../node/options/node_options.ts";
import type { Readiness } from "../node/status/readiness.ts";

/**
 * A node that runs.
 *
 * @ignore
 * @deprecated {@linkcode Raft} has all of it.
 */
export interface RunningNode {
  readonly nodeId: NodeId;
  readonly address: Address;
  readonly clusterId: string;
  /** The node itself, for an application in the same process. */
  readonly raft: Raft;
  /** Resolves when the node has stopped, with the error that stopped it, if any. */
  readonly stopped: Promise<StopReason>;
  /** Resolves when the node listens, takes part in a cluster, or knows its leader; see `Raft`. */
  ready(readiness: Readiness): Promise<void>;
  /** How things stand, as this node sees them. */
  status(): NodeStatus;
  /** What it has counted since its start, for metrics. */
  readings(): NodeReadings;
  /** Stops the node; see `Raft`. */
  stop(options?: { readonly handOver?: boolean }): Promise<void>;
}

/**
 * Starts a node.
 *
 * @ignore
 * @deprecated `Raft.start` does the same.
 */
export function startNode(options: NodeOptions): Promise<RunningNode>;
/**
 * @ignore
 * @deprecated `Raft.start` does the same.
 */
export function startNode(runtime: Runtime, options: NodeOptions): Promise<RunningNode>;
/** @ignore */
export async function startNode(
  first: Runtime | NodeOptions,
  second?: NodeOptions,
): Promise<RunningNode> {
  const raft = await Raft.start(first as Runtime, second as RaftOptions);
  return {
    nodeId: raft.nodeId,
    address: raft.address,
    // A node that joins learns it later.
    get clusterId() {
      return raft.clusterId;
    },
    raft,
    stopped: raft.stopped,
    ready: (readiness) => raft.ready(readiness),
    status: () => raft.status(),
    readings: () => raft.readings(),
    stop: (options) => raft.stop(options),
  };
}
