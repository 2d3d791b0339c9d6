/** Runs the testing tools on definitions that have timers, effects and versions. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { z } from "zod";
import { defineStateMachine, InvalidRequestError } from "../../../mod.ts";
import {
  type Prng,
  simulateStateMachine,
  StateMachineSimulationError,
} from "../../../src/tools/testing/mod.ts";
import { stateMachineChecks } from "../../../src/tools/testing/state_machine_contract.ts";
import { sliceOf } from "../../kit/slice.ts";
import { ShopWorld } from "../../tools/rehearsal/shop_world.ts";

const MONTH_MS = 30 * 86_400_000;
const one = (): number => 1;
let counter = 0;
const unsafe = (): number => counter++ ** 2;

function releasesOf({ inTimer = one, inOutcome = one } = {}) {
  const sent: string[] = [];
  const first = defineStateMachine({ expired: 0, mailed: 0, held: 0 })
    .effect("mail", z.string(), (to): void => void sent.push(to), {
      outcome: (state) => state.mailed += inOutcome(),
    })
    .command("expire", z.string(), (state) => state.expired += inTimer())
    .command("hold", z.number(), (state, afterMs, { schedule, effects }) => {
      schedule.expire("A1", { key: `hold/${state.held += 1}`, afterMs });
      effects.mail("ada");
    })
    .query("all", (state) => state);
  const second = first.version(2, (old, { schedule }) => {
    schedule.expire("B2", { afterMs: 100 });
    return { ...old, last: "" };
  }).command("expire", z.string(), (state, seat) => {
    state.expired += inTimer();
    state.last = seat;
  });
  return { first, second, sent };
}

const { encode } = releasesOf().first;
const queries = [encode.all()];

describe("simulateStateMachine with timers and effects", () => {
  const createCommand = (prng: Prng) => encode.hold(prng.range(0, 500));
  const options = {
    createCommand,
    queries,
    seeds: 1,
    durationMs: 1_000,
    nodeCount: 3,
    clientCount: 1,
    faults: [],
  };

  it("fires timers, and leaves an effect pending if it has no stub", async () => {
    const { second, sent } = releasesOf();
    let last = second().state;
    await simulateStateMachine({
      ...options,
      createMachine: second,
      check: ({ state }) => last = state,
    });
    assert.deepEqual([last.expired, last.mailed, sent], [last.held + 1, 0, []]);
  });

  it("runs the effect stubs in every release", async () => {
    const { first, second, sent } = releasesOf();
    const received = new Set<string>();
    let last = second().state;
    await simulateStateMachine({
      ...options,
      createMachine: second,
      earlierReleases: [first],
      effects: { mail: (to, { id }) => void received.add(to.concat(id)) },
      check: ({ state }) => last = state,
    });
    assert.deepEqual([last.expired, last.mailed, received.size, sent], [
      last.held + 1,
      last.held,
      last.held,
      [],
    ]);
  });

  it("rejects a stub for an unknown effect", async () => {
    const createMachine = releasesOf().first;
    // @ts-expect-error: the name is misspelled
    const run = simulateStateMachine({ ...options, createMachine, effects: { male: () => {} } });
    await assert.rejects(run, InvalidRequestError);
  });

  for (const place of ["inTimer", "inOutcome"]) {
    it(`fails if replicas differ ${place}`, async () => {
      const createMachine = releasesOf({ [place]: unsafe }).first;
      const run = simulateStateMachine({ ...options, createMachine, effects: { mail: () => {} } });
      await assert.rejects(run, StateMachineSimulationError);
    });
  }

  it("ends although a timer and an effect repeat forever", async () => {
    const createMachine = defineStateMachine({ isStarted: false })
      .effect("fail", z.null(), () => {})
      .effect("again", z.null(), () => {}, { outcome: (_, __, { effects }) => effects.again(null) })
      .command("tick", (_, { schedule }) => schedule.tick({ afterMs: 0 }))
      .command("hold", z.number(), (state, afterMs, { schedule, effects }) => {
        if (state.isStarted) return;
        state.isStarted = true;
        return [schedule.tick({ afterMs }), effects.fail(null), effects.again(null)];
      });
    const effects = { fail: () => Promise.reject(new Error("down")), again: () => {} };
    await simulateStateMachine({ ...options, createMachine, effects, queries: [], durationMs: 0 });
  });
});

describe("stateMachineContract with timers and effects", () => {
  const checksOf = ({ second }: ReturnType<typeof releasesOf>, delaysMs: number[]) =>
    stateMachineChecks({
      name: "",
      createMachine: second,
      createCommand: (prng) => encode.hold(prng.pick(delaysMs)),
      queries,
    });

  const releases = releasesOf();
  // The schema refuses NaN.
  for (const { name, run } of sliceOf(checksOf(releases, [50, MONTH_MS, NaN]), { oneIn: 11 })) {
    it(name, async () => {
      await run();
      assert.deepEqual(releases.sent, []);
    });
  }

  for (const place of ["inTimer", "inOutcome"]) {
    it(`fails if replicas differ ${place}`, () =>
      assert.rejects(async () => {
        const checks = checksOf(releasesOf({ [place]: unsafe }), [MONTH_MS]);
        for (const { run } of checks.filter(({ name }) => name.includes("version 1"))) await run();
      }, { code: "ERR_ASSERTION" }));
  }
});

describe("rehearse with timers and effects", () => {
  async function worldOf(
    delaysMs: number[],
    release: "first" | "second" = "first",
  ): Promise<ShopWorld> {
    const world = await ShopWorld.opened({}, releasesOf()[release]());
    const { client } = world.node(1).raft!;
    for (const afterMs of delaysMs) await world.settle(client.propose(encode.hold(afterMs)));
    await world.pass(2_000);
    return world;
  }

  it("replays internal commands across an upgrade, and runs no effect", async () => {
    for (const [old, commands] of [["first", 8], ["second", 9]] as const) {
      const world = await worldOf([500, 600, MONTH_MS], old);
      const releases = releasesOf();
      const report = await world.rehearse({
        createMachine: releases.second,
        createOldMachine: releases[old],
        queries,
      });
      assert.deepEqual([report.faults, report.warnings, report.commands, releases.sent], [
        [],
        [],
        commands,
        [],
      ]);
    }
  });

  it("names the timer or effect whose handler has changed", async () => {
    const world = await worldOf([500]);
    const cases = { inTimer: /hold\/1.*{"expire":"A1"}/, inOutcome: /{"mail":"ada"}/ };
    for (const [place, pattern] of Object.entries(cases)) {
      const createMachine = releasesOf({ [place]: () => 2 }).first;
      const { faults } = await world.rehearse({
        createMachine,
        createOldMachine: releasesOf().first,
      });
      assert.deepEqual(faults.map(({ check }) => check), ["same_rules"]);
      assert.match(faults[0]!.command!, pattern);
    }
  });

  it("skips a pending timer that also fails with the old code", async () => {
    const world = await worldOf([MONTH_MS, 2 * MONTH_MS]);
    const failing = (count: number) =>
      releasesOf({ inTimer: () => count-- > 0 ? assert.fail("broken") : 1 }).first;
    const { faults } = await world.rehearse({
      createMachine: failing(2),
      createOldMachine: failing(1),
    });
    assert.deepEqual(faults.map(({ found }) => found!.match(/hold\/\d/)![0]), ["hold/2"]);
  });

  it("reports a pending timer that would fail after the upgrade", async () => {
    const world = await worldOf([MONTH_MS]);
    const { first } = releasesOf();
    const createMachine = first.version(2).command(
      "expire",
      z.string(),
      () => assert.fail("broken"),
    );
    const { faults } = await world.rehearse({ createMachine, createOldMachine: first });
    assert.deepEqual(faults.map(({ check, version }) => [check, version]), [["throws", 2]]);
    assert.match(faults[0]!.found!, /hold\/1/);
  });

  it("reports a recorded outcome that fails only after the upgrade", async () => {
    const world = await worldOf([500]);
    const faultsWith = async (inOutcome: () => number) => {
      const { first } = releasesOf({ inOutcome });
      const createMachine = first.version(2)
        .effect("mail", z.string(), () => {}, { outcome: () => assert.fail("broken") });
      const { faults } = await world.rehearse({ createMachine, createOldMachine: first });
      return faults.map(({ check, version }) => [check, version]);
    };
    assert.deepEqual(await faultsWith(one), [["throws", 2]]);
    assert.deepEqual(await faultsWith(() => assert.fail("already broken")), []);
  });
});
