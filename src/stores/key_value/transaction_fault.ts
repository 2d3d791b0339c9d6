/**
 * Validates transactions independently of the store's contents. The leader rejects an invalid
 * transaction before it reaches the log.
 *
 * A revision changes each key at most once. A transaction therefore must not put a key twice, or
 * both put and delete it. Deletes may overlap. The two branches are checked separately, because
 * only one of them runs.
 *
 * @module
 */
import { TRANSACTION_PARTS_MAX, TRANSACTION_STEPS_MAX } from "../../base/limits.ts";
import type { KvKeys, KvOperation, KvTransaction } from "../../wire/key_value/kv_messages.ts";
import { fromByteString, toByteString } from "../../base/text/byte_string.ts";
import { HASH_SEED, hashKey } from "../../core/state_machine/content_hash.ts";
import { isOneKey } from "../../client/key_value/key_range.ts";
import { keyFault, prefixFault, ttlFault, valueFault } from "./key_value_data.ts";

/** Returns the reason why a transaction is invalid, or null. */
export function transactionFault(transaction: KvTransaction): string | null {
  const count = countComparesAndSteps(transaction);
  if (count > TRANSACTION_PARTS_MAX) {
    return `The transaction has ${count} compares and steps in total: expected at most ` +
      `${TRANSACTION_PARTS_MAX}`;
  }
  const fault = comparesAndStepsFault(transaction, TRANSACTION_STEPS_MAX);
  if (fault !== null) return fault;
  const key = findRepeatedKey(transaction);
  if (key === null) return null;
  const name = new TextDecoder().decode(key);
  return `The transaction writes the key ${JSON.stringify(name)} twice: each key may be written ` +
    "only once";
}

export function findRepeatedKey({ then, else: otherwise }: KvTransaction): Uint8Array | null {
  for (const branch of [then, otherwise]) {
    const key = mayRepeatKey(branch) ? addWrites(branch, new WriteSet()) : null;
    if (key !== null) return fromByteString(key);
  }
  return null;
}

/**
 * False if the steps only read, or put keys with different hashes. This is several times faster than
 * the exact check, which creates a string for each key.
 */
function mayRepeatKey(steps: readonly KvOperation[]): boolean {
  const hashes = new Set<number>();
  for (const step of steps) {
    if (step.type === "range") continue;
    if (step.type !== "put") return true;
    const hash = hashKey(HASH_SEED, step.key);
    if (hashes.has(hash)) return true;
    hashes.add(hash);
  }
  return false;
}

function countComparesAndSteps({ compares, then, else: otherwise }: KvTransaction): number {
  let count = compares.length + then.length + otherwise.length;
  for (const step of [...then, ...otherwise]) {
    if (step.type === "transaction") count += countComparesAndSteps(step);
  }
  return count;
}

/** `stepsMax` is the part of the step limit that the enclosing transactions have not used. */
function comparesAndStepsFault(
  { compares, then, else: otherwise }: KvTransaction,
  stepsMax: number,
): string | null {
  const stepsLeft = stepsMax - Math.max(compares.length, then.length, otherwise.length);
  if (stepsLeft < 0) {
    return "The transaction has too many compares or steps: expected at most " +
      `${TRANSACTION_STEPS_MAX} per branch, including nested transactions`;
  }
  for (const { keys } of compares) {
    const fault = keysFault(keys);
    if (fault !== null) return fault;
  }
  for (const step of [...then, ...otherwise]) {
    const fault = step.type === "transaction"
      ? comparesAndStepsFault(step, stepsLeft)
      : stepFault(step);
    if (fault !== null) return fault;
  }
  return null;
}

function stepFault(step: Exclude<KvOperation, KvTransaction>): string | null {
  if (step.type !== "put") return keysFault(step.keys);
  const { key, value, keepValue, keepLease, lifetime } = step;
  if (keepValue && value.length > 0) {
    return "A put cannot both set a value and keep the current value";
  }
  if (keepLease && lifetime !== undefined) {
    return "A put cannot both set a lifetime and keep the current lifetime";
  }
  const lifetimeFault = lifetime?.type === "ttl" ? ttlFault(lifetime.ttlMs) : null;
  return keyFault(key) ?? valueFault(value) ?? lifetimeFault;
}

/** Returns the reason why a key or a range of keys is invalid, or null. */
export function keysFault(keys: KvKeys): string | null {
  return isOneKey(keys) ? keyFault(keys.key) : prefixFault(keys.key) ?? prefixFault(keys.end);
}

/** The keys that some steps put and the ranges that they delete, as byte strings. */
class WriteSet {
  readonly puts = new Set<string>();
  readonly deletes: DeletedRange[] = [];

  writesKey(name: string): boolean {
    return this.puts.has(name) || this.deletes.some((range) => containsKey(range, name));
  }

  /** Returns the first key that is put within one of `ranges`. */
  findPutWithin(ranges: readonly DeletedRange[]): string | undefined {
    if (ranges.length === 0) return undefined;
    for (const name of this.puts) if (ranges.some((range) => containsKey(range, name))) return name;
    return undefined;
  }

  /** Overlapping deletes do not count. */
  findConflictingKey(other: WriteSet): string | undefined {
    return [...other.puts].find((name) => this.writesKey(name)) ??
      this.findPutWithin(other.deletes);
  }

  add({ puts, deletes }: WriteSet): void {
    for (const key of puts) this.puts.add(key);
    this.deletes.push(...deletes);
  }
}

interface DeletedRange {
  readonly key: string;
  readonly end: string;
}

function containsKey({ key, end }: DeletedRange, name: string): boolean {
  return name >= key && (end === "" ? name === key : end === "\0" || name < end);
}

/** Adds the writes of `steps` to `before`. Returns the first key that is written twice, or null. */
function addWrites(steps: readonly KvOperation[], before: WriteSet): string | null {
  for (const step of steps) {
    if (step.type === "put") {
      const name = toByteString(step.key);
      if (before.writesKey(name)) return name;
      before.puts.add(name);
    } else if (step.type === "delete") {
      const range = { key: toByteString(step.keys.key), end: toByteString(step.keys.end) };
      const common = before.findPutWithin([range]);
      if (common !== undefined) return common;
      before.deletes.push(range);
    } else if (step.type === "transaction") {
      const writes = new WriteSet();
      const others = new WriteSet();
      const repeated = addWrites(step.then, writes) ?? addWrites(step.else, others);
      if (repeated !== null) return repeated;
      writes.add(others);
      const common = before.findConflictingKey(writes);
      if (common !== undefined) return common;
      before.add(writes);
    }
  }
  return null;
}
