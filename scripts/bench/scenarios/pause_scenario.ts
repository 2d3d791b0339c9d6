import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import { OwnProcess } from "../../../tests/e2e/kit/own_process.ts";
import { cleanEnvironment } from "../../../tests/e2e/kit/run_raft.ts";
import type { Cluster, ClusterNode } from "../cluster.ts";
import { positionOf, rolesOf } from "../node_events.ts";
import type { PauseReport } from "../pause_probe.ts";
import type { PauseProbePlan } from "../pause_probe_main.ts";
import { probeProgram } from "../repository.ts";
import {
  type BenchSettings,
  fillKeys,
  load,
  loadFigures,
  type Measurement,
  type Scenario,
} from "../scenario.ts";

const KEYS = 1_000_000;
const PEAK_IN_FLIGHT = 1_000;
const OPEN_IN_FLIGHT = 20_000;
const INTERVAL_MS = 1;
/** The target for the maximum latency. */
const GOAL_MS = 50;
/** Run long enough to include a snapshot, which is due when the log is as large as the state. */
const TIMES_LONGER = 12;

function snapshotsTaken({ dataPath }: ClusterNode): number {
  return readFileSync(`${dataPath}.log`, "utf8").split("Took a snapshot").length - 1;
}

async function probe(plan: PauseProbePlan): Promise<PauseReport> {
  const command = [...probeProgram, JSON.stringify(plan)];
  const child = new OwnProcess({ command, environment: cleanEnvironment() });
  const { code } = await child.ended;
  const stderr = Buffer.concat(child.output.stderr).toString();
  if (code !== 0) throw new Error(`The probe ended with ${code}: ${stderr}`);
  return JSON.parse(Buffer.concat(child.output.stdout).toString());
}

/** Defaults to half of the peak, so that latency comes from pauses and not from queueing. */
async function rateOf(
  cluster: Cluster,
  settings: BenchSettings,
  keys: number,
): Promise<number> {
  if (settings.rate !== null) return settings.rate;
  const peak = await load(cluster, settings, { operation: "put", inFlight: PEAK_IN_FLIGHT, keys });
  return Math.max(1, Math.round(peak.opsPerSecond / 2));
}

/** Measures how long each node's event loop is blocked under a put load. */
export const pauses: Scenario = {
  name: "pauses",
  summary: "a stale get of each node every few ms beside puts on --keys, 1,000,000 unless given",
  isFor: ({ isOwn }) => isOwn === true,
  measure: async (cluster, settings) => {
    const keys = settings.keys ?? KEYS;
    await fillKeys(cluster, settings, { keys, valueBytes: settings.valueBytes });
    const rate = await rateOf(cluster, settings, keys);
    const leader = positionOf(cluster, (await cluster.leader()).address);
    const { warmUpMs } = settings;
    const times = { warmUpMs, durationMs: TIMES_LONGER * settings.durationMs };
    const before = cluster.nodes.map(snapshotsTaken);
    const [result, report] = await Promise.all([
      load(cluster, settings, {
        operation: "put",
        inFlight: OPEN_IN_FLIGHT,
        rate,
        keys,
        ...times,
      }),
      probe({
        nodes: cluster.nodes.map(({ address, pid }) => ({ address, pid })),
        intervalMs: INTERVAL_MS,
        longMs: GOAL_MS,
        ...times,
      }),
    ]);
    const measurements: Measurement[] = rolesOf(cluster, leader).map(({ role, position }) => {
      const node = cluster.nodes[position]!;
      const snapshots = snapshotsTaken(node) - before[position]!;
      return { name: `${role}, ${keys} keys`, figures: { ...report.nodes[position]!, snapshots } };
    });
    return [
      ...measurements,
      { name: "lateness of the probe itself", figures: { ...report.probe } },
      { name: "the puts meanwhile", figures: { rate, ...loadFigures(result) } },
    ];
  },
};
