/** Only an operator releases a hold on an upgrade, and a hold without effect is reported. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { leaveOnStop } from "../../../src/server/library/leave.ts";
import { removalMayUnblockUpgrade } from "../../../src/server/node/cluster/upgrade_holds.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import type {
  FleetCommand,
  FleetMachine,
} from "../../../src/tools/simulator/fleet/fleet_machine.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import { configurationOf, machineVersionOf } from "../../../src/base/types.ts";
import { commandWith, FleetWorld, idOf, LONG_MS } from "./fleet_world.ts";

/** Restarts a machine with a state machine that supports versions 1 and 2. */
function restart(machine: FleetMachine, holdVersion = false): void {
  const machineVersions = { oldest: 1, newest: 2 };
  const stateMachine = Object.assign(new KeyValueStore(), { machineVersions });
  machine.crash("kill");
  machine.command = withOptions(machine.command, { stateMachine, holdVersion });
  machine.start();
}

async function deploy(world: FleetWorld, machine: FleetMachine, holdVersion = false) {
  restart(machine, holdVersion);
  await world.waitUntil(() => machine.hasLeader, "it follows a leader");
}

function withOptions(command: FleetCommand, options: Partial<FleetCommand["node"]>): FleetCommand {
  return { ...command, node: { ...command.node, ...options } };
}

/** Three voters and a spare that all support version 2. One voter holds version 1. */
async function heldCluster(): Promise<{ world: FleetWorld; holder: FleetMachine }> {
  const world = await FleetWorld.create(4);
  const [holder] = world.followers;
  await deploy(world, holder, true);
  for (const machine of world.machines) if (machine !== holder) await deploy(world, machine);
  await world.healthy();
  return { world, holder };
}

async function assertHeldBySpare(world: FleetWorld, holder: FleetMachine): Promise<void> {
  await world.runFor(2 * LONG_MS);
  assert.ok(world.hasVoters(3));
  assert.deepEqual(world.configuration!.spares, [idOf(holder)]);
  assert.equal(machineVersionOf(world.configuration!), 1);
}

async function ignoredHoldCount(world: FleetWorld, machine: FleetMachine): Promise<number> {
  return (await world.eventsOf(machine)).split('"hold_ignored"').length - 1;
}

describe("an upgrade that a node blocks with holdVersion or holdFormat", () => {
  it("stays blocked after that node is replaced automatically, until an operator removes the node", async () => {
    const { world, holder } = await heldCluster();
    assert.equal(await ignoredHoldCount(world, holder), 0);
    holder.crash("kill");
    await assertHeldBySpare(world, holder);
    const command = `raft member remove ${idOf(holder)}`;
    assert.ok(world.leader.node!.status().notes.some((note) => note.includes(command)));
    await world.change("remove", holder);
    await world.waitUntil(
      () => machineVersionOf(world.configuration!) === 2,
      "version 2 is in use",
    );
  });

  it("stays blocked under a leader that never had a connection to that node", async () => {
    const { world, holder } = await heldCluster();
    for (const machine of world.machines) machine.crash("kill");
    for (const machine of world.machines) if (machine !== holder) restart(machine);
    await assertHeldBySpare(world, holder);
    await deploy(world, holder);
    await world.waitUntil(
      () => machineVersionOf(world.configuration!) === 2,
      "version 2 is in use",
    );
  });

  it("stays blocked if that node fails before any other node runs the new release", async () => {
    const world = await FleetWorld.create(4);
    const [holder] = world.followers;
    await deploy(world, holder, true);
    await world.healthy();
    holder.crash("kill");
    await assertHeldBySpare(world, holder);
  });

  it("stays blocked if that node stops with --leave-on-stop, although the node gives up its vote", async () => {
    const { world, holder } = await heldCluster();
    const { clock } = holder.machine.runtime!;
    void leaveOnStop(holder.node!, { clock, logger: silentLogger, timeoutMs: 4_500 });
    await world.end(holder);
    assert.ok(!world.voterIds.includes(idOf(holder)));
    await assertHeldBySpare(world, holder);
  });

  it("does not prevent the removal of a dead member if a reachable member also blocks the upgrade", async () => {
    const { world, holder } = await heldCluster();
    const dead = world.followers.find((machine) => machine !== holder)!;
    await deploy(world, dead, true);
    await world.healthy();
    world.retire(dead);
    await world.healthy();
    assert.equal(machineVersionOf(world.configuration!), 1);
  });

  it("prevents the removal of an unreachable witness that may be the only node that sets holdFormat", () => {
    const configuration = configurationOf([], 7);
    const declared = { formatMax: 8, holdsFormat: false };
    const reachable = [{ isWitness: false, declared }];
    const isKept = (own: typeof declared | null) =>
      removalMayUnblockUpgrade({ isWitness: true, declared: own }, reachable, configuration);
    const kept = [{ ...declared, holdsFormat: true }, null, declared].map(isKept);
    assert.deepEqual(kept, [true, true, false]);
  });

  it("a node on which holdVersion or holdFormat has no effect logs that once and still starts", async () => {
    const world = await FleetWorld.create(2, { expect: 2, voters: 2 });
    const machines = [
      await world.join(withOptions(commandWith(), { holdFormat: true })),
      await world.join(withOptions(commandWith(), { holdVersion: true })),
    ];
    await world.write();
    await world.runFor(LONG_MS);
    for (const machine of machines) assert.equal(await ignoredHoldCount(world, machine), 1);
  });

  it("a witness refuses holdVersion, also if only its data directory makes it a witness", async () => {
    const world = await FleetWorld.create(2, { expect: 2, voters: 2 });
    const command = commandWith({ joinsAs: "addWitness" });
    const witness = await world.join(command);
    for (const isFlagged of [true, false]) {
      witness.crash("kill");
      witness.command = withOptions(command, { holdVersion: true, witness: isFlagged });
      witness.start();
      assert.match(await world.end(witness), /holdVersion on a witness/);
    }
  });
});
