/**
 * A member whose data volume is not mounted bootstraps a second cluster at its old address. That
 * node must stop, and the other members must keep running.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DeniedError } from "../../../../src/base/errors.ts";
import { RECENT_BOOTSTRAP_MS } from "../../../../src/server/node/cluster/bootstrap_guard.ts";
import type { ClusterFormation } from "../../../../src/server/node/options/node_options.ts";
import { addressOf, change, MembershipWorld, type MemberStart } from "./membership_world.ts";

const ALONE: ClusterFormation = { kind: "bootstrap" };
/** Simulates a start without the data volume mounted. */
const UNMOUNTED: MemberStart = { formation: ALONE, dataPath: "/empty", isForeign: true };

function checkStopped(world: MembershipWorld): void {
  const { ended, failure } = world.node(1);
  assert.ok(ended?.error instanceof DeniedError, String(ended?.error));
  assert.match(failure, /Node 1 was started on an empty data directory \("\/empty"\)/);
  assert.match(failure, /node-[23]:7238 reports that .* already a member of cluster [0-9a-f]{32}/);
}

describe("a node that bootstraps while it is a member of another cluster", () => {
  it("stops when its original cluster connects to it, and stops again on restart unless it is given its original data directory", async () => {
    const world = await MembershipWorld.grown("three", 3);
    world.start(1, UNMOUNTED);
    await world.until(() => world.node(1).ended !== null, { withinMs: 5_000 });
    checkStopped(world);
    const startedMs = world.world.scheduler.nowMs;
    await world.startUntilEnded(1, UNMOUNTED);
    checkStopped(world);
    assert.ok(world.world.scheduler.nowMs - startedMs < 100, "it needs no second notification");
    world.start(1, { formation: ALONE });
    await world.settledAndWorking([1, 2, 3]);
  });

  it("stops if the other cluster has only two members, while the member that still has the data keeps running", async () => {
    const world = await MembershipWorld.grown("two", 2);
    world.start(1, UNMOUNTED);
    await world.until(() => world.node(1).ended !== null, { withinMs: 10_000 });
    checkStopped(world);
    await world.pass(30_000);
    assert.equal(world.node(2).ended, null);
    world.start(1, { formation: ALONE });
    await world.settledAndWorking([1, 2]);
  });

  it("stops even if it bootstrapped from a peer list that names only itself instead of with --bootstrap", async () => {
    const list: ClusterFormation = { kind: "peers", peers: [{ id: 1, address: addressOf(1) }] };
    const world = await MembershipWorld.grown("list", 1, { formation: list });
    world.start(1, { formation: list });
    world.start(2);
    await world.settled([1, 2]);
    world.start(1, { ...UNMOUNTED, formation: list });
    await world.until(() => world.node(1).ended !== null, { withinMs: 10_000 });
    checkStopped(world);
  });

  it("is not stopped if the other cluster has removed it, even if a member that missed the removal still dials it", async () => {
    const world = await MembershipWorld.grown("removed", 4);
    world.kill(4);
    await world.change(change("remove", 1));
    await world.until(() => world.node(1).ended !== null);
    world.start(1, UNMOUNTED);
    world.start(4);
    await world.settled([2, 3, 4]);
    await world.pass(10_000);
    assert.equal(world.node(1).ended, null);
  });

  it("a node keeps running if a bootstrapping node merely lists it as a peer, which does not make it a member of another cluster", async () => {
    const world = await MembershipWorld.grown("meant", 1);
    const peers = [1, 9].map((id) => ({ id, address: addressOf(id) }));
    await world.startUntilEnded(9, { formation: { kind: "peers", peers }, isForeign: true });
    await world.pass(5_000);
    assert.equal(world.node(1).ended, null);
  });

  it("keeps running if the other cluster knows its address only from the otherAddresses option, not from its configuration", async () => {
    const world = await MembershipWorld.grown("elsewhere", 3);
    const otherAddresses = [{ id: 1, address: "node-1:7000" }];
    for (const id of [2, 3]) {
      world.start(id, { otherAddresses });
      await world.settled([1, 2, 3]);
    }
    world.start(1, { ...UNMOUNTED, port: 7000 });
    await world.pass(30_000);
    assert.equal(world.node(1).ended, null);
  });

  it("keeps running if the cluster that it bootstrapped is no longer new when the other cluster contacts it", async () => {
    const world = await MembershipWorld.grown("old", 2);
    world.kill(2);
    // A long heartbeat interval makes the idle hour cheap to simulate.
    world.start(1, { ...UNMOUNTED, heartbeatMs: 2_000, electionTimeoutMs: 5_000 });
    await world.pass(RECENT_BOOTSTRAP_MS);
    world.start(2);
    await world.pass(30_000);
    assert.deepEqual([world.node(1).ended, world.node(2).ended], [null, null]);
  });
});
