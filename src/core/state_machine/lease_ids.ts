/**
 * A lease has two ids. Its native id is the index of the command that granted it. Clients of the
 * etcd API use a 64-bit id, which they may choose themselves. Their requests contain only that etcd
 * id.
 *
 * @module
 */
import type { Index } from "../../base/types.ts";

/** Converts between native and etcd lease ids, based on the entries that this node has applied. */
export interface LeaseIds {
  /**
   * Returns the native id of the lease with this etcd id, or null if the lease is unknown. A lease
   * that was just granted may not have been applied on this node yet.
   */
  ours(etcdId: bigint): Index | null;
  /**
   * Returns the etcd id of a lease. This equals the native id if the client did not choose an id.
   */
  theirs(leaseId: Index): bigint;
}
