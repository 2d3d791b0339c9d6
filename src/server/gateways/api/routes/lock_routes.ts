/**
 * The routes that acquire, show and release the locks of client/recipes/lock.ts.
 *
 * @module
 */
import * as z from "zod/mini";
import { API_LOCK_WAIT_MS_MAX } from "../../../../base/limits.ts";
import { toText } from "../../../../base/text/escaped_text.ts";
import {
  described,
  fields,
  flag,
  integer,
  list,
  namedSchema,
  optional,
  text,
} from "../../../../client/key_value/json_schema.ts";
import { encoding } from "../../../../client/key_value/transaction_schema.ts";
import { type LockPlace, lockPlaces, queueKey } from "../../../../client/recipes/lock.ts";
import { valueFault } from "../../../../stores/key_value/key_value_data.ts";
import { LockAttempt } from "./lock_attempt.ts";
import { invalidRequest, Problem } from "../problems.ts";
import {
  BYTES_MEDIA,
  durationParameter,
  JSON_MEDIA,
  jsonReply,
  READ_PROBLEMS,
  type Route,
  type RouteCall,
  WRITE_PROBLEMS,
} from "../route.ts";
import { duration, headers, parameters } from "../schemas.ts";
import { storeRoute, UNKEYED_WRITE_PROBLEMS } from "./store_route.ts";

const entry = namedSchema(
  "LockEntry",
  z.object({
    token: described(integer(1), "The fencing token. Each holder has a greater one than the last."),
    leaseId: integer(1),
    key: described(text(), "While the lock is held, the createRevision of this key is the token."),
    value: text(),
    encoding,
  }),
);

function positiveIntSchema(what: string, description: string): z.ZodMiniInt {
  return described(z.int({ error: what }).check(z.gte(1, { error: what })), description);
}

const lease = positiveIntSchema(
  "the id that POST /v1/leases returned",
  "The id of the client's lease.",
);

const acquire = storeRoute({
  operationId: "acquireLock",
  method: "POST",
  path: "/v1/locks/{name}",
  summary: "Acquire a lock. A repeated request with the same lease keeps its queue position",
  parameters: fields({
    lease,
    wait: optional(duration(), "How long to wait. The wait does not renew the lease. Default: 0s."),
  }),
  // Idempotency-Key is ignored, because a replayed result could report a lock that has been lost.
  headers: headers.none,
  body: { description: "A value that identifies the client to other clients.", media: BYTES_MEDIA },
  responses: { 200: { description: "The lock is held.", media: JSON_MEDIA, schema: entry } },
  problems: [...UNKEYED_WRITE_PROBLEMS, "lease_not_found", "lock_not_acquired"],
  async handle(call, store) {
    const { body: value, parameters: { lease: leaseId, wait = "0s" } } = call;
    const fault = valueFault(value);
    if (fault !== null) throw new Problem("too_large", fault);
    const waitMs = durationParameter(wait, { name: "wait", min: 0, max: API_LOCK_WAIT_MS_MAX });
    const attempt = new LockAttempt(call, {
      store,
      name: lockNameFromPath(call),
      leaseId,
      value,
      waitMs,
    });
    return jsonReply(holderJson(await attempt.acquire()));
  },
});

const show = storeRoute({
  operationId: "getLock",
  method: "GET",
  path: "/v1/locks/{name}",
  summary: "Read the holders of a lock, and its waiters in order",
  parameters: parameters.none,
  headers: headers.none,
  responses: {
    200: {
      description: "The lock is held.",
      media: JSON_MEDIA,
      schema: namedSchema(
        "Lock",
        z.object({
          name: text(),
          holder: entry,
          holders: described(list(entry), "A semaphore can have several holders."),
          waiting: list(entry),
        }),
      ),
    },
  },
  problems: [...READ_PROBLEMS, "not_found"],
  async handle(call, store) {
    const name = lockNameFromPath(call);
    const queue = await lockPlaces(store, name);
    const holders = queue.filter(({ isHolder }) => isHolder).map(holderJson);
    const waiting = queue.slice(holders.length).map(holderJson);
    if (holders.length > 0) return jsonReply({ name, holder: holders[0], holders, waiting });
    throw new Problem("not_found", "The lock is not held", {
      fix: ["to acquire it: POST /v1/locks/NAME?lease=ID"],
    });
  },
});

const release = storeRoute({
  operationId: "releaseLock",
  method: "DELETE",
  path: "/v1/locks/{name}",
  summary: "Release a lock, or leave its queue. The lease remains",
  parameters: fields({
    lease,
    // Without the token, a delayed release would end a later acquisition with the same lease.
    token: positiveIntSchema(
      "the token that POST /v1/locks/NAME returned",
      "The token of the acquisition.",
    ),
  }),
  headers: headers.write,
  responses: {
    200: {
      description: "This acquisition has ended. If released is false, nothing was changed.",
      media: JSON_MEDIA,
      schema: namedSchema("ReleaseResult", z.object({ released: flag() })),
      headers: ["Idempotent-Replayed"],
    },
  },
  problems: WRITE_PROBLEMS,
  async handle(call, store) {
    const { lease: leaseId, token } = call.parameters;
    const key = queueKey(lockNameFromPath(call), leaseId);
    const { succeeded } = await store.transaction({
      compare: [{ key, createRevision: token }, { key, leaseId }],
      then: [{ delete: key }],
    });
    return jsonReply({ released: succeeded });
  },
});

export const lockRoutes: readonly Route[] = [acquire, show, release];

function lockNameFromPath({ key }: RouteCall): string {
  const name = toText(key);
  if (name !== null) return name;
  throw invalidRequest("The name of the lock is not UTF-8", "percent-encode the name as UTF-8");
}

function holderJson({ token, leaseId, key, value: bytes }: LockPlace): z.output<typeof entry> {
  const value = toText(bytes);
  if (value !== null) return { token, leaseId, key, value };
  return { token, leaseId, key, value: bytes.toBase64(), encoding: "base64" };
}
