/**
 * The uncommitted changes to one container of the state. Reads see the changes, but the container
 * itself is modified only on commit, so a rollback only has to drop the draft.
 *
 * @module
 */
import { finishHash, hashInteger } from "../../../core/state_machine/content_hash.ts";
import { hashPrimitive, type ValueHasher } from "./value_hash.ts";
import type { OverwrittenEntries } from "./frozen_container.ts";
import { keysChanged } from "./key_log.ts";
import { remainingKeys } from "./remaining_keys.ts";
import { type Container, type ContainerKind, putEntry } from "./values.ts";

export type Entry = readonly [key: unknown, value: unknown];

/**
 * A part of a container is an aspect and a key. The shape of a key is whether it exists. The shape
 * also has the special keys `SIZE` and `KEYS`.
 */
export type ContainerAspect = "value" | "shape";

/** The size of a Map or Set, or the length of an array. */
export const SIZE: unique symbol = Symbol("size");
/** All keys, and their order. */
const KEYS = Symbol("keys");

/** Returns false if the query now depends on the whole state. Do not call it again after that. */
export type PartListener = (container: Container, aspect: ContainerAspect, key: unknown) => unknown;
export type ChangeListener = (aspect: ContainerAspect, key: unknown) => void;

/** The part of a draft that its transaction needs. */
export interface Draft {
  readonly stored: Container;
  /** The keys and values that the handler has written. */
  readonly writtenEntries: Entry[];
  /**
   * Hashes the changes before the commit, or returns 0 if they have no effect. The order of
   * independent writes does not matter.
   */
  hash(written: readonly Entry[], hasher: ValueHasher): number;
  readonly overwritten: OverwrittenEntries;
  /** Reports the parts that the commit will change. */
  reportChanges(written: readonly Entry[], changed: ChangeListener): void;
  /** Modifies the container. `written` holds the validated form of `this.writtenEntries`. */
  commit(written: readonly Entry[]): void;
}

/** The part of a transaction that its drafts need. */
export interface DraftOwner {
  readonly hasNativeViews: boolean;
  readonly isStrict: boolean;
  readonly hasNewerMethods: boolean;
  /** True while a query runs. The drafts of a running query have no changes. */
  readonly isQuerying: boolean;
  /** Set only while the reads of a live query are tracked. */
  readonly onRead: PartListener | undefined;
  /** Returns the form of a stored value that a handler may see. */
  toView(stored: unknown): unknown;
  /** Throws if the handler has returned, and another handler is using its view. */
  checkOpen(): void;
  /** Registers a change. Throws in a query. */
  beforeChange(draft: Draft): void;
}

/** The draft of an object, Map or Set. The cost of a change does not depend on the size. */
export class KeyedDraft implements Draft {
  readonly stored: Container;
  readonly kind: Exclude<ContainerKind, "array">;
  readonly #owner: DraftOwner;
  #sizeChange = 0;
  /** New values of stored keys. These keys keep their position in the iteration order. */
  #updatedEntries: Map<unknown, unknown> | undefined;
  #deletedKeys: Set<unknown> | undefined;
  #appendedEntries: Map<unknown, unknown> | undefined;
  #remainingKeys: Iterable<unknown> | undefined;

  constructor(stored: Container, kind: Exclude<ContainerKind, "array">, owner: DraftOwner) {
    this.stored = stored;
    this.kind = kind;
    this.#owner = owner;
  }

  /** The number of elements of a Map or Set. */
  get size(): number {
    this.#owner.checkOpen();
    this.#owner.onRead?.(this.stored, "shape", SIZE);
    return (this.stored as Set<unknown>).size + this.#sizeChange;
  }

  has(key: unknown): boolean {
    this.#owner.checkOpen();
    this.#owner.onRead?.(this.stored, "shape", key);
    return this.#appendedEntries?.has(key) === true || this.#retainsStoredKey(key);
  }

  get(key: unknown, scannedValue?: unknown): unknown {
    this.#owner.checkOpen();
    if (typeof key !== "symbol") this.#owner.onRead?.(this.stored, "value", key);
    if (this.#appendedEntries?.has(key)) return this.#appendedEntries.get(key);
    if (this.#updatedEntries?.has(key)) return this.#updatedEntries.get(key);
    if (scannedValue !== undefined) return this.#owner.toView(scannedValue);
    if (!this.#retainsStoredKey(key)) return undefined;
    return this.#owner.toView(this.#getStoredValue(key));
  }

  *keys(): Generator<unknown, void> {
    this.#owner.checkOpen();
    this.#owner.onRead?.(this.stored, "shape", KEYS);
    const stored = this.#storedKeys();
    for (const key of stored) if (!this.#deletedKeys?.has(key)) yield key;
    yield* this.#appendedEntries?.keys() ?? [];
  }

  /** Returns the stored entries of a Map in a query. Pass each to `get`, which skips the lookup. */
  scan(): Iterable<Entry> | null {
    if (this.kind !== "map" || !this.#owner.isQuerying) return null;
    this.#owner.onRead?.(this.stored, "shape", KEYS);
    return this.stored as Map<unknown, unknown>;
  }

  set(key: unknown, value: unknown): void {
    this.#owner.beforeChange(this);
    if (!this.has(key)) this.#sizeChange += 1;
    if (this.#retainsStoredKey(key)) (this.#updatedEntries ??= new Map()).set(key, value);
    else (this.#appendedEntries ??= new Map()).set(key, value);
  }

  delete(key: unknown): boolean {
    this.#owner.beforeChange(this);
    if (!this.has(key)) return false;
    this.#sizeChange -= 1;
    if (this.#retainsStoredKey(key)) (this.#deletedKeys ??= new Set()).add(key);
    this.#updatedEntries?.delete(key);
    this.#appendedEntries?.delete(key);
    return true;
  }

  get overwritten(): OverwrittenEntries {
    return { keys: [...this.#updatedEntries?.keys() ?? [], ...this.#deletedKeys ?? []] };
  }

  get writtenEntries(): Entry[] {
    const written: Entry[] = [];
    const add = (value: unknown, key: unknown): unknown => written.push([key, value]);
    this.#updatedEntries?.forEach(add);
    this.#appendedEntries?.forEach(add);
    return written;
  }

  hash(written: readonly Entry[], hasher: ValueHasher): number {
    let sum = 0;
    let appendedCount = 0;
    for (const key of this.#deletedKeys ?? []) sum = sum + finishHash(hashPrimitive(-1, key)) | 0;
    for (const [key, value] of written) {
      const isAppended = this.#appendedEntries?.has(key) === true;
      if (!isAppended && Object.is(value, this.#getStoredValue(key))) continue;
      const start = hashPrimitive(hashInteger(0, isAppended ? ++appendedCount : 0), key);
      sum = sum + finishHash(hasher.hash(start, value)) | 0;
    }
    return sum;
  }

  reportChanges(written: readonly Entry[], changed: ChangeListener): void {
    const moved = [...this.#deletedKeys ?? [], ...this.#appendedEntries?.keys() ?? []];
    if (moved.length > 0) changed("shape", KEYS);
    if (this.#sizeChange !== 0) changed("shape", SIZE);
    for (const key of moved) {
      changed("shape", key);
      changed("value", key);
    }
    for (const [key, value] of written) {
      if (this.#updatedEntries?.has(key) && !Object.is(value, this.#getStoredValue(key))) {
        changed("value", key);
      }
    }
  }

  commit(written: readonly Entry[]): void {
    const { stored, kind } = this;
    for (const key of this.#deletedKeys ?? []) {
      if (kind === "object") delete (stored as Record<string, unknown>)[key as string];
      else (stored as Set<unknown>).delete(key);
    }
    for (const entry of written) putEntry(stored, kind, entry);
    keysChanged(stored, { deleted: this.#deletedKeys, added: this.#appendedEntries });
    // A promise of the handler may still read the view.
    this.#updatedEntries = this.#deletedKeys = this.#appendedEntries = undefined;
    this.#remainingKeys = undefined;
    this.#sizeChange = 0;
  }

  #storedKeys(): Iterable<unknown> {
    if (this.kind === "object") return Object.keys(this.stored);
    const stored = this.stored as Set<unknown>;
    if (this.#deletedKeys === undefined) return stored.keys();
    return this.#remainingKeys ??= remainingKeys(stored.keys(), this.#deletedKeys);
  }

  #getStoredValue(key: unknown): unknown {
    if (this.kind === "set") return null;
    return this.kind === "map"
      ? (this.stored as Map<unknown, unknown>).get(key)
      : (this.stored as Record<string, unknown>)[key as string];
  }

  #retainsStoredKey(key: unknown): boolean {
    if (this.#deletedKeys?.has(key)) return false;
    return this.kind === "object"
      ? Object.hasOwn(this.stored, key as PropertyKey)
      : (this.stored as Set<unknown>).has(key);
  }
}
