/**
 * A whole range. The key-value store answers at most a thousand keys, or a MiB of them, at a
 * time; an etcd answers everything at once. So the rest is read here, as of the same revision. Each
 * page becomes its part of the answer before the next is read: others have their turn in between,
 * and memory holds the answer alone.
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
import { endOfRange, keyRange } from "../../../../core/state_machine/key_value/key_range.ts";
import {
  answerBytesOf,
  comparatorOf,
} from "../../../../core/state_machine/key_value/key_value_range.ts";
import { type KeyValue, RangeResponse } from "../../../../core/wire/etcd/key_value_messages.ts";
import type {
  KvEntry,
  KvKeys,
  KvRange,
  KvRangeResult,
} from "../../../../core/wire/messages/kv_messages.ts";
import { encodeMessage } from "../../../../core/wire/protobuf/binary.ts";
import { EncodedItems } from "../../../../core/wire/protobuf/encoded_items.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import type { EtcdNode } from "../cluster/etcd_node.ts";
import { EtcdError, etcdError, GRPC_STATUS } from "../etcd_error.ts";
import { etcdKeyValue, type FoundRange } from "./key_value_requests.ts";
import { RangeTurns } from "./range_turns.ts";
import { expectResult } from "../cluster/refusal.ts";

/** For a page from the end the store walks all keys before it: for more keys all are read once. */
const BACKWARDS_MAX = 10 * LIST_ITEMS_MAX;

const NO_BYTES: KvEntry["value"] = new Uint8Array(0);

/** The bytes that are being put together for each client, and at each node. */
const gathered = new WeakMap<EtcdClient | EtcdNode, number>();

/**
 * Reads what is missing of a range; `first` is what the store has answered. Clients that read the
 * same at the same time get the same object.
 *
 * @param isAtOnce Nobody else has their turn in between, so that nothing is forgotten: for a client
 * whose revision was.
 * @throws {EtcdError} If the revision is forgotten meanwhile, or the answer would be too large.
 */
export async function wholeRange(
  client: EtcdClient,
  range: KvRange,
  first: KvRangeResult,
  isAtOnce: boolean,
): Promise<FoundRange> {
  const { limit, order } = range;
  if (!first.more || (limit > 0 && first.entries.length >= limit)) return first;
  const revision = range.revision === 0 ? first.revision : range.revision;
  const isBackwards = order.descending && (limit === 0 || limit > BACKWARDS_MAX);
  const isSorted = order.by === "key" && !isBackwards;
  const what = { revision: first.revision, isSorted };
  const read = (wanted: KvRange, readAll: () => Promise<FoundRange>): Promise<FoundRange> =>
    isAtOnce ? readAll() : RangeTurns.at(client.node).read(wanted, what, readAll);
  if (isSorted) {
    const wanted = { ...range, revision };
    return await read(wanted, async () => {
      const pieces = [encodeKeys(client.node, first.entries)];
      const more = await readOn(client, wanted, { first, isAtOnce }, (page) => {
        pieces.push(encodeKeys(client.node, page));
      });
      return { ...first, entries: [], encoded: new EncodedItems(pieces), more };
    });
  }
  // Which come first is known only when all are there, or sooner than by going back page by page.
  const withValues = range.withValues || order.by === "value";
  const byKey = { by: "key", descending: false } as const;
  const all = { ...range, revision, limit: 0, withValues, order: byKey };
  const { entries } = await read(all, async () => {
    const entries: KvEntry[] = [];
    const nothing = { ...first, entries, more: true };
    await readOn(client, all, { first: nothing, isAtOnce }, (page) => {
      for (const entry of page) entries.push(entry);
    });
    return nothing;
  });
  const sorted = entries.toSorted(comparatorOf(order)).slice(0, limit === 0 ? undefined : limit);
  return {
    ...first,
    entries: [],
    encoded: await encodeInTurns(client.node, sorted, { withValues: range.withValues, isAtOnce }),
    more: limit > 0 && entries.length > limit,
  };
}

/** Reads page after page in the order of the keys, behind what is there; tells if there is more. */
async function readOn(
  client: EtcdClient,
  range: KvRange,
  { first, isAtOnce }: { readonly first: KvRangeResult; readonly isAtOnce: boolean },
  take: (page: readonly KvEntry[]) => void,
): Promise<boolean> {
  let { more } = first;
  let last = first.entries.at(-1);
  let keyCount = first.entries.length;
  let bytes = 0;
  try {
    while (more && (range.limit === 0 || keyCount < range.limit)) {
      // Of what it knows a node answers at once, and nobody else would have their turn.
      if (!isAtOnce) await nextTurn(client.node.clock);
      const found = await nextPage(client, { range, last, keyCount });
      take(found.entries);
      last = found.entries.at(-1) ?? last;
      keyCount += found.entries.length;
      ({ more } = found);
      const pageBytes = found.entries.reduce((sum, entry) => sum + answerBytesOf(entry), 0);
      bytes += pageBytes;
      const clientBytes = count(client, pageBytes);
      const nodeBytes = count(client.node, pageBytes);
      if (bytes > ETCD_RANGE_BYTES_MAX) throw tooLargeError();
      if (clientBytes > ETCD_RANGE_BYTES_MAX || nodeBytes > CLIENTS_HELD_BYTES_MAX) {
        throw etcdError("tooManyRequests");
      }
    }
    return more;
  } finally {
    count(client, -bytes);
    count(client.node, -bytes);
  }
}

/** How far a range was read, as of a revision that it names. */
export interface RangeProgress {
  readonly range: KvRange;
  /** The last key so far, and how many there were. */
  readonly last: KvEntry | undefined;
  readonly keyCount: number;
}

/**
 * Reads the page that follows.
 *
 * @throws {EtcdError} If the revision is forgotten.
 */
export async function nextPage(
  client: EtcdClient,
  { range, last, keyCount }: RangeProgress,
): Promise<KvRangeResult> {
  const limit = range.limit === 0 ? 0 : range.limit - keyCount;
  const page = { ...range, keys: rest(range, last), limit, withCount: false };
  // This node had the revision when it answered first.
  return expectResult(await client.query(page, { isSerializable: true }), "range");
}

/** Writes a page of keys. */
function encodeKeys({ leaseIds }: EtcdNode, entries: readonly KvEntry[]): Uint8Array {
  const kvs = entries.map((entry) => etcdKeyValue(entry, leaseIds));
  return encodeMessage(RangeResponse, { kvs });
}

/** Writes what is there as a whole already, page by page; `isAtOnce` without a turn for others. */
async function encodeInTurns(
  node: EtcdNode,
  entries: readonly KvEntry[],
  { withValues, isAtOnce }: { readonly withValues: boolean; readonly isAtOnce: boolean },
): Promise<EncodedItems<KeyValue>> {
  const pieces: Uint8Array[] = [];
  let page: KvEntry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    const sent = withValues ? entry : { ...entry, value: NO_BYTES };
    page.push(sent);
    bytes += answerBytesOf(sent);
    if (page.length < LIST_ITEMS_MAX && bytes < LIST_BYTES_MAX) continue;
    pieces.push(encodeKeys(node, page));
    page = [];
    bytes = 0;
    if (!isAtOnce) await nextTurn(node.clock);
  }
  if (page.length > 0) pieces.push(encodeKeys(node, page));
  return new EncodedItems(pieces);
}

function count(whose: EtcdClient | EtcdNode, bytes: number): number {
  const all = (gathered.get(whose) ?? 0) + bytes;
  gathered.set(whose, all);
  return all;
}

function rest({ keys, order }: KvRange, last: KvEntry | undefined): KvKeys {
  if (last === undefined) return keys;
  if (order.descending) return { key: keys.key, end: last.key };
  return { key: endOfRange(keyRange(last.key))!, end: keys.end };
}

function tooLargeError(): EtcdError {
  return new EtcdError(
    GRPC_STATUS.resourceExhausted,
    `etcdserver: the response exceeds ${ETCD_RANGE_BYTES_MAX} bytes: set a limit to read fewer ` +
      "keys at a time",
  );
}
