/** Tests `raft watch -- CMD` against simulated nodes. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { WATCH_RESPONSE_BYTES } from "../../../../src/base/limits.ts";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { LineWorld, type Program } from "../../line_world.ts";

function newWorld(): Promise<LineWorld> {
  return LineWorld.withLeader(1, { nodeCount: 1, heartbeatMs: 400 });
}

/** Writes the keys in one transaction. */
async function putAll(world: LineWorld, keys: readonly string[], value = ""): Promise<void> {
  const store = new KeyValueClient(world.cluster.leader!.running!.raft);
  await world.settle(store.transaction({ then: keys.map((key) => ({ put: key, value })) }));
}

async function run(world: LineWorld, number: number): Promise<Program> {
  await world.until(() => world.programs.length >= number, { what: `run ${number}` });
  return world.programs[number - 1]!;
}

/** Lets each run succeed for two seconds, and returns the operation and key of all runs. */
async function finishRuns(world: LineWorld): Promise<string[]> {
  for (let step = 0; step < 10; step += 1) {
    await world.pass(200);
    for (const program of world.programs) if (program.isAlive()) program.end(0);
  }
  return world.programs.map(({ environment }) =>
    `${environment["RAFT_WATCH_OP"]} ${environment["RAFT_WATCH_KEY"]}`
  );
}

for (const mode of ["latest", "restart"]) {
  describe(`raft watch --exec-mode ${mode}`, () => {
    const tail = `--initial --exec-mode ${mode} -- work`;

    it("runs once for all initial keys, and once for each transaction", async () => {
      const world = await newWorld();
      await putAll(world, ["p/a", "p/b", "p/c"]);
      world.start(`watch --prefix p/ ${tail}`);
      assert.deepEqual(await finishRuns(world), ["put p/c"]);
      // These values need several responses, and the last change of the revision is not watched.
      await putAll(world, ["p/d", "p/e", "p/f", "q"], "x".repeat(WATCH_RESPONSE_BYTES));
      assert.deepEqual(await finishRuns(world), ["put p/c", "put p/f"]);
    });

    it("runs once for an empty prefix or range, but waits for a missing key", async () => {
      const world = await newWorld();
      const counted = world.start(`watch --prefix p/ --count 1 ${tail}`);
      world.start(`watch a --end b ${tail}`);
      world.start(`watch missing ${tail}`);
      assert.deepEqual(await finishRuns(world), ["empty ", "empty "]);
      assert.equal((await world.outcome(counted)).exit, 0);
    });

    it("counts each change of a transaction for --count, and finds --until in it", async () => {
      for (const condition of ["--count 4", "--until p/b=new"]) {
        const world = await newWorld();
        await putAll(world, ["p/a", "p/b"]);
        const watch = world.start(`watch --prefix p/ ${condition} ${tail}`);
        await finishRuns(world);
        await putAll(world, ["p/a", "p/b", "p/c"], "new");
        // In latest mode, a failed run would be repeated.
        const exit = mode === "restart" ? 7 : 0;
        (await run(world, 2)).end(exit);
        assert.deepEqual([(await world.outcome(watch)).exit, world.programs.length], [exit, 2]);
      }
    });
  });
}

describe("a command of raft watch that fails", () => {
  it("is repeated with a backoff in latest mode, until a newer change replaces it", async () => {
    const world = await newWorld();
    await putAll(world, ["k"], "old");
    world.start("watch k --initial --exec-mode latest -- work");
    const delaysMs: number[] = [];
    for (let number = 1; number <= 3; number += 1) {
      const failed = await run(world, number);
      failed.end(1);
      delaysMs.push((await run(world, number + 1)).startedAtMs - failed.endedAtMs);
    }
    assert.deepEqual(delaysMs.map((ms) => Math.round(ms / 1000)), [1, 2, 4]);
    (await run(world, 4)).end(1);
    await putAll(world, ["k"], "new");
    (await run(world, 5)).end(0);
    await world.pass(10_000);
    const values = world.programs.map(({ environment }) => environment["RAFT_WATCH_VALUE"]);
    assert.deepEqual(values, ["old", "old", "old", "old", "new"]);
  });

  it("is repeated in queue mode before the next change, and does not count for --count", async () => {
    const world = await newWorld();
    await putAll(world, ["a", "b", "c"]);
    const watch = world.start("watch --initial --count 2 -- work");
    for (const [at, exit] of [1, 0, 1, 0].entries()) (await run(world, at + 1)).end(exit);
    assert.equal((await world.outcome(watch)).exit, 0);
    assert.deepEqual(await finishRuns(world), ["put a", "put a", "put b", "put b"]);
  });

  it("does not count for --count in latest mode, where a newer change can still replace it", async () => {
    const world = await newWorld();
    await putAll(world, ["k"], "old");
    const watch = world.start("watch k --initial --exec-mode latest --count 1 -- work");
    (await run(world, 1)).end(1);
    await putAll(world, ["k"], "new");
    (await run(world, 2)).end(0);
    assert.equal((await world.outcome(watch)).exit, 0);
    assert.equal(world.programs[1]!.environment["RAFT_WATCH_VALUE"], "new");
  });

  for (const mode of ["queue", "latest"]) {
    it(`is not repeated in ${mode} mode after --timeout or a signal has ended the watch`, async () => {
      const endings = [[" -t 800ms", 9], [" -t 800ms --count 1", 125], ["", 143]] as const;
      for (const [flags, exit] of endings) {
        const world = await newWorld();
        await putAll(world, ["k", "later"]);
        const watch = world.start(`watch --initial --exec-mode ${mode}${flags} -- work`);
        (await run(world, 1)).end(9);
        await world.pass(100);
        if (flags === "") watch.host.signal("SIGTERM");
        assert.deepEqual([(await world.outcome(watch)).exit, world.programs.length], [exit, 1]);
      }
    });
  }

  it("ends the watch with its exit code in restart mode, unless a change stopped it", async () => {
    const world = await newWorld();
    await putAll(world, ["k"]);
    const watch = world.start("watch k --initial --exec-mode restart -- server");
    await run(world, 1);
    await putAll(world, ["k"]);
    (await run(world, 2)).end(3);
    assert.equal((await world.outcome(watch)).exit, 3);
  });
});
