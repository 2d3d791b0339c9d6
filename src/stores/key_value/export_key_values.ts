/**
 * Streams the keys from a snapshot without restoring a store, so memory use does not grow with
 * their number. Unlike a paginated list, an export returns all keys as of a single log index.
 *
 * @module
 */
import type { Index, LogTimeMs } from "../../base/types.ts";
import { ByteSource } from "../../core/state_machine/byte_source.ts";
import { DEDUPLICATION_LIMITS } from "../../core/state_machine/exactly_once/deduplication.ts";
import { restoreDeduplication } from "../../core/state_machine/exactly_once/deduplication_snapshot.ts";
import { SESSIONS_FORMAT } from "../../core/state_machine/exactly_once/session_snapshot.ts";
import { badSnapshotError, readSnapshotFrames } from "../../core/state_machine/snapshot_frames.ts";
import { HISTORY_FORMAT } from "./key_value_history_snapshot.ts";
import type { KeyLeaseView } from "./key_value_leases.ts";
import {
  KEY_VALUE_FORMAT,
  type KeyValueRecord,
  KeyValueRecords,
  type KeyValueRecordSink,
} from "./key_value_snapshot.ts";
import { restoreSettings, SETTINGS_FORMAT } from "./key_value_settings.ts";

/** An upper bound for the settings in a snapshot, including an etcd id for every lease. */
const SETTINGS_BYTES_MAX = 32 * 1024 * 1024;

export interface ExportedItem {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly revision: Index;
  readonly createRevision: Index;
  readonly version: number;
  readonly leaseId: Index | null;
  /** Null if the key has no lease. */
  readonly leaseTtlMs: number | null;
  /** The lease id that an etcd API client chose, if any. */
  readonly etcdId: bigint | null;
  /** The time until the key expires, at least 1. Null if the key never expires. */
  readonly remainingMs: number | null;
}

/**
 * Yields the keys of a snapshot in ascending order, in batches. `source` must be at the store's own
 * bytes, and `etcdIds` is the result of `skipTables`.
 */
export async function* exportKeyValues(
  source: ByteSource,
  etcdIds: ReadonlyMap<Index, bigint>,
): AsyncGenerator<readonly ExportedItem[], void> {
  const batch = new ExportBatch(etcdIds);
  const records = new KeyValueRecords(batch);
  for await (const body of readSnapshotFrames(source, KEY_VALUE_FORMAT)) {
    records.push(body);
    const items = batch.take();
    if (items.length > 0) yield items;
  }
  records.finish();
  for (const format of [SETTINGS_FORMAT, HISTORY_FORMAT]) {
    if (await source.isAtEnd()) break;
    for await (const _ of readSnapshotFrames(source, format));
  }
  if (!await source.isAtEnd()) {
    throw badSnapshotError(KEY_VALUE_FORMAT, "there is unexpected data after its end");
  }
}

/**
 * Reads the sessions and the deduplication cache at the start of any snapshot. Returns the etcd ids
 * of leases, which the key-value store appends to that cache.
 */
export async function skipTables(source: ByteSource): Promise<ReadonlyMap<Index, bigint>> {
  for await (const _ of readSnapshotFrames(source, SESSIONS_FORMAT));
  const ids = new Map<Index, bigint>();
  const settings: Uint8Array[] = [];
  let bytes = 0;
  await restoreDeduplication(source, DEDUPLICATION_LIMITS, (chunk) => {
    // Limit the buffering, because a large history may follow the settings.
    if (bytes < SETTINGS_BYTES_MAX) settings.push(chunk);
    bytes += chunk.length;
  });
  if (bytes === 0) return ids;
  const chunks = (async function* (): AsyncGenerator<Uint8Array, void> {
    yield* settings;
  })();
  await restoreSettings(new ByteSource(chunks), {
    restoreEtcdId: (id, etcdId) => void ids.set(id, etcdId),
  });
  return ids;
}

class ExportBatch implements KeyValueRecordSink {
  readonly #etcdIds: ReadonlyMap<Index, bigint>;
  readonly #leases = new Map<Index, Pick<KeyLeaseView, "ttlMs" | "deadlineMs">>();
  #items: ExportedItem[] = [];
  #nowMs: LogTimeMs = 0;

  constructor(etcdIds: ReadonlyMap<Index, bigint>) {
    this.#etcdIds = etcdIds;
  }

  begin(nowMs: LogTimeMs): void {
    this.#nowMs = nowMs;
  }

  addLease(view: Pick<KeyLeaseView, "id" | "ttlMs" | "deadlineMs">): void {
    this.#leases.set(view.id, view);
  }

  addEntry(record: KeyValueRecord): void {
    const { bytes, revision, createRevision, version, leaseId } = record;
    const lease = leaseId === 0 ? null : this.#leases.get(leaseId)!;
    const { deadlineMs } = lease ?? record;
    this.#items.push({
      key: bytes.slice(record.keyStart, record.keyEnd),
      value: bytes.slice(record.valueStart, record.valueEnd),
      revision,
      createRevision,
      version,
      leaseId: leaseId === 0 ? null : leaseId,
      leaseTtlMs: lease && lease.ttlMs,
      etcdId: this.#etcdIds.get(leaseId) ?? null,
      remainingMs: deadlineMs === 0 ? null : Math.max(1, deadlineMs - this.#nowMs),
    });
  }

  take(): readonly ExportedItem[] {
    const items = this.#items;
    this.#items = [];
    return items;
  }
}
