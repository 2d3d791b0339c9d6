/**
 * The stages that run seeds of the simulator.
 *
 * @module
 */
import { join } from "node:path";
import { BUN_SETTINGS } from "./bun_settings.ts";
import { compareTraces } from "./compare_runtimes.ts";
import { runTests, type RuntimeName, runtimes, testStage } from "./run_tests.ts";
import type { Stage } from "./stage.ts";

/** Only Bun searches for failures. Node and Deno run enough seeds to compare their traces. */
const SEEDS_MAX: Record<RuntimeName, number> = { bun: Infinity, deno: 2, node: 2 };

/** The processes that share the seeds of a round. Each spends about 15 CPU-seconds in the JIT. */
const SHARDS = 2;

export const sampleStage: Stage = testStage(
  { name: "simulator", summary: "A few simulator seeds", tier: "quick", env: BUN_SETTINGS },
  "bun",
  () => ["tests/tools/simulator_sample_test.ts"],
);

/**
 * The simulator's tests read two variables. SIMULATOR_SEEDS limits the number of seeds.
 * SIMULATOR_TRACE_FILE is the file that gets a line "SEED HASH" for each seed.
 */
export function simulatorStage(runtime: RuntimeName): Stage {
  const name = `simulator_${runtime}`;
  return {
    name,
    summary: `Simulated clusters on ${runtime}`,
    tier: "extended",
    parts(context) {
      const shards = runtime === "bun" && context.coverage.kind === "round" ? SHARDS : 1;
      return Array.from({ length: shards }, (_, shard) => () =>
        runTests(context, {
          runtime,
          name: `${name}_${shard}`,
          files: ["tests/tools/simulator_test.ts"],
          env: {
            ...runtime === "bun" ? BUN_SETTINGS : {},
            SIMULATOR_SEEDS: String(SEEDS_MAX[runtime]),
            SIMULATOR_TRACE_FILE: join(context.scratch, `${name}.traces`),
            TEST_SHARD: `${shard}/${shards}`,
          },
        }));
    },
  };
}

export const tracesStage: Stage = {
  name: "traces",
  summary: "A seed gives the same trace on the three runtimes",
  tier: "extended",
  after: runtimes.map((runtime) => `simulator_${runtime}`),
  parts: ({ scratch }) => [() => Promise.resolve(compareTraces(scratch))],
};
