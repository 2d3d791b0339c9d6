/**
 * Hashes the values that a command writes. Nodes compare these hashes, so they must be the same on
 * every runtime and in every release.
 *
 * @module
 */
import {
  finishHash,
  hashByteString,
  hashInteger,
} from "../../../core/state_machine/content_hash.ts";
import { type HiddenField, hiddenField } from "./hidden_field.ts";
import { type Container, kindOf } from "./values.ts";

/**
 * The label of a stored container identifies it in the hash of a write. It is assigned when the
 * container enters the state, and snapshots store it. A path cannot serve instead: a shared
 * container has several, and the order in which a handler reads them can depend on the runtime.
 */
export const labels: HiddenField<number | undefined> = hiddenField();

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

/** Hashes validated values with the order of their keys, and labels the new containers in them. */
export class ValueHasher {
  readonly #salt: number;
  readonly #containersToHash: Container[] = [];
  readonly #labelled: object[] | null;

  /**
   * `salt` gives different labels to equal values that are written at different places or times.
   * `labelled` receives each container that gets a label.
   */
  constructor(salt = 0, labelled: object[] | null = null) {
    this.#salt = salt;
    this.#labelled = labelled;
  }

  /** Uses no recursion, because a state can be deeper than the call stack. */
  hash(start: number, value: unknown): number {
    let hash = this.#mixInValue(start, value);
    while (this.#containersToHash.length > 0) {
      const next = this.#containersToHash.pop()!;
      const kind = kindOf(next)!;
      hash = hashByteString(hash, kind);
      if (kind === "object") {
        for (const key of Object.keys(next)) {
          hash = this.#mixInValue(hashPrimitive(hash, key), (next as Record<string, unknown>)[key]);
        }
      } else {
        (next as Map<unknown, unknown>).forEach((item, key) => {
          hash = this.#mixInValue(hashPrimitive(hash, key), item);
        });
      }
    }
    return hash;
  }

  #mixInValue(hash: number, value: unknown): number {
    if (typeof value !== "object" || value === null) return hashPrimitive(hash, value);
    if (kindOf(value) === "date") {
      return hashPrimitive(hashInteger(hash, 4), (value as Date).getTime());
    }
    const known = labels.get(value);
    if (known !== undefined) return hashInteger(hashInteger(hash, 5), known);
    // Every engine stores an integer of 30 bits without an allocation.
    labels.set(value, finishHash(hashInteger(this.#salt, hash)) >>> 2);
    this.#labelled?.push(value);
    this.#containersToHash.push(value as Container);
    return hashInteger(hash, 6);
  }
}
