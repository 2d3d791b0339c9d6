/**
 * Checks the events of a watch against the reference model of the key-value store.
 *
 * @module
 */
import { isSameBytes } from "../../../base/bytes.ts";
import type { Index } from "../../../base/types.ts";
import { toByteString } from "../../../base/text/byte_string.ts";
import type { KvChange, KvEntry, KvKeys } from "../../../wire/key_value/kv_messages.ts";
import { describeBytes } from "../describe_bytes.ts";
import { rangeContains, type ReferenceStore } from "./reference_store.ts";
import { PropertyViolation } from "./raft_properties.ts";

export interface WatchedRange {
  readonly name: string;
  readonly keys: KvKeys;
  /** The first revision whose changes the watch must deliver. */
  readonly fromRevision: Index;
  /** True if the watch first delivers the keys that existed before revision `fromRevision`. */
  readonly initial: boolean;
  readonly withPrevious: boolean;
}

/**
 * Checks that a watch delivers every change of its keys exactly once, in order and with the correct
 * content.
 */
export class WatchRule {
  readonly #referenceStore: ReferenceStore;
  readonly #range: WatchedRange;
  /** The existing keys that the watch must deliver first. */
  readonly #initialEntries: readonly KvEntry[];
  #initialSeenCount = 0;
  /** The index in `ReferenceStore.changes` of the next change to consider. */
  #nextChangeIndex: number;

  constructor(referenceStore: ReferenceStore, range: WatchedRange) {
    const { keys, fromRevision, initial } = range;
    this.#referenceStore = referenceStore;
    this.#range = range;
    this.#initialEntries = initial ? referenceStore.rangeAt(keys, fromRevision - 1) : [];
    const position = referenceStore.changes.findIndex(({ revision }) => revision >= fromRevision);
    this.#nextChangeIndex = position < 0 ? referenceStore.changes.length : position;
  }

  /** The next change that the watch must deliver, or null if the watch is caught up. */
  get expectedChange(): KvChange | null {
    const entry = this.#initialEntries[this.#initialSeenCount];
    if (entry !== undefined) return { op: "put", ...entry, previous: null };
    const { changes } = this.#referenceStore;
    const { keys, withPrevious } = this.#range;
    while (
      this.#nextChangeIndex < changes.length &&
      !rangeContains(keys, changes[this.#nextChangeIndex]!.key)
    ) {
      this.#nextChangeIndex += 1;
    }
    const change = changes[this.#nextChangeIndex];
    return change === undefined ? null : withPrevious ? change : { ...change, previous: null };
  }

  /** Checks that a delivered change is the expected one, and advances to the next change. */
  onChange(change: KvChange): void {
    const { expectedChange } = this;
    if (expectedChange === null || !isSameMessage(expectedChange, change)) {
      this.#failUnexpectedChange(change, expectedChange);
    }
    if (this.#initialSeenCount < this.#initialEntries.length) this.#initialSeenCount += 1;
    else this.#nextChangeIndex += 1;
  }

  #failUnexpectedChange(received: KvChange, next: KvChange | null): never {
    const { name, fromRevision } = this.#range;
    const wanted = next === null ? "no event was pending" : `"${describeChange(next)}" was next`;
    const receivedText = describeChange(received);
    throw new PropertyViolation(
      "Watch",
      `${name}, watching from revision ${fromRevision}, received "${receivedText}", but ${wanted}`,
    );
  }
}

/** Deep equality in which an undefined field equals a missing field. */
export function isSameMessage(one: unknown, other: unknown): boolean {
  if (typeof one !== "object" || typeof other !== "object" || one === null || other === null) {
    return one === other;
  }
  if (one instanceof Uint8Array) return other instanceof Uint8Array && isSameBytes(one, other);
  const [ones, others] = [one, other] as [Record<string, unknown>, Record<string, unknown>];
  return Object.keys(ones).every((name) => isSameMessage(ones[name], others[name])) &&
    Object.keys(others).every((name) => name in ones || others[name] === undefined);
}

/** Formats a message as JSON with sorted fields, so that equal messages have the same text. */
export function toSortedJson(message: object): string {
  return JSON.stringify(message, (_, value) => {
    if (value instanceof Uint8Array) return toByteString(value);
    if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}

export function describeChange({ op, key, value, revision, version }: KvChange): string {
  const what = op === "put" ? ` to ${describeBytes(value)}, version ${version}` : "";
  return `${revision}: ${op} ${describeBytes(key)}${what}`;
}
