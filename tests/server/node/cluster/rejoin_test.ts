/** A node with a damaged disk rejoins as a new instance, and votes only after it has caught up. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError, RefusedError } from "../../../../src/base/errors.ts";
import { readIdentity } from "../../../../src/core/storage/directory/identity_file.ts";
import {
  rejoinDirectory,
  type RejoinOutcome,
} from "../../../../src/server/repair/rejoin_directory.ts";
import type { SimulatedNode } from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import type { NodeId } from "../../../../src/base/types.ts";
import { encodeKvQuery } from "../../../../src/wire/key_value/kv_codec.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";
import { encodePut } from "../../../kit/plain_put.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const GET = encodeKvQuery({ type: "get", key: bytes("k9") });

class RejoinWorld extends ClusterWorld {
  constructor() {
    super(11, { nodeCount: 3 });
  }

  async write(count: number): Promise<void> {
    for (let i = 0; i < count; i += 1) {
      await this.propose(encodePut(`k${i}`, "v"));
    }
  }

  /** Flips a bit in the log of a node that is down. */
  damage(node: SimulatedNode): void {
    const { disk } = node.machine;
    const path = `${node.dataPath}/log/${disk.list(`${node.dataPath}/log`)[0]!}`;
    const corruption = { path, offset: 0, mask: 1, mayHide: false };
    disk.corrupt(corruption);
    node.corruption = corruption;
  }

  rejoin(node: SimulatedNode, isNeeded = true): Promise<RejoinOutcome | Error> {
    node.machine.crash("kill");
    const path = node.dataPath;
    return this.outcomeOf(rejoinDirectory(node.machine.boot(), { path, isNeeded }));
  }

  /** Starts a node on the directory that `rejoin` has reset. */
  startFresh(node: SimulatedNode): void {
    node.machine.crash("power_loss");
    node.corruption = null;
    node.rules.startEmpty();
    this.cluster.start(node);
  }

  isVoter(id: NodeId): boolean {
    const members = this.cluster.leader?.running?.status().members ?? [];
    return members.some((member) => member.id === id && member.voter);
  }
}

/** Writes `count` keys, and then crashes node 3. */
async function crashedAfter(count: number, kind: "kill" | "power_loss") {
  const world = new RejoinWorld();
  await world.write(count);
  world.cluster.crash(world.node(3), kind);
  return { world, node: world.node(3) };
}

describe("a node with a damaged directory", () => {
  it("rejoins as a new instance, without a vote until it has caught up", async () => {
    const { world, node } = await crashedAfter(10, "power_loss");
    world.damage(node);
    world.cluster.start(node);
    await world.until(() => node.lastError !== null, { what: "node 3 refuses its data" });
    assert.ok(node.lastError instanceof BadDataError, String(node.lastError));
    assert.match(node.lastError.fix.join(), /raft recover rejoin --data/);
    const outcome = await world.rejoin(node);
    assert.ok(!(outcome instanceof Error), String(outcome));
    assert.ok(outcome.kept !== null);
    const old = outcome.identity.replaces[0]!;
    assert.notEqual(outcome.identity.instanceId, old);
    assert.ok(node.machine.disk.list(`${outcome.asidePath}/log`).length > 0, "the old log is kept");
    // A second rejoin changes nothing.
    const again = await world.rejoin(node, false);
    assert.ok(!(again instanceof Error) && again.kept === null, String(again));
    assert.equal(again.identity.instanceId, outcome.identity.instanceId);
    world.startFresh(node);
    await world.until(() => !world.isVoter(3), { what: "the lost instance has lost its vote" });
    await world.until(() => world.isVoter(3), { what: "node 3 votes again" });
    await world.until(() => node.watch.lastApplied >= 12, { what: "it has caught up" });
    const read = await world.outcomeOf(node.running!.raft.query(GET));
    assert.ok(!(read instanceof Error), String(read));
    // Node 3 is a full voter again, so the quorum survives the loss of node 2.
    world.cluster.crash(world.node(2), "kill");
    await world.write(2);
    const identity = await world.outcomeOf(readIdentity(node.machine.runtime!, node.dataPath));
    assert.ok(!(identity instanceof Error) && identity.born, String(identity));
    assert.deepEqual(identity.replaces, []);
  });

  it("cannot rejoin until the other nodes have a quorum", async () => {
    const { world, node } = await crashedAfter(3, "power_loss");
    world.cluster.crash(world.node(2), "kill");
    assert.ok(!(await world.rejoin(node) instanceof Error));
    world.startFresh(node);
    await world.pass(10_000);
    assert.equal(node.running?.raft.leader ?? null, null, "it does not participate");
    world.cluster.start(world.node(2));
    await world.until(() => node.watch.lastApplied >= 4 && world.isVoter(3), {
      what: "node 3 is back",
    });
  });

  it("refuses to rejoin if the directory is intact", async () => {
    const { world, node } = await crashedAfter(3, "kill");
    const outcome = await world.rejoin(node, false);
    assert.ok(outcome instanceof RefusedError, String(outcome));
    node.machine.crash("kill");
    world.cluster.start(node);
    await world.until(() => node.running?.raft.leader !== undefined, {
      what: "it starts as it is",
    });
  });
});
