/**
 * Measures the put throughput of one, two and four clusters that share three processes, as in
 * examples/groups.ts. The total number of puts in flight is fixed and split evenly between the
 * clusters. Leaders are spread over the processes.
 *
 * Usage: bun scripts/measure_groups.ts [--groups 1,2,4] [--rounds 3] [--for SECONDS]
 *        [--in-flight 64] [--value-bytes 128] [--folder DIR] [--runtime bun|node]
 *        [--idle] [--checkouts DIR,DIR]
 *
 * --idle (Linux only) runs 100 groups by default, without load. It measures disk, memory and CPU
 * per process, and the time to start and restart. --checkouts runs the example from each given
 * checkout instead of this one.
 *
 * A run takes 2 minutes per checkout and prints each measurement, then the medians. All processes
 * share one machine, so the results do not show scaling over several machines.
 */
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { KeyPicker } from "../src/tools/cli/commands/bench/bench_keys.ts";
import { BenchTarget } from "../src/tools/cli/commands/bench/bench_target.ts";
import { generateLoad } from "../src/tools/cli/commands/bench/load_generator.ts";
import { RaftClient } from "../src/client/raft_client.ts";
import { detectRuntime } from "../src/base/runtime/detect.ts";
import { findFreePorts } from "../tests/e2e/kit/free_ports.ts";
import { OwnProcess } from "../tests/e2e/kit/own_process.ts";
import { exitOnSignal } from "./bench/exit_on_signal.ts";
import { measureIdleGroups } from "./bench/idle_groups.ts";
import { describeMachine } from "./bench/machine.ts";
import { readOptions, readPositive, readWholeNumber, refuse } from "./command_line.ts";

const EXAMPLE = "examples/groups.ts";
const NODES = 3;
const KEYS = 10_000;
const WARM_UP_MS = 2_000;
const START_TIMEOUT_MS = 60_000;

const values = readOptions(import.meta.url, {
  "groups": { type: "string" },
  "rounds": { type: "string", default: "3" },
  "for": { type: "string", default: "8" },
  "in-flight": { type: "string", default: "64" },
  "value-bytes": { type: "string", default: "128" },
  "folder": { type: "string", default: tmpdir() },
  "runtime": { type: "string", default: "bun" },
  "idle": { type: "boolean", default: false },
  "checkouts": { type: "string", default: fileURLToPath(new URL("..", import.meta.url)) },
});
const counts = (values.groups ?? (values.idle ? "100" : "1,2,4")).split(",").map(Number);
if (!counts.every((count) => Number.isSafeInteger(count) && count > 0)) {
  refuse(`--groups: expected numbers such as 1,2,4, not "${values.groups}"`);
}
const rounds = readWholeNumber(values, "rounds");
const durationMs = 1_000 * readPositive(values, "for");
const inFlight = readWholeNumber(values, "in-flight", values.idle ? 1 : Math.max(...counts));
const valueBytes = readWholeNumber(values, "value-bytes");
const launcher = new Map([
  ["bun", [process.execPath]],
  ["node", ["node", "--import", import.meta.resolve("tsx")]],
]).get(values.runtime) ?? refuse(`--runtime: expected bun or node, not "${values.runtime}"`);
const checkouts = values.checkouts.split(",").map((path) => resolve(path));
for (const checkout of checkouts) {
  if (!existsSync(join(checkout, EXAMPLE))) refuse(`--checkouts: "${checkout}" has no ${EXAMPLE}`);
}
const runtime = await detectRuntime();

/** Assigns the clusters' leaders to the processes round-robin. */
async function spreadLeaders(endpoints: readonly string[], names: readonly string[]) {
  await Promise.all(names.map(async (clusterName, position) => {
    const timeoutMs = START_TIMEOUT_MS;
    const client = new RaftClient({ endpoints, clusterName, timeoutMs });
    const target = position % NODES + 1;
    if ((await client.leader()).id !== target) await client.transferLeadership({ target });
    client.close();
  }));
}

/** Returns the total puts per second of all clusters. */
async function measure(endpoints: readonly string[], names: readonly string[]): Promise<number> {
  const rates = await Promise.all(names.map(async (clusterName, position) => {
    const target = new BenchTarget(runtime, {
      endpoints,
      clusterName,
      clients: 1,
      timeoutMs: START_TIMEOUT_MS,
      valueBytes,
      consistency: "linearizable",
      maxAgeMs: 0,
      onAcknowledged: null,
    });
    await target.connect();
    const picker = new KeyPicker(KEYS, position + 1);
    const { operations, seconds, firstError } = await generateLoad({
      clock: runtime.clock,
      start: (slot) => target.put(picker.next(), slot),
      inFlight: Math.floor(inFlight / names.length),
      warmUpMs: WARM_UP_MS,
      durationMs,
      rate: null,
    });
    target.close();
    if (firstError !== null) throw firstError;
    return operations / seconds;
  }));
  return Math.round(rates.reduce((sum, rate) => sum + rate, 0));
}

/** Starts and measures `groupCount` clusters from one checkout. */
async function run(checkout: string, groupCount: number): Promise<Record<string, number>> {
  const folder = mkdtempSync(join(values.folder, "raft-groups-"));
  const example = [...launcher, join(checkout, EXAMPLE)];
  const names = Array.from({ length: groupCount }, (_, position) => `group-${position + 1}`);
  const endpoints = (await findFreePorts(NODES)).map((port) => `127.0.0.1:${port}`);
  let processes: readonly OwnProcess[] = [];
  const start = () =>
    processes = endpoints.map((_, position) =>
      new OwnProcess({
        command: [...example, `${position + 1}`, names.join(), ...endpoints],
        folder,
      })
    );
  try {
    if (values.idle) {
      return await measureIdleGroups({ start, folder, groupCount, idleMs: durationMs });
    }
    start();
    await spreadLeaders(endpoints, names);
    return { putsASecond: await measure(endpoints, names) };
  } finally {
    await Promise.all(processes.map((one) => one.kill()));
    rmSync(folder, { recursive: true, force: true });
  }
}

function print(line: object): void {
  const rounded = (value: unknown) => typeof value === "number" ? Number(value.toFixed(1)) : value;
  console.log(JSON.stringify(line, (_, value) => rounded(value)));
}

exitOnSignal();
print(describeMachine());
const cases = counts.flatMap((groups) =>
  checkouts.map((checkout) => ({ checkout, groups, results: [] as Record<string, number>[] }))
);
for (let round = 1; round <= rounds; round += 1) {
  for (const { checkout, groups, results } of cases) {
    results.push(await run(checkout, groups));
    print({ round, checkout, groups, ...results.at(-1) });
  }
}
for (const { checkout, groups, results } of cases) {
  const medians = Object.keys(results[0]!).map((name) => [
    name,
    results.map((result) => result[name]!).toSorted((a, b) => a - b)[Math.floor(rounds / 2)],
  ]);
  print({ round: "median", checkout, groups, ...Object.fromEntries(medians) });
}
process.exit();
