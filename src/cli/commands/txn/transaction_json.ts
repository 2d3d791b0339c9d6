/**
 * Formats a transaction for `raft log`, in the JSON format that `raft txn` reads.
 *
 * @module
 */
import { toText } from "../../../base/text/escaped_text.ts";
import { prefixRange } from "../../../client/key_value/key_range.ts";
import type {
  KvCompare,
  KvKeys,
  KvOperation,
  KvPutOperation,
  KvRange,
  KvTransaction,
} from "../../../wire/key_value/kv_messages.ts";
import { keyFieldsAs } from "../../bytes_text.ts";
import type { JsonObject } from "../../format/json.ts";

/** May truncate a long value. */
type ShowValue = (value: Uint8Array) => JsonObject;

export function transactionFields(transaction: KvTransaction, showValue: ShowValue): JsonObject {
  const { compares, then, else: otherwise } = transaction;
  const steps = (list: readonly KvOperation[]) => list.map((step) => stepFields(step, showValue));
  return {
    ...(compares.length === 0
      ? {}
      : { compare: compares.map((compare) => compareFields(compare, showValue)) }),
    then: steps(then),
    ...(otherwise.length === 0 ? {} : { else: steps(otherwise) }),
  };
}

function compareFields(compare: KvCompare, showValue: ShowValue): JsonObject {
  const { keys, relation, target } = compare;
  const is = relation === "=" ? {} : { is: relation };
  const names = keysFields(keys, { one: "key", prefix: "prefix" });
  if (target === "value") return { ...names, ...is, ...showValue(compare.operand) };
  return { ...names, ...is, [target === "lease" ? "leaseId" : target]: compare.operand };
}

function stepFields(step: KvOperation, showValue: ShowValue): JsonObject {
  switch (step.type) {
    case "put":
      return putFields(step, showValue);
    case "range":
      return rangeFields(step);
    case "delete": {
      const names = keysFields(step.keys, { one: "delete", prefix: "deletePrefix" });
      return { ...names, ...(step.returnPrevious ? { returnPrevious: true } : {}) };
    }
    case "transaction":
      return transactionFields(step, showValue);
  }
}

function putFields(put: KvPutOperation, showValue: ShowValue): JsonObject {
  const { key, value, lifetime, keepValue, keepLease, returnPrevious } = put;
  return {
    ...keyFieldsAs("put", key),
    ...(keepValue ? { keepValue } : showValue(value)),
    ...(lifetime?.type === "ttl" ? { ttlMs: lifetime.ttlMs } : {}),
    ...(lifetime?.type === "lease" ? { leaseId: lifetime.leaseId } : {}),
    ...(keepLease ? { keepLifetime: true } : {}),
    ...(returnPrevious ? { returnPrevious } : {}),
  };
}

function rangeFields({ keys, revision, limit, withValues }: KvRange): JsonObject {
  return {
    ...keysFields(keys, { one: "get", prefix: "list" }),
    ...(revision === 0 ? {} : { revision }),
    ...(limit === 0 ? {} : { limit }),
    ...(withValues ? {} : { withValues }),
  };
}

function keysFields(
  { key, end }: KvKeys,
  { one, prefix }: { readonly one: string; readonly prefix: string },
): JsonObject {
  if (end.length === 0) return keyFieldsAs(one, key);
  const isPrefix = prefixRange(key).end.toBase64() === end.toBase64();
  if (isPrefix) return keyFieldsAs(prefix, key);
  return { ...keyFieldsAs(one, key), end: toText(end) ?? end.toBase64() };
}
