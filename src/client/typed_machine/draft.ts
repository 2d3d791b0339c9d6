/**
 * The uncommitted changes to one container of the state. Reads see the changes, but the container
 * itself is modified only on commit, so a rollback only has to drop the draft.
 *
 * @module
 */
import { type Container, type ContainerKind, putEntry } from "./values.ts";

type Entry = readonly [key: unknown, value: unknown];

/** The part of a draft that its transaction needs. */
export interface Draft {
  readonly stored: Container;
  /** The keys and values that the handler has written. */
  readonly written: Entry[];
  /** Modifies the container. `written` holds the validated form of `this.written`. */
  commit(written: readonly Entry[]): void;
}

/** The part of a transaction that its drafts need. */
export interface DraftOwner {
  /** Returns the form of a stored value that a handler may see. */
  reveal(stored: unknown): unknown;
  /** Throws if the handler has already returned. */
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
  #updated: Map<unknown, unknown> | undefined;
  #deleted: Set<unknown> | undefined;
  #appended: Map<unknown, unknown> | undefined;

  constructor(stored: Container, kind: Exclude<ContainerKind, "array">, owner: DraftOwner) {
    this.stored = stored;
    this.kind = kind;
    this.#owner = owner;
  }

  /** The number of elements of a Map or Set. */
  get size(): number {
    this.#owner.checkOpen();
    return (this.stored as Set<unknown>).size + this.#sizeChange;
  }

  has(key: unknown): boolean {
    this.#owner.checkOpen();
    return this.#appended?.has(key) === true || this.#keepsStored(key);
  }

  get(key: unknown): unknown {
    this.#owner.checkOpen();
    if (this.#appended?.has(key)) return this.#appended.get(key);
    if (this.#updated?.has(key)) return this.#updated.get(key);
    if (!this.#keepsStored(key)) return undefined;
    return this.#owner.reveal(
      this.kind === "map"
        ? (this.stored as Map<unknown, unknown>).get(key)
        : (this.stored as Record<string, unknown>)[key as string],
    );
  }

  *keys(): Generator<unknown, void> {
    this.#owner.checkOpen();
    const stored = this.kind === "object"
      ? Object.keys(this.stored)
      : (this.stored as Set<unknown>).keys();
    for (const key of stored) if (!this.#deleted?.has(key)) yield key;
    yield* this.#appended?.keys() ?? [];
  }

  set(key: unknown, value: unknown): void {
    this.#owner.beforeChange(this);
    if (!this.has(key)) this.#sizeChange += 1;
    if (this.#keepsStored(key)) (this.#updated ??= new Map()).set(key, value);
    else (this.#appended ??= new Map()).set(key, value);
  }

  delete(key: unknown): boolean {
    this.#owner.beforeChange(this);
    if (!this.has(key)) return false;
    this.#sizeChange -= 1;
    if (this.#keepsStored(key)) (this.#deleted ??= new Set()).add(key);
    this.#updated?.delete(key);
    this.#appended?.delete(key);
    return true;
  }

  get written(): Entry[] {
    return [...this.#updated ?? [], ...this.#appended ?? []];
  }

  commit(written: readonly Entry[]): void {
    const { stored, kind } = this;
    for (const key of this.#deleted ?? []) {
      if (kind === "object") delete (stored as Record<string, unknown>)[key as string];
      else (stored as Set<unknown>).delete(key);
    }
    for (const entry of written) putEntry(stored, kind, entry);
  }

  #keepsStored(key: unknown): boolean {
    if (this.#deleted?.has(key)) return false;
    return this.kind === "object"
      ? Object.hasOwn(this.stored, key as PropertyKey)
      : (this.stored as Set<unknown>).has(key);
  }
}
