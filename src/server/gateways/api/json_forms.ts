/**
 * Converts transactions and entries between JSON and the store's types. The JSON is the same as
 * that of `raft txn`: a key or value that is not UTF-8 is base64, and is marked with `keyEncoding`
 * or `encoding`.
 *
 * @module
 */
import { TRANSACTION_PARTS_MAX } from "../../../base/limits.ts";
import { fromBase64, toBase64 } from "../../../base/runtime/base64.ts";
import { toText } from "../../../base/runtime/escaped_text.ts";
import type {
  DeleteStepResult,
  ListStepResult,
  PutStepResult,
  Transaction,
  TransactionResult,
  TransactionStep,
} from "../../../client/key_value/transaction.ts";
import type { KvItem } from "../../../core/wire/messages/kv_messages.ts";
import { invalidRequest, Problem } from "./problems.ts";
import { transaction } from "./schemas.ts";
import { validate } from "./validation.ts";

type JsonObject = Record<string, unknown>;

const KEY_FIELDS = ["key", "prefix", "put", "get", "list", "delete", "deletePrefix"];

/** These limits bound the time and the stack depth of the validation. */
const VALUES_MAX = 16 * TRANSACTION_PARTS_MAX;
const DEPTH_MAX = 300;

export function entryJson(entry: KvItem, withValue: boolean = true): JsonObject {
  const { revision, createRevision, version } = entry;
  const key = toText(entry.key);
  const value = withValue ? toText(entry.value) : undefined;
  return {
    ...key === null ? { key: toBase64(entry.key), keyEncoding: "base64" } : { key },
    ...value === null ? { value: toBase64(entry.value), encoding: "base64" } : { value },
    revision,
    createRevision,
    version,
  };
}

export function parseTransaction(body: Uint8Array): Transaction {
  const text = toText(body);
  if (text === null) throw invalidRequest("The body is not UTF-8");
  checkSize(text);
  let document: unknown;
  try {
    document = JSON.parse(text);
  } catch (error) {
    throw invalidRequest(
      `The body is not JSON: ${(error as Error).message}`,
      'send a transaction such as {"then":[{"put":"a","value":"1"}]}',
    );
  }
  return decodePart(validate(transaction, document, "field") as JsonObject);
}

/** Runs before `JSON.parse`, which would block the node for seconds on millions of values. */
function checkSize(text: string): void {
  let [count, depth, isInString] = [0, 0, false];
  for (let at = 0; at < text.length; at += 1) {
    const character = text[at];
    if (character === '"') isInString = !isInString;
    else if (isInString) at += character === "\\" ? 1 : 0;
    else if (character === "," || character === ":") count += 1;
    else if (character === "[" || character === "{") depth += 1;
    else if (character === "]" || character === "}") depth -= 1;
    if (count <= 2 * VALUES_MAX && depth <= DEPTH_MAX) continue;
    throw new Problem("too_large", "The transaction has too many parts, or is nested too deeply", {
      fix: [`send at most ${TRANSACTION_PARTS_MAX} comparisons and steps`],
    });
  }
}

/** Decodes a transaction, a step or a comparison that matches its schema. */
function decodePart({ keyEncoding, encoding, ...part }: JsonObject): JsonObject {
  for (const name of ["compare", "then", "else"]) {
    if (name in part) part[name] = (part[name] as JsonObject[]).map(decodePart);
  }
  for (const name of [...KEY_FIELDS, "value"]) {
    if (!(name in part)) continue;
    const isBase64 = (name === "value" ? encoding : keyEncoding) !== undefined;
    part[name] = decodeBytes(part[name] as string, { name, isBase64 });
  }
  if (!("put" in part)) return part;
  const { ttlMs, leaseId, ...put } = part;
  if (ttlMs !== undefined && leaseId !== undefined) {
    throw invalidRequest("Cannot use both ttlMs and leaseId in a step");
  }
  if (ttlMs !== undefined) return { ...put, lifetime: { type: "ttl", ttlMs } };
  return leaseId === undefined ? put : { ...put, lifetime: { type: "lease", leaseId } };
}

function decodeBytes(
  text: string,
  { name, isBase64 }: { readonly name: string; readonly isBase64: boolean },
): Uint8Array {
  if (!isBase64 && text.isWellFormed()) return new TextEncoder().encode(text);
  const bytes = isBase64 ? fromBase64(text) : 0;
  if (typeof bytes !== "number") return bytes;
  throw invalidRequest(`Invalid field "${name}": expected ${isBase64 ? "base64" : "Unicode text"}`);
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
