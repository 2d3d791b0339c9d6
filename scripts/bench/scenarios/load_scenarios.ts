/**
 * Scenarios that measure the throughput and latency of puts and gets.
 *
 * @module
 */
import { fill, load, loadFigures, NO_WARM_UP_MS, type Scenario } from "../scenario.ts";

const MIB = 1024 * 1024;
const LARGE_KEYS = 64;
const PEAK_IN_FLIGHT = 1_000;
/** An open loop needs enough slots for the requests that accumulate during a stall. */
const OPEN_IN_FLIGHT = 20_000;
const FIRST_SECONDS = 30;

/** A closed loop: each response starts the next request. Runs once for each --in-flight value. */
function closedLoop(operation: "put" | "get", summary: string): Scenario {
  return {
    name: operation,
    summary,
    isPutsOnly: operation === "put",
    measure: async (cluster, settings) => {
      const measurements = [];
      for (const inFlight of settings.inFlight) {
        const skipPreload = operation === "get" && measurements.length > 0;
        const figures = loadFigures(
          await load(cluster, settings, { operation, inFlight, skipPreload }),
        );
        measurements.push({ name: `${operation}, ${inFlight} in flight`, figures });
      }
      return measurements;
    },
  };
}

export const puts: Scenario = closedLoop("put", "puts, each answer starts the next");

export const gets: Scenario = closedLoop("get", "linearizable gets, each answer starts the next");

/**
 * Each concurrency is a separate scenario, so that it gets a new cluster. The first measurement
 * then includes JIT compilation, and the peak memory does not come from another load.
 */
function putsFromStart(inFlight: number): Scenario {
  const first = `first ${FIRST_SECONDS} s`;
  return {
    name: `puts-${inFlight}`,
    summary: `puts, ${inFlight} in flight, in a new cluster's ${first} and afterwards`,
    isOnRequest: true,
    isPutsOnly: true,
    measure: async (cluster, settings) => {
      const plan = { operation: "put", inFlight } as const;
      const cold = { ...plan, warmUpMs: NO_WARM_UP_MS, durationMs: 1_000 * FIRST_SECONDS };
      const early = await load(cluster, settings, cold);
      const later = await load(cluster, settings, plan);
      return [
        { name: `put, ${inFlight} in flight, ${first}`, figures: loadFigures(early) },
        { name: `put, ${inFlight} in flight, afterwards`, figures: loadFigures(later) },
      ];
    },
  };
}

export const newClusterPuts: readonly Scenario[] = [1, 64, 1_000].map(putsFromStart);

/** Uses 1 MiB values, because etcd limits requests to 1.5 MiB. */
export const large: Scenario = {
  name: "large",
  summary: "puts of 1 MiB",
  isPutsOnly: true,
  measure: async (cluster, settings) => {
    const measurements = [];
    for (const inFlight of [1, 8]) {
      const plan = { operation: "put", inFlight, valueBytes: MIB, keys: LARGE_KEYS } as const;
      const result = await load(cluster, settings, plan);
      const { opsPerSecond: _, ...figures } = loadFigures(result);
      const mebibytesPerSecond = Math.round(10 * result.operations / result.seconds) / 10;
      const name = `put 1 MiB, ${inFlight} in flight`;
      measurements.push({ name, figures: { mebibytesPerSecond, ...figures } });
    }
    return measurements;
  },
};

/** Latency is measured from the scheduled start of each request. */
export const openLoop: Scenario = {
  name: "open",
  summary: "puts and gets at a fixed rate, half of the peak unless --rate says otherwise",
  measure: async (cluster, settings) => {
    const measurements = [];
    for (const operation of ["put", "get"] as const) {
      const peak = await load(cluster, settings, { operation, inFlight: PEAK_IN_FLIGHT });
      const rate = settings.rate ?? Math.max(1, Math.round(peak.opsPerSecond / 2));
      const plan = { operation, inFlight: OPEN_IN_FLIGHT, rate, skipPreload: true };
      const result = await load(cluster, settings, plan);
      const share = settings.rate === null ? "half of the peak" : `${rate}/s`;
      measurements.push({
        name: `${operation} at ${share}`,
        figures: { rate, ...loadFigures(result), unstarted: result.unstarted ?? 0 },
      });
    }
    return measurements;
  },
};

export const memory: Scenario = {
  name: "memory",
  summary: "memory of a node after --entries puts on 10,000 keys, logs compacted",
  isPutsOnly: true,
  measure: async (cluster, settings) => {
    const result = await fill(cluster, settings);
    return [{ name: `memory after ${settings.entries} puts`, figures: loadFigures(result) }];
  },
};
