/**
 * Transactions: compares, and what is done where all of them hold, or else. The rules are etcd's.
 *
 * 1. All compares, those of transactions within others too, see the state before the whole one.
 * 2. What cannot be done is found before anything is changed: then nothing is.
 * 3. The steps are taken in order, and see what those before them did.
 *
 * @module
 */
import { unreachable } from "../../../base/assert.ts";
import { TRANSACTION_ANSWER_BYTES_MAX, TRANSACTION_KEYS_MAX } from "../../../base/limits.ts";
import type { Index } from "../../../base/types.ts";
import type {
  KvCompare,
  KvDeleteOperation,
  KvDeleteOperationResult,
  KvEntry,
  KvKeys,
  KvOperation,
  KvOperationResult,
  KvPutOperation,
  KvPutOperationResult,
  KvRange,
  KvRangeResult,
  KvResult,
  KvTransaction,
  KvTransactionResult,
} from "../../wire/messages/kv_messages.ts";
import { isWriting } from "../../wire/messages/kv_transaction_codec.ts";
import type { LongWork } from "../long_work.ts";
import { isOneKey, keyRange } from "./key_range.ts";
import {
  attachmentOf,
  deleteKeys,
  invalidResult,
  type KeyValueData,
  lifetimeRefusal,
  putKey,
} from "./key_value_data.ts";
import {
  answerBytesOf,
  answerRange,
  compareBytes,
  describeEntry,
  revisionRefusal,
} from "./key_value_range.ts";
import { type KeyValueEntry, type KeyValueTable, NO_ENTRY } from "./key_value_table.ts";
import { transactionFault } from "./transaction_fault.ts";

// A leader says what is wrong with a transaction, and appends none like that. Answers are
// replicated state: builds that explain a fault in other words must not differ in it.
const UNFIT = invalidResult("The transaction cannot be carried out");
const TOO_LARGE = invalidResult("What the keys held is too large for an answer");
const TOO_MANY = invalidResult("The transaction looks at too many keys");

/** Carries out a transaction as the command at `revision`. */
export function* applyTransaction(
  data: KeyValueData,
  transaction: KvTransaction,
  revision: Index,
  keysMax: number = TRANSACTION_KEYS_MAX,
): LongWork<KvResult> {
  if (transactionFault(transaction) !== null) return UNFIT;
  const execution = new Execution(data, revision, keysMax);
  const plan = yield* execution.plan(transaction);
  if (execution.refusal !== null) return execution.refusal;
  const result = yield* execution.carryOut(plan);
  // One that changed nothing has the revision of the last change.
  return { ...result, revision: data.table.history.lastRevision };
}

/** Answers a transaction that writes nothing, behind the last entry that was applied. */
export function* answerTransaction(
  data: KeyValueData,
  transaction: KvTransaction,
  lastIndex: Index,
): LongWork<KvResult> {
  const fault = transactionFault(transaction);
  if (fault !== null) return invalidResult(fault);
  if (isWriting(transaction)) {
    return invalidResult("A transaction that writes must be sent as a command, not as a query");
  }
  return yield* applyTransaction(data, transaction, lastIndex + 1);
}

/** A transaction whose compares were made. */
interface Plan {
  readonly type: "transaction";
  readonly succeeded: boolean;
  /** Those of the way that is taken. */
  readonly steps: readonly (Exclude<KvOperation, KvTransaction> | KvRangeFound | Plan)[];
}

/** A range that was read while the plan was made. */
interface KvRangeFound {
  readonly type: "found";
  readonly result: KvRangeResult;
}

/** One transaction that is carried out. */
class Execution {
  /** Why nothing can be done, if so. */
  refusal: KvResult | null = null;
  readonly #data: KeyValueData;
  readonly #revision: Index;
  /** What the answer may still hold. */
  #bytesLeft = TRANSACTION_ANSWER_BYTES_MAX;
  #keysLeft: number;

  constructor(data: KeyValueData, revision: Index, keysMax: number) {
    this.#data = data;
    this.#revision = revision;
    this.#keysLeft = keysMax;
  }

  /** Chooses the ways, and finds what cannot be done on them. It changes nothing. */
  *plan({ compares, then, else: otherwise }: KvTransaction): LongWork<Plan> {
    for (const { keys } of compares) yield* this.#lookAt(keys);
    let succeeded = this.refusal === null;
    for (const compare of compares) {
      if (succeeded) succeeded = yield* holds(this.#data.table, compare);
    }
    const steps: Plan["steps"][number][] = [];
    for (const step of succeeded ? then : otherwise) steps.push(yield* this.#planStep(step));
    return { type: "transaction", succeeded, steps };
  }

  *#planStep(step: KvOperation): LongWork<Plan["steps"][number]> {
    const { table, leases } = this.#data;
    switch (step.type) {
      case "transaction":
        return yield* this.plan(step);
      case "range": {
        if (!isShort(step)) yield* this.#lookAt(step.keys);
        if (step.revision === 0) return step;
        this.#refuse(revisionRefusal(table, step.revision, this.#revision - 1));
        // The writes may have the history forget what was.
        if (this.refusal !== null) return step;
        return { type: "found", result: yield* this.#read(step) };
      }
      case "put": {
        const { key, lifetime } = step;
        if (lifetime !== undefined) this.#refuse(lifetimeRefusal(leases, lifetime, this.#revision));
        if ((step.keepValue || step.keepLease) && table.find(key) === NO_ENTRY) {
          const { lastRevision: revision } = table.history;
          this.#refuse({ type: "keyNotFound", revision, key: key.slice() });
        }
        if (step.returnPrevious) yield* this.#makeRoom(keyRange(key));
        return step;
      }
      case "delete":
        yield* this.#lookAt(step.keys);
        if (step.returnPrevious) yield* this.#makeRoom(step.keys);
        return step;
      default:
        return unreachable(step);
    }
  }

  /** Counts the keys of a range first: nobody could end the transaction once it has begun. */
  *#lookAt(keys: KvKeys): LongWork<void> {
    if (this.refusal !== null || isOneKey(keys)) return;
    for (const id of this.#data.table.walk(keys)) {
      yield;
      if (id !== NO_ENTRY && (this.#keysLeft -= 1) < 0) return this.#refuse(TOO_MANY);
    }
  }

  /** What is told of keys before they are written is lost where the answer has no room for it. */
  *#makeRoom(keys: KvKeys): LongWork<void> {
    const { table } = this.#data;
    for (const id of table.walk(keys)) {
      yield;
      if (id === NO_ENTRY) continue;
      this.#bytesLeft -= answerBytesOf(table.entryOf(id));
      if (this.#bytesLeft < 0) return this.#refuse(TOO_LARGE);
    }
  }

  #refuse(refusal: KvResult | null): void {
    this.refusal ??= refusal;
  }

  /** Does what was planned; all of it can be done. */
  *carryOut({ type, succeeded, steps }: Plan): LongWork<KvTransactionResult> {
    const results: KvOperationResult[] = [];
    for (const step of steps) results.push(yield* this.#carryOutStep(step));
    return { type, revision: this.#revision, succeeded, results };
  }

  *#carryOutStep(step: Plan["steps"][number]): LongWork<KvOperationResult> {
    switch (step.type) {
      case "transaction":
        return yield* this.carryOut(step);
      case "found":
        return step.result;
      case "range":
        return yield* this.#read(step);
      case "put":
        return this.#put(step);
      case "delete":
        return yield* this.#delete(step);
      default:
        return unreachable(step);
    }
  }

  /** Reads as much as the answer has room for. */
  *#read(range: KvRange): LongWork<KvRangeResult> {
    const found = yield* answerRange(this.#data.table, range, { bytesMax: this.#bytesLeft });
    for (const entry of found.entries) this.#bytesLeft -= answerBytesOf(entry);
    return { ...found, entries: found.entries.map(copyOf) };
  }

  #put(put: KvPutOperation): KvPutOperationResult {
    const { table, leases } = this.#data;
    const revision = this.#revision;
    const { key, lifetime } = put;
    const found = table.find(key);
    const before = found === NO_ENTRY ? null : table.entryOf(found);
    const previous = put.returnPrevious && before !== null ? describe(before) : null;
    const value = put.keepValue ? before!.value.slice() : put.value;
    const attachment = put.keepLease ? before!.attachment : attachmentOf(leases, key, lifetime);
    putKey(this.#data, key, { found, value, revision, attachment });
    return { type: "put", revision, created: before === null, previous };
  }

  *#delete({ keys, returnPrevious }: KvDeleteOperation): LongWork<KvDeleteOperationResult> {
    const { table } = this.#data;
    const revision = this.#revision;
    const previous: KvEntry[] = [];
    if (returnPrevious) {
      for (const id of table.walk(keys)) {
        if (id !== NO_ENTRY) previous.push(describe(table.entryOf(id)));
        yield;
      }
    }
    const count = yield* deleteKeys(this.#data, keys, revision);
    return { type: "delete", revision, count, previous };
  }
}

/** Whether a range ends with the last entry that is told. */
function isShort({ order, countOnly, withCount, ...range }: KvRange): boolean {
  const { revisionMin, revisionMax, createRevisionMin, createRevisionMax } = range;
  const isFiltered = revisionMin + revisionMax + createRevisionMin + createRevisionMax > 0;
  return order.by === "key" && !order.descending && !countOnly && !withCount && !isFiltered;
}

/** What an answer says of an entry that may change before it is sent. */
function describe(entry: KeyValueEntry): KvEntry {
  return copyOf(describeEntry(entry, entry.value));
}

function copyOf(entry: KvEntry): KvEntry {
  return { ...entry, key: entry.key.slice(), value: entry.value.slice() };
}

/** What compares see of a key that does not exist. */
const NOTHING = {
  version: 0,
  createRevision: 0,
  revision: 0,
  leaseId: 0,
  value: new Uint8Array(0),
};

/** Whether a compare holds for each of its keys. */
function* holds(table: KeyValueTable, compare: KvCompare): LongWork<boolean> {
  let isThere = false;
  for (const id of table.walk(compare.keys)) {
    yield;
    if (id === NO_ENTRY) continue;
    if (!isRelated(table.entryOf(id), compare)) return false;
    isThere = true;
  }
  // There is no value, not even an empty one.
  return isThere || (compare.target !== "value" && isRelated(NOTHING, compare));
}

function isRelated(entry: typeof NOTHING, compare: KvCompare): boolean {
  const order = orderOf(entry, compare);
  switch (compare.relation) {
    case "=":
      return order === 0;
    case "!=":
      return order !== 0;
    case "<":
      return order < 0;
    case ">":
      return order > 0;
    default:
      return unreachable(compare.relation);
  }
}

/** Below, at or above 0 as what an entry has is less than, equal to or more than the operand. */
function orderOf(entry: typeof NOTHING, compare: KvCompare): number {
  if (compare.target === "value") return compareBytes(entry.value, compare.operand);
  return entry[compare.target === "lease" ? "leaseId" : compare.target] - compare.operand;
}
