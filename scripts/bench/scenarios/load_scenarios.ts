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

/** The JIT compiler starts its work after a count of calls, so a slower machine needs more time. */
const WARM_UP = { count: 100_000, warmUpMs: NO_WARM_UP_MS, durationMs: 3_600_000 } as const;
/** With fewer requests in flight, the warm-up would take minutes. */
const WARM_UP_IN_FLIGHT_MIN = 64;

/**
 * A closed loop: each response starts the next request. Runs once for each --in-flight value. The
 * first requests of the new cluster are its warm-up, and are reported as the cold figure.
 */
function closedLoop(operation: "put" | "get", summary: string): Scenario {
  return {
    name: operation,
    summary,
    isPutsOnly: operation === "put",
    measure: async (cluster, settings) => {
      const inFlight = Math.max(settings.inFlight[0]!, WARM_UP_IN_FLIGHT_MIN);
      const cold = await load(cluster, settings, { operation, inFlight, ...WARM_UP });
      const name = `${operation}, ${inFlight} in flight, the first ${WARM_UP.count} requests`;
      const measurements = [{ name, figures: loadFigures(cold) }];
      for (const inFlight of settings.inFlight) {
        const warm = await load(cluster, settings, { operation, inFlight, skipPreload: true });
        const name = `${operation}, ${inFlight} in flight`;
        measurements.push({ name, figures: loadFigures(warm) });
      }
      return measurements;
    },
  };
}

export const puts: Scenario = closedLoop("put", "puts, each answer starts the next");

export const gets: Scenario = closedLoop("get", "linearizable gets, each answer starts the next");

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
