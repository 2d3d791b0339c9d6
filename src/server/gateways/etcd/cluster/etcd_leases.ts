/**
 * Grants leases for etcd clients, and translates their lease ids into the lease ids of the
 * key-value store.
 *
 * @module
 */
import { LEASE_GRANT_TRIES } from "../../../../base/limits.ts";
import { type Index, INTEGER_MAX } from "../../../../base/types.ts";
import type {
  KvLease,
  KvLeaseGrant,
  KvLeaseGrantAs,
} from "../../../../wire/key_value/kv_messages.ts";
import { EtcdError, etcdError, GRPC_STATUS } from "../etcd_error.ts";
import { type Abortable, catchUp, type EtcdClient } from "./etcd_client.ts";
import { expectResult } from "./refusal.ts";

/** No lease has this id, so the key-value store reports "lease not found". */
const NO_SUCH_LEASE: Index = INTEGER_MAX;

/** @throws {EtcdError} If another lease already has the requested id. */
export async function grantLease(
  client: EtcdClient,
  command: KvLeaseGrant | KvLeaseGrantAs,
  wait?: Abortable,
): Promise<KvLease> {
  const wantedId = command.type === "leaseGrantAs" ? command.etcdId : 0n;
  for (let tries = 1; tries <= LEASE_GRANT_TRIES; tries += 1) {
    const result = await client.command(command, wait);
    if (result.type !== "leaseIdTaken") return expectResult(result, "lease").lease;
    if (result.etcdId === wantedId) break;
    // Another lease uses the generated id, which is the log index. The next index is very likely
    // free.
  }
  throw etcdError("leaseExists");
}

/**
 * Converts an etcd lease id to the store's id of that lease.
 *
 * @throws {EtcdError} If there is no such lease.
 */
export async function toStoreLeaseId(client: EtcdClient, etcdId: bigint): Promise<Index> {
  const { leaseIds } = client.node;
  const known = leaseIds.ours(etcdId);
  // An id that equals the lease's log index is never reused, so the local mapping cannot be stale.
  if (known !== null && BigInt(known) === etcdId) return known;
  // Catch up with the leader first. The lease may have just been granted through another node, or a
  // client-chosen id may have been reused for a new lease.
  await catchUp(client);
  const found = leaseIds.ours(etcdId);
  if (found === null) throw etcdError("leaseNotFound");
  return found;
}

/**
 * Like `toStoreLeaseId`, but returns `NO_SUCH_LEASE` if the lease does not exist. In a transaction,
 * a missing lease is an error only if its operation is executed.
 */
export async function toStoreLeaseIdInTxn(client: EtcdClient, etcdId: bigint): Promise<Index> {
  try {
    return await toStoreLeaseId(client, etcdId);
  } catch (error) {
    const isMissing = error instanceof EtcdError && error.status === GRPC_STATUS.notFound;
    if (isMissing) return NO_SUCH_LEASE;
    throw error;
  }
}
