/**
 * Reads the revisions of one key from the store's history of changes, newest first.
 *
 * The changes come from watches on past revisions, because a read at an earlier revision cannot
 * find deletions. Every request needs only permission to read the key.
 *
 * @module
 */
import { checkNumber } from "../../base/checks.ts";
import { RevisionCompactedError } from "../../base/errors.ts";
import type { BytesOrText, Index } from "../../base/types.ts";
import type { KvChange, KvItem } from "../../wire/key_value/kv_messages.ts";
import type { QueryOptions } from "../proposer.ts";
import type { KeyValueClient } from "./key_value_client.ts";

/**
 * `timeoutMs` applies to the start of each request. A watch that has started reconnects without a
 * time limit, so pass a `signal` to limit the whole call.
 */
export interface KeyHistoryOptions extends Omit<QueryOptions, "spread"> {
  /** The maximum number of revisions to return. Default: no limit. */
  readonly limit?: number;
  /** Ignores the changes after this revision. Default: the latest revision. */
  readonly revision?: Index;
}

/** After a deletion or an expiry, `value` is empty, and `createRevision` and `version` are 0. */
export interface KeyRevision extends Omit<KvItem, "key"> {
  readonly op: KvChange["op"];
}

export interface KeyHistory {
  /**
   * Newest first, without gaps. The last one can be older than `keptFrom`, because the store also
   * has the value that the key had at that point. Empty if no revision of the key is known.
   */
  readonly revisions: readonly KeyRevision[];
  /** If true, pass the oldest returned revision minus 1 as `revision` to read the next page. */
  readonly more: boolean;
  /** The revision of the store up to which the changes were read. */
  readonly revision: Index;
  /** Changes before this revision are compacted. Null if the search did not reach that point. */
  readonly keptFrom: Index | null;
}

type Store = Pick<KeyValueClient, "getItem" | "transaction" | "watch">;

interface KeyHistorySearch {
  readonly store: Store;
  readonly key: BytesOrText;
  readonly options: Omit<QueryOptions, "spread">;
}

/**
 * A search with a limit reads this many revisions of the store first, and then ever larger ranges.
 * It therefore does not transfer the whole history of a key that changes often.
 */
const FIRST_SPAN = 1_024;
const SPAN_GROWTH = 16;

/**
 * Reads the past revisions of a key, newest first.
 *
 * @throws {RevisionCompactedError} If `options.revision` has been compacted.
 */
export async function keyHistory(
  store: Store,
  key: BytesOrText,
  { limit = Infinity, revision: asOf, ...options }: KeyHistoryOptions = {},
): Promise<KeyHistory> {
  if (limit !== Infinity) checkNumber("limit", limit, { min: 1, isInteger: true });
  const search = { store, key, options };
  const get = asOf === undefined ? { get: key } : { get: key, revision: asOf };
  const read = await store.transaction({ then: [get] }, options);
  const revision = Math.min(asOf || Infinity, read.revision);
  let revisions: KeyRevision[] = [];
  let keptFrom: Index | null = null;
  let span = limit === Infinity ? Infinity : FIRST_SPAN;
  // A key that exists has not changed after its own revision, so later changes need no scan.
  const lastChange = read.results[0]?.revision ?? revision;
  for (let to = lastChange; to > 0 && keptFrom === null && revisions.length <= limit;) {
    const count = limit + 1 - revisions.length;
    const range = await readRevisionRange(search, { from: Math.max(1, to - span + 1), to, count });
    revisions = revisions.concat(range.revisions);
    if (range.isCompacted) keptFrom = range.from;
    to = range.from - 1;
    span *= SPAN_GROWTH;
  }
  if (keptFrom !== null && revisions.length <= limit) {
    const oldest = revisions.at(-1);
    const item = oldest === undefined ? read.results[0] : await readPreviousVersion(search, oldest);
    if (item) revisions.push(toKeyRevision("put", item));
  }
  const more = revisions.length > limit;
  return { revisions: revisions.slice(0, limit), more, revision, keptFrom };
}

/**
 * Returns the newest `count` changes from `from` to `to`. If `from` is not available, the range
 * starts at the oldest available revision instead.
 */
async function readRevisionRange(
  { store, key, options }: KeyHistorySearch,
  { from, to, count }: Readonly<Record<"from" | "to" | "count", number>>,
): Promise<{ revisions: KeyRevision[]; from: Index; isCompacted: boolean }> {
  let isCompacted = false;
  for (let margin = 0; from <= to;) {
    const found: KeyRevision[] = [];
    try {
      for await (const change of store.watch(key, { ...options, from }).upTo(to)) {
        found.push(toKeyRevision(change.op, change));
        if (found.length > 2 * count) found.splice(0, count);
      }
      return { revisions: found.reverse().slice(0, count), from, isCompacted };
    } catch (error) {
      if (!(error instanceof RevisionCompactedError)) throw error;
      if (from > 1 && !isCompacted) {
        // Revisions that a restore skipped also count as compacted, although older ones remain.
        from = 1;
        continue;
      }
      isCompacted = true;
      from = Math.max(from + 1, error.keptFrom, Math.min(error.keptFrom + margin, to));
      // A busy store compacts continuously, so each retry starts further above the oldest revision.
      margin = 4 * margin + 16;
    }
  }
  return { revisions: [], from, isCompacted };
}

async function readPreviousVersion(
  { store, key, options }: KeyHistorySearch,
  { revision, version }: KeyRevision,
): Promise<KvItem | null> {
  if (version === 1) return null;
  try {
    return await store.getItem(key, { ...options, revision: revision - 1 });
  } catch (error) {
    if (error instanceof RevisionCompactedError) return null;
    throw error;
  }
}

function toKeyRevision(op: KeyRevision["op"], item: KvItem): KeyRevision {
  const { value, revision, createRevision, version } = item;
  return { op, value, revision, createRevision, version };
}
