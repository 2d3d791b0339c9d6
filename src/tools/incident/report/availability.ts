/**
 * Determines which voters were available at each time of an incident, and whether they formed a
 * quorum.
 *
 * @module
 */
import { majority } from "../../../core/consensus/quorum.ts";
import type { NodeId } from "../../../base/types.ts";
import type { AnalysisContext } from "./context.ts";
import { type LinkOutage, type Members, type Span, type TimelineEvent, WEIGHTS } from "./report.ts";

export interface AvailabilityEvidence {
  readonly context: AnalysisContext;
  readonly moments: readonly TimelineEvent[];
  readonly cuts: readonly LinkOutage[];
}

/** A period in which the members, the faults and the recording nodes did not change. */
export interface StableInterval {
  readonly span: Span;
  readonly members: Members;
  readonly recordingNodes: readonly NodeId[];
  /** The faults of individual voters that were active throughout the interval. */
  readonly faults: readonly TimelineEvent[];
  readonly cuts: readonly LinkOutage[];
}

const NO_MEMBERS: Members = { atMs: 0, voters: [], voterSets: [], learners: [], witness: 0 };

/** Divides a time span into intervals. A span of length 0 yields one interval. */
export function splitIntoIntervals(
  span: Span,
  { context, moments, cuts: allCuts }: AvailabilityEvidence,
): StableInterval[] {
  const [fromMs, untilMs] = span;
  const nodes = [...context.nodes.values()];
  const faults = moments.filter((one) => isNodeFault(one) && overlaps(spanOf(one), span));
  const cuts = allCuts.filter((cut) => overlaps(cut.span, span));
  const changes = [
    ...faults.flatMap((fault) => [...spanOf(fault), fault.provenFromMs ?? fault.atMs]),
    ...cuts.flatMap((cut) => cut.span),
    ...nodes.flatMap(({ recordedSpans }) =>
      recordedSpans.filter((run) => overlaps(run, span)).flat()
    ),
    ...context.members.map(({ atMs }) => atMs),
  ].filter((atMs) => fromMs < atMs && atMs < untilMs);
  const starts = [fromMs, ...new Set(changes)].sort((a, b) => a - b);
  return starts.map((startMs, index): StableInterval => {
    const endMs = starts[index + 1] ?? untilMs;
    const covers = ([from, until]: Span): boolean => from <= startMs && endMs <= until;
    const members = context.members.findLast(({ atMs }) => atMs <= startMs) ?? NO_MEMBERS;
    return {
      span: [startMs, endMs],
      members,
      recordingNodes: nodes.filter((node) => node.hasRecorded(startMs, endMs)).map(({ id }) => id),
      faults: faults.filter((one) => covers(spanOf(one)) && members.voters.includes(one.nodes[0]!)),
      cuts: cuts.filter((cut) => covers(cut.span)),
    };
  });
}

/** Omits the faults that may have begun only after the start of the interval. */
export function withProvenFaults(interval: StableInterval): StableInterval {
  const { span, faults } = interval;
  return { ...interval, faults: faults.filter((one) => (one.provenFromMs ?? one.atMs) <= span[0]) };
}

/** Returns the voters that were neither recording nor proven to be down. */
export function unobservedVoters(interval: StableInterval): NodeId[] {
  const { members, recordingNodes, faults } = withProvenFaults(interval);
  const down = faults.filter(isDown);
  return members.voters.filter((id) => !recordingNodes.includes(id) && !anyFaultAffects(down, id));
}

/**
 * True if the unobserved voters are too few for a quorum, so that no write can have committed
 * without being recorded.
 */
export function isObserved(interval: StableInterval): boolean {
  return !isQuorum(unobservedVoters(interval), interval.members);
}

/** True if at least one healthy voter could exchange messages with a quorum of healthy voters. */
export function hasConnectedQuorum({ members, faults, cuts }: StableInterval): boolean {
  const healthy = members.voters.filter((id) => !anyFaultAffects(faults, id));
  const isCut = (a: NodeId, b: NodeId): boolean =>
    cuts.some(({ from, to }) => (from === a && to === b) || (from === b && to === a));
  return members.voters.length === 0 ||
    healthy.some((id) => isQuorum(healthy.filter((other) => !isCut(id, other)), members));
}

export function isQuorumDown({ members, faults }: StableInterval): boolean {
  const down = faults.filter(isDown);
  return !isQuorum(members.voters.filter((id) => !anyFaultAffects(down, id)), members);
}

/** True if the timeline event prevents its node from counting towards a quorum. */
export function isNodeFault({ condition, weight }: TimelineEvent): boolean {
  return condition === "stopped" || (condition !== undefined && weight >= WEIGHTS.trouble);
}

export function spanOf({ atMs, untilMs = atMs }: TimelineEvent): Span {
  return [atMs, untilMs];
}

export function overlaps(a: Span, b: Span): boolean {
  return a[0] <= b[1] && b[0] <= a[1];
}

/** Returns the total length in milliseconds. The spans must not overlap. */
export function totalDurationMs(spans: readonly Span[]): number {
  return spans.reduce((sum, [fromMs, untilMs]) => sum + untilMs - fromMs, 0);
}

function isQuorum(ids: readonly NodeId[], { voterSets }: Members): boolean {
  return voterSets.every((voters) =>
    voters.filter((id) => ids.includes(id)).length >= majority(voters.length)
  );
}

function isDown({ condition }: TimelineEvent): boolean {
  return condition === "down" || condition === "stopped";
}

function anyFaultAffects(faults: readonly TimelineEvent[], id: NodeId): boolean {
  return faults.some(({ nodes }) => nodes[0] === id);
}
