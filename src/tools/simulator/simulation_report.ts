/**
 * The options of a run of the simulator, and the report of what it did.
 *
 * @module
 */
import type { Tracer } from "../../core/consensus/tracing.ts";
import { counted } from "../../base/counted.ts";
import type { MicrotaskDrain } from "../../base/runtime/runtime.ts";
import type { SimulationSubject, SubjectScene } from "./clients/workload.ts";
import type { TimelineEntry } from "./cluster/timeline.ts";
import type { FaultKind } from "./faults/fault_table.ts";
import type { FaultEvent } from "./faults/simulated_faults.ts";
import type { SimulationPlan } from "./simulation_plan.ts";

/** What a run is made of. What is left out is drawn from the seed. */
export interface SimulationOptions {
  /** Everything that happens follows from it. */
  readonly seed: number | string;
  /** Virtual milliseconds with clients and faults. */
  readonly durationMs: number;
  /** How many nodes form the cluster. */
  readonly nodeCount?: number;
  /**
   * Whether the last node is a witness, beside two or four servers. In the end one of the nodes is
   * destroyed with its disk, and writes must go on.
   */
  readonly witness?: boolean;
  /** How many clients write and read. */
  readonly clientCount?: number;
  /** The kinds of faults that may happen. */
  readonly kinds?: readonly FaultKind[];
  /** The numbers of the faults that happen; all that the seed has unless given. */
  readonly faults?: readonly number[];
}

/** What a run is done with. */
export interface SimulationHooks {
  /**
   * Makes what the run is about; the key-value store and its clients unless given.
   *
   * @ignore
   */
  readonly subject?: ((found: (error: unknown) => void) => SimulationSubject) | undefined;
  /** Runs all microtasks that wait, where the engine can: see the scheduler. */
  readonly drain?: MicrotaskDrain | undefined;
  /**
   * Takes the transitions of all nodes' cores, in the order in which they happen.
   *
   * @ignore
   */
  readonly tracer?: Tracer | undefined;
  /**
   * Has the nodes keep black boxes of so many bytes, and takes the scene when the run has passed.
   *
   * @ignore
   */
  readonly blackBoxes?: { readonly bytes: number; readonly take: (scene: SubjectScene) => void };
  /** Awaited now and then, so that the real world gets its turn; true ends the run. */
  readonly breathe?: () => Promise<boolean>;
}

/** What a run did. */
export interface SimulationReport {
  /** What the run followed from. */
  readonly seed: string;
  /**
   * What the seed decided before the run.
   *
   * @ignore
   */
  readonly plan: SimulationPlan;
  /** The same for two runs in which the same happened. */
  readonly traceHash: string;
  /** How much virtual time passed, in milliseconds. */
  readonly virtualMs: number;
  /** How many events there were. */
  readonly eventCount: number;
  /** How many operations clients began. */
  readonly operationCount: number;
  /** How many of them were answered. */
  readonly answeredCount: number;
  /** The last entry of the log in the end. */
  readonly lastIndex: number;
  /** The term in the end: how many elections there were, and more that came to nothing. */
  readonly lastTerm: number;
  /** How many times a leader's snapshot replaced the log of a node. */
  readonly installations: number;
  /** The faults that happened. */
  readonly faults: readonly FaultEvent[];
  /** What happened, a line each. */
  readonly timeline: readonly TimelineEntry[];
  /** How many election timeouts after the faults' end the first write was done. */
  readonly electionTimeoutsToServe: number;
  /** Nodes that stayed down as bits of their data had rotted. */
  readonly refusingNodes: number;
  /** Keys whose history was too long to decide. */
  readonly undecidedKeys: number;
}

/** What is known of a failure. */
export interface SimulationFailureFields {
  /** What the run was made of. */
  readonly options: SimulationOptions;
  /**
   * What the seed decided before the run.
   *
   * @ignore
   */
  readonly plan: SimulationPlan;
  /** The faults until then. */
  readonly faults: readonly FaultEvent[];
  /** What happened, a line each. */
  readonly timeline: readonly TimelineEntry[];
  /** When it was found, in virtual milliseconds. */
  readonly atMs: number;
  /** The last operations on the key concerned, or of all where no key is, a line each. */
  readonly operations: readonly string[];
  /** What was broken: a {@linkcode PropertyViolation}, or an error. */
  readonly cause: unknown;
}

/** A run that broke a property. */
export class SimulationFailure extends Error {
  /** The class name, stable under minification. */
  override readonly name = "SimulationFailure";
  /** What is known of it. */
  readonly fields: SimulationFailureFields;

  /** Creates the failure of a seed around what was broken. */
  constructor(fields: SimulationFailureFields) {
    super(`Seed ${fields.options.seed} failed: ${describe(fields.cause)}`, { cause: fields.cause });
    this.fields = fields;
  }

  /** What was broken, in words. */
  get violation(): string {
    return describe(this.fields.cause);
  }
}

/** A run that was asked to end early: it says nothing. */
export class SimulationStopped extends Error {
  override readonly name = "SimulationStopped";

  /** Creates the error. */
  constructor() {
    super("The run was stopped");
  }
}

function describe(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause);
}

/** Earlier lines of a timeline are left out. */
const TIMELINE_LINES_MAX = 80;

/** The words behind the program's name that repeat a run exactly. */
export function replayArguments(options: SimulationOptions): string[] {
  const { seed, durationMs, nodeCount, clientCount, kinds, faults } = options;
  const words = ["--seed", String(seed), "--for", `${durationMs}ms`];
  if (options.witness === true) words.push("--witness");
  if (nodeCount !== undefined) words.push("--nodes", String(nodeCount));
  if (clientCount !== undefined) words.push("--clients", String(clientCount));
  if (kinds !== undefined) words.push("--kinds", kinds.join(","));
  if (faults !== undefined) words.push("--faults", formatFaultNumbers(faults));
  return words;
}

function historyText(changesMax: number | null): string {
  return changesMax === null ? "all changes" : counted(changesMax, "change");
}

function nodesText({ nodeCount, witness, witnessStoreBytes: bytes }: SimulationPlan): string {
  if (witness === undefined) return counted(nodeCount, "node");
  const room = bytes === undefined ? "" : ` with capacity for ${counted(bytes, "byte")}`;
  return `${counted(nodeCount - 1, "server")} and a witness${room}`;
}

/** What a seed decided, in a few lines. */
export function describePlan(plan: SimulationPlan): string[] {
  const { workload, faults, parties } = plan;
  return [
    `${nodesText(plan)}, heartbeat ${plan.heartbeatMs} ms, election timeout ` +
    `${plan.electionTimeoutMs} ms, segments of ${counted(plan.segmentBytes, "byte")}, ` +
    `messages of at most ${counted(plan.appendBytesMax, "byte")}, ` +
    `${counted(plan.tailCacheBytesMax, "byte")} in memory, ${plan.unreceivedBytesMax} bytes ` +
    "in flight on a first " +
    `connection${plan.leaseReads ? ", lease reads on" : ""}${
      plan.olderChance > 0 ? ", some older nodes" : ""
    }`,
    `${counted(workload.clientCount, "client")}: ${workload.features.join(", ")}`,
    ...(parties === null ? [] : [
      `${counted(parties.watcherCount, "watcher")}, ${parties.etcdWatcherCount} using the etcd ` +
      `API, ${parties.transactionCount} with transactions, ${parties.holderCount} with locks, ` +
      `${historyText(parties.historyMax)} retained, ` +
      `${
        parties.quotaBytes === null ? "no quota" : `quota ${counted(parties.quotaBytes, "byte")}`
      }`,
    ]),
    `faults (${plan.intensity}): ${[...new Set(faults.kinds)].join(", ") || "none"}`,
  ];
}

/** How often each kind of fault happened, the most frequent first. */
export function countKinds(faults: readonly FaultEvent[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { kind } of faults) counts[kind] = (counts[kind] ?? 0) + 1;
  return Object.fromEntries(Object.entries(counts).sort(([, one], [, other]) => other - one));
}

/** What happened in a run that failed, for people. */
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

/** The end of a timeline whose last line is what was broken, for people. */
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

/** Writes numbers of faults, which ascend, as people do: `3,8-12`, or `none`. */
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

/** Reads what {@linkcode formatFaultNumbers} writes; null where it is something else. */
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
