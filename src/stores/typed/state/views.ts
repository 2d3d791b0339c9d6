/**
 * The objects that a handler sees in place of the state's containers. A view behaves like a plain
 * object, array, Map or Set, but reads from and writes to a draft (draft.ts).
 *
 * @module
 */
import { ArrayDraft } from "./array_draft.ts";
import { type DraftOwner, KeyedDraft } from "./draft.ts";
import { hiddenField } from "./hidden_field.ts";
import { NEWER_MAP_METHODS, NEWER_SET_METHODS } from "./newer_methods.ts";
import { ArrayTarget, ObjectTarget } from "./printing.ts";
import { type CollectionClass, createStrictViewClass, GUARD_STORAGE } from "./strict_collection.ts";
import { type Container, type ContainerKind, VIEW_KIND } from "./values.ts";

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
  protected readonly owner: DraftOwner;

  constructor(owner: DraftOwner) {
    this.owner = owner;
  }

  getPrototypeOf(target: object): object {
    return Array.isArray(target) ? Array.prototype : Object.prototype;
  }

  defineProperty(): boolean {
    return this.reject("define a property in the state: assign it");
  }

  preventExtensions(): boolean {
    return this.reject("freeze or seal a part of the state: use a copy");
  }

  setPrototypeOf(): boolean {
    return this.reject("set a prototype in the state");
  }

  /** Code that is not in strict mode ignores a trap that returns false. */
  protected reject(action: string): false {
    if (this.owner.isStrict) throw new Error(`Cannot ${action}`);
    return false;
  }
}

/**
 * An object view inherits no properties. A key that comes from a user, such as `constructor`, is
 * therefore an ordinary key.
 */
class ObjectTraps extends ReadOnlyProxyTraps {
  readonly #draftOf: (target: object) => KeyedDraft;

  constructor(draftOf: (target: object) => KeyedDraft, owner: DraftOwner) {
    super(owner);
    this.#draftOf = draftOf;
  }

  get(target: object, key: string | symbol): unknown {
    return this.#draftOf(target).get(key);
  }

  has(target: object, key: string | symbol): boolean {
    return this.#draftOf(target).has(key);
  }

  set(target: object, key: string | symbol, value: unknown): boolean {
    if (typeof key === "symbol") return this.reject("use a symbol as a key in the state");
    this.#draftOf(target).set(key, value);
    return true;
  }

  deleteProperty(target: object, key: string | symbol): boolean {
    this.#draftOf(target).delete(key);
    return true;
  }

  ownKeys(target: object): string[] {
    const keys = this.#draftOf(target).keys();
    if (this.owner.isQuerying) return [...keys] as string[];
    // The temporary object sorts integer keys first, as every object does.
    return Object.keys(Object.fromEntries(Array.from(keys, (key) => [key, null])));
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    return this.has(target, key) ? dataPropertyDescriptor(this.get(target, key)) : undefined;
  }
}

/** The position of a stored object in the `QueryObjects` of the last query that has read it. */
const positions = hiddenField<number>();

/**
 * The views of all objects that one query reads without tracking. They share these traps, and their
 * targets are the stored objects. Drafts are kept only for changes after the query has returned.
 */
export class QueryObjects extends ObjectTraps {
  /** Each stored object is followed by its view. A Map would double the cost of a scan. */
  readonly #pairs: object[] = [];

  constructor(owner: DraftOwner) {
    const drafts = new Map<object, KeyedDraft>();
    super((stored) => {
      const draft = drafts.get(stored) ?? new KeyedDraft(stored as Container, "object", owner);
      if (!owner.isQuerying) drafts.set(stored, draft);
      return draft;
    }, owner);
  }

  viewOf(stored: object): object {
    const position = positions.get(stored) ?? 0;
    if (this.#pairs[position] === stored) return this.#pairs[position + 1]!;
    positions.set(stored, this.#pairs.push(stored, new Proxy(stored, this)) - 2);
    return this.#pairs.at(-1)!;
  }

  override get(stored: Record<PropertyKey, unknown>, key: string | symbol): unknown {
    if (!this.owner.isQuerying) return super.get(stored, key);
    const value = Object.hasOwn(stored, key) ? stored[key] : undefined;
    return typeof value === "object" ? this.owner.toView(value) : value;
  }
}

/** A query calls these methods on a copy, because two traps for each element are slower. */
const ARRAY_SCANS = new Set<string | symbol>(["filter", "flatMap", "forEach", "map"]);

class ArrayTraps extends ReadOnlyProxyTraps {
  readonly #draft: ArrayDraft;

  constructor(draft: ArrayDraft, owner: DraftOwner) {
    super(owner);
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
        if (!this.owner.isQuerying || !ARRAY_SCANS.has(key)) return Array.prototype[key as never];
        return function (this: unknown, visit: (...args: unknown[]) => unknown, self?: unknown) {
          const isScan = this === view && typeof visit === "function";
          if (!isScan) return Array.prototype[key as "map"].call(this, visit, self);
          const copy = Array.from({ length: draft.length }, (_, at) => draft.get(at));
          return copy[key as "map"]((item, at) => visit.call(self, item, at, view));
        };
    }
  }

  has(_: object, key: string | symbol): boolean {
    return isArrayIndex(key) ? Number(key) < this.#draft.length : key in Array.prototype;
  }

  set(_: object, key: string | symbol, value: unknown): boolean {
    if (isArrayIndex(key)) this.#draft.set(Number(key), value);
    else if (key === "length" && typeof value === "number" && isArrayIndex(String(value))) {
      this.#draft.length = value;
    } else return this.reject(`set [${String(key)}] of an array in the state to this value`);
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

/** Returns a class with the methods that Map and Set share. It stores nothing in `Base`. */
const createCollectionViewClass = (Base: new () => object): CollectionClass =>
  class extends Base {
    readonly #draft: KeyedDraft;

    constructor(draft: KeyedDraft) {
      super();
      this.#draft = draft;
    }

    [GUARD_STORAGE](): void {}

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
      this[GUARD_STORAGE]();
      this.#draft.set(key, value);
      return this;
    }

    add(key: unknown): this {
      this[GUARD_STORAGE]();
      this.#draft.set(key, null);
      return this;
    }

    delete(key: unknown): boolean {
      this[GUARD_STORAGE]();
      return this.#draft.delete(key);
    }

    clear(): void {
      for (const key of this.keys()) this.delete(key);
    }

    *keys(): Generator<unknown, void> {
      yield* this.#draft.keys();
    }

    *values(): Generator<unknown, void> {
      const stored = this.#draft.scan();
      if (stored) { for (const [key, value] of stored) yield this.#draft.get(key, value); }
      else for (const [, value] of this.entries()) yield value;
    }

    *entries(): Generator<[unknown, unknown], void> {
      const draft = this.#draft;
      const stored = draft.scan();
      if (stored) { for (const [key, value] of stored) yield [key, draft.get(key, value)]; }
      else for (const key of this.keys()) yield [key, draft.kind === "map" ? this.get(key) : key];
    }

    forEach(visit: (value: unknown, key: unknown, view: this) => void, self?: unknown): void {
      for (const [key, value] of this.entries()) visit.call(self, value, key, this);
    }

    [Symbol.iterator](): Generator<unknown, void> {
      return this.#draft.kind === "map" ? this.entries() : this.keys();
    }
  } as never;

/**
 * Libraries such as lodash recognize only a real Map or Set, and copy it with its `constructor`.
 * A method that the view does not implement is missing on all runtimes, so that replicas behave the
 * same if only some runtimes have it.
 */
function createNativeViewClass(
  Base: MapConstructor | SetConstructor,
  moreMethods: object = {},
): CollectionClass {
  const View = createCollectionViewClass(Base);
  const { prototype } = View;
  // Like the methods of a class, these must not be enumerable.
  for (const [name, value] of Object.entries(moreMethods)) {
    Object.defineProperty(prototype, name, { value });
  }
  for (const name of Object.getOwnPropertyNames(Base.prototype)) {
    if (!Object.hasOwn(prototype, name)) Object.defineProperty(prototype, name, {});
  }
  const kind = Base === Map ? "map" : "set";
  Object.defineProperties(prototype, {
    constructor: { value: Base },
    [VIEW_KIND]: { value: kind },
  });
  return View;
}

const CollectionView = createCollectionViewClass(Object);
const NATIVE_VIEWS = { map: createNativeViewClass(Map), set: createNativeViewClass(Set) };
const STRICT_VIEWS = {
  map: createStrictViewClass(createNativeViewClass(Map), Map),
  set: createStrictViewClass(createNativeViewClass(Set), Set),
};
const NEWER_VIEWS = {
  map: createStrictViewClass(createNativeViewClass(Map, NEWER_MAP_METHODS), Map),
  set: createStrictViewClass(createNativeViewClass(Set, NEWER_SET_METHODS), Set),
};

/** A copy of a stored date before format 11. Its setters throw, because the change would not be stored. */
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

/** Returns the object through which a handler reads and changes a stored container. */
export function viewOf(stored: Container, kind: ContainerKind, owner: DraftOwner): object {
  if (kind === "array") {
    const traps = new ArrayTraps(new ArrayDraft(stored as unknown[], owner), owner);
    return owner.isStrict ? new ArrayTarget().createView(traps) : new Proxy(stored, traps);
  }
  const draft = new KeyedDraft(stored, kind, owner);
  if (kind === "object") {
    const traps = new ObjectTraps(() => draft, owner);
    return owner.isStrict ? new ObjectTarget().createView(traps) : new Proxy(stored, traps);
  }
  const strictViews = owner.hasNewerMethods ? NEWER_VIEWS : STRICT_VIEWS;
  const views = owner.isStrict ? strictViews : NATIVE_VIEWS;
  // Writing `map[key] = value` by mistake must fail, because the value would not be stored.
  return Object.preventExtensions(new (owner.hasNativeViews ? views[kind] : CollectionView)(draft));
}
