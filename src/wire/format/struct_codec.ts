/**
 * Builds codecs for Cap'n Proto structs from field tables. A table maps each property of an object
 * to its encoding, for both writing (struct_writer.ts) and reading (struct_view.ts).
 *
 * A property is stored in the schema field of the same name, unless {@linkcode named} selects
 * another field. Offsets, struct sizes and union tags come from generated/layouts.ts. They are
 * looked up when a struct is first read or written, because looking up all of them would slow down
 * every CLI command. The lookup fails if the schema has no field of that name and type.
 *
 * The order of the fields in a table matters: pointer targets are written in that order.
 *
 * The type of an internal message is derived from its table, with {@linkcode TableValue} or
 * {@linkcode UnionValue}. A type that the public API refers to, even indirectly, is written by hand,
 * because the published declarations must not depend on inference. The compiler checks its table
 * against it.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { FORMAT_MIN } from "../../base/types.ts";
import { bytesToId, bytesToIds, idsToBytes, idToBytes } from "./id_bytes.ts";
import type { BodyLayout, FieldLayout, StructLayout, UncheckedField } from "./message_check.ts";
import { enumName, type StructView } from "./struct_view.ts";
import { enumValue, roundUpMs, type StructSize, type StructWriter } from "./struct_writer.ts";

export interface Field<Value> {
  readonly read: (struct: StructView) => Value;
  readonly write: (struct: StructWriter, value: Value) => void;
}

/** Converts between a whole struct and a plain object. */
export interface Codec<Value> extends Field<Value> {
  readonly size: StructLayout;
}

type SchemaField = FieldLayout | UncheckedField;

/** The schema fields that a table may use: those of a struct, or of one member of its union. */
export type FieldScope = readonly SchemaField[];

/** Creates the reader and writer for the schema field `name`. */
export type FieldEncoding<Value> = (scope: FieldScope, name: string) => Field<Value>;

/** A field table: maps each property of `Value` to its encoding. */
export type FieldTable<Value> = { readonly [Name in keyof Value]-?: FieldEncoding<Value[Name]> };

/** The type that an encoding reads and writes. */
type EncodedValue<Encoding> = Encoding extends FieldEncoding<infer Value> ? Value : never;

type OptionalNames<Value> = {
  [Name in keyof Value]: undefined extends Value[Name] ? Name : never;
}[keyof Value];

/** Makes the properties read-only, and optional if they can be undefined. */
type Decoded<Value> = Readonly<
  Omit<Value, OptionalNames<Value>> & Partial<Pick<Value, OptionalNames<Value>>>
>;

/** The type of the objects that a field table describes. */
export type TableValue<Table> = Decoded<{ [Name in keyof Table]: EncodedValue<Table[Name]> }>;

/**
 * The type of the objects that the members of a union describe. `Members` maps each `type` string to
 * an encoding, and `Common` has the properties that all members share.
 */
export type UnionValue<Members, Common> = {
  [Type in keyof Members]: { readonly type: Type } & Common & Decoded<EncodedValue<Members[Type]>>;
}[keyof Members];

function allLayoutFields({ fields, unchecked }: BodyLayout): FieldScope {
  return (fields as FieldScope).concat(unchecked);
}

const scopeIndexes = new WeakMap<FieldScope, ReadonlyMap<string, SchemaField>>();

/** A linear search for each field of a node's status would slow down the start of every command. */
function fieldsByName(scope: FieldScope): ReadonlyMap<string, SchemaField> {
  const known = scopeIndexes.get(scope);
  if (known !== undefined) return known;
  // The first field of a name wins, so that the fields of a union member hide those outside it.
  const index = new Map(scope.map((field) => [field.name, field] as const).reverse());
  scopeIndexes.set(scope, index);
  return index;
}

function findSchemaField<Kind extends SchemaField["kind"]>(
  scope: FieldScope,
  name: string,
  kind?: Kind,
): SchemaField & { readonly kind: Kind } {
  const field = fieldsByName(scope).get(name);
  const isFound = field !== undefined && (kind === undefined || field.kind === kind);
  assert(isFound, 'the schema has no {} field "{}"', kind ?? "union", name);
  return field as SchemaField & { readonly kind: Kind };
}

/** Binds an encoding to one field of a struct, and returns the field's reader and writer. */
export function structField<Value>(
  layout: StructLayout,
  name: string,
  encoding: FieldEncoding<Value>,
): Field<Value> {
  return encoding(allLayoutFields(layout.body), name);
}

/** Each function binds the table of one codec. A test calls them all, to find mistakes early. */
export const tableBinders: (() => unknown)[] = [];

/** Builds the codec of a struct from a table with the encoding of each property. */
export function structCodec<Value>(layout: StructLayout, table: FieldTable<Value>): Codec<Value> {
  let field: Field<Value> | undefined;
  const bind = (): Field<Value> => field = structField(layout, "", group(table));
  tableBinders.push(bind);
  return {
    size: layout,
    read: (struct) => (field ?? bind()).read(struct),
    write: (struct, value) => (field ?? bind()).write(struct, value),
  };
}

/**
 * Returns the encoding of an object whose properties are stored directly in the enclosing struct.
 * Reading omits properties that are undefined. Writing ignores properties that are not in the
 * table.
 */
export function group<Value>(table: FieldTable<Value>): FieldEncoding<Value> {
  return (scope) => {
    const entries = Object.entries<FieldEncoding<unknown>>(
      table as FieldTable<Record<string, unknown>>,
    )
      .map(([name, encoding]) => [name, encoding(scope, name)] as const);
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
  };
}

/** Stores a property in a schema field with a different name. */
export function named<Value>(name: string, encoding: FieldEncoding<Value>): FieldEncoding<Value> {
  return (scope) => encoding(scope, name);
}

/** Converts the value after reading and before writing. */
export function converted<Stored, Value>(
  encoding: FieldEncoding<Stored>,
  decode: (stored: Stored) => Value,
  encode: (value: Value) => Stored,
): FieldEncoding<Value> {
  return (scope, name) => {
    const { read, write } = encoding(scope, name);
    return {
      read: (struct) => decode(read(struct)),
      write: (struct, value) => write(struct, encode(value)),
    };
  };
}

/** Validates the value after reading. */
export const checked = <Value>(
  encoding: FieldEncoding<Value>,
  check: (value: Value) => void,
): FieldEncoding<Value> =>
  converted(encoding, (value) => {
    check(value);
    return value;
  }, (value) => value);

/**
 * Makes an encoding optional. The value `missing` is read as undefined, and written for undefined.
 */
export const optional = <Value>(
  encoding: FieldEncoding<Value>,
  missing: Value,
  isMissing: (value: Value) => boolean = (value) => value === missing,
): FieldEncoding<Value | undefined> =>
  converted(encoding, (value) => isMissing(value) ? undefined : value, (value) => value ?? missing);

/**
 * Makes the encoding of a text, list or byte string optional. An empty value is read as undefined.
 * Unlike {@linkcode optional}, undefined is not written.
 */
export function omittable<Value extends { readonly length: number }>(
  encoding: FieldEncoding<Value>,
): FieldEncoding<Value | undefined> {
  return (scope, name) => {
    const { read, write } = encoding(scope, name);
    return {
      read: (struct) => {
        const value = read(struct);
        return value.length === 0 ? undefined : value;
      },
      write: (struct, value) => value !== undefined && write(struct, value),
    };
  };
}

/** Returns the reader and writer of a UInt64 field. */
export function integer(scope: FieldScope, name: string): Field<number> {
  const { byte, signed } = findSchemaField(scope, name, "integer");
  assert(!signed, 'the schema field "{}" is signed', name);
  return {
    read: (struct) => struct.integer(byte),
    write: (struct, value) => struct.integer(byte, value),
  };
}

/** Returns the reader and writer of an Int64 field. */
export function signedInteger(scope: FieldScope, name: string): Field<number> {
  const { byte, signed } = findSchemaField(scope, name, "integer");
  assert(signed, 'the schema field "{}" is unsigned', name);
  return {
    read: (struct) => struct.signedInteger(byte),
    write: (struct, value) => struct.signedInteger(byte, value),
  };
}

/** A UInt64 field for milliseconds, which are rounded up. */
export const duration: FieldEncoding<number> = converted(integer, (ms) => ms, roundUpMs);

/** Returns the reader and writer of a UInt32 field. */
export function uint32(scope: FieldScope, name: string): Field<number> {
  const byte = findSchemaField(scope, name, "uint32").offset;
  return {
    read: (struct) => struct.uint32(byte),
    write: (struct, value) => struct.uint32(byte, value),
  };
}

const uint16At = (byte: number): Field<number> => ({
  read: (struct) => struct.uint16(byte),
  write: (struct, value) => struct.uint16(byte, value),
});

/** Returns the reader and writer of a UInt16 field. */
export function uint16(scope: FieldScope, name: string): Field<number> {
  return uint16At(findSchemaField(scope, name, "uint16").offset);
}

/** The newest data format that a node supports. Older builds omit it, so 0 means `FORMAT_MIN`. */
export const formatMax: FieldEncoding<number> = converted(uint16, (n) => n || FORMAT_MIN, (n) => n);

/**
 * Returns the encoding of an enum field. `names` must list the values of the schema's enum in
 * order.
 */
export const choice =
  <Name extends string>(names: readonly Name[]): FieldEncoding<Name> => (scope, name) => {
    const { byte, values } = findSchemaField(scope, name, "enum");
    assert(
      names.join() === values.join(),
      'the values of "{}" are {}, not {}',
      name,
      values,
      names,
    );
    return {
      read: (struct) => enumName(names, struct.uint16(byte)),
      write: (struct, value) => struct.uint16(byte, enumValue(names, value)),
    };
  };

/** Returns the reader and writer of a Bool field. */
export function bool(scope: FieldScope, name: string): Field<boolean> {
  const bit = findSchemaField(scope, name, "bool").offset;
  return { read: (struct) => struct.bool(bit), write: (struct, value) => struct.bool(bit, value) };
}

/** Returns the reader and writer of a Text field. */
export function text(scope: FieldScope, name: string): Field<string> {
  const { slot } = findSchemaField(scope, name, "text");
  return {
    read: (struct) => struct.text(slot),
    write: (struct, value) => struct.text(slot, value),
  };
}

/** Returns the reader and writer of a field that is a list of texts. */
export function texts(scope: FieldScope, name: string): Field<readonly string[]> {
  const { slot } = findSchemaField(scope, name, "textList");
  return {
    read: (struct) => struct.texts(slot),
    write: (struct, value) => struct.texts(slot, value),
  };
}

/**
 * Returns the reader and writer of a Data field. Reading returns a view of the message, not a copy.
 */
export function data(scope: FieldScope, name: string): Field<Uint8Array> {
  const { slot } = findSchemaField(scope, name, "data");
  return {
    read: (struct) => struct.data(slot),
    write: (struct, value) => struct.data(slot, value),
  };
}

/** A Data field that holds a 16-byte id. An empty field is read as the empty string. */
export const id: FieldEncoding<string> = converted(data, bytesToId, idToBytes);

export const ids: FieldEncoding<readonly string[]> = converted<Uint8Array, readonly string[]>(
  data,
  bytesToIds,
  idsToBytes,
);

/** Describes a nested struct. Use a codec for a struct that occurs in several places. */
type NestedStruct<Value> = Codec<Value> | FieldTable<Value>;

/**
 * Returns the given codec, or builds one from the given table. Never call it for each message,
 * because every new codec stays in `tableBinders`.
 */
function codecOfNested<Value>(layout: StructLayout, nested: NestedStruct<Value>): Codec<Value> {
  const codec = nested as Codec<Value>;
  const { size } = codec;
  // Every property of a table is a function.
  if (typeof size !== "object") return structCodec(layout, nested as FieldTable<Value>);
  assert(size === layout, "the schema field holds a {}, not a {}", layout.name, size.name);
  return codec;
}

/**
 * Returns the encoding of a nested struct. A null pointer is read as a struct with default values.
 *
 * @param sizeOf Returns the size to write, if it can be smaller than in the schema.
 */
export const struct = <Value>(
  nested: NestedStruct<Value>,
  sizeOf?: (value: Value) => StructSize,
): FieldEncoding<Value> =>
(scope, name) => {
  const { slot, layout } = findSchemaField(scope, name, "struct");
  const { read, write } = codecOfNested(layout, nested);
  return {
    read: (outer) => read(outer.struct(slot)),
    write: (outer, value) => write(outer.struct(slot, sizeOf?.(value) ?? layout), value),
  };
};

/** Returns the encoding of a nested struct whose null pointer is read as null. */
export function nullable<Value>(nested: NestedStruct<Value>): FieldEncoding<Value | null> {
  return (scope, name) => {
    const { slot } = findSchemaField(scope, name, "struct");
    const { read, write } = struct(nested)(scope, name);
    return {
      read: (outer) => outer.has(slot) ? read(outer) : null,
      write: (outer, value) => value !== null && write(outer, value),
    };
  };
}

/** Returns the encoding of a nested struct whose null pointer is read as undefined. */
export function optionalStruct<Value>(
  nested: NestedStruct<Value>,
): FieldEncoding<Value | undefined> {
  return optional(nullable(nested), null) as FieldEncoding<Value | undefined>;
}

/** Returns the encoding of a list of structs. */
export function list<Value>(nested: NestedStruct<Value>): FieldEncoding<readonly Value[]> {
  return (scope, name) => {
    const { slot, layout } = findSchemaField(scope, name, "structList");
    const { read, write } = codecOfNested(layout, nested);
    return {
      read: (outer) => outer.structs(slot).map(read),
      write: (outer, values) => outer.structs(slot, { size: layout, values }, write),
    };
  };
}

/** A list of node ids, stored as a list of `MemberId` structs. */
export const memberIds: FieldEncoding<readonly number[]> = converted(
  list({ id: integer }),
  (members): readonly number[] => members.map(({ id }) => id),
  (numbers) => numbers.map((id) => ({ id })),
);

/** Returns the reader and writer of the tag of the union in a struct. */
export function unionTagField(layout: StructLayout): Field<number> {
  return uint16At(layout.body.tagByte);
}

export interface UnionMember<Value> extends Field<Value> {
  readonly tag: number;
}

/**
 * Returns the tag, reader and writer of one member of the union in a struct. `encoding` may also
 * use the fields outside the union. The caller writes the tag.
 */
export function unionMember<Value>(
  layout: StructLayout,
  name: string,
  encoding: FieldEncoding<Value>,
): UnionMember<Value> {
  const scope = allLayoutFields(layout.body);
  const member = findSchemaField(scope, name);
  const own = member.kind === "group" ? allLayoutFields(member.body) : [member];
  return { tag: member.tag, ...encoding(own.concat(scope.filter(({ tag }) => tag < 0)), name) };
}

/** Maps each `type` string of the union `Value` to the encoding of the member with that name. */
export type UnionEncodings<Value extends { readonly type: string }, Common = unknown> = {
  readonly [Type in Value["type"]]: FieldEncoding<
    Omit<Extract<Value, { readonly type: Type }>, "type" | keyof Common>
  >;
};

/**
 * Builds the codec of a struct that has a union. The object's `type` property selects the union
 * member.
 */
export function unionCodec<Value extends { readonly type: string }, Common = unknown>(
  layout: StructLayout,
  encodings: UnionEncodings<Value, Common>,
  commonTable: FieldTable<Common> = {} as FieldTable<Common>,
): Codec<Value> {
  const { tagByte } = layout.body;
  const common = structCodec(layout, commonTable);
  const members: Record<string, UnionMember<object>> = {};
  const types: string[] = [];
  const bind = (type: string): UnionMember<object> => {
    const encoding = (encodings as unknown as Record<string, FieldEncoding<object>>)[type];
    assert(encoding !== undefined, 'the table has no member "{}"', type);
    return members[type] = unionMember(layout, type, encoding);
  };
  tableBinders.push(() => Object.keys(encodings).forEach(bind));
  return {
    size: layout,
    read: (struct) => {
      const tag = struct.uint16(tagByte);
      const type = types[tag] ??=
        allLayoutFields(layout.body).find((one) => one.tag === tag)?.name ?? "";
      const member = members[type] ?? bind(type);
      // Avoid object spread, which is slower.
      const value = Object.assign({ type }, common.read(struct), member.read(struct));
      return value as unknown as Value;
    },
    write: (struct, value) => {
      const { tag, write } = members[value.type] ?? bind(value.type);
      struct.uint16(tagByte, tag);
      common.write(struct, value as unknown as Common);
      write(struct, value);
    },
  };
}
