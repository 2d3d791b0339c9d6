/** Cluster bootstrap and discovery with the same command on every machine, on virtual time. */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { BOOTSTRAP_DELAY_MS, DISCOVERY_MS } from "../../../src/base/limits.ts";
import type { FleetMachine } from "../../../src/tools/simulator/fleet/fleet_machine.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import { FORMAT_FLOOR } from "../../../src/base/types.ts";
import { commandWith, FleetWorld, idOf, oldDirsOf, scenarios } from "./fleet_world.ts";
import { hasReasonCode } from "../../../src/base/reason_codes.ts";
import { CounterMachine } from "../../core/state_machine/counter_machine.ts";
import { until } from "../../kit/waiting.ts";

const LONG_WAIT_MS = 2 * BOOTSTRAP_DELAY_MS;

/** Restarts all machines on the given hosts, and checks that they keep their ids and data. */
async function move(world: FleetWorld, hosts: readonly string[]): Promise<void> {
  const { machines } = world;
  const ids = machines.map(idOf);
  for (const machine of machines) world.retire(machine);
  for (const [at, machine] of machines.entries()) {
    machine.host = hosts[at]!;
    world.register(machine);
    machine.start();
  }
  await world.healthy();
  assert.deepEqual([machines.map(idOf), machines.flatMap(oldDirsOf)], [ids, []]);
  assert.ok(await world.hasData());
}

describe("runAutopilot", () => {
  scenarios({
    "reports which initial members it waits for, and stops on request": async () => {
      const world = new FleetWorld();
      const [one, two, three] = [world.add(), world.add(), world.add()];
      one.start();
      two.start();
      await world.runFor(LONG_WAIT_MS);
      assert.match(one.waitReason!, /^host-3:7238 is unreachable, and may be a member/);
      world.retire(three);
      await world.waitUntil(
        () => /found 2 nodes of 3: host-1.*host-2/.test(one.waitReason!),
        "it says so",
      );
      one.stop();
      assert.deepEqual([await world.end(one), one.identity], ["stopped", null]);
    },

    "never counts a learner or a witness as an initial member": async () => {
      const world = new FleetWorld(commandWith({ expect: 1, voters: 1 }));
      const learner = world.add({ command: commandWith({ expect: 1, joinsAs: "addLearner" }) });
      const witness = world.add({ command: commandWith({ expect: 1, joinsAs: "addWitness" }) });
      const founder = world.add({ command: commandWith({ expect: 2, voters: 2 }) });
      for (const machine of world.machines) machine.start();
      await world.runFor(LONG_WAIT_MS);
      assert.equal(world.configuration, null);
      assert.match(founder.waitReason!, /found 1 node of 2/);
      world.add({ command: founder.command }).start();
      await world.waitUntil(() => world.hasVoters(3) && world.isMember(learner), "all have joined");
      assert.equal(world.configuration!.witness, idOf(witness));
      assert.deepEqual([world.learnerIds, world.configuration!.spares], [
        [idOf(learner)],
        undefined,
      ]);
    },

    "replaces an initial member that is destroyed before its node starts": async () => {
      const command = commandWith();
      const world = new FleetWorld({ ...command, node: { ...command.node, holdFormat: true } });
      for (const machine of [world.add(), world.add({ command }), world.add()]) machine.start();
      const hasBegun = ({ identity }: FleetMachine): boolean => identity !== null;
      // Each event belongs to one machine, so this stops before a second node starts.
      await until(world.world, () => world.machines.some(hasBegun), { withinMs: LONG_WAIT_MS });
      assert.equal(world.machines.filter(hasBegun).length, 1);
      world.retire(world.machines.findLast((machine) => !hasBegun(machine))!);
      await world.join();
      await world.healthy();
      assert.equal(world.configuration!.format, FORMAT_FLOOR);
    },

    "rejects a joining node whose state machine version is incompatible": async () => {
      const world = await FleetWorld.create(1, { expect: 1, voters: 1 });
      const machineVersions = { oldest: 2, newest: 2 };
      const stateMachine = Object.assign(new KeyValueStore(), { machineVersions });
      const { command } = world.leader;
      const newer = world.add({ command: { ...command, node: { ...command.node, stateMachine } } });
      newer.start();
      assert.match(await world.end(newer), /The joining node supports version 2 of the state/);
    },

    "neither bootstraps with nor admits a server that runs another kind of state machine":
      async () => {
        const command = commandWith({ expect: 2, voters: 2 });
        const world = new FleetWorld(command);
        const node = { ...command.node, stateMachine: new CounterMachine() };
        const [first, other] = [world.add(), world.add({ command: { ...command, node } })];
        for (const machine of world.machines) machine.start();
        await world.runFor(LONG_WAIT_MS);
        assert.deepEqual([first.identity, other.identity], [null, null]);
        world.retire(other);
        world.add().start();
        await world.waitUntil(() => world.hasVoters(2), "the cluster has formed");
        const late = world.add({ command: other.command });
        late.start();
        await world.end(late);
        assert.ok(hasReasonCode(late.exitReason, "machine_kind_differs"));
      },

    "finds its cluster again when all addresses have changed": async () => {
      const world = await FleetWorld.create(4);
      await move(world, world.machines.map(() => world.newHostName()));
    },

    "finds its cluster again when the addresses are swapped": async () => {
      const world = await FleetWorld.create(3);
      await move(world, ["host-2", "host-3", "host-1"]);
    },

    "probes a new node on schedule even if another address is unreachable": async () => {
      const world = await FleetWorld.create(1, { expect: 1, voters: 1 });
      const [member] = world.machines;
      const silent = world.add();
      silent.start();
      silent.crash("power_loss");
      const { machine, host } = world.add();
      const greetedMs: number[] = [];
      const onConnection = () => void greetedMs.push(world.nowMs);
      await world.settle(machine.boot(host).network.listen({ host, port: 7238, onConnection }));
      await world.waitUntil(() => greetedMs.length >= 3, `${member!.name} greets`);
      assert.ok(greetedMs[2]! - greetedMs[1]! < DISCOVERY_MS + 100, greetedMs.join());
    },

    "clears the fork alarm after the address that linked two clusters is gone": async () => {
      const world = await FleetWorld.create(1, { expect: 1, voters: 1 });
      const first = world.leader;
      const second = world.add();
      first.resolver.list = [first.address];
      second.resolver.list = [second.address];
      // The safety checkers support only one cluster.
      world.checkersForNode = () => null;
      second.start();
      await world.waitUntil(() => second.hasLeader, "the second cluster runs");
      const alarms = () => [first, second].map(({ node }) => node!.status().forkedClusterIds);
      first.resolver.list = [first.address, second.address];
      await world.waitUntil(
        () => alarms().every((ids) => ids?.length === 1),
        "both raise the alarm",
      );
      await world.runFor(30_000);
      assert.deepEqual(alarms().map((ids) => ids?.length), [1, 1]);
      first.resolver.list = [first.address];
      await world.waitUntil(() => alarms().every((ids) => !ids?.length), "both clear the alarm");
    },

    "takes over a cluster created with --peers and replaces its machines": async () => {
      const world = await FleetWorld.withPeers();
      for (const machine of world.machines) {
        machine.stop();
        await world.end(machine);
        machine.command = commandWith();
        machine.start();
        await world.healthy();
      }
      assert.deepEqual(world.machines.map(idOf), [1, 2, 3]);
      world.retire(world.machines[2]!);
      await world.join();
      await world.healthy();
      assert.deepEqual(world.voterIds, [1, 2, 4]);
      assert.ok(await world.hasData());
    },
  });
});
