/**
 * The public types for transactions and their results, and their conversion to wire messages.
 *
 * @module
 */
import { unreachable } from "../../base/assert.ts";
import {
  checkEnum,
  checkIndex,
  checkNumber,
  checkObject,
  invalidArgument,
  type KnownOptions,
  reportUnknownOptions,
  toBytes,
} from "../../base/checks.ts";
import {
  AnswerForgottenError,
  InternalError,
  InvalidRequestError,
  type RaftError,
  TooLargeError,
} from "../../base/errors.ts";
import { prefixRange, singleKeyRange } from "./key_range.ts";
import type { BytesOrText, Index } from "../../base/types.ts";
import {
  type KvCompare,
  type KvEntry,
  type KvKeys,
  type KvLifetime,
  type KvOperation,
  type KvOperationResult,
  type KvOrder,
  type KvRange,
  type KvTransaction,
  type KvTransactionResult,
  PLAIN_RANGE,
} from "../../wire/key_value/kv_messages.ts";
import { OPTIONS } from "../known_options.ts";

/**
 * A condition on one key, or on every key with a prefix. Specify exactly one property to compare,
 * such as `value`.
 *
 * For a key that does not exist, the revisions, the version and the lease id are 0. Every
 * comparison of its value is false, including `!=`.
 */
export interface Compare {
  /** The key to check. */
  readonly key?: BytesOrText;
  /** Checks every key that starts with this prefix. Use it instead of `key`. */
  readonly prefix?: BytesOrText;
  /** The comparison operator, with the stored value on the left. Default: `=`. */
  readonly is?: "=" | "!=" | "<" | ">";
  /** True requires that the key exists. False requires that it does not exist. */
  readonly exists?: boolean;
  /** Compares the value of the key. */
  readonly value?: BytesOrText;
  /** Compares the revision at which the key was last written. */
  readonly revision?: Index;
  /** Compares the revision at which the key was created. */
  readonly createRevision?: Index;
  /** Compares the version of the key, which counts the writes since its creation. */
  readonly version?: number;
  /** Compares the id of the lease to which the key is attached. */
  readonly leaseId?: Index;
}

/** Sets a key. */
export interface PutStep {
  /** The key to write. */
  readonly put: BytesOrText;
  /** The new value. */
  readonly value?: BytesOrText;
  /** Keeps the current value. Use it instead of `value`. The key must exist. */
  readonly keepValue?: boolean;
  /**
   * A TTL or a lease after which the key expires. Default: the key never expires, even if it had a
   * lifetime before.
   */
  readonly lifetime?: KvLifetime;
  /** Keeps the current TTL or lease. Use it instead of `lifetime`. The key must exist. */
  readonly keepLifetime?: boolean;
  /** If true, the result includes the previous entry of the key. */
  readonly returnPrevious?: boolean;
}

/** Reads a key. */
export interface GetStep {
  /** The key to read. */
  readonly get: BytesOrText;
  /** Reads the key as it was at this revision. */
  readonly revision?: Index;
}

/** Reads keys that start with a prefix. */
export interface ListStep {
  /** The prefix. An empty prefix matches all keys. */
  readonly list: BytesOrText;
  /**
   * The maximum number of items. The step returns at most one page of 1,000 items or 1 MiB, unless a
   * later step deletes or overwrites one of the keys. It then returns all that it has matched.
   */
  readonly limit?: number;
  /** If true, the items include their values. Default: true. */
  readonly withValues?: boolean;
  /** The sort order. Default: ascending by key. */
  readonly order?: KvOrder;
  /** Returns only keys that were created at or before this revision. */
  readonly createRevisionMax?: Index;
  /** Reads the keys as they were at this revision. */
  readonly revision?: Index;
}

/** Deletes a key. */
export interface DeleteStep {
  /** The key to delete. */
  readonly delete: BytesOrText;
  /** If true, the result includes the deleted entry. */
  readonly returnPrevious?: boolean;
}

/** Deletes all keys that start with a prefix. */
export interface DeletePrefixStep {
  /** The prefix. An empty prefix matches all keys. */
  readonly deletePrefix: BytesOrText;
  /** If true, the result includes the deleted entries. */
  readonly returnPrevious?: boolean;
}

/** One step of a transaction. A step can be a nested transaction. */
export type TransactionStep =
  | PutStep
  | GetStep
  | ListStep
  | DeleteStep
  | DeletePrefixStep
  | Transaction;

/**
 * An atomic if-then-else: runs the `then` steps if all comparisons are true, and the `else` steps
 * otherwise.
 */
export interface Transaction<
  Then extends readonly TransactionStep[] = readonly TransactionStep[],
  Else extends readonly TransactionStep[] = readonly TransactionStep[],
> {
  /** The conditions, which must all be true. If there are no conditions, the `then` steps run. */
  readonly compare?: readonly Compare[];
  /** The steps to run, in order, if all conditions are true. */
  readonly then?: Then;
  /** The steps to run, in order, if any condition is false. */
  readonly else?: Else;
}

/** The result of a {@linkcode PutStep}. */
export interface PutStepResult {
  /** True if the key did not exist before. */
  readonly created: boolean;
  /** The previous entry. Null if the key did not exist or `returnPrevious` was not set. */
  readonly previous: KvEntry | null;
}

/** The result of a {@linkcode DeleteStep} or a {@linkcode DeletePrefixStep}. */
export interface DeleteStepResult {
  /** The number of deleted keys. */
  readonly count: number;
  /** The deleted entries, sorted by key. Empty unless `returnPrevious` was set. */
  readonly previous: readonly KvEntry[];
}

/** The result of a {@linkcode ListStep}. */
export interface ListStepResult {
  /** The matching entries. */
  readonly items: readonly KvEntry[];
  /** True if more keys match than were returned. */
  readonly more: boolean;
}

/** The result type for a given step type. */
export type StepResult<Step> = Step extends PutStep ? PutStepResult
  : Step extends GetStep ? KvEntry | null
  : Step extends ListStep ? ListStepResult
  : Step extends DeleteStep | DeletePrefixStep ? DeleteStepResult
  : Step extends Transaction<infer Then, infer Else> ? TransactionResult<Then, Else>
  : never;

/** The results of a list of steps, in the order of the steps. */
export type StepResults<Steps extends readonly TransactionStep[]> = {
  readonly [Place in keyof Steps]: StepResult<Steps[Place]>;
};

/** The result of a transaction. */
export type TransactionResult<
  Then extends readonly TransactionStep[] = readonly TransactionStep[],
  Else extends readonly TransactionStep[] = readonly TransactionStep[],
> =
  & {
    /** The revision that the transaction created, or the latest revision if it changed nothing. */
    readonly revision: Index;
  }
  & (
    | {
      /** All conditions were true. */
      readonly succeeded: true;
      /** The results of the `then` steps. */
      readonly results: StepResults<Then>;
    }
    | {
      /** At least one condition was false. */
      readonly succeeded: false;
      /** The results of the `else` steps. */
      readonly results: StepResults<Else>;
    }
  );

const TARGETS = {
  value: "value",
  revision: "revision",
  createRevision: "createRevision",
  version: "version",
  leaseId: "lease",
} as const;
const RELATIONS = ["=", "!=", "<", ">"];
const ORDERS = ["key", "version", "createRevision", "revision", "value"];

export const CONDITION_FIX = 'to make a write conditional, add an entry to "compare"';

/** Each step has one operation. A nested transaction has the last three fields. */
const OPERATION_FIELDS = [
  "put",
  "get",
  "list",
  "delete",
  "deletePrefix",
  "compare",
  "then",
  "else",
];

/** Fields that limit a call elsewhere in the library. A falsy value means no limit. */
const LIMIT_FIELDS = ["limit", "after", "createRevisionMax", "dryRun"];

/** Fields that are a condition in a comparison or in a single write. */
const CONDITION_FIELD = /^(if([A-Z].*)?|condition|exists|value|revision|createRevision|version)$/;

/**
 * Other unknown fields cause only a warning. These throw, because ignoring them would drop an
 * operation, or run a write without its limit or condition.
 */
function checkStepFields(step: object, known: KnownOptions): void {
  const isRead = known === OPTIONS.getStep || known === OPTIONS.listStep;
  for (const [name, value] of Object.entries(step)) {
    if (known.names.has(name) || value === undefined) continue;
    if (OPERATION_FIELDS.includes(name)) {
      throw new InvalidRequestError(`Cannot use "${name}" in ${known.callName}`, {
        fix: ["write each operation as its own step, in then or else"],
      });
    }
    const restricts = LIMIT_FIELDS.includes(name) ? Boolean(value) : CONDITION_FIELD.test(name);
    if (isRead || !restricts) continue;
    throw new InvalidRequestError(
      `Cannot use "${name}" in ${known.callName}: it would be ignored`,
      {
        fix: [`expected one of: ${[...known.names].join(", ")}`, CONDITION_FIX],
      },
    );
  }
  reportUnknownOptions(step, known);
}

/**
 * Converts a transaction of the public API to its wire message. Throws an InvalidRequestError if
 * the transaction is malformed.
 */
export function encodeTransaction(transaction: Transaction): KvTransaction {
  checkObject("the transaction", transaction, "an object with compare, then and else");
  checkStepFields(transaction, OPTIONS.steps);
  const { compare = [], then = [], else: otherwise = [] } = transaction;
  for (const [name, list] of Object.entries({ compare, then, else: otherwise })) {
    if (!Array.isArray(list)) throw invalidArgument(name, list, "an array");
  }
  return {
    type: "transaction",
    compares: compare.map(encodeCompare),
    then: then.map(encodeStep),
    else: otherwise.map(encodeStep),
  };
}

function encodeCompare(compare: Compare): KvCompare {
  checkObject("a compare", compare, "an object such as { key, value }");
  reportUnknownOptions(compare, OPTIONS.compare);
  const { key, prefix, exists, is: relation = "=" } = compare;
  if ((key === undefined) === (prefix === undefined)) {
    throw new InvalidRequestError("Invalid compare: expected exactly one of key and prefix");
  }
  checkEnum("is", relation, RELATIONS);
  const keys = key === undefined ? prefixRange(toBytes(prefix!)) : singleKeyRange(toBytes(key));
  const named = (Object.keys(TARGETS) as (keyof typeof TARGETS)[])
    .filter((name) => compare[name] !== undefined);
  if (named.length + (exists === undefined ? 0 : 1) !== 1) {
    const names = [...Object.keys(TARGETS), "exists"].join(", ");
    throw new InvalidRequestError(
      `Invalid compare: expected exactly one of ${names} in addition to the key`,
    );
  }
  if (exists !== undefined) {
    if (typeof exists !== "boolean") throw invalidArgument("exists", exists, "true or false");
    if (compare.is !== undefined) {
      throw invalidArgument("is", relation, "it to be omitted when exists is set");
    }
    return { keys, target: "createRevision", relation: exists ? "!=" : "=", operand: 0 };
  }
  const [name] = named as [keyof typeof TARGETS];
  if (name === "value") {
    return { keys, target: "value", relation, operand: toBytes(compare.value!) };
  }
  return { keys, target: TARGETS[name], relation, operand: checkedIndex(name, compare[name]) };
}

function encodeStep(step: TransactionStep): KvOperation {
  checkObject("a step", step, "an object such as { put: key, value }");
  if ("put" in step) return encodePut(step);
  if ("get" in step) {
    checkStepFields(step, OPTIONS.getStep);
    return {
      ...PLAIN_RANGE,
      keys: singleKeyRange(toBytes(step.get)),
      ...checkedRevisionField(step),
    };
  }
  if ("list" in step) return encodeList(step);
  if ("delete" in step) return encodeDelete(singleKeyRange(toBytes(step.delete)), step);
  if ("deletePrefix" in step) return encodeDelete(prefixRange(toBytes(step.deletePrefix)), step);
  if ("then" in step || "else" in step || "compare" in step) return encodeTransaction(step);
  throw invalidArgument(
    "a step",
    step,
    "an object with put, get, list, delete, deletePrefix, or then",
  );
}

function encodePut(step: PutStep): KvOperation {
  checkStepFields(step, OPTIONS.putStep);
  const { value, keepValue = false, lifetime, keepLifetime = false, returnPrevious } = step;
  // Require `keepValue`, so that a value that is undefined by mistake does not keep the old value.
  if ((value === undefined) !== keepValue) {
    throw new InvalidRequestError("Invalid put: expected exactly one of value and keepValue");
  }
  if (lifetime !== undefined && keepLifetime) {
    throw new InvalidRequestError("Invalid put: expected at most one of lifetime and keepLifetime");
  }
  if (lifetime !== undefined) checkLifetime(lifetime);
  return {
    type: "put",
    key: toBytes(step.put),
    value: toBytes(value ?? ""),
    returnPrevious: returnPrevious ?? false,
    keepValue,
    keepLease: keepLifetime,
    ...(lifetime === undefined ? {} : { lifetime }),
  };
}

function encodeDelete(keys: KvKeys, step: DeleteStep | DeletePrefixStep) {
  checkStepFields(step, "delete" in step ? OPTIONS.deleteStep : OPTIONS.deletePrefixStep);
  const { returnPrevious = false } = step;
  return { type: "delete", keys, returnPrevious } as const;
}

function encodeList(step: ListStep): KvRange {
  const { order = PLAIN_RANGE.order } = step;
  checkEnum("order.by", order?.by, ORDERS);
  checkStepFields(step, OPTIONS.listStep);
  reportUnknownOptions(order, OPTIONS.order);
  return {
    ...PLAIN_RANGE,
    keys: prefixRange(toBytes(step.list)),
    limit: checkedIndex("limit", step.limit),
    withValues: step.withValues ?? true,
    order: { by: order.by, descending: order.descending ?? false },
    createRevisionMax: checkedIndex("createRevisionMax", step.createRevisionMax),
    ...checkedRevisionField(step),
  };
}

function checkedRevisionField(
  { revision }: { readonly revision?: Index },
): { readonly revision: Index } {
  return { revision: checkedIndex("revision", revision) };
}

function checkedIndex(name: string, value: Index = 0): Index {
  checkIndex(name, value);
  return value;
}

export function checkLifetime(lifetime: KvLifetime): void {
  checkEnum("lifetime.type", lifetime?.type, ["ttl", "lease"]);
  if (lifetime.type === "lease") checkedIndex("lifetime.leaseId", lifetime.leaseId);
  else checkNumber("lifetime.ttlMs", lifetime.ttlMs, { min: 1, isInteger: true });
}

/**
 * Converts the state machine's response to the public result type. `isApplied` is true if the
 * transaction was sent as a command, so it may have changed keys.
 */
export function toTransactionResult(
  transaction: Transaction,
  { revision, succeeded, results }: KvTransactionResult,
  isApplied: boolean,
): TransactionResult {
  const steps = (succeeded ? transaction.then : transaction.else) ?? [];
  const matchesSteps = results.length === steps.length &&
    steps.every((step, at) => expectedResultType(step) === results[at]!.type);
  if (!matchesSteps) {
    throw new InternalError(
      `The response does not match the ${steps.length} steps of the transaction`,
      isApplied ? "yes" : "no",
    );
  }
  const described = results.map((result, at) => toStepResult(steps[at]!, result, isApplied));
  return { revision, succeeded, results: described } as TransactionResult;
}

function expectedResultType(step: TransactionStep): KvOperationResult["type"] {
  if ("put" in step) return "put";
  if ("get" in step || "list" in step) return "range";
  return "delete" in step || "deletePrefix" in step ? "delete" : "transaction";
}

function toStepResult(
  step: TransactionStep,
  result: KvOperationResult,
  isApplied: boolean,
): unknown {
  switch (result.type) {
    case "range": {
      const { entries: items, more } = result;
      if (!("get" in step)) return { items, more };
      if (items.length === 0 && more) throw tooLargeError(isApplied);
      return items[0] ?? null;
    }
    case "put":
      return { created: result.created, previous: result.previous } satisfies PutStepResult;
    case "delete":
      return { count: result.count, previous: result.previous } satisfies DeleteStepResult;
    case "transaction":
      return toTransactionResult(step as Transaction, result, isApplied);
    default:
      return unreachable(result);
  }
}

function tooLargeError(isApplied: boolean): RaftError {
  const message =
    "Cannot return everything that the transaction read: the response would be too large";
  const options = { fix: ["read fewer keys at once"] };
  return isApplied
    ? new AnswerForgottenError(message, options)
    : new TooLargeError(message, options);
}
