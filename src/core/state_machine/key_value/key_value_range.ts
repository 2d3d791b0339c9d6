/**
 * The answer to a range: what is found is filtered, sorted and cut, in this order, as etcd does.
 *
 * @module
 */
import { LIST_BYTES_MAX, LIST_ITEMS_MAX } from "../../../base/limits.ts";
import type { Bytes, Index } from "../../../base/types.ts";
import type {
  KvCompacted,
  KvEntry,
  KvFutureRevision,
  KvOrder,
  KvRange,
  KvRangeResult,
} from "../../wire/messages/kv_messages.ts";
import { comesBefore } from "../byte_string.ts";
import type { LongWork } from "../long_work.ts";
import { type KeyValueEntry, type KeyValueTable, NO_ENTRY } from "./key_value_table.ts";

const NO_BYTES: Bytes = new Uint8Array(0);

/**
 * Why the keys cannot be read as of a revision, or null where they can.
 *
 * @param lastIndex The last entry that was applied: any revision up to it is one that was.
 */
export function revisionRefusal(
  { history }: KeyValueTable,
  revision: Index,
  lastIndex: Index,
): KvCompacted | KvFutureRevision | null {
  const { lastRevision, readableFrom, keptFrom } = history;
  // Entry 1 is the first configuration, so that revision was before any command.
  if (revision > Math.max(1, lastIndex)) return { type: "futureRevision", revision: lastIndex };
  if (revision === 0 || revision >= Math.min(readableFrom, lastRevision)) return null;
  return { type: "compacted", revision: lastRevision, keptFrom };
}

/** What an entry takes in an answer besides its key and value. */
const ENTRY_BYTES = 64;

/** The bytes that an entry takes in an answer. */
export function answerBytesOf(
  { key, value }: Readonly<Record<"key" | "value", Uint8Array>>,
): number {
  return key.length + value.length + ENTRY_BYTES;
}

/** How an answer is cut. */
interface AnswerRoom {
  /** The most bytes of entries, also where there is but one. */
  readonly bytesMax?: number;
  /** What an entry is taken to need besides its key and value. */
  readonly entryBytes?: number;
}

/**
 * Answers a range of a revision that can be read. The entries are views of the table: they hold
 * until it changes.
 */
export function* answerRange(
  table: KeyValueTable,
  range: KvRange,
  { bytesMax = Infinity, entryBytes = ENTRY_BYTES }: AnswerRoom = {},
): LongWork<KvRangeResult> {
  const { keys, revision, order, countOnly } = range;
  const withCount = countOnly || range.withCount;
  const entriesMax = countOnly
    ? 0
    : range.limit === 0
    ? LIST_ITEMS_MAX
    : Math.min(range.limit, LIST_ITEMS_MAX);
  const isByKey = order.by === "key" && !order.descending;
  const isFiltered = range.revisionMin + range.revisionMax + range.createRevisionMin +
      range.createRevisionMax > 0;
  const compare = comparatorOf(order);
  let found: KeyValueEntry[] = [];
  let matching = 0;
  let count = 0;
  for (const id of table.walk(keys, revision)) {
    yield;
    if (id === NO_ENTRY) continue;
    count += 1;
    if (isByKey && !isFiltered && found.length === entriesMax) {
      // Nothing more is wanted of this one and those behind it than how many they are.
      if (withCount) count = yield* table.countIn(keys, revision);
      matching = count;
      break;
    }
    const entry = table.entryOf(id);
    if (!isWithin(entry, range)) continue;
    matching += 1;
    if (!isByKey || found.length < entriesMax) found.push(entry);
    // Of the others only the first are of use.
    if (found.length > 2 * LIST_ITEMS_MAX) found = firstOf(found, entriesMax, compare);
    if (!withCount && isByKey && matching > entriesMax) break;
  }
  if (!isByKey) found = firstOf(found, entriesMax, compare);
  const entries: KvEntry[] = [];
  let bytes = 0;
  for (const entry of found) {
    const described = describeEntry(entry, range.withValues ? entry.value : NO_BYTES);
    bytes += described.key.length + described.value.length + entryBytes;
    if (bytes > bytesMax || (bytes > LIST_BYTES_MAX && entries.length > 0)) break;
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

/** What an answer says of an entry: a view. */
export function describeEntry(entry: KeyValueEntry, value: Bytes): KvEntry {
  const { key, revision, createRevision, version, leaseId } = entry;
  return { key, value, revision, createRevision, version, leaseId };
}

function isWithin(entry: KeyValueEntry, range: KvRange): boolean {
  return isBetween(entry.revision, range.revisionMin, range.revisionMax) &&
    isBetween(entry.createRevision, range.createRevisionMin, range.createRevisionMax);
}

function isBetween(revision: Index, min: Index, max: Index): boolean {
  return revision >= min && (max === 0 || revision <= max);
}

/** What entries are sorted by. */
type Sorted = Pick<KvEntry, KvOrder["by"]>;
type Comparator = (one: Sorted, other: Sorted) => number;

/** The first entries in an order. Those that are equal in it stay as they are: ascending by key. */
function firstOf(entries: KeyValueEntry[], count: number, compare: Comparator): KeyValueEntry[] {
  return entries.sort(compare).slice(0, count);
}

/** Compares entries in an order, but for those that are equal in it. */
export function comparatorOf({ by, descending }: KvOrder): Comparator {
  const sign = descending ? -1 : 1;
  if (by === "key" || by === "value") {
    return (one, other) => sign * compareBytes(one[by], other[by]);
  }
  return (one, other) => sign * (one[by] - other[by]);
}

/** Below, at or above 0 as `one` is before, equal to or behind `other`, byte by byte. */
export function compareBytes(one: Uint8Array, other: Uint8Array): number {
  if (comesBefore(one, other)) return -1;
  return comesBefore(other, one) ? 1 : 0;
}
