/**
 * The rule for what a watch may tell.
 *
 * @module
 */
import { isSameBytes } from "../../../base/bytes.ts";
import type { Index } from "../../../base/types.ts";
import { toByteString } from "../../../core/state_machine/byte_string.ts";
import type { KvChange, KvEntry, KvKeys } from "../../../core/wire/messages/kv_messages.ts";
import { describeBytes } from "../describe_bytes.ts";
import { holds, type KeyValueChronicle } from "./key_value_chronicle.ts";
import { PropertyViolation } from "./raft_properties.ts";

/** What was watched, and from where on. */
export interface WatchedRange {
  /** Names the watch in messages. */
  readonly name: string;
  readonly keys: KvKeys;
  /** The first revision whose changes it has to tell. */
  readonly from: Index;
  /** Whether it begins with what there was before that revision. */
  readonly initial: boolean;
  readonly withPrevious: boolean;
}

/** Every change of some keys is told once, in order, and as it was. */
export class WatchRule {
  readonly #chronicle: KeyValueChronicle;
  readonly #range: WatchedRange;
  /** What it begins with, and how much of that was told. */
  readonly #initial: readonly KvEntry[];
  #initialTold = 0;
  /** The place of the next change among all of them. */
  #place: number;

  /** A watch has begun. */
  constructor(chronicle: KeyValueChronicle, range: WatchedRange) {
    const { keys, from, initial } = range;
    this.#chronicle = chronicle;
    this.#range = range;
    this.#initial = initial ? chronicle.rangeAt(keys, from - 1) : [];
    const place = chronicle.changes.findIndex(({ revision }) => revision >= from);
    this.#place = place < 0 ? chronicle.changes.length : place;
  }

  /** What it has yet to tell; null where it has told everything. */
  get next(): KvChange | null {
    const entry = this.#initial[this.#initialTold];
    if (entry !== undefined) return { op: "put", ...entry, previous: null };
    const { changes } = this.#chronicle;
    const { keys, withPrevious } = this.#range;
    while (this.#place < changes.length && !holds(keys, changes[this.#place]!.key)) {
      this.#place += 1;
    }
    const change = changes[this.#place];
    return change === undefined ? null : withPrevious ? change : { ...change, previous: null };
  }

  /** It told a change. */
  told(change: KvChange): void {
    const { next } = this;
    if (next === null || !isSameMessage(next, change)) this.#fail(change, next);
    if (this.#initialTold < this.#initial.length) this.#initialTold += 1;
    else this.#place += 1;
  }

  #fail(told: KvChange, next: KvChange | null): never {
    const { name, from } = this.#range;
    const wanted = next === null ? "no event was pending" : `"${describeChange(next)}" was next`;
    throw new PropertyViolation(
      "Watch",
      `${name}, watching from revision ${from}, received "${describeChange(told)}", but ${wanted}`,
    );
  }
}

/** Whether two changes, or other messages of the store, say the same; undefined is left out. */
export function isSameMessage(one: unknown, other: unknown): boolean {
  if (typeof one !== "object" || typeof other !== "object" || one === null || other === null) {
    return one === other;
  }
  if (one instanceof Uint8Array) return other instanceof Uint8Array && isSameBytes(one, other);
  const [ones, others] = [one, other] as [Record<string, unknown>, Record<string, unknown>];
  return Object.keys(ones).every((name) => isSameMessage(ones[name], others[name])) &&
    Object.keys(others).every((name) => name in ones || others[name] === undefined);
}

/** Such a message for people: two differ only where they say something else. */
export function textOf(message: object): string {
  return JSON.stringify(message, (_, value) => {
    if (value instanceof Uint8Array) return toByteString(value);
    if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}

/** A change, for people. */
export function describeChange({ op, key, value, revision, version }: KvChange): string {
  const what = op === "put" ? ` to ${describeBytes(value)}, version ${version}` : "";
  return `${revision}: ${op} ${describeBytes(key)}${what}`;
}
