import type { Cluster, System } from "./cluster.ts";
import type { Figures } from "./figures.ts";
import type { LoadPlan } from "./load_plan.ts";
import { type LoadResult, runLoad } from "./run_load.ts";

/** Settings from the command line. */
export interface BenchSettings {
  readonly warmUpMs: number;
  readonly durationMs: number;
  readonly inFlight: readonly number[];
  readonly clients: number;
  readonly valueBytes: number;
  /** The number of distinct keys. If null, each scenario uses its own default. */
  readonly keys: number | null;
  /** The number of log entries to write before a restart or catch-up. */
  readonly entries: number;
  /** How many times the leader is killed. */
  readonly kills: number;
  /** Operations per second of the open loop. If null, half of each system's peak. */
  readonly rate: number | null;
}

export interface Measurement {
  /** What was measured: `put, 64 in flight`. */
  readonly name: string;
  readonly figures: Figures;
}

export interface Scenario {
  /** As in `--scenarios`. */
  readonly name: string;
  readonly summary: string;
  /** False if the nodes must keep their whole log. The default is true. */
  readonly compaction?: boolean;
  /** The smallest cluster that the scenario needs. The default is 1. */
  readonly nodesMin?: number;
  /** If true, the scenario is slow and runs only if `--scenarios` names it. */
  readonly isOnRequest?: boolean;
  /** True if the scenario measures only a load of puts. */
  readonly isPutsOnly?: boolean;
  /** Selects the systems that support the scenario. The default is all. */
  isFor?(system: System): boolean;
  /** Receives a new cluster with all nodes running. */
  measure(cluster: Cluster, settings: BenchSettings): Promise<Measurement[]>;
}

/** A deterministic calculation that needs no cluster. */
export interface CountScenario {
  /** As in `--scenarios`. */
  readonly name: string;
  readonly summary: string;
  /** Returns measurements by the name of each alternative. The first is this project. */
  count(): Readonly<Record<string, readonly Measurement[]>>;
}

/** The settings that a load uses unless its plan overrides them. */
type LoadSettings = Pick<
  BenchSettings,
  "clients" | "valueBytes" | "keys" | "warmUpMs" | "durationMs"
>;

const KEYS_DEFAULT = 10_000;

/** Runs a load against the leader. Stopped nodes stay stopped. */
export async function load(
  cluster: Cluster,
  settings: LoadSettings,
  plan: Pick<LoadPlan, "operation" | "inFlight"> & Partial<LoadPlan>,
): Promise<LoadResult> {
  const { address } = await cluster.leader();
  const { clients, valueBytes, keys, warmUpMs, durationMs } = settings;
  return await runLoad(cluster, {
    endpoint: address,
    valueBytes,
    keys: keys ?? KEYS_DEFAULT,
    warmUpMs,
    durationMs,
    count: null,
    rate: null,
    skipPreload: false,
    ...plan,
    clients: Math.min(plan.clients ?? clients, plan.inFlight),
  });
}

const FILL_IN_FLIGHT = 1_000;
const FILL_MS_MAX = 3_600_000;
/** The load generator reports the start of measuring only if the warm-up is not zero. */
export const NO_WARM_UP_MS = 1;

const filling = {
  operation: "put",
  inFlight: FILL_IN_FLIGHT,
  warmUpMs: NO_WARM_UP_MS,
  durationMs: FILL_MS_MAX,
} as const;

/** Writes `settings.entries` entries. */
export function fill(
  cluster: Cluster,
  settings: LoadSettings & Pick<BenchSettings, "entries">,
): Promise<LoadResult> {
  return load(cluster, settings, { ...filling, count: settings.entries });
}

/** Writes each key once. */
export async function fillKeys(
  cluster: Cluster,
  settings: BenchSettings,
  { keys, valueBytes }: { readonly keys: number; readonly valueBytes: number },
): Promise<LoadResult> {
  const plan = { ...filling, keys, valueBytes, count: keys, eachKeyOnce: true };
  const result = await load(cluster, settings, plan);
  if (result.errors === 0) return result;
  throw new Error(`${result.errors} of ${keys} keys could not be written: ${result.firstError}`);
}

/** The figures that closed and open loops have in common. */
export function loadFigures(result: LoadResult): Figures {
  return {
    opsPerSecond: result.opsPerSecond,
    p50Ms: result.p50Micros / 1000,
    p95Ms: result.p95Micros / 1000,
    p99Ms: result.p99Micros / 1000,
    p999Ms: result.p999Micros / 1000,
    maxMs: result.maxMicros / 1000,
    errors: result.errors,
    serverSecondsPer100k: result.serverSecondsPer100k,
    clientSecondsPer100k: result.clientSecondsPer100k,
    clientShare: result.clientShare,
    busiestShare: result.busiestShare,
    othersShare: result.othersShare,
    mostMiB: result.mostMebibytes,
  };
}
