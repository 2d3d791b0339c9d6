/**
 * Converts transactions and entries between JSON and the store's types. The JSON is the same as
 * that of `raft txn`: a key or value that is not UTF-8 is base64, and is marked with `keyEncoding`
 * or `encoding`.
 *
 * @module
 */
import { toText } from "../../../base/text/escaped_text.ts";
import type {
  DeleteStepResult,
  ListStepResult,
  PutStepResult,
  Transaction,
  TransactionResult,
  TransactionStep,
} from "../../../client/key_value/transaction.ts";
import {
  parseTransactionJson,
  TransactionSizeError,
} from "../../../client/key_value/transaction_parser.ts";
import { UsageError } from "../../../base/usage_error.ts";
import type { KvItem } from "../../../wire/key_value/kv_messages.ts";
import { invalidRequest, Problem } from "./problems.ts";

type JsonObject = Record<string, unknown>;

export function entryJson(entry: KvItem, withValue: boolean = true): JsonObject {
  const { revision, createRevision, version } = entry;
  const key = toText(entry.key);
  const value = withValue ? toText(entry.value) : undefined;
  return {
    ...key === null ? { key: entry.key.toBase64(), keyEncoding: "base64" } : { key },
    ...value === null ? { value: entry.value.toBase64(), encoding: "base64" } : { value },
    revision,
    createRevision,
    version,
  };
}

export function parseTransaction(body: Uint8Array): Transaction {
  const text = toText(body);
  if (text === null) {
    throw invalidRequest("The body is not UTF-8", "send UTF-8, and use base64 for binary data");
  }
  try {
    return parseTransactionJson(text);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    const code = error instanceof TransactionSizeError ? "too_large" : "invalid_request";
    throw new Problem(code, error.message, { fix: [...error.fix] });
  }
}

export function transactionJson(sent: Transaction, result: TransactionResult): JsonObject {
  const { succeeded } = result;
  const steps = (succeeded ? sent.then : sent.else) ?? [];
  return { succeeded, results: result.results.map((one, at) => stepJson(steps[at]!, one)) };
}

/** The kind of `step` determines the type of `result`. */
function stepJson(step: TransactionStep, result: unknown): JsonObject | null {
  if ("put" in step) {
    const { created, previous } = result as PutStepResult;
    if (previous === null) return { created };
    return { created, previous: entryJson({ ...previous, key: step.put as KvItem["key"] }) };
  }
  if ("get" in step) return result === null ? null : entryJson(result as KvItem);
  if ("list" in step) {
    const { items, more } = result as ListStepResult;
    return { items: items.map((item) => entryJson(item, step.withValues)), more };
  }
  if ("delete" in step || "deletePrefix" in step) {
    const { count: deleted, previous } = result as DeleteStepResult;
    if (!step.returnPrevious) return { deleted };
    return { deleted, previous: previous.map((item) => entryJson(item)) };
  }
  return transactionJson(step, result as TransactionResult);
}
