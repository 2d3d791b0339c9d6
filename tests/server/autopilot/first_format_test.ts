/** The format in which the initial members bootstrap a cluster that uses discovery. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FORMAT_MAX } from "../../../src/base/types.ts";
import type { FleetMachine } from "../../../src/tools/simulator/fleet/fleet_machine.ts";
import { commandWith, FleetWorld } from "./fleet_world.ts";
import { until } from "../../kit/waiting.ts";

const hasIdentity = ({ identity }: FleetMachine): boolean => identity !== null;

/** Starts three machines, and stops the simulation when the first one has written its identity. */
async function beginBootstrap(optionsOfFirst = {}, optionsOfAll = {}): Promise<FleetWorld> {
  const plain = commandWith();
  const command = { ...plain, node: { ...plain.node, ...optionsOfAll } };
  const world = new FleetWorld(command);
  const first = world.add({
    command: { ...command, node: { ...command.node, ...optionsOfFirst } },
  });
  for (const machine of [first, world.add(), world.add()]) machine.start();
  await until(world.world, () => world.machines.some(hasIdentity));
  return world;
}

describe("the initial data format of a cluster that uses discovery", () => {
  it("is the newest format, even if an initial member is destroyed during bootstrap", async () => {
    const world = await beginBootstrap();
    world.retire(world.machines.findLast((machine) => !hasIdentity(machine))!);
    await world.waitUntil(() => world.machines.some(({ hasLeader }) => hasLeader), "a node leads");
    assert.equal(world.configuration!.format, FORMAT_MAX);
    await world.join();
    await world.healthy();
  });

  const floor = FORMAT_MAX - 1;
  for (const options of [{ holdFormat: true }, { formatMax: floor }]) {
    it(`becomes the floor on all initial members if one has ${JSON.stringify(options)}`, async () => {
      const world = await beginBootstrap(options, { formatFloor: floor });
      await world.healthy();
      const formats = world.machines.map(({ node }) => node!.status().format);
      assert.deepEqual(formats, [floor, floor, floor]);
    });
  }

  it("stays the newest format if the initial members restart with holdFormat during bootstrap", async () => {
    const world = await beginBootstrap();
    for (const machine of world.machines) {
      machine.crash("kill");
      machine.command = { ...machine.command, node: { ...machine.command.node, holdFormat: true } };
      machine.start();
    }
    await world.healthy();
    const formats = world.machines.map(({ node }) => node!.status().format);
    assert.deepEqual(formats, [FORMAT_MAX, FORMAT_MAX, FORMAT_MAX]);
  });
});
