import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { acquireLock } from "../../../src/client/recipes/lock.ts";
import { type OnceOptions, runOnce } from "../../../src/client/recipes/once.ts";
import { InvalidRequestError, RefusedError } from "../../../src/base/errors.ts";
import { type ClientMachine, RecipeWorld } from "./recipe_world.ts";

const WITHIN_MS = 20_000;
const SHORT_MS = 3_000;
const TTL_MS = 2_000;

/** A run of the job. It continues until the test ends it. */
interface Run {
  readonly machine: ClientMachine;
  readonly attempt: number;
  readonly end: (result: string) => void;
  readonly fail: (error: Error) => void;
}

class OnceWorld extends RecipeWorld {
  readonly runs: Run[] = [];
  #count = 0;

  /** Calls `runOnce`, by default on a new machine. Resolves to the result, state or error. */
  call(
    options: Partial<OnceOptions> = {},
    machine = this.client(`machine ${this.#count++}`),
  ): Promise<string> {
    const { store, runtime, name: value } = machine;
    const all = { withinMs: WITHIN_MS, ttlMs: TTL_MS, runtime, value, ...options };
    return runOnce(store, "job", all, ({ attempt, lock }) =>
      new Promise<string>((end, fail) => {
        this.runs.push({ machine, attempt, end, fail });
        lock.lost.addEventListener("abort", () => fail(new Error("lost")));
      })).then(
        (outcome) => outcome.state === "ran" ? outcome.result : `${outcome.state}`,
        (error) => `threw ${error.message}`,
      );
  }

  /** Calls `runOnce` on a machine that is partitioned until the network is repaired. */
  callCutOff({ skewMs = 0 } = {}): Promise<string> {
    const machine = this.client("late");
    this.world.machines.find(({ name }) => name === "late")!.clock.stepWall(skewMs);
    this.cutOff(machine);
    return this.call({ withinMs: SHORT_MS, timeoutMs: Infinity }, machine);
  }

  /** Waits for run `number` (counted from 1) and checks that no extra run starts. */
  async run(number: number): Promise<Run> {
    await this.until(() => this.runs.length >= number, { what: `run ${number}` });
    await this.pass(200);
    assert.equal(this.runs.length, number);
    return this.runs[number - 1]!;
  }

  /** Waits for the callers and returns their outcomes in alphabetical order. */
  async ended(callers: readonly Promise<string>[]): Promise<string[]> {
    const states = await this.outcomeOf(Promise.all(callers)) as string[];
    return states.sort((a, b) => a < b ? -1 : 1);
  }
}

/** Returns the wall clock time of a host without clock skew. */
function wallMsOf(world: OnceWorld): number {
  return world.client("clock").runtime.clock.wallMs();
}

async function formed(seed: number): Promise<OnceWorld> {
  const world = new OnceWorld(seed);
  await world.until(() => world.cluster.leader !== null, { what: "a leader" });
  return world;
}

describe("runOnce", () => {
  it("has a state of its own for a due job that it skips after an outage", async () => {
    const world = await formed(1);
    const first = world.call();
    (await world.run(1)).end("result");
    await world.settle(first);
    for (const node of world.cluster.nodes) world.cluster.crash(node, "kill");
    await world.pass(3 * WITHIN_MS);
    world.cluster.startAll();
    assert.equal(await world.settle(world.call()), "overdue");
  });

  it("runs once for all callers within withinMs, and again for later callers", async () => {
    const world = await formed(1);
    const first = [world.call(), world.call(), world.call()];
    (await world.run(1)).end("here");
    assert.deepEqual(await world.ended(first), ["done", "done", "here"]);
    await world.pass(WITHIN_MS - 1_000);
    assert.deepEqual(await world.ended([world.call()]), ["done"]);
    await world.pass(1_500);
    const second = [world.call(), world.call()];
    const run = await world.run(2);
    run.end("again");
    assert.deepEqual([run.attempt, await world.ended(second)], [1, ["again", "done"]]);
  });

  it("makes late callers wait for a run that lasts longer than withinMs, and then starts one new run for them", async () => {
    const world = await formed(2);
    const runner = world.call();
    const long = await world.run(1);
    let isWaiting = true;
    const inTime = world.call().finally(() => isWaiting = false);
    await world.pass(WITHIN_MS + 1_000);
    const late = [world.call(), world.call()];
    await world.pass(1_000);
    assert.deepEqual([isWaiting, world.runs.length], [true, 1]);
    long.end("long");
    assert.deepEqual(await world.ended([runner, inTime]), ["done", "long"]);
    (await world.run(2)).end("next");
    assert.deepEqual(await world.ended(late), ["done", "next"]);
  });

  it("restarts the job at most twice if the machine that runs it becomes unreachable", async () => {
    const world = await formed(3);
    const callers = Array.from({ length: 5 }, () => world.call());
    for (const number of [1, 2, 3]) {
      const { attempt, machine } = await world.run(number);
      assert.equal(attempt, number);
      world.cutOff(machine);
    }
    const lost = Array(3).fill("threw lost");
    assert.deepEqual(await world.ended(callers), ["abandoned", "abandoned", ...lost]);
    assert.deepEqual([await world.ended([world.call()]), world.runs.length], [["abandoned"], 3]);
    await world.pass(WITHIN_MS);
    void world.call();
    assert.equal((await world.run(4)).attempt, 1);
  });

  it("does not retry a failed job by default", async () => {
    const world = await formed(4);
    const callers = [world.call(), world.call()];
    (await world.run(1)).fail(new Error("no"));
    assert.deepEqual(await world.ended(callers), ["failed", "threw no"]);
    assert.deepEqual([await world.ended([world.call()]), world.runs.length], [["failed"], 1]);
  });

  it("retries a failed job if `retries` is set: on another waiting machine, or on the same one if no other waits", async () => {
    const world = await formed(5);
    const callers = [world.call({ retries: 1 }), world.call({ retries: 1 })];
    const first = await world.run(1);
    first.fail(new Error("no"));
    const second = await world.run(2);
    assert.notEqual(second.machine, first.machine);
    second.end("yes");
    assert.deepEqual(await world.ended(callers), ["done", "yes"]);

    await world.pass(WITHIN_MS);
    const alone = world.call({ retries: 2 });
    for (const number of [3, 4, 5]) (await world.run(number)).fail(new Error(`no ${number}`));
    assert.deepEqual([await world.ended([alone]), world.runs.length], [["threw no 5"], 5]);
  });

  it("records a run that finished during a cluster outage", async () => {
    const world = await formed(6);
    const callers = [world.call(), world.call()];
    const run = await world.run(1);
    world.world.scheduler.schedule(() => run.end("meanwhile"), 100);
    await world.outageFor(10 * TTL_MS);
    assert.deepEqual([await world.ended(callers), world.runs.length], [["done", "meanwhile"], 1]);
  });

  it("starts a new run if an imported run record has a start revision that is higher than the cluster's revision", async () => {
    const world = await formed(9);
    const run = { state: "done", by: "", attempts: 1, failures: 0, startedAt: 1e6 };
    await world.outcomeOf(world.client("import").store.put("job.once", JSON.stringify(run)));
    void world.call();
    assert.equal((await world.run(1)).attempt, 1);
  });

  it("waits for the holder of the lock with the same name", async () => {
    const world = await formed(7);
    const { store, runtime } = world.client("holder");
    const lock = await world.outcomeOf(acquireLock(store, "job", { runtime }));
    assert.ok(!(lock instanceof Error));
    void world.call();
    await world.pass(1_000);
    assert.equal(world.runs.length, 0);
    await world.outcomeOf(lock.release());
    await world.run(1);
  });

  it("refuses to run if the job's record key already holds other data, and rejects a withinMs that is 0, NaN or missing", async () => {
    const world = await formed(8);
    const { store, runtime } = world.client("user");
    await world.outcomeOf(store.put("job.once", "mine"));
    const run = (withinMs: number) =>
      world.outcomeOf(runOnce(store, "job", { withinMs, runtime }, () => assert.fail("has run")));
    assert.ok(await run(1_000) instanceof RefusedError);
    assert.equal(await world.outcomeOf(store.getText("job.once")), "mine");
    for (const span of [0, NaN, undefined!]) {
      assert.ok(await run(span) instanceof InvalidRequestError);
    }
  });
});

describe("runOnce for a caller that reaches the cluster late", () => {
  const cases = [
    { what: "its wall clock is right", skewMs: 0, changesLeader: false },
    { what: "its wall clock is an hour ahead", skewMs: 3_600_000, changesLeader: false },
    { what: "the leader has changed", skewMs: 0, changesLeader: true },
  ];
  for (const { what, skewMs, changesLeader } of cases) {
    it(`does not run the job again, although withinMs has passed since another caller ran it, if ${what}`, async () => {
      const world = await formed(10);
      const callers = [world.call({ withinMs: SHORT_MS }), world.callCutOff({ skewMs })];
      (await world.run(1)).end("here");
      if (changesLeader) await world.changeLeader();
      await world.pass(2 * SHORT_MS);
      world.world.network.mendAll();
      // By a clock that is ahead, the job seems to be due again.
      const expected = skewMs > 0 ? ["here", "overdue"] : ["done", "here"];
      assert.deepEqual([await world.ended(callers), world.runs.length], [expected, 1]);
    });
  }

  it("runs the job again if the call was made more than withinMs after the previous run, even if the caller's clock is behind", async () => {
    const world = await formed(11);
    void world.call({ withinMs: SHORT_MS });
    (await world.run(1)).end("here");
    await world.pass(SHORT_MS);
    void world.callCutOff({ skewMs: -SHORT_MS });
    await world.pass(2 * SHORT_MS);
    world.world.network.mendAll();
    assert.equal((await world.run(2)).attempt, 1);
  });

  it("starts a new run if the call was made after withinMs had passed and then waited for a cluster outage to end", async () => {
    const world = await formed(12);
    void world.call({ withinMs: SHORT_MS });
    (await world.run(1)).end("here");
    await world.pass(SHORT_MS + 500);
    const outage = world.outageFor(5 * SHORT_MS);
    void world.call({ withinMs: SHORT_MS, timeoutMs: Infinity });
    await outage;
    assert.equal((await world.run(2)).attempt, 1);
  });

  it("does not repeat a completed run whose record was written in the format of an older release", async () => {
    const world = await formed(13);
    const late = world.callCutOff();
    const by = JSON.stringify({ since: new Date(wallMsOf(world)).toISOString() });
    const record = { state: "done", by, attempts: 1, failures: 0, startedAt: 1 };
    await world.settle(world.client("old").store.put("job.once", JSON.stringify(record)));
    await world.pass(2 * SHORT_MS);
    world.world.network.mendAll();
    assert.deepEqual([await world.ended([late]), world.runs.length], [["done"], 0]);
  });
});

describe("runOnce if the cluster refuses to store the job's result", () => {
  for (const state of ["done", "failed"]) {
    it(`records "${state}" although the store has become full`, async () => {
      const world = await formed(14);
      const runner = world.call();
      const run = await world.run(1);
      const { store } = world.client("operator");
      await world.settle(store.setQuota(1));
      if (state === "done") run.end("here");
      else run.fail(new Error("no"));
      await world.ended([runner]);
      await world.settle(store.setQuota(0));
      assert.deepEqual([await world.ended([world.call()]), world.runs.length], [[state], 1]);
    });
  }

  it("retries while the cluster refuses every command", async () => {
    const world = await formed(15);
    const machine = world.client("runner");
    const runner = world.call({}, machine);
    const run = await world.run(1);
    const { transaction } = machine.store;
    machine.store.transaction = () => Promise.reject(new RefusedError("No disk space", []));
    run.end("here");
    await world.pass(2_500);
    machine.store.transaction = transaction;
    assert.deepEqual(await world.ended([runner, world.call()]), ["done", "here"]);
  });

  it("runs the job again if an older client left an unfinished attempt after a completed run", async () => {
    const world = await formed(16);
    const first = world.call();
    (await world.run(1)).end("here");
    await world.ended([first]);
    const record = { state: "running", by: "old", attempts: 1, failures: 0 };
    await world.settle(world.client("old").store.put("job.once", JSON.stringify(record)));
    void world.call();
    assert.equal((await world.run(2)).attempt, 2);
  });
});
