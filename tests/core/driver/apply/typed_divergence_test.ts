import assert from "node:assert/strict";
import { randomFillSync } from "node:crypto";
import { describe, it } from "node:test";
import { STATE_HASH_INTERVAL_MS, STATE_HASHES_KEPT } from "../../../../src/base/limits.ts";
import { JOIN, TYPED, typedMachine } from "../../../cli/cluster/advice_world.ts";
import { IDS, RECORD, TypedWorld } from "./typed_world.ts";

// On Deno, `randomBytes` calls the global `crypto`, which is deterministic in a handler.
const randomText = () => randomFillSync(new Uint8Array(8)).join();

async function formWithoutHashEntries(world: TypedWorld): Promise<void> {
  world.formatFloor = 13;
  await world.form(3, `${TYPED} --hold-format`);
  // The cluster began in a format without a write hash, which has a longer interval.
  await world.pass(STATE_HASH_INTERVAL_MS);
}

/** Without its record, a node detects changed code only by comparing itself with the others. */
async function deployWithoutRecord(
  world: TypedWorld,
  ...[id, definition]: Parameters<TypedWorld["deploy"]>
): Promise<void> {
  world.kill(id);
  await world.rename(id, RECORD, "elsewhere");
  await world.deploy(id, definition);
}

describe("the state comparison of a typed state machine below format 14", () => {
  it("stops a node whose state differs by one bit of a number, and names the command", async () => {
    const world = new TypedWorld();
    world.definitions.set(3, typedMachine(() => 1 + Number.EPSILON));
    await formWithoutHashEntries(world);
    await world.command("count");
    await world.assertDiverged();
    await world.command("store");
    await world.assertDiverged([3]);
    assert.match((await world.divergences())[0]!.message, /entry \d+ \(commands: store\)/);
  });

  it("keeps all nodes serving if a function from node:crypto makes them all differ", async () => {
    const world = new TypedWorld();
    for (const id of IDS) world.definitions.set(id, typedMachine(randomText));
    await formWithoutHashEntries(world);
    await world.command("store");
    await world.assertDiverged([]);
    assert.match((await world.divergences())[0]!.message, /\(commands: store\)/);
  });

  it("detects a changed handler without new commands, and stops only the first node that runs it", async () => {
    const world = new TypedWorld();
    await formWithoutHashEntries(world);
    await world.command("store");
    for (let count = 0; count <= STATE_HASHES_KEPT; count += 1) await world.command("count");
    await world.deploy(3, typedMachine());
    await world.assertDiverged();
    const changed = typedMachine(() => 2);
    await deployWithoutRecord(world, 3, changed);
    await world.assertDiverged([3]);
    assert.match((await world.divergences())[0]!.message, /\(commands: count, store\)/);
    await deployWithoutRecord(world, 2, changed);
    await world.assertDiverged([], [3]);
    await deployWithoutRecord(world, 1, changed);
    await world.command("store");
    await world.assertDiverged([3]);
  });

  it("detects a new state field without a version", async () => {
    const world = new TypedWorld();
    await formWithoutHashEntries(world);
    await world.command("count");
    await deployWithoutRecord(world, 3, typedMachine(undefined, { added: 0 }));
    await world.assertDiverged([3]);
  });

  it("stops no node if the replicas had already diverged before the format upgrade", async () => {
    const world = new TypedWorld();
    world.definitions.set(3, typedMachine(() => 2));
    await world.upgradeAfterStore();
    await world.assertDiverged([]);
    await world.command("store");
    await world.assertDiverged([]);
  });

  it("advises a repair that works for replicas that differed before the upgrade", async () => {
    const world = new TypedWorld();
    for (const id of IDS) world.definitions.set(id, typedMachine(randomText));
    await world.upgradeAfterStore();
    const { message } = (await world.divergences())[0]!;
    const [transfer, save, restore] = [...message.matchAll(/"raft (.+?)"/g)]
      .map(([, line]) => line!.replace(/\bN\b/, "1"));
    const chosen = await world.valuesAt(1);
    await world.exec(transfer!);
    await world.execOn(1, save!);
    world.kill(...IDS);
    await world.execOn(1, restore!);
    for (const id of IDS) world.up(id, `--id ${id} --data NEW_DIR ${TYPED} ${id > 1 ? JOIN : ""}`);
    await world.ready(3);
    await world.command("count");
    await world.assertDiverged();
    for (const id of IDS) assert.deepEqual(await world.valuesAt(id), chosen);
  });
});
