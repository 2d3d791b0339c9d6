/**
 * A key with all that is known of it, as clients of etcd's API see it.
 *
 * @module
 */
import type { LeaseIds } from "../../../state_machine/lease_ids.ts";
import type { KeyValue } from "../../../wire/etcd/key_value_messages.ts";
import type { KvEntry } from "../../../wire/messages/kv_messages.ts";

export function etcdKeyValue(entry: KvEntry, leaseIds: LeaseIds): KeyValue {
  const { key, value, revision, createRevision, version, leaseId } = entry;
  const lease = leaseId === 0 ? 0n : leaseIds.theirs(leaseId);
  return { key, value, modRevision: revision, createRevision, version, lease };
}
