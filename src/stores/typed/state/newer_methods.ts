/**
 * The methods that a view of a Map or Set has from format 15 on. The native methods would read the
 * view's own storage, which does not hold the entries.
 *
 * @module
 */

type AnyMap = Map<unknown, unknown>;
type AnySet = Set<unknown>;

export const NEWER_MAP_METHODS: object = {
  getOrInsert(this: AnyMap, key: unknown, value: unknown): unknown {
    return this.getOrInsertComputed(key, () => value);
  },
  getOrInsertComputed(this: AnyMap, key: unknown, compute: (key: unknown) => unknown): unknown {
    if (!this.has(key)) this.set(key, compute(key));
    return this.get(key);
  },
};

/** Each method, with the method that gives the same result if the two sets change places. */
const SET_METHODS = [
  ["union", null],
  ["difference", null],
  ["symmetricDifference", null],
  ["intersection", "intersection"],
  ["isDisjointFrom", "isDisjointFrom"],
  ["isSubsetOf", "isSupersetOf"],
  ["isSupersetOf", "isSubsetOf"],
] as const;

/** Each method calls the native one on a copy. If possible, it copies only the smaller set. */
export const NEWER_SET_METHODS: object = Object.fromEntries(
  SET_METHODS.map(([name, mirrored]) => [name, function (this: AnySet, other: AnySet): unknown {
    if (mirrored !== null && other.size < this.size) return new Set().union(other)[mirrored](this);
    return new Set(this)[name](other);
  }]),
);
