/**
 * The objects that a handler sees in place of the state's containers. A view behaves like a plain
 * object, array, Map or Set, but reads from and writes to a draft (draft.ts).
 *
 * @module
 */
import { ArrayDraft } from "./array_draft.ts";
import { type DraftOwner, KeyedDraft } from "./draft.ts";
import { type Container, type ContainerKind, IS_VIEW } from "./values.ts";

/** Distinguishes code in a handler from a promise or timer that the handler has left behind. */
export const handlers = { runningCount: 0 };

function isArrayIndex(key: string | symbol): boolean {
  return typeof key === "string" && /^(?:0|[1-9]\d{0,8})$/.test(key);
}

function dataPropertyDescriptor(value: unknown): PropertyDescriptor {
  return { value, writable: true, enumerable: true, configurable: true };
}

/** Rejects the operations that would modify the stored container directly, such as a freeze. */
class ReadOnlyProxyTraps implements ProxyHandler<object> {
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

/**
 * An object view inherits no properties. A key that comes from a user, such as `constructor`, is
 * therefore an ordinary key.
 */
class ObjectTraps extends ReadOnlyProxyTraps {
  readonly #draft: KeyedDraft;

  constructor(draft: KeyedDraft) {
    super();
    this.#draft = draft;
  }

  get(_: object, key: string | symbol): unknown {
    return this.#draft.get(key);
  }

  has(_: object, key: string | symbol): boolean {
    return this.#draft.has(key);
  }

  set(_: object, key: string | symbol, value: unknown): boolean {
    if (typeof key === "symbol") return false;
    this.#draft.set(key, value);
    return true;
  }

  deleteProperty(_: object, key: string | symbol): boolean {
    this.#draft.delete(key);
    return true;
  }

  ownKeys(): string[] {
    // The temporary object sorts integer keys first, as every object does.
    return Object.keys(Object.fromEntries(Array.from(this.#draft.keys(), (key) => [key, null])));
  }

  getOwnPropertyDescriptor(_: object, key: string | symbol): PropertyDescriptor | undefined {
    return this.#draft.has(key) ? dataPropertyDescriptor(this.#draft.get(key)) : undefined;
  }
}

class ArrayTraps extends ReadOnlyProxyTraps {
  readonly #draft: ArrayDraft;

  constructor(draft: ArrayDraft) {
    super();
    this.#draft = draft;
  }

  get(_: object, key: string | symbol, view: unknown[]): unknown {
    const draft = this.#draft;
    if (isArrayIndex(key)) return draft.get(Number(key));
    switch (key) {
      case "length":
        return draft.length;
      case "splice":
        return (...args: unknown[]) => draft.splice(args);
      case "shift":
        return () => draft.splice([0, 1])[0];
      case "unshift":
        return (...items: unknown[]) => {
          draft.splice([0, 0, ...items]);
          return draft.length;
        };
      case "sort":
        // Only some engines write the element of a shorter array back, which would change the hash.
        return (compare?: () => number) =>
          Array.prototype.sort.call(draft.length < 2 ? [] : view, compare) && view;
      default:
        return Reflect.get(Array.prototype, key);
    }
  }

  has(_: object, key: string | symbol): boolean {
    return isArrayIndex(key) ? Number(key) < this.#draft.length : key in Array.prototype;
  }

  set(_: object, key: string | symbol, value: unknown): boolean {
    if (isArrayIndex(key)) this.#draft.set(Number(key), value);
    else if (key === "length" && typeof value === "number" && isArrayIndex(String(value))) {
      this.#draft.length = value;
    } else return false;
    return true;
  }

  deleteProperty(target: object, key: string | symbol): boolean {
    if (isArrayIndex(key) && this.has(target, key)) this.#draft.set(Number(key), undefined);
    return key !== "length";
  }

  ownKeys(): string[] {
    return [...Array.from({ length: this.#draft.length }, (_, index) => String(index)), "length"];
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    if (key === "length") {
      return { value: this.#draft.length, writable: true, enumerable: false, configurable: false };
    }
    const isElement = isArrayIndex(key) && this.has(target, key);
    return isElement ? dataPropertyDescriptor(this.#draft.get(Number(key))) : undefined;
  }
}

type CollectionClass = new (draft: KeyedDraft) => object;

/** Returns a class with the methods that Map and Set share. It stores nothing in `Base`. */
const createCollectionViewClass = (Base: new () => object): CollectionClass =>
  class extends Base {
    readonly #draft: KeyedDraft;

    constructor(draft: KeyedDraft) {
      super();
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
  };

/**
 * Libraries such as lodash recognize only a real Map or Set, and copy it with its `constructor`.
 * Methods that only some runtimes have, such as `union`, are missing on all of them, so that
 * replicas behave the same.
 */
function createNativeViewClass(Base: MapConstructor | SetConstructor): CollectionClass {
  const View = createCollectionViewClass(Base);
  const { prototype } = View;
  for (const name of Object.getOwnPropertyNames(Base.prototype)) {
    if (!Object.hasOwn(prototype, name)) Object.defineProperty(prototype, name, {});
  }
  Object.defineProperties(prototype, { constructor: { value: Base }, [IS_VIEW]: {} });
  return View;
}

const CollectionView = createCollectionViewClass(Object);
const NATIVE_VIEWS = { map: createNativeViewClass(Map), set: createNativeViewClass(Set) };

/** A copy of a stored date. Its setters throw, because the change would not be stored. */
class DateView extends Date {}

for (const name of Object.getOwnPropertyNames(Date.prototype)) {
  if (!name.startsWith("set")) continue;
  Object.defineProperty(DateView.prototype, name, {
    value(this: Date, ...args: unknown[]): number {
      if (handlers.runningCount === 0) return Reflect.get(Date.prototype, name).apply(this, args);
      throw new Error(`Cannot call ${name}() on a Date in the state: assign a new Date`);
    },
  });
}

/** Libraries copy a date with its `constructor`, and then modify the copy. */
class NativeDateView extends DateView {}

Object.defineProperty(NativeDateView.prototype, "constructor", { get: () => Date });

export function dateViewOf(stored: Date, { hasNativeViews }: DraftOwner): Date {
  return new (hasNativeViews ? NativeDateView : DateView)(stored.getTime());
}

export function viewOf(stored: Container, kind: ContainerKind, owner: DraftOwner): object {
  if (kind === "array") {
    return new Proxy(stored, new ArrayTraps(new ArrayDraft(stored as unknown[], owner)));
  }
  const draft = new KeyedDraft(stored, kind, owner);
  if (kind === "object") return new Proxy(stored, new ObjectTraps(draft));
  return new (owner.hasNativeViews ? NATIVE_VIEWS[kind] : CollectionView)(draft);
}
