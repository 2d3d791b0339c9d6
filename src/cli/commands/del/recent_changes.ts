/**
 * Searches the cluster's history of changes for deleted keys. It finds which keys were deleted,
 * their earlier values, and which of them have been written again since.
 *
 * @module
 */
import { RevisionCompactedError } from "../../../base/errors.ts";
import { fromByteString, toByteString } from "../../../base/text/byte_string.ts";
import { prefixRange, singleKeyRange } from "../../../client/key_value/key_range.ts";
import type { Index } from "../../../base/types.ts";
import type { KvChange, KvCopiedEntry, KvKeys } from "../../../wire/key_value/kv_messages.ts";
import type { CommandContext } from "../../command.ts";
import { type CopiedPage, copyPage } from "./key_copies.ts";

/** A single key, or all keys with `key` as their prefix. */
export interface KeySelector {
  readonly key: Uint8Array;
  readonly isPrefix: boolean;
}

export function rangeOf({ key, isPrefix }: KeySelector): KvKeys {
  return isPrefix ? prefixRange(key) : singleKeyRange(key);
}

interface ChangeQuery extends KeySelector {
  /** Read the changes after this revision. */
  readonly after: Index;
  /** True to skip compacted changes instead of failing. */
  readonly skipCompacted: boolean;
  readonly withPrevious?: boolean;
  /** Called with the oldest retained revision if earlier changes were compacted. */
  readonly onCompacted?: (keptFrom: Index) => void;
}

/**
 * Yields the past changes of the selected keys in revision order.
 *
 * @throws {RevisionCompactedError} If changes were compacted and `skipCompacted` is false.
 */
async function* changesSince(
  context: CommandContext,
  { key, isPrefix, after, skipCompacted, withPrevious = false, onCompacted }: ChangeQuery,
): AsyncGenerator<KvChange, void> {
  const { keyValue } = await context.cluster();
  const { timeoutMs } = context.globals;
  const read = isPrefix ? { list: key, limit: 1, withValues: false } : { get: key };
  const { revision: last } = await keyValue.transaction({ then: [read] }, { timeoutMs });
  for (let from = after + 1; from <= last;) {
    const options = { from, withPrevious, timeoutMs };
    const watch = isPrefix ? keyValue.watchPrefix(key, options) : keyValue.watch(key, options);
    try {
      yield* watch.upTo(last);
      return;
    } catch (error) {
      if (!skipCompacted || !(error instanceof RevisionCompactedError)) throw error;
      onCompacted?.(error.keptFrom);
      from = Math.max(from + 1, error.keptFrom);
    }
  }
}

/** The changes to keys after a revision. Keys are byte strings. */
export interface KeyChanges {
  /** The deleted keys, each with the revision of its first deletion. */
  readonly deleted: ReadonlyMap<string, Index>;
  /** Keys that were updated and later deleted or expired, each with its last live revision. */
  readonly updated: ReadonlyMap<string, Index>;
  /**
   * Keys that were created. Their state is newer than their old value, even if they were deleted
   * again.
   */
  readonly created: ReadonlySet<string>;
}

/** Reads the history of the selected keys, and returns those that were deleted or created. */
export async function summarizeChanges(
  context: CommandContext,
  query: ChangeQuery,
): Promise<KeyChanges> {
  const deleted = new Map<string, Index>();
  const updated = new Map<string, Index>();
  const created = new Set<string>();
  const overwritten = new Set<string>();
  for await (const { op, key, version, revision } of changesSince(context, query)) {
    const name = toByteString(key);
    if (op === "put") (version === 1 ? created : overwritten).add(name);
    else if (overwritten.has(name)) updated.set(name, revision - 1);
    if (op === "delete" && !deleted.has(name)) deleted.set(name, revision);
  }
  // A key that was created again is never restored, so its last value is not needed.
  for (const name of created) updated.delete(name);
  return { deleted, updated, created };
}

/**
 * Reads the keys in `names` as they were at `revision`. The other fields come from the last page.
 */
export async function readAsOf(
  context: CommandContext,
  { names, keys, revision }: {
    readonly names: ReadonlySet<string>;
    readonly keys: KvKeys;
    readonly revision: Index;
  },
): Promise<CopiedPage> {
  const entries: KvCopiedEntry[] = [];
  // Read the first page even if `names` is empty, so that an invalid revision is reported.
  let page = await copyPage(context, { keys, revision });
  const keep = (): string | null => {
    entries.push(...page.entries.filter(({ key }) => names.has(toByteString(key))));
    return page.more ? toByteString(page.entries.at(-1)!.key) : null;
  };
  let readTo = keep();
  for (const name of [...names].sort((a, b) => a < b ? -1 : 1)) {
    if (readTo === null) break;
    if (name <= readTo) continue;
    page = await copyPage(context, { keys: { ...keys, key: fromByteString(name) }, revision });
    readTo = keep();
  }
  return { ...page, entries };
}

/** Reads each key of `updated` at its revision, which is the last one before its deletion. */
export async function readLastEntries(
  context: CommandContext,
  { updated, keys }: { readonly updated: KeyChanges["updated"]; readonly keys: KvKeys },
): Promise<Map<string, KvCopiedEntry>> {
  const namesByRevision = new Map<Index, Set<string>>();
  for (const [name, revision] of updated) {
    namesByRevision.set(revision, (namesByRevision.get(revision) ?? new Set<string>()).add(name));
  }
  const last = new Map<string, KvCopiedEntry>();
  for (const [revision, names] of namesByRevision) {
    const [first] = names;
    const range = names.size === 1 ? singleKeyRange(fromByteString(first!)) : keys;
    const { entries } = await readAsOf(context, { names, keys: range, revision });
    for (const entry of entries) last.set(toByteString(entry.key), entry);
  }
  return last;
}

export interface Deletion {
  readonly revision: Index;
  readonly count: number;
  readonly firstKey: Uint8Array;
}

/**
 * Returns the deletions in the history, newest first. Omits deletions in which every key had a
 * lease, such as lock releases.
 */
export async function findDeletions(
  context: CommandContext,
  keys: KeySelector & Pick<ChangeQuery, "onCompacted">,
): Promise<Deletion[]> {
  const found = new Map<Index, Deletion>();
  const unleased = new Set<Index>();
  const query = { ...keys, after: 0, skipCompacted: true, withPrevious: true };
  for await (const { op, key, revision, previous } of changesSince(context, query)) {
    if (op !== "delete") continue;
    const { count = 0, firstKey = key.slice() } = found.get(revision) ?? {};
    found.set(revision, { revision, count: count + 1, firstKey });
    if (previous?.leaseId === 0) unleased.add(revision);
  }
  return [...found.values()].filter(({ revision }) => unleased.has(revision)).reverse();
}
