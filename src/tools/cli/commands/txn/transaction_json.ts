/**
 * Parses and formats transactions as JSON. The format mirrors the objects that
 * `KeyValueClient.transaction` accepts. `raft txn` reads this format, and `raft log` prints it.
 *
 * A key or value that is not UTF-8 is written as base64, and marked with `keyEncoding` or
 * `encoding`. The lifetime of a key is set with `ttlMs` or `leaseId`.
 *
 * @module
 */
import type {
  Compare,
  Transaction,
  TransactionStep,
} from "../../../../client/key_value/transaction.ts";
import { nearestMatch } from "../../../../core/config/nearest_match.ts";
import { UsageError } from "../../../../core/config/usage_error.ts";
import { toText } from "../../../../base/runtime/escaped_text.ts";
import { prefixRange } from "../../../../core/state_machine/key_value/key_range.ts";
import type {
  KvCompare,
  KvKeys,
  KvOperation,
  KvPutOperation,
  KvRange,
  KvTransaction,
} from "../../../../core/wire/messages/kv_messages.ts";
import { toBase64 } from "../../../../base/runtime/base64.ts";
import { fromBase64, keyFieldsAs, toBytes } from "../../bytes_text.ts";
import { describeJsonFault } from "../../../../base/json_fault.ts";
import { isJsonObject, type Json, type JsonObject } from "../../format/json.ts";
import { lifetimeFields } from "../../key_value_requests.ts";

const KEY_FIELDS = ["key", "prefix", "put", "get", "list", "delete", "deletePrefix"];

const COMPARE_FIELDS = [
  ...["key", "prefix", "keyEncoding", "is", "exists", "value", "encoding"],
  ...["revision", "createRevision", "version", "leaseId"],
];
const STEP_FIELDS = [
  ...["put", "get", "list", "delete", "deletePrefix", "keyEncoding", "value", "encoding"],
  ...["ttlMs", "leaseId", "keepValue", "keepLifetime", "returnPrevious"],
  ...["revision", "limit", "withValues", "order", "createRevisionMax"],
  ...["compare", "then", "else"],
];

export function parseTransactionJson(text: string): Transaction {
  let document: Json;
  try {
    document = JSON.parse(text);
  } catch (error) {
    const reason = describeJsonFault(text, error);
    throw new UsageError(`Cannot read the transaction as JSON: ${reason}`, { cause: error });
  }
  return readTransaction(document);
}

function readTransaction(document: Json): Transaction {
  const { compare, then, else: otherwise } = fieldsOf(document, ["compare", "then", "else"]);
  return {
    compare: listOf(compare, "compare").map((one) => readBytes(one, COMPARE_FIELDS) as Compare),
    then: listOf(then, "then").map(readStep),
    else: listOf(otherwise, "else").map(readStep),
  };
}

function readStep(document: Json): TransactionStep {
  const { ttlMs, leaseId, ...step } = readBytes(document, STEP_FIELDS);
  if ("compare" in step || "then" in step || "else" in step) {
    return readTransaction(document);
  }
  if (ttlMs !== undefined && leaseId !== undefined) {
    throw new UsageError("Cannot use both ttlMs and leaseId in a step");
  }
  // The client validates the remaining fields.
  const lifetime = lifetimeFields(ttlMs as number | undefined, leaseId as number | undefined);
  return { ...step, ...lifetime } as unknown as TransactionStep;
}

function listOf(value: Json | undefined, name: string): readonly Json[] {
  if (value === undefined) return [];
  if (Array.isArray(value)) return value;
  throw new UsageError(`Invalid "${name}": expected a list`);
}

/** Rejects unknown fields, because ignoring a misspelled field could change the transaction. */
function fieldsOf(document: Json, known: readonly string[]): JsonObject {
  if (!isJsonObject(document)) {
    throw new UsageError(`Cannot use ${JSON.stringify(document)} here: expected an object`);
  }
  for (const name of Object.keys(document)) {
    if (known.includes(name)) continue;
    const near = nearestMatch(name, known);
    throw new UsageError(`Unknown field "${name}"`, {
      fix: [
        near === undefined ? `expected one of: ${known.join(", ")}` : `did you mean "${near}"?`,
      ],
    });
  }
  return document;
}

/** Validates an object, and decodes its keys and values to bytes. */
function readBytes(document: Json, known: readonly string[]): Record<string, unknown> {
  const { keyEncoding, encoding, ...fields } = fieldsOf(document, known);
  const read: Record<string, unknown> = { ...fields };
  for (const name of [...KEY_FIELDS, "value"]) {
    const text = fields[name];
    if (text === undefined) continue;
    const how = name === "value" ? encoding : keyEncoding;
    if (typeof text !== "string" || (how !== undefined && how !== "base64")) {
      throw new UsageError(
        `Invalid "${name}": expected a string, with its encoding field absent or "base64"`,
      );
    }
    read[name] = how === undefined ? toBytes(text) : fromBase64(text);
  }
  return read;
}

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
  const isPrefix = toBase64(prefixRange(key).end) === toBase64(end);
  if (isPrefix) return keyFieldsAs(prefix, key);
  return { ...keyFieldsAs(one, key), end: toText(end) ?? toBase64(end) };
}
