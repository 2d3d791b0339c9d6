/**
 * Messages of Protocol Buffers as tables: what a field is called, its number and its kind. Their
 * binary form and their JSON are both read and written by such a table, and the types of their
 * values follow from it.
 *
 * A value has every field that was not sent, with its default; one that is to be sent may leave out
 * any. Fields are in camel case here, and named as in the schema on the wire.
 *
 * @module
 */
import type { EncodedItems } from "./encoded_items.ts";

/** What a field holds. */
export type FieldKind =
  | "bytes"
  | "text"
  | "flag"
  /** An integer of 64 bits, as a number: for what never gets beyond 2^53. A text in JSON. */
  | "integer"
  /** An integer of 32 bits. A number in JSON. */
  | "short"
  /** A signed integer of 64 bits that may be any. */
  | "wide"
  /** The same without a sign. */
  | "wideUnsigned"
  /** One of some words, by its place among them. */
  | "word"
  | "message";

/** How a message has a field. */
export type FieldUse =
  /** Left out on the wire where it has its default. */
  | "plain"
  /** The same, but undefined where it was not sent: some say more by sending its default. */
  | "optional"
  /** Any number of them. */
  | "list"
  /** One of several that exclude each other: sent also with its default, undefined if missing. */
  | "choice";

/** A field of a message, which holds a `Value`. */
export interface Field<Value> {
  readonly number: number;
  readonly kind: FieldKind;
  readonly use: FieldUse;
  /** As the schema calls it, where that is not the name here in snake case. */
  readonly schemaName?: string;
  /** Of a `word`. */
  readonly words?: readonly string[];
  /** Of a `message`. */
  readonly message?: () => MessageType;
  /** Never there: it has the compiler know what the field holds. */
  readonly holds?: Value;
}

/** A field with its names. */
export interface NamedField extends Field<unknown> {
  /** The name here. */
  readonly name: string;
  /** The name in the schema, and so in JSON. */
  readonly schemaName: string;
}

/** A message whose values are a `Value`. */
export interface MessageType<Value = unknown> {
  /** As the schema calls it, for error texts. */
  readonly name: string;
  /** Ascending by number. */
  readonly fields: readonly NamedField[];
  /** Never there: see {@linkcode Field.holds}. */
  readonly holds?: Value;
}

/** What a message of this type is, once it was read. */
export type MessageValue<Type> = Type extends MessageType<infer Value> ? Value : never;

/** What is sent: any field may be left out, at every depth. */
export type Sendable<Value> = Value extends Uint8Array | string | number | bigint | boolean ? Value
  : Value extends readonly (infer Element)[] ? readonly Sendable<Element>[] | EncodedItems<Element>
  : { readonly [Name in keyof Value]?: Sendable<Value[Name]> | undefined };

type Fields = Readonly<Record<string, Field<unknown>>>;
type ValueOf<All extends Fields> = {
  readonly [Name in keyof All]: All[Name] extends Field<infer Value> ? Value : never;
};

/** Declares a message by its fields. */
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

/** The field `number`: bytes. */
export function bytes(number: number): Field<Uint8Array> {
  return { number, kind: "bytes", use: "plain" };
}

/** A text. */
export function text(number: number): Field<string> {
  return { number, kind: "text", use: "plain" };
}

/** True or false. */
export function flag(number: number): Field<boolean> {
  return { number, kind: "flag", use: "plain" };
}

/** An integer that never gets beyond 2^53; see {@linkcode FieldKind}. */
export function integer(number: number): Field<number> {
  return { number, kind: "integer", use: "plain" };
}

/**
 * What such an integer is read as where it does get beyond: the nearest that a number has exactly.
 * Whoever sends the largest of 64 bits means that there is no limit.
 */
export function nearestInteger(value: number): number {
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER));
}

/** An integer of 32 bits. */
export function short(number: number): Field<number> {
  return { number, kind: "short", use: "plain" };
}

/** An integer of 64 bits. */
export function wide(number: number): Field<bigint> {
  return { number, kind: "wide", use: "plain" };
}

/** The same without a sign. */
export function wideUnsigned(number: number): Field<bigint> {
  return { number, kind: "wideUnsigned", use: "plain" };
}

/** One of some words; the first is the default. */
export function word<const Words extends readonly string[]>(
  number: number,
  words: Words,
): Field<Words[number]> {
  return { number, kind: "word", use: "plain", words };
}

/** Another message; undefined where it was not sent. */
export function message<Value>(
  number: number,
  type: () => MessageType<Value>,
): Field<Value | undefined> {
  return { number, kind: "message", use: "plain", message: type };
}

/** Any number of what another field holds one of. */
export function list<Value>(field: Field<Value>): Field<readonly Exclude<Value, undefined>[]> {
  return { ...withoutValue(field), use: "list" };
}

/** A field that is undefined where it was not sent; it cannot be sent with its default. */
export function optional<Value>(field: Field<Value>): Field<Value | undefined> {
  return { ...withoutValue(field), use: "optional" };
}

/** One of several fields of which a message has at most one; undefined where it is another. */
export function choice<Value>(field: Field<Value>): Field<Value | undefined> {
  return { ...withoutValue(field), use: "choice" };
}

/** A field whose name in the schema is not that here in snake case. */
export function named<Value>(schemaName: string, field: Field<Value>): Field<Value> {
  return { ...field, schemaName };
}

function withoutValue(field: Field<unknown>): Omit<Field<never>, "holds"> {
  const { holds: _, ...rest } = field;
  return rest;
}
