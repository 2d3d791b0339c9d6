/**
 * The leases of clients of etcd's API: how one is granted, and its own id where a client names it.
 *
 * @module
 */
import { LEASE_GRANT_TRIES } from "../../../../base/limits.ts";
import { type Index, INTEGER_MAX } from "../../../../base/types.ts";
import type {
  KvLease,
  KvLeaseGrant,
  KvLeaseGrantAs,
} from "../../../../core/wire/messages/kv_messages.ts";
import { EtcdError, etcdError, GRPC_STATUS } from "../etcd_error.ts";
import { type Abortable, catchUp, type EtcdClient } from "./etcd_client.ts";
import { expectResult } from "./refusal.ts";

/** No lease has it, so the store answers that there is none. */
const NO_SUCH_LEASE: Index = INTEGER_MAX;

/** @throws {EtcdError} If the id that it is to have names another lease. */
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
    // The index of the command names another one: that of the next will hardly.
  }
  throw etcdError("leaseExists");
}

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
