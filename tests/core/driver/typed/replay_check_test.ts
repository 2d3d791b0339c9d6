import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { NoQuorumError } from "../../../../src/base/errors.ts";
import { STATE_HASH_INTERVAL_MS } from "../../../../src/base/limits.ts";
import { decodeChecksummed } from "../../../../src/core/storage/checked_message.ts";
import { JOIN, TYPED as ANY_FORMAT, typedMachine } from "../../../cli/cluster/advice_world.ts";
import { DETECTION_MS, IDS, RECORD, TypedWorld } from "../apply/typed_world.ts";

const EDITED = typedMachine(() => 2);

/** The record of the write hash exists only below format 14. */
const TYPED = `${ANY_FORMAT} --hold-format`;

/** Lowers the floor, so that the hold keeps a cluster with equal states in format 13. */
class HeldWorld extends TypedWorld {
  override formatFloor: number | undefined = 13;
}

async function storedOnce(count = 3, flags = ""): Promise<TypedWorld> {
  const world = new HeldWorld();
  await world.form(count, `${TYPED} ${flags}`);
  await world.command("store");
  return world;
}

/** Runs the single server with the edited handler, and returns the errors with which it exits. */
async function refusedStart(world: TypedWorld, flags = ""): Promise<string> {
  world.definitions.set(1, EDITED);
  const { exit, errors } = await world.outcome(world.up(1, `--id 1 ${TYPED} ${flags}`));
  assert.equal(exit, 1, errors);
  return errors;
}

describe("a typed state machine whose replay differs from its first run", () => {
  it("is stuck on every node, serves nothing, and recovers with the previous code", async () => {
    const world = await storedOnce();
    await world.deployAll(EDITED);
    const [finding, ...more] = await world.findings("stuck");
    assert.deepEqual([finding!.nodes, more], [IDS, []]);
    assert.match(finding!.message, /\(commands: store\).+new version.+--accept-replay \d+/);
    assert.doesNotMatch(finding!.message, /No node has got past/);
    for (const id of IDS) assert.ok(await world.valuesAt(id) instanceof Error);
    await world.deployAll(EDITED);
    assert.equal((await world.findings("stuck")).length, 1);
    await world.deployAll(typedMachine());
    for (const id of IDS) assert.deepEqual(await world.valuesAt(id), [1]);
  });

  it("cannot outvote the node that still runs the previous code", async () => {
    const world = await storedOnce();
    // The replay passes an entry after which all nodes compare their hashes.
    for (const _ of IDS) {
      await world.pass(STATE_HASH_INTERVAL_MS);
      await world.command("count");
    }
    await world.deployAll(EDITED, [2, 3]);
    assert.deepEqual(await world.findings("state_divergence"), []);
    assert.deepEqual(await world.valuesAt(1), [1]);
  });

  it("does not stop a node without a record that runs the previous code", async () => {
    const world = await storedOnce();
    world.kill(2, 3);
    await world.deployAll(EDITED, [2]);
    await world.command("store");
    await world.rename(1, RECORD, "elsewhere");
    await world.deployAll(typedMachine(), [1]);
    await world.deployAll(EDITED, [3]);
    assert.deepEqual((await world.findings("stuck"))[0]!.nodes, [2, 3]);
    assert.deepEqual(await world.valuesAt(1), [1, 1]);
  });

  it("is detected if a pause of the process interrupts the replay", async () => {
    const world = await storedOnce(1);
    world.host(1).clock.interruptionCpuMs = 0;
    assert.match(await refusedStart(world), /--accept-replay/);
    assert.equal(world.host(1).clock.interruptionCpuMs, null);
    world.host(1).clock.interruptionCpuMs = 0;
    await world.deploy(1, typedMachine());
    assert.deepEqual(await world.valuesAt(1), [1]);
  });

  it("is detected in the replay that follows a pause of a running process", async () => {
    const world = new HeldWorld();
    let value = 1;
    world.definitions.set(1, typedMachine(() => value));
    await world.form(1, TYPED);
    await world.settle(world.typedClient().store());
    value = 2;
    // The first interruption would hit the schema on the leader, which needs no replay.
    const { clock } = world.host(1).runtime!;
    let callCount = 0;
    clock.runWithLimit = (work) => (work(), ++callCount === 2 ? { cpuMs: 0 } : null);
    await world.outcomeOf(world.typedClient().count({ timeoutMs: 2_000 }));
    assert.ok(await world.valuesAt(1) instanceof Error);
    assert.match(await refusedStart(world), /--accept-replay/);
    await world.deploy(1, typedMachine());
    assert.deepEqual(await world.valuesAt(1), [1]);
  });

  it("takes no snapshot of the wrong state", async () => {
    const world = new HeldWorld();
    await world.form(1, TYPED);
    world.up(2, `--id 2 ${TYPED} ${JOIN} --learner`);
    await world.pass(DETECTION_MS);
    await world.command("store");
    // The node replays this many entries in several batches.
    const client = world.typedClient();
    await world.settle(Promise.all(Array.from({ length: 5_000 }, () => client.count())));
    await world.pass(DETECTION_MS);
    world.definitions.set(1, EDITED);
    world.up(1, `--id 1 ${TYPED} --snapshot-every 1`);
    await world.pass(5_000);
    assert.deepEqual((await world.findings("stuck"))[0]!.nodes, [1]);
    assert.deepEqual(world.host(1).disk.list("data/snapshots"), []);
  });

  it("is accepted only up to the reported index, and runs no effect with that setting", async () => {
    const world = await storedOnce(1);
    const index = Number(/--accept-replay (\d+)/.exec(await refusedStart(world))![1]);
    await refusedStart(world, `--accept-replay 1`);
    let calls = 0;
    world.definitions.set(1, typedMachine(() => (calls += 1, 2)));
    world.up(1, `--id 1 ${TYPED} --accept-replay ${index}`);
    await world.pass(DETECTION_MS);
    assert.deepEqual(await world.valuesAt(1), [2]);
    await world.command("request");
    assert.equal(calls, 1, "only the replay calls the function");
    assert.equal((await world.findings("effects_paused")).length, 1);
    calls = 0;
    world.up(1, `--id 1 ${TYPED}`);
    await world.pass(5_000);
    assert.equal(calls, 2, "the replay and the effect call the function");
  });

  it("applies an edit only to later commands after a snapshot on a single server", async () => {
    const world = await storedOnce(1);
    await world.exec("snapshot trigger");
    await world.deploy(1, EDITED);
    await world.command("store");
    assert.deepEqual(await world.valuesAt(1), [1, 2]);
  });

  it("is detected with the previous record if the newest is torn", async () => {
    const world = await storedOnce(1);
    await world.command("count");
    const { disk } = world.host(1);
    const generationAt = (offset: number): number =>
      Object(decodeChecksummed("wrothash", disk.content(RECORD)!.subarray(offset))).generation;
    const newest = generationAt(0) > generationAt(4096) ? 0 : 4096;
    disk.corrupt({ path: RECORD, offset: newest + 40, mask: 1 });
    assert.match(await refusedStart(world), /\(commands: store\)/);
  });
});

describe("the record of the write hash checks nothing", () => {
  const cases: Record<string, (world: TypedWorld) => Promise<unknown>> = {
    "if it is missing": (world) => world.rename(1, RECORD, "elsewhere"),
    "if it is damaged": (world) => {
      for (const offset of [40, 4136]) {
        world.host(1).disk.corrupt({ path: RECORD, offset, mask: 1 });
      }
      return Promise.resolve();
    },
  };
  for (const [name, change] of Object.entries(cases)) {
    it(name, async () => {
      const world = await storedOnce(1);
      await world.command("count");
      world.kill(1);
      await change(world);
      await world.deploy(1, EDITED);
      assert.deepEqual(await world.valuesAt(1), [2]);
    });
  }

  it("from format 14 on", async () => {
    const world = new TypedWorld();
    await world.form(3, ANY_FORMAT);
    await world.command("store");
    assert.equal(world.host(1).disk.content(RECORD), null);
  });

  it("in a restored directory", async () => {
    const world = await storedOnce(1);
    await world.execOn(1, "snapshot save FILE");
    await world.command("store");
    world.kill(1);
    await world.execOn(1, "snapshot restore FILE --data restored --id 1");
    await world.rename(1, RECORD, "restored/write_hash");
    for (const _ of [1, 2]) {
      world.up(1, `--id 1 ${TYPED} --data restored`);
      await world.pass(DETECTION_MS);
      assert.deepEqual(await world.valuesAt(1), [1]);
    }
  });

  for (const laterCount of [0, 8]) {
    it(`in an older copy of the directory that got ${laterCount} other commands`, async () => {
      const world = await storedOnce(1);
      const { disk } = world.host(1);
      const copy = world.host(9).disk;
      copy.copyFrom(disk);
      for (let at = 0; at < 8; at += 1) await world.command("store");
      const record = disk.content(RECORD)!;
      world.kill(1);
      disk.copyFrom(copy);
      if (laterCount > 0) await world.deploy(1, typedMachine());
      for (let at = 0; at < laterCount; at += 1) await world.command("count");
      world.kill(1);
      const { files } = world.beside(1).boot();
      (await world.settle(files.open(RECORD, "write"))).write([record], 0);
      await world.deploy(1, typedMachine());
      assert.deepEqual(await world.valuesAt(1), [1]);
      await world.exec("snapshot trigger");
    });
  }

  it("after a recovery", async () => {
    const world = await storedOnce();
    world.kill(...IDS);
    await world.recover(1);
    await world.deploy(1, EDITED);
    assert.deepEqual(await world.valuesAt(1), [2]);
  });

  it("after a rejoin", async () => {
    const world = await storedOnce();
    world.kill(3);
    await world.execOn(3, "recover rejoin --force --yes --data data");
    await world.deploy(3, EDITED);
    await world.pass(5_000);
    assert.deepEqual(await world.findings("stuck"), []);
    assert.deepEqual(await world.valuesAt(3), [1]);
  });

  it("after an alarm without a majority", async () => {
    const world = new HeldWorld();
    for (const id of IDS) world.definitions.set(id, typedMachine(() => id));
    await world.form(3, TYPED);
    await world.pass(STATE_HASH_INTERVAL_MS);
    // A busy node records its hash before it compares it with the others.
    const client = world.typedClient();
    for (let at = 0; at < 15; at += 1) {
      await world.settle(client.store());
      await world.pass(100);
    }
    await world.pass(DETECTION_MS);
    await world.assertDiverged([]);
    await world.deployAll(typedMachine());
    await world.assertDiverged();
  });
});

describe("a diverged node of a typed state machine", () => {
  async function withDivergedNode(flags = ""): Promise<TypedWorld> {
    const world = new HeldWorld();
    world.definitions.set(3, EDITED);
    await world.form(3, `${TYPED} ${flags}`);
    // The cluster began in a format without a write hash, which has a longer interval.
    await world.pass(STATE_HASH_INTERVAL_MS);
    await world.command("count");
    await world.command("store");
    await world.assertDiverged([3]);
    return world;
  }

  it("drops its mark after a restart with the majority's code, and can lead again", async () => {
    const world = await withDivergedNode();
    await world.deploy(3, EDITED);
    await world.assertDiverged([3]);
    await world.deploy(3, typedMachine());
    // The replay begins in a format without a write hash, which has a longer interval.
    await world.pass(STATE_HASH_INTERVAL_MS);
    await world.assertDiverged();
    await world.exec("transfer 3");
    // Without the stored mark, the node serves although only one other node can confirm its state.
    world.kill(2);
    await world.deploy(3, typedMachine());
    await world.pass(5_000);
    assert.deepEqual(await world.valuesAt(3), [1]);
    await world.deploy(3, EDITED);
    assert.deepEqual((await world.findings("stuck"))[0]!.nodes, [3]);
  });

  it("postpones its snapshots, so that a restart can still correct its state", async () => {
    const world = await withDivergedNode("--snapshot-every 30");
    for (let at = 0; at < 40; at += 1) await world.settle(world.typedClient().count());
    await world.pass(DETECTION_MS);
    await world.deploy(3, typedMachine());
    await world.assertDiverged();
  });

  it("does not count its own hash towards the majority", async () => {
    const world = await withDivergedNode();
    await world.rename(2, RECORD, "elsewhere");
    await world.deployAll(EDITED, [2, 3]);
    assert.deepEqual(await world.valuesAt(1), [1]);
    assert.ok(await world.valuesAt(3) instanceof NoQuorumError);
  });

  it("keeps its mark if its snapshot has the wrong state, and health advises a rejoin", async () => {
    const world = await withDivergedNode();
    await world.exec("snapshot trigger 3");
    await world.deploy(3, typedMachine());
    await world.assertDiverged([3]);
    assert.match((await world.divergences())[0]!.message, /raft recover rejoin/);
  });
});
