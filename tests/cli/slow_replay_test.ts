/** What operators see while a restarted node has stored its log, but has not applied it. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { nodeAddress, NodeLines } from "./node_lines.ts";

const REPLAY_MS = 6_000;

class ReplayLines extends NodeLines {
  async expect(line: string, wanted = 0): Promise<void> {
    const { exit, output, errors } = await this.run(line);
    assert.equal(exit, wanted, `raft ${line}: ${output}${errors}`);
  }

  /** Restarts node 2. Its replay is slow, because each read of its disk is slow after startup. */
  async restartSlowly(): Promise<void> {
    const links = { from: ["node-2"], to: ["node-1", "node-3"], bothWays: true };
    this.stopNode(2);
    this.world.network.cut(links);
    this.startNode(2);
    await this.pass(200);
    const slow = { minMs: REPLAY_MS, typicalMs: REPLAY_MS, tailChance: 0, tailMs: 0 };
    this.machineOf(2).disk.faults.readLatency = slow;
    this.world.network.mend(links);
    await this.pass(2_000);
  }
}

describe("a node that replays its log", () => {
  it("is reported as lagging, keeps `raft wait member` waiting, and is not chosen for a leadership transfer", async () => {
    const world = new ReplayLines(1);
    world.startNode(1, "--bootstrap");
    for (const id of [2, 3]) world.startNode(id, `--join ${nodeAddress(1)}`);
    await world.expect("wait healthy --voters 3 -t 20s");
    await world.expect("put a 1");
    await world.restartSlowly();
    const { members: [, { lag, applyLag }], commitIndex } = await world.document("status");
    assert.deepEqual([lag, applyLag], [0, commitIndex]);
    await world.expect("health", 4);
    await world.expect("wait member 2 caught-up -t 200ms", 4);
    await world.expect("wait member 2 voter -t 200ms", 4);
    await world.expect("transfer 2 -t 2s", 10);
    assert.equal((await world.document("drain 1")).leader, 3);
    await world.expect("wait member 2 voter -t 20s");
    await world.expect("health");
  });
});
