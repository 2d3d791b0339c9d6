/**
 * Repeatedly kills all nodes of a cluster at once under full load; see tests/e2e/kit/kill_all.ts.
 *
 * Usage: bun scripts/cluster/kill_all.ts [--rounds N] [--writes N] [--acknowledged-max N] [--seed S]
 *
 * Prints each event and then the totals. Exits with code 0 if every acknowledged write survives
 * every kill. Runs dist/raft; see tests/e2e/kit/run_raft.ts to use another binary.
 */
import { runKillAll } from "../../tests/e2e/kit/kill_all.ts";
import { readOptions, readWholeNumber } from "../command_line.ts";

const values = readOptions(import.meta.url, {
  "rounds": { type: "string", default: "200" },
  "writes": { type: "string", default: "256" },
  "acknowledged-max": { type: "string", default: "20000" },
  "seed": { type: "string", default: "1" },
});

const { startMs, ...report } = await runKillAll({
  seed: values.seed,
  rounds: readWholeNumber(values, "rounds"),
  writes: readWholeNumber(values, "writes"),
  acknowledgedMax: readWholeNumber(values, "acknowledged-max"),
  log: (line) => console.log(line),
});
const medianMs = startMs[Math.floor(startMs.length / 2)];
console.log(JSON.stringify({ ...report, start: { medianMs, mostMs: startMs.at(-1) } }, null, 2));
