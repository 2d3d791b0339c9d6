/** A stale snapshot contains every write that its node knows to be committed, or it is refused. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RefusedError } from "../../../../src/base/errors.ts";
import type { SnapshotSource } from "../../../../src/client/administration/snapshot_download.ts";
import { RaftClient } from "../../../../src/client/raft_client.ts";
import { encodePut } from "../../../kit/plain_put.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";

const PUT = encodePut("key", new Uint8Array(1));

class RescueWorld extends ClusterWorld {
  /** The index of the last acknowledged write. */
  acknowledged = 0;

  static async written(seed: string, hasSnapshot = true): Promise<RescueWorld> {
    const world = new RescueWorld(seed, { nodeCount: 3 });
    await world.propose(PUT);
    await world.pass(500);
    if (hasSnapshot) await world.settle(world.raftOf(1).triggerSnapshot());
    await world.propose(PUT);
    await world.pass(500);
    world.acknowledged = world.raftOf(1).status().commitIndex;
    return world;
  }

  raftOf(id: number) {
    return this.node(id).running!.raft;
  }

  crash(...ids: number[]): void {
    for (const id of ids) this.cluster.crash(this.node(id), "kill");
  }

  async restart(id: number): Promise<void> {
    this.crash(id);
    this.cluster.start(this.node(id));
    await this.until(() => this.node(id).running !== null, { what: "the restart" });
  }

  /** Without `id`, the client chooses the node. */
  async download(id?: number): Promise<SnapshotSource> {
    const runtime = this.world.addMachine(`client at ${this.nowMs}`).boot();
    const client = new RaftClient({ runtime, endpoints: this.cluster.addresses });
    const from = id === undefined ? {} : { endpoint: this.cluster.addressOf(id) };
    try {
      const download = await this.settle(client.openSnapshot({ consistency: "stale", ...from }));
      download.close();
      return download.source;
    } finally {
      client.close();
    }
  }
}

const namesRecovery = (error: unknown): boolean =>
  error instanceof RefusedError && error.fix.some((step) => step.includes("raft recover apply"));

describe("a snapshot download with stale consistency", () => {
  for (const [what, hasSnapshot] of [["an older", true], ["no", false]] as const) {
    it(`is refused by a node that restarted without a quorum and has ${what} snapshot`, async () => {
      const world = await RescueWorld.written("restarted", hasSnapshot);
      world.crash(2, 3);
      await world.restart(1);
      await assert.rejects(world.settle(world.raftOf(1).openSnapshot("stale")), namesRecovery);
      await assert.rejects(world.download(), namesRecovery);
    });
  }

  it("is served by a restarted node whose snapshot covers its whole log", async () => {
    const world = await RescueWorld.written("covered");
    world.crash(2, 3);
    await world.settle(world.raftOf(1).triggerSnapshot());
    await world.restart(1);
    assert.equal((await world.download()).index, world.acknowledged);
  });

  it("waits until a restarted node with a leader has applied its log", async () => {
    const world = await RescueWorld.written("replaying");
    await world.restart(1);
    const reader = await world.settle(world.raftOf(1).openSnapshot("stale"));
    assert.ok(reader.snapshot.meta.lastIncludedIndex >= world.acknowledged);
  });

  it("is served by a surviving node that did not restart", async () => {
    const world = await RescueWorld.written("survivor");
    const survivor = world.cluster.leader!.id === 3 ? 2 : 3;
    world.crash(1, 5 - survivor);
    await world.pass(5_000);
    // Node 1 must not form a quorum with the survivor.
    const [one, other] = [world.node(1).machine.name, world.node(survivor).machine.name];
    world.world.network.cut({ from: [one], to: [other] });
    world.world.network.cut({ from: [other], to: [one] });
    world.cluster.start(world.node(1));
    await world.pass(1_000);
    const { nodeId, index, uncommittedEntries } = await world.download();
    assert.deepEqual([nodeId, index, uncommittedEntries], [
      survivor,
      world.acknowledged,
      undefined,
    ]);
  });

  it("counts an acknowledged entry as uncommitted if the surviving node missed its commit", async () => {
    const world = await RescueWorld.written("uncommitted");
    const leader = world.cluster.leader!;
    const [survivor, other] = world.others(leader);
    world.crash(other!.id);
    await world.propose(PUT);
    world.world.network.cut({ from: [leader.machine.name], to: [survivor!.machine.name] });
    world.crash(leader.id);
    const { index, uncommittedEntries } = await world.download(survivor!.id);
    assert.deepEqual([index, uncommittedEntries], [world.acknowledged, 1]);
  });
});
