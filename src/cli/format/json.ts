/**
 * Formats JSON output, and extracts the field that `--field` selects.
 *
 * @module
 */
import { nearestMatch } from "../../base/text/nearest_match.ts";
import type { Json, JsonObject } from "../../base/types.ts";
import { fromBase64 } from "../bytes_text.ts";

export type { Json, JsonObject };

export function isJsonObject(value: Json | undefined): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Thrown if `--field` names a field that the result does not have. */
export class NoSuchFieldError extends Error {
  override readonly name = "NoSuchFieldError";
  readonly fix: readonly string[];

  /** `part` is the segment of `path` that does not exist. */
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

function childKeys(value: Json): string[] {
  if (Array.isArray(value)) return value.map((_, position) => String(position));
  return isJsonObject(value) ? Object.keys(value) : [];
}

/** Maps each field that may hold base64 to the sibling field that specifies its encoding. */
const ENCODINGS: ReadonlyMap<string, string> = new Map([
  ["key", "keyEncoding"],
  ["value", "encoding"],
  ["result", "encoding"],
]);

/** Returns the decoded bytes of the field at `path`, or null if it is not base64-encoded. */
export function readFieldBytes(document: JsonObject, path: string): Uint8Array | null {
  const parts = splitFieldPath(path);
  const encoding = ENCODINGS.get(parts.pop() ?? "");
  const owner = readField(document, parts.join("."));
  if (encoding === undefined || !isJsonObject(owner) || owner[encoding] !== "base64") return null;
  const value = readField(document, path);
  if (typeof value !== "string") return null;
  return fromBase64(value);
}

export function splitFieldPath(path: string): string[] {
  return path.replaceAll(/\[(\d+)\]/g, ".$1").split(".").filter((part) => part !== "");
}

/** Returns the value at a path such as `leader.id`, `members.0.address` or `members[0].address`. */
export function readField(document: JsonObject, path: string): Json {
  let value: Json = document;
  for (const part of splitFieldPath(path)) {
    const next: Json | undefined = Array.isArray(value)
      ? (value as readonly Json[])[Number(part)]
      : isJsonObject(value) && Object.hasOwn(value, part)
      ? value[part]
      : undefined;
    if (next === undefined) throw new NoSuchFieldError(path, part, childKeys(value));
    value = next;
  }
  return value;
}

/** Escapes the control characters that `JSON.stringify` leaves, because terminals obey them. */
export function escapeControls(json: string): string {
  return json.replace(/[\x7f-\x9f]/g, (control) => `\\u00${control.charCodeAt(0).toString(16)}`);
}

export function formatJson(document: Json, isTerminal: boolean): string {
  return `${escapeControls(JSON.stringify(document, null, isTerminal ? 2 : undefined))}\n`;
}

export function formatField(value: Json): string {
  return typeof value === "string" ? `${value}\n` : `${JSON.stringify(value)}\n`;
}
