/**
 * Writes the text summary of an incident: the impact on writes, its cause, the timeline grouped
 * into episodes of related events, and what is missing from the recording.
 *
 * @module
 */
import { counted } from "../../../base/text/counted.ts";
import { TIMELINE_EPISODES_MAX } from "../../../base/limits.ts";
import { totalDurationMs } from "./availability.ts";
import type { AnalysisContext } from "./context.ts";
import {
  type Episode,
  type IncidentReport,
  type Outage,
  type ReportRecovery,
  type Span,
  type TimelineEvent,
  WEIGHTS,
} from "./report.ts";
import { durationText, nodesText, outageDurationText } from "./wording.ts";

/** The limit on events listed for one episode. */
const LISTED_MAX = 6;

/**
 * An event joins an episode if it is within this many election timeouts of the start or end of an
 * event in that episode.
 */
const REACH_TIMEOUTS = 4;

/** Missing recording time is mentioned only above this threshold. */
const MISSING_MS = 5_000;

/** A recovery leads the report unless it happened more than this long before the recording. */
const RECENT_MS = 7 * 86_400_000;

interface SummaryFacts {
  readonly recoveries: readonly ReportRecovery[];
  readonly context: AnalysisContext;
  readonly recorded: readonly Span[];
  readonly outages: readonly Outage[];
  readonly wasWritable: boolean;
}

interface RankedEpisode {
  readonly episode: Omit<Episode, "isMain">;
  readonly outage: Outage | undefined;
  /** The text of the episode's most serious event. */
  readonly mostSevereText: string;
}

/** Summarizes the timeline events, which must be in chronological order. */
export function summarize(
  moments: readonly TimelineEvent[],
  facts: SummaryFacts,
): Pick<IncidentReport, "headline" | "verdict" | "episodes" | "limits"> {
  const { context, recorded } = facts;
  // Among equal episodes the latest comes first, because it probably prompted the user to save the
  // file.
  const ranked = groupNearbyEvents(moments, context).map((group) => buildEpisode(group, facts))
    .reverse()
    .sort((a, b) => compareOutages(a.outage, b.outage) || b.episode.weight - a.episode.weight);
  const main = ranked[0];
  // Rank the other episodes by severity, so that brief outages do not push faults out of the list.
  const others = ranked.slice(1).sort((a, b) => importanceOf(b) - importanceOf(a));
  const episodes = [...ranked.slice(0, 1), ...others].slice(0, TIMELINE_EPISODES_MAX)
    .map((one) => ({ ...one.episode, isMain: one === main })).sort((a, b) => a.span[0] - b.span[0]);
  const recoveries = facts.recoveries.toReversed();
  const [headline = "", ...rest] = new Set([
    ...recoveries.filter(({ atMs }) => atMs >= -RECENT_MS).map(({ text }) => text),
    ...impactSentences(moments, facts),
    main !== undefined && main.outage === undefined && main.episode.weight >= WEIGHTS.trouble
      ? main.mostSevereText
      : "",
    moments.find(({ kind }) => kind === "alarm" || kind === "broke")?.text ?? "",
    ...recoveries.map(({ text }) => text),
    context.bootstrapMs === null ? "" : "The recording begins with the cluster's first start.",
    describeLastLeader(context),
    ranked.length > episodes.length
      ? `The ${episodes.length} most serious of ${ranked.length} episodes follow.`
      : "",
  ].filter((sentence) => sentence !== ""));
  const verdict = [headline, ...rest].join(" ");
  return { headline, verdict, episodes, limits: recordingCaveats(context, recorded) };
}

function importanceOf({ episode, outage }: RankedEpisode): number {
  const isSerious = outage !== undefined && episode.weight >= WEIGHTS.trouble;
  return episode.weight + (isSerious ? WEIGHTS.fault : 0);
}

/**
 * Sorts an ongoing, confirmed outage first, then longer outages before shorter ones, and
 * `undefined` last.
 */
function compareOutages(a: Outage | undefined, b: Outage | undefined): number {
  const isUrgent = (one?: Outage): boolean =>
    one?.isOngoing === true && one.certainty !== "unconfirmed";
  return Number(isUrgent(b)) - Number(isUrgent(a)) || (b?.durationMs ?? -1) - (a?.durationMs ?? -1);
}

function impactSentences(moments: readonly TimelineEvent[], facts: SummaryFacts): string[] {
  const { context, recorded, outages, wasWritable } = facts;
  const rejection = moments.find(({ rejectsWrites }) => rejectsWrites)?.text ?? "";
  if (outages.length > 0) return [...outageSentences(outages), rejection];
  if (rejection !== "") return [rejection];
  const recordedMs = totalDurationMs(recorded);
  const subject = `The recording (${durationText(recordedMs)})`;
  if (!wasWritable) return [`${subject} does not show whether the cluster could accept writes.`];
  const gapsMs = context.nowMs - recordedMs;
  const gaps = `An outage could have occurred in its gaps (${durationText(gapsMs)}).`;
  const hasGaps = gapsMs > context.electionTimeoutMs;
  return [`${subject} shows no interruption of writes.`, hasGaps ? gaps : ""];
}

function outageSentences(outages: readonly Outage[]): string[] {
  const [first, ...others] = outages.toReversed().sort(compareOutages);
  if (first === undefined) return [];
  const sentences = [first.headline, ...first.caveats];
  const confirmed = others.filter(({ certainty }) => certainty !== "unconfirmed");
  if (confirmed.length > 0) {
    const duration = outageDurationText(confirmed[0]!);
    sentences.push(
      confirmed.length === 1
        ? `One other outage lasted ${duration}.`
        : `The longest of ${confirmed.length} other outages lasted ${duration}.`,
    );
  }
  const unconfirmedCount = others.length - confirmed.length;
  if (unconfirmedCount > 0) {
    sentences.push(`The recording cannot confirm ${counted(unconfirmedCount, "other outage")}.`);
  }
  return sentences;
}

function isOutage({ kind }: TimelineEvent): boolean {
  return kind === "no_commit" || kind === "undated_outage";
}

function groupNearbyEvents(
  moments: readonly TimelineEvent[],
  context: AnalysisContext,
): TimelineEvent[][] {
  const reachMs = REACH_TIMEOUTS * context.electionTimeoutMs;
  const groups: TimelineEvent[][] = [];
  for (const moment of moments) {
    if (moment.weight === WEIGHTS.detail) continue;
    const isNear = (atMs: number): boolean => Math.abs(moment.atMs - atMs) <= reachMs;
    // Group clock offsets separately, because they do not cause other events. Ignore the end time
    // of a fault that lasts until the end of the recording, because its real end is unknown.
    const reaches = (earlier: TimelineEvent): boolean => {
      const { kind, atMs, untilMs = atMs } = earlier;
      return (kind === "clock_off") === (moment.kind === "clock_off") &&
        (isNear(atMs) || (isNear(untilMs) && untilMs < context.nowMs - context.electionTimeoutMs) ||
          (isOutage(earlier) && moment.atMs <= untilMs) ||
          (moment.kind === "undated_outage" && moment.atMs <= untilMs && kind === "ended"));
    };
    // Do not join a group that has only harmless events from well before this event.
    const whileMs = context.electionTimeoutMs / (moment.weight === WEIGHTS.fault ? 2 : 1);
    const isBefore = ({ weight, atMs }: TimelineEvent): boolean =>
      weight < WEIGHTS.trouble && atMs < moment.atMs - whileMs;
    const group = groups.findLast((group) => group.some(reaches) && !group.every(isBefore));
    if (group === undefined) groups.push([moment]);
    else group.push(moment);
  }
  return groups;
}

function buildEpisode(group: readonly TimelineEvent[], facts: SummaryFacts): RankedEpisode {
  const starts = new Set(group.filter(isOutage).map(({ atMs }) => atMs));
  const outages = facts.outages.filter(({ span }) => starts.has(span[0]));
  const [outage] = outages.toReversed().sort(compareOutages);
  const rejection = group.find(({ rejectsWrites }) => rejectsWrites);
  const others = group.filter((one) => !isOutage(one) && one !== rejection);
  const listed = others.toSorted((a, b) => b.weight - a.weight).slice(0, LISTED_MAX);
  const weight = Math.max(...group.map((one) => one.weight));
  const endsMs = group.map(({ atMs, untilMs = atMs }) => untilMs);
  const span = [group[0]!.atMs, Math.max(...endsMs)] as const;
  const isCovered = facts.recorded.some(([from, until]) => from <= span[0] && span[1] <= until);
  const impact = [...outageSentences(outages), ...(rejection ? [rejection.text] : [])];
  if (impact.length === 0 && isCovered && facts.wasWritable && weight === WEIGHTS.fault) {
    impact.push("The recording shows no interruption of writes at this time.");
  }
  const newLeaderId = outages.length === 1 ? outages[0]!.newLeaderId : null;
  const moreCount = others.length - listed.length;
  const sentences = [
    ...impact,
    ...others.filter((one) => listed.includes(one)).map(({ text }) => text),
    newLeaderId !== null && `Writes resumed with node ${newLeaderId} as the leader.`,
    !isCovered && outage === undefined && "Part of this episode is missing from all recordings.",
    moreCount > 0 && `The full event list (on the page, or in the JSON output) has ${moreCount} ` +
      "more.",
  ].filter((sentence) => sentence !== false);
  const mostSevereText = listed[0]?.text ?? "";
  const gist = outage?.headline ?? rejection?.text ?? mostSevereText;
  return { episode: { span, weight, sentences, gist }, outage, mostSevereText };
}

function describeLastLeader({ nodes }: AnalysisContext): string {
  const all = [...nodes.values()];
  const term = Math.max(...all.map((node) => node.term));
  const leader = all.find((node) => node.role === "leader" && node.term === term);
  return leader === undefined
    ? "No leader was known when the recording ended."
    : `Node ${leader.id} was the leader, in term ${term}, when the recording ended.`;
}

function recordingCaveats(context: AnalysisContext, recorded: readonly Span[]): string[] {
  const nodes = [...context.nodes.values()].sort((a, b) => a.id - b.id);
  const absent = nodes.filter(({ recordedSpans }) => recordedSpans.length === 0).map(({ id }) =>
    id
  );
  const recordedMs = totalDurationMs(recorded);
  const partial = nodes.filter(({ recordedSpans }) =>
    recordedSpans.length > 0 && recordedMs - totalDurationMs(recordedSpans) > MISSING_MS
  );
  const gapsMs = context.nowMs - recordedMs;
  return [
    absent.length > 0 &&
    `There is no recording of ${
      nodesText(absent)
    }. The report shows what the other nodes received.`,
    ...partial.map(({ id, recordedSpans }) =>
      `The recording of node ${id} is missing ${
        durationText(recordedMs - totalDurationMs(recordedSpans))
      } that other ` +
      "nodes recorded."
    ),
    gapsMs > MISSING_MS &&
    `No node recorded events for ${durationText(gapsMs)} in total, in ` +
      `${counted(recorded.length - 1, "gap")}.`,
    context.droppedCount > 0 &&
    `The report omits ${counted(context.droppedCount, "minor event")}.`,
  ].filter((sentence) => sentence !== false);
}
