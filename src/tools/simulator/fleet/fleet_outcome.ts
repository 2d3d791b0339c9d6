/**
 * The outcome of one seed in the modes that simulate a fleet: deployments, disasters and health.
 *
 * @module
 */
import type { TimelineEntry } from "../cluster/timeline.ts";
import { describeTimeline } from "../simulation_report.ts";
import type { SeedResult } from "../simulation_series.ts";
import type { SimulatedFleet } from "./simulated_fleet.ts";

export interface FleetOutcome {
  readonly result: SeedResult;
  readonly lines: readonly string[];
  readonly timeline: readonly TimelineEntry[];
}

interface FleetRun extends Pick<SeedResult, "seed" | "violation" | "operations" | "faults"> {
  /** The flags of `raft simulate` that select the mode. */
  readonly modeFlags: readonly string[];
  readonly planText: string;
  readonly measurements?: Partial<SeedResult>;
}

export function fleetOutcome(fleet: SimulatedFleet, run: FleetRun): FleetOutcome {
  const { world, nowMs, timeline: { entries: timeline } } = fleet;
  const { seed, violation } = run;
  const result: SeedResult = {
    seed,
    isOk: violation === null,
    violation,
    replay: violation === null ? null : [...run.modeFlags, "--seed", String(seed)],
    virtualMs: Math.round(nowMs),
    events: world.scheduler.eventCount,
    operations: run.operations,
    faults: run.faults,
    traceHash: world.trace.digest(),
    undecidedKeys: 0,
    electionTimeoutsToServe: null,
    ...run.measurements,
  };
  const rest = violation === null
    ? [`trace ${result.traceHash}`]
    : ["", ...describeTimeline([...timeline, { atMs: nowMs, text: violation }])];
  return { result, lines: [run.planText, ...rest], timeline };
}
