/**
 * The replicated access rules and storage quota of the key-value store (cluster format 3 and
 * later). Commands are checked against them before they are appended, not when they are applied.
 *
 * In a snapshot, the settings have their own frames. A header is followed by one record per rule:
 *
 * ```
 * revision of the rules | quota in bytes, or 0 | fullness | number of rules
 *
 * 0 for read, 1 for write | name length | prefix length
 * name in UTF-8, prefix
 * ```
 *
 * The etcd ids of current and removed leases follow, if there are any (cluster format 4 and later).
 * They are not in the lease records, because older clients do not expect more fields there.
 *
 * ```
 * number of ids
 * lease id | low 32 bits of the etcd id | high 32 bits of the etcd id
 * ```
 *
 * @module
 */
import { ACCESS_BYTES_MAX, ACCESS_RULES_MAX } from "../../base/limits.ts";
import type { Index } from "../../base/types.ts";
import type {
  KvAccessResult,
  KvAccessRule,
  KvResult,
  KvSetAccess,
} from "../../wire/key_value/kv_messages.ts";
import { joinEtcdId, splitEtcdId } from "../../wire/key_value/etcd_id.ts";
import type { ByteSource } from "../../core/state_machine/byte_source.ts";
import { HASH_SEED, hashInteger } from "../../core/state_machine/content_hash.ts";
import {
  badSnapshotError,
  readSnapshotFrames,
  type SnapshotFormat,
  SnapshotFrameWriter,
  SnapshotRecordReader,
} from "../../core/state_machine/snapshot_frames.ts";
import { legacyHashRules } from "./legacy_digest.ts";
import type { KeyValueLeases } from "./key_value_leases.ts";

export const SETTINGS_FORMAT: SnapshotFormat = { name: "store settings", kind: 5, version: 1 };

const UTF_8 = new TextEncoder();
const FROM_UTF_8 = new TextDecoder();

/** 0 is normal, 1 is nearly full, and 2 is full. */
export type Fullness = 0 | 1 | 2;

export class KeyValueSettings {
  /** The object is replaced, never modified. */
  access: KvAccessResult = { type: "access", revision: 0, rules: [] };
  /** 0 if the size is unlimited. */
  quotaBytes = 0;
  /** The quota state before the last applied entry, stored for hysteresis. */
  fullness: Fullness = 0;

  get hash(): number {
    const { revision, rules } = this.access;
    const hash = legacyHashRules(hashInteger(HASH_SEED, revision), rules);
    return hashInteger(hashInteger(hash, this.quotaBytes), this.fullness);
  }

  /** Fails if the rules have changed since the revision in the command. */
  setAccess({ rules, revision: wanted }: KvSetAccess, revision: Index): KvResult {
    if (wanted !== this.access.revision) {
      return { type: "conditionFailed", revision: this.access.revision, current: null };
    }
    if (accessFault(rules) !== null) {
      return { type: "invalid", message: "The access rules are too many" };
    }
    const owned = rules.map(({ name, may, prefix }) => ({ name, may, prefix: prefix.slice() }));
    return this.access = { type: "access", revision, rules: owned };
  }
}

/** Returns an error message if the access rules exceed their limits, or else null. */
export function accessFault(rules: readonly KvAccessRule[]): string | null {
  if (rules.length > ACCESS_RULES_MAX) {
    return `There are ${rules.length} access rules: expected at most ${ACCESS_RULES_MAX}`;
  }
  let bytes = 0;
  for (const { name, prefix } of rules) bytes += UTF_8.encode(name).length + prefix.length;
  if (bytes <= ACCESS_BYTES_MAX) return null;
  return `The names and prefixes of the access rules have ${bytes} bytes: expected at most ` +
    `${ACCESS_BYTES_MAX}`;
}

export function encodeSettings(
  { access, quotaBytes, fullness }: KeyValueSettings,
  etcdIds: ReadonlyMap<Index, bigint>,
): Uint8Array[] {
  const writer = new SnapshotFrameWriter(SETTINGS_FORMAT);
  writer.putIntegers(access.revision, quotaBytes, fullness, access.rules.length);
  for (const { name, may, prefix } of access.rules) {
    const nameBytes = UTF_8.encode(name);
    writer.putIntegers(may === "write" ? 1 : 0, nameBytes.length, prefix.length);
    writer.putBytes(nameBytes);
    writer.putBytes(prefix);
  }
  if (etcdIds.size > 0) writer.putInteger(etcdIds.size);
  for (const [id, etcdId] of etcdIds) {
    writer.putInteger(id);
    for (const half of splitEtcdId(etcdId)) writer.putInteger(half);
  }
  writer.finish();
  const frames: Uint8Array[] = [];
  for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) frames.push(frame);
  return frames;
}

/**
 * Reads the store's settings from a snapshot. Passes the etcd ids to `leases`, which must already
 * be restored.
 *
 * @throws {BadDataError} If the next frames do not contain valid settings.
 */
export async function restoreSettings(
  source: ByteSource,
  leases: Pick<KeyValueLeases, "restoreEtcdId">,
): Promise<KeyValueSettings> {
  const reader = new SnapshotRecordReader(SETTINGS_FORMAT);
  for await (const body of readSnapshotFrames(source, SETTINGS_FORMAT)) reader.push(body);
  const settings = new KeyValueSettings();
  const take = (count: number): readonly number[] => {
    const integers = reader.peekIntegers(count);
    if (integers === null) throw badSnapshotError(SETTINGS_FORMAT, "the data is truncated");
    return integers;
  };
  const [revision = 0, quotaBytes = 0, fullness = 0, count = 0] = take(4);
  if (fullness !== 0 && fullness !== 1 && fullness !== 2) {
    throw badSnapshotError(SETTINGS_FORMAT, "the quota state is invalid");
  }
  reader.takeBytes(0);
  const rules: KvAccessRule[] = [];
  while (rules.length < count) {
    const [may = 0, nameBytes = 0, prefixBytes = 0] = take(3);
    const bytes = reader.takeBytes(nameBytes + prefixBytes);
    if (bytes === null || may > 1) {
      throw badSnapshotError(SETTINGS_FORMAT, "an access rule is invalid");
    }
    rules.push({
      name: FROM_UTF_8.decode(bytes.subarray(0, nameBytes)),
      may: may === 1 ? "write" : "read",
      prefix: bytes.slice(nameBytes),
    });
  }
  if (!reader.isEmpty) {
    const [namedCount = 0] = take(1);
    reader.takeBytes(0);
    for (let left = namedCount; left > 0; left -= 1) {
      const [id = 0, low = 0, high = 0] = take(3);
      reader.takeBytes(0);
      leases.restoreEtcdId(id, joinEtcdId(low, high));
    }
  }
  if (!reader.isEmpty) {
    throw badSnapshotError(SETTINGS_FORMAT, "there is unexpected data after its end");
  }
  settings.access = { type: "access", revision, rules };
  settings.quotaBytes = quotaBytes;
  settings.fullness = fullness;
  return settings;
}
