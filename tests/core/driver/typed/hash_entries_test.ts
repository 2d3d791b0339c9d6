import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FORMAT_MAX, HASH_ENTRY_FORMAT } from "../../../../src/base/types.ts";
import { hasReasonCode } from "../../../../src/base/reason_codes.ts";
import { ENDINGS, runHarmlessEdits, runLoneEdit } from "../../../stores/typed/pair_run.ts";
import { PAIR_SEEDS, seedsOf } from "../../../kit/slice.ts";
import { JOIN, TYPED, typedMachine } from "../../../cli/cluster/advice_world.ts";
import { DETECTION_MS, IDS, TypedWorld } from "../apply/typed_world.ts";

const EDITED = typedMachine(() => 2);

function nondeterministic(): typeof EDITED {
  let calls = 100;
  return typedMachine(() => calls += 1);
}

async function storedOnce(count: number, definition = typedMachine()): Promise<TypedWorld> {
  const world = new TypedWorld();
  for (const id of IDS) world.definitions.set(id, definition);
  await world.form(count, TYPED);
  await world.exec("transfer 1");
  await world.command("store");
  return world;
}

function acceptFlagIn(message: string): string {
  return /--accept-replay \d+/.exec(message)![0];
}

/** Runs the single server with the edited handler, and returns the errors with which it exits. */
async function refusedStart(world: TypedWorld, flags = ""): Promise<string> {
  world.definitions.set(1, EDITED);
  const { exit, errors } = await world.outcome(world.up(1, `--id 1 ${TYPED} ${flags}`));
  assert.equal(exit, 1, errors);
  return errors;
}

async function statusOf(world: TypedWorld): Promise<{ format: number; formatWaits: unknown[] }> {
  return JSON.parse((await world.run(["status", "--json"])).output);
}

describe("hash entries", () => {
  for (const seed of seedsOf(PAIR_SEEDS)) {
    it(`halt a lone edited server beside a witness with seed ${seed}`, async () => {
      const world = await runLoneEdit(seed, ENDINGS[seed % ENDINGS.length]!);
      assert.match(String(await world.valuesAt(2)), /Node 1 has got past that entry/);
    });
    it(`halt no server after harmless edits with seed ${seed}`, () => runHarmlessEdits(seed));
  }

  it("refuse edited code after a crash that directly follows the result", async () => {
    const world = new TypedWorld();
    await world.form(1, TYPED);
    await world.settle(world.typedClient().store());
    world.host(1).crash("power_loss");
    assert.match(await refusedStart(world, "--snapshot-every 1"), /\(commands: store\)/);
    await world.deploy(1, typedMachine());
    assert.deepEqual(await world.valuesAt(1), [1]);
  });

  it("refuse edited code that accepts a rejected command", async () => {
    const world = new TypedWorld();
    world.definitions.set(1, typedMachine(() => assert.fail("rejected")));
    await world.form(1, TYPED);
    assert.ok(await world.outcomeOf(world.typedClient().store()) instanceof Error);
    await refusedStart(world);
  });

  it("refuse edited code after a recovery, until the operator accepts it", async () => {
    const world = await storedOnce(3);
    world.kill(...IDS);
    await world.recover(1);
    const flag = acceptFlagIn(await refusedStart(world));
    world.up(1, `--id 1 ${TYPED} ${flag}`);
    await world.pass(DETECTION_MS);
    assert.deepEqual(await world.valuesAt(1), [2]);
  });

  it("accept a difference only up to the given index, and then save that state", async () => {
    const world = await storedOnce(3);
    await world.command("store");
    await world.deployAll(EDITED);
    const [finding] = await world.findings("stuck");
    assert.deepEqual(finding!.nodes, IDS);
    for (const id of IDS) world.up(id, `--id ${id} ${TYPED} --accept-replay 1`);
    await world.pass(4 * DETECTION_MS);
    assert.ok(await world.valuesAt(1) instanceof Error);
    for (const flag of [acceptFlagIn(finding!.message), ""]) {
      for (const id of IDS) world.up(id, `--id ${id} ${TYPED} ${flag}`);
      await world.pass(4 * DETECTION_MS);
      for (const id of IDS) assert.deepEqual(await world.valuesAt(id), [2, 2]);
    }
    await world.command("store");
    await world.exec("wait healthy -t 20s");
  });

  it("do not hide the difference of a node that has accepted another state", async () => {
    const world = await storedOnce(3);
    await world.deployAll(EDITED, [3]);
    const [finding] = await world.findings("stuck");
    world.up(3, `--id 3 ${TYPED} ${acceptFlagIn(finding!.message)}`);
    await world.pass(DETECTION_MS);
    await world.command("count");
    assert.deepEqual((await world.findings("stuck"))[0]!.nodes, [3]);
    assert.deepEqual(await world.valuesAt(1), [1]);
  });

  it("lead from a nondeterministic handler to a repair that keeps the result", async () => {
    const world = await storedOnce(3, nondeterministic());
    const acknowledged = await world.valuesAt(1);
    const refusal = await world.outcomeOf(world.typedClient().count({ timeoutMs: 2_000 }));
    assert.ok(hasReasonCode(refusal, "node_stuck"), String(refusal));
    const [finding] = await world.findings("stuck");
    assert.deepEqual(finding!.nodes, [2, 3]);
    assert.equal((await world.healthUntil(() => true, "a verdict")).canWrite, false);
    const repair = /recover rejoin --force --keep-nothing/.exec(finding!.message)![0];
    // The leader has saved its state, so it survives a restart with the corrected code.
    await world.deployAll(typedMachine(), [1]);
    for (const id of [2, 3]) {
      world.kill(id);
      await world.execOn(id, `${repair} --yes --data data`);
      await world.deployAll(typedMachine(), [id]);
    }
    await world.exec("wait healthy --voters 3 -t 20s");
    await world.command("store");
    for (const id of IDS) {
      assert.deepEqual(await world.valuesAt(id), [...acknowledged as number[], 1]);
    }
  });

  it("keep the results of a single server across a clean stop", async () => {
    const world = new TypedWorld();
    world.definitions.set(1, nondeterministic());
    await world.form(1, TYPED);
    await world.command("store");
    const acknowledged = await world.valuesAt(1);
    await world.stop(1);
    await world.deploy(1, typedMachine());
    assert.deepEqual(await world.valuesAt(1), acknowledged);
  });

  it("make a leader beside a witness reject commands only while its peer is stuck", async () => {
    const world = new TypedWorld();
    const definition = nondeterministic();
    for (const id of [1, 2]) world.definitions.set(id, definition);
    await world.formWithWitness(TYPED);
    await world.command("store");
    const refusal = await world.outcomeOf(world.typedClient().store({ timeoutMs: 2_000 }));
    assert.ok(hasReasonCode(refusal, "node_stuck"), String(refusal));
    assert.match(String(refusal), /recover rejoin/);
    world.kill(2);
    await world.pass(4 * DETECTION_MS);
    await world.command("store");
    const acknowledged = await world.valuesAt(1) as number[];
    assert.equal(acknowledged.length, 2);
    await world.deploy(2, definition);
    await world.stop(1);
    await world.deployAll(typedMachine(), [1]);
    assert.deepEqual(await world.valuesAt(1), acknowledged);
    world.kill(2);
    await world.execOn(2, "recover rejoin --force --keep-nothing --yes --data data");
    await world.deployAll(typedMachine(), [2]);
    await world.exec("wait healthy --voters 3 -t 20s");
    await world.command("store");
    assert.deepEqual(await world.valuesAt(2), [...acknowledged, 1]);
  });

  it("let two servers without a witness copy the leader's state to a new cluster", async () => {
    const world = await storedOnce(2, nondeterministic());
    const acknowledged = await world.valuesAt(1);
    await world.execOn(1, "snapshot save FILE");
    world.kill(1, 2);
    await world.execOn(1, "snapshot restore FILE --data NEW_DIR --id 1");
    world.definitions.clear();
    for (const id of [1, 2]) {
      world.up(id, `--id ${id} --data NEW_DIR ${TYPED} ${id > 1 ? JOIN : ""}`);
    }
    await world.ready(2);
    assert.deepEqual(await world.valuesAt(2), acknowledged);
  });

  it("let a leader that alone is stuck transfer its leadership under load", async () => {
    const world = new TypedWorld();
    await world.form(3, `${TYPED} --handler-timeout 2s`);
    await world.exec("transfer 1");
    const client = world.typedClient();
    const writers = Array.from({ length: 8 }, async () => {
      for (let at = 0; at < 20; at += 1) await client.count({ timeoutMs: 20_000 });
    });
    const { clock } = world.host(1).runtime!;
    // Every second call is a batch of commands. The others validate their input.
    let callCount = 0;
    clock.runWithLimit = (work) => ++callCount === 2 ? { cpuMs: 2_000 } : (work(), null);
    await world.settle(Promise.allSettled(writers));
    assert.deepEqual((await world.findings("stuck"))[0]!.nodes, [1]);
    await world.command("store");
    assert.deepEqual(await world.valuesAt(2), [1]);
  });

  it("add one entry to a lone command, and none to an idle cluster", async () => {
    const world = await storedOnce(3);
    const client = world.typedClient();
    const commitIndex = async (): Promise<number> =>
      JSON.parse((await world.run(["status", "--json"])).output).commitIndex;
    const before = await commitIndex();
    for (let at = 0; at < 10; at += 1) await world.settle(client.count());
    await world.pass(30_000);
    assert.equal(await commitIndex(), before + 20);
  });
});

describe("the upgrade of a typed cluster to format 14", () => {
  async function afterHold(secondCode: typeof EDITED): Promise<TypedWorld> {
    const world = new TypedWorld();
    world.definitions.set(2, secondCode);
    world.formatFloor = 13;
    await world.form(2, `${TYPED} --hold-format`);
    await world.command("store");
    for (const id of [1, 2]) world.up(id, `--id ${id} ${TYPED}`);
    await world.pass(5 * DETECTION_MS);
    return world;
  }

  it("follows equal hashes", async () => {
    const world = await afterHold(typedMachine());
    assert.equal((await statusOf(world)).format, FORMAT_MAX);
  });

  it("waits while the states differ, so that both servers keep serving", async () => {
    const world = await afterHold(EDITED);
    const { format, formatWaits } = await statusOf(world);
    assert.deepEqual([format, formatWaits.length], [HASH_ENTRY_FORMAT - 1, 1]);
    assert.deepEqual([await world.valuesAt(1), await world.valuesAt(2)], [[1], [2]]);
    assert.equal((await world.divergences()).length, 1);
    await world.deployAll(typedMachine(), [2]);
    assert.equal((await statusOf(world)).format, FORMAT_MAX);
  });
});
