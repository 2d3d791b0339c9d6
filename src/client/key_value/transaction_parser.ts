/**
 * Parses a transaction in JSON. It rejects unknown, misplaced and duplicate fields, because a write
 * must not run without a limit or a condition that its author gave.
 *
 * @module
 */
import type * as z from "zod/mini";
import { describeJsonFault } from "../../base/text/json_fault.ts";
import { findDuplicateKeys } from "../../base/text/json_source.ts";
import { TRANSACTION_PARTS_MAX } from "../../base/limits.ts";
import { fromBase64 } from "../../base/text/base64.ts";
import { hasLostBytes, unescapeBytes } from "../../base/text/escaped_text.ts";
import { nearestMatch } from "../../base/text/nearest_match.ts";
import { UsageError } from "../../base/usage_error.ts";
import { CONDITION_FIX, type Transaction } from "./transaction.ts";
import { compare, operations, order, transaction } from "./transaction_schema.ts";

type JsonObject = Record<string, unknown>;

interface ParseOptions {
  readonly hasRawBytes?: boolean;
}

const LONE_SURROGATE = /\p{Surrogate}/u;

const OPERATIONS = Object.keys(operations);
const BYTES_FIELDS = ["key", "prefix", "value", ...OPERATIONS];

/** These limits bound the time and the stack depth of the validation. */
const VALUES_MAX = 16 * TRANSACTION_PARTS_MAX;
const DEPTH_MAX = 300;

/** Longer field names are cut in messages. */
const NAME_CHARS_MAX = 64;

/** The HTTP API reports this error as `too_large`. */
export class TransactionSizeError extends UsageError {}

/**
 * Parses a transaction that is written as JSON, and checks its structure. `encodeTransaction`
 * checks the remaining rules, which also apply to the library.
 *
 * @param options With `hasRawBytes`, the surrogates U+DC80 to U+DCFF represent single bytes, as in
 * the rest of the CLI's input (see escaped_text.ts). Otherwise all text must be valid Unicode.
 * @throws {UsageError} If the text is not a valid transaction.
 */
export function parseTransactionJson(text: string, options: ParseOptions = {}): Transaction {
  // Windows editors and PowerShell write a byte order mark.
  const document = parseJson(text.replace(/^\ufeff/, ""));
  const { data, error } = transaction.safeParse(document, { reportInput: true });
  if (error !== undefined) throw schemaIssuesToError(error.issues, []);
  return decodeTransactionPart(data, "", options);
}

function parseJson(text: string): unknown {
  checkJsonComplexity(text);
  let document: unknown;
  try {
    document = JSON.parse(text);
  } catch (cause) {
    throw new UsageError(`Cannot read the transaction as JSON: ${describeJsonFault(text, cause)}`, {
      fix: ['write a transaction such as {"then":[{"put":"a","value":"1"}]}'],
      cause,
    });
  }
  const [duplicate] = findDuplicateKeys(text);
  if (duplicate === undefined) return document;
  const name = duplicate.key.slice(0, NAME_CHARS_MAX);
  throw new UsageError(`Duplicate field "${name}" in line ${duplicate.line}`, {
    fix: ["use each field once in an object; put several comparisons or steps in one array"],
  });
}

/** Runs before `JSON.parse`, which would block a node for seconds on millions of values. */
function checkJsonComplexity(text: string): void {
  let [count, depth, isInString] = [0, 0, false];
  for (let at = 0; at < text.length; at += 1) {
    const character = text[at];
    if (character === '"') isInString = !isInString;
    else if (isInString) at += character === "\\" ? 1 : 0;
    else if (character === "," || character === ":") count += 1;
    else if (character === "[" || character === "{") depth += 1;
    else if (character === "]" || character === "}") depth -= 1;
    if (count <= 2 * VALUES_MAX && depth <= DEPTH_MAX) continue;
    throw new TransactionSizeError("The transaction has too many parts, or is nested too deeply", {
      fix: [`send at most ${TRANSACTION_PARTS_MAX} comparisons and steps`],
    });
  }
}

/** Explains one issue. For a step, only the alternative of its operation is relevant. */
function schemaIssuesToError(
  issues: readonly z.core.$ZodIssue[],
  parent: readonly PropertyKey[],
): UsageError {
  // A misspelled field is reported before the required field that is therefore missing.
  const issue = issues.find(({ code }) => code === "unrecognized_keys") ?? issues[0]!;
  const path = [...parent, ...issue.path];
  const { input } = issue;
  if (issue.code === "invalid_union" && typeof input === "object" && input !== null) {
    const index = OPERATIONS.findIndex((name) => name in input);
    // Without an operation, the index -1 selects the last alternative: a nested transaction.
    return schemaIssuesToError(issue.errors.at(index)!, path);
  }
  if (issue.code === "unrecognized_keys") return unknownFieldError(issue, path.join("."));
  const what = path.length === 0 ? "transaction" : `field "${path.join(".")}"`;
  return new UsageError(`Invalid ${what}: expected ${issue.message}`);
}

function unknownFieldError(
  { keys, input }: z.core.$ZodIssueUnrecognizedKeys,
  path: string,
): UsageError {
  const name = keys[0]!.slice(0, NAME_CHARS_MAX);
  const known = allowedFieldsAt(path, input!);
  const near = OPERATIONS.includes(name) ? undefined : nearestMatch(name, known);
  const isWrite = known.includes("returnPrevious");
  return new UsageError(`Unknown field "${name}"${path && ` in ${path}`}`, {
    fix: [
      near === undefined ? `expected one of: ${known.join(", ")}` : `did you mean "${near}"?`,
      ...isWrite && Object.hasOwn(compare.shape, name) ? [CONDITION_FIX] : [],
    ],
  });
}

/** Returns the fields that the object `part` at `path` may have. */
function allowedFieldsAt(path: string, part: JsonObject): string[] {
  if (path === "") return Object.keys(transaction.shape);
  if (path.endsWith("order")) return Object.keys(order.shape);
  if (/compare\.\d+$/.test(path)) return Object.keys(compare.shape);
  const operation = OPERATIONS.find((name) => name in part);
  if (operation !== undefined) return Object.keys(operations[operation]!.shape);
  return [...OPERATIONS, ...Object.keys(transaction.shape)];
}

/** Decodes a transaction, a step or a comparison that matches its schema. */
function decodeTransactionPart(
  { keyEncoding, encoding, ...part }: JsonObject,
  path: string,
  options: ParseOptions,
): JsonObject {
  for (const name of ["compare", "then", "else"]) {
    if (!(name in part)) continue;
    const parts = part[name] as JsonObject[];
    part[name] = parts.map((one, at) =>
      decodeTransactionPart(one, `${path}${name}.${at}.`, options)
    );
  }
  // Ignoring the marker would make the step or comparison address a different key.
  if (encoding !== undefined && keyEncoding === undefined && !("value" in part)) {
    throw new UsageError(`Cannot use "encoding" in ${path.slice(0, -1)}: it has no value`, {
      fix: ['if the key is base64, use "keyEncoding"'],
    });
  }
  for (const name of BYTES_FIELDS) {
    if (!(name in part)) continue;
    const isBase64 = (name === "value" ? encoding : keyEncoding) !== undefined;
    part[name] = decodeBytes(part[name] as string, { ...options, name: path + name, isBase64 });
  }
  for (const name in part) if (part[name] === null) delete part[name];
  if (!("put" in part)) return part;
  const { ttlMs, leaseId, ...put } = part;
  if (ttlMs !== undefined && leaseId !== undefined) {
    throw new UsageError(`Cannot use both ttlMs and leaseId in ${path.slice(0, -1)}`);
  }
  if (ttlMs !== undefined) return { ...put, lifetime: { type: "ttl", ttlMs } };
  return leaseId === undefined ? put : { ...put, lifetime: { type: "lease", leaseId } };
}

function decodeBytes(
  text: string,
  { name, isBase64, hasRawBytes }: ParseOptions & {
    readonly name: string;
    readonly isBase64: boolean;
  },
): Uint8Array {
  const isValid = hasRawBytes ? !hasLostBytes(text) : !LONE_SURROGATE.test(text);
  if (!isBase64 && isValid) return unescapeBytes(text);
  // Some tools wrap base64 into lines.
  const bytes = isBase64 ? fromBase64(text.replace(/\s+/g, "")) : 0;
  if (typeof bytes !== "number") return bytes;
  throw new UsageError(`Invalid field "${name}": expected ${isBase64 ? "base64" : "Unicode text"}`);
}
