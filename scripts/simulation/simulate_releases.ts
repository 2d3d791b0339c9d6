/**
 * Simulates clusters that upgrade through the releases of tests/tools/simulator/release_trials.ts
 * under faults, and prints event counts. Exits with code 1 if a seed fails.
 *
 *     bun scripts/simulation/simulate_releases.ts [--seed 1] [--seeds 1000]
 *
 * The process slows down over time, so split a long run into several shorter ones.
 *
 * @module
 */
import process from "node:process";
import { simulateStateMachine, StateMachineSimulationError } from "../../src/tools/testing/mod.ts";
import { trialOf } from "../../tests/tools/simulator/release_trials.ts";
import { readOptions, readWholeNumber } from "../command_line.ts";

const values = readOptions(import.meta.url, {
  seed: { type: "string", default: "1" },
  seeds: { type: "string", default: "1000" },
});

const first = readWholeNumber(values, "seed", 0);
const seeds = readWholeNumber(values, "seeds");
const counts = new Map<string, number>();
const add = (what: string, count: number) => counts.set(what, (counts.get(what) ?? 0) + count);

for (let seed = first; seed < first + seeds; seed += 1) {
  try {
    const { operations, faults, rollouts = {} } = await simulateStateMachine(trialOf(seed));
    add("operations", operations);
    for (const [kind, count] of Object.entries(faults)) {
      add("faults", count);
      if (/^member_|rejoin$/.test(kind)) add(`faults: ${kind}`, count);
    }
    for (const [what, count] of Object.entries(rollouts)) add(what, count);
  } catch (error) {
    if (!(error instanceof StateMachineSimulationError)) throw error;
    console.log(`${error.message}\n`);
    add("violations", 1);
  }
  if (seed % 100 === 0) console.error(`  seed ${seed} is done`);
}
for (const what of [...counts.keys()].sort((a, b) => a < b ? -1 : 1)) {
  console.log(`${what} ${counts.get(what)}`);
}
const { user, system } = process.cpuUsage();
const violations = counts.get("violations") ?? 0;
const cpuSeconds = Math.round((user + system) / 1e6);
console.log(`${seeds - violations} of ${seeds} clusters passed, in ${cpuSeconds} s of CPU`);
process.exitCode = violations === 0 ? 0 : 1;
