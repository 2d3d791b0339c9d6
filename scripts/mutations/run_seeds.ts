/**
 * Runs simulator seeds inside a mutated copy of the source, and prints one JSON object per seed.
 *
 *     bun run_seeds.ts clusters FIRST COUNT SECONDS HAS_WITNESS [KIND…]
 *     bun run_seeds.ts releases FIRST COUNT [KIND…]
 *     bun run_seeds.ts files|replay|deployments|hastyDeployments|disasters|health|sql FIRST COUNT
 *     bun run_seeds.ts billing|priorities|hashEntries|revocations FIRST COUNT
 *     bun run_seeds.ts cores FIRST COUNT [JSON]
 *     bun run_seeds.ts decoders FIRST COUNT INPUTS
 *
 * KIND overrides the kinds of faults that a seed chooses. JSON overrides settings of bare cores.
 *
 * @module
 */
import { detectMicrotaskDrain } from "../../src/adapters/detect.ts";
import { runDisasters } from "../../src/tools/simulator/disasters/run_disasters.ts";
import type { FaultKind } from "../../src/tools/simulator/faults/fault_table.ts";
import { runDeployment } from "../../src/tools/simulator/fleet/deployment.ts";
import { runHealth } from "../../tests/tools/simulator/health/run_health.ts";
import { simulateStateMachine } from "../../src/tools/simulator/simulate_state_machine.ts";
import { simulate } from "../../src/tools/simulator/simulation.ts";
import { type CorePlanOverrides, drawCorePlan } from "../../tests/kit/core_plan.ts";
import { runCores } from "../../tests/kit/core_run.ts";
import { fuzz } from "../../tests/fuzz/fuzzer.ts";
import { FILE_TRIALS } from "../../tests/server/node/storage/file_trials.ts";
import { trialOf } from "../../tests/tools/simulator/release_trials.ts";
import type { Simulator } from "./mutation.ts";

/** Larger than the number of faults in any run. */
const FAULTS_MAX = 1_000;

const [simulator, first, count, ...rest] = process.argv.slice(2);

/** For each simulator, creates a function that runs one seed and throws on a violation. */
const runs: Record<Simulator, () => Promise<(seed: number) => Promise<void>>> = {
  clusters: async () => {
    const drain = await detectMicrotaskDrain();
    const [seconds, hasWitness, ...kinds] = rest;
    const only = kinds.length === 0 ? {} : { kinds: kinds as FaultKind[] };
    const durationMs = Number(seconds) * 1000;
    return async (seed) => {
      await simulate({ seed, durationMs, witness: hasWitness === "true", ...only }, { drain });
    };
  },
  releases: () => {
    const only = rest.length === 0 ? {} : { kinds: rest as FaultKind[] };
    // Listing the faults explicitly stops the simulator from shrinking a failed run.
    const faults = Array.from({ length: FAULTS_MAX }, (_, at) => at + 1);
    return Promise.resolve(async (seed) => {
      await simulateStateMachine({ ...trialOf(seed), ...only, faults });
    });
  },
  files: () =>
    Promise.resolve(async (seed) => {
      for (const trial of Object.values(FILE_TRIALS)) await trial(seed);
    }),
  replay: async () => (await import("../../tests/stores/typed/replay_run.ts")).runReplay,
  hashEntries: async () =>
    (await import("../../tests/stores/typed/hash_entry_run.ts")).runHashEntries,
  revocations: async () =>
    (await import("../../tests/server/node/clients/revocation_run.ts")).runRevocation,
  deployments: () => deployments(false),
  hastyDeployments: () => deployments(true),
  disasters: async () => {
    const drain = await detectMicrotaskDrain();
    return async (seed) => {
      const { violation } = (await runDisasters(seed, { drain }))!.result;
      if (violation !== null) throw new Error(`Seed ${seed} failed: ${violation}`);
    };
  },
  health: async () => {
    const drain = await detectMicrotaskDrain();
    return async (seed) => {
      const { violation } = (await runHealth(seed, { drain })).result;
      if (violation !== null) throw new Error(`Seed ${seed} failed: ${violation}`);
    };
  },
  liveSql: async () => {
    const { simulateLiveSql } = await import(
      "../../tests/stores/sql/simulation/simulate_live_sql.ts"
    );
    return async (seed) => void await simulateLiveSql(seed);
  },
  sqlImport: async () => {
    const { simulateSqlImport } = await import(
      "../../tests/stores/sql/simulation/simulate_sql_import.ts"
    );
    return async (seed) => void await simulateSqlImport(seed);
  },
  sqlLeases: async () => {
    const { simulateSqlLeases } = await import(
      "../../tests/stores/sql/simulation/simulate_sql_leases.ts"
    );
    return async (seed) => void await simulateSqlLeases(seed);
  },
  sql: async () => {
    const { simulateSql } = await import("../../tests/stores/sql/simulation/simulate_sql.ts");
    return async (seed) => void await simulateSql(seed);
  },
  sqlDisks: async () => {
    const { simulateSqlDisks } = await import("../../tests/stores/sql/simulation/simulate_sql.ts");
    return async (seed) => void await simulateSqlDisks(seed);
  },
  sqlSpace: () => diskSpace("sql"),
  keysSpace: () => diskSpace("keys"),
  followerReads: async () =>
    (await import("../../tests/stores/sql/follower/compare_follower.ts")).compareFollower,
  billing: async () => {
    const { runBilling } = await import("../../tests/stores/typed/billing_run.ts");
    return async (seed) => void await runBilling(seed);
  },
  priorities: async () =>
    (await import("../../tests/server/node/leadership/priority_run.ts")).runPriorities,
  decoders: async () => {
    // The fuzz targets are large, so only this simulator loads them.
    const { targets } = await import("../../tests/fuzz/targets.ts");
    return async (seed) => {
      for (const target of targets) await fuzz(target, seed, Number(rest[0]));
    };
  },
  cores: () => {
    const overrides = JSON.parse(rest[0] ?? "{}") as CorePlanOverrides;
    return Promise.resolve((seed) => {
      runCores(drawCorePlan(seed, overrides));
      return Promise.resolve();
    });
  },
};

/** mutant.ts preloads the plugin that scales the sizes. */
async function diskSpace(store: string): Promise<(seed: number) => Promise<void>> {
  const { simulateDiskSpace } = await import("../../tests/disk_space/simulate_disk_space.ts");
  return (seed) => simulateDiskSpace(store, seed);
}

async function deployments(isHasty: boolean): Promise<(seed: number) => Promise<void>> {
  const drain = await detectMicrotaskDrain();
  return async (seed) => {
    const { violation } = (await runDeployment({ seed, isHasty }, { drain }))!.result;
    if (violation !== null) throw new Error(`Seed ${seed} failed: ${violation}`);
  };
}

const run = await runs[simulator as Simulator]();
for (let seed = Number(first); seed < Number(first) + Number(count); seed += 1) {
  let fault: string | null = null;
  try {
    await run(seed);
  } catch (error) {
    fault = error instanceof Error ? error.message : String(error);
  }
  process.stdout.write(`${JSON.stringify({ seed, fault })}\n`);
}
