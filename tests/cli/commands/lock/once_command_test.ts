import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LineWorld } from "../../line_world.ts";

const LINE = "once job --within 1m --ttl 2s -- work";

/** Starts the job on one machine, and on a second machine that waits for the first. */
async function startJob(seed: number) {
  const world = await LineWorld.withLeader(seed);
  const first = world.start(LINE);
  await world.until(() => world.programs.length === 1, { what: "somebody at work" });
  const second = world.start(LINE);
  await world.pass(500);
  return { world, first, second, work: world.programs[0]! };
}

describe("raft once", () => {
  for (const [code, said] of [[0, "was already done"], [3, "already failed"]] as const) {
    it(`exits with CMD's exit code ${code} for the caller that ran the job, while other callers skip the job and exit with 0`, async () => {
      const { world, first, second, work } = await startJob(1);
      work.end(code);
      assert.deepEqual((await world.outcome(first)).exit, code);
      const { exit, output, errors } = await world.outcome(second);
      assert.deepEqual([exit, output], [0, ""]);
      assert.match(
        errors,
        new RegExp(`^skipped: job "job" ${said} in process 4711 on line-1, since`),
      );
      const late = await world.run(`-q ${LINE}`);
      assert.deepEqual([late.exit, world.programs.length], [0, 1]);
      if (code === 0) assert.equal(late.errors, "");
      else assert.match(late.errors, /raft once reset job/);
    });
  }

  type Context = Awaited<ReturnType<typeof startJob>>;
  const faults: Readonly<Record<string, (context: Context) => void>> = {
    "its machine dies": ({ first }) => first.machine.crash("kill"),
    "CMD is killed": ({ work }) => work.signal("SIGKILL"),
    "it is stopped, and CMD then exits with code 0": ({ world, first, work }) => {
      world.ignoresSigterm = true;
      first.host.signal("SIGTERM");
      world.world.scheduler.schedule(() => work.end(0), 100);
    },
  };
  for (const [fate, inject] of Object.entries(faults)) {
    it(`reruns the job on the next machine if ${fate}`, async () => {
      const context = await startJob(2);
      const { world, second, work } = context;
      inject(context);
      await world.until(() => world.programs.length === 2, { what: "the next one at work" });
      const again = world.programs[1]!;
      assert.ok(work.endedAtMs <= again.startedAtMs);
      const attempts = world.programs.map(({ environment }) => environment["RAFT_ONCE_ATTEMPT"]);
      assert.deepEqual(attempts, ["1", "2"]);
      again.end(0);
      assert.equal((await world.outcome(second)).exit, 0);
    });
  }

  it("gives up after three interrupted runs and prints how to retry", async () => {
    const world = await LineWorld.withLeader(3);
    for (const count of [1, 2, 3]) {
      const line = world.start(LINE);
      await world.until(() => world.programs.length === count, { what: "somebody at work" });
      world.programs.at(-1)!.signal("SIGKILL");
      assert.equal((await world.outcome(line)).exit, 137);
    }
    const { exit, errors } = await world.run(LINE);
    assert.deepEqual([exit, /may have run partly/.test(errors)], [123, true]);
    await world.run(/to allow another run: raft (.*)/.exec(errors)![1]!);
    world.start(LINE);
    await world.until(() => world.programs.length === 4, { what: "another try" });
  });

  it("does not rerun a completed job after the job's keys are deleted and then restored with `raft undelete`", async () => {
    const { world, second, work } = await startJob(5);
    work.end(0);
    await world.outcome(second);
    const { errors } = await world.run("del --prefix job");
    await world.run(/raft (undelete .*)/.exec(errors)![1]!);
    assert.deepEqual([(await world.run(LINE)).exit, world.programs.length], [0, 1]);
  });

  it("exits soon after a signal even if it cannot record that CMD finished", async () => {
    const { world, first, work } = await startJob(6);
    world.cutOff(first);
    work.end(0);
    await world.pass(500);
    const signalledMs = world.nowMs;
    first.host.signal("SIGTERM");
    assert.deepEqual([(await world.outcome(first)).exit, world.nowMs - signalledMs < 4_000], [
      143,
      true,
    ]);
  });

  it("times out after --wait, and requires --within and a command", async () => {
    const { world } = await startJob(4);
    const impatient = await world.run("once job --within 1m --wait 3s -- work");
    assert.deepEqual([impatient.exit, Math.round(impatient.tookMs / 1000)], [124, 3]);
    const spanless = await world.run("once job -- work");
    assert.deepEqual([spanless.exit, /needs --within DUR/.test(spanless.errors)], [125, true]);
    assert.match((await world.run("once job --within 1m")).errors, /needs a command/);
    assert.equal(world.programs.length, 1);
  });

  it("escapes the job's name in a message on a terminal", async () => {
    const world = await LineWorld.withLeader(1);
    const line = LINE.replace("job", "job\x07");
    const first = world.start(line);
    await world.until(() => world.programs.length === 1, { what: "somebody at work" });
    world.programs[0]!.end(0);
    await world.outcome(first);
    const second = world.start(line);
    second.host.standardError.isTerminal = true;
    assert.match((await world.outcome(second)).errors, /"job\\x07"/);
  });

  it("fails if it skips a due run because the cluster's clock did not advance during an outage", async () => {
    const { world, second, work } = await startJob(7);
    work.end(0);
    await world.outcome(second);
    for (const node of world.cluster.nodes) world.cluster.crash(node, "kill");
    await world.pass(120_000);
    world.cluster.startAll();
    const { exit, errors } = await world.run(`-q ${LINE}`);
    assert.deepEqual([exit, world.programs.length], [124, 1]);
    assert.match(errors, /raft once reset job/);
  });
});
