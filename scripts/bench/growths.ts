/**
 * The parameters that the scaling benchmark varies, and the measurements at each value.
 *
 * @module
 */
import type { Cluster, ClusterOptions } from "./cluster.ts";
import type { Figures } from "./figures.ts";
import { type LoadPlan, WARM_UP_MS_DEFAULT } from "./load_plan.ts";
import { secondsUntilApplied } from "./node_events.ts";
import { memoryMebibytes } from "./processes.ts";
import { fill, load as loadLeader } from "./scenario.ts";

/** The figures for one parameter value, `x`. */
export type Point = Figures;

/** A parameter to vary, such as the value size. */
export interface Growth {
  readonly name: string;
  /** The values to measure. */
  readonly at: readonly number[];
  /** The cluster options for the point `x`, if they differ from the defaults. */
  optionsAt?(x: number): Partial<ClusterOptions>;
  /** Measures the point `x` on a new cluster. Each load runs for `durationMs`. */
  measure(cluster: Cluster, x: number, durationMs: number): Promise<Point>;
}

const SETTINGS = { clients: 8, valueBytes: 128, keys: 10_000, warmUpMs: WARM_UP_MS_DEFAULT };
const MIB = 1024 * 1024;

async function load(
  cluster: Cluster,
  plan: Partial<LoadPlan> & Pick<LoadPlan, "operation" | "inFlight" | "durationMs">,
): Promise<{ opsPerSecond: number; p50Ms: number; p99Ms: number }> {
  const settings = { ...SETTINGS, durationMs: plan.durationMs };
  const { opsPerSecond, p50Micros, p99Micros } = await loadLeader(cluster, settings, plan);
  return { opsPerSecond, p50Ms: p50Micros / 1000, p99Ms: p99Micros / 1000 };
}

const inFlight: Growth = {
  name: "in_flight",
  at: [1, 4, 16, 64, 256, 1_000, 4_000],
  measure: async (cluster, x, durationMs) => {
    const put = await load(cluster, { operation: "put", inFlight: x, durationMs });
    const get = await load(cluster, { operation: "get", inFlight: x, durationMs });
    return {
      putsPerSecond: put.opsPerSecond,
      putP50Ms: put.p50Ms,
      putP99Ms: put.p99Ms,
      getsPerSecond: get.opsPerSecond,
      getP50Ms: get.p50Ms,
      getP99Ms: get.p99Ms,
    };
  },
};

const valueSize: Growth = {
  name: "value_size",
  at: [16, 128, 1_024, 8_192, 65_536, MIB],
  measure: async (cluster, x, durationMs) => {
    // Aim for 8 MiB in flight, with between 8 and 256 requests.
    const concurrency = Math.max(8, Math.min(256, Math.floor((8 * MIB) / x)));
    const plan = { operation: "put", inFlight: concurrency, valueBytes: x, keys: 64 } as const;
    const { opsPerSecond, p50Ms, p99Ms } = await load(cluster, { ...plan, durationMs });
    const mebibytesPerSecond = opsPerSecond * x / MIB;
    return { inFlight: concurrency, putsPerSecond: opsPerSecond, mebibytesPerSecond, p50Ms, p99Ms };
  },
};

const clusterSize: Growth = {
  name: "cluster_size",
  at: [1, 3, 5, 7],
  optionsAt: (x) => ({ nodeCount: x }),
  measure: async (cluster, _, durationMs) => {
    const one = await load(cluster, { operation: "put", inFlight: 1, durationMs });
    const many = await load(cluster, { operation: "put", inFlight: 1_000, durationMs });
    const gets = await load(cluster, { operation: "get", inFlight: 1_000, durationMs });
    return {
      putP50Ms: one.p50Ms,
      putsPerSecond: many.opsPerSecond,
      getsPerSecond: gets.opsPerSecond,
    };
  },
};

const keys: Growth = {
  name: "keys",
  at: [1_000, 10_000, 100_000, 1_000_000],
  measure: async (cluster, x, durationMs) => {
    // The get load first writes every key once.
    const plan = { keys: x, inFlight: 256, durationMs };
    const get = await load(cluster, { operation: "get", ...plan });
    const memory = Math.max(...cluster.nodes.map(({ pid }) => memoryMebibytes(pid).now));
    const put = await load(cluster, { operation: "put", ...plan });
    return {
      putsPerSecond: put.opsPerSecond,
      putP99Ms: put.p99Ms,
      getsPerSecond: get.opsPerSecond,
      getP99Ms: get.p99Ms,
      mebibytes: memory,
    };
  },
};

const logLength: Growth = {
  name: "log_length",
  at: [1_000, 250_000, 500_000, 1_000_000],
  optionsAt: () => ({ compaction: false }),
  measure: async (cluster, x, durationMs) => {
    await fill(cluster, { ...SETTINGS, durationMs, entries: x });
    const put = await load(cluster, { operation: "put", inFlight: 256, durationMs });
    const leader = await cluster.leader();
    const position = (cluster.nodes.indexOf(leader) + 1) % cluster.nodes.length;
    const index = (await cluster.appliedIndex(leader)) ?? 0;
    await cluster.kill(position);
    const startMs = performance.now();
    cluster.spawn(position);
    await secondsUntilApplied(cluster, { position, index });
    const restartSeconds = (performance.now() - startMs) / 1000;
    return {
      entries: index,
      putsPerSecond: put.opsPerSecond,
      putP99Ms: put.p99Ms,
      restartSeconds,
    };
  },
};

const distance: Growth = {
  name: "distance",
  at: [0, 1, 5, 20, 50],
  optionsAt: (x) => ({ delayMs: x }),
  measure: async (cluster, _, durationMs) => {
    const one = await load(cluster, { operation: "put", inFlight: 1, durationMs });
    const get = await load(cluster, { operation: "get", inFlight: 1, keys: 10, durationMs });
    const many = await load(cluster, { operation: "put", inFlight: 1_000, durationMs });
    return {
      putP50Ms: one.p50Ms,
      getP50Ms: get.p50Ms,
      putsPerSecond: many.opsPerSecond,
      putP50Ms1000: many.p50Ms,
    };
  },
};

export const growths: readonly Growth[] = [
  ...[inFlight, valueSize, clusterSize, keys, logLength, distance],
];
