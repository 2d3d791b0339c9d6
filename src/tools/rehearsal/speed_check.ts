/**
 * Checks that the new code is fast enough:
 *
 * - No entry may take as long as the heartbeat interval, because a node is blocked while it applies
 *   an entry.
 * - Neither several single entries nor all entries together may take much longer than with the old code.
 *
 * Each step is measured by its fastest run, to filter out garbage collection and pauses of the
 * host. Load on the host slows every run, so a fault depends on `stepCostsMs`, not on the duration.
 *
 * @module
 */
import type { Findings } from "./findings.ts";
import type { MachineRun } from "./machine_run.ts";
import type { RehearsalFinding } from "./rehearsal_report.ts";

const FAULT_FACTOR = 10;
const WARNING_FACTOR = 2;
/** Fewer slower entries are only a warning, because the first run of a handler also compiles it. */
const SLOWER_ENTRIES_MIN = 3;

const FIX = "do less work per entry: a node is blocked while it applies an entry";

/** `baselineMs` returns the baseline cost of a step in milliseconds, or NaN if unknown. */
interface TimedRuns {
  readonly runs: readonly MachineRun[];
  readonly baselineMs: ((position: number) => number) | null;
  readonly heartbeatMs: number;
}

/** Adds a finding if the new code applies entries too slowly. */
export function checkSpeed(findings: Findings, { runs, baselineMs, heartbeatMs }: TimedRuns): void {
  const { plan: { steps, from }, position: end } = runs[0]!;
  const sum = { ms: 0, beforeMs: 0 };
  let isFound = false;
  let slowerCount = 0;
  let warning: RehearsalFinding | undefined;
  for (let position = from?.position ?? 0; position < end; position += 1) {
    let [ms, elapsedMs] = [Infinity, Infinity];
    for (const run of runs) {
      if (position >= run.position) continue;
      ms = Math.min(ms, run.stepCostsMs[position]!);
      elapsedMs = Math.min(elapsedMs, run.stepDurationsMs[position]!);
    }
    const beforeMs = baselineMs?.(position) ?? NaN;
    if (steps[position]!.type !== "raise") {
      sum.ms += ms;
      sum.beforeMs += beforeMs;
    }
    const isSlower = ms >= heartbeatMs / FAULT_FACTOR && ms >= FAULT_FACTOR * beforeMs;
    if (isFound || (elapsedMs < heartbeatMs && !isSlower)) continue;
    const message = elapsedMs >= heartbeatMs
      ? `The new code takes longer than the heartbeat interval (${heartbeatMs} ms) to apply one ` +
        "entry"
      : `The new code takes more than ${FAULT_FACTOR} times as long as the old code for one entry`;
    const where = findings.locationAt(steps, position);
    const finding = {
      check: "speed",
      message,
      ...where,
      ...formatDurations(elapsedMs, beforeMs),
    } as const;
    if (isSlower) slowerCount += 1;
    const isBlocking = ms >= heartbeatMs;
    isFound = isBlocking ? !(ms < WARNING_FACTOR * beforeMs) : slowerCount >= SLOWER_ENTRIES_MIN;
    const excuse = isBlocking ? "so does the old code" : "this may be timing noise on this host";
    if (isFound) findings.fail({ ...finding, fix: FIX });
    else warning ??= { ...finding, message: `${message}, but ${excuse}` };
  }
  if (!isFound && warning !== undefined) findings.warn(warning);
  if (steps.some(({ type }) => type !== "configuration")) findings.performedChecks.add("speed");
  const factor = sum.ms / sum.beforeMs;
  if (isFound || !(factor >= WARNING_FACTOR) || sum.ms - sum.beforeMs < heartbeatMs) return;
  const isFault = factor >= FAULT_FACTOR && sum.ms - sum.beforeMs >= FAULT_FACTOR * heartbeatMs;
  const message = `The new code takes more than ${isFault ? FAULT_FACTOR : WARNING_FACTOR} times ` +
    "as long as the old code for all entries together";
  const where = findings.locationAfter(steps, end);
  const finding = {
    check: "speed",
    message,
    ...where,
    ...formatDurations(sum.ms, sum.beforeMs),
  } as const;
  if (isFault) findings.fail(finding);
  else findings.warn(finding);
}

function formatDurations(ms: number, beforeMs: number): { expected?: string; found: string } {
  const found = `${ms.toFixed(2)} ms`;
  return Number.isNaN(beforeMs) ? { found } : { expected: `${beforeMs.toFixed(2)} ms`, found };
}
