/**
 * Executes range queries. As in etcd, the keys are first filtered, then sorted, and then limited.
 *
 * @module
 */
import { LIST_BYTES_MAX, LIST_ITEMS_MAX } from "../../base/limits.ts";
import type { Bytes, Index } from "../../base/types.ts";
import type {
  KvCompacted,
  KvEntry,
  KvFutureRevision,
  KvOrder,
  KvRange,
  KvRangeResult,
} from "../../wire/key_value/kv_messages.ts";
import { comesBefore } from "../../base/text/byte_string.ts";
import type { LongWork } from "../../core/state_machine/long_work.ts";
import {
  type EntryId,
  type KeyValueEntry,
  type KeyValueTable,
  NO_ENTRY,
} from "./key_value_table.ts";

const NO_BYTES: Bytes = new Uint8Array(0);

/** Skipping a key costs much less than a step of long work. */
const SKIPPED_KEYS_PER_STEP = 32;

/**
 * Returns an error result if `revision` has been compacted, or is above `lastIndex`, the revision
 * of the last applied entry.
 */
export function revisionRefusal(
  { history }: KeyValueTable,
  revision: Index,
  lastIndex: Index,
): KvCompacted | KvFutureRevision | null {
  const { lastRevision, readableFrom, keptFrom } = history;
  // Revision 1 is never in the future, because log entry 1 precedes every command.
  if (revision > Math.max(1, lastIndex)) return { type: "futureRevision", revision: lastIndex };
  if (revision === 0 || revision >= Math.min(readableFrom, lastRevision)) return null;
  return { type: "compacted", revision: lastRevision, keptFrom };
}

/** The overhead per entry in a response. */
const ENTRY_BYTES = 64;

/** Returns the number of bytes that an entry counts for in a response. */
export function responseBytes(
  { key, value }: Readonly<Record<"key" | "value", Uint8Array>>,
): number {
  return key.length + value.length + ENTRY_BYTES;
}

interface RangeOptions {
  /** A hard limit on the total size, which applies even to the first entry. */
  readonly bytesMax?: number;
  /** The overhead to count per entry, in addition to its key and value. Default: `ENTRY_BYTES`. */
  readonly entryBytes?: number;
  /** If true, the result is not limited to one page. `bytesMax` must then be set. */
  readonly isWhole?: boolean;
  /** Counts the keys of a range that exceeds its limit. Default: the table. */
  readonly counter?: Pick<KeyValueTable, "countIn">;
  /** The entries to examine, in key order. Default: all entries of the range. */
  readonly ids?: Iterable<EntryId>;
}

/** True if a result lacks entries that the range has requested. */
export function isCutShort({ limit }: KvRange, { entries, more }: KvRangeResult): boolean {
  return more && (limit === 0 || entries.length < limit);
}

/**
 * Finds the entries of a range, filtered, sorted and limited as it requests. The caller must check
 * that the revision is readable. The returned entries are only valid until the table changes.
 *
 * Each waiter of a lock reads a few keys of its queue by create revision. The scan therefore skips
 * the other keys without loading them. It follows the direction of that order, because keys that
 * are named after their leases are usually created in key order.
 */
export function* queryRange(
  table: KeyValueTable,
  range: KvRange,
  { bytesMax = Infinity, entryBytes = ENTRY_BYTES, isWhole = false, counter = table, ids }:
    RangeOptions = {},
): LongWork<KvRangeResult> {
  const { keys, revision, order, countOnly } = range;
  const withCount = countOnly || range.withCount;
  const pageItemsMax = isWhole ? Math.ceil(bytesMax / entryBytes) : LIST_ITEMS_MAX;
  const pageBytesMax = isWhole ? bytesMax : LIST_BYTES_MAX;
  const entriesMax = countOnly ? 0 : Math.min(range.limit || pageItemsMax, pageItemsMax);
  const isByKey = order.by === "key";
  const isByCreation = order.by === "createRevision";
  const isFiltered = range.revisionMin + range.revisionMax + range.createRevisionMin +
      range.createRevisionMax > 0;
  const compare = comparatorForOrder(order);
  let found: KeyValueEntry[] = [];
  /** Once the limit is filled, only an entry that sorts before this one can enter the result. */
  let lastKept: KeyValueEntry | undefined;
  let matching = 0;
  let count = 0;
  let visited = 0;
  const isDescending = order.descending && (isByKey || isByCreation);
  for (const id of ids ?? table.walk(keys, revision, isDescending)) {
    visited += 1;
    // `NO_ENTRY` can stand for a whole batch of deleted keys.
    if (id === NO_ENTRY || visited % SKIPPED_KEYS_PER_STEP === 0) yield;
    if (id === NO_ENTRY) continue;
    count += 1;
    if (isByKey && !isFiltered && found.length === entriesMax) {
      // The limit is reached, so the remaining keys only need to be counted.
      if (withCount) count = yield* counter.countIn(keys, revision);
      matching = count;
      break;
    }
    if (!matchesRevisionFilters(table, id, range)) continue;
    matching += 1;
    if (isByCreation && lastKept !== undefined) {
      const laterBy = table.createRevisionOf(id) - lastKept.createRevision;
      if (order.descending ? laterBy < 0 : laterBy > 0) continue;
    }
    yield;
    const entry = table.entryOf(id);
    if (lastKept !== undefined && compare(entry, lastKept) >= 0) continue;
    if (!isByKey || found.length < entriesMax) found.push(entry);
    // To bound memory use, keep only the entries that sort first.
    if (found.length > 2 * Math.max(entriesMax, 1)) {
      found = sortAndLimit(found, entriesMax, compare);
      lastKept = found.at(-1);
    }
    if (!withCount && isByKey && matching > entriesMax) break;
  }
  if (!isByKey) found = sortAndLimit(found, entriesMax, compare);
  const entries: KvEntry[] = [];
  let bytes = 0;
  for (const entry of found) {
    const described = describeEntry(entry, range.withValues ? entry.value : NO_BYTES);
    bytes += described.key.length + described.value.length + entryBytes;
    if (bytes > bytesMax || (bytes > pageBytesMax && entries.length > 0)) break;
    entries.push(described);
  }
  return {
    type: "range",
    revision: table.history.lastRevision,
    entries,
    count: withCount ? count : 0,
    more: !countOnly && matching > entries.length,
  };
}

/** Converts a stored entry to its form in a result, without copying the key or value. */
export function describeEntry(entry: KeyValueEntry, value: Bytes): KvEntry {
  const { key, revision, createRevision, version, leaseId } = entry;
  return { key, value, revision, createRevision, version, leaseId };
}

function matchesRevisionFilters(table: KeyValueTable, id: EntryId, range: KvRange): boolean {
  return isBetween(table.revisionOf(id), range.revisionMin, range.revisionMax) &&
    isBetween(table.createRevisionOf(id), range.createRevisionMin, range.createRevisionMax);
}

function isBetween(revision: Index, min: Index, max: Index): boolean {
  return revision >= min && (max === 0 || revision <= max);
}

type SortFields = Pick<KvEntry, KvOrder["by"]>;
type Comparator = (one: SortFields, other: SortFields) => number;

function sortAndLimit(
  entries: KeyValueEntry[],
  count: number,
  compare: Comparator,
): KeyValueEntry[] {
  return entries.sort(compare).slice(0, count);
}

/** Ties are in ascending key order. */
export function comparatorForOrder({ by, descending }: KvOrder): Comparator {
  const sign = descending ? -1 : 1;
  if (by === "key" || by === "value") {
    return (one, other) =>
      sign * compareBytes(one[by], other[by]) || compareBytes(one.key, other.key);
  }
  return (one, other) => sign * (one[by] - other[by]) || compareBytes(one.key, other.key);
}

export function compareBytes(one: Uint8Array, other: Uint8Array): number {
  if (comesBefore(one, other)) return -1;
  return comesBefore(other, one) ? 1 : 0;
}
