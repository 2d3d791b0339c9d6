/**
 * Declares Protocol Buffers message types as tables of field names, numbers and kinds. The binary
 * codec and the JSON codec both use these tables, and the TypeScript types of the messages are
 * inferred from them.
 *
 * A decoded message has all fields, with default values for those that were absent. A message to be
 * encoded may omit any field. Field names are camelCase in TypeScript, and follow the schema in
 * JSON.
 *
 * @module
 */
import type { EncodedItems } from "./encoded_items.ts";

/** The data type of a field. */
export type FieldKind =
  | "bytes"
  | "text"
  | "flag"
  /** An int64 as a `number`, for values that never exceed 2^53. A string in JSON. */
  | "integer"
  /** A uint32. A number in JSON. */
  | "short"
  /** An int64 as a `bigint`, for values that use the full range. */
  | "wide"
  /** A uint64 as a `bigint`. */
  | "wideUnsigned"
  /** An enum. The wire value is the index of the name in `words`. */
  | "word"
  | "message";

/** Specifies whether a field is singular, optional, repeated or part of a `oneof`. */
export type FieldUse =
  /** Omitted on the wire if it has its default value. */
  | "plain"
  /**
   * Like `plain`, but decoded as undefined if absent. Some clients send the default explicitly, and
   * that has a different meaning.
   */
  | "optional"
  /** A repeated field. */
  | "list"
  /** A member of a `oneof`. It is sent even with its default value, and is undefined if absent. */
  | "choice";

/** The declaration of a message field whose TypeScript type is `Value`. */
export interface Field<Value> {
  readonly number: number;
  readonly kind: FieldKind;
  readonly use: FieldUse;
  /** The name in the protobuf schema. Default: the TypeScript name in snake_case. */
  readonly schemaName?: string;
  /** For an enum (kind `word`): the names of its values, in numeric order. */
  readonly words?: readonly string[];
  /** For kind `message`: returns the nested message type. */
  readonly message?: () => MessageType;
  /** Phantom field for type inference; never set. */
  readonly holds?: Value;
}

/** A field declaration with both of its names resolved. */
export interface NamedField extends Field<unknown> {
  /** The property name in TypeScript. */
  readonly name: string;
  /** The name in the protobuf schema, which JSON also uses. */
  readonly schemaName: string;
}

/** The declaration of a message whose TypeScript type is `Value`. */
export interface MessageType<Value = unknown> {
  /** The name in the protobuf schema, for error messages. */
  readonly name: string;
  /** Sorted by field number. */
  readonly fields: readonly NamedField[];
  /** Phantom field for type inference; never set. */
  readonly holds?: Value;
}

/** The TypeScript type of a decoded message of the given `MessageType`. */
export type MessageValue<Type> = Type extends MessageType<infer Value> ? Value : never;

/** The input type of the encoders: `Value` with all fields optional, recursively. */
export type Sendable<Value> = Value extends Uint8Array | string | number | bigint | boolean ? Value
  : Value extends readonly (infer Element)[] ? readonly Sendable<Element>[] | EncodedItems<Element>
  : { readonly [Name in keyof Value]?: Sendable<Value[Name]> | undefined };

type Fields = Readonly<Record<string, Field<unknown>>>;
type ValueOf<All extends Fields> = {
  readonly [Name in keyof All]: All[Name] extends Field<infer Value> ? Value : never;
};

/** Declares a message type from its fields. */
export function messageType<All extends Fields>(
  name: string,
  fields: All,
): MessageType<ValueOf<All>> {
  const named = Object.entries(fields).map(([name, field]): NamedField => {
    const schemaName = field.schemaName ?? name.replace(/[A-Z]/g, (letter) => `_${letter}`);
    return { ...field, name, schemaName: field.schemaName ?? schemaName.toLowerCase() };
  });
  return { name, fields: named.sort((a, b) => a.number - b.number) };
}

/** Declares a `bytes` field with the given field number. */
export function bytes(number: number): Field<Uint8Array> {
  return { number, kind: "bytes", use: "plain" };
}

/** Declares a `string` field. */
export function text(number: number): Field<string> {
  return { number, kind: "text", use: "plain" };
}

/** Declares a `bool` field. */
export function flag(number: number): Field<boolean> {
  return { number, kind: "flag", use: "plain" };
}

/** Declares an `int64` field that is decoded as a `number`, for values that never exceed 2^53. */
export function integer(number: number): Field<number> {
  return { number, kind: "integer", use: "plain" };
}

/**
 * Clamps a decoded int64 to the range of safe integers. Clients send the largest int64 to mean "no
 * limit", so such a value must not be rejected.
 */
export function nearestInteger(value: number): number {
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER));
}

/** Declares a `uint32` field. */
export function short(number: number): Field<number> {
  return { number, kind: "short", use: "plain" };
}

/** Declares an `int64` field that is decoded as a `bigint`. */
export function wide(number: number): Field<bigint> {
  return { number, kind: "wide", use: "plain" };
}

/** Declares a `uint64` field that is decoded as a `bigint`. */
export function wideUnsigned(number: number): Field<bigint> {
  return { number, kind: "wideUnsigned", use: "plain" };
}

/** Declares an enum field from the names of its values, in order. The first name is the default. */
export function word<const Words extends readonly string[]>(
  number: number,
  words: Words,
): Field<Words[number]> {
  return { number, kind: "word", use: "plain", words };
}

/** Declares a nested message field, which is undefined if absent. */
export function message<Value>(
  number: number,
  type: () => MessageType<Value>,
): Field<Value | undefined> {
  return { number, kind: "message", use: "plain", message: type };
}

/** Makes a field repeated. */
export function list<Value>(field: Field<Value>): Field<readonly Exclude<Value, undefined>[]> {
  return { ...withoutValue(field), use: "list" };
}

/** Makes a field decode as undefined if it is absent. The encoder still omits the default value. */
export function optional<Value>(field: Field<Value>): Field<Value | undefined> {
  return { ...withoutValue(field), use: "optional" };
}

/** Makes a field a member of the message's `oneof`. It is undefined unless it is the one set. */
export function choice<Value>(field: Field<Value>): Field<Value | undefined> {
  return { ...withoutValue(field), use: "choice" };
}

/** Overrides a field's schema name, if that is not the TypeScript name in snake_case. */
export function named<Value>(schemaName: string, field: Field<Value>): Field<Value> {
  return { ...field, schemaName };
}

function withoutValue(field: Field<unknown>): Omit<Field<never>, "holds"> {
  const { holds: _, ...rest } = field;
  return rest;
}
