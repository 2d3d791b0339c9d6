/** Which members autopilot replaces, on virtual time. Deployment tests cover the usual case. */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { DeniedError } from "../../../src/base/errors.ts";
import { removalCause } from "../../../src/base/types.ts";
import { NodePages } from "../../../src/server/pages/node_pages.ts";
import type { FleetMachine } from "../../../src/tools/simulator/fleet/fleet_machine.ts";
import {
  commandWith,
  FleetWorld,
  idOf,
  LONG_MS,
  oldDirsOf,
  REPLACE_AFTER_MS,
  scenarios,
} from "./fleet_world.ts";

/** Asserts that the learner neither replaces a dead voter nor is removed when unreachable. */
async function isLeftAlone(world: FleetWorld, learner: FleetMachine): Promise<void> {
  const before = world.configuration;
  const [dead] = world.followers;
  dead.crash("kill");
  await world.runFor(LONG_MS);
  assert.deepEqual(world.configuration, before);
  assert.match(world.leader.node!.status().notes.join(), /unreachable .* no spare is available/);
  dead.start();
  learner.crash("kill");
  await world.runFor(LONG_MS);
  assert.deepEqual(world.configuration, before);
}

async function healthStatusOf(world: FleetWorld): Promise<string> {
  const { node } = world.leader;
  const pages = new NodePages({ readings: () => node!.readings(), usage: () => null });
  return JSON.parse(String((await world.settle(pages.respond("/health"))).body)).status;
}

describe("Replacement", () => {
  scenarios({
    "reports a replaced voter, which rejoins as a spare with a new id": async () => {
      const world = await FleetWorld.create(4);
      const [dead] = world.followers;
      const id = idOf(dead);
      dead.crash("kill");
      await world.runFor(REPLACE_AFTER_MS - 100);
      assert.deepEqual(world.voterIds, [1, 2, 3]);
      await world.waitUntil(() => !world.rules.isMember(id), "it is replaced");
      await world.runFor(100);
      const told =
        `Replaced node ${id} with spare 4, because node ${id} has been unreachable for more`;
      assert.match(await world.eventsOf(world.leader), new RegExp(`voter_replaced[^}]*${told}`));
      dead.start();
      await world.healthy();
      assert.deepEqual([idOf(dead), world.configuration!.spares], [5, [5]]);
      assert.equal(oldDirsOf(dead).length, 1);
      assert.match(await world.eventsOf(dead), /came_back/);
    },

    "gives a new member time to start, but removes it if it never does": async () => {
      const world = await FleetWorld.create(1, { expect: 1, voters: 1 });
      await world.runFor(REPLACE_AFTER_MS);
      const [slow, lost] = [world.add(), world.add()];
      for (const one of [slow, lost]) {
        one.onStep = () => one.crashAtDiskCall ||= one.machine.disk.callCount + 1;
        one.start();
        await world.waitUntil(() => !one.isUp, "it has an id");
      }
      await world.runFor(LONG_MS);
      slow.start();
      await world.waitUntil(() => !world.rules.isMember(3), "the other one is removed");
      assert.deepEqual([idOf(slow), world.learnerIds], [2, [2]]);
    },

    "neither promotes nor removes a node with --learner": async () => {
      const world = await FleetWorld.create(3);
      await isLeftAlone(world, await world.join(commandWith({ joinsAs: "addLearner" })));
    },

    "keeps a manually demoted node as a learner and promotes a spare": async () => {
      const world = await FleetWorld.create(4);
      const [demoted] = world.followers;
      await world.change("demote", demoted);
      await world.healthy();
      assert.deepEqual(world.learnerIds, [idOf(demoted)]);
      await isLeftAlone(world, demoted);
    },

    "reserves the vote of a drained node however long it is down": async () => {
      const world = await FleetWorld.create(4);
      const [drained] = world.followers;
      await world.change("drain", drained);
      drained.stop();
      assert.equal(await world.end(drained), "stopped");
      await world.runFor(LONG_MS);
      assert.deepEqual(world.learnerIds, [idOf(drained), 4]);
      assert.equal(world.voterIds.length, 2);
    },

    "replaces a dead server in a cluster with a witness": async () => {
      const world = await FleetWorld.create(2, { expect: 2, voters: 2 });
      const witness = await world.join(commandWith({ joinsAs: "addWitness" }));
      await world.waitUntil(() => world.hasVoters(3), "the witness votes");
      await world.join();
      world.retire(world.followers.find((one) => one !== witness)!);
      await world.write();
      await world.healthy();
      assert.deepEqual(world.voterIds.slice(1), [3, 4]);
      assert.ok(await world.hasData());
    },

    "replaces two of four servers that fail together, with a witness": async () => {
      const world = await FleetWorld.create(6, { expect: 4, voters: 4 });
      const witness = await world.join(commandWith({ joinsAs: "addWitness" }));
      await world.healthy(5);
      for (const dead of world.followers.filter((one) => one !== witness).slice(0, 2)) {
        world.retire(dead);
      }
      await world.write();
      await world.healthy(5);
      assert.deepEqual(world.voterIds.slice(2), [5, 6, 7]);
      assert.ok(await world.hasData());
    },

    "replaces a dead witness with a new one": async () => {
      for (const isSameAddress of [true, false]) {
        // At the old address the new witness does not wait for the timeout.
        const replaceAfterMs = isSameAddress ? 3_600_000 : REPLACE_AFTER_MS;
        const world = await FleetWorld.create(2, { expect: 2, voters: 2, replaceAfterMs });
        const command = commandWith({ joinsAs: "addWitness" });
        const old = await world.join(command);
        await world.healthy();
        world.retire(old);
        await world.runFor(isSameAddress ? 0 : LONG_MS);
        assert.deepEqual(world.voterIds, [1, 2, 3]);
        world.add({ command, ...(isSameAddress && { host: old.host }) }).start();
        await world.healthy();
        assert.deepEqual([world.voterIds, world.configuration!.witness], [[1, 2, 4], 4]);
        assert.ok(await world.hasData());
      }
    },

    "rejects a second witness while the first is reachable": async () => {
      const world = await FleetWorld.create(2, { expect: 2, voters: 2 });
      const command = commandWith({ joinsAs: "addWitness" });
      await world.join(command);
      await world.healthy();
      const second = world.add({ command });
      second.start();
      await world.end(second);
      assert.ok(second.exitReason instanceof DeniedError);
      assert.deepEqual(world.voterIds, [1, 2, 3]);
    },

    "is degraded while it has too few servers, even if a witness makes up the count": async () => {
      const world = await FleetWorld.create(2, { expect: 2, voters: 3 });
      await world.join(commandWith({ joinsAs: "addWitness" }));
      await world.healthy();
      assert.equal(await healthStatusOf(world), "degraded");
      await world.join();
      await world.waitUntil(() => world.voterIds.includes(4), "the third server votes");
      await world.runFor(REPLACE_AFTER_MS);
      assert.equal(await healthStatusOf(world), "healthy");
    },

    "neither replaces nor removes members without --voters": async () => {
      const world = await FleetWorld.create(5, { replaceAfterMs: null });
      const before = world.configuration;
      world.followers[0].crash("kill");
      world.machineOf(before!.learners[0]!)!.crash("kill");
      await world.runFor(LONG_MS);
      assert.deepEqual(world.configuration, before);
    },

    "waits and reports if there are fewer nodes than --voters": async () => {
      const world = await FleetWorld.create(2, { expect: 2 });
      await world.runFor(REPLACE_AFTER_MS);
      const waits = /has 2 voters of 3: no spare is available/;
      assert.match(world.leader.node!.status().notes.join(), waits);
      assert.match(await world.eventsOf(world.leader), /voters_wait.*has 2 voters of 3/);
      await world.join();
      await world.healthy();
      await world.runFor(REPLACE_AFTER_MS);
      assert.deepEqual(world.leader.node!.status().notes, []);
    },

    "replaces two of five voters that fail together, with one spare at first": async () => {
      const world = await FleetWorld.create(6, { expect: 5, voters: 5 });
      for (const dead of world.followers.slice(0, 2)) world.retire(dead);
      await world.waitUntil(() => world.voterIds.includes(6), "the spare votes");
      await world.join();
      await world.healthy(5);
      assert.ok(await world.hasData());
    },

    "restarts the replacement timeout after all machines were paused": async () => {
      const world = await FleetWorld.create(6, { expect: 5, voters: 5 });
      const [dead, second] = world.followers;
      dead.crash("kill");
      await world.runFor(REPLACE_AFTER_MS / 2);
      second.crash("power_loss");
      const frozen = world.machines.flatMap(({ machine }) => machine.runtime?.process ?? []);
      for (const one of frozen) one.pause();
      await world.runFor(LONG_MS);
      for (const one of frozen) one.resume();
      await world.runFor(REPLACE_AFTER_MS - 100);
      assert.deepEqual(world.voterIds, [1, 2, 3, 4, 5]);
    },

    "does not re-add a manually removed node until its data directory is emptied": async () => {
      const world = await FleetWorld.create(4);
      await world.runFor(LONG_MS);
      const [removed] = world.followers;
      await world.change("remove", removed);
      assert.match(await world.end(removed), /was removed from cluster "fleet"/);
      assert.deepEqual(oldDirsOf(removed), []);
      await world.waitUntil(() => world.hasVoters(3), "the spare votes");
      // The node needs no peer to remember the cause of its removal.
      world.world.network.cut({ from: [removed.host], to: world.machines.map(({ host }) => host) });
      removed.start();
      assert.match(await world.end(removed), /was removed from cluster "fleet"/);
      assert.deepEqual(oldDirsOf(removed), []);
      world.world.network.mendAll();
      const emptied = world.wipe(removed);
      emptied.start();
      await world.healthy();
      assert.deepEqual([idOf(emptied), world.configuration!.spares], [5, [5]]);
    },

    "does not re-add a manually removed initial member": async () => {
      const world = await FleetWorld.create(3);
      for (const removed of world.followers) {
        const id = idOf(removed);
        await world.change("remove", removed);
        assert.equal(removalCause(world.configuration!, id), "operator");
        await world.end(removed);
      }
    },

    "does not re-add a manually removed node that knows none of the current members": async () => {
      const world = await FleetWorld.create(3);
      const [removed] = world.followers;
      removed.crash("kill");
      await world.change("remove", removed);
      const previous = world.machines.filter((one) => one !== removed);
      for (let count = 0; count < 3; count += 1) await world.join();
      for (const old of previous) {
        await world.waitUntil(() => world.hasVoters(3), "three machines vote");
        world.retire(old);
      }
      await world.waitUntil(() => world.hasVoters(3), "the new machines vote");
      removed.start();
      assert.match(await world.end(removed), /was removed from cluster "fleet"/);
      assert.equal(removed.storedIdentity!.isRemovedByOperator, true);
    },

    "does not re-add a manually removed node by repairing its damaged data directory": async () => {
      const world = await FleetWorld.create(3);
      const [removed] = world.followers;
      removed.crash("kill");
      await world.change("remove", removed);
      world.flipBit(removed);
      assert.match(await world.end(removed), /was removed from cluster "fleet"/);
      assert.deepEqual(oldDirsOf(removed), []);
    },

    "re-adds a node that follows the leader while it is removed automatically": async () => {
      const world = await FleetWorld.create(4);
      await world.runFor(LONG_MS);
      const [removed] = world.followers;
      const changes = [{ action: "remove", id: idOf(removed) }] as const;
      await world.settle(
        removed.node!.client.changeMembership(changes, { isAutomatic: true }).catch(() => {}),
      );
      await world.waitUntil(() => idOf(removed) === 5, "it rejoins");
      await world.healthy();
    },

    "does not re-add a node that is removed in its first second": async () => {
      const world = await FleetWorld.create(1, { expect: 1, voters: 1, replaceAfterMs: 300_000 });
      const removed = await world.join();
      await world.runFor(400);
      await world.change("remove", removed);
      assert.match(await world.end(removed), /was removed from cluster "fleet"/);
    },

    "re-adds a node that was removed during a pause or a partition": async () => {
      const world = await FleetWorld.create(4);
      await world.runFor(LONG_MS);
      const [paused] = world.followers;
      const id = idOf(paused);
      paused.machine.runtime!.process.pause();
      await world.waitUntil(() => !world.rules.isMember(id), "it is replaced");
      paused.machine.runtime!.process.resume();
      await world.healthy();
      await world.runFor(LONG_MS);
      world.world.network.cut({ from: [paused.host], to: world.machines.map(({ host }) => host) });
      await world.waitUntil(() => !world.rules.isMember(5), "the spare is removed");
      world.world.network.mendAll();
      await world.healthy();
      assert.equal(idOf(paused), 6);
    },
  });
});
