/**
 * The export of the keys from the state that a snapshot carries, without a store: in the memory of
 * one frame, however many there are.
 *
 * All keys of an export are as of one index, which pages of a list cannot be; and it costs a whole
 * snapshot, also where few keys are wanted.
 *
 * @module
 */
import type { Index, LogTimeMs } from "../../../base/types.ts";
import { ByteSource } from "../byte_source.ts";
import { DEDUPLICATION_LIMITS } from "../exactly_once/deduplication.ts";
import { restoreDeduplication } from "../exactly_once/deduplication_snapshot.ts";
import { SESSIONS_FORMAT } from "../exactly_once/session_snapshot.ts";
import { badSnapshot, readSnapshotFrames } from "../snapshot_frames.ts";
import { HISTORY_FORMAT } from "./key_value_history_snapshot.ts";
import type { KeyLeaseView } from "./key_value_leases.ts";
import {
  KEY_VALUE_FORMAT,
  type KeyValueRecord,
  KeyValueRecords,
  type KeyValueRecordSink,
} from "./key_value_snapshot.ts";
import { restoreSettings, SETTINGS_FORMAT } from "./key_value_settings.ts";

/** The settings of the keys have less, with an id for each lease. */
const SETTINGS_BYTES_MAX = 32 * 1024 * 1024;

/** A key and all that is known of it. */
export interface ExportedItem {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly revision: Index;
  readonly createRevision: Index;
  readonly version: number;
  /** The lease that it belongs to, or null. */
  readonly leaseId: Index | null;
  /** How long that lives from each sign of life on, or null. */
  readonly leaseTtlMs: number | null;
  /** The id that a client of etcd's API has chosen for it, or null. */
  readonly etcdId: bigint | null;
  /** How long it still lives unless its lease is kept alive, at least 1; null for ever. */
  readonly remainingMs: number | null;
}

/**
 * The keys in the state of a snapshot, ascending, in batches.
 *
 * @throws {BadDataError} If it is not the state of a key-value store.
 */
export async function* exportKeyValues(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<readonly ExportedItem[], void> {
  const source = new ByteSource(chunks);
  try {
    for await (const _ of readSnapshotFrames(source, SESSIONS_FORMAT));
    const batch = new Batch(await readEtcdIds(source));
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
      throw badSnapshot(KEY_VALUE_FORMAT, "there is unexpected data after its end");
    }
  } finally {
    await source.close();
  }
}

/**
 * Reads the answers, and the settings of the keys behind them: these have the ids that clients of
 * etcd's API have chosen for leases.
 */
async function readEtcdIds(source: ByteSource): Promise<ReadonlyMap<Index, bigint>> {
  const ids = new Map<Index, bigint>();
  const settings: Uint8Array[] = [];
  let bytes = 0;
  await restoreDeduplication(source, DEDUPLICATION_LIMITS, (piece) => {
    // The history follows, which may be long.
    if (bytes < SETTINGS_BYTES_MAX) settings.push(piece);
    bytes += piece.length;
  });
  if (bytes === 0) return ids;
  const pieces = (async function* (): AsyncGenerator<Uint8Array, void> {
    yield* settings;
  })();
  await restoreSettings(new ByteSource(pieces), {
    restoreEtcdId: (id, etcdId) => void ids.set(id, etcdId),
  });
  return ids;
}

/** The keys of one frame. */
class Batch implements KeyValueRecordSink {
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

  lease(view: Pick<KeyLeaseView, "id" | "ttlMs" | "deadlineMs">): void {
    this.#leases.set(view.id, view);
  }

  entry(record: KeyValueRecord): void {
    const { key, value, revision, createRevision, version, leaseId } = record;
    const lease = leaseId === 0 ? null : this.#leases.get(leaseId)!;
    const { deadlineMs } = lease ?? record;
    this.#items.push({
      key: key.slice(),
      value: value.slice(),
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
