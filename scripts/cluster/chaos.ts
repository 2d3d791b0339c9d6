/**
 * Adds and removes members, transfers leadership and kills nodes under load; see
 * tests/e2e/kit/chaos.ts.
 *
 * Usage: bun scripts/cluster/chaos.ts [--seconds N] [--transfers N] [--kill-every MILLISECONDS] [--seed S]
 *   [--logs DIR]
 *
 * Prints each event and then the totals. Exits with code 0 if every node has every acknowledged
 * write, and every client result was "applied", "not applied" or "unknown". Runs dist/raft; see
 * tests/e2e/kit/run_raft.ts to use another binary.
 */
import { runChaos } from "../../tests/e2e/kit/chaos.ts";
import { readOptions, readWholeNumber } from "../command_line.ts";

const values = readOptions(import.meta.url, {
  "seconds": { type: "string", default: "60" },
  "transfers": { type: "string", default: "20" },
  "kill-every": { type: "string", default: "2000" },
  "seed": { type: "string", default: "1" },
  "logs": { type: "string" },
});

const leastMs = 1000 * readWholeNumber(values, "seconds");
const killEveryMs = readWholeNumber(values, "kill-every");
const report = await runChaos({
  seed: values.seed,
  joining: 2,
  transfers: readWholeNumber(values, "transfers"),
  kills: Math.floor(leastMs / killEveryMs),
  killEveryMs,
  leastMs,
  snapshotEvery: 2_000,
  installations: 5,
  writes: 16,
  pauseMs: 5,
  ...(values.logs === undefined ? {} : { logsPath: values.logs }),
  log: (line) => console.log(line),
});
console.log(JSON.stringify(report, null, 2));
