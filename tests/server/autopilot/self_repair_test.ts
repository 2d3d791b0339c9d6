/** Which damage a node repairs automatically and which needs an operator, on virtual time. */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { QUARANTINES_MAX, SELF_REPAIR_PAUSE_MS } from "../../../src/base/limits.ts";
import {
  FLEET_DATA_PATH,
  type FleetMachine,
} from "../../../src/tools/simulator/fleet/fleet_machine.ts";
import { createMarkerFile } from "../../../src/core/storage/directory/directory_steps.ts";
import { readIdentity, writeIdentity } from "../../../src/core/storage/directory/identity_file.ts";
import { rejoinDirectory } from "../../../src/server/repair/rejoin_directory.ts";
import { numbersOf } from "../../kit/slice.ts";
import {
  commandWith,
  FleetWorld,
  idOf,
  LONG_MS,
  oldDirsOf,
  reasonsOf,
  scenarios,
} from "./fleet_world.ts";

const REFUSAL = "Cannot repair the data directory";

function logOf({ machine: { disk } }: FleetMachine): unknown[] {
  const folder = `${FLEET_DATA_PATH}/log`;
  return disk.list(folder).map((name) => [name, disk.content(`${folder}/${name}`)?.slice()]);
}

/** Corrupts a machine and checks that it exits with its files intact. Returns the reason. */
async function refusalOf(world: FleetWorld, machine: FleetMachine): Promise<string> {
  world.flipBit(machine);
  const before = [logOf(machine), oldDirsOf(machine)];
  assert.match(await world.end(machine), /\/log\//);
  assert.deepEqual([logOf(machine), oldDirsOf(machine)], before);
  return reasonsOf(machine, REFUSAL);
}

/** Corrupts a machine and checks that it rejoins as a voter with the same id. */
async function repair(world: FleetWorld, machine: FleetMachine): Promise<void> {
  const { nodeId, instanceId } = machine.identity!;
  world.flipBit(machine);
  await world.healthy();
  assert.ok(world.voterIds.includes(nodeId));
  assert.notEqual(machine.identity!.instanceId, instanceId);
  assert.ok(oldDirsOf(machine).includes(`replaced-${instanceId}`));
}

describe("selfRepair", () => {
  scenarios({
    "repairs a node that was started with --id and records an event": async () => {
      const world = await FleetWorld.withPeers();
      const { leader } = world;
      await repair(world, leader);
      assert.ok(await world.hasData());
      assert.match(await world.eventsOf(leader), /self_repair/);
    },

    "does not repair a node with --id whose identity file is corrupt": async () => {
      const world = await FleetWorld.withPeers();
      const [machine] = world.followers;
      world.flipBit(machine, "identity");
      assert.match(await world.end(machine), /identity/);
      assert.match(reasonsOf(machine, REFUSAL), /cannot get a new id without discovery/);
    },

    "replaces a voter that lost its id, even if its address changed": async () => {
      const world = await FleetWorld.create(3);
      const [machine] = world.followers;
      world.retire(machine);
      machine.host = world.newHostName();
      world.register(machine);
      world.flipBit(machine, "identity");
      await world.healthy();
      assert.equal(idOf(machine), 4);
    },

    "waits if a node that lost its id could be either of two voters": async () => {
      const world = await FleetWorld.create(5, { expect: 5, voters: 5 });
      const [machine, other] = world.followers;
      other.crash("kill");
      world.flipBit(machine, "identity");
      await world.runFor(LONG_MS);
      assert.match(
        machine.waitReason!,
        /cannot determine whether it is .*\(nodes \d.* \d\): start/,
      );
      assert.deepEqual(oldDirsOf(machine), []);
      other.start();
      await world.healthy(5);
    },

    "does not mistake a spare that lost its id for a voter that is down": async () => {
      const world = await FleetWorld.create(3, { replaceAfterMs: 10 * LONG_MS });
      const spare = await world.join();
      const [voter] = world.followers;
      voter.crash("kill");
      world.flipBit(spare, "identity");
      await world.runFor(LONG_MS);
      assert.deepEqual([world.voterIds, oldDirsOf(spare)], [[1, 2, 3], []]);
      voter.start();
      await world.waitUntil(() => world.isMember(spare) && spare.hasLeader, "it is back");
      assert.deepEqual(world.voterIds, [1, 2, 3]);
    },

    "restores the lost id of a drained spare": async () => {
      const world = await FleetWorld.create(3);
      const spare = await world.join();
      await world.change("drain", spare);
      world.flipBit(spare, "identity");
      await world.waitUntil(() => world.isMember(spare) && spare.hasLeader, "it is back");
      assert.deepEqual([idOf(spare), world.configuration!.drained], [4, [4]]);
    },

    "asks for --witness if a witness lost its identity and lacks the flag": async () => {
      const world = await FleetWorld.create(2, { expect: 2 });
      const witness = await world.join(commandWith({ joinsAs: "addWitness" }));
      witness.command = commandWith();
      world.flipBit(witness, "identity");
      await world.runFor(LONG_MS);
      assert.match(
        witness.waitReason!,
        /node 3, registered at the same address, is the witness: .* with --witness/,
      );
    },

    "restores the lost id of a witness, but gives a server a new id": async () => {
      const world = await FleetWorld.create(2, { expect: 2, voters: 2 });
      const witness = await world.join(commandWith({ joinsAs: "addWitness" }));
      await world.healthy();
      world.flipBit(witness, "identity");
      await world.healthy();
      assert.deepEqual([world.voterIds, oldDirsOf(witness)], [[1, 2, 3], ["replaced-unknown1"]]);
      const server = world.leader;
      world.flipBit(server, "identity");
      await world.healthy();
      assert.deepEqual([world.voterIds.slice(1), idOf(server)], [[3, 4], 4]);
      assert.ok(await world.hasData());
    },

    "restores the lost ids of a witness and a server without --voters": async () => {
      const world = await FleetWorld.create(2, { expect: 2, replaceAfterMs: null });
      const witness = await world.join(commandWith({ joinsAs: "addWitness" }));
      for (const machine of [witness, world.leader]) {
        await world.waitUntil(() => world.hasVoters(3), "all vote");
        world.flipBit(machine, "identity");
        await world.waitUntil(() => world.hasVoters(3), "it votes again");
        assert.deepEqual([world.voterIds, oldDirsOf(machine)], [[1, 2, 3], ["replaced-unknown1"]]);
      }
      assert.ok(await world.hasData());
    },

    "restores a drained node's id after a power loss at any point": async () => {
      for (const calls of numbersOf({ oneIn: 97 })) {
        const world = await FleetWorld.create(2, { expect: 2 });
        const [machine] = world.followers;
        const id = idOf(machine);
        await world.change("drain", machine);
        machine.onStep = () => machine.crashAtDiskCall ||= machine.machine.disk.callCount + calls;
        world.flipBit(machine, "identity");
        await world.waitUntil(() => !machine.isUp || machine.node !== null, "it crashes, or runs");
        const hasCrashed = !machine.isUp;
        machine.crashAtDiskCall = -1;
        if (hasCrashed) machine.start();
        await world.waitUntil(() => world.isMember(machine) && machine.hasLeader, "it is back");
        assert.deepEqual([idOf(machine), world.configuration!.drained], [id, [id]]);
        assert.deepEqual(oldDirsOf(machine), ["replaced-unknown1"]);
        if (!hasCrashed) break;
      }
    },

    "keeps a node drained after self-repair, but not after manual repair": async () => {
      const world = await FleetWorld.create(3);
      const [machine] = world.followers;
      await world.change("drain", machine);
      world.flipBit(machine);
      await world.waitUntil(() => world.isMember(machine) && machine.hasLeader, "it is back");
      await world.runFor(LONG_MS);
      assert.deepEqual(world.configuration!.drained, [idOf(machine)]);
      machine.crash("kill");
      const options = { path: FLEET_DATA_PATH, isNeeded: true, segmentBytes: 64 * 1024 };
      await world.runOn(machine, (runtime) => rejoinDirectory(runtime, options));
      machine.start();
      await world.healthy();
    },

    "does not repair if self-repair is disabled": async () => {
      const world = await FleetWorld.create(3);
      const [machine] = world.followers;
      machine.command = { ...machine.command, canSelfRepair: false };
      assert.equal(await refusalOf(world, machine), "");
    },

    "does not repair unless a checksum failure proves corruption": async () => {
      const world = await FleetWorld.create(3);
      const [machine] = world.followers;
      machine.crash("kill");
      await world.runOn(machine, ({ files }) => files.remove(`${FLEET_DATA_PATH}/hard_state`));
      machine.start();
      assert.match(await world.end(machine), /hard_state/);
      assert.match(
        reasonsOf(machine, REFUSAL),
        /no checksum has failed, so the data may not be corrupt/,
      );
    },

    "moves nothing in an unrelated directory that has a file named identity": async () => {
      const world = await FleetWorld.create(1, { expect: 1, voters: 1 });
      const machine = world.add();
      await world.runOn(machine, async ({ files }) => {
        await files.makeDirectory(`${FLEET_DATA_PATH}/log`);
        for (const name of ["identity", "log/syslog"]) {
          await createMarkerFile(files, FLEET_DATA_PATH, name);
        }
      });
      machine.start();
      await world.runFor(LONG_MS);
      assert.deepEqual(machine.machine.disk.list(`${FLEET_DATA_PATH}/log`), ["syslog"]);
      assert.match(reasonsOf(machine, REFUSAL), /may not be a data directory/);
    },

    "repairs at most once a day and limits the quarantined directories": async () => {
      const world = await FleetWorld.create(3, { replaceAfterMs: null });
      const [machine] = world.followers;
      for (let day = 0; day <= QUARANTINES_MAX; day += 1) {
        machine.machine.clock.stepWall(SELF_REPAIR_PAUSE_MS);
        await repair(world, machine);
        assert.equal(oldDirsOf(machine).length, Math.min(day + 1, QUARANTINES_MAX));
        await world.write();
        await world.healthy();
      }
      machine.machine.clock.stepWall(SELF_REPAIR_PAUSE_MS - 60_000);
      assert.match(await refusalOf(world, machine), /the limit is one per day: check the disk/);
    },

    "repairs one node at a time": async () => {
      const world = await FleetWorld.create(5, { expect: 5, voters: 5, replaceAfterMs: null });
      const [first, second] = world.followers;
      // The first node crashes after giving up its vote, and stays down.
      first.onStep = () => first.crashAtDiskCall = first.machine.disk.callCount + 1;
      world.flipBit(first);
      await world.waitUntil(() => !first.isUp, "the first begins its repair");
      world.flipBit(second);
      await world.runFor(LONG_MS);
      assert.match(second.waitReason!, new RegExp(`until node ${idOf(first)} has become a voter`));
      assert.deepEqual([oldDirsOf(second), world.learnerIds], [[], [idOf(first)]]);
      first.onStep = () => {};
      first.start();
      await world.healthy(5);
    },

    "rejoins with a new id if the node was removed during its repair": async () => {
      const world = await FleetWorld.create(3);
      const [machine] = world.followers;
      const id = idOf(machine);
      world.flipBit(machine);
      await world.waitUntil(() => world.learnerIds.includes(id), "it has no vote", { everyMs: 1 });
      machine.machine.runtime!.process.pause();
      await world.waitUntil(() => !world.rules.isMember(id), "it is removed");
      machine.machine.runtime!.process.resume();
      await world.healthy();
      assert.equal(idOf(machine), 4);
    },

    "does not repair a node whose state has diverged": async () => {
      const world = await FleetWorld.create(3);
      const [machine] = world.followers;
      machine.crash("kill");
      await world.runOn(machine, async (runtime) => {
        const identity = await readIdentity(runtime, FLEET_DATA_PATH);
        await writeIdentity(runtime, FLEET_DATA_PATH, { ...identity, deviatesSince: 5 });
      });
      machine.start();
      await world.waitUntil(() => machine.node !== null, "it runs");
      assert.deepEqual(oldDirsOf(machine), []);
      assert.match(await refusalOf(world, machine), /state has diverged/);
    },

    "does not rejoin a removed node whose state has diverged": async () => {
      const world = await FleetWorld.create(3);
      const [machine] = world.followers;
      machine.crash("kill");
      await world.runOn(machine, async (runtime) => {
        const identity = { ...await readIdentity(runtime, FLEET_DATA_PATH), removed: true };
        await writeIdentity(runtime, FLEET_DATA_PATH, { ...identity, deviatesSince: 5 });
      });
      machine.start();
      assert.match(await world.end(machine), /does not rejoin automatically/);
      assert.deepEqual(oldDirsOf(machine), []);
    },

    "does not repair the only copy of the data": async () => {
      const world = await FleetWorld.create(1, { expect: 1, voters: 1 });
      assert.match(await refusalOf(world, world.leader), /may contain the only copy/);
    },

    "waits with its files untouched while the others have no quorum": async () => {
      const world = await FleetWorld.create(3);
      const [machine, other] = world.followers;
      other.crash("kill");
      world.flipBit(machine);
      const before = logOf(machine);
      await world.runFor(LONG_MS);
      assert.match(machine.waitReason!, /the other members have no leader/);
      assert.deepEqual([logOf(machine), oldDirsOf(machine)], [before, []]);
      other.start();
      await world.healthy();
      assert.ok(await world.hasData());
    },
  });
});
