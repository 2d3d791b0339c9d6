/**
 * Builds codecs for Cap'n Proto structs from field tables. Each field is declared once, with its
 * offset or pointer slot from the schema, for both writing (struct_writer.ts) and reading
 * (struct_view.ts).
 *
 * The order of the fields in a table matters: pointer targets are written in that order.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { type Format, FORMAT_MIN } from "../../../base/types.ts";
import { bytesToId, bytesToIds, idsToBytes, idToBytes } from "./id_bytes.ts";
import { enumName, type StructView } from "./struct_view.ts";
import { enumValue, type StructSize, type StructWriter, wholeMs } from "./struct_writer.ts";

export interface Field<Value> {
  readonly read: (struct: StructView) => Value;
  readonly write: (struct: StructWriter, value: Value) => void;
}

/** A field table: maps each property of `Value` to the field that stores it. */
export type Fields<Value> = { readonly [Name in keyof Value]-?: Field<Value[Name]> };

/** Converts between a whole struct and a plain object. */
export interface Codec<Value> extends Field<Value> {
  readonly size: StructSize;
}

export function structOf<Value>(size: StructSize, fields: Fields<Value>): Codec<Value> {
  return { size, ...allOf(fields) };
}

/**
 * Reading omits properties that are undefined. Writing ignores properties that are not in the
 * table.
 */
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

/** A UInt64 field. */
export const integer = (byte: number): Field<number> => ({
  read: (struct) => struct.integer(byte),
  write: (struct, value) => struct.integer(byte, value),
});

export const signedInteger = (byte: number): Field<number> => ({
  read: (struct) => struct.signedInteger(byte),
  write: (struct, value) => struct.signedInteger(byte, value),
});

/** A UInt64 field for milliseconds, which are rounded up. */
export const duration = (byte: number): Field<number> => ({
  read: (struct) => struct.integer(byte),
  write: (struct, value) => struct.integer(byte, wholeMs(value)),
});

export const uint32 = (byte: number): Field<number> => ({
  read: (struct) => struct.uint32(byte),
  write: (struct, value) => struct.uint32(byte, value),
});

export const uint16 = (byte: number): Field<number> => ({
  read: (struct) => struct.uint16(byte),
  write: (struct, value) => struct.uint16(byte, value),
});

/** The newest data format that a node supports. Older builds omit it, so 0 means `FORMAT_MIN`. */
export const formatMax = (byte: number): Field<Format> => ({
  read: (struct) => struct.uint16(byte) || FORMAT_MIN,
  write: (struct, value) => struct.uint16(byte, value),
});

/**
 * An enum field. `names` lists the values in schema order. Declare that list `as const`, so that
 * the compiler reports a missing name.
 */
export const choice = <Name extends string>(
  byte: number,
  names: readonly Name[],
): Field<Name> => ({
  read: (struct) => enumName(names, struct.uint16(byte)),
  write: (struct, value) => struct.uint16(byte, enumValue(names, value)),
});

export const bool = (bit: number): Field<boolean> => ({
  read: (struct) => struct.bool(bit),
  write: (struct, value) => struct.bool(bit, value),
});

export const text = (slot: number): Field<string> => ({
  read: (struct) => struct.text(slot),
  write: (struct, value) => struct.text(slot, value),
});

export const texts = (slot: number): Field<readonly string[]> => ({
  read: (struct) => struct.texts(slot),
  write: (struct, value) => struct.texts(slot, value),
});

/** Reading returns a view of the message, not a copy. */
export const data = (slot: number): Field<Uint8Array> => ({
  read: (struct) => struct.data(slot),
  write: (struct, value) => struct.data(slot, value),
});

/** A Data field that holds a 16-byte id. An empty field is read as the empty string. */
export const id = (slot: number): Field<string> => ({
  read: (struct) => bytesToId(struct.data(slot)),
  write: (struct, value) => struct.data(slot, idToBytes(value)),
});

export const ids = (slot: number): Field<readonly string[]> => ({
  read: (struct) => bytesToIds(struct.data(slot)),
  write: (struct, value) => struct.data(slot, idsToBytes(value)),
});

/** A nested struct. A null pointer is read as a struct with default values. */
export const structAt = <Value>(slot: number, codec: Codec<Value>): Field<Value> => ({
  read: (struct) => codec.read(struct.struct(slot)),
  write: (struct, value) => codec.write(struct.struct(slot, codec.size), value),
});

/** A nested struct. A null pointer is read as null. */
export const nullable = <Value>(slot: number, codec: Codec<Value>): Field<Value | null> => ({
  read: (struct) => struct.has(slot) ? structAt(slot, codec).read(struct) : null,
  write: (struct, value) => {
    if (value !== null) structAt(slot, codec).write(struct, value);
  },
});

/** A nested struct. A null pointer is read as undefined. */
export function optionalStruct<Value>(slot: number, codec: Codec<Value>): Field<Value | undefined> {
  return optional(nullable(slot, codec), null) as Field<Value | undefined>;
}

export function list<Value>(slot: number, codec: Codec<Value>): Field<readonly Value[]> {
  const { size, read, write } = codec;
  return {
    read: (struct) => struct.structs(slot).map(read),
    write: (struct, values) => struct.structs(slot, { size, values }, write),
  };
}

export function listOf<Value>(
  slot: number,
  size: StructSize,
  fields: Fields<Value>,
): Field<readonly Value[]> {
  return list(slot, structOf(size, fields));
}

/** A list of numbers, stored as a list of structs with one UInt64 each. */
export function integers(slot: number, size: StructSize): Field<readonly number[]> {
  const { read, write } = listOf(slot, size, { value: integer(0) });
  return {
    read: (struct) => read(struct).map(({ value }) => value),
    write: (struct, values) => write(struct, values.map((value) => ({ value }))),
  };
}

/** The value `missing` is read as undefined, and written for undefined. */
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

export interface Member<Value> extends Field<Value> {
  readonly tag: number;
}

/** A union member whose fields are stored directly in the struct that contains the union. */
export function group<Value>(tag: number, fields: Fields<Value>): Member<Value> {
  return { tag, ...allOf(fields) };
}

/** A union member that is stored as a separate struct, referenced by pointer slot 0. */
export function member<Value>(
  tag: number,
  size: StructSize,
  fields: Fields<Value>,
): Member<Value> {
  return memberOf(tag, structOf(size, fields));
}

export function memberOf<Value>(tag: number, codec: Codec<Value>): Member<Value> {
  return { tag, ...structAt(0, codec) };
}

/** Maps each `type` string of the union `Value` to the codec of that member. */
export type Members<Value extends { readonly type: string }, Common = unknown> = {
  readonly [Type in Value["type"]]: Member<
    Omit<Extract<Value, { readonly type: Type }>, "type" | keyof Common>
  >;
};

/** The object's `type` property selects the union member. */
export function unionOf<Value extends { readonly type: string }, Common = unknown>(
  size: StructSize,
  union: {
    readonly tagByte: number;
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
      // Avoid object spread, which costs microseconds on Node 20.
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
