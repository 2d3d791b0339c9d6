/**
 * Ranges of keys, as transactions, ranges and watches name them: `key` and `end`, both bytes.
 *
 * An empty `end` means the one key, and a single zero byte every key from `key` on; else the range
 * has the keys from `key` up to `end`, that one left out. Keys are never empty, so the empty `key`
 * stands for the first there can be.
 *
 * @module
 */
import {
  type KvKeys,
  type KvList,
  type KvRange,
  PLAIN_RANGE,
} from "../../wire/messages/kv_messages.ts";
import { comesBefore } from "../byte_string.ts";

const ONE_KEY = new Uint8Array(0);
const NO_END = new Uint8Array(1);

/** The range of one key. */
export function keyRange(key: Uint8Array): KvKeys {
  return { key, end: ONE_KEY };
}

/** The range of the keys that start with `prefix`; of all keys where it is empty. */
export function prefixRange(prefix: Uint8Array): KvKeys {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 255) length -= 1;
  if (length === 0) return { key: prefix, end: NO_END };
  const end = prefix.slice(0, length);
  end[length - 1]! += 1;
  return { key: prefix, end };
}

/** The range that a list stands for. */
export function rangeOfList({ prefix, after, limit, withValues }: KvList): KvRange {
  const key = comesBefore(after, prefix) ? prefix : endOfRange(keyRange(after))!;
  return { ...PLAIN_RANGE, keys: { key, end: prefixRange(prefix).end }, limit, withValues };
}

/** Whether a range is of one key. */
export function isOneKey({ end }: KvKeys): boolean {
  return end.length === 0;
}

/** Whether a range has no end. */
export function isWithoutEnd({ end }: KvKeys): boolean {
  return end.length === 1 && end[0] === 0;
}

/** Whether a range has every key that there can be. */
export function isEverything(range: KvKeys): boolean {
  return range.key.length === 0 && isWithoutEnd(range);
}

/** The first key that there can be behind a range; null where it has no end. */
export function endOfRange(range: KvKeys): Uint8Array | null {
  if (isWithoutEnd(range)) return null;
  if (!isOneKey(range)) return range.end;
  const end = new Uint8Array(range.key.length + 1);
  end.set(range.key);
  return end;
}

/** Whether a key is in a range. */
export function isInRange(key: Uint8Array, range: KvKeys): boolean {
  if (comesBefore(key, range.key)) return false;
  if (isOneKey(range)) return !comesBefore(range.key, key);
  return isWithoutEnd(range) || comesBefore(key, range.end);
}
