/**
 * Reads all pages of a range. The key-value store returns at most 1,000 keys or 1 MiB per query,
 * but etcd returns the whole range in one response. This module reads the remaining pages at the
 * same revision. Each page of a long range is encoded before the next is read, so that memory holds
 * only the encoded response. Other requests can run between pages.
 *
 * @module
 */
import {
  CLIENTS_HELD_BYTES_MAX,
  ETCD_RANGE_BYTES_MAX,
  LIST_BYTES_MAX,
  LIST_ITEMS_MAX,
} from "../../../../base/limits.ts";
import { nextTurn } from "../../../../base/runtime/next_turn.ts";
import { endOfRange, singleKeyRange } from "../../../../client/key_value/key_range.ts";
import { comparatorForOrder, responseBytes } from "../../../../stores/key_value/key_value_range.ts";
import { type KeyValue, RangeResponse } from "../../../../wire/etcd/key_value_messages.ts";
import type {
  KvEntry,
  KvKeys,
  KvRange,
  KvRangeResult,
} from "../../../../wire/key_value/kv_messages.ts";
import { encodeMessage } from "../../../../wire/protobuf/binary.ts";
import { EncodedItems } from "../../../../wire/protobuf/encoded_items.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import type { EtcdNode } from "../cluster/etcd_node.ts";
import { EtcdError, etcdError, GRPC_STATUS } from "../etcd_error.ts";
import { etcdKeyValue, type FoundRange } from "./key_value_requests.ts";
import { RangeLimiter } from "./range_limiter.ts";
import { expectResult } from "../cluster/refusal.ts";

const NO_BYTES: KvEntry["value"] = new Uint8Array(0);

/** The bytes of the range responses that are being assembled, per client and per node. */
const gathered = new WeakMap<EtcdClient | EtcdNode, number>();

/** The bytes of the first pages of those ranges, and of the ranges that wait for their turn. */
const firstPageBytes = new WeakMap<EtcdNode, number>();

/**
 * Reads the rest of a range, given its `first` page. Clients that read the same range concurrently
 * share the result.
 *
 * @param mustNotYield True to read without yielding to the event loop, so that the revision cannot
 *   be compacted during the read. Used after earlier attempts failed because of compaction.
 * @throws {EtcdError} If the revision is compacted during the read, or the response would be too
 *   large.
 */
export async function readWholeRange(
  client: EtcdClient,
  range: KvRange,
  first: KvRangeResult,
  mustNotYield: boolean,
): Promise<FoundRange> {
  if (!first.more || (range.limit > 0 && first.entries.length >= range.limit)) return first;
  const { node } = client;
  const earlierBytes = firstPageBytes.get(node) ?? 0;
  if (!node.budgets.fits("waitingRanges", earlierBytes)) throw etcdError("tooManyRequests");
  const bytes = bytesOfPage(first);
  firstPageBytes.set(node, earlierBytes + bytes);
  try {
    return await readRest(client, range, { first, mustNotYield });
  } finally {
    firstPageBytes.set(node, firstPageBytes.get(node)! - bytes);
  }
}

async function readRest(
  client: EtcdClient,
  range: KvRange,
  { first, mustNotYield }: { readonly first: KvRangeResult; readonly mustNotYield: boolean },
): Promise<FoundRange> {
  const { limit, order } = range;
  const revision = range.revision === 0 ? first.revision : range.revision;
  const isSorted = order.by === "key";
  const what = { revision: first.revision, isSorted };
  const read = (wanted: KvRange, readAll: () => Promise<FoundRange>): Promise<FoundRange> =>
    mustNotYield ? readAll() : RangeLimiter.forNode(client.node).readShared(wanted, what, readAll);
  if (isSorted) {
    const wanted = { ...range, revision };
    return await read(wanted, async () => {
      // The response can share the values of these few entries, which saves a copy of them.
      if (limit > 0 && limit <= LIST_ITEMS_MAX) {
        const entries = [...first.entries];
        const more = await readPages(client, wanted, { first, mustNotYield }, (page) => {
          entries.push(...page);
        });
        return { ...first, entries, more };
      }
      const chunks = [encodeKeys(client.node, first.entries)];
      const more = await readPages(client, wanted, { first, mustNotYield }, (page) => {
        chunks.push(encodeKeys(client.node, page));
      });
      return { ...first, entries: [], encoded: new EncodedItems(chunks), more };
    });
  }
  // Sorting by another field needs all entries.
  const withValues = range.withValues || order.by === "value";
  const byKey = { by: "key", descending: false } as const;
  const all = { ...range, revision, limit: 0, withValues, order: byKey };
  const { entries } = await read(all, async () => {
    const entries: KvEntry[] = [];
    const nothing = { ...first, entries, more: true };
    await readPages(client, all, { first: nothing, mustNotYield }, (page) => {
      for (const entry of page) entries.push(entry);
    });
    return nothing;
  });
  const sorted = entries.toSorted(comparatorForOrder(order)).slice(
    0,
    limit === 0 ? undefined : limit,
  );
  return {
    ...first,
    entries: [],
    encoded: await encodePages(client.node, sorted, { withValues: range.withValues, mustNotYield }),
    more: limit > 0 && entries.length > limit,
  };
}

/** Reads the pages after `first`. Returns true if more keys remain beyond the limit. */
async function readPages(
  client: EtcdClient,
  range: KvRange,
  { first, mustNotYield }: { readonly first: KvRangeResult; readonly mustNotYield: boolean },
  take: (page: readonly KvEntry[]) => void,
): Promise<boolean> {
  let { more } = first;
  let lastEntry = first.entries.at(-1);
  let keyCount = first.entries.length;
  let bytes = 0;
  const { budgets } = client.node;
  const bytesMax = Math.min(ETCD_RANGE_BYTES_MAX, budgets.bytesMax("ranges"));
  try {
    while (more && (range.limit === 0 || keyCount < range.limit)) {
      // Local queries complete immediately, so this loop would starve other requests without
      // yielding.
      if (!mustNotYield) await nextTurn(client.node.clock);
      const found = await nextPage(client, { range, lastEntry, keyCount });
      take(found.entries);
      lastEntry = found.entries.at(-1) ?? lastEntry;
      keyCount += found.entries.length;
      ({ more } = found);
      const pageBytes = bytesOfPage(found);
      bytes += pageBytes;
      const clientBytes = adjustGatheredBytes(client, pageBytes);
      const nodeBytes = adjustGatheredBytes(client.node, pageBytes);
      if (bytes > bytesMax) throw tooLargeError(`${bytesMax} bytes`);
      const hasMemory = budgets.fits("ranges", nodeBytes);
      const isOnlyRange = bytes === nodeBytes;
      if (!hasMemory && isOnlyRange) throw tooLargeError("the node's free memory");
      if (!hasMemory || clientBytes > ETCD_RANGE_BYTES_MAX || nodeBytes > CLIENTS_HELD_BYTES_MAX) {
        throw etcdError("tooManyRequests");
      }
    }
    return more;
  } finally {
    adjustGatheredBytes(client, -bytes);
    adjustGatheredBytes(client.node, -bytes);
  }
}

/** The cursor of a paginated range read. `range` must specify a fixed revision. */
export interface RangeProgress {
  readonly range: KvRange;
  /** Undefined before the first page. */
  readonly lastEntry: KvEntry | undefined;
  readonly keyCount: number;
}

/**
 * Reads the page of a range that follows `lastEntry`.
 *
 * @throws {EtcdError} If the revision has been compacted.
 */
export async function nextPage(
  client: EtcdClient,
  { range, lastEntry, keyCount }: RangeProgress,
): Promise<KvRangeResult> {
  const limit = range.limit === 0 ? 0 : range.limit - keyCount;
  const page = { ...range, keys: remainingKeyRange(range, lastEntry), limit, withCount: false };
  // A serializable read is enough, because this node already had the revision for the first page.
  return expectResult(await client.query(page, { isSerializable: true }), "range");
}

function encodeKeys({ leaseIds }: EtcdNode, entries: readonly KvEntry[]): Uint8Array {
  const kvs = entries.map((entry) => etcdKeyValue(entry, leaseIds));
  return encodeMessage(RangeResponse, { kvs });
}

async function encodePages(
  node: EtcdNode,
  entries: readonly KvEntry[],
  { withValues, mustNotYield }: { readonly withValues: boolean; readonly mustNotYield: boolean },
): Promise<EncodedItems<KeyValue>> {
  const chunks: Uint8Array[] = [];
  let page: KvEntry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    const sent = withValues ? entry : { ...entry, value: NO_BYTES };
    page.push(sent);
    bytes += responseBytes(sent);
    if (page.length < LIST_ITEMS_MAX && bytes < LIST_BYTES_MAX) continue;
    chunks.push(encodeKeys(node, page));
    page = [];
    bytes = 0;
    if (!mustNotYield) await nextTurn(node.clock);
  }
  if (page.length > 0) chunks.push(encodeKeys(node, page));
  return new EncodedItems(chunks);
}

function bytesOfPage({ entries }: KvRangeResult): number {
  return entries.reduce((sum, entry) => sum + responseBytes(entry), 0);
}

function adjustGatheredBytes(owner: EtcdClient | EtcdNode, bytes: number): number {
  const all = (gathered.get(owner) ?? 0) + bytes;
  gathered.set(owner, all);
  return all;
}

function remainingKeyRange({ keys, order }: KvRange, last: KvEntry | undefined): KvKeys {
  if (last === undefined) return keys;
  if (order.descending) return { key: keys.key, end: last.key };
  return { key: endOfRange(singleKeyRange(last.key))!, end: keys.end };
}

function tooLargeError(limit: string): EtcdError {
  return new EtcdError(
    GRPC_STATUS.resourceExhausted,
    `etcdserver: the response exceeds ${limit}: set a limit to read fewer keys at a time`,
  );
}
