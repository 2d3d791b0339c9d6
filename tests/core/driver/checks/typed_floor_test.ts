/** A typed cluster of the previous release in format 13 is started with this release. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { STATE_HASH_INTERVAL_MS } from "../../../../src/base/limits.ts";
import { FORMAT_FLOOR, FORMAT_MAX } from "../../../../src/base/types.ts";
import { JOIN, TYPED, typedMachine } from "../../../cli/cluster/advice_world.ts";
import { DETECTION_MS, IDS, TypedWorld } from "../apply/typed_world.ts";

const EDITED = typedMachine(() => 2);

/** Stores one value in format 13, and then restarts each node with this release and `flags`. */
async function upgraded(thirdCode: typeof EDITED, flags = ""): Promise<TypedWorld> {
  const world = new TypedWorld();
  world.formatFloor = 13;
  world.definitions.set(3, thirdCode);
  await world.form(3, `${TYPED} --hold-format`);
  // The cluster began in a format without a write hash, which has a longer interval.
  await world.pass(STATE_HASH_INTERVAL_MS);
  await world.command("store");
  world.formatFloor = undefined;
  for (const id of IDS) {
    world.up(id, `--id ${id} ${TYPED} ${flags}`);
    await world.pass(STATE_HASH_INTERVAL_MS);
  }
  return world;
}

async function formatOf(world: TypedWorld): Promise<number> {
  return (await world.document("status")).format;
}

describe("a typed cluster in format 13", () => {
  it("enters the floor in spite of a hold if its servers have equal states", async () => {
    const world = await upgraded(typedMachine(), "--hold-format");
    assert.equal(await formatOf(world), FORMAT_FLOOR);
    for (const id of IDS) assert.deepEqual(await world.valuesAt(id), [1]);
  });

  it("accepts commands and changes while a server has diverged, and upgrades after the repair", async () => {
    const world = await upgraded(EDITED);
    await world.assertDiverged([3]);
    await world.command("store");
    world.up(4, `--id 4 ${TYPED} ${JOIN}`);
    await world.exec("wait member 4 voter --timeout 1m");
    assert.equal(await formatOf(world), 13);

    await world.exec("member remove 3 --yes");
    await world.pass(STATE_HASH_INTERVAL_MS);
    assert.equal(await formatOf(world), FORMAT_MAX);
    for (const id of [1, 2, 4]) assert.deepEqual(await world.valuesAt(id), [1, 1]);
  });

  it("does not replay with edited code the commands that it has accepted meanwhile", async () => {
    const world = await upgraded(EDITED);
    // The snapshots cover every command that the previous release has run.
    for (const id of [1, 2]) await world.exec(`snapshot trigger ${id}`);
    await world.command("store");
    await world.deployAll(EDITED, [1, 2]);
    await world.pass(DETECTION_MS);
    assert.deepEqual((await world.findings("stuck"))[0]?.nodes, [1, 2]);
  });
});
