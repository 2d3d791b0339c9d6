/** Passes a definition to each function that runs a state machine. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { z } from "zod";
import {
  defineStateMachine,
  type DefinitionOptions,
  HandlerError,
  InvalidRequestError,
  Raft,
  RaftPort,
  RefusedError,
  type StartOptions,
  type StateMachine,
} from "../../../mod.ts";
import { type Prng, simulateStateMachine } from "../../../src/tools/testing/mod.ts";
import { stateMachineContract } from "../../../src/tools/testing/state_machine_contract.ts";
import { rejectionOf } from "../../kit/rejection_of.ts";
import { ShopWorld } from "../../tools/rehearsal/shop_world.ts";

interface Stock {
  count: number;
  reserved?: bigint;
}

const amount = z.int().min(1);

function defineStock(options?: DefinitionOptions<Stock>) {
  return defineStateMachine<Stock>({ count: 0 }, options)
    .command("add", amount, (state, added) => state.count += added)
    .command("take", amount, (state, taken) => state.count -= taken)
    .query("all", (state) => state);
}

/** Changes the state before it throws. */
function takeChecked(state: Stock, taken: number): number {
  state.count -= taken;
  if (state.count < 0) throw Object.assign(new Error("Not enough"), { code: "not_enough" });
  return state.count;
}

const first = defineStock();
const second = defineStock({
  versions: { oldest: 1, newest: 2 },
  upgrade: (state) => state.reserved = 0n,
})
  .command("take", amount, takeChecked, { since: 2 })
  .command("reserve", (state) => state.reserved! += 1n, { since: 2 });

const testOptions = {
  createMachine: second,
  createCommand: (prng: Prng) => {
    const { add, take, reserve } = second.encode;
    return prng.pick([add(prng.range(1, 9)), take(prng.range(1, 9)), reserve()]);
  },
  queries: [second.encode.all()],
};

stateMachineContract({ name: "a typed", ...testOptions });

describe("a state machine from defineStateMachine", () => {
  it("runs in Raft.start, and is upgraded after a hold ends", async () => {
    const dataPath = mkdtempSync(join(tmpdir(), "raft-typed-"));
    const options = { dataPath, formation: { kind: "bootstrap" } } as const;
    const address = { nodeId: 1, listen: "127.0.0.1:0" };
    let raft = await Raft.start({ ...options, ...address, stateMachine: first });
    let port: RaftPort | undefined;
    try {
      assert.equal(await first.client(raft).take(2), -2);
      await rejectionOf(first.client(raft).add(0), InvalidRequestError);
      await raft.triggerSnapshot();
      await raft.stop();

      raft = await Raft.start({ ...options, ...address, stateMachine: second, holdVersion: true });
      assert.equal(await second.client(raft).take(1), -3);
      await rejectionOf(second.client(raft).reserve(), RefusedError);
      await raft.stop();

      port = await RaftPort.open(address);
      raft = await Raft.start({ ...options, port, stateMachine: second });
      const client = second.client(raft);
      while ((await client.all()).reserved === undefined) await setImmediate();
      const error = await rejectionOf(client.take(1), HandlerError);
      assert.equal(error.handlerCode, "not_enough");
      assert.equal(await client.reserve(), 1n);
      assert.deepEqual(await client.all(), { count: -3, reserved: 1n });
    } finally {
      await raft.stop();
      await port?.stop();
      rmSync(dataPath, { recursive: true });
    }
  });

  it("survives a simulated rolling upgrade", async () => {
    const { operations } = await simulateStateMachine({
      ...testOptions,
      earlierReleases: [first],
      check: ({ state }) => assert.ok(Number.isInteger(state.count)),
      seeds: 1,
      durationMs: 1_000,
    });
    assert.ok(operations > 0);
  });

  it("passes a rehearsal only if a changed handler has a new version", async () => {
    const world = await ShopWorld.opened({}, first.create());
    await world.settle(first.client(world.node(1).raft!).take(1));
    const faultCount = async (createMachine: () => StateMachine) =>
      (await world.rehearse({ createMachine, createOldMachine: first })).faults.length;
    const undeclared = defineStateMachine({ count: 0 }).command("take", amount, takeChecked);
    assert.deepEqual([await faultCount(second), await faultCount(undeclared)], [0, 1]);
  });

  it("fails a rehearsal if a release changes only the order of an array", async () => {
    const queueBy = (method: "push" | "unshift") =>
      defineStateMachine({ jobs: [] as number[] })
        .command("add", amount, ({ jobs }, job) => jobs[method](job));
    const [createOldMachine, createMachine] = [queueBy("push"), queueBy("unshift")];
    const world = await ShopWorld.opened({}, createOldMachine());
    const client = createOldMachine.client(world.node(1).raft!);
    for (const job of [1, 2]) await world.settle(client.add(job));
    const { faults } = await world.rehearse({ createMachine, createOldMachine });
    assert.deepEqual(faults.map(({ check }) => check), ["same_rules"]);
  });
});

// The type check verifies this function. It never runs.
async function _types(options: StartOptions) {
  // Programs from before typed state machines read this option as a state machine.
  const _machine: StateMachine | undefined = options.stateMachine;
  // @ts-expect-error A plain state is neither a state machine nor a definition.
  await Raft.start({ ...options, stateMachine: { count: 0 } });
}
