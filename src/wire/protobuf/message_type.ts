/**
 * Declares Protocol Buffers message types as tables. The binary and JSON codecs both use these
 * tables, and the TypeScript types are inferred from them.
 *
 * A decoded message has all fields, with default values for those that were absent. A message to be
 * encoded may omit any field. Field names are camelCase in TypeScript, and follow the schema in
 * JSON.
 *
 * @module
 */
import type { EncodedItems } from "./encoded_items.ts";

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
  /** An enum. The wire value is the index of the name in `names`. */
  | "word"
  | "message";

export type FieldUse =
  /** Omitted on the wire if it has its default value. */
  | "plain"
  /**
   * Like `plain`, but decoded as undefined if absent. Some clients send the default explicitly, and
   * that has a different meaning.
   */
  | "optional"
  | "list"
  /** A member of a `oneof`. It is sent even with its default value, and is undefined if absent. */
  | "choice";

export interface Field<Value> {
  readonly number: number;
  readonly kind: FieldKind;
  readonly use: FieldUse;
  /** The name in the protobuf schema. Default: the TypeScript name in snake_case. */
  readonly schemaName?: string;
  /** The names of an enum's values, in numeric order. */
  readonly names?: readonly string[];
  readonly message?: () => MessageType;
  /** Phantom field for type inference; never set. */
  readonly holds?: Value;
}

/** A field with both its TypeScript name and its schema name, which JSON uses. */
export interface NamedField extends Field<unknown> {
  readonly name: string;
  readonly schemaName: string;
}

export interface MessageType<Value = unknown> {
  /** The name in the protobuf schema, for error messages. */
  readonly name: string;
  /** Sorted by field number. */
  readonly fields: readonly NamedField[];
  /** Phantom field for type inference; never set. */
  readonly holds?: Value;
}

export type MessageValue<Type> = Type extends MessageType<infer Value> ? Value : never;

/** The input type of the encoders: `Value` with all fields optional, recursively. */
export type Sendable<Value> = Value extends Uint8Array | string | number | bigint | boolean ? Value
  : Value extends readonly (infer Element)[] ? readonly Sendable<Element>[] | EncodedItems<Element>
  : { readonly [Name in keyof Value]?: Sendable<Value[Name]> | undefined };

type Fields = Readonly<Record<string, Field<unknown>>>;
type ValueOf<All extends Fields> = {
  readonly [Name in keyof All]: All[Name] extends Field<infer Value> ? Value : never;
};

/** Declares a protobuf message type from its fields. */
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

function scalarFieldBuilder<Value>(kind: FieldKind): (number: number) => Field<Value> {
  return (number) => ({ number, kind, use: "plain" });
}

export const bytes = scalarFieldBuilder<Uint8Array>("bytes");
export const text = scalarFieldBuilder<string>("text");
export const flag = scalarFieldBuilder<boolean>("flag");
export const integer = scalarFieldBuilder<number>("integer");
export const short = scalarFieldBuilder<number>("short");
export const wide = scalarFieldBuilder<bigint>("wide");
export const wideUnsigned = scalarFieldBuilder<bigint>("wideUnsigned");

/**
 * Clamps a decoded int64 to the range of safe integers. Clients send the largest int64 to mean "no
 * limit", so such a value must not be rejected.
 */
export function clampToSafeInteger(value: number): number {
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER));
}

/**
 * Declares an enum field. `names` are the names of the values, in order. The first name is the
 * default.
 */
export function enumField<const Names extends readonly string[]>(
  number: number,
  names: Names,
): Field<Names[number]> {
  return { number, kind: "word", use: "plain", names };
}

/** Declares a field that holds a nested message. */
export function message<Value>(
  number: number,
  type: () => MessageType<Value>,
): Field<Value | undefined> {
  return { number, kind: "message", use: "plain", message: type };
}

/** Makes `field` a repeated field. */
export function list<Value>(field: Field<Value>): Field<readonly Exclude<Value, undefined>[]> {
  return { ...field as Field<never>, use: "list" };
}

/** Makes `field` optional, so that it is undefined if a message omits it. */
export function optional<Value>(field: Field<Value>): Field<Value | undefined> {
  return { ...field, use: "optional" };
}

/** Makes `field` a member of a `oneof`. */
export function choice<Value>(field: Field<Value>): Field<Value | undefined> {
  return { ...field, use: "choice" };
}

/** Gives `field` a name in the schema that differs from its property name. */
export function named<Value>(schemaName: string, field: Field<Value>): Field<Value> {
  return { ...field, schemaName };
}
