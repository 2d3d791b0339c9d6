/**
 * The keys of each large object, Map and Set of the state, in insertion order.
 *
 * A snapshot cannot get them from the container. `Object.keys` takes up to a second for a million
 * keys, and the iterator of a Map skips the keys that commands delete during the snapshot.
 *
 * Code that adds or deletes keys of a stored container must report them here afterwards.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { TYPED_PAGE_ENTRIES } from "../../../base/limits.ts";
import { hiddenField } from "./hidden_field.ts";
import { PagedList } from "./paged_list.ts";
import { type Container, kindOf } from "./values.ts";

/** Keys that a compaction copies per change. It must be faster than the log grows. */
const COMPACTION_STEP = 4;

/** The log is append-only, so that a snapshot can keep reading a prefix. */
export class KeyLog {
  readonly keys: PagedList<unknown> = new PagedList();
  /** The length of `keys` at the last deletion of each key. */
  readonly #logLengthAtDeletion = new Map<unknown, number>();
  #deletionCount = 0;
  #compactedLog: KeyLog | null = null;
  #compactedUpTo = 0;

  /** Occurrences of the key before this position are obsolete. */
  validFrom(key: unknown): number {
    return this.#logLengthAtDeletion.get(key) ?? 0;
  }

  delete(key: unknown): void {
    this.#logLengthAtDeletion.set(key, this.keys.length);
    this.#deletionCount += 1;
    this.#compactedLog?.delete(key);
  }

  /** Copies a few keys to a new log if many are obsolete. Returns the log to use from now on. */
  compact(changeCount: number): KeyLog {
    const { keys } = this;
    if (this.#compactedLog === null && 3 * this.#deletionCount < keys.length) return this;
    const compacted = this.#compactedLog ??= new KeyLog();
    const end = Math.min(keys.length, this.#compactedUpTo + COMPACTION_STEP * changeCount);
    for (let at = this.#compactedUpTo; at < end; at += 1) {
      if (at >= this.validFrom(keys.get(at))) compacted.keys.push(keys.get(at));
    }
    this.#compactedUpTo = end;
    if (end < keys.length) return this;
    assert(compacted.keys.length <= keys.length, "a compaction has made the key log longer");
    this.#compactedLog = null;
    return compacted;
  }
}

/** A container without a log has the number of added keys, because an object has no `size`. */
const logs = hiddenField<KeyLog | number>();

export function keyLogOf(container: Container): KeyLog | null {
  const log = logs.get(container);
  return typeof log === "object" ? log : null;
}

function rebuildKeyLog(container: Container): void {
  const isObject = kindOf(container) === "object";
  const log = new KeyLog();
  for (const key of isObject ? Object.keys(container) : (container as Set<unknown>).keys()) {
    log.keys.push(key);
  }
  logs.set(container, log.keys.length > TYPED_PAGE_ENTRIES ? log : 0);
}

/** Reports a new container that has been filled with `size` entries. */
export function containerFilled(container: Container, size: number): void {
  if (size > TYPED_PAGE_ENTRIES && !Array.isArray(container)) rebuildKeyLog(container);
}

interface KeyChanges {
  readonly deleted: ReadonlySet<unknown> | undefined;
  readonly added: ReadonlyMap<unknown, unknown> | undefined;
}

/** Reports that the keys in `deleted` were deleted, and those in `added` were then added. */
export function keysChanged(container: Container, { deleted, added }: KeyChanges): void {
  const deletedCount = deleted?.size ?? 0;
  const addedCount = added?.size ?? 0;
  if (deletedCount + addedCount === 0) return;
  const log = logs.get(container) ?? 0;
  if (typeof log === "number") {
    if (log + addedCount > TYPED_PAGE_ENTRIES) rebuildKeyLog(container);
    else logs.set(container, log + addedCount);
  } else if (2 * deletedCount > log.keys.length) rebuildKeyLog(container);
  else {
    deleted?.forEach((key) => log.delete(key));
    added?.forEach((_, key) => log.keys.push(key));
    const compacted = log.compact(deletedCount + addedCount);
    if (compacted !== log) logs.set(container, compacted);
  }
}
