import assert from "node:assert/strict";
import { it } from "node:test";
import { SimulatedCluster } from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { SimulatedWorld } from "../../../../src/tools/simulator/world/simulated_runtime.ts";
import { till } from "../release_trials.ts";
import { until } from "../../../kit/waiting.ts";

const WAIT_MS_MAX = 30_000;

it("the simulated cluster adds a removed node back as a voter even if a bit is flipped in the node's old log", async () => {
  const world = new SimulatedWorld({ seed: 1 });
  const cluster = new SimulatedCluster({ world, nodeCount: 3 });
  const waitUntil = (condition: () => boolean, what: string) =>
    until(world, condition, {
      withinMs: WAIT_MS_MAX,
      errors: () => cluster.defects,
      what,
    });
  const node = cluster.nodes.find(({ id }) => id === 3)!;
  cluster.startAll();
  const isServed = () => cluster.nodes.every(({ watch }) => watch.lastApplied >= 2);
  await waitUntil(isServed, "every node has applied what the first leader wrote");
  cluster.members.takeOut([node.id], "remove");
  await waitUntil(() => node.removed && !node.up, "node 3 is removed");
  const { disk } = node.machine;
  const path = `${node.dataPath}/log/${disk.list(`${node.dataPath}/log`)[0]!}`;
  const corruption = { path, offset: 0, mask: 1, mayHide: false };
  disk.corrupt(corruption);
  node.corruption = corruption;
  assert.equal(cluster.spareCount, -1);
  cluster.members.takeBack([node.id]);
  await waitUntil(() => cluster.members.missingCount === 0, "node 3 votes again");
  assert.ok(node.running !== null);
  assert.equal(cluster.spareCount, 1);
});

it("the simulated cluster cannot afford to lose a node while its witness is a learner", async () => {
  const world = new SimulatedWorld({ seed: 1 });
  const cluster = new SimulatedCluster({ world, nodeCount: 3, witness: true });
  const { scheduler } = world;
  const runUntil = (condition: () => boolean) => until(world, condition, { withinMs: WAIT_MS_MAX });
  const voters = () => cluster.leader?.watch.configuration?.voters.map(({ id }) => id).join();
  cluster.startAll();
  await runUntil(() => cluster.spareCount === 1);
  const [demoted] = cluster.servers.filter((node) => node !== cluster.leader);
  cluster.members.takeOut([demoted!.id], "demote");
  await runUntil(() => voters() === `${cluster.leader?.id}`);
  // The leader cannot give the vote back to a witness that is down.
  cluster.crash(cluster.witness!, "kill");
  const settledMs = scheduler.nowMs + 5_000;
  await runUntil(() => scheduler.nowMs >= settledMs);
  cluster.members.takeBack([demoted!.id]);
  await runUntil(() => cluster.members.missingCount === 0);
  assert.equal(voters(), "1,2");
  assert.equal(cluster.spareCount, 0);
  cluster.start(cluster.witness!);
  await runUntil(() => cluster.spareCount === 1);
  assert.equal(voters(), "1,2,3");
});

it("reports a node that cannot apply an entry as a defect, with the state machine's error", async () => {
  const world = new SimulatedWorld({ seed: 1 });
  const upgrade = () => assert.fail("no such field");
  const createMachine = () => ({ ...till(1, 2), upgrade });
  const cluster = new SimulatedCluster({ world, nodeCount: 3, createMachine, mustAgree: true });
  cluster.startAll();
  await until(world, () => cluster.defects.length > 0, { withinMs: WAIT_MS_MAX });
  assert.match(String(cluster.defects[0]), /State machine: Node \d is stuck.*no such field/);
});
