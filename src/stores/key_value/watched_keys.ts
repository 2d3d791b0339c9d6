/**
 * An index that finds the watched ranges containing a given key.
 *
 * Single keys use one hash map, and prefixes use one hash map per length. Other ranges are rare.
 * They are scanned linearly and are limited to `RANGES_WATCHED_MAX`.
 *
 * @module
 */
import { OverloadedError } from "../../base/errors.ts";
import { RANGES_WATCHED_MAX } from "../../base/limits.ts";
import type { KvKeys } from "../../wire/key_value/kv_messages.ts";
import { toByteString } from "../../base/text/byte_string.ts";
import { isOneKey, isUnbounded, prefixRange } from "../../client/key_value/key_range.ts";

type ByText<Value> = Map<string, Value[]>;

/** Keys are byte strings. */
export type WatchedSlot =
  | { readonly kind: "key" | "prefix"; readonly text: string }
  /** `end` is exclusive. Null means no upper bound. */
  | { readonly kind: "other"; readonly start: string; readonly end: string | null };

export class WatchedKeys<Value> {
  readonly #exactKeys: ByText<Value> = new Map();
  readonly #prefixesByLength = new Map<number, ByText<Value>>();
  readonly #otherRanges: (WatchedSlot & { readonly kind: "other"; readonly value: Value })[] = [];

  /** Returns the slot to pass to `remove`. */
  add(keys: KvKeys, value: Value): WatchedSlot {
    const slot = classifyRange(keys);
    if (slot.kind !== "other") {
      const texts = this.#mapForSlot(slot);
      const values = texts.get(slot.text);
      if (values === undefined) texts.set(slot.text, [value]);
      else values.push(value);
    } else if (this.#otherRanges.length < RANGES_WATCHED_MAX) {
      this.#otherRanges.push({ ...slot, value });
    } else {
      throw new OverloadedError(
        `Cannot watch another key range: the limit of ${RANGES_WATCHED_MAX} non-prefix ranges ` +
          "is reached",
        { fix: ["watch a prefix instead, close other range watches, or use another node"] },
      );
    }
    return slot;
  }

  remove(slot: WatchedSlot, value: Value): void {
    if (slot.kind === "other") {
      this.#otherRanges.splice(this.#otherRanges.findIndex((other) => other.value === value), 1);
      return;
    }
    const texts = this.#mapForSlot(slot);
    const values = texts.get(slot.text)!;
    if (values.length > 1) values.splice(values.indexOf(value), 1);
    else texts.delete(slot.text);
    if (slot.kind === "prefix" && texts.size === 0) this.#prefixesByLength.delete(slot.text.length);
  }

  /** Calls `visit` with the value of every range that contains `key`. */
  visit(key: Uint8Array, visit: (value: Value) => void): void {
    const text = toByteString(key);
    this.#exactKeys.get(text)?.forEach(visit);
    for (const [length, texts] of this.#prefixesByLength) {
      if (length <= text.length) texts.get(text.slice(0, length))?.forEach(visit);
    }
    for (const { start, end, value } of this.#otherRanges) {
      if (text >= start && (end === null || text < end)) visit(value);
    }
  }

  #mapForSlot({ kind, text: { length } }: WatchedSlot & { readonly text: string }): ByText<Value> {
    if (kind === "key") return this.#exactKeys;
    let texts = this.#prefixesByLength.get(length);
    if (texts === undefined) this.#prefixesByLength.set(length, texts = new Map());
    return texts;
  }
}

function classifyRange(range: KvKeys): WatchedSlot {
  const start = toByteString(range.key);
  if (isOneKey(range)) return { kind: "key", text: start };
  const end = toByteString(range.end);
  if (end === toByteString(prefixRange(range.key).end)) return { kind: "prefix", text: start };
  return { kind: "other", start, end: isUnbounded(range) ? null : end };
}
