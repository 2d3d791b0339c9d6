/** Membership changes through the CLI while a client writes. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../src/client/key_value/key_value_client.ts";
import { RaftClient } from "../../src/client/raft_client.ts";
import { nodeAddress, NodeLines } from "./node_lines.ts";

/** A client that increments a key in a loop and counts the acknowledged increments. */
class Counter {
  readonly #store: KeyValueClient;
  readonly #pause: () => Promise<void>;
  #isOver = false;
  readonly #ended: Promise<void>;
  #acknowledged = 0;

  constructor(world: NodeLines, endpoints: readonly string[]) {
    const runtime = world.world.addMachine("counter").boot();
    this.#store = new KeyValueClient(new RaftClient({ runtime, endpoints, timeoutMs: 60_000 }));
    this.#pause = () => new Promise((resolve) => void runtime.clock.setTimer(resolve, 1));
    this.#ended = this.#count();
  }

  async #count(): Promise<void> {
    while (!this.#isOver) {
      await this.#store.increment("counter");
      this.#acknowledged += 1;
      await this.#pause();
    }
  }

  /** Stops the client, and asserts that the stored value equals the acknowledged count. */
  async assertKept(world: NodeLines): Promise<void> {
    // The writes continue after the last change.
    await world.pass(100);
    this.#isOver = true;
    assert.equal(await world.outcomeOf(this.#ended), undefined);
    assert.ok(this.#acknowledged > 100, `${this.#acknowledged} writes`);
    assert.equal((await world.run("get counter")).output, String(this.#acknowledged));
  }
}

/** Bootstraps a cluster on the first node and joins the others. */
async function clusterOf(seed: number, ids: readonly number[]): Promise<NodeLines> {
  const world = new NodeLines(seed);
  const [first, ...others] = ids;
  world.startNode(first!, "--bootstrap --cluster blue");
  await world.document("wait leader");
  for (const id of others) join(world, id);
  await world.document(`wait healthy --voters ${ids.length} --timeout 20s`);
  return world;
}

function join(world: NodeLines, id: number, flags = "") {
  return world.startNode(id, `--join ${world.endpoints.join(",")} --cluster blue${flags}`);
}

async function voters(world: NodeLines): Promise<number[]> {
  const { members } = await world.document("member ls");
  return members.filter(({ voter }: { voter: boolean }) => voter).map(({ id }: { id: number }) =>
    id
  );
}

describe("a cluster managed through the CLI", () => {
  it("loses no write during add, promote, transfer, drain and replace", async () => {
    const world = await clusterOf(1, [1, 2, 3]);
    const counter = new Counter(world, world.endpoints);
    assert.deepEqual(await voters(world), [1, 2, 3]);

    const added = await world.document(`member add 4 ${nodeAddress(4)} --learner`);
    assert.match(added.next, /^raft start --id 4 .* --join .* --learner --cluster blue$/);
    join(world, 4, " --learner");
    await world.document("wait member 4 caught-up");
    assert.deepEqual(await voters(world), [1, 2, 3]);
    await world.document("member promote 4");
    await world.document("wait member 4 voter");

    assert.equal((await world.document("transfer 4")).leader.id, 4);
    await world.document("drain 4");
    assert.notEqual((await world.document("leader")).id, 4);
    assert.deepEqual(await voters(world), [1, 2, 3]);
    await world.document("undrain 4");
    await world.document("wait member 4 voter");

    // Replace node 2 as if its disk were lost. Then restart it with its old disk.
    world.stopNode(2);
    await world.document(`member replace 2 5 ${nodeAddress(5)}`);
    join(world, 5);
    await world.document("wait member 5 voter");
    assert.deepEqual(await voters(world), [1, 3, 4, 5]);
    const back = await world.outcome(world.startNode(2));
    assert.equal(back.exit, 8);
    assert.match(back.errors, /removed from/);
    await counter.assertKept(world);
  });

  it("elects a new leader if the leader is removed", async () => {
    const world = await clusterOf(2, [1, 2, 3, 4]);
    const { id } = await world.document("leader");
    await world.document(`member remove ${id}`);
    await world.document(`wait member ${id} gone`);
    await world.until(() => !world.isUp(id), { what: "the removed node to end" });
    // The data directory records the removal, so the node exits without contacting a peer.
    const { exit, errors } = await world.outcome(world.startNode(id));
    assert.equal(exit, 8);
    assert.match(errors, new RegExp(`Node ${id} was removed from cluster "blue"`));
    assert.match(errors, new RegExp(`fix: .*raft start --id ${id} --data NEW --join`));
    assert.notEqual((await world.document("leader")).id, id);
    assert.equal((await voters(world)).length, 3);
  });

  it("rejects a removal that would lose the quorum", async () => {
    const world = await clusterOf(3, [1, 2, 3]);
    const { id: leader } = await world.document("leader");
    const [down, other] = [1, 2, 3].filter((id) => id !== leader);
    world.stopNode(down!);
    const refused = await world.run(`member remove ${other} -o json`);
    assert.equal(refused.exit, 10);
    const { applied, why, fix } = JSON.parse(refused.errors).error;
    assert.equal(applied, "no");
    assert.match(why.join("\n"), /1 of 2 voters would be reachable, and 2 are needed/);
    assert.match(fix.join("\n"), new RegExp(`raft member remove ${other} --force`));
    assert.equal((await voters(world)).length, 3);
  });

  it("returns the original result for a request retried on a new leader", async () => {
    const world = await clusterOf(4, [1, 2, 3]);
    await world.document("put told aaaa");
    const put = `put told bbbb --previous --request-id raft-${"0".repeat(31)}1`;
    const original = await world.document(put);
    const { id } = await world.document("leader");
    await world.document(`transfer ${id % 3 + 1}`);
    const again = await world.document(put);
    assert.equal(original.previous.value, "aaaa");
    assert.deepEqual([again.previous, again.revision], [original.previous, original.revision]);
  });

  it("takes a snapshot on raft snapshot trigger", async () => {
    const world = await clusterOf(5, [1]);
    const { id, index } = await world.document("snapshot trigger");
    const { members: [member] } = await world.document("status");
    assert.equal(member.id, id);
    assert.ok(index > 0 && member.snapshotIndex >= index, `${member.snapshotIndex} of ${index}`);
  });
});
