/** Tests that a transaction with writes returns all keys of the ranges that it reads. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LIST_ITEMS_MAX } from "../../../../../src/base/limits.ts";
import { WHOLE_RANGE_FORMAT } from "../../../../../src/base/types.ts";
import { KEY_VALUE_CALLS } from "../../../../../src/server/gateways/etcd/services/key_value_service.ts";
import { put as storePut } from "../../../../stores/key_value/watched_replica.ts";
import { JsonClient } from "../json_client.ts";

const COUNT = LIST_ITEMS_MAX + 2;
const JOBS = { key: btoa("jobs/"), rangeEnd: btoa("jobs0") };
const GET = { requestRange: JOBS };
const DELETE = { requestDeleteRange: JOBS };
const put = (key: string) => ({ requestPut: { key: btoa(key) } });
const nested = (...success: object[]) => ({ requestTxn: { success } });

interface Response {
  readonly message?: string;
  readonly responses?: readonly {
    readonly response_range?: { readonly kvs?: readonly unknown[] };
    readonly response_txn?: Response;
  }[];
}

function keysReturned({ responses = [] }: Response): number[] {
  return responses.flatMap(({ response_range: range, response_txn: inner }) =>
    range === undefined ? keysReturned(inner ?? {}) : range.kvs?.length ?? 0
  );
}

function clientWithJobs(format: number): JsonClient {
  const client = new JsonClient();
  client.replica.store.useFormat(format);
  client.replica.apply(...Array.from({ length: COUNT }, (_, at) => storePut(`jobs/${at}`)));
  return client;
}

async function run(client: JsonClient, ...success: object[]): Promise<Response> {
  return await client.call(KEY_VALUE_CALLS, "kv/txn", { success }) as Response;
}

describe("an etcd transaction with writes", () => {
  const deleteNothing = { requestDeleteRange: { key: btoa("jobs/none") } };
  const cases: Record<string, readonly [steps: object[], keys: number[]]> = {
    "that it then deletes": [[GET, DELETE, GET], [COUNT, 0]],
    "within nested transactions": [[put("other"), nested(nested(GET)), nested(DELETE)], [COUNT]],
    "before and after it adds a key": [[GET, put("jobs/new"), GET], [COUNT, COUNT + 1]],
    "if it changes nothing": [[GET, deleteNothing], [COUNT]],
    "up to the limit": [[{ requestRange: { ...JOBS, limit: COUNT - 1 } }, DELETE], [COUNT - 1]],
  };
  for (const format of [WHOLE_RANGE_FORMAT - 1, WHOLE_RANGE_FORMAT]) {
    for (const [name, [steps, keys]] of Object.entries(cases)) {
      it(`returns a large range ${name}, in format ${format}`, async () => {
        assert.deepEqual(keysReturned(await run(clientWithJobs(format), ...steps)), keys);
      });
    }
  }

  it("returns a large range between two writes, or before format 14 reports that it was applied", async () => {
    const steps = [put("jobs/a"), GET, put("jobs/b")];
    const whole = await run(clientWithJobs(WHOLE_RANGE_FORMAT), ...steps);
    assert.deepEqual(keysReturned(whole), [COUNT + 1]);
    const { message } = await run(clientWithJobs(WHOLE_RANGE_FORMAT - 1), ...steps);
    assert.match(message!, /was applied/);
  });

  it("reports that it was applied if the history lacks the rest of a range", async () => {
    const client = clientWithJobs(WHOLE_RANGE_FORMAT);
    const { query } = client;
    client.query = async (...args) => {
      client.replica.apply(storePut("jobs/later"), storePut("jobs/last"));
      await client.command({ type: "compact", revision: client.node.lastRevision });
      return await query.apply(client, args);
    };
    assert.match((await run(client, GET, put("other"))).message!, /was applied/);
  });
});
