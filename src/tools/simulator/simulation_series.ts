/**
 * Many seeds one after the other, and what they add up to.
 *
 * @module
 */
import { formatDuration } from "../../core/config/units.ts";
import { wordFor } from "../../base/counted.ts";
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

/** What became of one seed: plain data, which a file may keep. */
export interface SeedResult {
  readonly seed: number;
  readonly isOk: boolean;
  readonly virtualMs: number;
  readonly events: number;
  readonly operations: number;
  readonly faults: Readonly<Record<string, number>>;
  readonly traceHash: string | null;
  /** The most election timeouts that a first write took after the faults. */
  readonly electionTimeoutsToServe: number | null;
  readonly undecidedKeys: number;
  /** What was violated, and the words that repeat the smallest failing run. */
  readonly violation: string | null;
  readonly replay: readonly string[] | null;
}

/** The sum of results. */
export interface SeriesSummary {
  readonly seeds: number;
  readonly virtualHours: number;
  readonly events: number;
  readonly operations: number;
  readonly undecidedKeys: number;
  /** Null where no write was to be done after the faults. */
  readonly electionTimeoutsToServeMax: number | null;
  readonly faults: Readonly<Record<string, number>>;
  readonly violations: readonly number[];
}

/** What {@linkcode runSeed} is given. */
export interface SeedOptions {
  readonly options: SimulationOptions & { readonly seed: number };
  readonly hooks?: SimulationHooks;
  /** At most so many runs to make a failure small. */
  readonly shrinkRunsMax: number;
}

/** A seed that was run to its end. */
export interface SeedOutcome {
  readonly result: SeedResult;
  readonly report: SimulationReport | null;
  /** The smallest failure that was found, or null. */
  readonly failure: SimulationFailure | null;
}

/** Runs one seed, and makes its failure small. Null where it was stopped. */
export async function runSeed(seed: SeedOptions): Promise<SeedOutcome | null> {
  const { options, hooks = {}, shrinkRunsMax } = seed;
  try {
    const report = await simulate(options, hooks);
    return { result: resultOf(options.seed, report), report, failure: null };
  } catch (error) {
    if (error instanceof SimulationStopped) return null;
    if (!(error instanceof SimulationFailure)) throw error;
    // A trace is of the run that was asked for, not of those that make its failure small.
    const quiet = { ...hooks, tracer: undefined };
    const failure = await shrinkUnlessStopped(error, { hooks: quiet, runsMax: shrinkRunsMax });
    return { result: failureResult(options.seed, error, failure), report: null, failure };
  }
}

async function shrinkUnlessStopped(
  found: SimulationFailure,
  { hooks, runsMax }: { readonly hooks: SimulationHooks; readonly runsMax: number },
): Promise<SimulationFailure> {
  let isStopped = false;
  const run = async (smaller: SimulationOptions): Promise<void> => {
    try {
      await simulate(smaller, hooks);
    } catch (error) {
      if (!(error instanceof SimulationStopped)) throw error;
      isStopped = true;
    }
  };
  const { failure } = await shrinkFailure(found, { run, runsMax, isOver: () => isStopped });
  return failure;
}

function resultOf(seed: number, report: SimulationReport): SeedResult {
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

/** The figures are those of the first failure, the way to repeat it is the smallest one's. */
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

/** Adds results up. */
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

/** A summary in words. */
export function describeSummary(summary: SeriesSummary): string[] {
  const { seeds, virtualHours, events, operations, faults, violations } = summary;
  const toServe = summary.electionTimeoutsToServeMax;
  const kinds = Object.entries(faults).sort(([, one], [, other]) => other - one);
  const total = kinds.reduce((sum, [, count]) => sum + count, 0);
  const count = (number: number, what: string) =>
    `${number.toLocaleString("en")} ${wordFor(number, what)}`;
  return [
    `${count(seeds, "seed")}, ${formatDuration(virtualHours * 3_600_000)} of virtual time, ` +
    `${count(events, "event")}, ${count(operations, "operation")}, ${count(total, "fault")}`,
    `faults: ${kinds.map(([kind, times]) => `${kind} ${times}`).join(", ") || "none"}`,
    ...(toServe === null ? [] : [
      `the first write after the faults took at most ${toServe} ` +
      wordFor(toServe, "election timeout"),
    ]),
    violations.length === 0
      ? "no violations"
      : `violations: ${violations.length}, in seeds ${violations.join(", ")}`,
  ];
}

/** What {@linkcode shrinkFailure} is given. */
export interface ShrinkOptions {
  /** Runs a simulation; rejects with a failure where it breaks a property. */
  readonly run: (options: SimulationOptions) => Promise<unknown>;
  /** At most so many runs. */
  readonly runsMax: number;
  /** Asked before each run; true gives up. */
  readonly isOver?: () => boolean;
}

/** What was found. */
export interface ShrinkResult {
  /** The smallest failure. */
  readonly failure: SimulationFailure;
  /** How many runs it took. */
  readonly runCount: number;
}

/**
 * The smallest failing run that is found.
 *
 * Makes a failing run small: the same failure with fewer kinds of faults, fewer faults, fewer
 * clients, and no time after it. Each attempt is a whole run; the smallest that failed is kept.
 *
 * A run that leaves something out goes another way from there on, so a smaller one need not fail,
 * and one that fails may break another property: that is a failure as well.
 */
export async function shrinkFailure(
  failure: SimulationFailure,
  options: ShrinkOptions,
): Promise<ShrinkResult> {
  const shrinker = new Shrinker(failure, options);
  await shrinker.endEarly();
  await shrinker.dropKinds();
  await shrinker.dropFaults();
  await shrinker.dropClients();
  await shrinker.endEarly();
  return { failure: shrinker.best, runCount: shrinker.runCount };
}

class Shrinker {
  best: SimulationFailure;
  runCount = 0;
  readonly #options: ShrinkOptions;

  constructor(failure: SimulationFailure, options: ShrinkOptions) {
    this.best = failure;
    this.#options = options;
  }

  /** Ends the time of faults right after the failure, where it came before their end. */
  async endEarly(): Promise<void> {
    const { options, atMs } = this.best.fields;
    const durationMs = Math.ceil(atMs) + 1;
    if (durationMs < options.durationMs) await this.#try({ durationMs });
  }

  /** Leaves out all faults of a kind at a time. */
  async dropKinds(): Promise<void> {
    const kinds = new Set(this.best.fields.faults.map(({ kind }) => kind));
    for (const dropped of kinds) {
      const { faults } = this.best.fields;
      const left = faults.filter(({ kind }) => kind !== dropped);
      if (left.length < faults.length) {
        await this.#try({ faults: left.map(({ number }) => number) });
      }
    }
  }

  /** Leaves out ever smaller parts of the faults, the earliest first, down to single ones. */
  async dropFaults(): Promise<void> {
    const count = this.best.fields.faults.length;
    for (let size = Math.ceil(count / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
      let start = 0;
      while (start < this.best.fields.faults.length) {
        const numbers = this.best.fields.faults.map(({ number }) => number);
        const left = [...numbers.slice(0, start), ...numbers.slice(start + size)];
        if (!await this.#try({ faults: left })) start += size;
      }
    }
  }

  /** Sends clients home, half of them and then one by one. */
  async dropClients(): Promise<void> {
    for (;;) {
      const { clientCount } = this.best.fields.plan.workload;
      if (clientCount <= 1) return;
      const half = Math.floor(clientCount / 2);
      if (await this.#try({ clientCount: half })) continue;
      if (half === clientCount - 1 || !await this.#try({ clientCount: clientCount - 1 })) return;
    }
  }

  /** Runs a smaller run; true where it fails too and is the best from now on. */
  async #try(change: Partial<SimulationOptions>): Promise<boolean> {
    const { runsMax, run, isOver } = this.#options;
    if (this.runCount >= runsMax || isOver?.() === true) return false;
    this.runCount += 1;
    try {
      await run({ ...this.best.fields.options, ...change });
      return false;
    } catch (error) {
      if (!(error instanceof SimulationFailure)) throw error;
      this.best = error;
      return true;
    }
  }
}
