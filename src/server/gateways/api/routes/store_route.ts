/**
 * Declares routes that use the library's `KeyValueClient`, so that they can share its recipes.
 *
 * @module
 */
import type * as z from "zod/mini";
import { KeyValueClient } from "../../../../client/key_value/key_value_client.ts";
import { LeaseNotFoundError } from "../../../../client/key_value/key_value_response.ts";
import { Problem, type ProblemCode } from "../problems.ts";
import {
  type Reply,
  requestedFreshness,
  type Route,
  route,
  type RouteCall,
  sendCommand,
  WRITE_PROBLEMS,
} from "../route.ts";
import type { Fields } from "../validation.ts";

/** The errors of a write that ignores `Idempotency-Key`. */
export const UNKEYED_WRITE_PROBLEMS: readonly ProblemCode[] = WRITE_PROBLEMS
  .filter((code) => code !== "request_expired" && code !== "request_id_reused");

type StoreRoute<Parameters extends Fields, Headers extends Fields> =
  & Omit<Route<Parameters, Headers>, "machine" | "handle">
  & {
    handle(
      call: RouteCall<z.output<Parameters>, z.output<Headers>>,
      store: KeyValueClient,
    ): Promise<Reply | null>;
  };

/** Declares a route of the key-value store, whose handler also receives a key-value client. */
export function storeRoute<Parameters extends Fields, Headers extends Fields>(
  declaration: StoreRoute<Parameters, Headers>,
): Route {
  return route({
    ...declaration,
    machine: "keyValue",
    async handle(call) {
      try {
        return await declaration.handle(call, keyValueClientFor(call));
      } catch (error) {
        if (error instanceof LeaseNotFoundError) {
          throw new Problem("lease_not_found", error.message);
        }
        throw error;
      }
    },
  });
}

/** All reads are linearizable. The store cannot watch. */
function keyValueClientFor(
  call: RouteCall<unknown, Readonly<Record<string, unknown>>>,
): KeyValueClient {
  let key = call.headers["Idempotency-Key"] as string | undefined;
  return new KeyValueClient({
    query: (query) => call.cluster.query(query, requestedFreshness({})),
    async propose(command) {
      const outcome = await sendCommand({ ...call, headers: { "Idempotency-Key": key } }, command);
      // A grant whose lease id is taken sends a second command, which needs its own request id.
      key &&= `${key} next`;
      return { ...outcome, commandId: new Uint8Array(0) };
    },
  });
}
