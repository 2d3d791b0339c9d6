import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { WRITE_HASH_RECORD_MS } from "../../../../src/base/limits.ts";
import { LoggedRanges } from "../../../../src/core/driver/checks/logged_ranges.ts";
import type { RangeCommands } from "../../../../src/core/state_machine/machine_edits.ts";
import { ENDINGS, runHarmlessEdits, runLoneEdit } from "../../../stores/typed/pair_run.ts";
import { PAIR_SEEDS, seedsOf } from "../../../kit/slice.ts";
import { TYPED, typedMachine } from "../../../tools/cli/cluster/advice_world.ts";
import { DETECTION_MS, RECORD, TypedWorld } from "../apply/typed_world.ts";

const EDITED = typedMachine(() => 2);

/** Counts the entries with write hashes in the log of node 1. */
function rangeEntryCount(world: TypedWorld): number {
  const { disk } = world.host(1);
  const texts = disk.list("data/log").map((name) =>
    new TextDecoder().decode(disk.content(`data/log/${name}`)!)
  );
  return texts.join("").split('{"led":').length - 1;
}

describe("the write hashes in the log", () => {
  for (const ending of ENDINGS) {
    it(`halt a lone edited server after the leader's ${ending}`, async () => {
      const world = await runLoneEdit(1, ending);
      assert.match(String(await world.valuesAt(2)), /Node 1 has got past that entry/);
      await world.deployAll(typedMachine(), [1, 2]);
      await world.exec("wait healthy -t 20s");
    });
  }

  for (const seed of seedsOf(PAIR_SEEDS)) {
    it(`halt a lone edited server with seed ${seed}`, async () => {
      await runLoneEdit(seed, ENDINGS[seed % ENDINGS.length]!);
    });
    it(`halt no server after harmless edits with seed ${seed}`, () => runHarmlessEdits(seed));
  }

  it("halt an edited follower before it takes over", async () => {
    const world = new TypedWorld();
    world.definitions.set(2, EDITED);
    await world.formWithWitness(TYPED);
    await world.settle(world.typedClient().store());
    world.start("transfer 2");
    await world.pass(100);
    world.kill(1);
    await world.pass(4 * DETECTION_MS);
    assert.ok(await world.valuesAt(2) instanceof Error);
  });

  it("cover the last writes of the leader's previous term", async () => {
    const world = new TypedWorld();
    await world.formWithWitness(TYPED);
    world.kill(2);
    await world.command("count");
    // The leader crashes after it has recorded the write, but before it has proposed the range.
    const client = world.typedClient();
    await world.settle(client.count());
    await world.pass(WRITE_HASH_RECORD_MS - 100);
    await world.settle(client.store());
    await world.pass(150);
    await world.deployAll(typedMachine(), [1]);
    world.kill(1);
    await world.deployAll(EDITED, [2]);
    assert.ok(await world.valuesAt(2) instanceof Error);
  });

  it("are overridden by --accept-replay, also after a restart without it", async () => {
    const world = await runLoneEdit(1, "stop");
    await world.deployAll(EDITED, [2]);
    const [finding] = await world.findings("stuck");
    assert.match(finding!.message, /Node 1 has got past that entry/);
    for (const flag of [/--accept-replay \d+/.exec(finding!.message)![0], ""]) {
      world.up(2, `--id 2 ${TYPED} ${flag}`);
      await world.pass(4 * DETECTION_MS);
      assert.deepEqual(await world.valuesAt(2), [2]);
    }
  });

  it("are not compared again if the record of an accepted state ends with them", async () => {
    const world = new TypedWorld();
    world.definitions.set(2, EDITED);
    await world.formWithWitness(TYPED);
    await world.command("store");
    const [finding] = await world.findings("stuck");
    world.up(2, `--id 2 ${TYPED} ${/--accept-replay \d+/.exec(finding!.message)![0]}`);
    await world.pass(DETECTION_MS);
    world.kill(1);
    world.up(2, `--id 2 ${TYPED}`);
    await world.pass(4 * DETECTION_MS);
    assert.deepEqual(await world.valuesAt(2), [2]);
  });

  it("are compared only in the cluster that wrote them", () => {
    const commands = { onApplied: null } as RangeCommands;
    const logged = new LoggedRanges(
      { clusterId: "restored", consensus: { nodeId: 2 } } as never,
      { appliedIndex: 0, isRestoring: false } as never,
      { commands, replayCheck: { dueIndex: 0, ledRanges: [] } },
    );
    const ranges = [{ firstIndex: 1, lastIndex: 2, firstHash: 3, lastHash: 4 }];
    for (const clusterId of ["lost", "restored"]) {
      commands.onApplied!({ clusterId, leaderId: 1, origin: 0, ranges });
    }
    assert.deepEqual(logged.takeUncompared().map(({ clusterId }) => clusterId), ["restored"]);
  });

  it("halt their own leader if it has lost its record", async () => {
    const world = new TypedWorld();
    await world.formWithWitness(TYPED);
    world.kill(2);
    await world.command("store");
    world.kill(1);
    await world.rename(1, RECORD, "elsewhere");
    await world.deployAll(EDITED, [1]);
    assert.ok(await world.valuesAt(1) instanceof Error);
  });

  it("are written once for a write, and not by an idle or restarted pair", async () => {
    const world = new TypedWorld();
    await world.formWithWitness(TYPED);
    assert.equal(rangeEntryCount(world), 0);
    await world.command("store");
    await world.pass(30_000);
    for (const id of [2, 1]) await world.exec(`transfer ${id}`);
    await world.stop(1);
    await world.deployAll(typedMachine(), [1]);
    await world.exec("transfer 1");
    await world.pass(DETECTION_MS);
    assert.equal(rangeEntryCount(world), 1);
  });

  for (const [count, flags] of [[1, ""], [3, ""], [2, "--hold-format"]] as const) {
    it(`are not written by ${count} servers ${flags}`, async () => {
      const world = new TypedWorld();
      await world.form(count, `${TYPED} ${flags}`);
      await world.command("store");
      await world.stop(1);
      assert.equal(rangeEntryCount(world), 0);
    });
  }

  it("do not halt a recovered cluster with edited code", async () => {
    const world = new TypedWorld();
    await world.formWithWitness(TYPED);
    await world.command("store");
    world.kill(1, 2, 3);
    await world.recover(1);
    await world.deploy(1, EDITED);
    assert.deepEqual(await world.valuesAt(1), [2]);
  });
});
