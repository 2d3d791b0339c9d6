/**
 * Lists one level of a key hierarchy, like the files and folders of a directory.
 *
 * The listing uses only `list` requests for the given prefix. It therefore needs the same
 * permission as a plain listing of that prefix.
 *
 * @module
 */
import { checkNumber, toBytes } from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import { KEY_BYTES_MAX, LIST_BYTES_MAX, LIST_ITEMS_MAX } from "../../base/limits.ts";
import type { BytesOrText, Index } from "../../base/types.ts";
import { comesBefore } from "../../base/text/byte_string.ts";
import type { KvItem, KvListResult } from "../../wire/key_value/kv_messages.ts";
import { type ListOptions, readAtKnownRevision } from "./listing.ts";

/** `timeoutMs` applies to each request. One page of a level can need many requests. */
export interface LevelOptions extends ListOptions {
  /** The bytes that end a level. Default: `/`. */
  readonly separator?: BytesOrText;
}

/** A key of the level, or a sub-prefix that ends with the separator and has at least one key. */
export type LevelEntry =
  | KvItem & { readonly isPrefix: false }
  | { readonly isPrefix: true; readonly key: Uint8Array };

export interface LevelPage {
  /** Sorted in byte order. Each `key` includes the listed prefix. */
  readonly entries: readonly LevelEntry[];
  /** If true, pass the `key` of the last entry as `after` to read the next page. */
  readonly more: boolean;
  /** The revision at which all entries were read. */
  readonly revision: Index;
}

/**
 * A request reads this many keys for each entry that the previous request found. Requests are
 * therefore small between large sub-prefixes, and large if most keys are entries.
 */
const KEYS_PER_ENTRY = 64;

/** Reads one page of the keys and sub-prefixes directly below `prefix`. */
export async function listLevel(
  store: { list(prefix: Uint8Array, options: ListOptions): Promise<KvListResult> },
  prefix: BytesOrText,
  { separator = "/", after = "", limit = 0, ...options }: LevelOptions = {},
): Promise<LevelPage> {
  checkNumber("limit", limit, { min: 0, isInteger: true });
  const level = { prefix: toBytes(prefix), separator: toBytes(separator) };
  if (level.separator.length === 0) {
    throw new InvalidRequestError("Cannot list keys by level: the separator is empty");
  }
  const entriesMax = Math.min(limit || LIST_ITEMS_MAX, LIST_ITEMS_MAX);
  const entries: LevelEntry[] = [];
  let bytes = 0;
  let { revision } = options;
  let lastKey = toBytes(after);
  let skipped = prefixThroughNextSeparator(lastKey, level);
  for (let foundCount = 1;;) {
    const page = await readAtKnownRevision((page) => store.list(level.prefix, page), {
      ...options,
      ...(revision === undefined ? {} : { revision }),
      after: skipped === null ? lastKey : cursorAfterSubPrefix(skipped, lastKey),
      limit: Math.min(KEYS_PER_ENTRY * Math.max(1, foundCount), LIST_ITEMS_MAX),
    });
    revision = page.revision;
    foundCount = 0;
    for (const item of page.items) {
      lastKey = item.key;
      if (skipped !== null && matchesAtOffset(item.key, skipped, 0)) continue;
      if (entries.length === entriesMax || bytes > LIST_BYTES_MAX) {
        return { entries, more: true, revision };
      }
      skipped = prefixThroughNextSeparator(item.key, level);
      entries.push(toLevelEntry(item, skipped));
      bytes += skipped?.length ?? item.key.length + item.value.length;
      foundCount += 1;
    }
    if (!page.more || page.items.length === 0) {
      return { entries, more: false, revision };
    }
  }
}

/**
 * Reduces the pages of a full listing to the entries of one level. This reads every key, so it is
 * slower than {@linkcode listLevel}.
 */
export async function* reduceToLevel(
  pages: AsyncIterable<KvListResult>,
  prefix: BytesOrText,
  { separator = "/", after = "" }: Pick<LevelOptions, "separator" | "after">,
): AsyncGenerator<LevelPage, void> {
  const level = { prefix: toBytes(prefix), separator: toBytes(separator) };
  let skipped = prefixThroughNextSeparator(toBytes(after), level);
  for await (const { items, more, revision } of pages) {
    const entries: LevelEntry[] = [];
    for (const item of items) {
      if (skipped !== null && matchesAtOffset(item.key, skipped, 0)) continue;
      skipped = prefixThroughNextSeparator(item.key, level);
      entries.push(toLevelEntry(item, skipped));
    }
    yield { entries, more, revision };
  }
}

function toLevelEntry(item: KvItem, subPrefix: Uint8Array | null): LevelEntry {
  return subPrefix === null ? { ...item, isPrefix: false } : { key: subPrefix, isPrefix: true };
}

/** Returns the key up to the first separator after the prefix, or null if it has none. */
function prefixThroughNextSeparator(
  key: Uint8Array,
  { prefix, separator }: Readonly<Record<"prefix" | "separator", Uint8Array>>,
): Uint8Array | null {
  if (!matchesAtOffset(key, prefix, 0)) return null;
  for (let at = prefix.length; at + separator.length <= key.length; at += 1) {
    if (matchesAtOffset(key, separator, at)) return key.slice(0, at + separator.length);
  }
  return null;
}

function matchesAtOffset(bytes: Uint8Array, part: Uint8Array, offset: number): boolean {
  return part.every((byte, at) => bytes[offset + at] === byte);
}

/**
 * Returns a position after nearly all keys of `subPrefix`. Only keys that continue with several
 * bytes 0xff sort later, and the caller discards those.
 */
function cursorAfterSubPrefix(subPrefix: Uint8Array, lastKey: Uint8Array): Uint8Array {
  const length = Math.max(subPrefix.length, Math.min(subPrefix.length + 8, KEY_BYTES_MAX - 1));
  const end = new Uint8Array(length).fill(0xff);
  end.set(subPrefix);
  return comesBefore(end, lastKey) ? lastKey : end;
}
