/**
 * The objects that a handler sees in place of the state's containers. A view behaves like a plain
 * object, array, Map or Set, but reads from and writes to a `Draft`.
 *
 * @module
 */
import type { Draft } from "./draft.ts";

function isIndex(key: string | symbol): boolean {
  return typeof key === "string" && /^(?:0|[1-9]\d{0,8})$/.test(key);
}

/**
 * An object view inherits no properties. A key that comes from a user, such as `constructor`, is
 * therefore an ordinary key.
 */
class ObjectTraps implements ProxyHandler<object> {
  protected readonly draft: Draft;

  constructor(draft: Draft) {
    this.draft = draft;
  }

  get(_: object, key: string | symbol): unknown {
    return this.draft.get(key);
  }

  has(_: object, key: string | symbol): boolean {
    return this.draft.has(key);
  }

  set(_: object, key: string | symbol, value: unknown): boolean {
    if (typeof key === "symbol") return false;
    this.draft.set(key, value);
    return true;
  }

  deleteProperty(_: object, key: string | symbol): boolean {
    this.draft.delete(key);
    return true;
  }

  ownKeys(): string[] {
    // The temporary object sorts integer keys first, as every object does.
    return Object.keys(Object.fromEntries(Array.from(this.draft.keys(), (key) => [key, null])));
  }

  getOwnPropertyDescriptor(_: object, key: string | symbol): PropertyDescriptor | undefined {
    if (!this.draft.has(key)) return undefined;
    return { value: this.draft.get(key), writable: true, enumerable: true, configurable: true };
  }

  defineProperty(): boolean {
    return false;
  }

  preventExtensions(): boolean {
    return false;
  }

  setPrototypeOf(): boolean {
    return false;
  }
}

class ArrayTraps extends ObjectTraps {
  override get(_: object, key: string | symbol): unknown {
    if (key === "length") return this.draft.size;
    return isIndex(key) ? this.draft.get(key) : Reflect.get(Array.prototype, key);
  }

  override set(target: object, key: string | symbol, value: unknown): boolean {
    if (key !== "length") return isIndex(key) && super.set(target, key, value);
    if (typeof value !== "number" || !isIndex(String(value))) return false;
    this.draft.resize(value);
    return true;
  }

  override deleteProperty(target: object, key: string | symbol): boolean {
    return key !== "length" && super.deleteProperty(target, key);
  }

  override ownKeys(): string[] {
    return [...super.ownKeys(), "length"];
  }

  override getOwnPropertyDescriptor(
    target: object,
    key: string | symbol,
  ): PropertyDescriptor | undefined {
    if (key !== "length") return super.getOwnPropertyDescriptor(target, key);
    return { value: this.draft.size, writable: true, enumerable: false, configurable: false };
  }
}

/**
 * The methods that Map and Set share. A view is not a real Map or Set. Methods that only some
 * runtimes have, such as `union`, are missing on all of them, so that replicas behave the same.
 */
class CollectionView {
  readonly #draft: Draft;

  constructor(draft: Draft) {
    this.#draft = draft;
    // Writing `map[key] = value` by mistake must fail, because the value would not be stored.
    Object.preventExtensions(this);
  }

  get [Symbol.toStringTag](): string {
    return this.#draft.kind === "map" ? "Map" : "Set";
  }

  get size(): number {
    return this.#draft.size;
  }

  has(key: unknown): boolean {
    return this.#draft.has(key);
  }

  get(key: unknown): unknown {
    return this.#draft.get(key);
  }

  set(key: unknown, value: unknown): this {
    this.#draft.set(key, value);
    return this;
  }

  add(key: unknown): this {
    return this.set(key, null);
  }

  delete(key: unknown): boolean {
    return this.#draft.delete(key);
  }

  clear(): void {
    for (const key of this.keys()) this.delete(key);
  }

  keys(): Generator<unknown, void> {
    return this.#draft.keys();
  }

  *values(): Generator<unknown, void> {
    for (const [, value] of this.entries()) yield value;
  }

  *entries(): Generator<[unknown, unknown], void> {
    for (const key of this.keys()) yield [key, this.#draft.kind === "map" ? this.get(key) : key];
  }

  forEach(visit: (value: unknown, key: unknown, view: this) => void, self?: unknown): void {
    for (const [key, value] of this.entries()) visit.call(self, value, key, this);
  }

  [Symbol.iterator](): Generator<unknown, void> {
    return this.#draft.kind === "map" ? this.entries() : this.keys();
  }
}

/** A copy of a stored date. Its setters throw, because the change would not be stored. */
export class DateView extends Date {}

for (const name of Object.getOwnPropertyNames(Date.prototype)) {
  if (!name.startsWith("set")) continue;
  Object.defineProperty(DateView.prototype, name, {
    value: (): never => {
      throw new Error(`Cannot call ${name}() on a Date in the state: assign a new Date`);
    },
  });
}

export function viewOf(draft: Draft): object {
  if (draft.kind === "object") return new Proxy(draft.stored, new ObjectTraps(draft));
  if (draft.kind === "array") return new Proxy(draft.stored, new ArrayTraps(draft));
  return new CollectionView(draft);
}
