/**
 * Decides which runs a rehearsal executes, and which runs are compared. The old code is the release
 * that the cluster runs now, and the new code is the release under test.
 *
 * 1. The new code replays each entry with the version that was active at that entry. It must behave
 *    exactly like the old code.
 * 2. If the new code supports a later version, it is upgraded to that version and replays the
 *    entries again. Its results may then differ.
 *
 * In both phases, the new code must not throw. It must also behave the same with a different clock
 * and different random numbers, and after restoring its own snapshots.
 *
 * A check is skipped if an earlier failure would make it fail too.
 *
 * @module
 */
import { InvalidRequestError } from "../../base/errors.ts";
import { REHEARSAL_SNAPSHOT_BYTES_MAX, REHEARSAL_STOPS_MAX } from "../../base/limits.ts";
import { describeVersions } from "../../core/state_machine/versioned_state_machine.ts";
import type { MachineVersion } from "../../base/types.ts";
import { evenPositions, Findings, type FindingTemplate } from "./findings.ts";
import type { MachineCode } from "./machine_code.ts";
import { MachineRun, type RunContext, type RunPlan } from "./machine_run.ts";
import type { Recording } from "./recording.ts";
import type { RehearsalCheck, RehearsalReport, RehearsedVersion } from "./rehearsal_report.ts";
import { formatResult } from "./format_bytes.ts";
import { checkSpeed } from "./speed_check.ts";
import { stepsWithUpgrade } from "./upgraded_steps.ts";
import { isBlockedInput } from "../../base/message_text.ts";

export interface RehearsalInput {
  readonly recording: Recording;
  readonly code: MachineCode;
  /** Null if the old code was not supplied. */
  readonly oldCode: MachineCode | null;
  readonly heartbeatMs: number;
}

const THROWS: FindingTemplate = {
  check: "throws",
  codeLabel: "The new code",
  fix: "return an error result for an invalid command, or reject it in refusal(); an exception " +
    "would leave every node stuck at this entry",
};
const OLD_SNAPSHOT: FindingTemplate = {
  check: "old_snapshot",
  codeLabel: "Given a snapshot from the old code, the new code",
  fix: "restoreSnapshot must be able to read every snapshot written at the version passed to it",
};
const ROLLBACK: FindingTemplate = {
  check: "way_back",
  codeLabel: "Given a snapshot from the new code, the old code",
  fix: "takeSnapshot must write the format of the version passed to it; a new format needs a new " +
    "version",
};
const ROUND_TRIP: FindingTemplate = {
  check: "round_trip",
  codeLabel: "After restoring its own snapshot, the new code",
  fix: "a snapshot must contain all state that later results depend on, including key order. It " +
    "must not include commands applied while it is being written. restoreSnapshot must replace " +
    "the whole state. If equal states can produce different bytes, implement " +
    "canonicalState or stateHash to compare them",
};
const TYPED_SNAPSHOT_FIX =
  "keep all data in the state, because a snapshot omits other variables, " +
  "and change the shape of the state only in the migration of a new version";

/** A typed state machine has none of the methods that the other advice names. */
function typedFixes(later: MachineVersion): Partial<Record<RehearsalCheck, string>> {
  return {
    throws: "keep every deployed command and its schema, and let each migration accept this state",
    "same_rules": "replicas would diverge: restore the deployed handlers and initial state, and " +
      `make the change below .version(${later})`,
    deterministic: "replicas would diverge: use only the state, the input and the context",
    "old_snapshot": TYPED_SNAPSHOT_FIX,
    "way_back": TYPED_SNAPSHOT_FIX,
    "round_trip": TYPED_SNAPSHOT_FIX,
  };
}

const OLD_THROWS_FIX =
  "this change is safe only if no node has applied this entry; the alarm of a stuck node shows " +
  "whether another node has applied it";

const TIMER_FAULTS_MAX = 5;

export class Rehearsal {
  readonly findings: Findings;
  readonly #context: RunContext;
  readonly #input: RehearsalInput;
  /** The errors of pending timers that the old code has too, or that are already reported. */
  readonly #knownTimerErrors = new Set<string>();
  /** The state machine version that is active at the last entry. */
  readonly version: MachineVersion;
  upgradeResult: RehearsedVersion | null = null;
  applyMs: RehearsalReport["applyMs"] = { old: null, new: null };

  constructor(context: RunContext, input: RehearsalInput) {
    const { steps } = input.recording;
    this.#context = context;
    this.#input = input;
    this.findings = new Findings(context);
    this.version = this.findings.locationAfter(steps, steps.length).version;
  }

  /** The estimated number of runs, for progress reporting. */
  get estimatedRunCount(): number {
    const { code, oldCode } = this.#input;
    return 3 + (oldCode === null ? 0 : 1) + (code.versions.newest > this.version ? 4.5 : 0);
  }

  /** Throws an `InvalidRequestError` if the old code cannot be the code that the cluster runs. */
  async run(): Promise<void> {
    const { findings } = this;
    const { code, oldCode, recording: { steps, snapshot }, heartbeatMs } = this.#input;
    const old = oldCode && await this.#runOldCode(oldCode);
    const hasNext = code.versions.newest > this.version;
    const stopPositions = this.#chooseStopPositions(0, steps.length);
    const savePositions = hasNext ? [stopPositions[stopPositions.length >> 1]!, steps.length] : [];
    const run = await this.#runPlan({
      code,
      steps,
      savePositions,
      checksRefusal: true,
      timerErrorsMax: this.#timerErrorsMax,
    });
    if (snapshot !== null && old === null) findings.performedChecks.add("old_snapshot");
    if (!this.#checkThrows(run)) return;
    if (run.firstRejection !== null) {
      const message = "The new code would reject a command that the cluster accepted";
      const { position, reason } = run.firstRejection;
      const where = findings.locationAt(steps, position);
      findings.warn({ check: "throws", message, ...where, found: formatResult(reason) });
    }
    const isSame = old !== null && await this.#checkSameBehavior(old, run);
    const { spool } = this.#context;
    const { runs, passed } = await spool.withCleanup(() => this.#checkRepeatable(run));
    if (isSame && passed) await this.#checkSnapshotCompatibility(old, run);
    const baselineMs = old &&
      ((at: number): number => at < old.position ? old.stepCostsMs[at]! : NaN);
    checkSpeed(findings, { runs, baselineMs, heartbeatMs });
    const sum = ({ stepDurationsMs }: MachineRun): number =>
      stepDurationsMs.reduce((all, ms) => all + ms, 0);
    this.applyMs = { old: old && sum(old), new: sum(run) };
    if (passed && hasNext) await this.#checkNextVersion(run);
  }

  get #timerErrorsMax(): number {
    return this.#knownTimerErrors.size + TIMER_FAULTS_MAX;
  }

  /** Returns the template with the advice for this kind of state machine. */
  #advised(template: FindingTemplate): FindingTemplate {
    if (!this.#input.code.isTyped) return template;
    return { ...template, fix: typedFixes(this.version + 1)[template.check] ?? template.fix };
  }

  #runPlan(plan: Pick<RunPlan, "code" | "steps"> & Partial<RunPlan>): Promise<MachineRun> {
    const stopPositions = this.#chooseStopPositions(plan.from?.position ?? 0, plan.steps.length);
    return MachineRun.execute(this.#context, { stopPositions, clockMode: "now", ...plan });
  }

  #chooseStopPositions(from: number, to: number): number[] {
    const { stateBytes, steps } = this.#input.recording;
    const fitting = Math.floor(REHEARSAL_SNAPSHOT_BYTES_MAX / stateBytes);
    const parts = Math.min(REHEARSAL_STOPS_MAX, fitting) * (to - from) / (steps.length || 1);
    return evenPositions(
      { from, to },
      Math.max(2, Math.min(REHEARSAL_STOPS_MAX, Math.round(parts))),
    );
  }

  async #runOldCode(code: MachineCode): Promise<MachineRun> {
    const { recording } = this.#input;
    const cannot = `The code given as the old code does not match ${recording.origin}`;
    const fix = ["pass the release that the nodes currently run as the old code"];
    const { oldest, newest } = code.versions;
    if (this.version > newest || (this.version < oldest && recording.snapshot !== null)) {
      const own = describeVersions(code.versions);
      throw new InvalidRequestError(
        `${cannot}: it supports ${own}, but the active version is ` +
          `${this.version}`,
        { fix },
      );
    }
    const run = await this.#runPlan({ code, steps: recording.steps, timerErrorsMax: Infinity });
    for (const error of run.timerErrors) this.#knownTimerErrors.add(error);
    if (run.failure === null || ["step", "close"].includes(run.failure.phase)) return run;
    const { message, found } = this.findings.exceptionFinding(run, { ...THROWS, codeLabel: "it" });
    throw new InvalidRequestError(`${cannot}: ${message}: ${found}`, {
      fix,
      cause: run.failure.error,
    });
  }

  /** Reports the run's exception as a fault. Returns false if no further check is possible. */
  #checkThrows(run: MachineRun): boolean {
    const { findings } = this;
    if (run.failure?.phase !== "start") findings.performedChecks.add("throws");
    const unknown = run.timerErrors.filter((error) => !this.#knownTimerErrors.has(error));
    for (const error of unknown.slice(0, TIMER_FAULTS_MAX)) {
      this.#knownTimerErrors.add(error);
      findings.fail({
        check: "throws",
        message: "A pending timer would fail with the new code",
        ...findings.locationAfter(run.plan.steps, run.position),
        found: formatResult(error),
        fix: "keep the timer's command defined; it must accept the stored input and work on the " +
          "state of this version; if it throws on purpose, also pass the old code",
      });
    }
    if (run.failure === null) return true;
    const isReading = run.failure.phase === "start" && this.#context.snapshot !== null;
    const fault = findings.exceptionFinding(run, this.#advised(isReading ? OLD_SNAPSHOT : THROWS));
    const { oldest, newest } = run.plan.code.versions;
    if (fault.version >= oldest && fault.version <= newest) {
      findings.fail(fault);
      return run.failure.phase !== "start";
    }
    const message = `The new code supports ${describeVersions({ oldest, newest })}, but not ` +
      `version ${fault.version}`;
    const fix = "keep supporting every version from the oldest that a member still needs to the " +
      "active one";
    findings.fail({
      check: fault.check,
      message,
      index: fault.index,
      version: fault.version,
      fix,
    });
    return false;
  }

  async #checkSameBehavior(old: MachineRun, run: MachineRun): Promise<boolean> {
    const { findings } = this;
    const { code, steps } = run.plan;
    const later = this.version + 1;
    const fix = code.versions.newest >= later
      ? `replicas would diverge: use the new behavior only if context.version is ${later} or more`
      : "replicas would diverge: if the change is intended, declare machineVersions { oldest: " +
        `${code.versions.oldest}, newest: ${later} }, and use the new behavior only if ` +
        `context.version is ${later} or more`;
    const template = {
      check: "same_rules",
      codeLabel: "The new code",
      fix,
      restoreFailureTemplate: this.#advised(ROLLBACK),
    } as const;
    const isEqual = await findings.compare([old, run], this.#advised(template));
    // The entries after the exception were not compared, so do not list the check as performed.
    if (isEqual && run.failure !== null) findings.performedChecks.delete("same_rules");
    if (old.failure !== null && run.position > old.position) {
      const oldTemplate = { ...template, codeLabel: "The old code", fix: OLD_THROWS_FIX };
      const { found: expected = "", ...thrown } = findings.exceptionFinding(old, oldTemplate);
      const message = `${thrown.message}, but the new code does not`;
      const found = formatResult(run.resultAt(old.position));
      findings.fail({ ...thrown, message, expected, found });
    }
    return !findings.hasFailed("same_rules") && run.position === steps.length;
  }

  /**
   * Checks that the code is deterministic and can continue from its own snapshots. The returned
   * runs include `run`.
   */
  async #checkRepeatable(run: MachineRun): Promise<{ runs: MachineRun[]; passed: boolean }> {
    const { findings } = this;
    const { code, steps, from } = run.plan;
    const { hasReadClock, hasReadRandom } = run.globals;
    const read = [hasReadClock ? ["the clock"] : [], hasReadRandom ? ["Math.random"] : []].flat();
    const reads = read.length === 0 ? "" : `, which reads ${read.join(" and ")},`;
    const template: FindingTemplate = {
      check: "deterministic",
      codeLabel: `On a second run, the new code${reads}`,
      fix: "replicas would diverge: use context.logTimeMs for the time, pass random values in " +
        "the command, and do not change state in a query or a snapshot",
    };
    const runs = [run];
    // Use fewer stops than the first run, to detect a query or a snapshot that changes the state.
    const stopPositions = run.plan.stopPositions.filter((stop, at) =>
      at % 2 === 0 || stop === steps.length
    );
    for (const clockMode of hasReadClock ? ["later", "earlier"] as const : ["later"] as const) {
      runs.push(await this.#runPlan({ code, steps, from, stopPositions, clockMode }));
      if (!await findings.compare([run, runs.at(-1)!], this.#advised(template))) {
        return { runs, passed: false };
      }
    }
    if (read.length > 0) {
      const message = `The new code reads ${read.join(" and ")}, but this did not affect the ` +
        "results of this rehearsal";
      findings.warn({
        check: "deterministic",
        message,
        ...findings.locationAfter(steps, run.position),
      });
    }
    // Runs with an upgrade overlap, so they use fewer restarts. A restart is expensive, because it
    // copies the deduplication cache.
    const isUpgraded = steps !== this.#input.recording.steps;
    const at = isUpgraded ? stopPositions.slice(1) : run.plan.stopPositions;
    runs.push(await this.#runPlan({ code, steps, from, restarts: { at, code } }));
    const passed = await findings.compare([run, runs.at(-1)!], this.#advised(ROUND_TRIP));
    return { runs, passed: passed && run.failure === null };
  }

  /** Checks that the old and the new code can each continue from the other's snapshots. */
  async #checkSnapshotCompatibility(old: MachineRun, run: MachineRun): Promise<void> {
    const { findings } = this;
    const { steps, stopPositions } = run.plan;
    findings.performedChecks.add("old_snapshot").add("way_back");
    // If both releases write identical snapshots, restoring the other's snapshot tests nothing new.
    const isEqual = [...run.states].every(([position, { snapshot }]) =>
      snapshot.bytes === (old.states.get(position)?.snapshot.bytes ?? snapshot.bytes)
    );
    if (isEqual) return;
    const ways = [[old, run, OLD_SNAPSHOT], [run, old, ROLLBACK]] as const;
    for (const [from, to, template] of ways) {
      if (findings.hasFailed(template.check)) continue;
      for (const stop of new Set([stopPositions[stopPositions.length >> 1]!, steps.length])) {
        const restarts = { at: [stop], code: to.plan.code };
        const remaining = stopPositions.filter((one) => one >= stop);
        const plan = { code: from.plan.code, steps, stopPositions: remaining, restarts };
        const compare = async () =>
          await findings.compare([to, await this.#runPlan(plan)], this.#advised(template));
        if (!await this.#context.spool.withCleanup(compare)) break;
      }
    }
  }

  /**
   * Tests the upgrade to the newest version at three positions:
   *
   * - Before the first entry, so that the new version applies every command.
   * - Halfway, so that the new version applies commands to an upgraded state.
   * - After the last entry, which is where the real cluster will upgrade.
   */
  async #checkNextVersion(present: MachineRun): Promise<void> {
    const { findings } = this;
    const { code, heartbeatMs } = this.#input;
    const count = findings.faults.length;
    for (const from of [undefined, ...present.savedStates.values()]) {
      const position = from?.position ?? 0;
      if (from?.position === 0) continue;
      const steps = await stepsWithUpgrade(this.#input, position, this.#context);
      const { runs } = await this.#context.spool.withCleanup(async () => {
        const timerErrorsMax = position === present.position ? this.#timerErrorsMax : 0;
        const run = await this.#runPlan({ code, steps, from, timerErrorsMax });
        this.upgradeResult ??= this.#summarizeUpgradeChanges(present, run);
        this.#checkThrows(run);
        this.#checkHandlers(present, run);
        return await this.#checkRepeatable(run);
      });
      const baselineMs = (at: number): number =>
        at === position ? NaN : present.stepCostsMs[at - 1]!;
      checkSpeed(findings, { runs, baselineMs, heartbeatMs });
      if (findings.faults.length > count) return;
    }
  }

  /** Reports the first recorded timer or outcome that fails only after the upgrade. */
  #checkHandlers(present: MachineRun, upgraded: MachineRun): void {
    // The upgrade is an extra step. A timer may also fire at another step than in the recording.
    const known = new Set(present.handlerErrors.values());
    for (const [position, error] of upgraded.handlerErrors) {
      if (present.handlerErrors.has(position - 1) || known.has(error)) continue;
      // The timers of an earlier time may have inputs that the next version no longer needs.
      if (isBlockedInput(error)) continue;
      return this.findings.fail({
        check: "throws",
        message: "The handler of a timer or an outcome would fail with the new code",
        ...this.findings.locationAt(upgraded.plan.steps, position),
        found: formatResult(error),
        fix: "define the handler again, so that it works on the state of this version",
      });
    }
  }

  /**
   * Counts the results that the upgrade changes, and describes the first change. The first step of
   * `upgraded` must be the upgrade.
   */
  #summarizeUpgradeChanges(present: MachineRun, upgraded: MachineRun): RehearsedVersion {
    const { steps, code: { versions: { newest: version } } } = upgraded.plan;
    const isChanged = (at: number): boolean =>
      upgraded.resultChecksums[at + 1] !== present.resultChecksums[at];
    const changed = Array.from({ length: upgraded.position - 1 }, (_, at) => at).filter(isChanged);
    const [first] = changed;
    if (first === undefined) return { version, changedAnswers: 0, firstChange: null };
    const [expected, found] = [present.resultAt(first), upgraded.resultAt(first + 1)];
    const firstChange = {
      check: "same_rules",
      message: `Version ${version} returns a different result`,
      ...this.findings.locationAt(steps, first + 1),
      expected: formatResult(expected, found),
      found: formatResult(found, expected),
    } as const;
    return { version, changedAnswers: changed.length, firstChange };
  }
}
