/**
 * A lease has two ids. Its native id is the index of the command that granted it. Clients of the
 * etcd API use a 64-bit id, which they may choose themselves.
 *
 * @module
 */
import type { Index } from "../../base/types.ts";

/** Converts between native and etcd lease ids, based on the entries that this node has applied. */
export interface LeaseIds {
  /** Returns the native id, or null if the lease is unknown or not yet applied on this node. */
  ours(etcdId: bigint): Index | null;
  /** Returns the etcd id, which equals the native id unless the client chose one. */
  theirs(leaseId: Index): bigint;
}
