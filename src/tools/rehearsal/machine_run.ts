/**
 * Replays a recording once through a state machine, using a `CommandGate` as a real node does. The
 * run records the result and duration of each step, and the state at selected positions.
 *
 * A _position_ is the number of steps applied so far. A _stop_ is a position at which the run
 * pauses to capture the state.
 *
 * @module
 */
import { REHEARSAL_RESULT_BYTES_MAX } from "../../base/limits.ts";
import { nextTurn } from "../../base/runtime/next_turn.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import { digestOfBytes } from "../../core/state_machine/command_digest.ts";
import { COMMAND_ID_BYTES } from "../../core/state_machine/exactly_once/command_gate.ts";
import type { StateHash } from "../../core/state_machine/state_machine.ts";
import type { Configuration, LogTimeMs, MachineVersion } from "../../base/types.ts";
import { BytePages } from "./byte_pages.ts";
import type { MachineCode, MachineSnapshot, Replica } from "./machine_code.ts";
import { firePendingTimers } from "./pending_timers.ts";
import type { CommandStep, RecordedSnapshot, RecordedStep } from "./recording.ts";
import { type ClockMode, FakeGlobals } from "./fake_globals.ts";
import { chunksOf, type Spool, type SpooledBytes } from "./spool.ts";
import { loggedStampOf, restampCommand } from "./upgraded_steps.ts";

/** The inputs and services shared by all runs of a rehearsal. */
export interface RunContext {
  readonly snapshot: RecordedSnapshot | null;
  readonly queries: readonly Uint8Array[];
  readonly spool: Spool;
  /** Used to yield to the event loop, and to read the date. */
  readonly runtimeClock: Pick<Clock, "defer" | "wallMs">;
  /** Measures the duration of each step. */
  readonly clock: Pick<Clock, "nowMs">;
  /** Returns the CPU time of the process. */
  readonly cpuMs: () => number;
  /** Called with the number of steps just applied. If it throws, the rehearsal is aborted. */
  readonly onStepsApplied: (count: number) => void;
}

export interface RunPlan {
  readonly code: MachineCode;
  readonly steps: readonly RecordedStep[];
  /** In ascending order. The run ends at the last stop. */
  readonly stopPositions: readonly number[];
  readonly clockMode: ClockMode;
  /** The state to start from. Default: the start of the recording. */
  readonly from?: SavedState | undefined;
  /** The stops at which the run saves its full state for other runs to start from. */
  readonly savePositions?: readonly number[];
  /**
   * True to check whether the state machine would have rejected each command before it entered the
   * log.
   */
  readonly checksRefusal?: boolean;
  /** After the last stop, pending timers fire until this many have failed. Default: 0. */
  readonly timerErrorsMax?: number;
  /**
   * At each stop in `at`, the run continues with a new instance of `code`, restored from a
   * snapshot.
   */
  readonly restarts?: { readonly at: readonly number[]; readonly code: MachineCode };
}

/** A full snapshot at a position, including the tables of the `CommandGate`. */
export interface SavedState {
  readonly position: number;
  readonly bytes: SpooledBytes;
  readonly taken: Pick<Configuration, "format" | "machineVersion">;
}

/** The result bytes, or a message that explains why there is no result. */
export type StepResult = Uint8Array | string;

export interface ObservedState {
  readonly snapshot: MachineSnapshot;
  /** Null if the state machine has no `canonicalState` method. */
  readonly canonical: SpooledBytes | null;
  readonly hash: StateHash | null;
  readonly deadlineMs: LogTimeMs | null;
  readonly queryResults: readonly StepResult[];
}

/** An exception from the state machine. `look` is the phase that captures the state. */
export interface RunFailure {
  readonly phase: "start" | "step" | "look" | "restart" | "close";
  readonly error: unknown;
}

/** A run yields to the event loop after this many steps, or after `SLICE_MS` milliseconds. */
const SLICE_STEPS = 4096;
const SLICE_MS = 50;

/** Reading the CPU time costs more than a fast step, so a run reads it at most this often. */
const CPU_READING_MS = 1;
/** The largest slowdown that counts as load on the host. A step can also wait by itself. */
const LOAD_FACTOR_MAX = 10;

/**
 * The number of steps applied between starting a snapshot and reading its chunks. The snapshot must
 * not include their effects.
 */
const CONCURRENT_STEPS = 16;

const RESULT_OVERHEAD_BYTES = 100;

const NOT_KEPT = "(result not retained: there were too many results)";
const ENCODER = new TextEncoder();

export class MachineRun {
  readonly plan: RunPlan;
  readonly globals: FakeGlobals;
  /** The checksum of each step's result. */
  readonly resultChecksums: Uint32Array;
  readonly stepDurationsMs: Float32Array;
  /** Like `stepDurationsMs`, without the time in which other processes may have had the CPU. */
  readonly stepCostsMs: Float32Array;
  /** By position. No state is captured while the code does not support the active version. */
  readonly states = new Map<number, ObservedState>();
  readonly savedStates = new Map<number, SavedState>();
  /** The number of steps applied so far, including those before `plan.from`. */
  position: number;
  failure: RunFailure | null = null;
  /** The first command that `plan.checksRefusal` found. */
  firstRejection: { readonly position: number; readonly reason: string } | null = null;
  timerErrors: readonly string[] = [];
  /** The errors of the recorded timers and outcomes, by position. */
  readonly handlerErrors = new Map<number, string>();
  readonly #context: RunContext;
  readonly #results: StepResult[] = [];
  #resultBytes = 0;
  readonly #resultPages = new BytePages();
  /** The version after the simulated upgrade, or 0 before it. */
  #upgradedVersion: MachineVersion = 0;

  private constructor(context: RunContext, plan: RunPlan) {
    this.#context = context;
    this.plan = plan;
    this.position = plan.from?.position ?? 0;
    this.globals = new FakeGlobals(plan.clockMode);
    this.resultChecksums = new Uint32Array(plan.steps.length);
    this.stepDurationsMs = new Float32Array(plan.steps.length);
    this.stepCostsMs = new Float32Array(plan.steps.length);
  }

  /** Executes a run up to its last stop, or until the state machine throws. */
  static async execute(context: RunContext, plan: RunPlan): Promise<MachineRun> {
    const run = new MachineRun(context, plan);
    await run.#run();
    await run.#runAndRecordFailure("close", () => run.#releaseMachines());
    return run;
  }

  resultAt(position: number): StepResult {
    return this.#results[position - (this.plan.from?.position ?? 0)] ?? NOT_KEPT;
  }

  async #run(): Promise<void> {
    const { stopPositions, restarts } = this.plan;
    let replica = await this.#runAndRecordFailure("start", () => this.#startReplica());
    for (const stop of stopPositions) {
      if (replica === null) return;
      const before: Replica = replica;
      await this.#yieldAndReportProgress(0);
      while (this.position < stop && this.failure === null) {
        const from = this.position;
        await this.#runAndRecordFailure(
          "step",
          () => this.globals.withFakes(() => this.#applyBatch(before, stop)),
        );
        await this.#yieldAndReportProgress(this.position - from);
      }
      if (this.failure !== null) return;
      if (before.gate.activeVersion.isTooOld) continue;
      const after: Replica | null = restarts?.at.includes(stop)
        ? await this.#runAndRecordFailure(
          "restart",
          () => this.#restartFromSnapshot(before, restarts.code),
        )
        : before;
      replica = after && await this.#runAndRecordFailure("look", () => this.#captureState(after));
    }
    const { timerErrorsMax: errorsMax = 0 } = this.plan;
    if (replica === null || replica.gate.activeVersion.isTooOld || errorsMax === 0) return;
    const { lastIncludedIndex: index = 0, lastIncludedTerm: term = 0, logTimeMs = 0 } =
      this.#context.snapshot?.meta ?? {};
    this.timerErrors = firePendingTimers(
      replica,
      this.plan.steps.at(-1) ?? { index, term, logTimeMs },
      { errorsMax },
    );
  }

  async #yieldAndReportProgress(appliedCount: number): Promise<void> {
    await nextTurn(this.#context.runtimeClock);
    this.#context.onStepsApplied(appliedCount);
  }

  async #releaseMachines(): Promise<void> {
    await this.plan.code.closeReplica();
    await this.plan.restarts?.code.closeReplica();
  }

  async #runAndRecordFailure<Result>(
    phase: RunFailure["phase"],
    work: () => Result | Promise<Result>,
  ): Promise<Result | null> {
    try {
      return await work();
    } catch (error) {
      this.#context.spool.throwIfFailed();
      this.failure ??= { phase, error };
      return null;
    }
  }

  async #startReplica(): Promise<Replica> {
    const { snapshot } = this.#context;
    const { code, from = snapshot && { ...snapshot, taken: snapshot.meta.configuration } } =
      this.plan;
    return await (from === null
      ? code.openInitialReplica(this.globals)
      : this.#restore(code, from));
  }

  async #restore(
    code: MachineCode,
    { bytes, taken }: Omit<SavedState, "position">,
  ): Promise<Replica> {
    const replica = await code.openReplica(this.globals);
    await replica.gate.restoreSnapshot(chunksOf(bytes), taken);
    return replica;
  }

  /** Applies one batch of steps, without going past `stop`. */
  #applyBatch(replica: Replica, stop: number): void {
    const { clock, cpuMs } = this.#context;
    const end = Math.min(stop, this.position + SLICE_STEPS);
    const { agenda } = replica.gate.store;
    let beforeMs = clock.nowMs();
    let reading = { atMs: beforeMs, cpuMs: cpuMs() };
    for (const endMs = beforeMs + SLICE_MS; this.position < end && beforeMs < endMs;) {
      const step = this.plan.steps[this.position]!;
      if (this.plan.checksRefusal && this.firstRejection === null && step.type === "command") {
        this.#checkRefusal(replica, step);
        beforeMs = clock.nowMs();
      }
      if (agenda !== null && step.type === "command" && step.label === undefined) {
        step.label = agenda.describe(step.payload.subarray(COMMAND_ID_BYTES));
        beforeMs = clock.nowMs();
      }
      if (beforeMs - reading.atMs >= CPU_READING_MS) reading = { atMs: beforeMs, cpuMs: cpuMs() };
      const result = this.#apply(replica, step);
      this.#recordResult(result);
      const isInternal = step.type === "command" && step.label && typeof result !== "string";
      const error = isInternal ? agenda?.errorInResult(result) : null;
      if (error) this.handlerErrors.set(this.position, error);
      const afterMs = clock.nowMs();
      const ms = this.stepDurationsMs[this.position] = afterMs - beforeMs;
      const usedMs = ms < CPU_READING_MS ? ms : Math.min(ms, cpuMs() - reading.cpuMs);
      this.stepCostsMs[this.position] = Math.max(usedMs, ms / LOAD_FACTOR_MAX);
      beforeMs = afterMs;
      this.position += 1;
    }
  }

  #checkRefusal({ gate }: Replica, step: CommandStep): void {
    const { payload } = step;
    const [id, command] = [payload.subarray(0, COMMAND_ID_BYTES), payload.slice(COMMAND_ID_BYTES)];
    const needed = gate.requiredVersion(id, command);
    const reason = needed > gate.activeVersion.version
      ? `it needs version ${needed}`
      : gate.store.stamping !== null && loggedStampOf(step) !== null
      ? restampCommand(step, gate.store.stamping, { version: gate.activeVersion.version })
        .refusal ?? null
      : gate.refusalReason(id, command);
    if (reason !== null) this.firstRejection = { position: this.position, reason };
  }

  #recordResult(result: StepResult): void {
    const isText = typeof result === "string";
    const digest = digestOfBytes(isText ? ENCODER.encode(result) : result);
    this.resultChecksums[this.position] = isText ? ~digest : digest;
    this.#resultBytes += result.length + RESULT_OVERHEAD_BYTES;
    if (this.#resultBytes > REHEARSAL_RESULT_BYTES_MAX) return;
    this.#results.push(isText ? result : this.#resultPages.storeCopy(result));
  }

  #apply({ gate }: Replica, step: RecordedStep): StepResult {
    const { index, term, logTimeMs } = step;
    const context = { index, term, logTimeMs };
    if (step.type === "command") {
      const { payload } = step;
      // After a simulated upgrade, skip the commands that the new version rejects. In a real
      // cluster they would never reach `apply`.
      const refusal = this.#upgradedVersion === 0 || gate.store.stamping !== null
        ? step.refusal ?? null
        : gate.refusalReason(
          payload.subarray(0, COMMAND_ID_BYTES),
          payload.slice(COMMAND_ID_BYTES),
        );
      if (refusal !== null) return `refused: ${refusal}`;
      const outcome = gate.applyEntry(payload, context);
      return "result" in outcome ? outcome.result : `not applied: ${outcome.type}`;
    }
    if (step.type === "tick") gate.tick(context);
    else {
      if (step.type === "raise") this.#upgradedVersion = step.version;
      // A simulated upgrade may have activated a newer format than the recorded one.
      gate.useFormat(Math.max(step.format ?? 0, this.#upgradedVersion === 0 ? 0 : gate.format));
      gate.store.stamping?.useUpgradeStamp(step.stamp ?? null);
      gate.activeVersion.upgradeTo(Math.max(step.version, this.#upgradedVersion), context);
    }
    return "";
  }

  /**
   * Simulates a node restart: takes a snapshot and restores it into a new instance. As on a real
   * node, more steps are applied while the snapshot is being written.
   */
  async #restartFromSnapshot(replica: Replica, code: MachineCode): Promise<Replica> {
    const { gate } = replica;
    const taken = formatAndVersion(replica);
    const upgraded = this.#upgradedVersion;
    this.plan.code.reclaimMemory();
    const bytes = new FakeGlobals("now").withFakes(() => {
      const begun = gate.takeSnapshot();
      try {
        const meanwhile = this.plan.steps.slice(this.position, this.position + CONCURRENT_STEPS);
        for (const step of meanwhile) this.#apply(replica, step);
      } catch {
        // The run will apply the same step later and report the exception then.
      }
      return this.#context.spool.store(begun);
    });
    this.#upgradedVersion = upgraded;
    await this.#releaseMachines();
    const earlier = [...this.states.values()].at(-1);
    if (earlier === undefined) return await this.#restore(code, { bytes, taken });
    // Restore the snapshot over an older state, as a lagging follower does. This checks that
    // nothing of the older state remains.
    const lagging = await code.restoreReplica(earlier.snapshot);
    await lagging.gate.restoreSnapshot(chunksOf(bytes), taken);
    return lagging;
  }

  #captureState(replica: Replica): Replica {
    const { gate } = replica;
    const { snapshot, queries, spool } = this.#context;
    const { code } = this.plan;
    const logTimeMs = this.plan.steps[this.position - 1]?.logTimeMs ?? snapshot?.meta.logTimeMs ??
      0;
    const ask = (query: Uint8Array): StepResult => {
      try {
        const run = () => gate.query(query.slice(), { logTimeMs }).slice();
        return gate.store.stamping?.lastTimeMs ? gate.store.stamping.repeatably(run) : run();
      } catch (error) {
        return (error as Error).message;
      }
    };
    const seen = new FakeGlobals("still").withFakes(() => {
      const hash = gate.stateHash().machine;
      return { hash: hash && { ...hash }, deadlineMs: gate.nextDeadlineMs() };
    });
    const taken = code.snapshotOf(replica);
    const canonical = code.canonicalStateOf(replica);
    const queryResults = new FakeGlobals("still").withFakes(() => queries.map(ask));
    this.states.set(this.position, { ...seen, snapshot: taken, canonical, queryResults });
    const { position } = this;
    if (this.plan.savePositions?.includes(position)) {
      code.reclaimMemory();
      const bytes = spool.store(gate.takeSnapshot());
      this.savedStates.set(position, { position, bytes, taken: formatAndVersion(replica) });
    }
    return replica;
  }
}

function formatAndVersion({ gate }: Replica): SavedState["taken"] {
  return { format: gate.format, machineVersion: gate.activeVersion.version };
}
