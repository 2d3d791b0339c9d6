/**
 * The layout of a struct's fields, declared once for both ways: struct_writer.ts writes them, and
 * struct_view.ts reads them in place. Offsets and slots are those of the schema.
 *
 * Pointers are written in the order in which a table names their fields: it is the order in which
 * what they lead to lies in the message.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { type Format, FORMAT_MIN } from "../../../base/types.ts";
import { bytesToId, bytesToIds, idsToBytes, idToBytes } from "./id_bytes.ts";
import { enumName, type StructView } from "./struct_view.ts";
import { enumValue, type StructSize, type StructWriter, wholeMs } from "./struct_writer.ts";

/** How one field is read and written. */
export interface Field<Value> {
  readonly read: (struct: StructView) => Value;
  readonly write: (struct: StructWriter, value: Value) => void;
}

/** The fields of a struct, by the names that they have as data. */
export type Fields<Value> = { readonly [Name in keyof Value]-?: Field<Value[Name]> };

/** Reads and writes a struct as an object. */
export interface Codec<Value> extends Field<Value> {
  readonly size: StructSize;
}

/** A struct of this size, which its layout has, and where its fields are. */
export function structOf<Value>(size: StructSize, fields: Fields<Value>): Codec<Value> {
  return { size, ...allOf(fields) };
}

/** All fields as one object. One that is undefined is left out; so is whatever else a value has. */
function allOf<Value>(fields: Fields<Value>): Field<Value> {
  const entries: readonly (readonly [name: string, field: Field<unknown>])[] = Object.entries(
    fields,
  );
  return {
    read: (struct) => {
      const value: Record<string, unknown> = {};
      for (const [name, field] of entries) {
        const found = field.read(struct);
        if (found !== undefined) value[name] = found;
      }
      return value as Value;
    },
    write: (struct, value) => {
      const values = value as Record<string, unknown>;
      for (const [name, field] of entries) field.write(struct, values[name]);
    },
  };
}

/** A UInt64. */
export const integer = (byte: number): Field<number> => ({
  read: (struct) => struct.integer(byte),
  write: (struct, value) => struct.integer(byte, value),
});

/** An Int64. */
export const signedInteger = (byte: number): Field<number> => ({
  read: (struct) => struct.signedInteger(byte),
  write: (struct, value) => struct.signedInteger(byte, value),
});

/** A UInt64 that is a duration: see {@linkcode wholeMs}. */
export const duration = (byte: number): Field<number> => ({
  read: (struct) => struct.integer(byte),
  write: (struct, value) => struct.integer(byte, wholeMs(value)),
});

/** A UInt32. */
export const uint32 = (byte: number): Field<number> => ({
  read: (struct) => struct.uint32(byte),
  write: (struct, value) => struct.uint32(byte, value),
});

/** A UInt16. */
export const uint16 = (byte: number): Field<number> => ({
  read: (struct) => struct.uint16(byte),
  write: (struct, value) => struct.uint16(byte, value),
});

/** The newest format that a node reads. Whoever does not know the field reads the first one. */
export const formatMax = (byte: number): Field<Format> => ({
  read: (struct) => struct.uint16(byte) || FORMAT_MIN,
  write: (struct, value) => struct.uint16(byte, value),
});

/**
 * An enum; `names` has those of its values, in their order. Give it a list `as const`: then a table
 * does not compile where a name of the field's type is missing.
 */
export const choice = <Name extends string>(
  byte: number,
  names: readonly Name[],
): Field<Name> => ({
  read: (struct) => enumName(names, struct.uint16(byte)),
  write: (struct, value) => struct.uint16(byte, enumValue(names, value)),
});

/** A Bool. */
export const bool = (bit: number): Field<boolean> => ({
  read: (struct) => struct.bool(bit),
  write: (struct, value) => struct.bool(bit, value),
});

/** A Text. */
export const text = (slot: number): Field<string> => ({
  read: (struct) => struct.text(slot),
  write: (struct, value) => struct.text(slot, value),
});

/** A List(Text). */
export const texts = (slot: number): Field<readonly string[]> => ({
  read: (struct) => struct.texts(slot),
  write: (struct, value) => struct.texts(slot, value),
});

/** A Data: what is read is a view of the message. */
export const data = (slot: number): Field<Uint8Array> => ({
  read: (struct) => struct.data(slot),
  write: (struct, value) => struct.data(slot, value),
});

/** A Data that holds an id or, where it is empty, none. */
export const id = (slot: number): Field<string> => ({
  read: (struct) => bytesToId(struct.data(slot)),
  write: (struct, value) => struct.data(slot, idToBytes(value)),
});

/** A Data that holds ids. */
export const ids = (slot: number): Field<readonly string[]> => ({
  read: (struct) => bytesToIds(struct.data(slot)),
  write: (struct, value) => struct.data(slot, idsToBytes(value)),
});

/** A struct; an empty one where it is not there. */
export const structAt = <Value>(slot: number, codec: Codec<Value>): Field<Value> => ({
  read: (struct) => codec.read(struct.struct(slot)),
  write: (struct, value) => codec.write(struct.struct(slot, codec.size), value),
});

/** A struct; null where it is not there. */
export const nullable = <Value>(slot: number, codec: Codec<Value>): Field<Value | null> => ({
  read: (struct) => struct.has(slot) ? structAt(slot, codec).read(struct) : null,
  write: (struct, value) => {
    if (value !== null) structAt(slot, codec).write(struct, value);
  },
});

/** A list of structs. */
export function list<Value>(slot: number, codec: Codec<Value>): Field<readonly Value[]> {
  const { size, read, write } = codec;
  return {
    read: (struct) => struct.structs(slot).map(read),
    write: (struct, values) => struct.structs(slot, { size, values }, write),
  };
}

/** A list of structs of this size, and where their fields are. */
export function listOf<Value>(
  slot: number,
  size: StructSize,
  fields: Fields<Value>,
): Field<readonly Value[]> {
  return list(slot, structOf(size, fields));
}

/** A list of structs with one UInt64 each. */
export function integers(slot: number, size: StructSize): Field<readonly number[]> {
  const { read, write } = listOf(slot, size, { value: integer(0) });
  return {
    read: (struct) => read(struct).map(({ value }) => value),
    write: (struct, values) => write(struct, values.map((value) => ({ value }))),
  };
}

/** A field that is left out of the object where it has its default. */
export const optional = <Value>(
  { read, write }: Field<Value>,
  missing: Value,
  isMissing: (value: Value) => boolean = (value) => value === missing,
): Field<Value | undefined> => ({
  read: (struct) => {
    const value = read(struct);
    return isMissing(value) ? undefined : value;
  },
  write: (struct, value) => write(struct, value ?? missing),
});

/** One member of a union. */
export interface Member<Value> extends Field<Value> {
  /** The union tag. */
  readonly tag: number;
}

/** A member whose fields lie in the struct that has the union. */
export function group<Value>(tag: number, fields: Fields<Value>): Member<Value> {
  return { tag, ...allOf(fields) };
}

/** A member that is a struct of its own, which the first pointer leads to. */
export function member<Value>(
  tag: number,
  size: StructSize,
  fields: Fields<Value>,
): Member<Value> {
  return memberOf(tag, structOf(size, fields));
}

/** The same for a struct that is not only a table of fields. */
export function memberOf<Value>(tag: number, codec: Codec<Value>): Member<Value> {
  return { tag, ...structAt(0, codec) };
}

/** The members of a union, by the types that they have as data. */
export type Members<Value extends { readonly type: string }, Common = unknown> = {
  readonly [Type in Value["type"]]: Member<
    Omit<Extract<Value, { readonly type: Type }>, "type" | keyof Common>
  >;
};

/** A struct that has a union, as objects with a `type`. */
export function unionOf<Value extends { readonly type: string }, Common>(
  size: StructSize,
  union: {
    /** Where the union tag is. */
    readonly tagByte: number;
    /** The fields that all members have in common. */
    readonly common?: Fields<Common>;
    readonly members: Members<Value, Common>;
  },
): Codec<Value> {
  const common = allOf(union.common ?? {} as Fields<Common>);
  const members = union.members as unknown as Readonly<Record<string, Member<object>>>;
  const types = new Map(Object.entries(members).map(([type, { tag }]) => [tag, type]));
  return {
    size,
    read: (struct) => {
      const tag = struct.uint16(union.tagByte);
      const type = types.get(tag);
      assert(type !== undefined, "the check of messages lets member {} pass", tag);
      // Not by spreading, which costs microseconds on Node 20.
      const value = Object.assign({ type }, common.read(struct), members[type]!.read(struct));
      return value as unknown as Value;
    },
    write: (struct, value) => {
      const { tag, write } = members[value.type]!;
      struct.uint16(union.tagByte, tag);
      common.write(struct, value as unknown as Common);
      write(struct, value);
    },
  };
}
