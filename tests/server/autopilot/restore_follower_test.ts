/** Tests which cluster a witness with discovery joins after it has lost its server. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { SimulatedMachine } from "../../../src/tools/simulator/world/simulated_runtime.ts";
import { BackupWorld, SHARE } from "../backup/backup_world.ts";

const ADDRESSES = [1, 2, 3].map((id) => `found-${id}:7238`);
const SERVER = `--id 1 --bootstrap --backup ${SHARE}`;
const RESTORE = `${SERVER} --cluster shop --restore latest --new --restore-after 0s`;
const WITNESS = 2;

/** A cluster of one server and a witness, whose server has just failed. */
async function withoutServer(seed: number) {
  const world = await BackupWorld.create(seed);
  const machines = [1, 2, 3].map((id) => world.world.addMachine(`found-${id}`));
  const start = (at: number, flags: string): void => {
    const address = ADDRESSES[at];
    world.start(
      `start --listen ${address} --advertise ${address} --insecure --log-level error ` +
        `--data data --heartbeat 1s --election-timeout 3s ${flags}`,
      machines[at],
    );
  };
  start(0, RESTORE);
  await world.nextBackup();
  start(WITNESS, `--find ${ADDRESSES.join(",")} --witness --cluster shop --restore-after 20s`);
  await world.pass(5_000);
  machines[0]!.crash("kill");
  return { world, start, witness: machines[WITNESS]! };
}

function hasMoved({ disk }: SimulatedMachine): boolean {
  return disk.list("data").some((name) => name.startsWith("replaced-"));
}

describe("RestoreFollower", () => {
  it("joins the restored cluster at new addresses after the delay, and keeps its old files", async () => {
    const { world, start, witness } = await withoutServer(1);
    start(1, RESTORE);
    await world.pass(19_000);
    assert.equal(hasMoved(witness), false);
    await world.pass(15_000);
    assert.ok(hasMoved(witness));
    const { members } = await world.document(`member ls -e ${ADDRESSES[1]}`);
    assert.equal(members.length, 2);
  });

  const others = {
    "a restore drill": `${SERVER} --cluster drill --restore-from shop`,
    "an unrelated cluster with the same name": "--id 1 --bootstrap --cluster shop",
  };
  for (const [what, flags] of Object.entries(others)) {
    it(`never joins ${what}`, async () => {
      const { world, start, witness } = await withoutServer(2);
      start(1, flags);
      await world.document(`wait leader -t 20s -e ${ADDRESSES[1]}`);
      await world.pass(35_000);
      assert.equal(hasMoved(witness), false);
    });
  }

  it("stays in its cluster if one of its own servers becomes reachable again", async () => {
    const { world, start, witness } = await withoutServer(3);
    start(1, RESTORE);
    await world.pass(12_000);
    start(0, RESTORE);
    await world.pass(30_000);
    assert.equal(hasMoved(witness), false);
  });
});
