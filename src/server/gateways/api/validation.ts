/**
 * Validates the parts of a request against their schemas, and explains the first fault.
 *
 * Unknown parameters and fields are rejected, because ignoring a misspelled one could change the
 * meaning of a write.
 *
 * @module
 */
import type * as z from "zod/mini";
import { nearestMatch } from "../../../base/text/nearest_match.ts";
import { invalidRequest, type Problem } from "./problems.ts";
import { parseQueryString } from "./request_text.ts";

export type Fields = z.ZodMiniObject<z.core.$ZodShape, z.core.$strict>;

/** A route that does not support these headers must reject them instead of ignoring them. */
const CONDITIONS = ["If-Match", "If-None-Match"];

const acceptsNone = new Set<Fields>();

export function readParameters<Schema extends Fields>(
  schema: Schema,
  query: string,
): z.output<Schema> {
  // Most requests have no query string, and most schemas have no required parameter.
  if (query === "" && acceptsNone.has(schema)) return {} as z.output<Schema>;
  const values: Record<string, unknown> = {};
  for (const [name, text] of parseQueryString(query)) {
    if (!Object.hasOwn(schema.shape, name)) throw unknownParameter(name, Object.keys(schema.shape));
    values[name] = coerceToSchemaType(schema.shape[name]!, text);
  }
  const parameters = validate(schema, values, "parameter");
  if (query === "") acceptsNone.add(schema);
  return parameters;
}

export function readHeaders<Schema extends Fields>(
  schema: Schema,
  request: { readonly method: string; header(name: string): string | null },
): z.output<Schema> {
  let values: Record<string, string> | null = null;
  for (const [name, lowerCase] of cachedHeaderNames(schema)) {
    const value = request.header(lowerCase);
    if (value !== null) (values ??= {})[name] = value;
  }
  for (const name of request.method === "POST" ? CONDITIONS : []) {
    if (request.header(name.toLowerCase()) === null) continue;
    throw invalidRequest(
      `This route does not support the header ${name}`,
      "use a conditional PUT or DELETE, or a transaction with compare",
    );
  }
  return values === null ? {} as z.output<Schema> : validate(schema, values, "header");
}

const headerNames = new Map<Fields, readonly (readonly [string, string])[]>();

/** Returns each header's name in the schema and in lower case. */
function cachedHeaderNames(schema: Fields): readonly (readonly [string, string])[] {
  const known = headerNames.get(schema);
  if (known !== undefined) return known;
  headerNames.set(schema, Object.keys(schema.shape).map((name) => [name, name.toLowerCase()]));
  return cachedHeaderNames(schema);
}

/** `kind` is the word for a member of `value` in an error message. */
function validate<Schema extends z.ZodMiniType>(
  schema: Schema,
  value: unknown,
  kind: "parameter" | "header" | "field",
): z.output<Schema> {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const issue = result.error.issues[0]!;
  const path = issue.path.map(String).join(".");
  if (issue.code === "unrecognized_keys") {
    throw invalidRequest(`Unknown ${kind} "${issue.keys[0]}"${path && ` in ${path}`}`);
  }
  const what = path === "" ? "body" : `${kind} "${path}"`;
  throw invalidRequest(`Invalid ${what}: expected ${issue.message}`);
}

/** Text that does not have the form of the schema's type is left for the schema to reject. */
function coerceToSchemaType(schema: z.core.$ZodType, text: string): unknown {
  const { type } = ((schema as z.ZodMiniOptional).def.innerType ?? schema)._zod.def;
  if (type === "number" && /^-?\d+$/.test(text)) return Number(text);
  if (type === "boolean" && (text === "true" || text === "false")) return text === "true";
  return text;
}

function unknownParameter(name: string, known: readonly string[]): Problem {
  const near = name.length > 64 ? undefined : nearestMatch(name, known);
  const expected = known.length === 0
    ? 'this route has no parameters; write a "?" in a key as %3F'
    : `expected one of: ${known.join(", ")}`;
  const fix = near === undefined ? expected : `did you mean "${near}"?`;
  return invalidRequest(`Unknown parameter "${name}"`, fix);
}
