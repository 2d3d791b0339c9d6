/**
 * Reads one level of keys, or one key with its history, for the key browser. The caller has
 * authorized the prefix or the key.
 *
 * @module
 */
import { keyHistory } from "../../../client/key_value/key_history.ts";
import type { KeyValueClient } from "../../../client/key_value/key_value_client.ts";
import { LeaseNotFoundError } from "../../../client/key_value/key_value_response.ts";
import type { ListOptions } from "../../../client/key_value/listing.ts";
import { listLevel } from "../../../client/key_value/list_level.ts";
import type { RequestOptions } from "../../../client/proposer.ts";
import { RevisionCompactedError } from "../../../base/errors.ts";
import type { Index } from "../../../base/types.ts";
import { singleKeyRange } from "../../../client/key_value/key_range.ts";
import type { KvItem, KvLease } from "../../../wire/key_value/kv_messages.ts";
import type { LiveItem, LiveKey, LiveLevel } from "../../../wire/pages/live_keys.ts";
import { type KeyNames, keyText, lastSegmentStart, shownValue } from "./key_names.ts";

export interface KeyReader {
  readonly store: KeyValueClient;
  readonly names: KeyNames;
  readonly options: RequestOptions;
}

const LEVEL_ENTRIES = 100;
const HISTORY_REVISIONS = 20;
const VALUE_BYTES = 64 * 1024;
const HISTORY_VALUE_BYTES = 2 * 1024;

/** Lists one page of the keys and prefixes directly below `prefix`, like a directory. */
export async function listKeyLevel(
  { store, names, options }: KeyReader,
  { prefix, after }: Readonly<Record<"prefix" | "after", Uint8Array>>,
): Promise<LiveLevel> {
  const listing = { ...options, after, limit: LEVEL_ENTRIES, withValues: false };
  // The page must also load if the history is too short to hold one revision for all requests.
  const list = (keys: Uint8Array, { revision: _revision, ...page }: ListOptions) =>
    store.list(keys, page);
  const { entries, more } = await listLevel({ list }, prefix, listing);
  const start = lastSegmentStart(prefix);
  return {
    trail: names.breadcrumbs(prefix),
    entries: entries.map(({ key, isPrefix }) => ({
      // A key that equals the prefix would have an empty label.
      ...names.linkTo(key, key.length > start ? key.subarray(start) : key),
      isPrefix,
    })),
    more,
  };
}

/** Reads a key and one page of its history. `before` is null for the newest page of the history. */
export async function readKey(
  reader: KeyReader,
  { key, before }: { readonly key: Uint8Array; readonly before: Index | null },
): Promise<LiveKey> {
  const { store, names, options } = reader;
  const item = await readItem(reader, key);
  const { revisions, more, keptFrom } = await keyHistory(store, key, {
    ...options,
    limit: HISTORY_REVISIONS,
    ...(before !== null && { revision: before - 1 }),
  });
  return {
    trail: names.breadcrumbs(key),
    name: keyText(key),
    item,
    history: revisions.map(({ op, revision, value }) => ({
      revision,
      operation: op,
      value: op === "put" ? shownValue(value, HISTORY_VALUE_BYTES) : null,
    })),
    more,
    keptFrom: keptFrom !== null && keptFrom > 1 ? keptFrom : null,
  };
}

async function readItem(reader: KeyReader, key: Uint8Array): Promise<LiveItem | null> {
  const { store, options } = reader;
  // Only a copy includes the deadline, and only an item includes the revisions.
  const copy = await store.copy({ keys: singleKeyRange(key), revision: 0 }, options);
  const [entry] = copy.entries;
  const item = entry && await itemAtRevision(reader, key, copy.revision);
  if (!entry || !item) return null;
  const { leaseId, deadlineMs } = entry;
  const { value, revision, createRevision, version } = item;
  const expiresInMs = leaseId !== 0
    ? (await readLease(reader, leaseId))?.remainingMs ?? 0
    : deadlineMs === 0
    ? null
    : Math.max(0, deadlineMs - copy.logTimeMs);
  const shown = shownValue(value, VALUE_BYTES);
  return { value: shown, revision, createRevision, version, expiresInMs, leaseId: leaseId || null };
}

/** Returns the current item if a busy store with a short history has already compacted `revision`. */
async function itemAtRevision(
  { store, options }: KeyReader,
  key: Uint8Array,
  revision: Index,
): Promise<KvItem | null> {
  try {
    return await store.getItem(key, { ...options, revision });
  } catch (error) {
    if (error instanceof RevisionCompactedError) return await store.getItem(key, options);
    throw error;
  }
}

/** Returns null if the lease has just ended. */
export async function readLease({ store, options }: KeyReader, id: Index): Promise<KvLease | null> {
  try {
    return (await store.lease(id, { ...options, limit: 1 })).lease;
  } catch (error) {
    if (error instanceof LeaseNotFoundError) return null;
    throw error;
  }
}
