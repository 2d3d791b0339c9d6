/**
 * Reads the keys of a prefix for `raft export`, in pages at one revision. Unlike a snapshot, this
 * costs nothing for the other keys, and needs only the permission to read the prefix.
 *
 * @module
 */
import { RevisionCompactedError } from "../../../base/errors.ts";
import { LIST_READ_AHEAD_BYTES_MAX } from "../../../base/limits.ts";
import type { Index, LogTimeMs, NodeId } from "../../../base/types.ts";
import { pinCluster } from "../../../client/cluster_pin.ts";
import { rangeOfList } from "../../../client/key_value/key_range.ts";
import { LeaseNotFoundError } from "../../../client/key_value/key_value_response.ts";
import { itemsBytes } from "../../../client/key_value/listing.ts";
import type { QueryOptions } from "../../../client/proposer.ts";
import { parseEtcdId } from "../../../wire/key_value/etcd_id.ts";
import type { KvCopiedEntry, KvLease } from "../../../wire/key_value/kv_messages.ts";
import type { ExportedItem } from "../../../stores/key_value/export_key_values.ts";
import type { KeyValueAccess } from "../../cluster_client.ts";

type ExportStore = Pick<KeyValueAccess, "copy" | "list" | "lease">;

const READ_ATTEMPTS_MAX = 3;
const LEASE_QUERIES_PARALLEL_MAX = 100;

/** Sorts after the keys of a lease, which the export does not need and may not be allowed to see. */
const AFTER_LEASE_KEYS = new Uint8Array(16).fill(255);

export interface ExportPage {
  readonly items: readonly ExportedItem[];
  /** The same for all pages of an export. */
  readonly revision: Index;
  readonly servedBy: NodeId;
}

/** True if the store no longer has the keys or the leases of the export's revision. */
export function isStateGone(error: unknown): error is RevisionCompactedError | LeaseNotFoundError {
  return error instanceof RevisionCompactedError || error instanceof LeaseNotFoundError;
}

/**
 * Returns all pages, or null if they are too large to keep in memory. Starts again if the state is
 * gone before the last page.
 */
export async function collectExportPages(
  read: () => AsyncIterable<ExportPage>,
): Promise<ExportPage[] | null> {
  for (let attempts = 1;; attempts += 1) {
    const pages: ExportPage[] = [];
    let bytes = 0;
    try {
      for await (const page of read()) {
        pages.push(page);
        bytes += itemsBytes(page.items);
        if (bytes > LIST_READ_AHEAD_BYTES_MAX) return null;
      }
      return pages;
    } catch (error) {
      if (!isStateGone(error) || attempts === READ_ATTEMPTS_MAX) throw error;
    }
  }
}

/** Yields at least one page. See {@linkcode isStateGone} for the errors that writes can cause. */
export async function* readExportPages(
  store: ExportStore,
  prefix: Uint8Array,
  given: QueryOptions,
): AsyncGenerator<ExportPage, void> {
  // A restored cluster can have other keys at the same revision.
  const options = { ...given, ...pinCluster() };
  const copyAfter = (after: Uint8Array, revision: Index): ReturnType<ExportStore["copy"]> => {
    const { keys } = rangeOfList({ type: "list", prefix, after, limit: 0, withValues: true });
    return store.copy({ keys, revision }, options);
  };
  const leases = new Map<Index, KvLease>();
  let after: Uint8Array = new Uint8Array(0);
  let copied = await copyAfter(after, 0);
  const { revision, logTimeMs } = copied;
  for (;;) {
    // A copy has the values and lifetimes, and a list has the revisions. The list may be shorter.
    const { entries } = copied;
    const wanted = { ...options, after, revision, limit: entries.length, withValues: false };
    const [listed] = await Promise.all([
      store.list(prefix, wanted),
      addLeases(store, entries, { leases, options }),
    ]);
    // The revision of an empty store is 0, at which the list would return later keys.
    const items = listed.items.slice(0, entries.length).map((item, at): ExportedItem => {
      const { key, revision, createRevision, version } = item;
      const { value, leaseId, deadlineMs } = entries[at]!;
      const lifetime = describeLifetime(leases.get(leaseId), deadlineMs, logTimeMs);
      return { key, value, revision, createRevision, version, ...lifetime };
    });
    yield { items, revision, servedBy: listed.servedBy };
    if (!copied.more && items.length === entries.length) return;
    after = items.at(-1)!.key;
    copied = await copyAfter(after, revision);
  }
}

/** Leases have no history, so this reads their current state. It throws if one has ended. */
async function addLeases(
  store: ExportStore,
  entries: readonly KvCopiedEntry[],
  { leases, options }: { readonly leases: Map<Index, KvLease>; readonly options: QueryOptions },
): Promise<void> {
  const ids = [...new Set(entries.map(({ leaseId }) => leaseId))]
    .filter((id) => id !== 0 && !leases.has(id));
  while (ids.length > 0) {
    await Promise.all(
      ids.splice(0, LEASE_QUERIES_PARALLEL_MAX).map(async (id) => {
        const { lease } = await store.lease(id, { ...options, after: AFTER_LEASE_KEYS });
        leases.set(id, lease);
      }),
    );
  }
}

function describeLifetime(
  lease: KvLease | undefined,
  deadlineMs: LogTimeMs,
  nowMs: LogTimeMs,
): Pick<ExportedItem, "leaseId" | "leaseTtlMs" | "etcdId" | "remainingMs"> {
  if (lease === undefined) {
    const remainingMs = deadlineMs === 0 ? null : Math.max(1, deadlineMs - nowMs);
    return { leaseId: null, leaseTtlMs: null, etcdId: null, remainingMs };
  }
  return {
    leaseId: lease.id,
    leaseTtlMs: lease.ttlMs,
    etcdId: lease.etcdId === undefined ? null : parseEtcdId(lease.etcdId),
    remainingMs: Math.max(1, lease.remainingMs),
  };
}
