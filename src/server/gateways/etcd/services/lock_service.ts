/**
 * etcd's Lock service, for clients that do not implement the lock queue themselves (see
 * lock_queue.ts).
 *
 * @module
 */
import { singleKeyRange } from "../../../../client/key_value/key_range.ts";
import { HeaderResponse } from "../../../../wire/etcd/key_value_messages.ts";
import { LockRequest, LockResponse, UnlockRequest } from "../../../../wire/etcd/recipe_messages.ts";
import { expectResult } from "../cluster/refusal.ts";
import { type EtcdCalls, unary } from "../etcd_calls.ts";
import { checkKey } from "./key_value_service.ts";
import { awaitTurn } from "./lock_queue.ts";

export const LOCK_CALLS: EtcdCalls = {
  unary: {
    "v3lockpb.Lock/Lock": unary({
      request: LockRequest,
      response: LockResponse,
      json: ["lock/lock"],
      isLongLived: true,
      handle: async (client, { name, lease }, { signal }) => {
        const { key, revision } = await awaitTurn(client, { name, lease, value: null }, signal);
        return { header: client.responseHeader(revision), key };
      },
    }),
    "v3lockpb.Lock/Unlock": unary({
      request: UnlockRequest,
      response: HeaderResponse,
      json: ["lock/unlock"],
      handle: async (client, request, wait) => {
        checkKey(request);
        const { key } = request;
        const remove = {
          type: "delete",
          keys: singleKeyRange(key),
          returnPrevious: false,
        } as const;
        const command = { type: "transaction", compares: [], then: [remove], else: [] } as const;
        const { revision } = expectResult(await client.command(command, wait), "transaction");
        return { header: client.responseHeader(revision) };
      },
    }),
  },
};
