/**
 * Grants leases to clients of etcd's API.
 *
 * @module
 */
import { LEASE_GRANT_TRIES } from "../../../limits.ts";
import type { KvLease, KvLeaseGrant, KvLeaseGrantAs } from "../../../wire/messages/kv_messages.ts";
import { etcdError } from "../etcd_error.ts";
import type { Abortable, EtcdClient } from "./etcd_client.ts";
import { expectResult } from "./refusal.ts";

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
