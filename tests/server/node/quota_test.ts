import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import { RefusedError } from "../../../src/base/errors.ts";
import { CountingWorld, PEERS } from "../../client/counting_world.ts";

const VALUE = "v".repeat(20_000);

describe("a quota", () => {
  it("makes every leader reject writes to a full store until keys are deleted", async () => {
    const run = new CountingWorld(16);
    const store = new KeyValueClient(run.client);
    await run.settle(Promise.all(PEERS.map(({ id }) => run.boot(id))));
    await run.settle(store.setQuota(100 * 1024));
    for (let i = 0; i < 6; i += 1) await run.settle(store.put(`key ${i}`, VALUE));
    const refused = async (write: () => Promise<unknown>): Promise<void> => {
      const outcome = await run.settle(write().catch((error) => error));
      assert.ok(outcome instanceof RefusedError, String(outcome));
      assert.match(outcome.message, /the store is full/);
      assert.equal(outcome.applied, "no");
    };
    await refused(() => store.put("more", "1"));

    const first = await run.leader();
    await run.settle(run.client.transferLeadership());
    assert.notEqual((await run.leader()).id, first.id);
    await refused(() => store.put("key 1", "1"));
    await refused(() => store.increment("n"));
    await refused(() => store.grantLease(60_000));
    assert.equal((await run.settle(store.get("more"))).found, false);

    await run.settle(store.delete("key 1"));
    await run.settle(store.delete("key 2"));
    await run.settle(store.put("more", "1"));
    run.client.close();
  });
});
