/**
 * The zod schemas of the HTTP API. They validate the requests, and openapi.ts generates the OpenAPI
 * document from them. The `error` of a schema completes the sentence "expected …".
 *
 * @module
 */
import * as z from "zod/mini";
import { ENTITY_TAGS_MAX, LIST_ITEMS_MAX } from "../../../base/limits.ts";
import {
  described,
  fields,
  flag,
  integer,
  list,
  namedSchema,
  oneOf,
  optional,
  text,
} from "../../../client/key_value/json_schema.ts";
import { encoding, keyEncoding } from "../../../client/key_value/transaction_schema.ts";
import { type ProblemCode, PROBLEMS } from "./problems.ts";

function stringMatching(pattern: RegExp, error: string) {
  return z.string({ error }).check(z.regex(pattern, { error }));
}

/** Returns the schema of a duration with a unit, such as `30s`. */
export const duration = (): z.ZodMiniString<string> =>
  stringMatching(/^\d[\w.]*[a-z]$/, "a duration with a unit, such as 30s or 5m");

const freshness = {
  consistency: optional(
    oneOf("linearizable", "lease", "stale"),
    "The consistency level of a read. Default: linearizable. A stale read needs no quorum.",
  ),
  maxAge: optional(duration(), "For a stale read: the maximum age of the node's state."),
};
const revision = optional(integer(1), "Reads the state as it was at this revision.");
const prefix = optional(text(), "Selects the keys that start with these bytes. Default: all keys.");
const watching = {
  from: optional(integer(1), "The first revision to send. Default: only future changes."),
  previous: optional(flag(), "If true, each change includes the previous entry of its key."),
  ...freshness,
};

/** The query parameters of each kind of request. */
export const parameters = {
  none: fields({}),
  read: fields(freshness),
  get: fields({ revision, ...freshness }),
  put: fields({
    ttl: optional(duration(), "The time to live, such as 30s. Default: no expiry."),
    lease: optional(integer(1), "Deletes the key when this lease ends. Use it instead of ttl."),
  }),
  increment: fields({
    by: optional(integer(Number.MIN_SAFE_INTEGER), "The amount to add. Default: 1."),
  }),
  list: fields({
    prefix,
    after: optional(text(), "Returns only the keys that follow this key in byte order."),
    limit: optional(integer(1, LIST_ITEMS_MAX), "The maximum number of keys in the page."),
    values: optional(flag(), "If false, the items have no values. Default: true."),
    revision,
    ...freshness,
  }),
  subscribe: fields({
    input: optional(
      text(),
      "The input of the query, as JSON. Default: null. For the query sql of a SQL cluster, " +
        "it is one SELECT, as a string or as a Hrana statement.",
    ),
    ...freshness,
  }),
  watchKey: fields(watching),
  watchPrefix: fields({ prefix, ...watching }),
};

const idempotency = {
  "Idempotency-Key": optional(
    stringMatching(/^(?!""$)[\x20-\x7e]{1,128}$/, "1 to 128 ASCII characters, such as a UUID"),
    "A unique text for this write. Retries with the same text are applied once, within the " +
      "deduplication window.",
  ),
};

/** An entity tag, or a revision without quotes. The tags "0" and "*" are mistakes. */
const TAG = /(?:(?:W\/)?"(?![0*]")[^"\s]+"|(?:W\/)?[1-9]\d{0,15})/.source;
const etagListSchema = () =>
  stringMatching(
    new RegExp(
      `^(?:\\*|[ \\t,]*${TAG}(?:[ \\t]*,[ \\t,]*${TAG}){0,${ENTITY_TAGS_MAX - 1}}[ \\t,]*)$`,
    ),
    `*, or up to ${ENTITY_TAGS_MAX} ETags such as "12"; use If-None-Match: * for a key that must ` +
      "not exist",
  );

/** The request headers of each kind of request. */
export const headers = {
  none: fields({}),
  write: fields(idempotency),
  conditionalWrite: fields({
    "If-Match": optional(
      etagListSchema(),
      "The key must have one of these ETags, or must exist for *.",
    ),
    "If-None-Match": optional(
      etagListSchema(),
      "The key must have none of these ETags, or must not exist for *.",
    ),
    ...idempotency,
  }),
  conditionalRead: fields({
    "If-Match": optional(text(), "The response is 412 unless the key has one of these ETags."),
    "If-None-Match": optional(text(), "The response is 304 if the key has one of these ETags."),
  }),
  subscribe: fields({
    "Last-Event-ID": optional(
      stringMatching(/^(?:\d{1,15}(?:-[0-9a-f]{32})?)?$/, "the id of an event, such as 12"),
      "The first result is not older than the event with this id. For SQL, the id is " +
        "INDEX-CLUSTER_ID, and the response is 410 after a restore.",
    ),
  }),
  watch: fields({
    "Last-Event-ID": optional(
      stringMatching(
        /^(?:\d{1,16}(?:\.[1-9]\d{0,8})?)?$/,
        "the id of an event, such as 12 or 12.3",
      ),
      "Resumes after the event with this id. It takes precedence over the parameter from.",
    ),
  }),
};

const entryFields = {
  key: text(),
  keyEncoding,
  value: z.optional(text()),
  encoding,
  revision: integer(0),
  createRevision: integer(0),
  version: integer(0),
};
const entry = namedSchema("Entry", z.object(entryFields));

const stepResult: z.ZodMiniType = namedSchema(
  "StepResult",
  z.union([
    z.object({ created: flag(), previous: z.optional(entry) }),
    entry,
    described(z.null(), "The result of a get step for a key that does not exist."),
    z.object({ items: list(entry), more: flag() }),
    z.object({ deleted: integer(0), previous: z.optional(list(entry)) }),
    z.object({ succeeded: flag(), results: list(z.lazy(() => stepResult)) }),
  ]),
);

/** The JSON responses. They are not validated at run time. */
export const results = {
  put: namedSchema("PutResult", z.object({ revision: integer(1), created: flag() })),
  delete: namedSchema("DeleteResult", z.object({ revision: integer(0), deleted: integer(0, 1) })),
  increment: namedSchema(
    "IncrementResult",
    z.object({ revision: integer(1), value: integer(Number.MIN_SAFE_INTEGER) }),
  ),
  list: namedSchema(
    "Page",
    z.object({
      revision: described(integer(0), "The revision at which the keys were read."),
      items: list(entry),
      more: flag(),
      next: optional(
        text(),
        "The path and query of the next page, at the same revision. Present if more is true.",
      ),
    }),
  ),
  transaction: namedSchema(
    "TransactionResult",
    z.object({ succeeded: flag(), revision: integer(0), results: list(stepResult) }),
  ),
  change: namedSchema(
    "Change",
    z.object({
      op: oneOf("put", "delete", "expire"),
      ...entryFields,
      previous: z.optional(entry),
    }),
  ),
  problem: namedSchema(
    "Problem",
    z.object({
      type: text(),
      title: text(),
      status: integer(400, 599),
      detail: text(),
      code: oneOf(...Object.keys(PROBLEMS) as ProblemCode[]),
      applied: described(oneOf("no", "yes", "unknown"), "Whether the write took effect."),
      fix: described(list(text()), "Suggested steps to resolve the error."),
      why: z.optional(list(text())),
      revision: optional(integer(0), "For condition_failed: the key's revision, or 0."),
      keptFrom: optional(integer(0), "For compacted: the oldest available revision."),
      idempotencyKey: optional(
        text(),
        "For a write without an Idempotency-Key whose outcome is unknown: the key for a retry.",
      ),
    }),
  ),
};
