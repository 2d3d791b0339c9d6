/**
 * The state and settings of the local node that the etcd API handlers need.
 *
 * @module
 */
import type { Requests } from "../../../../core/driver/requests/requests.ts";
import type { Clock } from "../../../../base/runtime/runtime.ts";
import type { LeaseIds } from "../../../../core/state_machine/lease_ids.ts";
import type { Index, Term } from "../../../../base/types.ts";

export interface EtcdNode extends Pick<Requests, "nodeId" | "leader" | "status"> {
  readonly clock: Clock;
  /** The 64-bit cluster id that is reported to etcd clients. */
  readonly clusterId: bigint;
  /** The node's current Raft term. */
  readonly term: Term;
  /** The index of the last entry that this node has applied. */
  readonly appliedIndex: Index;
  /** The revision of the last change that this node has applied. */
  readonly lastChange: Index;
  /** The oldest revision in the history. Older revisions are reported to clients as compacted. */
  readonly keptFrom: Index;
  /**
   * Returns the key-value store's id of the lease that a key is attached to, or 0 if there is none.
   */
  leaseOf(key: Uint8Array): Index;
  /** The interval between progress notifications for idle watches, in milliseconds. */
  readonly watchProgressMs: number;
  /**
   * The memory limit for buffering the events that watches have missed, in bytes. Default:
   * `WATCHES_MISSED_BYTES_MAX`.
   */
  readonly missedBytesMax?: number | undefined;
  /** The memory that the node currently uses for all client connections, in bytes. */
  readonly heldBytes: number;
  /** The maximum size of a command, in bytes. */
  readonly maxRequestBytes: number;
  /** Maps between the lease ids that etcd clients see and the lease ids of the key-value store. */
  readonly leaseIds: LeaseIds;
}
