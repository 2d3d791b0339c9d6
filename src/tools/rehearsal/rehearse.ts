/**
 * Tests a new release of a state machine against real data from a cluster, before the release is
 * deployed.
 *
 * @module
 */
import {
  checkBytes,
  checkList,
  checkNumber,
  checkOptions,
  checkText,
  invalidArgument,
} from "../../base/checks.ts";
import { SQL_REHEARSAL_FIX } from "./rehearsal_advice.ts";
import { AbortedError, InvalidRequestError } from "../../base/errors.ts";
import {
  HEARTBEAT_MS_DEFAULT,
  REHEARSAL_ENTRIES_MAX,
  REHEARSAL_LOG_BYTES_MAX,
} from "../../base/limits.ts";
import { detectRuntime } from "../../adapters/detect.ts";
import type { Clock, Runtime } from "../../base/runtime/runtime.ts";
import { processCpuMs } from "../../adapters/process/process_usage.ts";
import { systemTemporaryFiles } from "../../adapters/files/system_temporary_files.ts";
import type { MachineVersion } from "../../base/types.ts";
import { TemporaryMachines } from "../temporary_machines.ts";
import { recordCluster, type RehearsedCluster } from "./cluster_recording.ts";
import { MachineCode, type MachineMaker } from "./machine_code.ts";
import type { Recording } from "./recording.ts";
import { Rehearsal, type RehearsalInput } from "./rehearsal.ts";
import type { RehearsalReport } from "./rehearsal_report.ts";
import { Spool } from "./spool.ts";
import { recordBackup, recordDirectory } from "./stored_recording.ts";

/**
 * Options for {@linkcode rehearse}. Specify exactly one data source: `dataPath`, `backupPath` or
 * `cluster`.
 */
export interface RehearsalOptions {
  /** Creates a state machine of the new release, in its initial state. Called many times. */
  readonly createMachine: MachineMaker;
  /**
   * Creates a state machine of the release that the cluster runs now. If omitted, the new code is
   * compared only with itself.
   */
  readonly createOldMachine?: MachineMaker | undefined;
  /** The data directory of a node. The node may be running. */
  readonly dataPath?: string;
  /**
   * The path of a backup. A backup contains no commands, so only snapshots and `upgrade` are
   * tested.
   */
  readonly backupPath?: string;
  /** A running cluster from which to download a snapshot and log entries. */
  readonly cluster?: RehearsedCluster;
  /**
   * Queries whose results are used to compare states. You must supply them, because the log
   * contains no queries.
   */
  readonly queries?: readonly Uint8Array[];
  /**
   * The cluster's heartbeat interval, in milliseconds. Applying an entry must take less time than
   * this. Default: 100.
   */
  readonly heartbeatMs?: number;
  /** Called with the number of entries applied so far in all runs, and the estimated total. */
  readonly onProgress?: (done: number, total: number) => void;
  /** Aborts the rehearsal, which then rejects with an `AbortedError`. */
  readonly signal?: AbortSignal | undefined;
  /**
   * The clock that measures how long each entry takes. With a clock that never advances, no entry
   * is reported as slow. Default: the clock of the runtime, and the CPU time of the process.
   */
  readonly clock?: Pick<Clock, "nowMs">;
  /** The runtime for file and network access. Default: the runtime of this process. */
  readonly runtime?: Runtime;
  /**
   * Set to true if nothing else runs in this process. `Date` and `Math.random` then stay replaced
   * while a state machine factory is awaited, so they also apply to a module that the factory
   * imports.
   *
   * @ignore
   */
  readonly isAlone?: boolean;
}

const SOURCES = ["dataPath", "backupPath", "cluster"] as const;
const NAMES = [
  ...["createMachine", "createOldMachine", ...SOURCES, "queries", "heartbeatMs", "onProgress"],
  ...["signal", "clock", "runtime"],
];

/**
 * Replays a cluster's commands through the old and the new release of a state machine. Reports
 * differences in results, exceptions, state, snapshots and speed.
 *
 * The rehearsal does not modify its data source. It opens one state machine at a time, and keeps
 * large snapshots in temporary files in `TMPDIR`. While a state machine runs, `Date` and `Math.random` are replaced in order to
 * detect nondeterminism.
 *
 * @returns The report. Faults are returned in the report, not thrown.
 * @throws {RaftError} If the data source cannot be read, or if the old code cannot be the code that
 *   the cluster runs.
 * @example
 * ```ts
 * import type { StateMachine } from "raft";
 * import { rehearse } from "raft/testing";
 *
 * export async function check(next: () => StateMachine, released: () => StateMachine) {
 *   const { faults } = await rehearse({
 *     createMachine: next,
 *     createOldMachine: released,
 *     dataPath: "copy-of-production",
 *   });
 *   if (faults.length > 0) throw new Error(JSON.stringify(faults, null, 2));
 * }
 * ```
 */
export async function rehearse(options: RehearsalOptions): Promise<RehearsalReport> {
  checkRehearsalOptions(options);
  const machines = new TemporaryMachines(systemTemporaryFiles, detectRuntime);
  const spool = new Spool(systemTemporaryFiles);
  return await spool.withCleanup(() =>
    machines.closeAfter(() => runRehearsal(options, { machines, spool }))
  );
}

async function runRehearsal(
  options: RehearsalOptions,
  { machines, spool }: { readonly machines: TemporaryMachines; readonly spool: Spool },
): Promise<RehearsalReport> {
  const { createMachine, createOldMachine, queries = [], onProgress, signal } = options;
  const shared = { isAlone: options.isAlone ?? false, machines, spool };
  const runtime = options.runtime ?? await detectRuntime();
  const code = await MachineCode.of("createMachine", { createMachine, ...shared });
  const oldCode = createOldMachine === undefined
    ? null
    : await MachineCode.of("createOldMachine", { createMachine: createOldMachine, ...shared });
  const oldest = Math.max(code.versions.oldest, oldCode?.versions.oldest ?? 0);
  const recording = await loadRecording(runtime, options, { version: oldest, spool });
  if (recording.hasSqlPages && !code.isSqlStore) {
    const fix = [SQL_REHEARSAL_FIX];
    throw new InvalidRequestError("Cannot rehearse a state machine on a SQL cluster", { fix });
  }
  const input = {
    recording,
    code,
    oldCode,
    heartbeatMs: options.heartbeatMs ?? HEARTBEAT_MS_DEFAULT,
  };
  const { length } = recording.steps;
  let done = 0;
  const rehearsal: Rehearsal = new Rehearsal({
    snapshot: recording.snapshot,
    queries,
    spool,
    runtimeClock: runtime.clock,
    clock: options.clock ?? runtime.clock,
    cpuMs: () => options.clock?.nowMs() ?? processCpuMs(),
    onStepsApplied: (count) => {
      if (signal?.aborted === true) throw new AbortedError(signal, "no");
      if (count === 0) return;
      done += count;
      onProgress?.(done, Math.max(done, Math.ceil(rehearsal.estimatedRunCount * length)));
    },
  }, input);
  await rehearsal.run();
  spool.throwIfFailed();
  return buildReport(rehearsal, input);
}

function checkRehearsalOptions(options: RehearsalOptions): void {
  checkOptions(options, {
    callName: "rehearse",
    names: new Set([...NAMES, "isAlone"]),
    report: (name) => {
      throw new InvalidRequestError(
        `Unknown option "${name}" for rehearse: expected one of ` +
          `${NAMES.join(", ")}`,
      );
    },
  });
  for (const name of ["createMachine", "createOldMachine", "onProgress"] as const) {
    const isLeftOut = options[name] === undefined && name !== "createMachine";
    if (!isLeftOut && typeof options[name] !== "function") {
      throw invalidArgument(name, options[name], "a function");
    }
  }
  const given = SOURCES.filter((name) => options[name] !== undefined);
  if (given.length !== 1) {
    const found = given.join(" and ") || "no data source";
    throw new InvalidRequestError(
      `Cannot rehearse with ${found}: expected exactly one of ${SOURCES.join(", ")}`,
    );
  }
  const { queries = [], heartbeatMs = HEARTBEAT_MS_DEFAULT, cluster } = options;
  if (cluster === undefined) checkText(given[0]!, options[given[0]!]);
  else checkList("cluster.endpoints", cluster?.endpoints);
  if (!Array.isArray(queries)) throw invalidArgument("queries", queries, "an array");
  for (const query of queries) checkBytes("a query", query);
  checkNumber("heartbeatMs", heartbeatMs, { min: 1 });
}

function loadRecording(
  runtime: Runtime,
  { dataPath: path, backupPath, cluster }: RehearsalOptions,
  { version, spool }: { readonly version: MachineVersion; readonly spool: Spool },
): Promise<Recording> {
  if (path !== undefined) return recordDirectory(runtime, { path, version, spool });
  if (backupPath !== undefined) return recordBackup(runtime, { path: backupPath, spool });
  return recordCluster(runtime, cluster!, { version, spool });
}

function buildReport(
  rehearsal: Rehearsal,
  { recording, oldCode }: RehearsalInput,
): RehearsalReport {
  const { findings: { faults, warnings, performedChecks }, version, upgradeResult: next, applyMs } =
    rehearsal;
  const { origin, steps, snapshot, lastIndex, epochWallMs } = recording;
  const commands = steps.filter(({ type }) => type === "command");
  const logTime = commands.length === 0
    ? null
    : { firstMs: commands[0]!.logTimeMs, lastMs: commands.at(-1)!.logTimeMs };
  const dateOf = (logTimeMs: number): string => new Date(epochWallMs! + logTimeMs).toISOString();
  const notes: string[] = [];
  if (commands.length === 0) {
    const why = recording.isBackup ? "a backup contains none" : "the node has retained none";
    notes.push(`No commands were replayed because ${why}, so apply was not tested`);
  }
  if (oldCode === null) {
    notes.push("The old code was not given, so the new code was not compared with it");
  }
  if (recording.isTruncated) {
    notes.push(
      `Entries after index ${lastIndex} were not checked, because a rehearsal reads at most ` +
        `${REHEARSAL_ENTRIES_MAX} entries or ${REHEARSAL_LOG_BYTES_MAX / 2 ** 20} MiB of the log`,
    );
  }
  return {
    ok: faults.length === 0,
    faults,
    warnings,
    checks: [...performedChecks],
    notes,
    origin,
    snapshotIndex: snapshot?.meta.lastIncludedIndex ?? 0,
    lastIndex,
    commands: commands.length,
    ticks: steps.filter(({ type }) => type === "tick").length,
    logTime,
    sentBy: logTime === null || epochWallMs === null
      ? null
      : { first: dateOf(logTime.firstMs), last: dateOf(logTime.lastMs) },
    version,
    next,
    applyMs,
  };
}
