/**
 * The own id of a lease that a client of etcd's API names.
 *
 * @module
 */
import { type Index, INTEGER_MAX } from "../../../types.ts";
import { EtcdError, etcdError, GRPC_STATUS } from "../etcd_error.ts";
import { catchUp } from "./catch_up.ts";
import type { EtcdClient } from "./etcd_client.ts";

/** No lease has it, so the store answers that there is none. */
const NO_SUCH_LEASE: Index = INTEGER_MAX;

/** @throws {EtcdError} If there is no such lease. */
export async function ownLeaseId(client: EtcdClient, etcdId: bigint): Promise<Index> {
  const { leaseIds } = client.node;
  const known = leaseIds.ours(etcdId);
  // An index names one lease for ever.
  if (known !== null && BigInt(known) === etcdId) return known;
  // It may have been granted a moment ago by way of another node, and a number that a client has
  // chosen may have named another one before: any read waits for that.
  await catchUp(client);
  const found = leaseIds.ours(etcdId);
  if (found === null) throw etcdError("leaseNotFound");
  return found;
}

/**
 * The same for a step of a transaction: that there is no such lease matters only where the step is
 * taken, and the store says so then.
 */
export async function ownLeaseIdInStep(client: EtcdClient, etcdId: bigint): Promise<Index> {
  try {
    return await ownLeaseId(client, etcdId);
  } catch (error) {
    const isMissing = error instanceof EtcdError && error.status === GRPC_STATUS.notFound;
    if (isMissing) return NO_SUCH_LEASE;
    throw error;
  }
}
