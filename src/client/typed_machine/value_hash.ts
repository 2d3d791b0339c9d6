/**
 * Hashes the values that a command writes. Nodes compare these hashes, so they must be the same on
 * every runtime and in every release.
 *
 * @module
 */
import { hashByteString, hashInteger } from "../../core/state_machine/content_hash.ts";
import { type Container, kindOf } from "./values.ts";

const bits = new DataView(new ArrayBuffer(8));

export function hashPrimitive(hash: number, value: unknown): number {
  if (typeof value === "string") return hashByteString(hashInteger(hash, 1), value);
  // The bits of NaN differ between processors.
  if (typeof value !== "number" || Number.isNaN(value)) {
    return hashByteString(hashInteger(hash, 2), String(value));
  }
  bits.setFloat64(0, value);
  return hashInteger(hashInteger(hashInteger(hash, 3), bits.getInt32(0)), bits.getInt32(4));
}

/** Hashes validated values, including the order of keys and the references between the values. */
export class ValueHasher {
  readonly #locate: (container: Container) => number | undefined;
  #numbers: Map<unknown, number> | undefined;
  readonly #pending: Container[] = [];

  /** `locate` returns a hash that identifies a container whose contents need no hash. */
  constructor(locate: (container: Container) => number | undefined = () => undefined) {
    this.#locate = locate;
  }

  /** Uses no recursion, because a state can be deeper than the call stack. */
  hash(start: number, value: unknown): number {
    let hash = this.#add(start, value);
    for (let next = this.#pending.pop(); next !== undefined; next = this.#pending.pop()) {
      const kind = kindOf(next)!;
      hash = hashByteString(hash, kind);
      if (kind === "object") {
        for (const key of Object.keys(next)) {
          hash = this.#add(hashPrimitive(hash, key), (next as Record<string, unknown>)[key]);
        }
      } else {
        (next as Map<unknown, unknown>).forEach((item, key) => {
          hash = this.#add(hashPrimitive(hash, key), item);
        });
      }
    }
    return hash;
  }

  #add(hash: number, value: unknown): number {
    if (typeof value !== "object" || value === null) return hashPrimitive(hash, value);
    if (kindOf(value) === "date") {
      return hashPrimitive(hashInteger(hash, 4), (value as Date).getTime());
    }
    const numbers = this.#numbers ??= new Map();
    const known = this.#locate(value as Container) ?? numbers.get(value);
    if (known !== undefined) return hashInteger(hashInteger(hash, 5), known);
    numbers.set(value, numbers.size);
    this.#pending.push(value as Container);
    return hashInteger(hash, 6);
  }
}
