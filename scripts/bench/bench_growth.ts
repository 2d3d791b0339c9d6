/**
 * Measures and plots how the throughput and latency of the compiled binary scale with requests in
 * flight, value size, cluster size, key count, log length and network delay.
 *
 * Usage: npm run bench:growth -- [--only NAME,…] [--seconds N] [--rounds N] [--dir FOLDER]
 *   [--out FOLDER] [--draw]
 *
 *   --only     which parameters to measure again; other results are kept
 *   --seconds  how long each point is measured (default: 4)
 *   --rounds   number of rounds; each point is the median (default: 3)
 *   --dir      folder for the data (default: tmp/growth)
 *   --out      folder for growth.json and the plots (default: docs/internals/plots)
 *   --draw     only redraws the plots from growth.json
 *
 * docs/internals/scaling.md shows and explains the plots.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { raftSystem } from "./against/raft_system.ts";
import { exitOnSignal } from "./exit_on_signal.ts";
import { mediansOf } from "./figures.ts";
import { plotsOf } from "./growth_plots.ts";
import { type Growth, growths, type Point } from "./growths.ts";
import { describeMachine } from "./machine.ts";
import { readOptions, readPositive, readWholeNumber, refuse } from "../command_line.ts";

const values = readOptions(import.meta.url, {
  "only": { type: "string", default: growths.map(({ name }) => name).join(",") },
  "seconds": { type: "string", default: "4" },
  "rounds": { type: "string", default: "3" },
  "dir": { type: "string", default: join("tmp", "growth") },
  "out": { type: "string", default: join("docs", "internals", "plots") },
  "draw": { type: "boolean", default: false },
});

const dataPath = join(values.out, "growth.json");

/** Results by parameter name. */
type Measured = Record<string, { readonly machine: unknown; readonly points: readonly Point[] }>;

function read(): Measured {
  return existsSync(dataPath) ? JSON.parse(readFileSync(dataPath, "utf8")) : {};
}

/** Measures one point on a new cluster. */
async function measurePoint(growth: Growth, x: number, durationMs: number): Promise<Point> {
  const cluster = await raftSystem("raft").create({
    folder: join(values.dir, "raft"),
    heartbeatMs: 100,
    electionTimeoutMs: 1_000,
    compaction: true,
    ...growth.optionsAt?.(x),
  });
  try {
    await cluster.start();
    return await growth.measure(cluster, x, durationMs);
  } finally {
    await cluster.dispose();
  }
}

/** Returns the median over all rounds for each parameter value. */
async function measure(growth: Growth): Promise<Point[]> {
  const durationMs = 1_000 * readPositive(values, "seconds");
  const rounds: Point[][] = growth.at.map(() => []);
  for (let round = 0; round < readWholeNumber(values, "rounds"); round += 1) {
    for (const [position, x] of growth.at.entries()) {
      const point = await measurePoint(growth, x, durationMs);
      console.error(`${growth.name} ${x}: ${JSON.stringify(point)}`);
      rounds[position]!.push({ x, ...point });
    }
  }
  return rounds.map(mediansOf);
}

function draw(measured: Measured): void {
  const points = Object.entries(measured).map(([name, growth]) => [name, growth.points] as const);
  for (const [name, svg] of plotsOf(Object.fromEntries(points))) {
    writeFileSync(join(values.out, `${name}.svg`), svg);
  }
}

exitOnSignal();
mkdirSync(values.out, { recursive: true });
const measured = read();
if (!values.draw) {
  for (const name of values.only.split(",")) {
    const growth = growths.find((candidate) => candidate.name === name);
    if (growth === undefined) {
      refuse(`--only: expected some of ${growths.map((one) => one.name)}, not "${name}"`);
    }
    measured[name] = { machine: describeMachine(), points: await measure(growth) };
    writeFileSync(dataPath, `${JSON.stringify(measured, null, 2)}\n`);
  }
}
draw(measured);
process.exit(0);
