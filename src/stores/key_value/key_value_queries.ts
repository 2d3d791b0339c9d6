/**
 * Executes the queries of the key-value store. These functions do not throw: an invalid query
 * returns an error result.
 *
 * @module
 */
import { unreachable } from "../../base/assert.ts";
import { LIST_BYTES_MAX, LIST_ITEMS_MAX } from "../../base/limits.ts";
import type { Index, LogTimeMs } from "../../base/types.ts";
import type {
  KvAccessQuery,
  KvCompacted,
  KvCopiedEntry,
  KvCopyQuery,
  KvGet,
  KvHistoryQuery,
  KvItem,
  KvKeys,
  KvLease,
  KvLeaseQuery,
  KvLeasesQuery,
  KvList,
  KvQuery,
  KvQuotaQuery,
  KvQuotaResult,
  KvRange,
  KvResult,
  KvTransaction,
} from "../../wire/key_value/kv_messages.ts";
import { PLAIN_RANGE } from "../../wire/key_value/kv_messages.ts";
import { formatEtcdId } from "../../wire/key_value/etcd_id.ts";
import { fromByteString, toByteString } from "../../base/text/byte_string.ts";
import type { LongWork } from "../../core/state_machine/long_work.ts";
import { rangeOfList } from "../../client/key_value/key_range.ts";
import { invalidResult, keyFault, type KeyValueData, prefixFault } from "./key_value_data.ts";
import type { KeyLease } from "./key_value_leases.ts";
import { quotaState } from "./key_value_quota.ts";
import { queryRange, revisionRefusal } from "./key_value_range.ts";
import { type KeyValueTable, NO_ENTRY } from "./key_value_table.ts";
import { queryTransaction } from "./key_value_transaction.ts";
import { RangeCounts } from "./range_counts.ts";
import { keysFault } from "./transaction_fault.ts";
import { revisionAfterRollback } from "./undone_revisions.ts";

const NO_BYTES = new Uint8Array(0);
const NO_HISTORY = invalidResult(
  "Transactions and history are unavailable until every node is upgraded: see the cluster status",
);

interface QueryPoint {
  /** The revision of the last applied command or tick. */
  readonly revision: Index;
  /** The serving node's estimate of the current log time. */
  readonly nowMs: LogTimeMs;
}

/**
 * Returns the result, or a generator for a long query. The result shares memory with the table, so
 * encode it before the table changes.
 */
export function runKeyValueQuery(
  data: KeyValueData,
  query: KvQuery,
  { revision, nowMs }: QueryPoint,
): KvResult | LongWork<KvResult> {
  const { table } = data;
  switch (query.type) {
    case "get":
      return queryGet(table, query);
    case "list":
      return queryList(table, query, revision);
    case "lease":
      return queryLease(data, query, { revision, nowMs });
    case "leases":
      return queryLeases(data, query, { revision, nowMs });
    case "lockKeys":
      return queryLockKeys(table, query.keys);
    case "range":
    case "transaction":
    case "history":
    case "access":
    case "quota":
    case "copy":
      return table.history.isOn ? queryHistory(data, query, { revision, nowMs }) : NO_HISTORY;
    default:
      return unreachable(query);
  }
}

function queryGet(table: KeyValueTable, query: KvGet): KvResult {
  const fault = keyFault(query.key);
  if (fault !== null) return invalidResult(fault);
  const found = table.find(query.key);
  if (found === NO_ENTRY) {
    const nothing = { revision: 0, createRevision: 0, version: 0, value: NO_BYTES };
    return { type: "get", found: false, ...nothing };
  }
  const { revision, createRevision, version, value } = table.entryOf(found);
  return { type: "get", found: true, revision, createRevision, version, value };
}

/** A list is the older form of a range query, and needs no history. */
function* queryList(table: KeyValueTable, query: KvList, revision: Index): LongWork<KvResult> {
  const fault = prefixFault(query.prefix);
  if (fault !== null) return invalidResult(fault);
  // The page size of a list counts no overhead per entry.
  const { entries, more } = yield* queryRange(table, rangeOfList(query), { entryBytes: 0 });
  return { type: "list", revision, items: entries, more };
}

function queryLockKeys(table: KeyValueTable, keys: KvKeys): KvResult | LongWork<KvResult> {
  const fault = keysFault(keys);
  if (fault !== null) return invalidResult(fault);
  const range = { ...PLAIN_RANGE, keys, withValues: false };
  return queryRange(table, range, { ids: table.walkLockKeys(keys) });
}

function queryHistory(
  data: KeyValueData,
  query: KvRange | KvTransaction | KvHistoryQuery | KvAccessQuery | KvQuotaQuery | KvCopyQuery,
  { revision: lastIndex, nowMs }: QueryPoint,
): KvResult | LongWork<KvResult> {
  const { table } = data;
  if (query.type === "history") return describeHistory(table);
  if (query.type === "access") return data.settings.access;
  if (query.type === "quota") return describeQuota(data, lastIndex);
  if (query.type === "transaction") return queryTransaction(data, query, lastIndex);
  const fault = keysFault(query.keys);
  if (fault !== null) return invalidResult(fault);
  return revisionRefusal(table, query.revision, lastIndex) ??
    rollbackRefusal(table, query.revision, lastIndex) ??
    (query.type === "copy"
      ? queryCopy(table, query, nowMs)
      : queryRange(table, query, { counter: RangeCounts.forTable(table) }));
}

function* queryCopy(
  table: KeyValueTable,
  { keys, revision }: KvCopyQuery,
  logTimeMs: LogTimeMs,
): LongWork<KvResult> {
  const entries: KvCopiedEntry[] = [];
  let bytes = 0;
  let more = false;
  for (const id of table.walk(keys, revision)) {
    yield;
    if (id === NO_ENTRY) continue;
    const { key, value, leaseId, attachment } = table.entryOf(id);
    bytes += key.length + value.length;
    more = entries.length >= LIST_ITEMS_MAX || (bytes > LIST_BYTES_MAX && entries.length > 0);
    if (more) break;
    entries.push({ key, value, leaseId, deadlineMs: attachment?.deadlineMs ?? 0 });
  }
  const { lastRevision, bounds } = table.history;
  return { type: "copy", revision: lastRevision, entries, more, logTimeMs, ...bounds };
}

/**
 * Rejects a query at a revision that a restore rolled back. Commands skip this check, because their
 * results must be the same on nodes that have not been upgraded.
 */
function rollbackRefusal(
  { history }: KeyValueTable,
  revision: Index,
  lastIndex: Index,
): KvCompacted | null {
  if (revision === 0) return null;
  const last = { index: lastIndex, command: lastIndex };
  const resumeAt = revisionAfterRollback(history, revision + 1, last);
  if (resumeAt === null) return null;
  const keptFrom = Math.min(resumeAt, lastIndex);
  return { type: "compacted", revision: history.lastRevision, keptFrom };
}

function queryLease(
  { table, leases }: KeyValueData,
  query: KvLeaseQuery,
  { revision, nowMs }: QueryPoint,
): KvResult {
  const { leaseId } = query;
  const lease = leases.get(leaseId);
  if (lease === undefined) return { type: "leaseNotFound", revision, leaseId };
  const items: KvItem[] = [];
  let bytes = 0;
  let more = false;
  leases.visitKeys(leaseId, {
    after: toByteString(query.after),
    visit: (key) => {
      bytes += key.length;
      more = items.length >= effectiveLimit(query) || (bytes > LIST_BYTES_MAX && items.length > 0);
      if (more) return false;
      const name = fromByteString(key);
      const { revision, createRevision, version } = table.entryOf(table.find(name));
      items.push({ key: name, value: NO_BYTES, revision, createRevision, version });
      return true;
    },
  });
  return { type: "lease", revision, lease: describeLease(lease, nowMs), items, more };
}

function queryLeases(
  { leases }: KeyValueData,
  query: KvLeasesQuery,
  { revision, nowMs }: QueryPoint,
): KvResult {
  const found: KvLease[] = [];
  let more = false;
  for (const lease of leases.values(query.afterId)) {
    more = found.length >= effectiveLimit(query);
    if (more) break;
    found.push(describeLease(lease, nowMs));
  }
  return { type: "leases", revision, leases: found, more };
}

function effectiveLimit({ limit }: { readonly limit: number }): number {
  return limit === 0 ? LIST_ITEMS_MAX : Math.min(limit, LIST_ITEMS_MAX);
}

export function describeLease(lease: KeyLease, nowMs: LogTimeMs): KvLease {
  const { id, ttlMs, deadlineMs, keyCount, etcdId } = lease;
  const described = { id, ttlMs, remainingMs: Math.max(0, deadlineMs - nowMs), keyCount };
  return etcdId === 0n ? described : { ...described, etcdId: formatEtcdId(etcdId) };
}

export function describeHistory({ history }: KeyValueTable): KvResult {
  const { lastRevision: revision, bounds, start, end, bytes, keptFrom } = history;
  return { type: "history", revision, ...bounds, changes: end - start, bytes, keptFrom };
}

export function describeQuota(data: KeyValueData, revision: Index): KvQuotaResult {
  const { usedBytes, quotaBytes, fullness } = quotaState(data);
  return { type: "quota", revision, usedBytes, quotaBytes, isFull: fullness === 2 };
}
