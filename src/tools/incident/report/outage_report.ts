/**
 * Decides which parts of an `UnprovenPeriod` are outages, and describes each outage. In such a
 * period, the recordings contain no proof that the cluster could accept a write.
 *
 * A missing proof means an outage only if the recordings also rule out a working quorum. A gap in
 * the recordings therefore counts as part of an outage only if too many voters were down during the
 * gap.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";
import {
  type AvailabilityEvidence,
  isObserved,
  isQuorumDown,
  overlaps,
  spanOf,
  splitIntoIntervals,
  type StableInterval,
  totalDurationMs,
  unobservedVoters,
  withProvenFaults,
} from "./availability.ts";
import { findOutageCause, type OutageExplanation } from "./outage_cause.ts";
import { type Outage, type Span, WEIGHTS } from "./report.ts";
import { capitalize, durationText, nodesText, outageDurationText, timeOfDay } from "./wording.ts";

/** The time between two proofs that the cluster could accept a write (see outages.ts). */
export interface UnprovenPeriod {
  readonly span: Span;
  /** False if the period starts with the recording. */
  readonly isStartProven: boolean;
  /** False if the period ends with the recording. */
  readonly isEndProven: boolean;
  /** The leader before the period, or null if unknown. */
  readonly leaderId: NodeId | null;
  /** The leader that was elected during the period, if any. */
  readonly newLeaderId: NodeId | null;
}

/**
 * Periods are split into parts at gaps in which no node recorded and the state of the quorum is
 * unknown.
 */
interface PeriodPart {
  readonly period: UnprovenPeriod;
  readonly span: Span;
  /** The recording gap just before this part, if any. */
  readonly precedingGap: readonly StableInterval[];
  readonly intervals: readonly StableInterval[];
}

export function findOutages(period: UnprovenPeriod, evidence: AvailabilityEvidence): Outage[] {
  return splitUnprovenPeriod(period, evidence).filter((part) => isOutage(part, evidence))
    .map((part) => describeOutage(part, evidence));
}

function splitUnprovenPeriod(period: UnprovenPeriod, evidence: AvailabilityEvidence): PeriodPart[] {
  const groups: { gap: StableInterval[]; intervals: StableInterval[] }[] = [{
    gap: [],
    intervals: [],
  }];
  for (const interval of splitIntoIntervals(period.span, evidence)) {
    const last = groups.at(-1)!;
    if (interval.recordingNodes.length > 0 || isObserved(interval)) last.intervals.push(interval);
    else if (last.intervals.length === 0) last.gap.push(interval);
    else groups.push({ gap: [interval], intervals: [] });
  }
  return groups.filter(({ intervals }) => intervals.length > 0).map(({ gap, intervals }) => (
    {
      period,
      span: [intervals[0]!.span[0], intervals.at(-1)!.span[1]],
      precedingGap: gap,
      intervals,
    }
  ));
}

function isOutage(
  { period, span, precedingGap, intervals }: PeriodPart,
  evidence: AvailabilityEvidence,
): boolean {
  const { context, moments } = evidence;
  const isWholePeriod = precedingGap.length === 0 && span[1] === period.span[1];
  const beginsWithRecording = precedingGap.length > 0 || !period.isStartProven;
  const atEnd = period.isEndProven ? [] : splitIntoIntervals([span[1], span[1]], evidence);
  return totalDurationMs([span]) > context.electionTimeoutMs ||
    (isWholePeriod && period.newLeaderId !== null) ||
    (beginsWithRecording &&
      moments.some((one) => one.kind === "term" && overlaps(spanOf(one), span))) ||
    [...precedingGap.slice(-1), ...[...intervals, ...atEnd].map(withProvenFaults)].some(
      isQuorumDown,
    );
}

/**
 * In an idle cluster, the last proof can be several heartbeats older than the fault. So if a
 * notable event closely follows the proof, the outage starts at that event.
 */
function outageStartMs(
  { period, span, precedingGap }: PeriodPart,
  { context, moments }: AvailabilityEvidence,
): number {
  if (!period.isStartProven || precedingGap.length > 0) return span[0];
  const latestMs = Math.min(span[1], span[0] + context.electionTimeoutMs / 2);
  return moments.find(({ weight, atMs }) =>
    weight >= WEIGHTS.notable && span[0] <= atMs && atMs <= latestMs
  )?.atMs ?? span[0];
}

function describeOutage(part: PeriodPart, evidence: AvailabilityEvidence): Outage {
  const { period, precedingGap } = part;
  const { electionTimeoutMs, nodes } = evidence.context;
  const span: Span = [outageStartMs(part, evidence), part.span[1]];
  const intervals = splitIntoIntervals(span, evidence);
  const isLast = span[1] === period.span[1];
  const isOngoing = isLast && !period.isEndProven;
  const isStartKnown = period.isStartProven && precedingGap.length === 0;

  const unobserved = intervals.filter((one) => !isObserved(one));
  const [totalMs, unobservedMs] = [
    totalDurationMs([span]),
    totalDurationMs(unobserved.map((one) => one.span)),
  ];
  // Tolerate a little unobserved time, because the recordings of the nodes start and end at
  // slightly different times.
  const isConfirmed = unobservedMs <= Math.min(electionTimeoutMs, totalMs) / 2;
  const unrecorded = intervals.filter(({ recordingNodes }) => recordingNodes.length === 0);
  // A crash can lose the last seconds of a recording, so a crashed node may have run for longer
  // than its recording shows. A clean shutdown is always recorded.
  const mayBeShorter = unrecorded.some((interval) =>
    !isQuorumDown({ ...interval, faults: interval.faults.filter(({ kind }) => kind !== "ended") })
  );
  const mayBeLonger = !isConfirmed || !isStartKnown || !isLast || isOngoing;
  const certainty = !isConfirmed && totalMs - unobservedMs < electionTimeoutMs
    ? "unconfirmed"
    : mayBeShorter
    ? mayBeLonger ? "estimated" : "at_most"
    : mayBeLonger
    ? "at_least"
    : "exact";
  const durationMs = isConfirmed || certainty === "unconfirmed" ? totalMs : totalMs - unobservedMs;

  const provenSpan = durationMs === totalMs ? span : longestObservedSpan(intervals);

  const isUndated = !isStartKnown &&
    [...nodes.values()].some(({ startTimesMs }) => startTimesMs.includes(span[0]));
  const causeSpan: Span = [
    (isUndated ? precedingGap.at(-1)?.span[0] : null) ?? provenSpan[0],
    provenSpan[1],
  ];
  const cause = findOutageCause(causeSpan, {
    leaderId: isStartKnown ? period.leaderId : null,
    evidence,
  });
  const isBrief = certainty === "exact" && durationMs < electionTimeoutMs;
  const recorders = new Set(intervals.flatMap((one) => one.recordingNodes));
  const unknown = new Set(unobserved.flatMap(unobservedVoters));
  const unobservedTime = certainty === "unconfirmed"
    ? `${durationText(unobservedMs)} of that time`
    : `another ${durationText(unobservedMs)}`;
  const caveats = [
    !isConfirmed && unknown.size > 0 &&
    `The recording has no events of ${nodesText(unknown)} for ${unobservedTime}, so it cannot ` +
      "show whether writes succeeded there.",
    precedingGap.length > 0 &&
    `No node recorded the preceding ${
        durationText(totalDurationMs(precedingGap.map((one) => one.span)))
      }, so the ` +
      "outage may have begun in that time.",
    precedingGap.length === 0 && !period.isStartProven &&
    "The recording does not show when the outage began.",
    !isLast && "The recording has a gap at the end of the outage.",
    mayBeShorter &&
    `No node recorded ${
        durationText(totalDurationMs(unrecorded.map((one) => one.span)))
      } of the outage, ` +
      "so it may have been shorter: a crash can lose the last seconds of a recording.",
  ];
  const startMs = isStartKnown ? evidence.context.header.startsAtMs + provenSpan[0] : null;
  const measure = { certainty, durationMs, isOngoing } as const;
  return {
    ...measure,
    span: provenSpan,
    isUndated,
    cause: cause.code,
    nodes: cause.nodes,
    newLeaderId: isLast && isConfirmed ? period.newLeaderId : null,
    headline: impactText(measure, { isBrief, recorders, startMs }) + causeClause(cause, certainty),
    caveats: caveats.filter((sentence) => sentence !== false),
  };
}

/**
 * Returns the longest span of observed intervals. Writes may have succeeded during unobserved ones.
 */
function longestObservedSpan(intervals: readonly StableInterval[]): Span {
  let longest: Span = [0, 0];
  let startMs: number | null = null;
  for (const interval of intervals) {
    startMs = isObserved(interval) ? startMs ?? interval.span[0] : null;
    const endMs = interval.span[1];
    if (startMs !== null && endMs - startMs > totalDurationMs([longest])) {
      longest = [startMs, endMs];
    }
  }
  return longest;
}

function impactText(
  outage: Pick<Outage, "certainty" | "durationMs" | "isOngoing">,
  { isBrief, recorders, startMs }: {
    readonly isBrief: boolean;
    readonly recorders: ReadonlySet<NodeId>;
    /** The wall-clock time of the start, or null if it is unknown. */
    readonly startMs: number | null;
  },
): string {
  const start = startMs === null ? "" : ` from ${timeOfDay(startMs).slice(0, 8)} UTC`;
  const duration = outageDurationText(outage) + start;
  if (outage.certainty === "unconfirmed") {
    const end = outage.isOngoing ? ", until the recording ended" : "";
    return `${capitalize(nodesText(recorders))} saw no write commit for ${duration}${end}`;
  }
  if (!outage.isOngoing) {
    return `Writes were ${isBrief ? "interrupted" : "unavailable"} for ${duration}`;
  }
  return outage.durationMs < 1
    ? "Writes were unavailable when the recording ended"
    : `Writes were unavailable for ${duration} and had not resumed when the recording ended`;
}

function causeClause({ code, text }: OutageExplanation, certainty: Outage["certainty"]): string {
  if (code === "unknown") return ". The recording does not show the cause.";
  const isProven = code === "quorum_lost" && certainty !== "unconfirmed";
  return `: ${text}${isProven ? ", so there was no quorum" : ""}.`;
}
