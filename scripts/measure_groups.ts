/**
 * Measures puts a second of one, two and four clusters that share the ports of three processes, as
 * examples/groups.ts runs them. The load is the same for all: so many puts under way in total, from
 * one more process, to every cluster alike. Leaders are spread over the processes.
 *
 * Usage: bun scripts/measure_groups.ts [--groups 1,2,4] [--rounds 3] [--for SECONDS]
 *        [--in-flight 64] [--value-bytes 128] [--folder DIR]
 *
 * It takes 2 minutes, and prints a line for each measurement and the medians in the end. Where all
 * run on one machine they share its processors: what several machines give is not measured here.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { KeyPicker } from "../src/cli/commands/bench/bench_keys.ts";
import { BenchTarget } from "../src/cli/commands/bench/bench_target.ts";
import { generateLoad } from "../src/cli/commands/bench/load_generator.ts";
import { RaftClient } from "../src/client/raft_client.ts";
import { detectRuntime } from "../src/runtime/detect.ts";
import { findFreePorts } from "../tests/e2e/kit/free_ports.ts";
import { OwnProcess } from "../tests/e2e/kit/own_process.ts";
import { describeMachine } from "./bench/machine.ts";
import { readOptions, readPositive, readWholeNumber, refuse } from "./command_line.ts";

const NODES = 3;
const KEYS = 10_000;
const WARM_UP_MS = 2_000;
const START_TIMEOUT_MS = 60_000;

const values = readOptions(import.meta.url, {
  "groups": { type: "string", default: "1,2,4" },
  "rounds": { type: "string", default: "3" },
  "for": { type: "string", default: "8" },
  "in-flight": { type: "string", default: "64" },
  "value-bytes": { type: "string", default: "128" },
  "folder": { type: "string", default: tmpdir() },
});
const counts = values.groups.split(",").map(Number);
if (!counts.every((count) => Number.isSafeInteger(count) && count > 0)) {
  refuse(`--groups: want numbers such as 1,2,4, not "${values.groups}"`);
}
const rounds = readWholeNumber(values, "rounds");
const durationMs = 1_000 * readPositive(values, "for");
const inFlight = readWholeNumber(values, "in-flight", Math.max(...counts));
const valueBytes = readWholeNumber(values, "value-bytes");
const runtime = await detectRuntime();

/** Has each cluster led by another process, as far as there are some. */
async function spreadLeaders(endpoints: readonly string[], names: readonly string[]) {
  await Promise.all(names.map(async (clusterName, position) => {
    const timeoutMs = START_TIMEOUT_MS;
    const client = new RaftClient({ endpoints, clusterName, timeoutMs });
    const target = position % NODES + 1;
    if ((await client.leader()).id !== target) await client.transferLeadership({ target });
    client.close();
  }));
}

/** The puts a second of all clusters together. */
async function measure(endpoints: readonly string[], names: readonly string[]): Promise<number> {
  const rates = await Promise.all(names.map(async (clusterName, position) => {
    const target = new BenchTarget(runtime, {
      ...{ endpoints, clusterName, clients: 1, timeoutMs: START_TIMEOUT_MS, valueBytes },
      ...{ consistency: "linearizable", maxAgeMs: 0, onAcknowledged: null },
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

/** Starts the processes with so many clusters, and measures them. */
async function run(groupCount: number): Promise<number> {
  const folder = mkdtempSync(join(values.folder, "raft-groups-"));
  const example = fileURLToPath(new URL("../examples/groups.ts", import.meta.url));
  const names = Array.from({ length: groupCount }, (_, position) => `group-${position + 1}`);
  const endpoints = (await findFreePorts(NODES)).map((port) => `127.0.0.1:${port}`);
  const processes = endpoints.map((_, position) =>
    new OwnProcess({
      command: [process.execPath, example, String(position + 1), names.join(), ...endpoints],
      folder,
      logPath: join(folder, `${position + 1}.log`),
    })
  );
  try {
    await spreadLeaders(endpoints, names);
    return await measure(endpoints, names);
  } finally {
    await Promise.all(processes.map((one) => one.kill()));
    rmSync(folder, { recursive: true, force: true });
  }
}

console.log(JSON.stringify(describeMachine()));
const measured = new Map(counts.map((count) => [count, [] as number[]]));
for (let round = 1; round <= rounds; round += 1) {
  for (const count of counts) {
    const putsASecond = await run(count);
    measured.get(count)!.push(putsASecond);
    console.log(JSON.stringify({ round, groups: count, putsASecond }));
  }
}
for (const [groups, rates] of measured) {
  const median = rates.toSorted((a, b) => a - b)[Math.floor(rates.length / 2)];
  console.log(`${groups} ${groups === 1 ? "group" : "groups"}: ${median} puts a second`);
}
process.exit();
