/**
 * The uncommitted changes to one container of the state. Reads see the changes, but the container
 * itself is modified only on commit. The cost of a change does not depend on the container's size.
 *
 * @module
 */
import { type Container, type ContainerKind, putEntry } from "./values.ts";

/** The part of a transaction that its drafts need. */
export interface DraftOwner {
  /** Returns the form of a stored value that a handler may see. */
  reveal(stored: unknown): unknown;
  /** Throws if the handler has already returned. */
  checkOpen(): void;
  /** Registers a change. Throws in a query. */
  beforeChange(draft: Draft): void;
}

/** The keys of an array are its indexes as strings, which is how a Proxy receives them. */
export class Draft {
  readonly stored: Container;
  readonly kind: ContainerKind;
  readonly #owner: DraftOwner;
  /** The length of an array including the changes. For other containers, the change in size. */
  #count: number;
  /** New values of stored keys. These keys keep their position in the iteration order. */
  #updated: Map<unknown, unknown> | undefined;
  #deleted: Set<unknown> | undefined;
  #appended: Map<unknown, unknown> | undefined;

  constructor(stored: Container, kind: ContainerKind, owner: DraftOwner) {
    this.stored = stored;
    this.kind = kind;
    this.#owner = owner;
    this.#count = kind === "array" ? (stored as unknown[]).length : 0;
  }

  /** The number of elements of an array, Map or Set. */
  get size(): number {
    this.#owner.checkOpen();
    return this.kind === "array" ? this.#count : (this.stored as Set<unknown>).size + this.#count;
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
    const stored = this.#isCollection
      ? (this.stored as Set<unknown>).keys()
      : Object.keys(this.stored);
    for (const key of stored) if (!this.#deleted?.has(key)) yield key;
    yield* this.#appended?.keys() ?? [];
  }

  set(key: unknown, value: unknown): void {
    this.#owner.beforeChange(this);
    if (this.kind === "array") this.#count = Math.max(this.#count, Number(key) + 1);
    else if (!this.has(key)) this.#count += 1;
    if (this.#keepsStored(key)) (this.#updated ??= new Map()).set(key, value);
    else (this.#appended ??= new Map()).set(key, value);
  }

  delete(key: unknown): boolean {
    this.#owner.beforeChange(this);
    if (!this.has(key)) return false;
    if (this.kind !== "array") this.#count -= 1;
    if (this.#keepsStored(key)) (this.#deleted ??= new Set()).add(key);
    this.#updated?.delete(key);
    this.#appended?.delete(key);
    return true;
  }

  /** Sets the length of an array. */
  resize(length: number): void {
    this.#owner.beforeChange(this);
    for (let index = length; index < this.#count; index += 1) this.delete(String(index));
    this.#count = length;
  }

  /** The keys and values that the handler has written. */
  get written(): (readonly [unknown, unknown])[] {
    return [...this.#updated ?? [], ...this.#appended ?? []];
  }

  /** Modifies the container. `written` holds the validated form of `this.written`. */
  commit(written: readonly (readonly [unknown, unknown])[]): void {
    const { stored, kind } = this;
    if (Array.isArray(stored)) {
      // Holes become undefined, as they would in a snapshot.
      for (const key of this.#deleted ?? []) stored[Number(key)] = undefined;
      while (stored.length < this.#count) stored.push(undefined);
      stored.length = this.#count;
    } else {
      for (const key of this.#deleted ?? []) {
        if (this.#isCollection) (stored as Set<unknown>).delete(key);
        else delete (stored as Record<string, unknown>)[key as string];
      }
    }
    for (const entry of written) putEntry(stored, kind, entry);
  }

  get #isCollection(): boolean {
    return this.kind === "map" || this.kind === "set";
  }

  #keepsStored(key: unknown): boolean {
    if (this.#deleted?.has(key)) return false;
    return this.#isCollection
      ? (this.stored as Set<unknown>).has(key)
      : Object.hasOwn(this.stored, key as PropertyKey);
  }
}
