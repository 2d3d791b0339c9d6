import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { InvalidRequestError, joinChunks, type StateMachine } from "../../../mod.ts";
import { drawPlan } from "../../../src/tools/simulator/simulation_plan.ts";
import {
  simulateStateMachine,
  StateMachineSimulationError,
  type StateMachineSimulationOptions,
} from "../../../src/tools/testing/mod.ts";
import { rejectionOf } from "../../kit/rejection_of.ts";

const encode = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));

/** Adds `step` to its count for each command. */
class Counter implements StateMachine {
  count = 0;
  step = 1;

  apply(_command: Uint8Array): Uint8Array {
    this.count += this.step;
    return encode(this.count);
  }

  query(): Uint8Array {
    return encode(this.count);
  }

  *takeSnapshot(): Generator<Uint8Array, void> {
    yield encode(this.count);
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.count = JSON.parse(new TextDecoder().decode(await joinChunks(chunks)));
  }
}

const short = { createCommand: () => encode("up"), queries: [encode("all")], durationMs: 3_000 };

/** Runs a simulation that must fail, and returns its error. */
function findFault<Machine extends StateMachine>(
  options: Omit<StateMachineSimulationOptions<Machine>, "createCommand" | "queries">,
): Promise<StateMachineSimulationError> {
  return rejectionOf(simulateStateMachine({ ...short, ...options }), StateMachineSimulationError);
}

describe("simulateStateMachine", () => {
  it("passes a correct state machine", async () => {
    const report = await simulateStateMachine({
      ...short,
      seeds: 2,
      createMachine: () => new Counter(),
      check: ({ count }) => assert.ok(count >= 0),
    });
    assert.equal(report.seeds, 2);
    assert.ok(report.operations > 20 && Object.keys(report.faults).length > 0);
  });

  it("detects state that is missing from a snapshot, and reports how to replay", async () => {
    class Forgetful extends Counter {
      override async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
        await super.restoreSnapshot(chunks);
        this.step = 2;
      }
    }
    const createMachine = () => new Forgetful();
    const found = await findFault({ createMachine });
    assert.match(found.message, /node \d diverged.*restored a snapshot earlier/);
    const { seed, durationMs, faults } = found.replay;
    assert.ok(found.message.includes(`seed: ${seed}, seeds: 1, durationMs: ${durationMs}`));
    assert.ok(faults === undefined || faults.length < 5);
    const { seed: number, ...others } = found.replay;
    const again = await findFault({ ...others, seed: Number(number), createMachine });
    assert.equal(again.message, found.message);

    class Confused extends Forgetful {
      override restoreSnapshot = async () => void (this.count = 1_000);
    }
    const never = { ...others, seed: Number(number), createMachine: () => new Confused() };
    assert.match((await findFault(never)).message, /a state that the cluster never had: .*"1000"/);
  });

  it("detects an apply or takeSnapshot that returns a promise", async () => {
    const failing = {
      apply: /apply failed on .*: apply returned a promise, but must return a Uint8Array/,
      takeSnapshot: /taking a snapshot failed: .* expected an iterator of Uint8Array/,
    };
    for (const [name, found] of Object.entries(failing)) {
      const broken = { [name]: () => Promise.resolve(new Uint8Array(0)) };
      const createMachine = () => Object.assign(new Counter(), broken);
      assert.match((await findFault({ seeds: 1, createMachine })).message, found);
    }
  });

  it("reports the state machine's error if a node gets stuck or stops", async () => {
    const thrown = new RangeError("no such seat");
    for (const nodeCount of [1, 3]) {
      const apply = () => {
        throw thrown;
      };
      const createMachine = () => Object.assign(new Counter(), { apply });
      const found = await findFault({ seeds: 1, faults: [], nodeCount, createMachine });
      assert.match(found.message, /apply failed on "\\"up\\"": no such seat/);
      assert.equal((found.cause as Error).cause, thrown);
    }
  });

  it("runs a seed whose plan includes etcd clients", async () => {
    let seed = 1;
    while ((drawPlan(seed).parties?.etcdWatcherCount ?? 0) === 0) seed += 1;
    const createMachine = () => new Counter();
    await simulateStateMachine({ ...short, seed, seeds: 1, durationMs: 0, createMachine });
  });

  it("rejects options that would test nothing or never finish", async () => {
    const wrong = { seeds: 0, nodeCount: 0, clientCount: 0, durationMs: NaN, kinds: ["thunder"] };
    for (const [name, value] of Object.entries(wrong)) {
      const options = { ...short, createMachine: () => new Counter(), [name]: value };
      await assert.rejects(simulateStateMachine(options), InvalidRequestError, name);
    }
  });

  it("detects a broken invariant, and a result that differs from the model", async () => {
    const calm = { seeds: 1, faults: [] };
    const broken = await findFault({
      ...calm,
      createMachine: () => new Counter(),
      check: ({ count }) => assert.ok(count < 5, `${count} is too many`),
    });
    assert.match(broken.message, /the check failed at node \d, entry \d+: 5 is too many/);
    const wrong = await findFault({
      ...calm,
      createMachine: () => Object.assign(new Counter(), { step: 3 }),
      createModel: () => new Counter(),
    });
    assert.match(wrong.message, /returned "3", but .* whole log returns "1"/);
  });
});
