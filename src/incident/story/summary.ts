/**
 * The summary of a story: its moments in episodes of a few sentences each, a verdict over all of
 * them, and what the recording lacks.
 *
 * @module
 */
import { counted } from "../../counted.ts";
import { STORY_EPISODES_MAX } from "../../limits.ts";
import type { Scene } from "./scene.ts";
import { type Episode, type Moment, type Span, type Story, WEIGHTS } from "./story.ts";
import { capital, lasting, named } from "./wording.ts";

/** So many moments of an episode are told in the summary. */
const TOLD_MAX = 6;

/** What comes within so many election timeouts of a moment, or of its end, belongs to it. */
const REACH_TIMEOUTS = 4;

/** A node that has recorded so many milliseconds less than all of them is said to. */
const LACK_MS = 5_000;

/** Sums up the moments, which are in the order of time. */
export function summarize(
  moments: readonly Moment[],
  { scene, recorded }: { readonly scene: Scene; readonly recorded: readonly Span[] },
): Pick<Story, "verdict" | "episodes" | "limits"> {
  const all = groupsOf(moments, scene).map((group) => episodeOf(group, recorded));
  // Of equal ones the latest, for whose sake the file was probably saved.
  const episodes = all.toReversed().sort((a, b) => b.weight - a.weight)
    .slice(0, STORY_EPISODES_MAX).sort((a, b) => a.span[0] - b.span[0]);
  const troubledCount = all.filter(({ weight }) => weight >= WEIGHTS.trouble).length;
  const worst = episodes.toSorted((a, b) => a.weight - b.weight).at(-1)?.gist ?? "";
  const time = `${lasting(lengthOf(recorded))} that are recorded`;
  const verdict = [
    troubledCount > 0
      ? `There was trouble ${
        troubledCount === 1 ? "once" : `${troubledCount} times`
      } in the ${time}.`
      : `It was calm in the ${time}${all.length > 0 ? ", but for what follows" : ""}.`,
    troubledCount === 0
      ? ""
      : `${troubledCount > 1 ? "Above all: " : ""}${worst.split(/(?<=\.) /)[0]}`,
    scene.bornMs === null ? "" : "The recording begins with the cluster's first start.",
    leadership(scene),
    all.length > episodes.length ? `The ${episodes.length} heaviest episodes follow.` : "",
  ].filter((sentence) => sentence !== "").join(" ");
  return { verdict, episodes, limits: limitsOf(scene, recorded) };
}

function groupsOf(moments: readonly Moment[], scene: Scene): Moment[][] {
  const reachMs = REACH_TIMEOUTS * scene.electionTimeoutMs;
  const groups: Moment[][] = [];
  for (const moment of moments) {
    if (moment.weight === WEIGHTS.detail) continue;
    const isNear = (atMs: number): boolean => Math.abs(moment.atMs - atMs) <= reachMs;
    // A clock that is off causes nothing, and what lasts to the end does not end there.
    const reaches = ({ kind, atMs, untilMs = atMs }: Moment): boolean =>
      (kind === "clock_off") === (moment.kind === "clock_off") &&
      (isNear(atMs) || (isNear(untilMs) && untilMs < scene.nowMs - scene.electionTimeoutMs) ||
        (kind === "no_commit" && moment.atMs <= untilMs));
    // What was harmless a while before is no part of it, and least of all of a fault.
    const whileMs = scene.electionTimeoutMs / (moment.weight === WEIGHTS.fault ? 2 : 1);
    const isBefore = ({ weight, atMs }: Moment): boolean =>
      weight < WEIGHTS.trouble && atMs < moment.atMs - whileMs;
    const group = groups.findLast((group) => group.some(reaches) && !group.every(isBefore));
    if (group === undefined) groups.push([moment]);
    else group.push(moment);
  }
  return groups;
}

function episodeOf(group: readonly Moment[], recorded: readonly Span[]): Episode {
  const lengthMs = ({ atMs, untilMs = atMs }: Moment): number => untilMs - atMs;
  // What it cost comes last, though it began with its cause.
  const outages = group.filter(({ kind }) => kind === "no_commit")
    .sort((a, b) => lengthMs(b) - lengthMs(a));
  const others = group.filter(({ kind }) => kind !== "no_commit");
  const heaviest = others.toSorted((a, b) => b.weight - a.weight).slice(0, TOLD_MAX);
  const sentences = others.filter((one) => heaviest.includes(one)).map(({ text }) => text);
  const weight = Math.max(...group.map((one) => one.weight));
  const endsMs = group.map(({ atMs, untilMs = atMs }) => untilMs);
  const span = [group[0]!.atMs, Math.max(...endsMs)] as const;
  const isWhole = recorded.some(([fromMs, untilMs]) => fromMs <= span[0] && span[1] <= untilMs);
  if (outages.length > 0) sentences.push(outages[0]!.text);
  else if (isWhole && weight === WEIGHTS.fault && !group.some(({ kind }) => kind === "refused")) {
    sentences.push("The recording shows no time in which writes could not succeed.");
  }
  if (outages.length > 1) {
    const totalMs = outages.reduce((sum, one) => sum + lengthMs(one), 0);
    sentences.push(
      `That is the longest of ${outages.length} such times, ${lasting(totalMs)} in all.`,
    );
  }
  if (!isWhole) sentences.push("For a part of that time no node has a recording.");
  const moreCount = others.length - heaviest.length;
  if (moreCount > 0) sentences.push(`See the list of moments for ${moreCount} more.`);
  const gist = (heaviest[0]?.weight === weight ? heaviest[0] : outages[0]!).text;
  return { span, weight, sentences, gist };
}

function leadership({ nodes }: Scene): string {
  const all = [...nodes.values()];
  const term = Math.max(...all.map((node) => node.term));
  const leader = all.find((node) => node.role === "leader" && node.term === term);
  return leader === undefined
    ? "In the end nobody is known to lead."
    : `In the end node ${leader.id} leads, in term ${term}.`;
}

function limitsOf(scene: Scene, recorded: readonly Span[]): string[] {
  const nodes = [...scene.nodes.values()].sort((a, b) => a.id - b.id);
  const absent = nodes.filter(({ runs }) => runs.length === 0).map(({ id }) => id);
  const recordedMs = lengthOf(recorded);
  const partial = nodes.filter(({ runs }) =>
    runs.length > 0 && recordedMs - lengthOf(runs) > LACK_MS
  );
  const gapsMs = scene.nowMs - recordedMs;
  return [
    absent.length > 0 &&
    `There is no recording of ${named(absent)}: what is shown is what the others heard.`,
    ...partial.map(({ id, runs }) =>
      `Node ${id} has no recording of ${lasting(recordedMs - lengthOf(runs))} that others have.`
    ),
    gapsMs > LACK_MS &&
    `Nothing is recorded of ${lasting(gapsMs)}, in ${counted(recorded.length - 1, "gap")}.`,
    scene.droppedCount > 0 &&
    `${capital(counted(scene.droppedCount, "lighter moment"))} are left out.`,
  ].filter((sentence) => sentence !== false);
}

function lengthOf(spans: readonly Span[]): number {
  return spans.reduce((sum, [fromMs, untilMs]) => sum + untilMs - fromMs, 0);
}
