/**
 * The draft of an array. See draft.ts.
 *
 * Writing an element, `push` and `pop` take constant time. `splice` moves elements, so the first
 * call makes a shallow copy of the array, and all later changes go to that copy. Moving the elements
 * one by one through a Proxy would be several hundred times slower.
 *
 * The array has no holes: a missing element is undefined, as it would be after a snapshot.
 *
 * @module
 */
import { finishHash, hashInteger } from "../../../core/state_machine/content_hash.ts";
import { type ChangeListener, type Draft, type DraftOwner, type Entry, SIZE } from "./draft.ts";
import { hashPrimitive, type ValueHasher } from "./value_hash.ts";
import type { OverwrittenEntries } from "./frozen_container.ts";
import { ARRAY_GAP_MAX, ARRAY_GAP_PROBLEM } from "./values.ts";

/** Distinguishes a value from the handler, which is not validated yet, from a stored value. */
class UnvalidatedValue {
  readonly value: unknown;

  constructor(value: unknown) {
    this.value = value;
  }
}

/** Sets the length of an array without creating holes. */
function resizeWithoutHoles(array: unknown[], length: number): void {
  while (array.length < length) array.push(undefined);
  array.length = length;
}

export class ArrayDraft implements Draft {
  readonly stored: unknown[];
  readonly #owner: DraftOwner;
  #length: number;
  /** The stored elements from this index on were removed. Unused after `#workingCopy` exists. */
  #storedPrefixLength: number;
  /** Unused after `#workingCopy` exists. */
  readonly #writesByIndex = new Map<number, UnvalidatedValue>();
  #workingCopy: unknown[] | null = null;
  /** A hash of the positions and sizes of all splices. */
  #splicesHash = 0;

  constructor(stored: unknown[], owner: DraftOwner) {
    this.stored = stored;
    this.#owner = owner;
    this.#length = this.#storedPrefixLength = stored.length;
  }

  get length(): number {
    this.#owner.checkOpen();
    this.#owner.onRead?.(this.stored, "shape", SIZE);
    return this.#length;
  }

  set length(length: number) {
    this.#owner.beforeChange(this);
    if (length - this.#length > ARRAY_GAP_MAX) {
      throw new Error(
        `Cannot extend an array to length ${length}: the result ${ARRAY_GAP_PROBLEM}`,
      );
    }
    if (this.#workingCopy !== null) resizeWithoutHoles(this.#workingCopy, length);
    else for (let at = length; at < this.#length; at += 1) this.#writesByIndex.delete(at);
    this.#storedPrefixLength = Math.min(this.#storedPrefixLength, length);
    this.#length = length;
  }

  get(index: number): unknown {
    this.#owner.checkOpen();
    this.#owner.onRead?.(this.stored, "value", index);
    if (this.#workingCopy !== null) return this.#toHandlerValue(this.#workingCopy[index]);
    return this.#toHandlerValue(
      this.#writesByIndex.get(index) ??
        (index < this.#storedPrefixLength ? this.stored[index] : undefined),
    );
  }

  set(index: number, value: unknown): void {
    this.#owner.beforeChange(this);
    if (index >= this.#length) this.length = index + 1;
    if (this.#workingCopy !== null) this.#workingCopy[index] = new UnvalidatedValue(value);
    else this.#writesByIndex.set(index, new UnvalidatedValue(value));
  }

  /** Takes the arguments of `Array.prototype.splice`. */
  splice(args: readonly unknown[]): unknown[] {
    this.#owner.beforeChange(this);
    if (this.#workingCopy === null) {
      this.#workingCopy = this.stored.slice(0, this.#storedPrefixLength);
      resizeWithoutHoles(this.#workingCopy, this.#length);
      for (const [index, written] of this.#writesByIndex) this.#workingCopy[index] = written;
    }
    const marked = args.map((value, at) => at < 2 ? value : new UnvalidatedValue(value));
    const removed = this.#workingCopy.splice(...marked as [number, number]);
    this.#length = this.#workingCopy.length;
    const start = hashPrimitive(this.#splicesHash, Math.trunc(Number(args[0])) || 0);
    this.#splicesHash = hashInteger(hashInteger(start, removed.length), this.#length);
    return removed.map((element) => this.#toHandlerValue(element));
  }

  get overwritten(): OverwrittenEntries {
    if (this.#workingCopy !== null) return { keys: [], fromIndex: 0 };
    const isShortened = this.#storedPrefixLength < this.stored.length;
    return {
      keys: [...this.#writesByIndex.keys()],
      ...isShortened && { fromIndex: this.#storedPrefixLength },
    };
  }

  get writtenEntries(): [number, unknown][] {
    const copy = this.#workingCopy;
    if (copy === null) {
      return Array.from(this.#writesByIndex, ([index, { value }]) => [index, value]);
    }
    const written: [number, unknown][] = [];
    for (let index = 0; index < copy.length; index += 1) {
      const element = copy[index];
      if (element instanceof UnvalidatedValue) written.push([index, element.value]);
    }
    return written;
  }

  hash(written: readonly (readonly [unknown, unknown])[], hasher: ValueHasher): number {
    const { stored } = this;
    const keptLength = this.#storedPrefixLength;
    const isResized = keptLength !== stored.length || this.#length !== stored.length;
    let sum = this.#splicesHash;
    if (isResized) sum = finishHash(hashPrimitive(hashInteger(sum, keptLength), this.#length));
    for (const [index, value] of written as [number, unknown][]) {
      if (this.#workingCopy === null && index < keptLength && Object.is(value, stored[index])) {
        continue;
      }
      sum = sum + finishHash(hasher.hash(hashPrimitive(0, index), value)) | 0;
    }
    return sum;
  }

  reportChanges(written: readonly Entry[], changed: ChangeListener): void {
    const { stored } = this;
    const copy = this.#workingCopy;
    if (this.#length !== stored.length) changed("shape", SIZE);
    for (const [index, value] of written) {
      if (!Object.is(value, stored[index as number])) changed("value", index);
    }
    // The remaining changes are elements that were moved or removed.
    const end = Math.max(stored.length, copy?.length ?? 0);
    for (let index = copy === null ? this.#storedPrefixLength : 0; index < end; index += 1) {
      const element = copy === null ? this.#writesByIndex.get(index) : copy[index];
      if (element instanceof UnvalidatedValue || Object.is(element, stored[index])) continue;
      changed("value", index);
    }
  }

  commit(written: readonly (readonly [unknown, unknown])[]): void {
    const { stored } = this;
    const copy = this.#workingCopy;
    if (copy === null) stored.length = this.#storedPrefixLength;
    else for (let index = 0; index < copy.length; index += 1) stored[index] = copy[index];
    resizeWithoutHoles(stored, this.#length);
    for (const [index, value] of written) stored[index as number] = value;
  }

  #toHandlerValue(element: unknown): unknown {
    return element instanceof UnvalidatedValue ? element.value : this.#owner.toView(element);
  }
}
