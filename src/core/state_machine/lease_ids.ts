/**
 * The two ids of a lease. Its own is the index of the command that granted it. Clients of etcd's
 * API know it by one of 64 bits, which they may choose: their messages have that one alone.
 *
 * @module
 */
import type { Index } from "../../base/types.ts";

/** Tells the one from the other, as this node has applied them. */
export interface LeaseIds {
  /**
   * The own id of a lease that clients of etcd's API know by this one; null where there is none: it
   * may have been granted a moment ago, and not have come to this node.
   */
  ours(etcdId: bigint): Index | null;
  /** The id by which clients of etcd's API know a lease; its own where they have chosen none. */
  theirs(leaseId: Index): bigint;
}
