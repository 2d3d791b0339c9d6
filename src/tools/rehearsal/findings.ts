/**
 * Compares the runs of a rehearsal, and collects the faults and warnings. Each finding names the
 * log entry at which it appeared.
 *
 * @module
 */
import { describeValue } from "../../base/checks.ts";
import { topStackFrames } from "../../base/errors.ts";
import { plainRequest } from "../../stores/typed/annotations.ts";
import { COMMAND_ID_BYTES } from "../../core/state_machine/exactly_once/command_gate.ts";
import { MACHINE_VERSION_MIN, machineVersionOf } from "../../base/types.ts";
import { MachineRun, type RunContext } from "./machine_run.ts";
import type { RecordedStep } from "./recording.ts";
import type { RehearsalCheck, RehearsalFinding } from "./rehearsal_report.ts";
import { escapeControlChars, formatResult, formatResultPair } from "./format_bytes.ts";
import { type StateDifference, stateDifference } from "./state_difference.ts";

/** A reference run, and the run that is checked against it. */
export type RunPair = readonly [expected: MachineRun, found: MachineRun];

export interface FindingTemplate {
  readonly check: RehearsalCheck;
  /** The start of a finding's message, such as "The new code". */
  readonly codeLabel: string;
  readonly fix: string;
  /** Reported instead if the reference code cannot restore a snapshot from the checked run. */
  readonly restoreFailureTemplate?: FindingTemplate;
}

/** `lastMatchPosition` is the last position at which the states were known to match, or -1. */
interface StateDivergence extends StateDifference {
  readonly position: number;
  readonly lastMatchPosition: number;
}

/** Each round of the search for the diverging step splits the range into this many parts. */
const NARROWING_PARTS = 8;

const FAILED_TO = {
  start: "cannot start from the cluster's existing state",
  step: "throws",
  look: "throws in takeSnapshot, canonicalState, stateHash or nextDeadlineMs",
  restart: "cannot continue from the snapshot",
  close: "throws in closeState",
} as const;

export class Findings {
  readonly faults: RehearsalFinding[] = [];
  readonly warnings: RehearsalFinding[] = [];
  readonly performedChecks = new Set<RehearsalCheck>();
  readonly #runContext: RunContext;
  /** The runs whose exception is already reported. */
  readonly #reportedRuns = new WeakSet<MachineRun>();

  constructor(stage: RunContext) {
    this.#runContext = stage;
  }

  /** Adds a warning, unless the same check already has one. */
  warn(finding: RehearsalFinding): void {
    if (!this.warnings.some(({ check }) => check === finding.check)) this.warnings.push(finding);
  }

  hasFailed(check: RehearsalCheck): boolean {
    return this.faults.some((fault) => fault.check === check);
  }

  fail(finding: RehearsalFinding): void {
    this.performedChecks.add(finding.check);
    this.faults.push(finding);
  }

  /** Returns the log index and the state machine version after the first `position` steps. */
  locationAfter(
    steps: readonly RecordedStep[],
    position: number,
  ): Pick<RehearsalFinding, "index" | "version"> {
    const meta = this.#runContext.snapshot?.meta;
    let version = meta === undefined ? MACHINE_VERSION_MIN : machineVersionOf(meta.configuration);
    for (const step of steps.slice(0, position)) {
      if ("version" in step) version = Math.max(version, step.version);
    }
    return { index: steps[position - 1]?.index ?? meta?.lastIncludedIndex ?? 0, version };
  }

  locationAt(
    steps: readonly RecordedStep[],
    position: number,
  ): Omit<RehearsalFinding, "check" | "message"> {
    const step = steps[position]!;
    const command = step.type === "command"
      ? step.label ?? plainRequest(step.payload.subarray(COMMAND_ID_BYTES))
      : step.type === "tick"
      ? "a tick"
      : `the upgrade to version ${step.version}`;
    return { ...this.locationAfter(steps, position + 1), command: formatResult(command) };
  }

  /** The run must have failed. */
  exceptionFinding(run: MachineRun, { check, codeLabel, fix }: FindingTemplate): RehearsalFinding {
    const { phase, error } = run.failure!;
    this.#reportedRuns.add(run);
    const { steps } = run.plan;
    const where = phase === "step"
      ? this.locationAt(steps, run.position)
      : this.locationAfter(steps, run.position);
    const found = escapedErrorMessage(error);
    const message = `${codeLabel} ${FAILED_TO[phase]}`;
    return { check, message, ...where, found, stack: rootCauseFrames(error), fix };
  }

  /**
   * Records the first difference in results and the first difference in states. Returns true if no
   * fault was added.
   */
  async compare(runs: RunPair, template: FindingTemplate): Promise<boolean> {
    const [expected, found] = runs;
    const { check, codeLabel, fix } = template;
    const { steps } = found.plan;
    const count = this.faults.length;
    this.performedChecks.add(check);
    const end = Math.min(expected.position, found.position);
    let equal = 0;
    while (equal < end && expected.resultChecksums[equal] === found.resultChecksums[equal]) {
      equal += 1;
    }
    if (equal < end) {
      const results = formatResultPair(expected.resultAt(equal), found.resultAt(equal));
      const message = `${codeLabel} returns a different result`;
      this.fail({ check, message, ...this.locationAt(steps, equal), ...results, fix });
    } else if (found.failure !== null && !this.#reportedRuns.has(found)) {
      const isAsExpected = expected.failure !== null && found.position >= expected.position;
      if (!isAsExpected) this.fail(this.exceptionFinding(found, template));
    }
    // Also compare the states, because an earlier state difference is closer to the cause.
    const first = await this.#findDivergence(runs, equal);
    if (first !== null) {
      const diff = await this.#narrowDivergence(runs, first);
      const { valueName, harmlessReason, position, lastMatchPosition } = diff;
      const isOfStep = position > 0 && lastMatchPosition === position - 1 && !found.plan.restarts;
      const where = isOfStep
        ? this.locationAt(steps, position - 1)
        : this.locationAfter(steps, position);
      const finding = { check, ...where, expected: diff.expected, found: diff.found };
      const message = `${codeLabel} has a different ${valueName}`;
      const { restoreFailureTemplate } = template;
      if (diff.restoreError !== undefined && restoreFailureTemplate !== undefined) {
        const { check, codeLabel, fix } = restoreFailureTemplate;
        const message = `${codeLabel} throws: ${escapedErrorMessage(diff.restoreError)}`;
        this.fail({ ...finding, check, message, stack: rootCauseFrames(diff.restoreError), fix });
      } else if (harmlessReason === null) this.fail({ ...finding, message, fix });
      else this.warn({ ...finding, message: `${message}, but ${harmlessReason}` });
    }
    return this.faults.length === count;
  }

  /**
   * Returns the first difference up to `end` that is a fault, or else the first that may be
   * harmless.
   */
  async #findDivergence([expected, found]: RunPair, end: number): Promise<StateDivergence | null> {
    const { code } = expected.plan;
    const isSameCode = code === found.plan.code && code === (found.plan.restarts?.code ?? code);
    // Do not trust equal hashes if the code read the clock or `Math.random`. It may have stored
    // such a value in its state without including the value in the hash.
    const { hasReadClock, hasReadRandom } = found.globals;
    const trustsHash = isSameCode && (!!found.plan.restarts || !(hasReadClock || hasReadRandom));
    const isRepeated = isSameCode && !found.plan.restarts;
    const options = { code, isSameCode, isRepeated, trustsHash, queries: this.#runContext.queries };
    let excused: StateDivergence | null = null;
    let lastMatchPosition = -1;
    for (const [position, state] of found.states) {
      const wanted = expected.states.get(position);
      if (wanted === undefined || position > end) continue;
      const difference = await this.#runContext.spool.withCleanup(() =>
        stateDifference([wanted, state], options)
      );
      if (difference?.harmlessReason === null) {
        return { ...difference, position, lastMatchPosition };
      }
      excused ??= difference && { ...difference, position, lastMatchPosition: -1 };
      lastMatchPosition = position;
    }
    return excused;
  }

  /**
   * Repeats both runs with ever closer state checks, until one step is isolated or the difference
   * disappears.
   */
  async #narrowDivergence(runs: RunPair, diff: StateDivergence): Promise<StateDivergence> {
    const { lastMatchPosition, position } = diff;
    if (lastMatchPosition < 0 || position - lastMatchPosition <= 1 || runs[1].plan.restarts) {
      return diff;
    }
    const stopPositions = evenPositions({ from: lastMatchPosition, to: position }, NARROWING_PARTS);
    const closer = await this.#runContext.spool.withCleanup(async () => {
      const expected = await MachineRun.execute(this.#runContext, {
        ...runs[0].plan,
        stopPositions,
        timerErrorsMax: 0,
      });
      const found = await MachineRun.execute(this.#runContext, {
        ...runs[1].plan,
        stopPositions,
        timerErrorsMax: 0,
      });
      return await this.#findDivergence([expected, found], position);
    });
    const isCloser = closer?.harmlessReason === null &&
      closer.position - closer.lastMatchPosition < position - lastMatchPosition;
    return isCloser && closer.lastMatchPosition >= 0
      ? await this.#narrowDivergence(runs, closer)
      : diff;
  }
}

/** Returns the positions that split a range into `parts` equal parts, including both ends. */
export function evenPositions({ from, to }: { from: number; to: number }, parts: number): number[] {
  const cut = (_: unknown, part: number): number => from + Math.round((to - from) * part / parts);
  return [...new Set(Array.from({ length: parts + 1 }, cut))];
}

function escapedErrorMessage(error: unknown): string {
  return escapeControlChars(
    error instanceof Error ? error.message || error.name : describeValue(error),
  );
}

/** Returns the stack frames of the root cause, up to the call into the state machine. */
function rootCauseFrames(error: unknown): string[] {
  if (!(error instanceof Error)) return [];
  if (error.cause instanceof Error) return rootCauseFrames(error.cause);
  const frames = topStackFrames(error);
  const own = frames.findIndex((line) => /command_gate|active_version|machine_run/.test(line));
  return own < 0 ? frames : frames.slice(0, own);
}
