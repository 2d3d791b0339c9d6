import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import { CountingWorld, PEERS } from "../../client/counting_world.ts";

const HOUR_MS = 3_600_000;

describe("a lease", () => {
  it("survives a leader crash and a power loss on every node", async () => {
    const run = new CountingWorld(15);
    const store = new KeyValueClient(run.client);
    await run.settle(Promise.all(PEERS.map(({ id }) => run.boot(id))));
    const { id: leaseId } = await run.settle(store.grantLease(HOUR_MS));
    await run.settle(store.put("held", "1", { lifetime: { type: "lease", leaseId } }));

    const first = await run.leader();
    first.machine.crash("kill");
    await run.run(5_000);
    assert.notEqual((await run.leader()).id, first.id);
    assert.equal((await run.settle(store.lease(leaseId)))?.lease.keyCount, 1);

    for (const machine of run.machines) if (machine.runtime !== null) machine.crash("power_loss");
    await run.settle(Promise.all(PEERS.map(({ id }) => run.boot(id))));
    const kept = await run.settle(store.keepLeaseAlive(leaseId));
    assert.deepEqual([kept.remainingMs, kept.keyCount], [HOUR_MS, 1]);
    assert.equal((await run.settle(store.revokeLease(leaseId))).count, 1);
    assert.equal((await run.settle(store.get("held"))).found, false);
    run.client.close();
  });
});
