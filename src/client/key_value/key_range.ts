/**
 * Key ranges, as used by transactions, range queries and watches. A range has two byte arrays,
 * `key` and `end`:
 *
 * - If `end` is empty, the range contains only `key`.
 * - If `end` is a single zero byte, the range contains `key` and all greater keys.
 * - Otherwise the range is from `key` (inclusive) to `end` (exclusive).
 *
 * Keys are never empty, so an empty `key` means that the range has no lower bound.
 *
 * @module
 */
import { KEY_BYTES_MAX } from "../../base/limits.ts";
import {
  type KvKeys,
  type KvList,
  type KvRange,
  PLAIN_RANGE,
} from "../../wire/key_value/kv_messages.ts";
import { comesBefore } from "../../base/text/byte_string.ts";

const ONE_KEY = new Uint8Array(0);
const NO_END = new Uint8Array(1);

export function singleKeyRange(key: Uint8Array): KvKeys {
  return { key, end: ONE_KEY };
}

/** Returns the range of all keys that start with `prefix`. An empty prefix matches every key. */
export function prefixRange(prefix: Uint8Array): KvKeys {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 255) length -= 1;
  if (length === 0) return { key: prefix, end: NO_END };
  const end = prefix.slice(0, length);
  end[length - 1]! += 1;
  return { key: prefix, end };
}

/** Converts a list request to the equivalent range request. */
export function rangeOfList({ prefix, after, limit, withValues }: KvList): KvRange {
  const key = comesBefore(after, prefix) ? prefix : firstKeyAfter(after);
  return { ...PLAIN_RANGE, keys: { key, end: prefixRange(prefix).end }, limit, withValues };
}

/** Returns the smallest valid key that sorts after `key`. */
function firstKeyAfter(key: Uint8Array): Uint8Array {
  if (key.length === KEY_BYTES_MAX) {
    // No key can extend a key of the maximum length.
    const extensions = prefixRange(key);
    if (!isUnbounded(extensions)) return extensions.end;
  }
  return endOfRange(singleKeyRange(key))!;
}

export function isOneKey({ end }: KvKeys): boolean {
  return end.length === 0;
}

/** True if the range has no upper bound. */
export function isUnbounded({ end }: KvKeys): boolean {
  return end.length === 1 && end[0] === 0;
}

export function coversAllKeys(range: KvKeys): boolean {
  return range.key.length === 0 && isUnbounded(range);
}

/** Returns the exclusive upper bound, or null if there is none. */
export function endOfRange(range: KvKeys): Uint8Array | null {
  if (isUnbounded(range)) return null;
  if (!isOneKey(range)) return range.end;
  const end = new Uint8Array(range.key.length + 1);
  end.set(range.key);
  return end;
}

export function isInRange(key: Uint8Array, range: KvKeys): boolean {
  if (comesBefore(key, range.key)) return false;
  if (isOneKey(range)) return !comesBefore(range.key, key);
  return isUnbounded(range) || comesBefore(key, range.end);
}

/** True if some key is in both ranges. */
export function rangesOverlap(one: KvKeys, other: KvKeys): boolean {
  const laterStart = comesBefore(one.key, other.key) ? other.key : one.key;
  return isInRange(laterStart, one) && isInRange(laterStart, other);
}
