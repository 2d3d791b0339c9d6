/**
 * The routes that read and write the key-value store.
 *
 * @module
 */
import { TTL_MS_MAX } from "../../../../base/limits.ts";
import type { Index } from "../../../../base/types.ts";
import {
  encodeTransaction,
  toTransactionResult,
} from "../../../../client/key_value/transaction.ts";
import { transaction } from "../../../../client/key_value/transaction_schema.ts";
import { fromByteString } from "../../../../base/text/byte_string.ts";
import { isInRange, rangeOfList, singleKeyRange } from "../../../../client/key_value/key_range.ts";
import { valueFault } from "../../../../stores/key_value/key_value_data.ts";
import {
  decodeKvResult,
  encodeKvCommand,
  encodeKvQuery,
} from "../../../../wire/key_value/kv_codec.ts";
import {
  type KvCommand,
  type KvItem,
  type KvOperation,
  type KvOperationResult,
  type KvQuery,
  type KvRange,
  type KvResult,
  NO_CONDITION,
  PLAIN_RANGE,
} from "../../../../wire/key_value/kv_messages.ts";
import { hasWrites } from "../../../../wire/key_value/kv_transaction_codec.ts";
import { entryJson, parseTransaction, transactionJson } from "../json_forms.ts";
import { compactedProblem, invalidRequest, Problem } from "../problems.ts";
import { entityTag, matchesRevision, percentEncode } from "../request_text.ts";
import {
  BYTES_MEDIA,
  bytesReply,
  durationParameter,
  JSON_MEDIA,
  jsonReply,
  READ_PROBLEMS,
  type Route,
  route,
  sendCommand,
  sendQuery,
  valuesReply,
  WRITE_PROBLEMS,
} from "../route.ts";
import { headers, parameters, results } from "../schemas.ts";
import { conditionFromHeaders, guardedWrite, type RevisionSet } from "./write_condition.ts";

type ResultOf<Type> = Extract<KvResult, { readonly type: Type }>;

const WRITTEN = ["ETag", "Idempotent-Replayed"] as const;

const get = route({
  operationId: "getKey",
  method: "GET",
  path: "/v1/kv/{key}",
  summary: "Read the value of a key",
  machine: "keyValue",
  parameters: parameters.get,
  headers: headers.conditionalRead,
  responses: {
    200: {
      description: "The value.",
      media: BYTES_MEDIA,
      headers: ["ETag", "Raft-Create-Revision", "Raft-Version", "Raft-Age-Ms"],
    },
    304: { description: "The key matches If-None-Match.", headers: ["ETag"] },
  },
  problems: [...READ_PROBLEMS, "not_found", "compacted", "condition_failed"],
  async handle(call) {
    const { key, parameters: { revision }, responseHeaders } = call;
    let item: Omit<KvItem, "key"> | undefined;
    if (revision === undefined) {
      const result = await read(call, { type: "get", key });
      if (result.found) item = result;
    } else {[item] =
        (await read(call, { ...PLAIN_RANGE, keys: singleKeyRange(key), revision })).entries;}
    if (item === undefined) {
      throw new Problem("not_found", "The key does not exist", {
        fix: ["to list the keys: GET /v1/kv?prefix=PREFIX"],
      });
    }
    const { "If-Match": required, "If-None-Match": cached } = call.headers;
    if (required !== undefined && !matchesRevision(required, item.revision)) {
      throw conditionFailed(item.revision);
    }
    responseHeaders.etag = entityTag(item.revision);
    if (cached !== undefined && matchesRevision(cached, item.revision)) {
      return { status: 304, contentType: BYTES_MEDIA, body: "" };
    }
    responseHeaders["raft-create-revision"] = String(item.createRevision);
    responseHeaders["raft-version"] = String(item.version);
    return bytesReply(item.value);
  },
});

const put = route({
  operationId: "putKey",
  method: "PUT",
  path: "/v1/kv/{key}",
  summary: "Set the value of a key",
  machine: "keyValue",
  parameters: parameters.put,
  headers: headers.conditionalWrite,
  body: { description: "The value. Its Content-Type is ignored.", media: BYTES_MEDIA },
  responses: {
    200: { description: "Replaced.", media: JSON_MEDIA, schema: results.put, headers: WRITTEN },
    201: { description: "Created.", media: JSON_MEDIA, schema: results.put, headers: WRITTEN },
  },
  problems: [...WRITE_PROBLEMS, "condition_failed", "lease_not_found"],
  async handle(call) {
    const { key, body: value, parameters: { ttl, lease } } = call;
    if (lease !== undefined && ttl !== undefined) {
      throw invalidRequest("Cannot use both ttl and lease");
    }
    const fault = valueFault(value);
    if (fault !== null) throw new Problem("too_large", fault);
    const ttlMs = ttl === undefined
      ? 0
      : durationParameter(ttl, { name: "ttl", min: 1, max: TTL_MS_MAX });
    const condition = conditionFromHeaders(call.headers);
    const command = {
      type: "put",
      key,
      value,
      condition: "revisions" in condition ? NO_CONDITION : condition,
      returnPrevious: false,
      ...(ttlMs > 0 && { lifetime: { type: "ttl", ttlMs } as const }),
      ...(lease !== undefined && { lifetime: { type: "lease", leaseId: lease } as const }),
    } as const;
    const { revision, created } = await ("revisions" in condition
      ? writeIf(call, { ...command, keepValue: false, keepLease: false }, condition)
      : write(call, command));
    call.responseHeaders.etag = entityTag(revision);
    return jsonReply({ revision, created }, created ? 201 : 200);
  },
});

const remove = route({
  operationId: "deleteKey",
  method: "DELETE",
  path: "/v1/kv/{key}",
  summary: "Delete a key",
  machine: "keyValue",
  parameters: parameters.none,
  headers: headers.conditionalWrite,
  responses: {
    200: {
      description: "The key no longer exists. deleted is 0 if it did not exist before.",
      media: JSON_MEDIA,
      schema: results.delete,
      headers: ["Idempotent-Replayed"],
    },
  },
  problems: [...WRITE_PROBLEMS, "condition_failed"],
  async handle(call) {
    const { key } = call;
    const condition = conditionFromHeaders(call.headers);
    const { revision, count } = await ("revisions" in condition
      ? writeIf(
        call,
        { type: "delete", keys: singleKeyRange(key), returnPrevious: false },
        condition,
      )
      : write(call, { type: "delete", key, condition }));
    return jsonReply({ revision, deleted: count });
  },
});

const list = route({
  operationId: "listKeys",
  method: "GET",
  path: "/v1/kv",
  summary: "List one page of the keys with a prefix, in byte order",
  machine: "keyValue",
  parameters: parameters.list,
  headers: headers.none,
  responses: {
    200: {
      description: "The page.",
      media: JSON_MEDIA,
      schema: results.list,
      headers: ["Raft-Age-Ms"],
    },
  },
  problems: [...READ_PROBLEMS, "not_found", "compacted"],
  async handle(call) {
    const { prefix = "", after = "", limit = 0, values = true, revision = 0 } = call.parameters;
    const range = rangeOfList({
      type: "list",
      prefix: fromByteString(prefix),
      after: fromByteString(after),
      limit,
      withValues: values,
    });
    const page = await readListPage(call, { ...range, revision });
    const readAt = revision || page.revision;
    const last = page.more ? page.entries.at(-1) : undefined;
    return valuesReply({
      revision: readAt,
      items: page.entries.map((entry) => entryJson(entry, values)),
      more: page.more,
      next: last && nextPageUrl({ ...call.parameters, revision: readAt }, last.key),
    });
  },
});

const increment = route({
  operationId: "incrementKey",
  method: "POST",
  path: "/v1/increment/{key}",
  summary: "Add to a value that is a decimal integer. A missing key counts as 0",
  machine: "keyValue",
  parameters: parameters.increment,
  headers: headers.write,
  responses: {
    200: {
      description: "The new value.",
      media: JSON_MEDIA,
      schema: results.increment,
      headers: WRITTEN,
    },
  },
  problems: WRITE_PROBLEMS,
  async handle(call) {
    const { key, parameters: { by: amount = 1 } } = call;
    const { revision, value } = await write(call, { type: "increment", key, amount });
    call.responseHeaders.etag = entityTag(revision);
    return jsonReply({ revision, value });
  },
});

const transact = route({
  operationId: "runTransaction",
  method: "POST",
  path: "/v1/txn",
  summary: "Read and write several keys atomically",
  machine: "keyValue",
  parameters: parameters.read,
  headers: headers.write,
  body: {
    description: "The transaction. If it has no writes, it runs as a read.",
    media: JSON_MEDIA,
    schema: transaction,
  },
  responses: {
    200: {
      description: "The results of the then steps, or of the else steps if succeeded is false.",
      media: JSON_MEDIA,
      schema: results.transaction,
      headers: ["Idempotent-Replayed", "Raft-Age-Ms"],
    },
  },
  problems: [...WRITE_PROBLEMS, "too_stale", "not_found", "lease_not_found", "compacted"],
  async handle(call) {
    const sent = parseTransaction(call.body);
    const command = encodeTransaction(sent);
    const isWrite = hasWrites(command);
    const outcome = isWrite ? await sendCommand(call, encodeKvCommand(command)) : null;
    const result = outcome === null
      ? await read(call, command)
      : decodeExpectedResult(outcome.result, "transaction");
    // Check every cached result, because Idempotent-Replayed is absent if its origin is uncertain.
    if (outcome?.duplicate && hasUnrequestedKeys(result, command)) {
      delete call.responseHeaders["idempotent-replayed"];
      throw new Problem(
        "request_id_reused",
        "The Idempotency-Key was already used for a transaction that read different keys",
      );
    }
    const json = transactionJson(sent, toTransactionResult(sent, result, isWrite));
    return valuesReply({ succeeded: result.succeeded, revision: result.revision, ...json });
  },
});

export const keyRoutes: readonly Route[] = [get, put, remove, list, increment, transact];

async function read<Query extends KvQuery>(
  call: Parameters<typeof sendQuery>[0],
  query: Query,
): Promise<ResultOf<Query["type"]>> {
  return decodeExpectedResult<Query["type"]>(
    (await sendQuery(call, encodeKvQuery(query))).result,
    query.type,
  );
}

/**
 * A load balancer can send the next page of a stale listing to a node that lacks its revision. That
 * page is then read as a linearizable query.
 */
async function readListPage(
  call: Parameters<typeof sendQuery>[0],
  range: KvRange,
): Promise<ResultOf<"range">> {
  try {
    return await read(call, range);
  } catch (error) {
    const isFutureRevision = error instanceof Problem && error.code === "not_found";
    if (!isFutureRevision || call.parameters.consistency !== "stale") throw error;
    return await read({ ...call, parameters: {} }, range);
  }
}

async function write<Command extends KvCommand>(
  call: Parameters<typeof sendCommand>[0],
  command: Command,
): Promise<ResultOf<Command["type"]>> {
  return decodeExpectedResult<Command["type"]>(
    (await sendCommand(call, encodeKvCommand(command))).result,
    command.type,
  );
}

async function writeIf<Step extends KvOperation>(
  call: Parameters<typeof sendCommand>[0],
  step: Step,
  condition: RevisionSet,
): Promise<ResultOf<Step["type"]>> {
  const [result] = (await write(call, guardedWrite(step, { ...condition, key: call.key }))).results;
  if (result!.type === "range") throw conditionFailed(result!.entries[0]?.revision ?? 0);
  return result as ResultOf<Step["type"]>;
}

function decodeExpectedResult<Type extends string>(bytes: Uint8Array, type: Type): ResultOf<Type> {
  const result = decodeKvResult(bytes);
  if (result.type === type) return result as ResultOf<Type>;
  switch (result.type) {
    case "conditionFailed":
      throw conditionFailed(result.revision);
    case "invalid":
      throw invalidRequest(result.message);
    case "compacted":
      throw compactedProblem(result.keptFrom);
    case "leaseNotFound":
      throw new Problem("lease_not_found", `Lease ${result.leaseId} does not exist or has expired`);
    case "futureRevision":
      throw new Problem("not_found", "That revision does not exist yet", {
        fix: [`specify a revision up to ${result.revision}, or omit it to read the current data`],
      });
    case "keyNotFound":
      throw new Problem("not_found", "A put with keepValue or keepLifetime needs an existing key", {
        fix: [
          "add a comparison that checks that the key exists, or specify the value and the lifetime",
        ],
      });
    default:
      throw new Error(`Unexpected result of type "${result.type}", expected "${type}"`);
  }
}

/**
 * True if `result` has a key that `step` does not read. Before format 9, the digest of a
 * transaction excludes its reads, so a cached result can have keys that this client may not read.
 */
function hasUnrequestedKeys(result: KvOperationResult, step: KvOperation | undefined): boolean {
  if (result.type === "range") {
    return step?.type !== "range" || result.entries.some(({ key }) => !isInRange(key, step.keys));
  }
  if (result.type !== "transaction") return false;
  if (step?.type !== "transaction") return true;
  const steps = result.succeeded ? step.then : step.else;
  return result.results.some((one, at) => hasUnrequestedKeys(one, steps[at]));
}

function conditionFailed(revision: Index): Problem {
  const state = revision === 0 ? "the key does not exist" : `the revision is ${revision}`;
  return new Problem("condition_failed", `The condition does not hold: ${state}`, { revision });
}

function nextPageUrl(given: Readonly<Record<string, unknown>>, lastKey: Uint8Array): string {
  const kept = Object.entries(given).filter(([name]) => name !== "after")
    .map(([name, value]) => `${name}=${percentEncode(fromByteString(String(value)))}`);
  return `/v1/kv?${[...kept, `after=${percentEncode(lastKey)}`].join("&")}`;
}
