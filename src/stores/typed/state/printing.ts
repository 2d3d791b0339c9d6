/**
 * Makes `console.log` and `util.inspect` show the current contents of a view. They bypass the traps
 * of a Proxy and print its target, so the target cannot be the stored container.
 *
 * @module
 */
import { type Container, copyContainers, entriesOf, putEntry } from "./values.ts";

export const INSPECT: unique symbol = Symbol.for("nodejs.util.inspect.custom");

/** Bounds the recursion of one copy. A deeper view makes its own copy when it is printed. */
const COPY_DEPTH_MAX = 100;

/**
 * Copies a view of the state into plain containers for printing. `depth` is the number of nested
 * levels that the caller prints, or null for all levels.
 */
export function printableCopy(view: object, depth: number | null): unknown {
  return copyContainers(view, 1 + Math.max(0, Math.min(depth ?? Infinity, COPY_DEPTH_MAX)));
}

type TargetClass = new () => { createView(traps: ProxyHandler<object>): object };

function createTargetClass(Base: new () => object): TargetClass {
  class Target extends Base {
    #view: Container = this as never;

    createView(traps: ProxyHandler<object>): object {
      return this.#view = new Proxy(this, traps) as Container;
    }

    /** The receiver is the target in Bun's `console.log`, and the view everywhere else. */
    [INSPECT](depth: number | null): unknown {
      return printableCopy(#view in this ? this.#view : this, depth);
    }

    /** `console.dir` ignores `INSPECT`, but reads this tag before it prints the target's keys. */
    get [Symbol.toStringTag](): undefined {
      const target = this as unknown as Record<string, unknown>;
      const kind = Array.isArray(target) ? "array" : "object";
      for (const key of Object.keys(target)) delete target[key];
      if (Array.isArray(target)) target.length = 0;
      for (const entry of entriesOf(this.#view, kind)) putEntry(target, kind, entry);
      return undefined;
    }
  }
  Target.prototype.constructor = Base;
  return Target;
}

export const ObjectTarget: TargetClass = createTargetClass(Object);
export const ArrayTarget: TargetClass = createTargetClass(Array);
