/**
 * The handle through which a simulation reaches a running node.
 *
 * @module
 */
import type { NodeReadings } from "../../../core/driver/node_readings.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import type { NodeStatus } from "../../../wire/messages/node_status.ts";
import { Raft } from "../../../server/library/raft.ts";
import type { StopReason } from "../../../server/node/raft_node.ts";
import type { NodeOptions } from "../../../server/node/options/node_options.ts";
import type { Readiness } from "../../../server/node/status/readiness.ts";

/**
 * A running node.
 *
 * @ignore
 */
export interface RunningNode {
  readonly nodeId: NodeId;
  readonly address: Address;
  readonly clusterId: string;
  /** The underlying `Raft` node, for use by the application in the same process. */
  readonly raft: Raft;
  /** Resolves when the node has stopped, with the error that stopped it, if any. */
  readonly stopped: Promise<StopReason>;
  /**
   * Resolves when the node is listening, has joined a cluster, or knows the leader. See
   * `Raft.ready`.
   */
  ready(readiness: Readiness): Promise<void>;
  /** Returns the status of this node and its view of the cluster. */
  status(): NodeStatus;
  /** Returns the node's counters since startup, for metrics. */
  readings(): NodeReadings;
  /** Stops the node. See `Raft.stop`. */
  stop(options?: { readonly handOver?: boolean }): Promise<void>;
}

export async function startNode(runtime: Runtime, options: NodeOptions): Promise<RunningNode> {
  const raft = await Raft.start({ ...options, runtime });
  return {
    nodeId: raft.nodeId,
    address: raft.address,
    // A getter, because a joining node learns its cluster id only after it has started.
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
