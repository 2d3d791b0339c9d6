/**
 * `raft simulate`: runs simulated clusters in virtual time with fault injection, and minimizes any
 * failing run.
 *
 * @module
 */
import {
  duration,
  integer,
  optional,
  settings,
  type SettingValues,
  text,
  toggle,
} from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import type { Tracer } from "../../core/consensus/tracing.ts";
import { counted } from "../../base/text/counted.ts";
import { type LogFields, silentLogger } from "../../base/logger.ts";
import { TraceWriter } from "../output/trace_writer.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import { runDisasters } from "../../tools/simulator/disasters/run_disasters.ts";
import { allFaultKinds, type FaultKind } from "../../tools/simulator/faults/fault_table.ts";
import { runDeployment } from "../../tools/simulator/fleet/deployment.ts";
import {
  describeFailure,
  describePlan,
  parseFaultNumbers,
  type SimulationHooks,
  type SimulationOptions,
} from "../../tools/simulator/simulation_report.ts";
import {
  describeSummary,
  runSeed,
  type SeedResult,
  summarize,
} from "../../tools/simulator/simulation_series.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import type { JsonObject } from "../format/json.ts";
import { onStopSignals } from "../terminal.ts";
import { runIncident } from "./incident/run_incident.ts";
import type { FleetOutcome } from "../../tools/simulator/fleet/fleet_outcome.ts";

const SEED_MAX = 2 ** 32 - 1;
const SEEDS_MAX = 1_000_000;
const NODES_MAX = 9;
const CLIENTS_MAX = 64;
const DURATION_MS_DEFAULT = 30_000;
/** The maximum number of extra runs used to minimize one failure. */
const SHRINK_RUNS_MAX = 200;

const options = settings({
  seed: optional(integer({
    placeholder: "N",
    summary: "The first seed (default: random)",
    max: SEED_MAX,
  })),
  seeds: integer({
    placeholder: "COUNT",
    summary: "The number of consecutive seeds to run",
    min: 1,
    max: SEEDS_MAX,
    defaultText: "1",
  }),
  durationMs: duration({
    flag: "for",
    summary: "How long to inject faults per seed, in virtual time",
    defaultText: `${DURATION_MS_DEFAULT / 1000}s`,
  }),
  nodes: optional(integer({
    placeholder: "N",
    summary: `The number of nodes, at most ${NODES_MAX} (default: 1 to 7, chosen by the seed)`,
    min: 1,
    max: NODES_MAX,
  })),
  witness: toggle({
    summary: "Make the last of 3 or 5 nodes a witness, and destroy one node at the end",
  }),
  deployments: toggle({
    summary: "Simulate rolling deployments that replace every machine of a self-managing cluster",
  }),
  hasty: toggle({
    summary:
      "With --deployments: do not wait between machines, so that a majority of the disks is lost",
  }),
  disasters: toggle({
    summary: "Simulate lost disks, sites and backups, and check the handling of restores, split " +
      "clusters and copied nodes",
  }),
  clients: optional(integer({
    placeholder: "N",
    summary: "The number of clients (default: chosen by the seed)",
    min: 1,
    max: CLIENTS_MAX,
  })),
  kinds: optional(text({
    placeholder: "KIND,…",
    summary: "The kinds of faults to inject (default: chosen by the seed)",
  })),
  faults: optional(text({
    placeholder: "LIST",
    summary: "Inject only these faults of the seed, by number, such as 3,8-12 (default: all)",
  })),
  trace: optional(text({
    placeholder: "FILE",
    summary: "Write every state transition of one seed for a model checker; see " +
      "docs/internals/traces.md",
  })),
  incident: optional(text({
    placeholder: "FILE",
    summary:
      "Replay a file from raft incident save on this binary's Raft core, and compare the results",
  })),
});

type SimulateOptions = SettingValues<(typeof options)["shape"]>;

interface SeedOutcome extends FleetOutcome {
  /** The last client operations before a failure, one per line. */
  readonly operations?: readonly string[];
}

function flagConflictError(flag: string, mode: string, why: string): UsageError {
  return new UsageError(`Cannot use --${flag} with ${mode}: ${why}`, { fix: [`omit --${flag}`] });
}

function checkDeploymentFlags(values: SimulateOptions): void {
  if (values.hasty && !values.deployments) {
    throw new UsageError("Cannot use --hasty without --deployments", {
      fix: ["raft simulate --deployments --hasty"],
    });
  }
  const flag = (["nodes", "witness", "clients", "kinds", "faults", "trace"] as const)
    .find((name) => values[name]) ?? (values.durationMs !== DURATION_MS_DEFAULT && "for");
  if (values.deployments && values.disasters) {
    throw new UsageError("Cannot use --deployments with --disasters", {
      fix: ["use only one of the two flags"],
    });
  }
  if (!(values.deployments || values.disasters) || !flag) return;
  const mode = values.disasters ? "--disasters" : "--deployments";
  throw flagConflictError(flag, mode, "in this mode the seed determines the whole scenario");
}

function checkIncidentFlags({ incident: _, seeds, durationMs, ...others }: SimulateOptions): void {
  const given = { ...others, seeds: seeds !== 1, for: durationMs !== DURATION_MS_DEFAULT };
  const [flag] = Object.entries(given).find(([, value]) => (value ?? false) !== false) ?? [];
  if (flag === undefined) return;
  throw flagConflictError(flag, "--incident", "the recording determines the whole run");
}

function faultNumbers(list: string): number[] {
  const numbers = parseFaultNumbers(list);
  if (numbers !== null) return numbers;
  throw new UsageError(`Cannot use "${list}" as a list of fault numbers`, {
    fix: ["expected numbers and ranges such as 3,8-12, or none"],
  });
}

function parseFaultKinds(list: string): FaultKind[] {
  return list.split(",").map((name) => {
    const kind = allFaultKinds.find((known) => known === name.trim());
    if (kind !== undefined) return kind;
    throw new UsageError(`Unknown kind of fault "${name}"`, {
      fix: [`expected one or more of: ${allFaultKinds.join(", ")}`],
    });
  });
}

function runOptions(values: SimulateOptions, seed: number): SimulationOptions & { seed: number } {
  const { durationMs, nodes, clients, kinds, faults } = values;
  return {
    seed,
    durationMs,
    ...(values.witness && { witness: true }),
    ...(nodes === undefined ? {} : { nodeCount: nodes }),
    ...(clients === undefined ? {} : { clientCount: clients }),
    ...(kinds === undefined ? {} : { kinds: parseFaultKinds(kinds) }),
    ...(faults === undefined ? {} : { faults: faultNumbers(faults) }),
  };
}

/** Returns null if the run was interrupted. */
async function runOneSeed(
  values: SimulateOptions,
  { seed, ...hooks }: SimulationHooks & { readonly seed: number },
): Promise<SeedOutcome | null> {
  if (values.disasters) return await runDisasters(seed, hooks);
  if (values.deployments) return await runDeployment({ seed, isHasty: values.hasty }, hooks);
  const shrinkRunsMax = values.faults === undefined ? SHRINK_RUNS_MAX : 0;
  const outcome = await runSeed({ options: runOptions(values, seed), hooks, shrinkRunsMax });
  if (outcome === null) return null;
  const { result, report, failure } = outcome;
  if (failure !== null) return { ...failure.fields, result, lines: describeFailure(failure) };
  const lines = [...describePlan(report!.plan), `trace ${report!.traceHash}`];
  return { result, lines, timeline: [] };
}

function replayCommand(result: SeedResult): string | null {
  return result.replay === null ? null : `raft simulate ${result.replay.join(" ")}`;
}

function seedLine({ result }: SeedOutcome): string {
  const seconds = (result.virtualMs / 1000).toFixed(1);
  const count = Object.values(result.faults).reduce((sum, times) => sum + times, 0);
  const what = result.isOk ? "ok" : "FAILED";
  return `  seed ${result.seed}: ${what}, ${seconds}s virtual, ${counted(count, "fault")}, ` +
    counted(result.operations, "operation");
}

function failureLines({ result, lines }: SeedOutcome): string[] {
  return [
    `seed ${result.seed} failed: ${result.violation}`,
    `replay: ${replayCommand(result)}`,
    ...lines,
    "",
  ];
}

function simulationResult(outcomes: readonly SeedOutcome[], isStopped: boolean): CommandResult {
  const summary = summarize(outcomes.map(({ result }) => result));
  const failed = outcomes.filter(({ result }) => !result.isOk);
  const document: JsonObject = {
    ok: failed.length === 0,
    stopped: isStopped,
    seeds: summary.seeds,
    virtualHours: Math.round(summary.virtualHours * 10_000) / 10_000,
    events: summary.events,
    operations: summary.operations,
    undecidedKeys: summary.undecidedKeys,
    faults: { ...summary.faults },
    results: outcomes.map(({ result }) => ({ seed: result.seed, traceHash: result.traceHash })),
    violations: failed.map(({ result, timeline, operations = [] }) => ({
      seed: result.seed,
      violation: result.violation,
      replay: replayCommand(result),
      timeline: timeline.map(({ atMs, text }) => ({ atMs, text })),
      operations: [...operations],
    })),
  };
  const lines = [
    ...failed.flatMap(failureLines),
    ...(outcomes.length === 1 && failed.length === 0 ? outcomes[0]!.lines : []),
    ...describeSummary(summary),
    ...(isStopped ? ["interrupted before all seeds finished"] : []),
  ];
  const exit = failed.length === 0 ? ExitCode.ok : ExitCode.failed;
  return { document, text: lines.join("\n"), exit };
}

/** `close` throws if any write to the trace file failed. */
interface Trace {
  readonly tracer: Tracer;
  close(): Promise<void>;
}

async function openTrace(runtime: Runtime, values: SimulateOptions): Promise<Trace | null> {
  if (values.trace === undefined) return null;
  if (values.seeds !== 1) {
    throw new UsageError(`Cannot trace ${values.seeds} seeds into one file`, {
      fix: ["omit --seeds to trace a single seed"],
    });
  }
  let reason: string | null = null;
  const error = (_message: string, fields: LogFields = {}): void => {
    reason = String(fields["reason"]);
  };
  const writer = await TraceWriter.create(runtime, values.trace, { ...silentLogger, error });
  return {
    tracer: writer.tracer,
    close: async () => {
      await writer.close();
      if (reason === null) return;
      throw new CommandFailure(`Cannot write the trace "${values.trace}": ${reason}`, {
        exit: ExitCode.failed,
        fix: ["free disk space or choose another file, then run the seed again"],
      });
    },
  };
}

async function run(context: CommandContext, values: SimulateOptions): Promise<CommandResult> {
  if (values.incident !== undefined) {
    checkIncidentFlags(values);
    return await runIncident(context, values.incident);
  }
  checkDeploymentFlags(values);
  const { host } = context;
  const runtime = await context.runtime();
  const { clock, random } = runtime;
  const trace = await openTrace(runtime, values);
  const first = values.seed ?? random.uint32();
  let isStopped = false;
  const release = onStopSignals(context, () => void (isStopped = true));
  const breathe = (): Promise<boolean> =>
    new Promise((resolve) => clock.setTimer(() => resolve(isStopped), 0));
  const { detectMicrotaskDrain } = await import("../../adapters/detect.ts");
  const drain = await detectMicrotaskDrain();
  const outcomes: SeedOutcome[] = [];
  try {
    for (let seed = first; seed < first + values.seeds && !await breathe(); seed += 1) {
      const outcome = await runOneSeed(values, { seed, breathe, drain, tracer: trace?.tracer });
      if (outcome === null) break;
      outcomes.push(outcome);
      if (host.standardError.isTerminal) context.info(seedLine(outcome));
    }
  } finally {
    release();
    await trace?.close();
  }
  return simulationResult(outcomes, isStopped);
}

export const simulate = declareCommand({
  name: "simulate",
  summary: "Test simulated clusters with fault injection",
  description: "Each seed runs real nodes and clients in virtual time, with crashes, partitions " +
    "and disk faults. No acknowledged write may be lost, and the client history must be " +
    "linearizable.\n\n" +
    "The same seed and options produce the same run on every machine. A failing run is " +
    "minimized, and printed with a command that reproduces it. The exit code is 1 if a check " +
    "fails, or if the replay of --incident differs from the recording.",
  examples: {
    "raft simulate": "one random seed, 30 s of virtual time",
    "raft simulate --seed 1 --seeds 100": "run seeds 1 to 100",
    "raft simulate --seed 7 --for 5m --nodes 5": "five nodes for five virtual minutes",
    "raft simulate --witness --seeds 20": "run 20 seeds with two or four servers and a witness",
    "raft simulate --deployments --seeds 20":
      "run 20 seeds that replace every machine in a rolling deployment",
    "raft simulate --disasters --seeds 20":
      "run 20 seeds with lost disks, restores, split clusters and copied nodes",
    "raft simulate --seed 7 --trace run.ndjson":
      "write the state transitions of seed 7 to a file, for a model checker",
    "raft simulate --incident night.incident": "replay a recording of real nodes",
    "raft simulate --seeds 20 -o json": "run 20 seeds, and print the results as JSON",
  },
  canRunInShell: false,
  options,
  run: (context, { options: values }) => run(context, values),
});
