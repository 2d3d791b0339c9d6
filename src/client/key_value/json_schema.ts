/**
 * Builders for the zod schemas of JSON transactions and of the HTTP API. The `error` of a schema
 * completes the sentence "expected …".
 *
 * @module
 */
import * as z from "zod/mini";

/** The descriptions for the OpenAPI document. A schema with an `id` becomes a named component. */
export const metadata: z.core.$ZodRegistry<{ id?: string; description?: string }> = z.registry();

/** Attaches a description to `schema` for the generated JSON Schema, and returns `schema`. */
export function described<Schema extends z.ZodMiniType>(
  schema: Schema,
  description: string,
): Schema {
  metadata.add(schema, { description });
  return schema;
}

/** Gives `schema` a name in the generated JSON Schema, and returns `schema`. */
export function namedSchema<Schema extends z.ZodMiniType>(id: string, schema: Schema): Schema {
  metadata.add(schema, { id });
  return schema;
}

export function optional<Schema extends z.ZodMiniType>(
  schema: Schema,
  description: string,
): z.ZodMiniOptional<Schema> {
  return z.optional(described(schema, description));
}

export function integer(min: number, max: number = Number.MAX_SAFE_INTEGER): z.ZodMiniNumberFormat {
  const error = `an integer from ${min} to ${max}`;
  return z.int({ error }).check(z.gte(min, { error }), z.lte(max, { error }));
}

export function oneOf<const Values extends readonly string[]>(
  ...values: Values
): z.ZodMiniEnum<z.core.util.ToEnum<Values[number]>> {
  return z.enum(values, { error: values.map((value) => `"${value}"`).join(" or ") });
}

/** Returns the schema of a boolean. */
export function flag(): z.ZodMiniBoolean<boolean> {
  return z.boolean({ error: "true or false" });
}

export function text(): z.ZodMiniString<string> {
  return z.string({ error: "a string" });
}

export function list<Item extends z.ZodMiniType>(item: Item): z.ZodMiniArray<Item> {
  return z.array(item, { error: "an array" });
}

/** Returns the schema of an object that rejects unknown fields. */
export function fields<Shape extends z.core.$ZodShape>(
  shape: Shape,
): z.ZodMiniObject<Shape, z.core.$strict> {
  return z.strictObject(shape, { error: "an object" });
}
