/**
 * The gate: everything that must hold before a change is accepted.
 *
 * Usage: npm test [-- --list | --only STAGE[,STAGE…] | --slice NUMBER]
 *        npm run test:all
 *
 * Exhaustive tests run as a slice, another one with each commit. The gate prints its number and
 * seeds, and `--slice` repeats them; `npm run test:all`, which is `--slice all`, runs them whole.
 *
 * The last line is always "N passed, N failed"; the exit code is 0 only if nothing failed.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { CLUSTER_SEEDS, CORE_SEEDS, type Runs } from "../tests/slice.ts";
import { readOptions, readWholeNumber, refuse } from "./command_line.ts";
import { killRunningCommands } from "./gate/run_command.ts";
import { runStages } from "./gate/scheduler.ts";
import { type Slice, sliceOfCommit } from "./gate/slice.ts";
import type { Stage } from "./gate/stage.ts";
import { stages } from "./gate/stages.ts";
import { describeStage, describeTotals } from "./gate/summary.ts";

const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** The named stages and those they need, in the order of the gate. */
function selectStages(names: readonly string[]): Stage[] {
  const wanted = new Set<string>();
  const pending = [...names];
  for (let name = pending.pop(); name !== undefined; name = pending.pop()) {
    const stage = stages.find((candidate) => candidate.name === name);
    if (!stage) refuse(`Unknown stage "${name}": see --list`);
    wanted.add(name);
    pending.push(...(stage.after ?? []));
  }
  return stages.filter(({ name }) => wanted.has(name));
}

function listStages(): void {
  for (const { name, summary } of stages) console.log(`${name.padEnd(16)} ${summary}`);
}

/** The slice that is asked for, or else that of the commit. */
function readSlice(wanted: string | undefined): Slice {
  if (wanted === undefined) return sliceOfCommit(root);
  return wanted === "all" ? "all" : readWholeNumber({ slice: wanted }, "slice", 0);
}

/** How to have the same tests again. */
function describeSlice(slice: Slice): string {
  if (slice === "all") return "exhaustive tests: all of them";
  const from = ({ slice: count }: Runs): string => `${slice * count + 1} to ${(slice + 1) * count}`;
  return `exhaustive tests: slice ${slice}, seed ${slice + 1}, clusters ${from(CLUSTER_SEEDS)}, ` +
    `cores ${from(CORE_SEEDS)}; again: npm test -- --slice ${slice}`;
}

/** Runs the stages and prints as they end. */
async function runGate(selected: readonly Stage[], slice: Slice): Promise<void> {
  console.log(describeSlice(slice));
  const scratch = mkdtempSync(join(tmpdir(), "raft-gate-"));
  const cleanUp = (): void => rmSync(scratch, { recursive: true, force: true });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(signal, () => {
      killRunningCommands();
      cleanUp();
      process.exit(1);
    });
  }
  const results = await runStages(selected, { root, scratch, slice }, (stage, result, seconds) => {
    console.log(describeStage(stage, result, seconds));
  });
  cleanUp();
  console.log(`${describeSlice(slice)}\n${describeTotals(results)}`);
  const failed = [...results.values()].some((result) => result.failed > 0);
  process.exitCode = failed ? 1 : 0;
}

const values = readOptions(import.meta.url, {
  list: { type: "boolean", default: false },
  only: { type: "string", multiple: true, default: [] },
  slice: { type: "string" },
});
if (values.list) {
  listStages();
} else {
  const names = values.only.flatMap((list) => list.split(","));
  const slice = readSlice(values.slice);
  const usual = stages.filter(({ isExhaustive = false }) => slice === "all" || !isExhaustive);
  await runGate(names.length === 0 ? usual : selectStages(names), slice);
}
