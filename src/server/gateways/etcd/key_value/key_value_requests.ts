/**
 * Converts requests of etcd's KV service into commands and queries of the key-value store, and
 * converts the results into etcd responses.
 *
 * @module
 */
import type { LeaseIds } from "../../../../core/state_machine/lease_ids.ts";
import { type Index, INTEGER_MAX } from "../../../../base/types.ts";
import type {
  Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  KeyValue,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseHeader,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from "../../../../wire/etcd/key_value_messages.ts";
import type {
  KvCompare,
  KvCompareOperand,
  KvDeleteOperation,
  KvDeleteOperationResult,
  KvEntry,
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
} from "../../../../wire/key_value/kv_messages.ts";
import type { EncodedItems } from "../../../../wire/protobuf/encoded_items.ts";
import type { Sendable } from "../../../../wire/protobuf/message_type.ts";
import { unreachable } from "../../../../base/assert.ts";

/** Maps the etcd lease ids in a request to the lease ids of the key-value store. */
export type NamedLeases = ReadonlyMap<bigint, Index>;

const RELATIONS = { EQUAL: "=", GREATER: ">", LESS: "<", NOT_EQUAL: "!=" } as const;
const ORDERS = {
  KEY: "key",
  VERSION: "version",
  CREATE: "createRevision",
  MOD: "revision",
  VALUE: "value",
} as const satisfies Record<RangeRequest["sortTarget"], KvOrder["by"]>;

const ONE_KEY = new Uint8Array(0);
const WITHOUT_END = new Uint8Array(1);

/**
 * Converts etcd's range request to a query of the store. The query always counts all matching keys,
 * because etcd reports the total regardless of the limit.
 */
export function toKvRange(request: RangeRequest): KvRange {
  const { key, rangeEnd, sortOrder, sortTarget, maxModRevision, maxCreateRevision } = request;
  // A negative maximum revision matches no key, and neither does a minimum of `INTEGER_MAX`.
  const isNoneWanted = maxModRevision < 0 || maxCreateRevision < 0;
  return {
    type: "range",
    keys: { key, end: normalizeRangeEnd(rangeEnd) },
    revision: Math.max(0, request.revision),
    limit: Math.max(0, request.limit),
    withValues: !request.keysOnly,
    withCount: true,
    countOnly: request.countOnly,
    order: { by: ORDERS[sortTarget], descending: sortOrder === "DESCEND" },
    revisionMin: isNoneWanted ? INTEGER_MAX : Math.max(0, request.minModRevision),
    revisionMax: Math.max(0, maxModRevision),
    createRevisionMin: Math.max(0, request.minCreateRevision),
    createRevisionMax: Math.max(0, maxCreateRevision),
  };
}

/**
 * An absent `rangeEnd` means a single key. An empty one means all keys from the start key on, as
 * Node.js client libraries expect.
 */
function normalizeRangeEnd(rangeEnd: Uint8Array | undefined): Uint8Array {
  if (rangeEnd === undefined) return ONE_KEY;
  return rangeEnd.length === 0 ? WITHOUT_END : rangeEnd;
}

export function toKvPut(request: PutRequest, leases: NamedLeases): KvPutOperation {
  const { key, value, lease, prevKv, ignoreValue, ignoreLease } = request;
  const lifetime: KvLifetime | null = lease === 0n
    ? null
    : { type: "lease", leaseId: leases.get(lease)! };
  return {
    type: "put",
    key,
    value,
    returnPrevious: prevKv,
    keepValue: ignoreValue,
    keepLease: ignoreLease,
    ...(lifetime === null ? {} : { lifetime }),
  };
}

export function toKvDelete({ key, rangeEnd, prevKv }: DeleteRangeRequest): KvDeleteOperation {
  return { type: "delete", keys: { key, end: rangeEnd }, returnPrevious: prevKv };
}

export function toKvTransaction(request: TxnRequest, leases: NamedLeases): KvTransaction {
  const stepOf = (step: RequestOp): KvOperation => {
    const { requestRange, requestPut, requestDeleteRange, requestTxn } = step;
    if (requestRange !== undefined) return toKvRange(requestRange);
    if (requestPut !== undefined) return toKvPut(requestPut, leases);
    if (requestDeleteRange !== undefined) return toKvDelete(requestDeleteRange);
    return toKvTransaction(requestTxn!, leases);
  };
  return {
    type: "transaction",
    compares: request.compare.map((compare) => toKvCompare(compare, leases)),
    then: request.success.map(stepOf),
    else: request.failure.map(stepOf),
  };
}

function toKvCompare(compare: Compare, leases: NamedLeases): KvCompare {
  const { key, rangeEnd: end, result } = compare;
  const operand = operandOf(compare, leases);
  if (operand.target === "value" || operand.operand >= 0) {
    return { keys: { key, end }, relation: RELATIONS[result], ...operand };
  }
  // The operand is negative, so every stored value is greater and the result is constant. Get the
  // same result by comparing with `INTEGER_MAX`, which no stored value equals.
  const relation = result === "GREATER" || result === "NOT_EQUAL" ? "!=" : "=";
  return { keys: { key, end }, relation, ...operand, operand: INTEGER_MAX };
}

function operandOf(compare: Compare, leases: NamedLeases): KvCompareOperand {
  const { target, version = 0, createRevision = 0, modRevision = 0, lease = 0n } = compare;
  switch (target) {
    case "VERSION":
      return { target: "version", operand: version };
    case "CREATE":
      return { target: "createRevision", operand: createRevision };
    case "MOD":
      return { target: "revision", operand: modRevision };
    case "VALUE":
      return { target: "value", operand: compare.value ?? new Uint8Array(0) };
    case "LEASE":
      return { target: "lease", operand: lease === 0n ? 0 : leases.get(lease)! };
    default:
      return unreachable(target);
  }
}

export function leaseIdsInTxn({ compare, success, failure }: TxnRequest): bigint[] {
  const steps = [...success, ...failure];
  const named = [
    ...compare.map(({ lease = 0n }) => lease),
    ...steps.flatMap(({ requestPut, requestTxn }) =>
      requestTxn === undefined ? [requestPut?.lease ?? 0n] : leaseIdsInTxn(requestTxn)
    ),
  ];
  return named.filter((id) => id !== 0n);
}

type Header = Partial<ResponseHeader>;

export function etcdKeyValue(entry: KvEntry, leaseIds: LeaseIds): KeyValue {
  const { key, value, revision, createRevision, version, leaseId } = entry;
  const lease = leaseId === 0 ? 0n : leaseIds.theirs(leaseId);
  return { key, value, modRevision: revision, createRevision, version, lease };
}

export interface FoundRange extends KvRangeResult {
  /** All keys of a long range. If this field is set, `entries` is empty. */
  readonly encoded?: EncodedItems<KeyValue>;
}

export function rangeResponse(
  { entries, encoded, more, count }: FoundRange,
  header: Header,
  leaseIds: LeaseIds,
): Sendable<RangeResponse> {
  const kvs = encoded ?? entries.map((entry) => etcdKeyValue(entry, leaseIds));
  return { header, kvs, more, count };
}

export function putResponse(
  { previous }: Pick<KvPutOperationResult, "previous">,
  header: Header,
  leaseIds: LeaseIds,
): Sendable<PutResponse> {
  return { header, prevKv: previous === null ? undefined : etcdKeyValue(previous, leaseIds) };
}

export function deleteResponse(
  { count, previous }: KvDeleteOperationResult,
  header: Header,
  leaseIds: LeaseIds,
): Sendable<DeleteRangeResponse> {
  const prevKvs = previous.map((entry) => etcdKeyValue(entry, leaseIds));
  return { header, deleted: count, prevKvs };
}

/**
 * Converts the result of a transaction to etcd's response. The header of each operation contains
 * only a revision, and that of a nested transaction is empty.
 */
export function transactionResponse(
  { succeeded, results }: KvTransactionResult,
  header: Header,
  leaseIds: LeaseIds,
): Sendable<TxnResponse> {
  const responseOf = (result: KvOperationResult): Sendable<ResponseOp> => {
    const revision = Math.max(1, result.revision);
    switch (result.type) {
      case "range":
        return { responseRange: rangeResponse(result, { revision }, leaseIds) };
      case "put":
        return { responsePut: putResponse(result, { revision }, leaseIds) };
      case "delete":
        return { responseDeleteRange: deleteResponse(result, { revision }, leaseIds) };
      case "transaction":
        return { responseTxn: transactionResponse(result, {}, leaseIds) };
      default:
        return unreachable(result);
    }
  };
  return { header, succeeded, responses: results.map(responseOf) };
}
