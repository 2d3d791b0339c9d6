/**
 * The routes that grant, renew, show and revoke leases.
 *
 * @module
 */
import * as z from "zod/mini";
import { TTL_MS_MAX } from "../../../../base/limits.ts";
import type { Index } from "../../../../base/types.ts";
import {
  described,
  fields,
  flag,
  integer,
  namedSchema,
  optional,
} from "../../../../client/key_value/json_schema.ts";
import { LeaseNotFoundError } from "../../../../client/key_value/key_value_response.ts";
import { toByteString } from "../../../../base/text/byte_string.ts";
import { invalidRequest } from "../problems.ts";
import {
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

const leaseFields = {
  id: integer(1),
  ttlMs: described(integer(1), "The lease lasts this long after its grant or renewal was sent."),
};
const lease = namedSchema("Lease", z.object(leaseFields));

const grant = storeRoute({
  operationId: "grantLease",
  method: "POST",
  path: "/v1/leases",
  summary: "Create a lease, which expires unless it is renewed",
  parameters: fields({ ttl: optional(duration(), "The time to live. Default: 10s.") }),
  headers: headers.write,
  responses: {
    201: {
      description: "The new lease. A replayed grant does not renew it.",
      media: JSON_MEDIA,
      schema: lease,
      headers: ["Idempotent-Replayed"],
    },
  },
  problems: WRITE_PROBLEMS,
  async handle({ parameters: { ttl = "10s" } }, store) {
    const ttlMs = durationParameter(ttl, { name: "ttl", min: 1, max: TTL_MS_MAX });
    return jsonReply({ id: (await store.grantLease(ttlMs)).id, ttlMs }, 201);
  },
});

const renew = storeRoute({
  operationId: "renewLease",
  method: "POST",
  path: "/v1/leases/{id}",
  summary: "Renew a lease for its full time to live",
  parameters: parameters.none,
  // Idempotency-Key is ignored, because a replayed result would report a renewal without making one.
  headers: headers.none,
  responses: { 200: { description: "Renewed.", media: JSON_MEDIA, schema: lease } },
  problems: [...UNKEYED_WRITE_PROBLEMS, "lease_not_found"],
  async handle(call, store) {
    const { id, ttlMs } = await store.keepLeaseAlive(leaseIdFromPath(call));
    return jsonReply({ id, ttlMs });
  },
});

const show = storeRoute({
  operationId: "getLease",
  method: "GET",
  path: "/v1/leases/{id}",
  summary: "Read a lease without renewing it",
  parameters: parameters.none,
  headers: headers.none,
  responses: {
    200: {
      description: "The lease.",
      media: JSON_MEDIA,
      schema: namedSchema(
        "LeaseState",
        z.object({ ...leaseFields, remainingMs: integer(0), keyCount: integer(0) }),
      ),
    },
  },
  problems: [...READ_PROBLEMS, "lease_not_found"],
  async handle(call, store) {
    const { id, ttlMs, remainingMs, keyCount } =
      (await store.lease(leaseIdFromPath(call), { limit: 1 })).lease;
    return jsonReply({ id, ttlMs, remainingMs, keyCount });
  },
});

const revoke = storeRoute({
  operationId: "revokeLease",
  method: "DELETE",
  path: "/v1/leases/{id}",
  summary: "End a lease, delete its keys and release its locks",
  parameters: parameters.none,
  headers: headers.write,
  responses: {
    200: {
      description: "The lease no longer exists. revoked is false if it did not exist before.",
      media: JSON_MEDIA,
      schema: namedSchema(
        "RevokeResult",
        z.object({ revoked: flag(), deleted: described(integer(0), "The number of keys.") }),
      ),
      headers: ["Idempotent-Replayed"],
    },
  },
  problems: WRITE_PROBLEMS,
  async handle(call, store) {
    try {
      return jsonReply({
        revoked: true,
        deleted: (await store.revokeLease(leaseIdFromPath(call))).count,
      });
    } catch (error) {
      if (error instanceof LeaseNotFoundError) return jsonReply({ revoked: false, deleted: 0 });
      throw error;
    }
  },
});

export const leaseRoutes: readonly Route[] = [grant, renew, show, revoke];

function leaseIdFromPath({ key }: RouteCall): Index {
  const text = toByteString(key);
  if (/^[1-9]\d*$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw invalidRequest(
    "Invalid lease id in the path: expected the decimal id that POST /v1/leases returned",
    "use /v1/leases/ID with POST to renew the lease, GET to read it, or DELETE to revoke it",
  );
}
