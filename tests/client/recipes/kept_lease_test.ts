import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LeaseNotFoundError } from "../../../src/client/key_value/key_value_response.ts";
import { campaign } from "../../../src/client/recipes/election.ts";
import { keepLease, type KeptLease } from "../../../src/client/recipes/kept_lease.ts";
import { acquireLock } from "../../../src/client/recipes/lock.ts";
import { DeniedError, UnreachableError } from "../../../src/base/errors.ts";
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

  it("counts a renewal that succeeds after the next one was sent, from its own time of sending", async () => {
    const world = new RecipeWorld(7);
    const { store, runtime } = world.client("keeper");
    const ttlMs = 1_000;
    const lease = await world.settle(keepLease(store, { ttlMs, runtime }));
    // A renewal has four hops: to the leader, to a follower, and back.
    const hopMs = 80;
    const latency = { minMs: hopMs, typicalMs: hopMs, tailChance: 0, tailMs: hopMs };
    world.world.network.faults.latency = latency;
    await world.pass(ttlMs);
    const remaining: number[] = [];
    lease.onRenewal(({ remainingMs }) => remaining.push(remainingMs));
    await world.pass(5 * ttlMs);
    assert.equal(lease.lost.aborted, false);
    assert.equal(remaining.length, 20);
    assert.ok(Math.max(...remaining) <= ttlMs - 4 * hopMs, `remaining times: ${remaining}`);
  });

  it("renews at the new leader if the leader is paused", async () => {
    const world = new RecipeWorld(8);
    const { store, lease } = await keeper(world);
    world.cluster.leader!.machine.runtime!.process.pause();
    await world.pass(TTL_MS * 3);
    assert.equal(lease.lost.aborted, false);
    assert.equal(await world.settle(store.getText("here")), "yes");
  });

  it("renews through another node if the follower that forwards its requests is paused", async () => {
    const world = new RecipeWorld(9);
    await world.until(() => world.cluster.leader !== null, { what: "a leader" });
    const { leader } = world.cluster;
    const [forwarder, other] = world.others(leader);
    const { name, store, runtime } = world.client("keeper");
    const { network } = world.world;
    network.cut({ from: [name], to: [leader!.machine.name, other!.machine.name], bothWays: true });
    const lease = await world.settle(keepLease(store, { runtime }));
    network.mendAll();
    network.cut({ from: [name], to: [leader!.machine.name], bothWays: true });
    await world.pass(lease.ttlMs);
    forwarder!.machine.runtime!.process.pause();
    await world.pass(lease.ttlMs * 3);
    assert.equal(lease.lost.aborted, false);
  });

  it("reports the error of the last renewal as the reason for the loss", async () => {
    const world = new RecipeWorld(10);
    const { lease } = await keeper(world);
    for (const node of world.cluster.nodes) world.cluster.crash(node, "kill");
    await world.until(() => lease.lost.aborted, { what: "the loss" });
    assert.ok(lease.lost.reason instanceof UnreachableError, String(lease.lost.reason));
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
