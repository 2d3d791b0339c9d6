/**
 * Runs the seeds of a series, shrinks failing runs, and summarizes the results.
 *
 * @module
 */
import { formatDuration } from "../../base/text/units.ts";
import { plural } from "../../base/text/counted.ts";
import { simulate } from "./simulation.ts";
import {
  countKinds,
  replayArguments,
  SimulationFailure,
  type SimulationHooks,
  type SimulationOptions,
  type SimulationReport,
  SimulationStopped,
} from "./simulation_report.ts";

/** The result of one seed, as plain data that can be stored in a file. */
export interface SeedResult {
  readonly seed: number;
  readonly isOk: boolean;
  readonly virtualMs: number;
  readonly events: number;
  readonly operations: number;
  readonly faults: Readonly<Record<string, number>>;
  readonly traceHash: string | null;
  /** The time from the end of the faults to the first successful write, or null if not measured. */
  readonly electionTimeoutsToServe: number | null;
  readonly undecidedKeys: number;
  /**
   * Null if the seed passed. Otherwise `replay` holds the command line arguments that reproduce the
   * smallest failing run.
   */
  readonly violation: string | null;
  readonly replay: readonly string[] | null;
}

export interface SeriesSummary {
  readonly seeds: number;
  readonly virtualHours: number;
  readonly events: number;
  readonly operations: number;
  readonly undecidedKeys: number;
  readonly electionTimeoutsToServeMax: number | null;
  readonly faults: Readonly<Record<string, number>>;
  readonly violations: readonly number[];
}

export interface SeedOptions {
  readonly options: SimulationOptions & { readonly seed: number };
  readonly hooks?: SimulationHooks;
  readonly shrinkRunsMax: number;
}

export interface SeedOutcome {
  readonly result: SeedResult;
  readonly report: SimulationReport | null;
  /** The smallest failing run that shrinking found, or null if the seed passed. */
  readonly failure: SimulationFailure | null;
}

/** Runs one seed, and shrinks the run if it fails. Returns null if the run was stopped early. */
export async function runSeed(seed: SeedOptions): Promise<SeedOutcome | null> {
  const { options, hooks = {}, shrinkRunsMax } = seed;
  try {
    const report = await simulate(options, hooks);
    return { result: successResult(options.seed, report), report, failure: null };
  } catch (error) {
    if (error instanceof SimulationStopped) return null;
    if (!(error instanceof SimulationFailure)) throw error;
    // Trace only the requested run, not the additional runs for shrinking.
    const quiet = { ...hooks, tracer: undefined };
    const run = (smaller: SimulationOptions) => simulate(smaller, quiet);
    const { failure } = await shrinkFailure(error, { run, runsMax: shrinkRunsMax });
    return { result: failureResult(options.seed, error, failure), report: null, failure };
  }
}

function successResult(seed: number, report: SimulationReport): SeedResult {
  return {
    seed,
    isOk: true,
    virtualMs: report.virtualMs,
    events: report.eventCount,
    operations: report.operationCount,
    faults: countKinds(report.faults),
    traceHash: report.traceHash,
    electionTimeoutsToServe: Math.round(report.electionTimeoutsToServe * 10) / 10,
    undecidedKeys: report.undecidedKeys,
    violation: null,
    replay: null,
  };
}

/** The statistics come from the original failure, and the violation from the smallest one. */
function failureResult(
  seed: number,
  found: SimulationFailure,
  smallest: SimulationFailure,
): SeedResult {
  return {
    seed,
    isOk: false,
    virtualMs: Math.round(found.fields.atMs),
    events: 0,
    operations: 0,
    faults: countKinds(found.fields.faults),
    traceHash: null,
    electionTimeoutsToServe: null,
    undecidedKeys: 0,
    violation: smallest.violation,
    replay: replayArguments(smallest.fields.options),
  };
}

export function summarize(results: Iterable<SeedResult>): SeriesSummary {
  const all = [...results];
  const sum = (field: "virtualMs" | "events" | "operations" | "undecidedKeys"): number =>
    all.reduce((total, result) => total + result[field], 0);
  const toServe = all.flatMap((result) => result.electionTimeoutsToServe ?? []);
  const faults: Record<string, number> = {};
  for (const [kind, count] of all.flatMap((result) => Object.entries(result.faults))) {
    faults[kind] = (faults[kind] ?? 0) + count;
  }
  return {
    seeds: all.length,
    virtualHours: sum("virtualMs") / 3_600_000,
    events: sum("events"),
    operations: sum("operations"),
    undecidedKeys: sum("undecidedKeys"),
    electionTimeoutsToServeMax: toServe.length === 0
      ? null
      : toServe.reduce((a, b) => Math.max(a, b), 0),
    faults,
    violations: all.filter(({ isOk }) => !isOk).map(({ seed }) => seed),
  };
}

export function describeSummary(summary: SeriesSummary): string[] {
  const { seeds, virtualHours, events, operations, faults, violations } = summary;
  const toServe = summary.electionTimeoutsToServeMax;
  const kinds = Object.entries(faults).sort(([, one], [, other]) => other - one);
  const total = kinds.reduce((sum, [, count]) => sum + count, 0);
  const count = (number: number, what: string) =>
    `${number.toLocaleString("en")} ${plural(number, what)}`;
  return [
    `${count(seeds, "seed")}, ${formatDuration(virtualHours * 3_600_000)} of virtual time, ` +
    `${count(events, "event")}, ${count(operations, "operation")}, ${count(total, "fault")}`,
    `faults: ${kinds.map(([kind, times]) => `${kind} ${times}`).join(", ") || "none"}`,
    ...(toServe === null ? [] : [
      `the first write after the faults took at most ${toServe} ` +
      plural(toServe, "election timeout"),
    ]),
    violations.length === 0
      ? "no violations"
      : `violations: ${violations.length}, in seeds ${violations.join(", ")}`,
  ];
}

export interface ShrinkOptions {
  /**
   * Rejects with a `SimulationFailure` if the run violates a property. A `SimulationStopped`
   * ends the shrinking.
   */
  readonly run: (options: SimulationOptions) => Promise<unknown>;
  readonly runsMax: number;
}

export interface ShrinkResult {
  readonly failure: SimulationFailure;
  readonly runCount: number;
}

/**
 * Returns the smallest run that still fails. Removing something changes the rest of the run, so a
 * smaller run may violate a different property. That also counts as a failure.
 */
export async function shrinkFailure(
  failure: SimulationFailure,
  options: ShrinkOptions,
): Promise<ShrinkResult> {
  const shrinker = new Shrinker(failure, options);
  await shrinker.shortenDuration();
  await shrinker.dropFaultKinds();
  await shrinker.dropFaults();
  await shrinker.dropClients();
  await shrinker.shortenDuration();
  return { failure: shrinker.smallestFailure, runCount: shrinker.runCount };
}

class Shrinker {
  smallestFailure: SimulationFailure;
  runCount = 0;
  #isStopped = false;
  readonly #options: ShrinkOptions;

  constructor(failure: SimulationFailure, options: ShrinkOptions) {
    this.smallestFailure = failure;
    this.#options = options;
  }

  async shortenDuration(): Promise<void> {
    const { options, atMs } = this.smallestFailure.fields;
    const durationMs = Math.ceil(atMs) + 1;
    if (durationMs < options.durationMs) await this.#tryShrinkStep({ durationMs });
  }

  async dropFaultKinds(): Promise<void> {
    const kinds = new Set(this.smallestFailure.fields.faults.map(({ kind }) => kind));
    for (const dropped of kinds) {
      const { faults } = this.smallestFailure.fields;
      const left = faults.filter(({ kind }) => kind !== dropped);
      if (left.length < faults.length) {
        await this.#tryShrinkStep({ faults: left.map(({ number }) => number) });
      }
    }
  }

  /** Tries removing consecutive groups of faults, halving the group size down to one. */
  async dropFaults(): Promise<void> {
    const count = this.smallestFailure.fields.faults.length;
    for (let size = Math.ceil(count / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
      let start = 0;
      while (start < this.smallestFailure.fields.faults.length) {
        const numbers = this.smallestFailure.fields.faults.map(({ number }) => number);
        const left = [...numbers.slice(0, start), ...numbers.slice(start + size)];
        if (!await this.#tryShrinkStep({ faults: left })) start += size;
      }
    }
  }

  async dropClients(): Promise<void> {
    for (;;) {
      const { clientCount } = this.smallestFailure.fields.plan.workload;
      if (clientCount <= 1) return;
      const half = Math.floor(clientCount / 2);
      if (await this.#tryShrinkStep({ clientCount: half })) continue;
      if (
        half === clientCount - 1 || !await this.#tryShrinkStep({ clientCount: clientCount - 1 })
      ) return;
    }
  }

  /** If the changed run also fails, stores it as `smallestFailure` and returns true. */
  async #tryShrinkStep(change: Partial<SimulationOptions>): Promise<boolean> {
    const { runsMax, run } = this.#options;
    if (this.runCount >= runsMax || this.#isStopped) return false;
    this.runCount += 1;
    try {
      await run({ ...this.smallestFailure.fields.options, ...change });
      return false;
    } catch (error) {
      this.#isStopped = error instanceof SimulationStopped;
      if (this.#isStopped) return false;
      if (!(error instanceof SimulationFailure)) throw error;
      this.smallestFailure = error;
      return true;
    }
  }
}
