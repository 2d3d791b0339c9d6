/**
 * Protects a view of a Map or Set against native functions, from format 11 on.
 *
 * The view is a real Map or Set, because libraries such as lodash recognize no other. Native
 * functions such as `structuredClone` bypass its methods and read its internal storage. Filling
 * that storage in every handler would take linear time. It therefore holds a guard: one entry that
 * cannot be cloned, and that throws at every use.
 *
 * @module
 */
import type { KeyedDraft } from "./draft.ts";
import { INSPECT, printableCopy } from "./printing.ts";

export type CollectionClass = new (draft: KeyedDraft) => Map<unknown, unknown>;

/** The key of a method that a view needs before each change, and at the end of the handler. */
export const GUARD_STORAGE: unique symbol = Symbol("guard storage");

function rejectNativeAccess(): never {
  throw new Error("Cannot use a native function on a Map or Set in the state: pass it a copy");
}

const GUARD_TRAPS: ProxyHandler<object> = new Proxy({}, { get: rejectNativeAccess });

export function createStrictViewClass(
  View: CollectionClass,
  Base: MapConstructor | SetConstructor,
): CollectionClass {
  const { clear, has } = Base.prototype;
  const put: (key: unknown, value: unknown) => unknown = Base === Map
    ? Map.prototype.set
    : Set.prototype.add;
  const sizeOf = Object.getOwnPropertyDescriptor(Base.prototype, "size")!.get!;
  for (const name of Base === Map ? ["add"] : ["get", "set"]) delete View.prototype[name];
  // A native iterator can continue after a loop has left it early.
  for (const name of ["keys", "values", "entries"]) {
    View.prototype[name].prototype.return = undefined;
  }

  return class extends View {
    /** Null while the storage holds the real entries. No two views have equal guards. */
    #guard: object | null = this.#addGuard();
    #wasConstructorRead = false;

    override get ["constructor"](): unknown {
      if (#guard in this) this.#wasConstructorRead = true;
      return Base;
    }

    /** Bun's `isDeepStrictEqual` reads the constructor and this tag, and then the storage. */
    override get [Symbol.toStringTag](): string {
      if (!(#guard in this) || !this.#wasConstructorRead) return Base.name;
      this[GUARD_STORAGE]();
      this.#wasConstructorRead = false;
      this.#guard = null;
      clear.call(this);
      this.forEach((value, key) => put.call(this, key, value));
      return Base.name;
    }

    [INSPECT](depth: number | null): unknown {
      this.#wasConstructorRead = false;
      return printableCopy(this, depth);
    }

    /** Removes entries that may become outdated. Throws if a native method has changed the guard. */
    [GUARD_STORAGE](): void {
      if (this.#guard === null) {
        clear.call(this);
        this.#guard = this.#addGuard();
      } else if (sizeOf.call(this) !== 1 || !has.call(this, this.#guard)) rejectNativeAccess();
    }

    #addGuard(): object {
      const guard = new Proxy(GUARD_TRAPS, GUARD_TRAPS);
      put.call(this, guard, guard);
      return guard;
    }
  };
}
