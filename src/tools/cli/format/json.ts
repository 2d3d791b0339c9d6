/**
 * JSON documents, and the field of one that `--field` names.
 *
 * @module
 */
import { nearestMatch } from "../../../core/config/nearest_match.ts";
import type { Json, JsonObject } from "../../../base/types.ts";
import { fromBase64 } from "../bytes_text.ts";

export type { Json, JsonObject };

/** Whether a value is an object with fields. */
export function isJsonObject(value: Json | undefined): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** A field that a result does not have. */
export class NoSuchFieldError extends Error {
  override readonly name = "NoSuchFieldError";
  /** What to ask for instead. */
  readonly fix: readonly string[];

  /** Creates the error for the part of the path that does not exist. */
  constructor(path: string, part: string, available: readonly string[]) {
    super(`Cannot print field "${path}": the result has no field "${part}"`);
    const near = nearestMatch(part, available);
    this.fix = [
      ...(near === undefined ? [] : [`did you mean "${near}"?`]),
      available.length === 0
        ? "this value has no fields"
        : `available fields: ${available.join(", ")}`,
    ];
  }
}

/** The names that one step further may go. */
function namesIn(value: Json): string[] {
  if (Array.isArray(value)) return value.map((_, position) => String(position));
  return isJsonObject(value) ? Object.keys(value) : [];
}

/** Fields that are text or base64, each with the one beside it that says which. */
const ENCODINGS: ReadonlyMap<string, string> = new Map([
  ["key", "keyEncoding"],
  ["value", "encoding"],
  ["result", "encoding"],
]);

/**
 * The bytes at a path, where a document holds them as base64 because they are not UTF-8; null
 * where the field says what it is.
 */
export function readFieldBytes(document: JsonObject, path: string): Uint8Array | null {
  const parts = partsOf(path);
  const encoding = ENCODINGS.get(parts.pop() ?? "");
  const owner = readField(document, parts.join("."));
  if (encoding === undefined || !isJsonObject(owner) || owner[encoding] !== "base64") return null;
  const value = readField(document, path);
  if (typeof value !== "string") return null;
  return fromBase64(value);
}

function partsOf(path: string): string[] {
  return path.replaceAll(/\[(\d+)\]/g, ".$1").split(".").filter((part) => part !== "");
}

/**
 * The value at a path such as `leader.id` or `members.0.address` (also `members[0].address`).
 *
 * @param document Where to look.
 * @param path The names from the outside in.
 */
export function readField(document: JsonObject, path: string): Json {
  let value: Json = document;
  for (const part of partsOf(path)) {
    const next: Json | undefined = Array.isArray(value)
      ? (value as readonly Json[])[Number(part)]
      : isJsonObject(value) && Object.hasOwn(value, part)
      ? value[part]
      : undefined;
    if (next === undefined) throw new NoSuchFieldError(path, part, namesIn(value));
    value = next;
  }
  return value;
}

/** A JSON document: on one line for programs, indented on a terminal. */
export function formatJson(document: Json, isTerminal: boolean): string {
  return `${JSON.stringify(document, null, isTerminal ? 2 : undefined)}\n`;
}

/** One field: text as it is, everything else as JSON. */
export function formatField(value: Json): string {
  return typeof value === "string" ? `${value}\n` : `${JSON.stringify(value)}\n`;
}
