/**
 * A node as the calls of etcd's API see it, beside the keys.
 *
 * @module
 */
import type { Requests } from "../../../../core/driver/requests/requests.ts";
import type { Clock } from "../../../../base/runtime/runtime.ts";
import type { LeaseIds } from "../../../../core/state_machine/lease_ids.ts";
import type { Index, Term } from "../../../../base/types.ts";

export interface EtcdNode extends Pick<Requests, "nodeId" | "leader" | "status"> {
  readonly clock: Clock;
  /** What clients know the cluster by: 64 bits. */
  readonly clusterId: bigint;
  /** The newest term that this node knows. */
  readonly term: Term;
  /** The last entry that this node has applied. */
  readonly appliedIndex: Index;
  /** The revision of the last change among those. */
  readonly lastChange: Index;
  /** The first revision that it keeps: clients take older ones for compacted. */
  readonly keptFrom: Index;
  /** The lease that a key belongs to, by its own id; 0 for none. */
  leaseOf(key: Uint8Array): Index;
  /** How often silent watches are told how far they are, in milliseconds. */
  readonly watchProgressMs: number;
  /** Replaces `WATCHES_MISSED_BYTES_MAX` if given. */
  readonly missedBytesMax?: number | undefined;
  /** What all clients together have it hold. */
  readonly heldBytes: number;
  /** The most bytes of a command. */
  readonly maxRequestBytes: number;
  /** Between the ids of leases that clients of etcd know, and those of the key-value store. */
  readonly leaseIds: LeaseIds;
}
