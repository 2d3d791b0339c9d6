/**
 * Benchmarks the compiled binary, and optionally other systems, as clusters of processes on
 * loopback with their data on a real disk. Each round measures the systems in turn.
 *
 * Usage: npm run bench -- [--against NAME,…] [--scenarios NAME,…] [--seconds N] [--warm-up N]
 *   [--nodes N] [--rounds N] [--in-flight N,…] [--clients N] [--size BYTES] [--keys N]
 *   [--entries N] [--kills N] [--rate N] [--heartbeat MS] [--election-timeout MS]
 *   [--base NAME] [--older BINARY] [--dir FOLDER] [--output FILE] [--list]
 *
 *   --against    other systems, such as etcd; node, deno and bun run this project from source
 *   --base       the system that the ratios compare with each of the others (default: raft)
 *   --older      also measures nodes of another binary, with the current load generator
 *   --scenarios  what to measure (default: all except many, watch-one and watch-many)
 *   --seconds    how long each load is measured (default: 5)
 *   --warm-up    seconds that each load runs before it is measured (default: 3)
 *   --nodes      nodes per cluster (default: 3)
 *   --rounds     number of rounds; the tables show medians (default: 3)
 *   --dir        folder for the data (default: tmp/bench)
 *   --output     JSON file for all results (default: FOLDER/results.json)
 *   --list       lists the systems and scenarios, and exits
 *
 * The system `minimal` is this project with a state machine that does as little as that of `craft`.
 * It supports only the scenarios that measure puts.
 *
 * The systems `raft-secret` and `etcd-tls` use mutual TLS for peers and clients, as a cluster on a
 * network does. They support the scenarios `put`, `get`, `failover` and `death`. With E2E_TLS=1,
 * `raft` and `etcd` use certificates too.
 *
 * Every system gets the same warm-up, because JIT compilation takes seconds of load. The scenarios
 * `put` and `get` first send 100,000 requests to the new cluster, and report that cold figure too.
 * All systems are driven by the load generator of `raft bench`. The tables show its CPU share, and
 * that of all other processes. If those are high, trust only CPU times and ratios, not throughput.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import process from "node:process";
import { raftSystem } from "./against/raft_system.ts";
import type { System } from "./cluster.ts";
import { exitOnSignal } from "./exit_on_signal.ts";
import { WARM_UP_MS_DEFAULT } from "./load_plan.ts";
import { describeMachine } from "./machine.ts";
import { Results, tablesOf } from "./results.ts";
import type { BenchSettings, CountScenario, Scenario } from "./scenario.ts";
import { isDefault, scenarios } from "./scenarios.ts";
import { systems } from "./systems.ts";
import { readOptions, readPositive, readWholeNumber, refuse } from "../command_line.ts";

const usual = scenarios.filter(isDefault).map(({ name }) => name).join(",");

const values = readOptions(import.meta.url, {
  "against": { type: "string", default: "" },
  "base": { type: "string", default: "raft" },
  "older": { type: "string" },
  "scenarios": { type: "string", default: usual },
  "seconds": { type: "string", default: "5" },
  "warm-up": { type: "string", default: String(WARM_UP_MS_DEFAULT / 1_000) },
  "nodes": { type: "string", default: "3" },
  "rounds": { type: "string", default: "3" },
  "in-flight": { type: "string", default: "1,64,256,1000" },
  "clients": { type: "string", default: "8" },
  "size": { type: "string", default: "128" },
  "keys": { type: "string" },
  "entries": { type: "string", default: "1000000" },
  "kills": { type: "string", default: "5" },
  "rate": { type: "string" },
  "heartbeat": { type: "string", default: "100" },
  "election-timeout": { type: "string", default: "1000" },
  "dir": { type: "string", default: join("tmp", "bench") },
  "output": { type: "string" },
  "list": { type: "boolean", default: false },
});

/** Returns the items of `all` that the flag selects. */
function named<T extends { readonly name: string }>(
  flag: "base" | "against" | "scenarios",
  all: readonly T[],
): T[] {
  return values[flag].split(",").filter((name) => name !== "").map((name) => {
    const found = all.find((candidate) => candidate.name === name);
    if (found !== undefined) return found;
    refuse(`--${flag}: expected one of ${all.map((one) => one.name)}, not "${name}"`);
  });
}

const settings: BenchSettings = {
  warmUpMs: 1_000 * readPositive(values, "warm-up"),
  durationMs: 1_000 * readPositive(values, "seconds"),
  inFlight: values["in-flight"].split(",").map((text) =>
    readWholeNumber({ "in-flight": text }, "in-flight")
  ),
  clients: readWholeNumber(values, "clients"),
  valueBytes: readWholeNumber(values, "size"),
  keys: values.keys === undefined ? null : readWholeNumber(values, "keys"),
  entries: readWholeNumber(values, "entries"),
  kills: readWholeNumber(values, "kills"),
  rate: values.rate === undefined ? null : readPositive(values, "rate"),
};

const nodes = readWholeNumber(values, "nodes");

function reasonToSkip(system: System, scenario: Scenario): string | null {
  const { nodesMin = 1, isPutsOnly = false, isFor } = scenario;
  if (system.isPutsOnly === true && !isPutsOnly) return `${system.name} supports only puts`;
  if (system.scenarios?.includes(scenario.name) === false) {
    return `${system.name} supports only ${system.scenarios.join(" and ")}`;
  }
  if (nodes < nodesMin) return `it takes ${nodesMin} nodes to show it`;
  return isFor?.(system) === false ? `${system.name} cannot do it` : null;
}

async function measure(system: System, scenario: Scenario, results: Results): Promise<void> {
  const cluster = await system.create({
    folder: join(values.dir, system.name),
    heartbeatMs: readPositive(values, "heartbeat"),
    electionTimeoutMs: readPositive(values, "election-timeout"),
    compaction: scenario.compaction ?? true,
    nodeCount: nodes,
  });
  try {
    await cluster.start();
    const measurements = await scenario.measure(cluster, settings);
    for (const measurement of measurements) {
      const label = system.labelOf?.(measurement.name) ?? system.name;
      results.add({ scenario: scenario.name, system: label }, [measurement]);
      console.error(`${label}: ${measurement.name}: ${JSON.stringify(measurement.figures)}`);
    }
  } finally {
    await cluster.dispose();
  }
}

function count(scenario: CountScenario, results: Results): void {
  for (const [system, measurements] of Object.entries(scenario.count())) {
    results.add({ scenario: scenario.name, system }, measurements);
  }
}

function write(path: string, chosen: readonly System[], results: Results): void {
  const document = {
    machine: describeMachine(),
    settings,
    systems: chosen.map((system) => ({ name: system.name, description: system.describe() })),
    results: results.list(),
  };
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `${JSON.stringify(document, null, 2)}\n`);
}

async function measureRound(
  chosen: readonly System[],
  { round, results }: { readonly round: string; readonly results: Results },
): Promise<void> {
  for (const scenario of named("scenarios", scenarios)) {
    if ("count" in scenario) {
      count(scenario, results);
      continue;
    }
    for (const system of chosen) {
      const reason = reasonToSkip(system, scenario);
      const what = `${scenario.name} of ${system.name}`;
      console.error(`${round}: ${what}${reason === null ? "" : ` is left out: ${reason}`}`);
      if (reason === null) await measure(system, scenario, results);
    }
  }
}

async function main(): Promise<void> {
  const base = named("base", systems);
  if (base.length !== 1) refuse(`--base: expected one system, not "${values.base}"`);
  const others = systems.filter((system) => system !== base[0]);
  const isOnlyCounted = named("scenarios", scenarios).every((scenario) => "count" in scenario);
  const older = values.older === undefined ? [] : [raftSystem("older", [resolve(values.older)])];
  const chosen = isOnlyCounted ? [] : [...base, ...older, ...named("against", others)];
  for (const system of chosen) {
    const missing = system.missing();
    if (missing === null) continue;
    console.error(`Cannot measure ${system.name}: ${missing}`);
    process.exit(1);
  }
  const rounds = isOnlyCounted ? 1 : readWholeNumber(values, "rounds");
  const results = new Results();
  for (let round = 1; round <= rounds; round += 1) {
    await measureRound(chosen, { round: `round ${round} of ${rounds}`, results });
    write(values.output ?? join(values.dir, "results.json"), chosen, results);
  }
  console.log(tablesOf(results.list()));
}

exitOnSignal();
if (values.list) {
  for (const { name, summary } of scenarios) console.log(`${name.padEnd(12)} ${summary}`);
  for (const system of systems) {
    console.log(`${system.name.padEnd(12)} ${system.missing() ?? system.describe()}`);
  }
} else {
  await main();
}
// Clients that failed to connect may keep the event loop alive.
process.exit(0);
