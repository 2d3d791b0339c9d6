/**
 * Field tables for range reads, transactions and their results.
 *
 * Transactions can be nested, but the wire format is a flat list of steps in pre-order. Each
 * transaction precedes its own steps and records how many it has. This bounds the nesting depth of
 * an untrusted message, and allows each kind of step to get new fields.
 *
 * @module
 */
import { ProtocolError } from "../../base/errors.ts";
import { TRANSACTION_STEPS_MAX } from "../../base/limits.ts";
import type { Bytes } from "../../base/types.ts";
import {
  kvCompareLayout,
  kvEntryLayout,
  kvOperationLayout,
  kvOperationPutLayout,
  kvOperationResultLayout,
  kvRangeLayout,
} from "../format/generated/layouts.ts";
import { Operation_Which } from "../format/generated/tags.ts";
import {
  bool,
  choice,
  type Codec,
  converted,
  data,
  type Field,
  type FieldEncoding,
  type FieldScope,
  group,
  integer,
  list,
  named,
  nullable,
  struct,
  structCodec,
  structField,
  uint32,
  unionCodec,
  unionTagField,
} from "../format/struct_codec.ts";
import type {
  KvCompare,
  KvCompareOperand,
  KvDeleteOperation,
  KvDeleteOperationResult,
  KvEntry,
  KvKeys,
  KvLifetime,
  KvOperation,
  KvOperationResult,
  KvOrder,
  KvPutOperation,
  KvPutOperationResult,
  KvRange,
  KvRangeResult,
  KvTransaction,
  KvTransactionResult,
} from "./kv_messages.ts";

/** The cast is safe because results are never in a SharedArrayBuffer. */
export const bytes = data as FieldEncoding<Bytes>;

/** Returns the reader and writer of a key range, which is stored in the fields `key` and `end`. */
export function keys(scope: FieldScope): Field<KvKeys> {
  const key = data(scope, "key");
  const end = data(scope, "end");
  return {
    read: (struct) => ({ key: key.read(struct), end: end.read(struct) }),
    write: (struct, value) => {
      key.write(struct, value.key);
      if (value.end.length > 0) end.write(struct, value.end);
    },
  };
}

export const ENTRY: Codec<KvEntry> = structCodec<KvEntry>(kvEntryLayout, {
  revision: integer,
  createRevision: integer,
  version: integer,
  leaseId: integer,
  key: bytes,
  value: bytes,
});

const order = group<KvOrder>({
  by: named("orderBy", choice(["key", "version", "createRevision", "revision", "value"])),
  descending: bool,
});

export const RANGE: Codec<Omit<KvRange, "type">> = structCodec(kvRangeLayout, {
  keys,
  revision: integer,
  limit: uint32,
  order,
  withValues: bool,
  countOnly: bool,
  withCount: bool,
  revisionMin: integer,
  revisionMax: integer,
  createRevisionMin: integer,
  createRevisionMax: integer,
});

const RELATIONS = { equal: "=", greater: ">", less: "<", notEqual: "!=" } as const;
const RELATION_NAMES = { "=": "equal", ">": "greater", "<": "less", "!=": "notEqual" } as const;

const target = structField(
  kvCompareLayout,
  "target",
  choice(["version", "createRevision", "revision", "value", "lease"] as const),
);
const relation = structField(kvCompareLayout, "relation", choice(Object.values(RELATION_NAMES)));
const comparedValue = structField(kvCompareLayout, "value", data);
const comparedNumber = structField(kvCompareLayout, "number", integer);
const comparedKeys = structField(kvCompareLayout, "keys", keys);

const COMPARE: Codec<KvCompare> = {
  size: kvCompareLayout,
  read: (struct) => {
    const what = target.read(struct);
    const operand: KvCompareOperand = what === "value"
      ? { target: what, operand: comparedValue.read(struct) }
      : { target: what, operand: comparedNumber.read(struct) };
    return {
      keys: comparedKeys.read(struct),
      relation: RELATIONS[relation.read(struct)],
      ...operand,
    };
  },
  write: (struct, compare) => {
    target.write(struct, compare.target);
    relation.write(struct, RELATION_NAMES[compare.relation]);
    if (compare.target === "value") comparedValue.write(struct, compare.operand);
    else comparedNumber.write(struct, compare.operand);
    comparedKeys.write(struct, compare.keys);
  },
};

/**
 * Returns the reader and writer of the TTL or the lease of a put. The value is undefined if both
 * are 0.
 */
export function lifetime(scope: FieldScope): Field<KvLifetime | undefined> {
  const ttl = integer(scope, "ttlMs");
  const lease = integer(scope, "leaseId");
  return {
    read: (struct) => {
      const ttlMs = ttl.read(struct);
      const leaseId = lease.read(struct);
      if (ttlMs !== 0 && leaseId !== 0) {
        throw new ProtocolError(
          `A put cannot have both a TTL (${ttlMs} ms) and a lease (${leaseId})`,
        );
      }
      if (leaseId !== 0) return { type: "lease", leaseId };
      return ttlMs === 0 ? undefined : { type: "ttl", ttlMs };
    },
    write: (struct, value) => {
      if (value?.type === "ttl") ttl.write(struct, value.ttlMs);
      if (value?.type === "lease") lease.write(struct, value.leaseId);
    },
  };
}

/** A transaction in the flat list, with the number of comparisons and steps that belong to it. */
interface FlatTransaction {
  readonly type: "transaction";
  readonly compares: number;
  readonly then: number;
  readonly else: number;
}

const OPERATION = unionCodec<Exclude<KvOperation, KvTransaction> | FlatTransaction>(
  kvOperationLayout,
  {
    range: struct(RANGE),
    put: struct<Omit<KvPutOperation, "type">>({
      key: data,
      value: data,
      returnPrevious: bool,
      keepValue: bool,
      keepLease: bool,
      lifetime,
    }),
    delete: struct<Omit<KvDeleteOperation, "type">>({ keys, returnPrevious: bool }),
    transaction: struct({
      compares: uint32,
      then: uint32,
      else: uint32,
    }),
  },
);

const putField = <Value>(name: string, encoding: FieldEncoding<Value>): Field<Value> =>
  structField(kvOperationPutLayout, name, encoding);
const putKey = putField("key", data);
const putValue = putField("value", data);
const putReturnsPrevious = putField("returnPrevious", bool);
const putKeepsValue = putField("keepValue", bool);
const putKeepsLease = putField("keepLease", bool);
const putLifetime = putField("lifetime", lifetime);
const operationTag = unionTagField(kvOperationLayout);

/**
 * Like `OPERATION`, but builds a put as an object literal. Every node reads every put, and a field
 * table needs several times as long to build an object.
 */
const STEP: typeof OPERATION = {
  ...OPERATION,
  read: (operation) => {
    if (operationTag.read(operation) !== Operation_Which.PUT) return OPERATION.read(operation);
    const fields = operation.struct(0);
    const put: KvPutOperation = {
      type: "put",
      key: putKey.read(fields),
      value: putValue.read(fields),
      returnPrevious: putReturnsPrevious.read(fields),
      keepValue: putKeepsValue.read(fields),
      keepLease: putKeepsLease.read(fields),
    };
    const lifetime = putLifetime.read(fields);
    return lifetime === undefined ? put : { ...put, lifetime };
  },
};

export const transaction: FieldEncoding<Omit<KvTransaction, "type">> = converted(
  group({ compares: list(COMPARE), operations: list(STEP) }),
  ({ compares, operations }): Omit<KvTransaction, "type"> => {
    const steps = new ListCursor(operations);
    const conditions = new ListCursor(compares);
    const next = (depth: number): KvOperation => {
      const step = steps.next(depth);
      if (step.type !== "transaction") return step;
      return {
        type: "transaction",
        compares: conditions.take(step.compares, () => conditions.next(depth)),
        then: steps.take(step.then, () => next(depth + 1)),
        else: steps.take(step.else, () => next(depth + 1)),
      };
    };
    const { type, ...root } = next(0) as KvTransaction;
    if (type !== "transaction") {
      throw new ProtocolError(`Expected a transaction, but found "${type}"`);
    }
    steps.end();
    conditions.end();
    return root;
  },
  (root) => {
    const conditions: KvCompare[] = [];
    const steps: (Exclude<KvOperation, KvTransaction> | FlatTransaction)[] = [];
    const add = (step: KvOperation): void => {
      if (step.type !== "transaction") {
        steps.push(step);
        return;
      }
      steps.push({
        type: "transaction",
        compares: step.compares.length,
        then: step.then.length,
        else: step.else.length,
      });
      conditions.push(...step.compares);
      for (const inner of [...step.then, ...step.else]) add(inner);
    };
    add({ ...root, type: "transaction" });
    return { compares: conditions, operations: steps };
  },
);

export function hasWrites({ then, else: otherwise }: KvTransaction): boolean {
  return [...then, ...otherwise].some((step) =>
    step.type === "transaction" ? hasWrites(step) : step.type !== "range"
  );
}

/** A transaction's result in the flat list. `steps` is the number of its direct step results. */
interface BranchResult {
  readonly type: "transaction";
  readonly succeeded: boolean;
  readonly steps: number;
}

type WithoutRevision<Result> = Omit<Result, "revision">;
type FlatResult =
  | WithoutRevision<KvRangeResult>
  | WithoutRevision<KvPutOperationResult>
  | WithoutRevision<KvDeleteOperationResult>
  | BranchResult;

/** Omits the revision, which all steps share with the transaction. */
const OPERATION_RESULT = unionCodec<FlatResult>(kvOperationResultLayout, {
  range: group({
    entries: list(ENTRY),
    count: integer,
    more: bool,
  }),
  put: group({ created: bool, previous: nullable(ENTRY) }),
  delete: group({ count: integer, previous: list(ENTRY) }),
  transaction: group({
    succeeded: bool,
    steps: uint32,
  }),
});

export const transactionResult: FieldEncoding<Omit<KvTransactionResult, "type">> = converted(
  group({ revision: integer, found: named("transaction", list(OPERATION_RESULT)) }),
  ({ revision, found }): Omit<KvTransactionResult, "type"> => {
    const steps = new ListCursor(found);
    const next = (depth: number): KvOperationResult => {
      const step = steps.next(depth);
      if (step.type !== "transaction") return { ...step, revision };
      const { type, succeeded } = step;
      const results = steps.take(step.steps, () => next(depth + 1));
      return { type, revision, succeeded, results };
    };
    const { type, ...root } = next(0) as KvTransactionResult;
    if (type !== "transaction") {
      throw new ProtocolError(`Expected a transaction result, but found "${type}"`);
    }
    steps.end();
    return root;
  },
  (root) => {
    const steps: FlatResult[] = [];
    const add = (step: KvOperationResult): void => {
      if (step.type !== "transaction") {
        steps.push(step);
        return;
      }
      const { type, succeeded, results } = step;
      steps.push({ type, succeeded, steps: results.length });
      for (const inner of results) add(inner);
    };
    add({ ...root, type: "transaction" });
    return { revision: root.revision, found: steps };
  },
);

/** A cursor over a flat list, used to rebuild the tree of nested transactions. */
class ListCursor<Value> {
  readonly #values: readonly Value[];
  #takenCount = 0;

  constructor(values: readonly Value[]) {
    this.#values = values;
  }

  next(depth: number): Value {
    const value = this.#values[this.#takenCount];
    if (value === undefined) {
      throw new ProtocolError(
        `The transaction refers to more than the ${this.#takenCount} steps that it contains`,
      );
    }
    if (depth > TRANSACTION_STEPS_MAX) {
      throw new ProtocolError(`Transactions are nested too deeply: ${depth} levels`);
    }
    this.#takenCount += 1;
    return value;
  }

  take<Taken>(count: number, next: () => Taken): Taken[] {
    const taken: Taken[] = [];
    while (taken.length < count) taken.push(next());
    return taken;
  }

  end(): void {
    if (this.#takenCount === this.#values.length) return;
    throw new ProtocolError(
      `The transaction contains ${this.#values.length} steps: expected ${this.#takenCount}`,
    );
  }
}
