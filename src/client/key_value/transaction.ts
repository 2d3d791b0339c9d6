/**
 * Transactions as programs write them, and what they answer.
 *
 * @module
 */
import { unreachable } from "../../base/assert.ts";
import {
  checkIndex,
  checkNames,
  checkNumber,
  checkObject,
  checkWord,
  invalid,
  toBytes,
} from "../../base/checks.ts";
import {
  AnswerForgottenError,
  InternalError,
  InvalidRequestError,
  type RaftError,
  TooLargeError,
} from "../../base/errors.ts";
import { keyRange, prefixRange } from "../../core/state_machine/key_value/key_range.ts";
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
} from "../../core/wire/messages/kv_messages.ts";
import { OPTIONS } from "../known_options.ts";

/**
 * What must hold of a key, or of each key with a prefix: one thing, such as `value`. A key that
 * does not exist has revisions, version and lease 0; no comparison of its value holds, `!=`
 * neither.
 */
export interface Compare {
  /** The key. */
  readonly key?: BytesOrText;
  /** Every key that starts with this, in place of `key`. */
  readonly prefix?: BytesOrText;
  /** How what is found stands to what is given here; `=` by default. */
  readonly is?: "=" | "!=" | "<" | ">";
  /** Whether the key exists. */
  readonly exists?: boolean;
  /** What the key holds. */
  readonly value?: BytesOrText;
  /** The index that last wrote it. */
  readonly revision?: Index;
  /** The index that created it. */
  readonly createRevision?: Index;
  /** How often it was written since then. */
  readonly version?: number;
  /** The lease that it belongs to. */
  readonly leaseId?: Index;
}

/** Sets a key. */
export interface PutStep {
  /** The key. */
  readonly put: BytesOrText;
  /** What it is to hold. */
  readonly value?: BytesOrText;
  /** In place of `value`: leaves what it holds as it is. The key must exist. */
  readonly keepValue?: boolean;
  /** What lets the key go away by itself; nothing by default, also where it had something. */
  readonly lifetime?: KvLifetime;
  /** In place of `lifetime`: leaves it as it is. The key must exist. */
  readonly keepLifetime?: boolean;
  /** Whether to answer with what the key held before. */
  readonly returnPrevious?: boolean;
}

/** Reads a key. */
export interface GetStep {
  /** The key. */
  readonly get: BytesOrText;
  /** Reads it as it was at this revision. */
  readonly revision?: Index;
}

/** Reads keys that start with a prefix. */
export interface ListStep {
  /** The prefix; the empty one stands for all keys. */
  readonly list: BytesOrText;
  /** The most items; the state machine's own limit by default. */
  readonly limit?: number;
  /** Whether items carry values; they do by default. */
  readonly withValues?: boolean;
  /** By what they are sorted; ascending by key by default. */
  readonly order?: KvOrder;
  /** Only keys that were created at this revision or before. */
  readonly createRevisionMax?: Index;
  /** Reads them as they were at this revision. */
  readonly revision?: Index;
}

/** Removes a key. */
export interface DeleteStep {
  /** The key. */
  readonly delete: BytesOrText;
  /** Whether to answer with what it held before. */
  readonly returnPrevious?: boolean;
}

/** Removes keys that start with a prefix. */
export interface DeletePrefixStep {
  /** The prefix; the empty one stands for all keys. */
  readonly deletePrefix: BytesOrText;
  /** Whether to answer with what they held before. */
  readonly returnPrevious?: boolean;
}

/** One step of a transaction, which may be another transaction. */
export type TransactionStep =
  | PutStep
  | GetStep
  | ListStep
  | DeleteStep
  | DeletePrefixStep
  | Transaction;

/** Steps that are taken where something holds, and others where it does not. */
export interface Transaction<
  Then extends readonly TransactionStep[] = readonly TransactionStep[],
  Else extends readonly TransactionStep[] = readonly TransactionStep[],
> {
  /** What must hold, all of it; without any the steps of `then` are taken. */
  readonly compare?: readonly Compare[];
  /** The steps for when it does, in their order. */
  readonly then?: Then;
  /** The steps for when it does not. */
  readonly else?: Else;
}

/** What became of a {@linkcode PutStep}. */
export interface PutStepResult {
  /** True if the key did not exist before. */
  readonly created: boolean;
  /** What it held before, where that was asked for and it existed; else null. */
  readonly previous: KvEntry | null;
}

/** What became of a {@linkcode DeleteStep} or a {@linkcode DeletePrefixStep}. */
export interface DeleteStepResult {
  /** How many keys were removed. */
  readonly count: number;
  /** What they held before, ascending by key, where that was asked for. */
  readonly previous: readonly KvEntry[];
}

/** What a {@linkcode ListStep} found. */
export interface ListStepResult {
  /** The keys. */
  readonly items: readonly KvEntry[];
  /** True if there are more. */
  readonly more: boolean;
}

/** What a step answers. */
export type StepResult<Step> = Step extends PutStep ? PutStepResult
  : Step extends GetStep ? KvEntry | null
  : Step extends ListStep ? ListStepResult
  : Step extends DeleteStep | DeletePrefixStep ? DeleteStepResult
  : Step extends Transaction<infer Then, infer Else> ? TransactionResult<Then, Else>
  : never;

/** What the steps answer, each in its place. */
export type StepResults<Steps extends readonly TransactionStep[]> = {
  readonly [Place in keyof Steps]: StepResult<Steps[Place]>;
};

/** What became of a transaction. */
export type TransactionResult<
  Then extends readonly TransactionStep[] = readonly TransactionStep[],
  Else extends readonly TransactionStep[] = readonly TransactionStep[],
> =
  & {
    /** The revision that it made; where it changed nothing, that of the last change of any key. */
    readonly revision: Index;
  }
  & (
    | {
      /** All that was compared held. */
      readonly succeeded: true;
      /** What the steps of `then` answered. */
      readonly results: StepResults<Then>;
    }
    | {
      /** Something did not hold. */
      readonly succeeded: false;
      /** What the steps of `else` answered. */
      readonly results: StepResults<Else>;
    }
  );

/** What may stand in a {@linkcode Compare} beside the key, and what each compares. */
const TARGETS = {
  value: "value",
  revision: "revision",
  createRevision: "createRevision",
  version: "version",
  leaseId: "lease",
} as const;
const RELATIONS = ["=", "!=", "<", ">"];
const ORDERS = ["key", "version", "createRevision", "revision", "value"];

/**
 * A transaction as the state machine takes it.
 *
 * @throws {InvalidRequestError} If it cannot be meant.
 */
export function encodeTransaction(transaction: Transaction): KvTransaction {
  checkObject("the transaction", transaction, "an object with compare, then and else");
  checkNames(transaction, OPTIONS.steps);
  const { compare = [], then = [], else: otherwise = [] } = transaction;
  for (const [name, list] of Object.entries({ compare, then, else: otherwise })) {
    if (!Array.isArray(list)) throw invalid(name, list, "an array");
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
  checkNames(compare, OPTIONS.compare);
  const { key, prefix, exists, is: relation = "=" } = compare;
  if ((key === undefined) === (prefix === undefined)) {
    throw new InvalidRequestError("Invalid compare: expected exactly one of key and prefix");
  }
  checkWord("is", relation, RELATIONS);
  const keys = key === undefined ? prefixRange(toBytes(prefix!)) : keyRange(toBytes(key));
  const named = (Object.keys(TARGETS) as (keyof typeof TARGETS)[])
    .filter((name) => compare[name] !== undefined);
  if (named.length + (exists === undefined ? 0 : 1) !== 1) {
    const names = [...Object.keys(TARGETS), "exists"].join(", ");
    throw new InvalidRequestError(
      `Invalid compare: expected exactly one of ${names} in addition to the key`,
    );
  }
  if (exists !== undefined) {
    if (typeof exists !== "boolean") throw invalid("exists", exists, "true or false");
    if (compare.is !== undefined) {
      throw invalid("is", relation, "it to be omitted when exists is set");
    }
    return { keys, target: "createRevision", relation: exists ? "!=" : "=", operand: 0 };
  }
  const [name] = named as [keyof typeof TARGETS];
  if (name === "value") {
    return { keys, target: "value", relation, operand: toBytes(compare.value!) };
  }
  return { keys, target: TARGETS[name], relation, operand: checkedIndex(name, compare[name]) };
}

/** What a step does is told by the field that names its keys. */
function encodeStep(step: TransactionStep): KvOperation {
  checkObject("a step", step, "an object such as { put: key, value }");
  if ("put" in step) return encodePut(step);
  if ("get" in step) {
    checkNames(step, OPTIONS.getStep);
    return { ...PLAIN_RANGE, keys: keyRange(toBytes(step.get)), ...asOf(step) };
  }
  if ("list" in step) return encodeList(step);
  if ("delete" in step) return encodeDelete(keyRange(toBytes(step.delete)), step);
  if ("deletePrefix" in step) return encodeDelete(prefixRange(toBytes(step.deletePrefix)), step);
  if ("then" in step || "else" in step || "compare" in step) return encodeTransaction(step);
  throw invalid("a step", step, "an object with put, get, list, delete, deletePrefix, or then");
}

function encodePut(step: PutStep): KvOperation {
  checkNames(step, OPTIONS.putStep);
  const { value, keepValue = false, lifetime, keepLifetime = false, returnPrevious } = step;
  // Else a variable that is not set would quietly keep what is there.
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
  checkNames(step, OPTIONS.deleteStep);
  const { returnPrevious = false } = step;
  return { type: "delete", keys, returnPrevious } as const;
}

function encodeList(step: ListStep): KvRange {
  const { order = PLAIN_RANGE.order } = step;
  checkWord("order.by", order?.by, ORDERS);
  checkNames(step, OPTIONS.listStep);
  checkNames(order, OPTIONS.order);
  return {
    ...PLAIN_RANGE,
    keys: prefixRange(toBytes(step.list)),
    limit: checkedIndex("limit", step.limit),
    withValues: step.withValues ?? true,
    order: { by: order.by, descending: order.descending ?? false },
    createRevisionMax: checkedIndex("createRevisionMax", step.createRevisionMax),
    ...asOf(step),
  };
}

function asOf({ revision }: { readonly revision?: Index }): { readonly revision: Index } {
  return { revision: checkedIndex("revision", revision) };
}

/** An index or a count that can be meant; 0 where there is none. */
function checkedIndex(name: string, value: Index = 0): Index {
  checkIndex(name, value);
  return value;
}

/**
 * Refuses what lets no key go away.
 *
 * @throws {InvalidRequestError} If it is nothing of the kind.
 */
export function checkLifetime(lifetime: KvLifetime): void {
  checkWord("lifetime.type", lifetime?.type, ["ttl", "lease"]);
  if (lifetime.type === "lease") checkedIndex("lifetime.leaseId", lifetime.leaseId);
  else checkNumber("lifetime.ttlMs", lifetime.ttlMs, { min: 1, isInteger: true });
}

/**
 * What a transaction answered, as its program asked for it.
 *
 * @param isApplied Whether it was a command, which may have changed something.
 * @throws {TooLargeError | AnswerForgottenError} If the answer had no room for a key that was read.
 * @throws {InternalError} If it is the answer to something else.
 */
export function describeResult(
  transaction: Transaction,
  { revision, succeeded, results }: KvTransactionResult,
  isApplied: boolean,
): TransactionResult {
  const steps = (succeeded ? transaction.then : transaction.else) ?? [];
  const isOfSteps = results.length === steps.length &&
    steps.every((step, place) => answerTypeOf(step) === results[place]!.type);
  if (!isOfSteps) {
    throw new InternalError(
      `The response does not match the ${steps.length} steps of the transaction`,
      isApplied ? "yes" : "no",
    );
  }
  const described = results.map((result, place) => describeStep(steps[place]!, result, isApplied));
  return { revision, succeeded, results: described } as TransactionResult;
}

/** What a step is answered with. */
function answerTypeOf(step: TransactionStep): KvOperationResult["type"] {
  if ("put" in step) return "put";
  if ("get" in step || "list" in step) return "range";
  return "delete" in step || "deletePrefix" in step ? "delete" : "transaction";
}

function describeStep(
  step: TransactionStep,
  result: KvOperationResult,
  isApplied: boolean,
): unknown {
  switch (result.type) {
    case "range": {
      const { entries: items, more } = result;
      if (!("get" in step)) return { items, more };
      if (items.length === 0 && more) throw noRoom(isApplied);
      return items[0] ?? null;
    }
    case "put":
      return { created: result.created, previous: result.previous } satisfies PutStepResult;
    case "delete":
      return { count: result.count, previous: result.previous } satisfies DeleteStepResult;
    case "transaction":
      return describeResult(step as Transaction, result, isApplied);
    default:
      return unreachable(result);
  }
}

function noRoom(isApplied: boolean): RaftError {
  const message =
    "Cannot return everything that the transaction read: the response would be too large";
  const options = { fix: ["read fewer keys at once"] };
  return isApplied
    ? new AnswerForgottenError(message, options)
    : new TooLargeError(message, options);
}
