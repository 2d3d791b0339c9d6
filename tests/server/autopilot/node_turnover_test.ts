/** Machine replacement by an orchestrator: readiness of new nodes, and --leave-on-stop. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import { leaveOnStop } from "../../../src/server/library/leave.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { NodePages } from "../../../src/server/pages/node_pages.ts";
import type { FleetMachine } from "../../../src/tools/simulator/fleet/fleet_machine.ts";
import { sliceOf } from "../../kit/slice.ts";
import { commandWith, FleetWorld, idOf } from "./fleet_world.ts";

/** The part of the default --stop-timeout that is available for leaving and stopping. */
const STOP_MS = 4_500;

const NO_REPLACE = { replaceAfterMs: 600_000 };

/** Stops the machines at the same instant. Their disks never come back. */
async function stopTogether(world: FleetWorld, machines: FleetMachine[], timeoutMs = STOP_MS) {
  const startMs = world.nowMs;
  await world.settle(Promise.all(
    machines.map(async (machine) => {
      const { clock } = machine.machine.runtime!;
      await leaveOnStop(machine.node!, { clock, logger: silentLogger, timeoutMs });
      world.retire(machine);
    }).map((stop, at) =>
      // The autopilot may end the process before the stop resolves.
      Promise.race([stop, new Promise<void>((resolve) => machines[at]!.onProcessEnd = resolve)])
    ),
  ));
  assert.ok(world.nowMs - startMs <= timeoutMs, `took ${world.nowMs - startMs} ms`);
  for (const machine of machines) world.retire(machine);
}

async function addSpares(world: FleetWorld, count: number): Promise<FleetMachine[]> {
  const spares: FleetMachine[] = [];
  for (let at = 0; at < count; at += 1) spares.push(await world.join());
  await world.healthy();
  return spares;
}

/** Writes 1 MB. */
async function fill(world: FleetWorld): Promise<void> {
  const store = new KeyValueClient(world.leader.node!.client);
  const putAll = async (): Promise<void> => {
    for (let at = 0; at < 50; at += 1) await store.put(`${at}`, new Uint8Array(20_000));
  };
  await world.settle(putAll());
}

/** Writes 1 MB, and starts spares that need about ten seconds to copy it. */
async function addSlowSpares(world: FleetWorld, count: number): Promise<FleetMachine[]> {
  await fill(world);
  const old = world.machines;
  const spares = Array.from({ length: count }, () => world.add());
  for (const spare of spares) {
    for (const { host } of old) world.world.network.link(host, spare.host).bytesPerMs = 100;
    spare.start();
  }
  await world.waitUntil(
    () => spares.every(({ hasLeader }) => hasLeader),
    "the spares follow the leader",
  );
  return spares;
}

async function isReady(world: FleetWorld, { node }: FleetMachine): Promise<boolean> {
  const pages = new NodePages({ readings: () => node?.readings() ?? null, usage: () => null });
  return (await world.settle(pages.respond("/readyz"))).status === 200;
}

async function assertTakenOver(world: FleetWorld, spares: FleetMachine[]): Promise<void> {
  assert.deepEqual(world.voterIds, spares.map(idOf).sort((a, b) => a - b));
  await world.waitUntil(() => spares.some(({ node }) => node?.isLeader), "a former spare leads");
  assert.ok(await world.hasData());
}

describe("/readyz", () => {
  it("fails until a joining node has the data, also after a restart during the copy", async () => {
    const world = await FleetWorld.create(3, NO_REPLACE);
    const spare = (await addSlowSpares(world, 1))[0]!;
    await world.runFor(4_000);
    assert.equal(await isReady(world, spare), false);
    spare.crash("kill");
    spare.start();
    await world.waitUntil(() => spare.node !== null, "the spare restarts");
    assert.equal(await isReady(world, spare), false);
    await world.healthy();
    await world.runFor(2_000);
    assert.equal(await isReady(world, spare), true);
  });

  it("fails on a node with --join until it has the data", async () => {
    const world = await FleetWorld.withPeers();
    await fill(world);
    const endpoints = world.machines.map(({ address }) => address);
    const named = { nodeId: 4, formation: { kind: "join", endpoints, learner: false } } as const;
    const node = { ...commandWith().node, ...named };
    const joiner = world.add({ command: { findOptions: null, canSelfRepair: false, node } });
    for (const { host } of world.machines) {
      world.world.network.link(host, joiner.host).bytesPerMs = 100;
    }
    joiner.start();
    await world.waitUntil(() => joiner.node !== null, "the node starts");
    assert.equal(await isReady(world, joiner), false);
    await world.waitUntil(() => joiner.hasLeader, "the node follows the leader");
    await world.runFor(4_000);
    assert.equal(await isReady(world, joiner), false);
    await world.waitUntil(() => world.voterIds.includes(4), "the node is promoted");
    await world.runFor(2_000);
    assert.equal(await isReady(world, joiner), true);
  });

  it("fails on a node with --join that cannot reach its cluster", async () => {
    const world = await FleetWorld.withPeers();
    const endpoints = world.machines.map(({ address }) => address);
    for (const machine of world.machines) machine.crash("kill");
    const named = { nodeId: 4, formation: { kind: "join", endpoints, learner: false } } as const;
    const node = { ...commandWith().node, ...named };
    const joiner = world.add({ command: { findOptions: null, canSelfRepair: false, node } });
    joiner.start();
    await world.waitUntil(() => joiner.node !== null, "the node starts");
    await world.runFor(5_000);
    assert.equal(await isReady(world, joiner), false);
  });

  it("succeeds on a witness, also after a restart without a leader", async () => {
    const pair = { ...NO_REPLACE, expect: 2, voters: 2 };
    const world = await FleetWorld.create(2, pair);
    const witness = await world.join(commandWith({ ...pair, joinsAs: "addWitness" }));
    assert.equal(await isReady(world, witness), true);
    for (const machine of world.machines) machine.crash("kill");
    witness.start();
    await world.waitUntil(() => witness.node !== null, "the witness restarts");
    assert.equal(await isReady(world, witness), true);
  });

  it("fails on a restarted voter until it has applied its log", async () => {
    const world = await FleetWorld.create(3, NO_REPLACE);
    const voter = world.machines.find((machine) => machine !== world.leader)!;
    const others = world.machines.filter((machine) => machine !== voter).map(({ host }) => host);
    const links = { from: [voter.host], to: others, bothWays: true };
    voter.crash("kill");
    world.world.network.cut(links);
    voter.start();
    await world.waitUntil(() => voter.node !== null, "the voter restarts");
    // The replay reads the log from the disk.
    voter.machine.disk.stall(5_000);
    assert.equal(await isReady(world, voter), false);
    world.world.network.mend(links);
    await world.runFor(4_000);
    assert.deepEqual([voter.hasLeader, await isReady(world, voter)], [true, false]);
    await world.runFor(2_000);
    assert.equal(await isReady(world, voter), true);
  });

  it("succeeds on restarted members that have data and no leader", async () => {
    const world = await FleetWorld.create(3, NO_REPLACE);
    const restarted = [world.leader, ...await addSpares(world, 1)];
    for (const machine of world.machines) machine.crash("kill");
    for (const machine of restarted) machine.start();
    await world.runFor(3_000);
    for (const machine of restarted) assert.equal(await isReady(world, machine), true);
  });
});

describe("leaveOnStop", () => {
  for (const count of sliceOf([3, 2, 1], { oneIn: 3 })) {
    it(`promotes the spares to voters if all voters stop at the same time (spares: ${count})`, async () => {
      const world = await FleetWorld.create(3, NO_REPLACE);
      const voters = world.machines;
      const spares = await addSpares(world, count);
      await stopTogether(world, voters);
      await assertTakenOver(world, spares);
    });
  }

  it("does not promote a spare that is also stopping", async () => {
    const world = await FleetWorld.create(3, NO_REPLACE);
    const voters = world.machines;
    const [stopping, ...spares] = await addSpares(world, 4);
    await stopTogether(world, [...voters, stopping!]);
    await assertTakenOver(world, spares);
  });

  it("waits for spares that are catching up", async () => {
    const world = await FleetWorld.create(3, NO_REPLACE);
    const voters = world.machines;
    const spares = await addSlowSpares(world, 3);
    await stopTogether(world, voters, 60_000);
    await assertTakenOver(world, spares);
  });

  it("removes none of the stopping voters from the cluster if no spare catches up in time", async () => {
    const world = await FleetWorld.create(3, NO_REPLACE);
    const voters = world.machines;
    await addSlowSpares(world, 3);
    await stopTogether(world, voters);
    assert.deepEqual(world.voterIds, [1, 2, 3]);
  });

  it("replaces both stopping servers with spares in a cluster with a witness", async () => {
    const pair = { ...NO_REPLACE, expect: 2, voters: 2 };
    const world = await FleetWorld.create(2, pair);
    const servers = world.machines;
    const witness = await world.join(commandWith({ ...pair, joinsAs: "addWitness" }));
    const spares = [await world.join(), await world.join()];
    await world.runFor(3_000);
    await stopTogether(world, servers);
    await assertTakenOver(world, [witness, ...spares]);
  });
});
