/**
 * The index of watched keys, which finds who wants to hear of a key. Single keys and prefixes,
 * which is what nearly everybody wants, are found by maps, whatever their number: one for keys, and
 * one for each length that a prefix has. Other ranges are compared one by one, and there may be
 * RANGES_WATCHED_MAX of them.
 *
 * @module
 */
import { OverloadedError } from "../../../base/errors.ts";
import { RANGES_WATCHED_MAX } from "../../../base/limits.ts";
import type { KvKeys } from "../../wire/messages/kv_messages.ts";
import { toByteString } from "../byte_string.ts";
import { isOneKey, isWithoutEnd, prefixRange } from "./key_range.ts";

type ByText<Value> = Map<string, Value[]>;

/** Where a range belongs, as byte strings. */
export type WatchedPlace =
  | { readonly kind: "key" | "prefix"; readonly text: string }
  /** From `start` on to the key before `end`, or to the last one where that is null. */
  | { readonly kind: "other"; readonly start: string; readonly end: string | null };

/** Values by ranges of keys. */
export class WatchedKeys<Value> {
  readonly #keys: ByText<Value> = new Map();
  /** By the length of the prefix. */
  readonly #prefixes = new Map<number, ByText<Value>>();
  readonly #others: (WatchedPlace & { readonly kind: "other"; readonly value: Value })[] = [];

  /** Adds a value; what it returns removes it. */
  add(keys: KvKeys, value: Value): WatchedPlace {
    const place = placeOf(keys);
    if (place.kind !== "other") {
      const texts = this.#textsOf(place);
      const values = texts.get(place.text);
      if (values === undefined) texts.set(place.text, [value]);
      else values.push(value);
    } else if (this.#others.length < RANGES_WATCHED_MAX) this.#others.push({ ...place, value });
    else {
      throw new OverloadedError(
        `Cannot watch another key range: the limit of ${RANGES_WATCHED_MAX} non-prefix ranges ` +
          "is reached",
        { fix: ["watch a prefix instead, close other range watches, or use another node"] },
      );
    }
    return place;
  }

  /** Removes a value from where it was added. */
  remove(place: WatchedPlace, value: Value): void {
    if (place.kind === "other") {
      this.#others.splice(this.#others.findIndex((other) => other.value === value), 1);
      return;
    }
    const texts = this.#textsOf(place);
    const values = texts.get(place.text)!;
    if (values.length > 1) values.splice(values.indexOf(value), 1);
    else texts.delete(place.text);
    if (place.kind === "prefix" && texts.size === 0) this.#prefixes.delete(place.text.length);
  }

  /** Calls `visit` with the values of all ranges that have this key. */
  visit(key: Uint8Array, visit: (value: Value) => void): void {
    const text = toByteString(key);
    this.#keys.get(text)?.forEach(visit);
    for (const [length, texts] of this.#prefixes) {
      if (length <= text.length) texts.get(text.slice(0, length))?.forEach(visit);
    }
    for (const { start, end, value } of this.#others) {
      if (text >= start && (end === null || text < end)) visit(value);
    }
  }

  #textsOf({ kind, text: { length } }: WatchedPlace & { readonly text: string }): ByText<Value> {
    if (kind === "key") return this.#keys;
    let texts = this.#prefixes.get(length);
    if (texts === undefined) this.#prefixes.set(length, texts = new Map());
    return texts;
  }
}

function placeOf(range: KvKeys): WatchedPlace {
  const start = toByteString(range.key);
  if (isOneKey(range)) return { kind: "key", text: start };
  const end = toByteString(range.end);
  if (end === toByteString(prefixRange(range.key).end)) return { kind: "prefix", text: start };
  return { kind: "other", start, end: isWithoutEnd(range) ? null : end };
}
