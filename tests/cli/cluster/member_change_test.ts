/** Runs membership commands while a reachable voter cannot store entries. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AdviceWorld } from "./advice_world.ts";

async function awaitFinding(world: AdviceWorld, code: string): Promise<void> {
  await world.healthUntil(({ findings }) => findings.some((one) => one.code === code), code);
}

async function loseDirectory(world: AdviceWorld, id: number): Promise<void> {
  await world.rename(id, "data", "moved");
  await awaitFinding(world, "data_directory_lost");
}

describe("membership commands beside a voter that cannot store entries", () => {
  it("change neither the voters nor the leader, except to take out that voter", async () => {
    const world = new AdviceWorld();
    await world.form();
    await loseDirectory(world, 2);
    for (const line of ["drain 3", "member demote 3", "member remove 3", "drain 1", "leave 1"]) {
      assert.match(await world.exec(line, 10), /node 2\b[^]*raft health/, line);
      assert.equal((await world.document("leader")).id, 1, line);
    }
    await world.exec("put a 1");
    await world.exec("drain 2");
    await world.exec("put a 2");
  });

  it("refuse a drain while the disk of another voter has stalled", async () => {
    const world = new AdviceWorld();
    await world.form();
    world.host(2).disk.stall(60_000);
    await world.exec("put a 1");
    await awaitFinding(world, "disk_stalled");
    assert.match(await world.exec("drain 3", 10), /node 2\b/);
    await world.exec("drain 1", 10);
    await world.exec("put a 2");
  });

  for (const { broken, drained } of [{ broken: 2, drained: 3 }, { broken: 3, drained: 2 }]) {
    it(`refuse a drain in a pair with a witness if node ${broken} has no directory`, async () => {
      const world = new AdviceWorld();
      await world.formWithWitness();
      await loseDirectory(world, broken);
      await world.exec("drain 1", 10);
      await world.exec(`drain ${drained}`, 10);
      await world.exec(`drain ${broken}`);
    });
  }
});
