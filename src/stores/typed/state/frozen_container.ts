/**
 * The contents that one container had at some moment, while commands keep modifying it.
 *
 * A small container is copied. A large one is read in place, and only the entries that a command
 * is about to overwrite are saved.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { TYPED_PAGE_ENTRIES } from "../../../base/limits.ts";
import { type KeyLog, keyLogOf } from "./key_log.ts";
import { type Container, type ContainerKind, kindOf } from "./values.ts";

/** The elements of an array or Set, or the alternating keys and values of an object or Map. */
export type ContainerItems = unknown[];

/** The entries of a container that a commit is about to replace or remove. */
export interface OverwrittenEntries {
  readonly keys: readonly unknown[];
  /** In an array, all elements from this index on are also affected. */
  readonly fromIndex?: number;
}

interface LargeContainer {
  saveOriginals(overwritten: OverwrittenEntries): void;
  /** Each page takes a bounded time to produce, and may be empty. */
  pages(): Iterable<ContainerItems>;
}

export type FrozenContainer = ContainerItems | LargeContainer;

/** Captures a container's current contents. The container itself stays writable. */
export function freezeContainer(container: Container): FrozenContainer {
  if (Array.isArray(container)) {
    return container.length > TYPED_PAGE_ENTRIES ? new LargeArray(container) : container.slice();
  }
  const log = keyLogOf(container);
  if (log !== null) return new LargeKeyedContainer(container, log);
  const kind = kindOf(container);
  if (kind === "set") return [...container as Set<unknown>];
  const items: ContainerItems = [];
  if (kind === "map") {
    (container as Map<unknown, unknown>).forEach((value, key) => items.push(key, value));
  } else {
    const object = container as Record<string, unknown>;
    for (const key of Object.keys(object)) items.push(key, object[key]);
  }
  return items;
}

class LargeArray implements LargeContainer {
  readonly #liveContainer: unknown[];
  readonly #length: number;
  /** The saved pages, by the index of their first element. */
  readonly #savedOriginals = new Map<number, ContainerItems>();

  constructor(live: unknown[]) {
    this.#liveContainer = live;
    this.#length = live.length;
  }

  saveOriginals({ keys, fromIndex = this.#length }: OverwrittenEntries): void {
    for (const index of keys) this.#savePageContaining(index as number);
    const start = fromIndex - fromIndex % TYPED_PAGE_ENTRIES;
    for (let at = start; at < this.#length; at += TYPED_PAGE_ENTRIES) this.#savePageContaining(at);
  }

  *pages(): Generator<ContainerItems, void> {
    for (let at = 0; at < this.#length; at += TYPED_PAGE_ENTRIES) yield this.#pageAt(at);
  }

  #savePageContaining(index: number): void {
    const start = index - index % TYPED_PAGE_ENTRIES;
    if (index < this.#length) this.#savedOriginals.set(start, this.#pageAt(start));
  }

  #pageAt(start: number): ContainerItems {
    const end = Math.min(this.#length, start + TYPED_PAGE_ENTRIES);
    const page = this.#savedOriginals.get(start) ?? this.#liveContainer.slice(start, end);
    assert(page.length === end - start, "an array shrank before its page at {} was saved", start);
    return page;
  }
}

/** An object lists these keys first, in ascending order, regardless of when they were added. */
function isArrayIndex(key: unknown): boolean {
  return /^(?:0|[1-9]\d{0,9})$/.test(key as string) && Number(key) < 2 ** 32 - 1;
}

class LargeKeyedContainer implements LargeContainer {
  readonly #liveContainer: Container;
  readonly #kind: ContainerKind;
  readonly #keyLog: KeyLog;
  readonly #frozenKeyLogLength: number;
  readonly #savedOriginals = new Map<
    unknown,
    { readonly value: unknown; readonly validFrom: number }
  >();

  constructor(live: Container, log: KeyLog) {
    this.#liveContainer = live;
    this.#kind = kindOf(live) as ContainerKind;
    this.#keyLog = log;
    this.#frozenKeyLogLength = log.keys.length;
  }

  saveOriginals({ keys }: OverwrittenEntries): void {
    for (const key of keys) {
      if (this.#savedOriginals.has(key)) continue;
      this.#savedOriginals.set(key, {
        value: this.#liveValue(key),
        validFrom: this.#keyLog.validFrom(key),
      });
    }
  }

  *pages(): Generator<ContainerItems, void> {
    if (this.#kind === "set") return yield* this.#keysInInsertionOrder();
    const pages = this.#kind === "map" ? this.#keysInInsertionOrder() : this.#keysInPropertyOrder();
    for (const keys of pages) {
      const items: ContainerItems = [];
      for (const key of keys) {
        const saved = this.#savedOriginals.get(key);
        items.push(key, saved === undefined ? this.#liveValue(key) : saved.value);
      }
      yield items;
    }
  }

  #liveValue(key: unknown): unknown {
    if (this.#kind === "object") {
      return (this.#liveContainer as Record<string, unknown>)[key as string];
    }
    return this.#kind === "map" ? (this.#liveContainer as Map<unknown, unknown>).get(key) : null;
  }

  *#keysInInsertionOrder(): Generator<unknown[], void> {
    for (let at = 0; at < this.#frozenKeyLogLength;) {
      const keys = [];
      const end = Math.min(this.#frozenKeyLogLength, at + TYPED_PAGE_ENTRIES);
      for (; at < end; at += 1) {
        const key = this.#keyLog.keys.get(at);
        if (at >= (this.#savedOriginals.get(key)?.validFrom ?? this.#keyLog.validFrom(key))) {
          keys.push(key);
        }
      }
      yield keys;
    }
  }

  /** Yields the order of `Object.keys`. Indexes are sorted in buckets, to keep each sort short. */
  *#keysInPropertyOrder(): Generator<unknown[], void> {
    const buckets = new Map<number, number[]>();
    for (const keys of this.#keysInInsertionOrder()) {
      for (const index of keys.filter(isArrayIndex).map(Number)) {
        const bucket = buckets.get(index >>> 16);
        if (bucket === undefined) buckets.set(index >>> 16, [index]);
        else bucket.push(index);
      }
      yield [];
    }
    for (const prefix of [...buckets.keys()].sort((a, b) => a - b)) {
      const sorted = buckets.get(prefix)!.sort((a, b) => a - b);
      for (let at = 0; at < sorted.length; at += TYPED_PAGE_ENTRIES) {
        yield sorted.slice(at, at + TYPED_PAGE_ENTRIES).map(String);
      }
    }
    for (const keys of this.#keysInInsertionOrder()) yield keys.filter((key) => !isArrayIndex(key));
  }
}
