/**
 * Reads all pages of a listing as one state of the store.
 *
 * Every page is read at the revision of the first. A busy store can compact that revision before
 * the listing ends, and two measures let most listings finish anyway:
 *
 * - `readAhead` reads at the speed of the cluster, even if the consumer is slow.
 * - After a compaction, `listPages` continues with the current keys. They are the same as at the
 *   listing's revision if none of them was written since, and if their number is unchanged.
 *
 * @module
 */
import { NotFoundError, RevisionCompactedError } from "../../base/errors.ts";
import { LIST_READ_AHEAD_BYTES_MAX } from "../../base/limits.ts";
import type { BytesOrText, Index } from "../../base/types.ts";
import type { KvListResult } from "../../wire/key_value/kv_messages.ts";
import { pinCluster } from "../cluster_pin.ts";
import type { QueryOptions } from "../proposer.ts";

/** The options of {@linkcode KeyValueClient.list} and {@linkcode KeyValueClient.items}. */
export interface ListOptions extends QueryOptions {
  /** Reads the data at this revision, which must not be compacted. Default: the current data. */
  readonly revision?: Index;
  /** Returns only the keys that sort after this key. */
  readonly after?: BytesOrText;
  /** The maximum number of items per page. Default: the limit of the key-value store. */
  readonly limit?: number;
  /** If false, the items are returned without their values. Default: true. */
  readonly withValues?: boolean;
}

/** A page, and the number of keys in it and in all later pages. */
export type CountedPage = KvListResult & { readonly count: number };

/** The requests that a listing sends for its prefix. */
export interface ListingSource {
  readonly list: (options: ListOptions) => Promise<KvListResult>;
  readonly listAndCount: (options: ListOptions) => Promise<CountedPage>;
  /** True if the consumer uses only the names of the keys, so that an update does not affect it. */
  readonly isNamesOnly?: boolean;
}

/**
 * Sends a request at a revision that an earlier page has reported. A stale read can reach a node
 * that lacks this revision, so the request is then repeated as a linearizable read.
 */
export async function readAtKnownRevision(
  read: ListingSource["list"],
  options: ListOptions,
): Promise<KvListResult> {
  try {
    return await read(options);
  } catch (error) {
    if (!(error instanceof NotFoundError) || options.consistency !== "stale") throw error;
    return await read({ ...options, consistency: "linearizable", maxAgeMs: 0 });
  }
}

/**
 * Yields the pages of a listing, which all have the same revision.
 *
 * @throws {RevisionCompactedError} If that revision is compacted, and unread keys have changed.
 */
export async function* listPages(
  source: ListingSource,
  given: ListOptions,
): AsyncGenerator<KvListResult, void> {
  // A restored cluster can have other keys at the same revision.
  const options = { ...given, ...pinCluster(given) };
  let page = await source.list(options);
  if (!page.more) return yield page;
  // Only a long listing pays for the count. The page is read again, so that both have one revision.
  const counted = await source.listAndCount(options);
  const { revision } = counted;
  let unreadCount = counted.count - counted.items.length;
  page = counted;
  while (page.more && page.items.length > 0) {
    const next = { ...options, after: page.items.at(-1)!.key.slice() };
    yield page;
    try {
      page = await readAtKnownRevision(source.list, { ...next, revision });
    } catch (error) {
      if (!(error instanceof RevisionCompactedError)) throw error;
      return yield* listUnchangedPages(source, next, { revision, unreadCount, compacted: error });
    }
    unreadCount -= page.items.length;
  }
  yield page;
}

interface CompactedListing {
  readonly revision: Index;
  /** The number of keys that existed at `revision` and have not been listed. */
  readonly unreadCount: number;
  readonly compacted: RevisionCompactedError;
}

/** Yields the rest of a listing from the current keys, or throws `compacted` if they differ. */
async function* listUnchangedPages(
  source: ListingSource,
  { revision: _revision, ...options }: ListOptions,
  { revision, unreadCount, compacted }: CompactedListing,
): AsyncGenerator<KvListResult, void> {
  let after = options.after ?? "";
  for (let more = true; more;) {
    const page = await source.list({ ...options, after });
    const items = page.items.filter(({ createRevision }) => createRevision <= revision);
    unreadCount -= items.length;
    more = page.more && unreadCount > 0;
    const hasUpdate = !source.isNamesOnly && items.some((item) => item.revision > revision);
    const hasDeletion = !more && unreadCount !== 0;
    if (hasUpdate || hasDeletion || page.revision < revision) throw compacted;
    if (more) after = page.items.at(-1)!.key.slice();
    yield { ...page, items, more, revision };
  }
}

/** The estimated memory use of an item, excluding its key and value. */
const ITEM_BYTES = 256;

/** Estimates the memory use of the items of a page. */
export function itemsBytes(
  items: readonly { readonly key: Uint8Array; readonly value?: Uint8Array }[],
): number {
  return items.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0) +
    items.length * ITEM_BYTES;
}

/** Yields the same pages, but reads them in the background while they fit in a bounded buffer. */
export async function* readAhead<Page>(
  pages: AsyncGenerator<Page, void>,
  bytesOf: (page: Page) => number,
): AsyncGenerator<Page, void> {
  const requested: Promise<IteratorResult<Page, void>>[] = [];
  let bufferedBytes = 0;
  let isReading = false;
  let isOver = false;
  const readNext = (): void => {
    if (isReading || isOver || bufferedBytes > LIST_READ_AHEAD_BYTES_MAX) return;
    isReading = true;
    const next = pages.next();
    requested.push(next);
    // After a failure, `isReading` stays true. The consumer receives the error in its turn.
    next.then((result) => {
      isReading = false;
      if (result.done) isOver = true;
      else bufferedBytes += bytesOf(result.value);
      readNext();
    }, () => {});
  };
  try {
    for (;;) {
      readNext();
      const result = await requested.shift()!;
      if (result.done) return;
      bufferedBytes -= bytesOf(result.value);
      yield result.value;
    }
  } finally {
    isOver = true;
  }
}
