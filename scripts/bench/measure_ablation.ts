/**
 * Measures what history, deduplication and the state hash add to the cost of applying a put.
 *
 * Usage: npx bun scripts/bench/measure_ablation.ts [--rounds N] [--puts N] [--warm-up N]
 *
 *   --rounds   number of rounds; the table shows medians (default: 5)
 *   --puts     measured puts per variant and round (default: 600000)
 *   --warm-up  puts before the measurement, which also fill the caches (default: 400000)
 *
 * Each round runs every variant in a new process, with the JIT and allocator settings of a node.
 * The process applies the commands of `raft bench put` without a network or a log: 10,000 keys of
 * 16 bytes, values of 128 bytes, and the request ids of 8 clients.
 *
 * Variants:
 *   without history        the store records no changes
 *   without deduplication  commands bypass the command gate
 *   without state hash     values and records are not hashed; this also removes the command digest
 *   minimal machine        the state machine of `npm run bench -- --against minimal`
 *
 * Columns:
 *   µs per put    CPU time of all threads while puts are applied; no snapshot runs meanwhile
 *   retained MiB  growth of the heap, including typed arrays, after a full garbage collection
 *   snapshot MiB  size of a snapshot of the final state
 *   snapshot ms   wall time to encode that snapshot, without writing it
 *
 * The history and the deduplication cache are bounded. Memory therefore stops growing after the
 * default warm-up.
 */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import process from "node:process";
import { ENGINE_SETTINGS } from "../../src/cli/host/process/engine_settings.ts";
import { type Trial, variants } from "./ablation/variants.ts";
import { type Figures, mediansOf } from "./figures.ts";
import { printRow } from "./print_row.ts";
import { repositoryRoot, toolsPath } from "./repository.ts";
import { readOptions, readWholeNumber } from "../command_line.ts";

const folder = join(repositoryRoot, "scripts", "bench", "ablation");

const values = readOptions(import.meta.url, {
  "rounds": { type: "string", default: "5" },
  "puts": { type: "string", default: "600000" },
  "warm-up": { type: "string", default: "400000" },
});
const rounds = readWholeNumber(values, "rounds");
const puts = readWholeNumber(values, "puts");
const warmUpPuts = readWholeNumber(values, "warm-up", 0);

function runTrial(trial: Trial): Figures {
  const preload = trial.variant.without === "state hash"
    ? ["--preload", join(folder, "remove_state_hash.ts")]
    : [];
  const output = execFileSync(
    join(toolsPath, "bun"),
    [...preload, join(folder, "trial_main.ts"), JSON.stringify(trial)],
    { encoding: "utf8", env: { ...ENGINE_SETTINGS, ...process.env } },
  );
  return JSON.parse(output);
}

const results = variants.map((): Figures[] => []);
for (let round = 1; round <= rounds; round += 1) {
  console.error(`round ${round} of ${rounds}`);
  variants.forEach((variant, at) => results[at]!.push(runTrial({ variant, warmUpPuts, puts })));
}

printRow("", "µs per put", "min-max", "retained MiB", "snapshot MiB", "snapshot ms");
variants.forEach(({ name }, at) => {
  const medians = mediansOf(results[at]!);
  const micros = results[at]!.map((figures) => figures["microsPerPut"]!);
  printRow(
    name,
    medians["microsPerPut"]!.toFixed(2),
    `${Math.min(...micros).toFixed(2)}-${Math.max(...micros).toFixed(2)}`,
    ...["retainedMiB", "snapshotMiB", "snapshotMs"].map((figure) => medians[figure]!.toFixed(1)),
  );
});
