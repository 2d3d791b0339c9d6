/** Runs the testing tools on definitions that use the clock and randomness. */
import assert from "node:assert/strict";
import { randomFillSync } from "node:crypto";
import { describe, it } from "node:test";
import { z } from "zod";
import { defineStateMachine, type DefinitionOptions } from "../../../mod.ts";
import { WALL_START_MS } from "../../../src/tools/simulator/world/simulated_clock.ts";
import {
  type Prng,
  simulateStateMachine,
  StateMachineSimulationError,
} from "../../../src/tools/testing/mod.ts";
import { stateMachineChecks } from "../../../src/tools/testing/state_machine_contract.ts";
import { sliceOf } from "../../kit/slice.ts";
import { ShopWorld } from "../../tools/rehearsal/shop_world.ts";

interface State {
  order?: unknown;
  upgraded?: unknown;
}

const safeCalls = (): unknown => [Date.now(), new Date(), Math.random(), crypto.randomUUID()];
/** The log cannot supply these values. */
const nodeRandom = () => randomFillSync(new Uint32Array(1))[0];
let counter = 0;
const UNSAFE_CALLS = { "a saved Math.random": Math.random, "a module variable": () => counter++ };

function releasesOf({ inHandler = safeCalls, inUpgrade = safeCalls, inSchema = safeCalls } = {}) {
  const order = z.object({
    id: z.unknown().default(inSchema),
    dueMs: z.number().refine((dueMs) => dueMs > Date.now()),
  });
  const define = (options?: DefinitionOptions<State>) =>
    defineStateMachine<State>({}, options)
      .command("order", order, (state, input) => state.order = [input, inHandler()])
      .query("all", (state) => [state, Date.now(), Math.random()]);
  const second = define({
    versions: { oldest: 1, newest: 2 },
    upgrade: (state) => state.upgraded = inUpgrade(),
  }).command("order", order, (state, input) => state.order = [input, inHandler()], { since: 2 });
  return { first: define(), second };
}

const { first, second } = releasesOf();
const queries = [first.encode.all()];
const createCommand = (prng: Prng) =>
  second.encode.order({ dueMs: WALL_START_MS + prng.pick([prng.range(0, 5_000), 1e12]) });

describe("stateMachineContract with a definition", () => {
  const checksOf = (calls: Parameters<typeof releasesOf>[0]) =>
    stateMachineChecks({
      name: "",
      createMachine: releasesOf(calls).second,
      createCommand,
      queries,
    });

  // A schema may use any source, because only the leader runs it.
  for (const { name, run } of sliceOf(checksOf({ inSchema: nodeRandom }), { oneIn: 3 })) {
    it(name, run);
  }

  for (const [name, inHandler] of Object.entries(UNSAFE_CALLS)) {
    it(`fails if a handler uses ${name}`, () =>
      assert.rejects(async () => {
        for (const { run } of checksOf({ inHandler })) await run();
      }, { code: "ERR_ASSERTION" }));
  }
});

describe("simulateStateMachine with a definition", () => {
  async function statesOf({ first, second }: ReturnType<typeof releasesOf>): Promise<State[]> {
    const states: State[] = [];
    await simulateStateMachine({
      ...{ createMachine: second, earlierReleases: [first], createCommand, queries },
      ...{ seeds: 1, durationMs: 1_000, nodeCount: 3, faults: [] },
      check: ({ state }) => void states.push(state),
    });
    return states;
  }

  it("takes the dates and random values from its seed", async () => {
    const states = await statesOf(releasesOf());
    assert.ok(states.some(({ order, upgraded }) => order && upgraded));
    assert.deepEqual(await statesOf(releasesOf()), states);
  });

  for (const [name, inHandler] of Object.entries(UNSAFE_CALLS)) {
    it(`fails if a handler uses ${name}`, () =>
      assert.rejects(statesOf(releasesOf({ inHandler })), StateMachineSimulationError));
  }
});

describe("rehearse with a definition", () => {
  /** The orders are overdue by the real clock. */
  const order = { dueMs: WALL_START_MS + 60_000 };

  async function worldOf(definition: typeof first): Promise<ShopWorld> {
    const world = await ShopWorld.opened({}, definition());
    const client = definition.client(world.node(1).raft!);
    for (let count = 0; count < 3; count += 1) await world.settle(client.order(order));
    return world;
  }

  it("replays commands and upgrades with the recorded dates and seeds", async () => {
    for (const createOldMachine of [first, second]) {
      const world = await worldOf(createOldMachine);
      const report = await world.rehearse({ createMachine: second, createOldMachine, queries });
      assert.deepEqual([report.faults, report.warnings, report.commands], [[], [], 3]);
      assert.equal(report.next?.changedAnswers, createOldMachine === first ? 0 : undefined);
    }
  });

  it("allows random values from node:crypto in a schema, but reports them in an upgrade hook", async () => {
    const world = await worldOf(first);
    for (const [place, expected] of [["inSchema", []], ["inUpgrade", ["deterministic"]]] as const) {
      const createMachine = releasesOf({ [place]: nodeRandom }).second;
      const { faults } = await world.rehearse({ createMachine, createOldMachine: first });
      assert.deepEqual(faults.map(({ check }) => check), expected);
    }
  });

  it("reports a changed handler, and shows the command as the client sent it", async () => {
    const world = await worldOf(second);
    const createMachine = releasesOf({ inHandler: () => 0 }).second;
    const { faults } = await world.rehearse({ createMachine, createOldMachine: second });
    const found = faults.map(({ check, command }) => [check, command]);
    assert.deepEqual(found, [["same_rules", JSON.stringify({ order })]]);
    assert.match(faults[0]!.fix!, /\.version\(3\)/);
  });

  it("supplies a time and a seed when it replays old-format entries with the next version", async () => {
    const define = (options?: DefinitionOptions<State>) =>
      defineStateMachine<State>({}, options).command("touch", (state) => state.order = 1);
    const createMachine = define({
      versions: { oldest: 1, newest: 2 },
      upgrade: (state) => state.upgraded = safeCalls(),
    }).command("touch", (state) => state.order = safeCalls(), { since: 2 });
    const world = await ShopWorld.opened({ formatMax: 8 }, define()());
    await world.settle(define().client(world.node(1).raft!).touch());
    const { faults, next } = await world.rehearse({ createMachine, createOldMachine: define() });
    assert.deepEqual([faults, next?.changedAnswers], [[], 1]);
  });
});
