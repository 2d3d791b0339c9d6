/**
 * Field tables for range reads, transactions and their results.
 *
 * Transactions can be nested, but the wire format is a flat list of steps in pre-order. Each
 * transaction precedes its own steps and records how many it has. This bounds the nesting depth of
 * an untrusted message, and allows each kind of step to get new fields.
 *
 * @module
 */
import { ProtocolError } from "../../../base/errors.ts";
import { TRANSACTION_STEPS_MAX } from "../../../base/limits.ts";
import type { Bytes, Index } from "../../../base/types.ts";
import {
  kvCompareLayout,
  kvEntryLayout,
  kvOperationBranchesLayout,
  kvOperationDeleteLayout,
  kvOperationLayout,
  kvOperationPutLayout,
  kvOperationResultLayout,
  kvRangeLayout,
} from "../format/generated/layouts.ts";
import { Operation_Which, OperationResult_Which } from "../format/generated/tags.ts";
import {
  bool,
  choice,
  type Codec,
  data,
  type Field,
  group,
  integer,
  list,
  member,
  memberOf,
  nullable,
  structOf,
  uint32,
  unionOf,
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
export const bytes = (slot: number): Field<Bytes> => data(slot) as Field<Bytes>;

export const keysAt = (slot: number): Field<KvKeys> => ({
  read: (struct) => ({ key: struct.data(slot), end: struct.data(slot + 1) }),
  write: (struct, { key, end }) => {
    struct.data(slot, key);
    if (end.length > 0) struct.data(slot + 1, end);
  },
});

export const ENTRY: Codec<KvEntry> = structOf<KvEntry>(kvEntryLayout, {
  revision: integer(0),
  createRevision: integer(8),
  version: integer(16),
  leaseId: integer(24),
  key: bytes(0),
  value: bytes(1),
});

const order: Field<KvOrder> = {
  read: (struct) => ({ by: orderBy.read(struct), descending: struct.bool(112) }),
  write: (struct, { by, descending }) => {
    orderBy.write(struct, by);
    struct.bool(112, descending);
  },
};
const orderBy = choice(12, ["key", "version", "createRevision", "revision", "value"]);

export const RANGE: Codec<Omit<KvRange, "type">> = structOf(kvRangeLayout, {
  keys: keysAt(0),
  revision: integer(0),
  limit: uint32(8),
  order,
  withValues: bool(113),
  countOnly: bool(114),
  withCount: bool(115),
  revisionMin: integer(16),
  revisionMax: integer(24),
  createRevisionMin: integer(32),
  createRevisionMax: integer(40),
});

const target = choice(0, ["version", "createRevision", "revision", "value", "lease"]);
const relation = choice(2, ["=", ">", "<", "!="]);

const COMPARE: Codec<KvCompare> = {
  size: kvCompareLayout,
  read: (struct) => {
    const what = target.read(struct);
    const operand: KvCompareOperand = what === "value"
      ? { target: what, operand: struct.data(0) }
      : { target: what, operand: struct.integer(8) };
    return { keys: keysAt(1).read(struct), relation: relation.read(struct), ...operand };
  },
  write: (struct, compare) => {
    target.write(struct, compare.target);
    relation.write(struct, compare.relation);
    if (compare.target === "value") struct.data(0, compare.operand);
    else struct.integer(8, compare.operand);
    keysAt(1).write(struct, compare.keys);
  },
};

/** The TTL of a put at offset `byte`, followed by its lease id. Undefined if both are 0. */
export const lifetimeAt = (byte: number): Field<KvLifetime | undefined> => ({
  read: (struct) => {
    const ttlMs = struct.integer(byte);
    const leaseId = struct.integer(byte + 8);
    if (ttlMs !== 0 && leaseId !== 0) {
      throw new ProtocolError(
        `A put cannot have both a TTL (${ttlMs} ms) and a lease (${leaseId})`,
      );
    }
    if (leaseId !== 0) return { type: "lease", leaseId };
    return ttlMs === 0 ? undefined : { type: "ttl", ttlMs };
  },
  write: (struct, value) => {
    if (value?.type === "ttl") struct.integer(byte, value.ttlMs);
    if (value?.type === "lease") struct.integer(byte + 8, value.leaseId);
  },
});

/** A transaction in the flat list, with the number of comparisons and steps that belong to it. */
interface Branches {
  readonly type: "transaction";
  readonly compares: number;
  readonly then: number;
  readonly else: number;
}

const OPERATION = unionOf<Exclude<KvOperation, KvTransaction> | Branches>(kvOperationLayout, {
  tagByte: 0,
  members: {
    range: memberOf(Operation_Which.RANGE, RANGE),
    put: member<Omit<KvPutOperation, "type">>(Operation_Which.PUT, kvOperationPutLayout, {
      key: data(0),
      value: data(1),
      returnPrevious: bool(128),
      keepValue: bool(129),
      keepLease: bool(130),
      lifetime: lifetimeAt(0),
    }),
    delete: member<Omit<KvDeleteOperation, "type">>(
      Operation_Which.DELETE,
      kvOperationDeleteLayout,
      { keys: keysAt(0), returnPrevious: bool(0) },
    ),
    transaction: member(Operation_Which.TRANSACTION, kvOperationBranchesLayout, {
      compares: uint32(0),
      then: uint32(4),
      else: uint32(8),
    }),
  },
});

const compares = list(0, COMPARE);
const operations = list(1, OPERATION);

export const transaction: Field<Omit<KvTransaction, "type">> = {
  read: (struct) => {
    const steps = new ListCursor(operations.read(struct));
    const conditions = new ListCursor(compares.read(struct));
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
  write: (struct, root) => {
    const conditions: KvCompare[] = [];
    const steps: (Exclude<KvOperation, KvTransaction> | Branches)[] = [];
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
    compares.write(struct, conditions);
    operations.write(struct, steps);
  },
};

export function isWriting({ then, else: otherwise }: KvTransaction): boolean {
  return [...then, ...otherwise].some((step) =>
    step.type === "transaction" ? isWriting(step) : step.type !== "range"
  );
}

/** A transaction's result in the flat list. `steps` is the number of its direct step results. */
interface BranchResult {
  readonly type: "transaction";
  readonly succeeded: boolean;
  readonly steps: number;
}

type RevisionLess<Result> = Omit<Result, "revision">;
type FlatResult =
  | RevisionLess<KvRangeResult>
  | RevisionLess<KvPutOperationResult>
  | RevisionLess<KvDeleteOperationResult>
  | BranchResult;

/** Omits the revision, which all steps share with the transaction. */
const OPERATION_RESULT = unionOf<FlatResult>(kvOperationResultLayout, {
  tagByte: 10,
  members: {
    range: group(OperationResult_Which.RANGE, {
      entries: list(0, ENTRY),
      count: integer(0),
      more: bool(64),
    }),
    put: group(OperationResult_Which.PUT, { created: bool(64), previous: nullable(0, ENTRY) }),
    delete: group(OperationResult_Which.DELETE, { count: integer(0), previous: list(0, ENTRY) }),
    transaction: group(OperationResult_Which.TRANSACTION, {
      succeeded: bool(64),
      steps: uint32(0),
    }),
  },
});

const revisionOf = integer(0);
const found = list(0, OPERATION_RESULT);

export const transactionResult: Field<Omit<KvTransactionResult, "type">> = {
  read: (struct) => {
    const revision: Index = revisionOf.read(struct);
    const steps = new ListCursor(found.read(struct));
    const next = (depth: number): KvOperationResult => {
      const step = steps.next(depth);
      if (step.type !== "transaction") return { ...step, revision };
      const { type, succeeded } = step;
      const results = steps.take(step.steps, () => next(depth + 1));
      return { type, revision, succeeded, results };
    };
    const { type, ...root } = next(0) as KvTransactionResult;
    if (type !== "transaction") {
      throw new ProtocolError(`Expected a transaction, but found "${type}"`);
    }
    steps.end();
    return root;
  },
  write: (struct, root) => {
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
    revisionOf.write(struct, root.revision);
    found.write(struct, steps);
  },
};

/** A cursor over a flat list, used to rebuild the tree of nested transactions. */
class ListCursor<Value> {
  readonly #values: readonly Value[];
  #taken = 0;

  constructor(values: readonly Value[]) {
    this.#values = values;
  }

  next(depth: number): Value {
    const value = this.#values[this.#taken];
    if (value === undefined) {
      throw new ProtocolError(
        `The transaction refers to more than the ${this.#taken} steps that it contains`,
      );
    }
    if (depth > TRANSACTION_STEPS_MAX) {
      throw new ProtocolError(`Transactions are nested too deeply: ${depth} levels`);
    }
    this.#taken += 1;
    return value;
  }

  take<Taken>(count: number, next: () => Taken): Taken[] {
    const taken: Taken[] = [];
    while (taken.length < count) taken.push(next());
    return taken;
  }

  end(): void {
    if (this.#taken === this.#values.length) return;
    throw new ProtocolError(
      `The transaction contains ${this.#values.length} steps: expected ${this.#taken}`,
    );
  }
}
