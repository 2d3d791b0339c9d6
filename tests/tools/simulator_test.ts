/**
 * Simulates clusters with clients, crashes, partitions and failing disks. A failing seed prints the
 * command that replays it.
 */
import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import process from "node:process";
import { describe, it } from "node:test";
import { simulate } from "../../src/tools/simulator/simulation.ts";
import {
  describeFailure,
  replayArguments,
  SimulationFailure,
  type SimulationOptions,
  type SimulationReport,
} from "../../src/tools/simulator/simulation_report.ts";
import { drain } from "../kit/microtask_drain.ts";
import { CLUSTER_MS, CLUSTER_SEEDS, seedsOf, WITNESS_SEEDS } from "../kit/slice.ts";

/** The duration of the runs that check determinism. */
const REPLAY_MS = 6_000;

/** Minimum average activity, so that an idle simulation cannot pass. */
const OPERATIONS_PER_SECOND_MIN = 5;
const FAULTS_PER_SECOND_MIN = 1 / 2;

/** Seeds are split across tests to stay within the test timeout. */
const SEEDS_PER_TEST = 100;

const seedsMax = Number(process.env["SIMULATOR_SEEDS"] ?? Infinity);
const seeds = seedsOf(CLUSTER_SEEDS).slice(0, seedsMax);
/** A runtime that only compares traces (SIMULATOR_SEEDS is set) skips the witness seeds. */
const witnessSeeds = seedsMax === Infinity ? seedsOf(WITNESS_SEEDS) : [];
const traceFile = process.env["SIMULATOR_TRACE_FILE"];

describe("simulate", () => {
  for (const seed of seedsOf({ whole: 1, slice: 1 })) {
    const options = { seed, durationMs: REPLAY_MS };

    it("replays a seed exactly", async () => {
      const first = await simulate(options, { drain });
      assert.deepEqual(await simulate(options, { drain }), first);
      const other = await simulate({ ...options, seed: seed + 1 }, { drain });
      assert.notEqual(other.traceHash, first.traceHash);
    });

    it("replays a seed exactly whether or not the real event loop runs in between", async () => {
      const plain = await simulate(options, { drain });
      const breathe = () => new Promise<boolean>((resolve) => setTimeout(() => resolve(false), 0));
      assert.deepEqual(await simulate(options, { breathe, drain }), plain);
    });

    // The seed is fixed, because a few seeds have promise chains that exceed the number of hops.
    it("gives the same trace if it cannot drain microtasks", async () => {
      const fixed = { seed: 1, durationMs: 2_000 };
      assert.deepEqual(await simulate(fixed), await simulate(fixed, { drain }));
    });
  }

  for (let at = 0; at < seeds.length; at += SEEDS_PER_TEST) {
    const own = seeds.slice(at, at + SEEDS_PER_TEST);
    it(`satisfies every checked property in the seeds that start at ${own[0]}`, () =>
      keepsEveryProperty(own));
  }

  for (let at = 0; at < witnessSeeds.length; at += SEEDS_PER_TEST) {
    const own = witnessSeeds.slice(at, at + SEEDS_PER_TEST);
    it(`satisfies every checked property with a witness in the seeds that start at ${own[0]}`, async () => {
      for (const seed of own) {
        const { timeline, undecidedKeys } = await replayable({ seed, witness: true });
        assert.equal(undecidedKeys, 0, `seed ${seed} left keys undecided`);
        assert.ok(timeline.some(({ text }) => text.endsWith("is destroyed with its disk")));
      }
    });
  }

  it("sends no newer format to a node that has restarted with an older binary", async () => {
    assert.equal((await replayable({ seed: 657619 })).undecidedKeys, 0);
  });

  it("upgrades a node that is too old for its data, even if its disk has a flipped bit", async () => {
    assert.equal((await replayable({ seed: 9895472 })).refusingNodes, 0);
  });

  it("rejects a witness that would have no vote", async () => {
    const options = { seed: 1, durationMs: 0, witness: true, nodeCount: 4 };
    await assert.rejects(simulate(options), /witness with 4 nodes: use 3, 5/);
  });
});

async function keepsEveryProperty(seeds: readonly number[]): Promise<void> {
  let operations = 0;
  let faults = 0;
  for (const seed of seeds) {
    const report = await replayable({ seed });
    if (traceFile !== undefined) appendFileSync(traceFile, `${seed} ${report.traceHash}\n`);
    operations += report.operationCount;
    faults += report.faults.length;
    assert.equal(report.undecidedKeys, 0, `seed ${seed} left keys undecided`);
  }
  // A runtime that only compares traces runs too few seeds for these averages.
  if (seeds.length < CLUSTER_SEEDS.slice) return;
  const seconds = (seeds.length * CLUSTER_MS) / 1000;
  assert.ok(operations / seconds >= OPERATIONS_PER_SECOND_MIN, `${operations} in ${seconds} s`);
  assert.ok(faults / seconds >= FAULTS_PER_SECOND_MIN, `${faults} faults in ${seconds} s`);
}

async function replayable(
  options: Omit<SimulationOptions, "durationMs">,
): Promise<SimulationReport> {
  try {
    return await simulate({ ...options, durationMs: CLUSTER_MS }, { drain });
  } catch (error) {
    if (error instanceof SimulationFailure) {
      const replay = `raft simulate ${replayArguments(error.fields.options).join(" ")}`;
      console.error([error.message, `replay: ${replay}`, ...describeFailure(error)].join("\n"));
    }
    throw error;
  }
}
