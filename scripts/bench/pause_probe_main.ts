/**
 * The pause probe as a program: it sends stale gets to the nodes of a cluster of this project, and
 * prints a PauseReport.
 *
 * Usage: bun scripts/bench/pause_probe_main.ts PLAN
 *
 * @module
 */
import process from "node:process";
import { benchKey } from "../../src/cli/commands/bench/bench_keys.ts";
import { detectRuntime } from "../../src/adapters/detect.ts";
import { BoundClient } from "./against/bound_client.ts";
import { type PauseProbeOptions, probePauses } from "./pause_probe.ts";
import { processorWaitMs } from "./processes.ts";

export interface PauseProbePlan extends Omit<PauseProbeOptions, "clock" | "nodes"> {
  readonly nodes: readonly { readonly address: string; readonly pid: number }[];
}

const { nodes, ...options }: PauseProbePlan = JSON.parse(process.argv[2]!);
const runtime = await detectRuntime();
const clients = nodes.map(({ address }) => new BoundClient(runtime, address));
await Promise.all(clients.map((client) => client.connected()));
const key = benchKey(0);
const report = await probePauses({
  ...options,
  clock: runtime.clock,
  nodes: clients.map((client, position) => ({
    ask: () => client.getStale(key),
    waitedMs: () => processorWaitMs(nodes[position]!.pid),
  })),
});
console.log(JSON.stringify(report));
for (const client of clients) client.close();
