/**
 * Like `raft simulate`, but for long runs: it can use several processes, and can collect the
 * results of many runs and commits in one file.
 *
 * Usage: bun scripts/simulation/simulate.ts [--seed FIRST] [--seeds COUNT] [--for DURATION] [--nodes N]
 *          [--clients N] [--kinds KIND,…] [--faults LIST] [--jobs N] [--resume FILE]
 *          [--trace FILE] [--witness] [--deployments [--hasty]] [--disasters] [--health]
 *
 * `--resume` appends a JSON line to FILE after each seed, so Ctrl-C loses no finished seed. Without
 * `--seed`, the run continues after the largest seed in FILE. The summary covers the whole file.
 * `--trace` writes the transitions of one seed; see docs/internals/traces.md.
 */
import { spawn, spawnSync } from "node:child_process";
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { silentLogger } from "../../src/base/logger.ts";
import { TraceWriter } from "../../src/cli/output/trace_writer.ts";
import { detectMicrotaskDrain, detectRuntime } from "../../src/adapters/detect.ts";
import { runDisasters } from "../../src/tools/simulator/disasters/run_disasters.ts";
import { allFaultKinds } from "../../src/tools/simulator/faults/fault_table.ts";
import { runDeployment } from "../../src/tools/simulator/fleet/deployment.ts";
import { describeCoverage, runHealth } from "../../tests/tools/simulator/health/run_health.ts";
import {
  describeFailure,
  describePlan,
  parseFaultNumbers,
  type SimulationOptions,
} from "../../src/tools/simulator/simulation_report.ts";
import {
  describeSummary,
  runSeed,
  type SeedResult,
  summarize,
} from "../../src/tools/simulator/simulation_series.ts";
import {
  readDuration,
  readOptionalNumber,
  readOptions,
  readWholeNumber,
  refuse,
} from "../command_line.ts";

/** One line of the `--resume` file. */
interface SeedRecord extends SeedResult {
  readonly version: string;
  readonly commit: string;
  readonly durationMs: number;
  readonly cpuMs: number;
  /** With `--health`: what the seed checked. */
  readonly coverage?: Readonly<Record<string, number>>;
}

interface Outcome extends Pick<SeedRecord, "coverage"> {
  readonly result: SeedResult;
  readonly lines: readonly string[];
}

/** The simulations in which the seed decides everything. They exclude each other. */
const FLEET_MODES = ["deployments", "disasters", "health"] as const;

const SHRINK_RUNS_MAX = 200;
const own = fileURLToPath(import.meta.url);

const values = readOptions(import.meta.url, {
  seed: { type: "string" },
  seeds: { type: "string", default: "1" },
  for: { type: "string", default: "60s" },
  nodes: { type: "string" },
  witness: { type: "boolean", default: false },
  deployments: { type: "boolean", default: false },
  disasters: { type: "boolean", default: false },
  health: { type: "boolean", default: false },
  hasty: { type: "boolean", default: false },
  clients: { type: "string" },
  kinds: { type: "string" },
  faults: { type: "string" },
  jobs: { type: "string", default: "1" },
  resume: { type: "string" },
  trace: { type: "string" },
  /** Internal, for child processes: run every Nth seed, and print the records as JSON. */
  stride: { type: "string" },
});

const drain = await detectMicrotaskDrain();
const count = readWholeNumber(values, "seeds", 0);
const jobs = readWholeNumber(values, "jobs");
const stride = readOptionalNumber(values, "stride");
const shared = sharedOptions();
const records = readRecords();
const first = readOptionalNumber(values, "seed", 0) ??
  records.reduce((last, { seed }) => Math.max(last, seed), 0) + 1;
const trace = await openTrace();
const program = { version: packageVersion(), commit: commitOf() };

if (stride === undefined) await runAsParent();
else for await (const run of runHere(stride)) process.stdout.write(`${JSON.stringify(run)}\n`);

/** Returns null without `--trace`. */
async function openTrace(): Promise<TraceWriter | null> {
  if (values.trace === undefined) return null;
  if (count !== 1) refuse(`--trace: expected one seed, not ${count}`);
  return await TraceWriter.create(await detectRuntime(), values.trace, {
    ...silentLogger,
    error: (message, fields) => console.error(message, fields),
  });
}

async function runAsParent(): Promise<void> {
  const startedAtMs = performance.now();
  const seeds = jobs > 1 ? runJobs() : runHere(1);
  for await (const { record, text } of seeds) {
    records.push(record);
    if (values.resume !== undefined) {
      appendFileSync(values.resume, `${JSON.stringify(record)}\n`);
    }
    if (!record.isOk || count === 1) console.log(text);
    else if (process.stderr.isTTY === true) console.error(`  seed ${record.seed} ok`);
  }
  await trace?.close();
  printSummary((performance.now() - startedAtMs) / 1000);
  process.exitCode = records.every(({ isOk }) => isOk) ? 0 : 1;
}

async function* runHere(step: number): AsyncGenerator<{ record: SeedRecord; text: string }> {
  for (let seed = first; seed < first + count; seed += step) yield await runOne(seed);
}

/** Divides the seeds among child processes. */
async function* runJobs(): AsyncGenerator<{ record: SeedRecord; text: string }> {
  const waiting: { record: SeedRecord; text: string }[] = [];
  let wake: () => void = () => {};
  let running = Math.min(jobs, count);
  for (let job = 0; job < Math.min(jobs, count); job += 1) {
    const share = ["--seed", String(first + job), "--seeds", String(count - job)];
    const args = [own, ...sharedArgs(), ...share, "--stride", String(jobs)];
    const stdio = ["ignore", "pipe", "inherit"] as const;
    const child = spawn(process.execPath, [...process.execArgv, ...args], { stdio: [...stdio] });
    const lines = createInterface({ input: child.stdout! });
    lines.on("line", (line) => {
      waiting.push(JSON.parse(line));
      wake();
    });
    lines.on("close", () => {
      running -= 1;
      wake();
    });
  }
  while (running > 0 || waiting.length > 0) {
    const next = waiting.shift();
    if (next !== undefined) yield next;
    else await new Promise<void>((resolve) => wake = resolve);
  }
}

function sharedArgs(): string[] {
  const names = ["for", "nodes", "clients", "kinds", "faults"] as const;
  const args = names.flatMap((name) =>
    values[name] === undefined ? [] : [`--${name}`, values[name]]
  );
  const toggles = (["witness", "hasty", ...FLEET_MODES] as const).filter((name) => values[name]);
  return [...args, ...toggles.map((name) => `--${name}`)];
}

function sharedOptions(): Omit<SimulationOptions, "seed"> {
  const { faults } = values;
  if (values.hasty && !values.deployments) refuse("--hasty requires --deployments");
  const [mode, otherMode] = FLEET_MODES.filter((name) => values[name]);
  for (const name of ["nodes", "witness", "clients", "kinds", "faults", "trace"] as const) {
    if (mode !== undefined && values[name]) refuse(`--${name} conflicts with --${mode}`);
  }
  if (otherMode !== undefined) refuse(`--${mode} conflicts with --${otherMode}`);
  const kinds = values.kinds?.split(",").filter((word) => word !== "").map((word) => {
    const kind = allFaultKinds.find((one) => one === word);
    return kind ?? refuse(`--kinds: expected some of ${allFaultKinds.join(", ")}, not "${word}"`);
  });
  const numbers = faults === undefined ? undefined : parseFaultNumbers(faults);
  if (numbers === null) refuse(`--faults: expected numbers of faults, not "${faults}"`);
  const nodeCount = readOptionalNumber(values, "nodes");
  const clientCount = readOptionalNumber(values, "clients");
  return {
    durationMs: readDuration(values, "for"),
    ...(values.witness && { witness: true }),
    ...(nodeCount === undefined ? {} : { nodeCount }),
    ...(clientCount === undefined ? {} : { clientCount }),
    ...(kinds === undefined ? {} : { kinds }),
    ...(numbers === undefined ? {} : { faults: numbers }),
  };
}

async function runOne(seed: number): Promise<{ record: SeedRecord; text: string }> {
  const before = process.cpuUsage();
  const isFleet = FLEET_MODES.some((name) => values[name]);
  const { result, lines, coverage } = await (isFleet ? runFleet(seed) : runCluster(seed));
  const { user, system } = process.cpuUsage(before);
  const cpuMs = Math.round((user + system) / 1000);
  const failed = result.isOk ? [] : [
    `seed ${seed} failed: ${result.violation}`,
    `replay: bun scripts/simulation/simulate.ts ${result.replay?.join(" ")}`,
  ];
  const durationMs = isFleet ? result.virtualMs : shared.durationMs;
  const record = { ...result, ...program, durationMs, cpuMs, ...(coverage && { coverage }) };
  return { record, text: [...failed, ...lines].join("\n") };
}

async function runFleet(seed: number): Promise<Outcome> {
  if (values.health) return await runHealth(seed, { drain });
  if (values.disasters) return (await runDisasters(seed, { drain }))!;
  return (await runDeployment({ seed, isHasty: values.hasty }, { drain }))!;
}

async function runCluster(seed: number): Promise<Outcome> {
  const outcome = await runSeed({
    options: { ...shared, seed },
    hooks: { drain, tracer: trace?.tracer },
    shrinkRunsMax: values.faults === undefined ? SHRINK_RUNS_MAX : 0,
  });
  if (outcome === null) throw new Error("The simulation ended without a result");
  const { result, report, failure } = outcome;
  const lines = report !== null
    ? [...describePlan(report.plan), `trace ${report.traceHash}`]
    : failure === null
    ? []
    : describeFailure(failure);
  return { result, lines };
}

function printSummary(seconds: number): void {
  const summary = summarize(records);
  const coverage = describeCoverage(records.map((record) => record.coverage ?? {}));
  console.log([...describeSummary(summary), ...coverage].join("\n"));
  const cpuHours = records.reduce((sum, { cpuMs }) => sum + cpuMs, 0) / 3_600_000;
  const perCpu = cpuHours === 0 ? 0 : summary.virtualHours / cpuHours;
  const events = cpuHours === 0 ? 0 : summary.events / (cpuHours * 3600);
  console.log(
    `${Math.round(events)} events per second and ${perCpu.toFixed(1)} virtual hours per hour of ` +
      `processor time; this run took ${seconds.toFixed(1)} s`,
  );
}

function readRecords(): SeedRecord[] {
  const { resume } = values;
  if (resume === undefined || !existsSync(resume)) return [];
  const lines = readFileSync(resume, "utf8").split("\n").filter((line) => line.trim() !== "");
  return lines.map((line) => JSON.parse(line) as SeedRecord);
}

function packageVersion(): string {
  const path = fileURLToPath(new URL("../../package.json", import.meta.url));
  return (JSON.parse(readFileSync(path, "utf8")) as { version: string }).version;
}

function commitOf(): string {
  const cwd = fileURLToPath(new URL("../..", import.meta.url));
  const git = (...args: string[]) => spawnSync("git", args, { cwd, encoding: "utf8" }).stdout;
  const changed = git("status", "--porcelain", "--untracked-files=no").trim() !== "";
  return `${git("rev-parse", "--short=12", "HEAD").trim()}${changed ? "+changes" : ""}`;
}
