import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LeaseNotFoundError } from "../../../src/client/key_value/key_value_response.ts";
import { campaign } from "../../../src/client/recipes/election.ts";
import { keepLease, type KeptLease } from "../../../src/client/recipes/kept_lease.ts";
import { acquireLock } from "../../../src/client/recipes/lock.ts";
import { DeniedError } from "../../../src/base/errors.ts";
import { replaceCluster } from "../../server/node/replace_cluster.ts";
import { type ClientMachine, RecipeWorld } from "./recipe_world.ts";

const TTL_MS = 6_000;

/** Creates a client that keeps a lease alive, and a key attached to that lease. */
async function keeper(world: RecipeWorld): Promise<ClientMachine & { lease: KeptLease }> {
  const machine = world.client("keeper");
  const { store, runtime } = machine;
  const lease = await world.outcomeOf(keepLease(store, { ttlMs: TTL_MS, runtime }));
  assert.ok(!(lease instanceof Error), String(lease));
  const lifetime = { type: "lease", leaseId: lease.id } as const;
  await world.outcomeOf(store.put("here", "yes", { lifetime }));
  return { ...machine, lease };
}

describe("keepLease", () => {
  it("keeps its keys beyond the TTL and across leader changes", async () => {
    const world = new RecipeWorld(1);
    const { store, lease } = await keeper(world);
    for (let round = 0; round < 2; round += 1) {
      await world.changeLeader();
      await world.pass(TTL_MS * 1.5);
    }
    assert.equal(lease.lost.aborted, false);
    assert.equal(await world.outcomeOf(store.getText("here")), "yes");
    await world.outcomeOf(lease.release());
    assert.equal(await world.outcomeOf(store.getText("here")), null);
  });

  it("reports the lease as lost when a third of the TTL is left if the client is partitioned, before its keys expire", async () => {
    // Some seeds also change the leader, which may only slow down the cluster's clock.
    for (let seed = 1; seed <= 4; seed += 1) {
      const world = new RecipeWorld(seed);
      const keeping = await keeper(world);
      const { lease } = keeping;
      const other = world.client("other");
      let leftMs = 0;
      lease.lost.addEventListener("abort", () => leftMs = lease.remainingMs);
      await world.pass(seed * 700);
      world.cutOff(keeping);
      if (seed % 2 === 0) await world.changeLeader();
      // The key must exist until `remainingMs` reaches 0 for the holder.
      await world.pass(lease.remainingMs - 200);
      assert.equal(await world.outcomeOf(other.store.getText("here")), "yes");
      while (await world.outcomeOf(other.store.getText("here")) !== null) await world.pass(10);
      assert.equal(lease.remainingMs, 0, `key expired ${lease.remainingMs} ms too early`);
      assert.ok(Math.abs(leftMs - TTL_MS / 3) < 20, `lost with ${leftMs} ms left`);
    }
  });

  it("is lost soon after another client revokes it", async () => {
    const world = new RecipeWorld(3);
    const { lease } = await keeper(world);
    await world.outcomeOf(world.client("other").store.revokeLease(lease.id));
    await world.pass(TTL_MS / 3);
    assert.ok(lease.lost.reason instanceof LeaseNotFoundError);
  });

  it("does not revoke a pre-existing lease on release", async () => {
    const world = new RecipeWorld(4);
    const { store, runtime, lease } = await keeper(world);
    const kept = await world.outcomeOf(keepLease(store, { leaseId: lease.id, runtime }));
    assert.ok(!(kept instanceof Error));
    await world.outcomeOf(kept.release());
    assert.equal(await world.outcomeOf(store.getText("here")), "yes");
  });

  it("reports the lease as lost at the next renewal if the cluster was replaced by a new one", async () => {
    const world = new RecipeWorld(5);
    const { lease } = await keeper(world);
    await replaceCluster(world);
    await world.until(() => lease.lost.aborted, { what: "the loss" });
    assert.ok(lease.lost.reason instanceof DeniedError);
    assert.ok(lease.remainingMs > TTL_MS / 2, `lost with ${lease.remainingMs} ms left`);
  });

  it("reports a lock or an election as lost without waiting for the next renewal if the cluster was replaced by a new one", async () => {
    const world = new RecipeWorld(6);
    const { store, runtime } = world.client("holder");
    const options = { ttlMs: 3_600_000, runtime };
    const held = [
      await world.settle(acquireLock(store, "lock", options)),
      await world.settle(campaign(store, "election", "", options)),
    ];
    await replaceCluster(world);
    await world.until(() => held.every(({ lost }) => lost.aborted), { what: "the loss" });
    assert.ok(held.every(({ lost }) => lost.reason instanceof DeniedError));
  });
});
