/**
 * The options, the report and the errors of a simulation run.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import type { Tracer } from "../../core/consensus/tracing.ts";
import { counted } from "../../base/text/counted.ts";
import type { MicrotaskDrain } from "../../base/runtime/runtime.ts";
import type { SimulationSubject, SubjectContext } from "./clients/workload.ts";
import type { TimelineEntry } from "./cluster/timeline.ts";
import type { FaultKind } from "./faults/fault_table.ts";
import type { FaultEvent } from "./faults/simulated_faults.ts";
import type { SimulationPlan } from "./simulation_plan.ts";

/** Options for one simulation run. Omitted values are chosen by the seed. */
export interface SimulationOptions {
  /** The seed, which determines everything that happens in the run. */
  readonly seed: number | string;
  /** How long clients and faults are active, in virtual milliseconds. */
  readonly durationMs: number;
  /** The number of nodes in the cluster. */
  readonly nodeCount?: number;
  /**
   * If true, the last of three or five nodes is a witness. At the end of the run, one node and its
   * disk are destroyed, and writes must still succeed.
   */
  readonly witness?: boolean;
  /** The number of clients that write and read. */
  readonly clientCount?: number;
  /** The kinds of faults to inject. */
  readonly kinds?: readonly FaultKind[];
  /** Injects only the faults with these sequence numbers. Default: all faults of the seed. */
  readonly faults?: readonly number[];
}

/** Callbacks that customize or observe a simulation run. */
export interface SimulationHooks {
  /**
   * Creates the state machine and the clients under test. Default: the key-value store and its
   * clients.
   *
   * @ignore
   */
  readonly subject?: ((found: (error: unknown) => void) => SimulationSubject) | undefined;
  /** Runs all pending microtasks at once, on engines that support this. */
  readonly drain?: MicrotaskDrain | undefined;
  /**
   * Receives the state transitions of every node's Raft core, in order.
   *
   * @ignore
   */
  readonly tracer?: Tracer | undefined;
  /**
   * Enables a flight recorder on every node. `take` is called after a successful run.
   *
   * @ignore
   */
  readonly blackBoxes?: { readonly bytes: number; readonly take: (scene: SubjectContext) => void };
  /** Awaited periodically, so that the real event loop can run. Resolve to true to stop the run. */
  readonly breathe?: () => Promise<boolean>;
}

/** The report of a successful simulation run. */
export interface SimulationReport {
  /** The seed of the run. */
  readonly seed: string;
  /**
   * The parameters derived from the seed.
   *
   * @ignore
   */
  readonly plan: SimulationPlan;
  /** A hash of all events in the run. */
  readonly traceHash: string;
  /** The elapsed virtual time, in milliseconds. */
  readonly virtualMs: number;
  /** The number of events that the scheduler ran. */
  readonly eventCount: number;
  /** The number of operations that clients started. */
  readonly operationCount: number;
  /** The number of operations that received a response. */
  readonly answeredCount: number;
  /** The index of the last log entry at the end of the run. */
  readonly lastIndex: number;
  /** The term of the last log entry, roughly the number of elections. */
  readonly lastTerm: number;
  /** The number of snapshots that nodes installed from a leader. */
  readonly installations: number;
  /** The faults that were injected. */
  readonly faults: readonly FaultEvent[];
  /** The notable events of the run, in order. */
  readonly timeline: readonly TimelineEntry[];
  /** The time from the end of the faults to the first successful write, in election timeouts. */
  readonly electionTimeoutsToServe: number;
  /** The number of nodes that stayed down because their data was corrupt. */
  readonly refusingNodes: number;
  /** The number of keys whose history was too long for the linearizability check. */
  readonly undecidedKeys: number;
}

/** The details of a failed simulation run. */
export interface SimulationFailureFields {
  /** The options of the run. */
  readonly options: SimulationOptions;
  /**
   * The parameters derived from the seed.
   *
   * @ignore
   */
  readonly plan: SimulationPlan;
  /** The faults that were injected before the failure. */
  readonly faults: readonly FaultEvent[];
  /** The notable events of the run, in order. */
  readonly timeline: readonly TimelineEntry[];
  /** The virtual time at which the failure was detected, in milliseconds. */
  readonly atMs: number;
  /** The last operations on the affected key, or on all keys if no single key is affected. */
  readonly operations: readonly string[];
  /** The cause of the failure: a {@linkcode PropertyViolation} or another error. */
  readonly cause: unknown;
}

/** Thrown if a simulation run violates a property or hits an unexpected error. */
export class SimulationFailure extends Error {
  /** The class name, stable under minification. */
  override readonly name = "SimulationFailure";
  /** The details of the failure. */
  readonly fields: SimulationFailureFields;

  /** Creates the error from the details of a failed run. */
  constructor(fields: SimulationFailureFields) {
    super(`Seed ${fields.options.seed} failed: ${errorMessage(fields.cause)}`, {
      cause: fields.cause,
    });
    this.fields = fields;
  }

  /** The message of the violation or error that caused the failure. */
  get violation(): string {
    return errorMessage(this.fields.cause);
  }
}

/** Thrown if the `breathe` hook stops a run early. The run has neither passed nor failed. */
export class SimulationStopped extends Error {
  override readonly name = "SimulationStopped";

  constructor() {
    super("The run was stopped");
  }
}

const TIMELINE_LINES_MAX = 80;

/** Returns the command-line flags that repeat this simulation. */
export function replayArguments(options: SimulationOptions): string[] {
  const { seed, durationMs, nodeCount, clientCount, kinds, faults } = options;
  const args = ["--seed", String(seed), "--for", `${durationMs}ms`];
  if (options.witness === true) args.push("--witness");
  if (nodeCount !== undefined) args.push("--nodes", String(nodeCount));
  if (clientCount !== undefined) args.push("--clients", String(clientCount));
  if (kinds !== undefined) args.push("--kinds", kinds.join(","));
  if (faults !== undefined) args.push("--faults", formatFaultNumbers(faults));
  return args;
}

function describeHistoryLimit(changesMax: number | null): string {
  return changesMax === null ? "all changes" : counted(changesMax, "change");
}

function describeNodes({ nodeCount, witness, witnessStoreBytes: bytes }: SimulationPlan): string {
  if (witness === undefined) return counted(nodeCount, "node");
  const capacity = bytes === undefined ? "" : ` with capacity for ${counted(bytes, "byte")}`;
  return `${counted(nodeCount - 1, "server")} and a witness${capacity}`;
}

export function describePlan(plan: SimulationPlan): string[] {
  const { workload, faults, parties } = plan;
  const olderText = plan.olderChance > 0 ? ", some older nodes" : "";
  return [
    `${describeNodes(plan)}, heartbeat ${plan.heartbeatMs} ms, election timeout ` +
    `${plan.electionTimeoutMs} ms, segments of ${counted(plan.segmentBytes, "byte")}, ` +
    `messages of at most ${counted(plan.appendBytesMax, "byte")}, ` +
    `${counted(plan.tailCacheBytesMax, "byte")} in memory, ${plan.unreceivedBytesMax} bytes ` +
    "in flight on a first " +
    `connection${plan.leaseReads ? ", lease reads on" : ""}${olderText}`,
    `${counted(workload.clientCount, "client")}: ${workload.features.join(", ")}`,
    ...(parties === null ? [] : [
      `${counted(parties.watcherCount, "watcher")}, ${parties.etcdWatcherCount} using the etcd ` +
      `API, ${parties.transactionCount} with transactions, ${parties.holderCount} with locks, ` +
      `${parties.gatewayWriterCount ?? 0} writing through gateways, ` +
      (parties.requestIdsMax === undefined ? "" : `${parties.requestIdsMax} request ids and `) +
      `${describeHistoryLimit(parties.historyMax)} retained, ` +
      `${
        parties.quotaBytes === null ? "no quota" : `quota ${counted(parties.quotaBytes, "byte")}`
      }`,
    ]),
    `faults (${plan.intensity}): ${[...new Set(faults.kinds)].join(", ") || "none"}`,
  ];
}

/** Counts the faults of each kind. The most frequent kind comes first. */
export function countKinds(faults: readonly FaultEvent[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { kind } of faults) counts[kind] = (counts[kind] ?? 0) + 1;
  return Object.fromEntries(Object.entries(counts).sort(([, one], [, other]) => other - one));
}

export function describeFailure(failure: SimulationFailure): string[] {
  const { plan, timeline, operations, atMs } = failure.fields;
  return [
    ...describePlan(plan),
    "",
    ...describeTimeline([...timeline, { atMs, text: failure.violation }]),
    "",
    "The last operations (on the affected key, if there is one):",
    ...operations.map((text) => `  ${text}`),
  ];
}

/** Formats the last entries of a timeline as lines. The last entry must be the violation. */
export function describeTimeline(timeline: readonly TimelineEntry[]): string[] {
  const skipped = Math.max(0, timeline.length - 1 - TIMELINE_LINES_MAX);
  return [
    "What happened:",
    ...(skipped === 0 ? [] : [`               … ${skipped} earlier lines`]),
    ...timeline.slice(skipped).map(({ atMs, text }) =>
      `${atMs.toFixed(1).padStart(12)} ms  ${text}`
    ),
  ];
}

const NONE = "none";
const RANGE = /^(\d{1,6})(?:-(\d{1,6}))?$/;

/** Formats ascending fault numbers as ranges, such as `3,8-12`. */
export function formatFaultNumbers(numbers: readonly number[]): string {
  const parts: string[] = [];
  for (let start = 0; start < numbers.length;) {
    let end = start;
    while (numbers[end + 1] === numbers[end]! + 1) end += 1;
    parts.push(end === start ? `${numbers[start]}` : `${numbers[start]}-${numbers[end]}`);
    start = end + 1;
  }
  return parts.length === 0 ? NONE : parts.join(",");
}

/** Parses the output of `formatFaultNumbers`. Returns null if the text is invalid. */
export function parseFaultNumbers(text: string): number[] | null {
  if (text === NONE) return [];
  const numbers: number[] = [];
  for (const part of text.split(",")) {
    const match = RANGE.exec(part.trim());
    if (match === null) return null;
    const first = Number(match[1]);
    const last = Number(match[2] ?? match[1]);
    if (first < 1 || last < first) return null;
    for (let number = first; number <= last; number += 1) numbers.push(number);
  }
  return numbers;
}
