/**
 * The JSON format of Protocol Buffers, compatible with etcd's gRPC gateway. The output uses the
 * field names of the schema, base64 for bytes and strings for 64-bit integers, and omits default
 * values. The parser also accepts camelCase names, integers as JSON numbers, and enums by number.
 *
 * @module
 */
import { describeValue } from "../../base/checks.ts";
import { ProtocolError } from "../../base/errors.ts";
import { MESSAGE_DEPTH_MAX } from "../../base/limits.ts";
import { fromBase64 } from "../../base/text/base64.ts";
import { decodeMessage, fieldDefault, isOmitted } from "./binary.ts";
import { EncodedItems } from "./encoded_items.ts";
import {
  clampToSafeInteger,
  type MessageType,
  type NamedField,
  type Sendable,
} from "./message_type.ts";

/**
 * Matches an integer that a JavaScript number may not represent exactly. Does not match the digits
 * of a fraction or an exponent.
 */
const LONG_INTEGER = /(?<![\d.eE+-])-?\d{16,}(?![\d.eE])/g;
const QUOTE = 34;
const BACKSLASH = 92;

/** Longer bytes are encoded in parts. This is a multiple of 3, so that only the last has padding. */
const PART_BYTES = 48 * 1024;
/** Items of this average size are encoded one by one, because a few of them may be very large. */
const LARGE_ITEM_BYTES = 4 * 1024;

type Values = Record<string, unknown>;

const fieldsByName = new WeakMap<MessageType, ReadonlyMap<string, NamedField>>();

/**
 * Encodes a message as JSON text, in parts. A part has at most one chunk of
 * {@linkcode EncodedItems}, or a piece of a large value, so that the caller can do other work
 * between parts.
 */
export function* jsonChunks<Value>(
  type: MessageType<Value>,
  value: Sendable<Value>,
): Generator<string, void, void> {
  let before = "{";
  for (const field of type.fields) {
    const held = (value as Values)[field.name];
    const isList = field.use === "list";
    if (isList ? isEmpty(held) : isOmitted(field, held)) continue;
    yield `${before}${JSON.stringify(field.schemaName)}:${isList ? "[" : ""}`;
    before = ",";
    if (held instanceof EncodedItems) yield* encodedItemsToJson(type, field, held);
    else if (isList) yield* itemJsonChunks(field, held as readonly unknown[]);
    else yield* itemJsonChunks(field, [held]);
    if (isList) yield "]";
  }
  yield before === "{" ? "{}" : "}";
}

function isEmpty(held: unknown): boolean {
  return held === undefined || (held as readonly unknown[]).length === 0;
}

function* encodedItemsToJson(
  type: MessageType,
  field: NamedField,
  { chunks }: EncodedItems<unknown>,
): Generator<string, void, void> {
  let before = "";
  for (const chunk of chunks) {
    const items = (decodeMessage(type, chunk) as Values)[field.name] as readonly unknown[];
    if (items.length === 0) continue;
    yield before;
    before = ",";
    if (chunk.length >= LARGE_ITEM_BYTES * items.length) yield* itemJsonChunks(field, items);
    else yield JSON.stringify(items.map((item) => itemToJson(field, item))).slice(1, -1);
  }
}

function* itemJsonChunks(
  field: NamedField,
  items: readonly unknown[],
): Generator<string, void, void> {
  for (const [index, item] of items.entries()) {
    if (index > 0) yield ",";
    if (field.kind === "message") yield* jsonChunks(field.message!(), item as Values);
    else if (field.kind === "bytes") yield* bytesJsonChunks(item as Uint8Array);
    else yield JSON.stringify(itemToJson(field, item));
  }
}

function* bytesJsonChunks(bytes: Uint8Array): Generator<string, void, void> {
  yield '"';
  for (let at = 0; at < bytes.length; at += PART_BYTES) {
    yield bytes.subarray(at, at + PART_BYTES).toBase64();
  }
  yield '"';
}

/** True if {@linkcode jsonChunks} would split a value. Does not support {@linkcode EncodedItems}. */
export function hasLargeValue<Value>(type: MessageType<Value>, value: Sendable<Value>): boolean {
  for (const field of type.fields) {
    const held = (value as Values)[field.name];
    if (held === undefined || (field.kind !== "bytes" && field.kind !== "message")) continue;
    if (field.use !== "list") {
      if (isLargeItem(field, held)) return true;
    } else if ((held as readonly unknown[]).some((item) => isLargeItem(field, item))) return true;
  }
  return false;
}

function isLargeItem(field: NamedField, item: unknown): boolean {
  if (field.kind === "bytes") return (item as Uint8Array).length > PART_BYTES;
  return hasLargeValue(field.message!(), item as Values);
}

/** Converts a message to input for `JSON.stringify`. Does not support {@linkcode EncodedItems}. */
export function toJson<Value>(type: MessageType<Value>, value: Sendable<Value>): Values {
  const json: Values = {};
  for (const field of type.fields) {
    const held = (value as Values)[field.name];
    if (field.use === "list") {
      const items = (held ?? []) as readonly unknown[];
      if (items.length > 0) json[field.schemaName] = items.map((item) => itemToJson(field, item));
    } else if (!isOmitted(field, held)) json[field.schemaName] = itemToJson(field, held);
  }
  return json;
}

/**
 * Parses JSON, and returns long integers as strings so that they are not rounded. Some clients send
 * 64-bit ids as JSON numbers.
 *
 * @throws {ProtocolError} If the text is not valid JSON.
 */
export function parseJson(text: string): unknown {
  try {
    const json: unknown = JSON.parse(text);
    return text.search(LONG_INTEGER) < 0 ? json : JSON.parse(quoteLongIntegers(text));
  } catch (cause) {
    throw new ProtocolError(`Invalid JSON: ${(cause as Error).message}`, { cause });
  }
}

/**
 * Converts the output of {@linkcode parseJson} to a message, ignoring unknown fields.
 *
 * @throws {ProtocolError} If the JSON is not a valid message of this type.
 */
export function fromJson<Value>(type: MessageType<Value>, json: unknown): Value {
  return messageFromJson(type, json, { path: type.name, depth: 0 }) as Value;
}

function itemToJson(field: NamedField, item: unknown): unknown {
  switch (field.kind) {
    case "bytes":
      return (item as Uint8Array).toBase64();
    case "integer":
    case "wide":
    case "wideUnsigned":
      return String(item);
    case "message":
      return toJson(field.message!(), item as Values);
    default:
      return item;
  }
}

interface Position {
  readonly path: string;
  readonly depth: number;
}

function messageFromJson(type: MessageType, json: unknown, pos: Position): Values {
  if (json === null || typeof json !== "object" || Array.isArray(json)) {
    throwUnexpectedValue(pos, json, "an object");
  }
  if (pos.depth > MESSAGE_DEPTH_MAX) {
    throw new ProtocolError(`Invalid message: it is more than ${MESSAGE_DEPTH_MAX} messages deep`);
  }
  const value: Values = {};
  for (const field of type.fields) value[field.name] = fieldDefault(field);
  const names = fieldsByJsonName(type);
  for (const [name, held] of Object.entries(json as Values)) {
    const field = names.get(name);
    if (field === undefined || held === null) continue;
    if (field.use === "choice") {
      for (const other of type.fields) if (other.use === "choice") value[other.name] = undefined;
    }
    const found = fieldFromJson(field, held, {
      path: `${pos.path}.${field.schemaName}`,
      depth: pos.depth,
    });
    // Treat an optional field with its default value as absent, because etcd's gateway drops it.
    if (field.use !== "optional" || !isOmitted(field, found)) value[field.name] = found;
  }
  return value;
}

function fieldsByJsonName(type: MessageType): ReadonlyMap<string, NamedField> {
  const known = fieldsByName.get(type);
  if (known !== undefined) return known;
  const camelCase = (name: string): string =>
    name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
  const names = new Map(type.fields.flatMap((field) => [
    [camelCase(field.schemaName), field] as const,
    [field.schemaName, field] as const,
  ]));
  fieldsByName.set(type, names);
  return names;
}

function fieldFromJson(field: NamedField, json: unknown, pos: Position): unknown {
  if (field.use !== "list") return itemFromJson(field, json, pos);
  if (!Array.isArray(json)) throwUnexpectedValue(pos, json, "a list");
  return json.map((item, at) =>
    itemFromJson(field, item, { path: `${pos.path}[${at}]`, depth: pos.depth })
  );
}

function itemFromJson(field: NamedField, json: unknown, pos: Position): unknown {
  switch (field.kind) {
    case "bytes":
      return bytesFromJson(json, pos);
    case "text":
      return typeof json === "string" ? json : throwUnexpectedValue(pos, json, "a string");
    case "flag":
      return typeof json === "boolean" ? json : throwUnexpectedValue(pos, json, "true or false");
    case "word":
      return enumFromJson(field.names!, json, pos);
    case "message":
      return messageFromJson(field.message!(), json, { ...pos, depth: pos.depth + 1 });
    case "wide":
      return integerFromJson(json, pos, { bits: 64, isSigned: true });
    case "wideUnsigned":
      return integerFromJson(json, pos, { bits: 64, isSigned: false });
    case "integer":
      return clampToSafeInteger(Number(integerFromJson(json, pos, { bits: 64, isSigned: true })));
    case "short":
      return Number(integerFromJson(json, pos, { bits: 32, isSigned: false }));
  }
}

function bytesFromJson(json: unknown, pos: Position): Uint8Array {
  if (typeof json !== "string") throwUnexpectedValue(pos, json, "base64");
  const bytes = fromBase64(json);
  if (typeof bytes !== "number") return bytes;
  throw new ProtocolError(
    `Invalid message: ${pos.path} is not valid base64 at character ${bytes}`,
  );
}

function enumFromJson(names: readonly string[], json: unknown, pos: Position): string {
  const word = typeof json === "number" ? names[json] : names.find((one) => one === json);
  return word ?? throwUnexpectedValue(pos, json, `one of ${names.join(", ")}`);
}

function integerFromJson(
  json: unknown,
  pos: Position,
  wanted: { readonly bits: number; readonly isSigned: boolean },
): bigint {
  const { bits, isSigned } = wanted;
  const isInteger = typeof json === "string" ? /^-?\d{1,20}$/.test(json) : Number.isInteger(json);
  if (isInteger) {
    const integer = BigInt(json as string | number);
    const kept = isSigned ? BigInt.asIntN(bits, integer) : BigInt.asUintN(bits, integer);
    if (kept === integer) return integer;
  }
  return throwUnexpectedValue(
    pos,
    json,
    `${isSigned ? "a signed" : "an unsigned"} ${bits}-bit integer`,
  );
}

function throwUnexpectedValue(pos: Position, found: unknown, wanted: string): never {
  const what = describeValue(found);
  throw new ProtocolError(`Invalid message: ${pos.path} is ${what}, expected ${wanted}`);
}

/** `text` must be valid JSON. */
function quoteLongIntegers(text: string): string {
  const chunks: string[] = [];
  let at = 0;
  while (at < text.length) {
    const start = text.indexOf('"', at);
    const outside = text.slice(at, start < 0 ? text.length : start);
    chunks.push(outside.replace(LONG_INTEGER, '"$&"'));
    if (start < 0) break;
    at = stringLiteralEnd(text, start);
    chunks.push(text.slice(start, at));
  }
  return chunks.join("");
}

function stringLiteralEnd(text: string, start: number): number {
  let at = start + 1;
  while (text.charCodeAt(at) !== QUOTE) at += text.charCodeAt(at) === BACKSLASH ? 2 : 1;
  return at + 1;
}
