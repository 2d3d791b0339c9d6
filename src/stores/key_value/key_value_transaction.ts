/**
 * Executes key-value transactions. A transaction runs its `then` steps if all compares succeed, and
 * its `else` steps otherwise. The rules are the same as in etcd:
 *
 * 1. All compares, including those of nested transactions, see the state before the outermost
 *    transaction.
 * 2. Errors are detected before the first write, so a failed transaction changes nothing.
 * 3. The steps run in order, and each step sees the effects of the earlier steps.
 *
 * A range returns one page, and the client can read the rest at a revision. From format 14, a range
 * whose keys the transaction then overwrites is returned whole, or else the transaction is rejected.
 *
 * @module
 */
import { unreachable } from "../../base/assert.ts";
import { TRANSACTION_KEYS_MAX, TRANSACTION_RESULT_BYTES_MAX } from "../../base/limits.ts";
import type { Index } from "../../base/types.ts";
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
} from "../../wire/key_value/kv_messages.ts";
import { hasWrites } from "../../wire/key_value/kv_transaction_codec.ts";
import type { LongWork } from "../../core/state_machine/long_work.ts";
import { isOneKey, rangesOverlap, singleKeyRange } from "../../client/key_value/key_range.ts";
import {
  deleteKeys,
  invalidResult,
  type KeyValueData,
  lifetimeAttachment,
  lifetimeRefusal,
  putKey,
} from "./key_value_data.ts";
import {
  compareBytes,
  describeEntry,
  isCutShort,
  queryRange,
  responseBytes,
  revisionRefusal,
} from "./key_value_range.ts";
import { type KeyValueEntry, type KeyValueTable, NO_ENTRY } from "./key_value_table.ts";
import { transactionFault } from "./transaction_fault.ts";

const NO_BYTES = new Uint8Array(0);

// Results are replicated state, so this message must be the same in all builds. The leader reports
// the detailed error before it appends a transaction.
const INVALID = invalidResult("The transaction cannot be carried out");
const TOO_LARGE = invalidResult("What the keys held is too large for an answer");
const RANGE_TOO_LARGE = invalidResult(
  "The transaction was not applied, because it would change more keys than it can return: read " +
    "and change a smaller range",
);
const TOO_MANY = invalidResult("The transaction looks at too many keys");

interface TransactionRules {
  /** False in the formats before 14, and for a transaction without writes. */
  readonly returnsOverwrittenRanges?: boolean;
  readonly keysMax?: number;
}

type WriteStep = KvPutOperation | KvDeleteOperation;

export function writtenKeys(step: WriteStep): KvKeys {
  return step.type === "put" ? singleKeyRange(step.key) : step.keys;
}

export function* applyTransaction(
  data: KeyValueData,
  transaction: KvTransaction,
  revision: Index,
  { returnsOverwrittenRanges = false, keysMax = TRANSACTION_KEYS_MAX }: TransactionRules = {},
): LongWork<KvResult> {
  if (transactionFault(transaction) !== null) return INVALID;
  const execution = new TransactionExecution(data, revision, keysMax);
  const plan = yield* execution.plan(transaction);
  if (returnsOverwrittenRanges) yield* execution.planWholeRanges(plan);
  if (execution.refusal !== null) return execution.refusal;
  const result = yield* execution.execute(plan);
  // If the transaction wrote nothing, it reports the revision of the most recent change.
  return { ...result, revision: data.table.history.lastRevision };
}

/** Executes a read-only transaction as a query. */
export function* queryTransaction(
  data: KeyValueData,
  transaction: KvTransaction,
  lastIndex: Index,
): LongWork<KvResult> {
  const fault = transactionFault(transaction);
  if (fault !== null) return invalidResult(fault);
  if (hasWrites(transaction)) {
    return invalidResult("A transaction that writes must be sent as a command, not as a query");
  }
  return yield* applyTransaction(data, transaction, lastIndex + 1);
}

/** A transaction after its compares have been evaluated. */
interface TransactionPlan {
  readonly type: "transaction";
  readonly succeeded: boolean;
  readonly steps: readonly (PlannedStep | TransactionPlan)[];
}

type PlannedStep = Exclude<KvOperation, KvTransaction> | KvRangeFound;

/** Returns the steps in the order of their execution, with nested transactions flattened. */
function flatSteps({ steps }: TransactionPlan): PlannedStep[] {
  return steps.flatMap((step) => step.type === "transaction" ? flatSteps(step) : step);
}

function writesWithin(keys: KvKeys, steps: readonly PlannedStep[]): WriteStep[] {
  return steps.filter((step) => step.type === "put" || step.type === "delete")
    .filter((step) => rangesOverlap(writtenKeys(step), keys));
}

/** A range read that was already executed during planning. */
interface KvRangeFound {
  readonly type: "found";
  readonly result: KvRangeResult;
}

class TransactionExecution {
  refusal: KvResult | null = null;
  readonly #data: KeyValueData;
  readonly #revision: Index;
  #bytesLeft = TRANSACTION_RESULT_BYTES_MAX;
  #keysLeft: number;
  /** These ranges would be within `#keysLeft` even if each contained all keys of the table. */
  readonly #uncountedRanges: KvKeys[] = [];
  /** The ranges that are not limited to one page. Their space in the result is reserved. */
  readonly #wholeRanges: KvRange[] = [];

  constructor(data: KeyValueData, revision: Index, keysMax: number) {
    this.#data = data;
    this.#revision = revision;
    this.#keysLeft = keysMax;
  }

  /** Evaluates the compares and validates the chosen steps, without modifying the store. */
  *plan({ compares, then, else: otherwise }: KvTransaction): LongWork<TransactionPlan> {
    for (const { keys } of compares) yield* this.#countKeysAgainstLimit(keys);
    let succeeded = this.refusal === null;
    for (const compare of compares) {
      if (succeeded) succeeded = yield* evaluateCompare(this.#data.table, compare);
    }
    const steps: TransactionPlan["steps"][number][] = [];
    for (const step of succeeded ? then : otherwise) {
      steps.push(isUnconditionalPut(step) ? step : yield* this.#planStep(step));
    }
    return { type: "transaction", succeeded, steps };
  }

  *#planStep(step: KvOperation): LongWork<TransactionPlan["steps"][number]> {
    const { table, leases } = this.#data;
    switch (step.type) {
      case "transaction":
        return yield* this.plan(step);
      case "range": {
        if (!canStopEarly(step)) yield* this.#countKeysAgainstLimit(step.keys);
        if (step.revision === 0) return step;
        this.#recordRefusal(revisionRefusal(table, step.revision, this.#revision - 1));
        // Read an earlier revision now, because the transaction's own writes may compact it.
        if (this.refusal !== null) return step;
        return { type: "found", result: yield* this.#read(step) };
      }
      case "put": {
        const { key, lifetime } = step;
        if (lifetime !== undefined) {
          this.#recordRefusal(lifetimeRefusal(leases, lifetime, this.#revision));
        }
        if ((step.keepValue || step.keepLease) && table.find(key) === NO_ENTRY) {
          const { lastRevision: revision } = table.history;
          this.#recordRefusal({ type: "keyNotFound", revision, key: key.slice() });
        }
        if (step.returnPrevious) yield* this.#reserveResultBytes(singleKeyRange(key));
        return step;
      }
      case "delete":
        yield* this.#countKeysAgainstLimit(step.keys);
        if (step.returnPrevious) yield* this.#reserveResultBytes(step.keys);
        return step;
      default:
        return unreachable(step);
    }
  }

  /**
   * Counts keys against the limit during planning, because a transaction cannot abort after its
   * first write.
   */
  *#countKeysAgainstLimit(keys: KvKeys): LongWork<void> {
    if (this.refusal !== null || isOneKey(keys)) return;
    const { table } = this.#data;
    this.#uncountedRanges.push(keys);
    if (this.#uncountedRanges.length * table.count <= this.#keysLeft) return;
    for (const range of this.#uncountedRanges.splice(0)) {
      this.#keysLeft -= yield* table.countIn(range);
    }
    if (this.#keysLeft < 0) this.#recordRefusal(TOO_MANY);
  }

  /**
   * Reserves space in the result for the previous values, or rejects the transaction. Otherwise the
   * write would destroy values that the client cannot receive.
   */
  *#reserveResultBytes(keys: KvKeys): LongWork<void> {
    const { table } = this.#data;
    for (const id of table.walk(keys)) {
      yield;
      if (id === NO_ENTRY) continue;
      this.#bytesLeft -= responseBytes(table.entryOf(id));
      if (this.#bytesLeft < 0) return this.#recordRefusal(TOO_LARGE);
    }
  }

  /**
   * Selects the ranges that must be returned whole: those in which a later step destroys a value,
   * and those between two writes, whose content no revision has.
   */
  *planWholeRanges(plan: TransactionPlan): LongWork<void> {
    if (plan.steps.every(({ type }) => type === "put" || type === "delete")) return;
    const steps = flatSteps(plan);
    const destroysValue = (write: WriteStep): boolean =>
      write.type === "delete" || this.#data.table.find(write.key) !== NO_ENTRY;
    for (const [at, step] of steps.entries()) {
      if (this.refusal !== null) return;
      if (step.type !== "range" || step.countOnly) continue;
      const later = writesWithin(step.keys, steps.slice(at + 1));
      if (later.length === 0) continue;
      const earlier = writesWithin(step.keys, steps.slice(0, at));
      if (earlier.length === 0 && !later.some(destroysValue)) continue;
      yield* this.#reserveRange(step, earlier);
      this.#wholeRanges.push(step);
    }
  }

  /**
   * Reserves the most space that a range can need after the `earlier` writes, or rejects the
   * transaction. Each written key can move one more of the present keys within the range's limit.
   */
  *#reserveRange(range: KvRange, earlier: readonly WriteStep[]): LongWork<void> {
    const { table } = this.#data;
    let writtenCount = 0;
    for (const write of earlier) {
      writtenCount += write.type === "put" ? 1 : yield* table.countIn(write.keys, 0);
      if (write.type === "delete") continue;
      const { key, value } = write.keepValue ? table.entryOf(table.find(write.key)) : write;
      this.#bytesLeft -= responseBytes({ key, value: range.withValues ? value : NO_BYTES });
    }
    if (this.#bytesLeft < 0) return this.#recordRefusal(RANGE_TOO_LARGE);
    const widened = {
      ...range,
      withCount: false,
      limit: range.limit && range.limit + writtenCount,
    };
    const found = yield* queryRange(table, widened, { bytesMax: this.#bytesLeft, isWhole: true });
    if (isCutShort(widened, found)) return this.#recordRefusal(RANGE_TOO_LARGE);
    for (const entry of found.entries) this.#bytesLeft -= responseBytes(entry);
  }

  #recordRefusal(refusal: KvResult | null): void {
    this.refusal ??= refusal;
  }

  /** No step can fail, because `plan` has checked them all. */
  *execute({ type, succeeded, steps }: TransactionPlan): LongWork<KvTransactionResult> {
    const results: KvOperationResult[] = [];
    for (const step of steps) {
      // A put is never long, and a generator would add much to its cost.
      results.push(step.type === "put" ? this.#put(step) : yield* this.#executeStep(step));
    }
    return { type, revision: this.#revision, succeeded, results };
  }

  *#executeStep(
    step: Exclude<TransactionPlan["steps"][number], KvPutOperation>,
  ): LongWork<KvOperationResult> {
    switch (step.type) {
      case "transaction":
        return yield* this.execute(step);
      case "found":
        return step.result;
      case "range":
        return yield* this.#read(step);
      case "delete":
        return yield* this.#delete(step);
      default:
        return unreachable(step);
    }
  }

  *#read(range: KvRange): LongWork<KvRangeResult> {
    const isWhole = this.#wholeRanges.includes(range);
    const bytesMax = isWhole ? TRANSACTION_RESULT_BYTES_MAX : this.#bytesLeft;
    const found = yield* queryRange(this.#data.table, range, { bytesMax, isWhole });
    if (!isWhole) {
      for (const entry of found.entries) this.#bytesLeft -= responseBytes(entry);
    }
    return { ...found, entries: found.entries.map(copyKvEntry) };
  }

  #put(put: KvPutOperation): KvPutOperationResult {
    const { table, leases } = this.#data;
    const revision = this.#revision;
    const { key, lifetime } = put;
    const found = table.find(key);
    const created = found === NO_ENTRY;
    const usesEntry = put.returnPrevious || put.keepValue || put.keepLease;
    const before = usesEntry && !created ? table.entryOf(found) : null;
    const previous = put.returnPrevious && before !== null ? toCopiedKvEntry(before) : null;
    const value = put.keepValue ? before!.value.slice() : put.value;
    const attachment = put.keepLease
      ? before!.attachment
      : lifetimeAttachment(leases, key, lifetime);
    putKey(this.#data, key, { found, value, revision, attachment });
    return { type: "put", revision, created, previous };
  }

  *#delete({ keys, returnPrevious }: KvDeleteOperation): LongWork<KvDeleteOperationResult> {
    const { table } = this.#data;
    const revision = this.#revision;
    const previous: KvEntry[] = [];
    if (returnPrevious) {
      for (const id of table.walk(keys)) {
        if (id !== NO_ENTRY) previous.push(toCopiedKvEntry(table.entryOf(id)));
        yield;
      }
    }
    const count = yield* deleteKeys(this.#data, keys, revision);
    return { type: "delete", revision, count, previous };
  }
}

/** True if the step is a put that cannot be rejected, so that it needs no planning. */
function isUnconditionalPut(step: KvOperation): step is KvPutOperation {
  return step.type === "put" && step.lifetime === undefined && !step.keepValue && !step.keepLease &&
    !step.returnPrevious;
}

/**
 * True if a range does not count against the limit of keys, because its scan stops after the last
 * returned entry. A descending range counts, because logged commands must keep their results.
 */
function canStopEarly({ order, countOnly, withCount, ...range }: KvRange): boolean {
  const { revisionMin, revisionMax, createRevisionMin, createRevisionMax } = range;
  const isFiltered = revisionMin + revisionMax + createRevisionMin + createRevisionMax > 0;
  return order.by === "key" && !order.descending && !countOnly && !withCount && !isFiltered;
}

/** Copies the entry, because it may change before the result is sent. */
function toCopiedKvEntry(entry: KeyValueEntry): KvEntry {
  return copyKvEntry(describeEntry(entry, entry.value));
}

function copyKvEntry(entry: KvEntry): KvEntry {
  return { ...entry, key: entry.key.slice(), value: entry.value.slice() };
}

/** The field values that a compare sees for a key that does not exist. */
const ABSENT = {
  version: 0,
  createRevision: 0,
  revision: 0,
  leaseId: 0,
  value: new Uint8Array(0),
};

function* evaluateCompare(table: KeyValueTable, compare: KvCompare): LongWork<boolean> {
  let exists = false;
  for (const id of table.walk(compare.keys)) {
    yield;
    if (id === NO_ENTRY) continue;
    if (!satisfiesCompare(table.entryOf(id), compare)) return false;
    exists = true;
  }
  // A compare on the value always fails for a missing key, even if the operand is empty.
  return exists || (compare.target !== "value" && satisfiesCompare(ABSENT, compare));
}

function satisfiesCompare(entry: typeof ABSENT, compare: KvCompare): boolean {
  const order = compareWithOperand(entry, compare);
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

function compareWithOperand(entry: typeof ABSENT, compare: KvCompare): number {
  if (compare.target === "value") return compareBytes(entry.value, compare.operand);
  return entry[compare.target === "lease" ? "leaseId" : compare.target] - compare.operand;
}
