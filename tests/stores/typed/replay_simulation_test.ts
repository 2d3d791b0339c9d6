import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { storeWithoutRange } from "../../core/driver/apply/outlived_leader.ts";
import { TypedWorld } from "../../core/driver/apply/typed_world.ts";
import { REPLAY_SEEDS, seedsOf } from "../../kit/slice.ts";
import { JOIN, TYPED, typedMachine } from "../../tools/cli/cluster/advice_world.ts";
import { runReplay } from "./replay_run.ts";
import { DEPLOYMENTS, runWitnessEdit } from "./witness_edit_run.ts";

describe("restarts of a typed state machine in the simulator", () => {
  for (const seed of seedsOf(REPLAY_SEEDS)) {
    it(`raise an alarm only for an edited handler with seed ${seed}`, () => runReplay(seed));
    const deployment = DEPLOYMENTS[seed % DEPLOYMENTS.length]!;
    it(`keep acknowledged state with a witness with seed ${seed}`, () =>
      runWitnessEdit(seed, deployment));
  }

  for (const position of ["ends at", "contains"]) {
    it(`reject a replay that lacks the writes of a range that ${position} the record`, async () => {
      const world = new TypedWorld();
      await world.formWithWitness(TYPED);
      await world.command("count");
      // Node 1 starts a second range. The faulty replay will have the last hash of the first one.
      for (const id of [2, 1]) await world.exec(`transfer ${id}`);
      await world.command("store");
      world.kill(2);
      if (position === "contains") await world.command("count");
      const withoutWrites = typedMachine(() => {
        throw new Error("faulty handler");
      });
      await world.deployAll(withoutWrites, [2]);
      // A node that resumes by mistake halts again on the second range, but with another message.
      const [finding] = await world.findings("stuck");
      assert.match(finding!.message, /than this node had before its restart/);
      assert.ok(await world.valuesAt(2) instanceof Error);
      await world.deployAll(typedMachine(), [2]);
      for (const id of [1, 2]) assert.deepEqual(await world.valuesAt(id), [1]);
    });
  }

  /** Node 2 runs edited code alone, and takes a snapshot in each round. Then node 1 returns. */
  async function afterLoneSnapshots(rounds: number): Promise<TypedWorld> {
    const world = new TypedWorld();
    const log = "--snapshot-every 300 --trailing-entries 0 --segment-bytes 64KiB";
    await world.form(2, `${TYPED} --handler-timeout 0s ${log}`);
    world.up(3, `--id 3 --witness ${JOIN}`);
    await world.ready(3);
    world.kill(2);
    await storeWithoutRange(world);
    await world.deployAll(typedMachine(() => 2), [2]);
    const client = world.typedClient();
    for (let round = 0; round < rounds; round += 1) {
      await world.settle(Promise.all(Array.from({ length: 300 }, () => client.count())));
      await world.pass(500);
    }
    await world.deployAll(typedMachine(), [1]);
    return world;
  }

  it("keep acknowledged state after snapshots on a lone edited server", async () => {
    const world = await afterLoneSnapshots(8);
    assert.deepEqual(await world.valuesAt(1), [1]);
    assert.ok(await world.valuesAt(2) instanceof Error);
    world.kill(2);
    await world.execOn(2, "recover rejoin --force --yes --data data");
    await world.deployAll(typedMachine(), [2]);
    await world.exec("wait healthy -t 20s");
    for (const id of [1, 2]) assert.deepEqual(await world.valuesAt(id), [1]);
  });

  it("retain the log for an unreachable server only for ten snapshots", async () => {
    const world = await afterLoneSnapshots(16);
    assert.deepEqual(await world.valuesAt(1), [2]);
    assert.deepEqual(await world.findings("stuck"), []);
    assert.equal((await world.findings("state_replaced")).length, 1);
  });

  it("keep acknowledged state after many commands on a lone edited server", async () => {
    const world = new TypedWorld();
    const flags = `${TYPED} --handler-timeout 0s`;
    await world.form(2, flags);
    world.up(3, `--id 3 --witness ${JOIN}`);
    await world.ready(3);
    world.kill(2);
    await storeWithoutRange(world);
    await world.deployAll(typedMachine(() => 2), [2]);
    const client = world.typedClient();
    for (let round = 0; round < 34; round += 1) {
      await world.settle(Promise.all(Array.from({ length: 1_000 }, () => client.count())));
    }
    await world.deployAll(typedMachine(), [1]);
    assert.deepEqual(await world.valuesAt(1), [1]);
    assert.ok(await world.valuesAt(2) instanceof Error);
    await world.deployAll(typedMachine(), [2]);
    assert.deepEqual(await world.valuesAt(2), [1]);
  });
});
