import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { runtimes } from "./run_tests.ts";
import { oneFailed, onePassed, oneSkipped, type StageResult } from "./stage.ts";

/** Reads "SEED HASH" lines. */
function readTraces(file: string): Map<string, string> {
  const rows = readFileSync(file, "utf8").split("\n").filter((row) => row.trim() !== "");
  return new Map(rows.map((row) => row.trim().split(/\s+/) as [string, string]));
}

/** Checks that each seed produced the same trace hash on every runtime that ran it. */
export function compareTraces(scratch: string): StageResult {
  const files = runtimes
    .map((runtime) => ({ runtime, file: join(scratch, `simulator_${runtime}.traces`) }))
    .filter(({ file }) => existsSync(file));
  if (files.length < 2) return oneSkipped("traces", "fewer than two runtimes wrote trace hashes");
  const traces = files.map(({ runtime, file }) => ({ runtime, hashes: readTraces(file) }));
  const problems: string[] = [];
  let compared = 0;
  for (const seed of new Set(traces.flatMap(({ hashes }) => [...hashes.keys()]))) {
    const found = traces.filter(({ hashes }) => hashes.has(seed));
    if (found.length > 1) compared++;
    if (new Set(found.map(({ hashes }) => hashes.get(seed))).size <= 1) continue;
    const list = found.map(({ runtime, hashes }) => `${runtime} ${hashes.get(seed)}`);
    problems.push(`Seed ${seed} left different traces: ${list.join(", ")}`);
  }
  if (compared === 0) problems.push("No seed was simulated on more than one runtime");
  return problems.length === 0 ? onePassed(`${compared} seeds`) : oneFailed(problems.join("\n"));
}
