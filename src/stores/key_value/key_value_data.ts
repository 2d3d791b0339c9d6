/**
 * The state of the key-value store, and helpers that commands and queries share. The helpers update
 * the key table and the leases together, so that the two stay consistent.
 *
 * @module
 */
import { KEY_BYTES_MAX, TTL_MS_MAX, VALUE_BYTES_MAX } from "../../base/limits.ts";
import type { Index } from "../../base/types.ts";
import type { KvInvalid, KvKeys, KvLifetime, KvResult } from "../../wire/key_value/kv_messages.ts";
import { toByteString } from "../../base/text/byte_string.ts";
import type { LongWork } from "../../core/state_machine/long_work.ts";
import { coversAllKeys } from "../../client/key_value/key_range.ts";
import { createAttachment, type KeyAttachment, type KeyValueLeases } from "./key_value_leases.ts";
import type { KeyValueSettings } from "./key_value_settings.ts";
import { type EntryId, type KeyValueTable, NO_ENTRY } from "./key_value_table.ts";

export interface KeyValueData {
  readonly table: KeyValueTable;
  readonly leases: KeyValueLeases;
  readonly settings: KeyValueSettings;
}

export function invalidResult(message: string): KvInvalid {
  return { type: "invalid", message };
}

/** Returns the reason why a key is invalid, or null. */
export function keyFault(key: Uint8Array): string | null {
  if (key.length >= 1 && key.length <= KEY_BYTES_MAX) return null;
  return `The key has ${key.length} bytes: want 1 to ${KEY_BYTES_MAX}`;
}

/** Returns the reason why a prefix is invalid, or null. */
export function prefixFault(prefix: Uint8Array): string | null {
  if (prefix.length <= KEY_BYTES_MAX) return null;
  return `The prefix has ${prefix.length} bytes: want at most ${KEY_BYTES_MAX}`;
}

/** Returns the reason why a value is invalid, or null. */
export function valueFault(value: Uint8Array): string | null {
  if (value.length <= VALUE_BYTES_MAX) return null;
  return `The value has ${value.length} bytes: want at most ${VALUE_BYTES_MAX}`;
}

/** Returns the reason why a TTL is invalid, or null. */
export function ttlFault(ttlMs: number): string | null {
  if (ttlMs >= 1 && ttlMs <= TTL_MS_MAX) return null;
  return `The time to live is ${ttlMs} ms: want 1 to ${TTL_MS_MAX}`;
}

/** Returns an error result if the TTL is invalid or the lease does not exist. */
export function lifetimeRefusal(
  leases: KeyValueLeases,
  lifetime: KvLifetime,
  revision: Index,
): KvResult | null {
  if (lifetime.type === "ttl") {
    const fault = ttlFault(lifetime.ttlMs);
    return fault === null ? null : invalidResult(fault);
  }
  const { leaseId } = lifetime;
  return leases.get(leaseId) === undefined ? { type: "leaseNotFound", revision, leaseId } : null;
}

/**
 * Returns the record that ties a key to its lease or deadline, or null if the key never expires.
 */
export function lifetimeAttachment(
  leases: KeyValueLeases,
  key: Uint8Array,
  lifetime: KvLifetime | undefined,
): KeyAttachment | null {
  if (lifetime === undefined) return null;
  const name = toByteString(key);
  if (lifetime.type === "lease") return createAttachment(name, { leaseId: lifetime.leaseId });
  return createAttachment(name, { deadlineMs: leases.nowMs + lifetime.ttlMs });
}

export function putKey(
  { table, leases }: KeyValueData,
  key: Uint8Array,
  write: Parameters<KeyValueTable["put"]>[1],
): void {
  const { found, attachment } = write;
  const before = found === NO_ENTRY ? null : table.attachmentOf(found);
  table.put(key, write);
  if (before !== attachment) leases.replaceAttachment(before, attachment);
}

export function deleteKey({ table, leases }: KeyValueData, found: EntryId, revision: Index): void {
  const attachment = table.attachmentOf(found);
  table.delete(found, { op: "delete", revision });
  if (attachment !== null) leases.replaceAttachment(attachment, null);
}

export function* countKeys({ table }: KeyValueData, keys: KvKeys): LongWork<number> {
  if (coversAllKeys(keys)) return table.count;
  let count = 0;
  for (const id of table.walk(keys)) {
    if (id !== NO_ENTRY) count += 1;
    yield;
  }
  return count;
}

export function* deleteKeys(
  data: KeyValueData,
  keys: KvKeys,
  revision: Index,
): LongWork<number> {
  const { table, leases } = data;
  if (!table.history.isOn && coversAllKeys(keys)) {
    const { count } = table;
    table.clear();
    leases.detachAll();
    return count;
  }
  const found: EntryId[] = [];
  for (const id of table.walk(keys)) {
    if (id !== NO_ENTRY) found.push(id);
    yield;
  }
  // Growing the history step by step would leave the smaller rings as garbage.
  if (table.history.isOn) table.history.reserve(found.length);
  for (const id of found) {
    deleteKey(data, id, revision);
    yield;
  }
  return found.length;
}
