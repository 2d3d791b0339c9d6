/** Runs `raft recover retire` against full nodes in simulated time. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { retireCommand } from "../../../../src/client/administration/fork_advice.ts";
import { LineWorld } from "../line_world.ts";

describe("raft recover retire", () => {
  it("requires the cluster id and a confirmation, and reports a member that is down", async () => {
    const world = await LineWorld.withLeader(1);
    const { clusterId } = world.cluster.leader!.running!.raft;
    const other = "0".repeat(32);
    assert.equal((await world.run("recover retire shop")).exit, 2);
    assert.equal((await world.run(`recover retire ${other} --confirm ${other}`)).exit, 8);
    const unconfirmed = await world.run(`recover retire ${clusterId} --cluster default --json`);
    assert.equal(unconfirmed.exit, 10);
    assert.match(JSON.parse(unconfirmed.errors).error.fix[0], / -e \S+ --cluster default$/);
    assert.equal((await world.run(`recover retire ${clusterId} --confirm ${other}`)).exit, 10);
    assert.equal((await world.run("health")).exit, 0);
    world.cluster.crash(world.node(3), "kill");
    const printed = retireCommand({ clusterId, addresses: world.endpoints.slice(0, 1) });
    const { ended } = world.start([...printed.split(" ").slice(1), "-o", "json"]);
    // Run the scheduler directly, because the simulated cluster treats any node exit as a defect.
    const { scheduler } = world.world;
    await scheduler.run({ untilMs: scheduler.nowMs + 10_000 });
    const { exit, output } = await ended;
    const { members } = JSON.parse(output) as { members: { retired: boolean }[] };
    assert.deepEqual([exit, members.map(({ retired }) => retired)], [5, [true, true, false]]);
  });
});
