/**
 * The schema of a transaction in JSON, for `raft txn`, `POST /v1/txn` and the OpenAPI document.
 *
 * The format mirrors the objects that `KeyValueClient.transaction` accepts. A key or value that is
 * not UTF-8 is base64, and is marked with `keyEncoding` or `encoding`. The lifetime of a key is set
 * with `ttlMs` or `leaseId`.
 *
 * @module
 */
import * as z from "zod/mini";
import { TTL_MS_MAX } from "../../base/limits.ts";
import { fields, flag, integer, list, namedSchema, oneOf, optional, text } from "./json_schema.ts";

type Encoding = z.ZodMiniOptional<z.ZodMiniType<"base64">>;

export const keyEncoding: Encoding = optional(
  oneOf("base64"),
  "Present if the key or prefix is base64, not UTF-8.",
);
export const encoding: Encoding = optional(
  oneOf("base64"),
  "Present if the value is base64, not UTF-8.",
);

/** Null selects the default. Languages without booleans write 0 and 1. */
function optionalBooleanSchema(description: string): z.ZodMiniType {
  const fromNumber = z.transform((value) => value === 0 || value === 1 ? value === 1 : value);
  return optional(z.pipe(fromNumber, z.nullable(flag())), description);
}

/** Some programs encode everything, and put both markers on every step. */
const keyOnly = {
  keyEncoding,
  encoding: optional(oneOf("base64"), "Has no effect in this step. It requires keyEncoding."),
};
const returnPrevious = optionalBooleanSchema("If true, the result includes the previous entries.");
const revision = optional(integer(0), "Reads the state at this revision. 0 is the current state.");

export const compare: z.ZodMiniObject = namedSchema(
  "Compare",
  fields({
    key: optional(text(), "The key to check."),
    prefix: optional(text(), "Checks every key with this prefix. Use it instead of key."),
    keyEncoding,
    is: optional(oneOf("=", "!=", "<", ">"), "The operator. Default: =."),
    exists: z.optional(flag()),
    value: z.optional(text()),
    encoding,
    revision: z.optional(integer(0)),
    createRevision: z.optional(integer(0)),
    version: z.optional(integer(0)),
    leaseId: z.optional(integer(0)),
  }),
);

export const order: z.ZodMiniObject = fields({
  by: oneOf("key", "version", "createRevision", "revision", "value"),
  descending: optionalBooleanSchema("If true, the order is reversed."),
});

/** The kinds of steps, by the field that names the operation. */
export const operations: Readonly<Record<string, z.ZodMiniObject>> = {
  put: fields({
    put: text(),
    keyEncoding,
    value: z.optional(text()),
    encoding,
    ttlMs: z.optional(integer(1, TTL_MS_MAX)),
    leaseId: optional(integer(0), "Attaches the key to this lease. 0 is no lease."),
    keepValue: optional(flag(), "Keeps the current value. Use it instead of value."),
    keepLifetime: optionalBooleanSchema("Keeps the current time to live or lease."),
    returnPrevious,
  }),
  get: fields({ get: text(), ...keyOnly, revision }),
  list: fields({
    list: text(),
    ...keyOnly,
    limit: z.optional(integer(0)),
    withValues: optionalBooleanSchema("If false, the items have no values. Default: true."),
    order: z.optional(order),
    createRevisionMax: z.optional(integer(0)),
    revision,
  }),
  delete: fields({ delete: text(), ...keyOnly, returnPrevious }),
  deletePrefix: fields({ deletePrefix: text(), ...keyOnly, returnPrevious }),
};

const step: z.ZodMiniType = namedSchema(
  "Step",
  // Unlike `union`, `xor` reports the issues of all alternatives.
  z.xor([...Object.values(operations), z.lazy(() => transaction)], {
    error: "an object with put, get, list, delete, deletePrefix or then",
  }),
);

export const transaction: z.ZodMiniObject = namedSchema(
  "Transaction",
  fields({
    compare: optional(list(compare), "The conditions. Each has a key and one property to check."),
    then: optional(list(step), "The steps to run if all conditions are true."),
    else: optional(list(step), "The steps to run if any condition is false."),
  }),
);
