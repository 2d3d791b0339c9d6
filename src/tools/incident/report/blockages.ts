/**
 * Converts blocked network links into timeline events. Blockages that overlap in time are reported
 * as one network fault. A blockage is ignored if a paused or just started node explains it.
 *
 * @module
 */
import { counted } from "../../../base/text/counted.ts";
import { TIMELINE_EVENTS_MAX } from "../../../base/limits.ts";
import type { NodeId } from "../../../base/types.ts";
import type { AnalysisContext } from "./context.ts";
import { type LinkOutage, type TimelineEvent, WEIGHTS } from "./report.ts";
import { capitalize, durationText, nodesText } from "./wording.ts";

/** A series of consecutive messages from one node to another that were all lost or delayed. */
export interface Blockage {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly fromMs: number;
  untilMs: number;
  /** True if the sender was the leader when the blockage began. */
  readonly isFromLeader: boolean;
  messageCount: number;
  lostCount: number;
  /** The longest delay among the messages that arrived. */
  longestDelayMs: number;
  /** The send time of the first timely message that was seen in the opposite direction. */
  firstReverseMs?: number;
  /** True if messages in the opposite direction were delivered during the blockage. */
  isReverseWorking: boolean;
  /** True if a later message arrived without delay, which proves that the blockage ended. */
  isOver: boolean;
}

/** A group of blockages that overlap in time. */
interface BlockageGroup {
  readonly blockages: Blockage[];
  readonly fromMs: number;
  untilMs: number;
}

/** Adds the blockages to the timeline. Returns the links to draw as partitioned. */
export function reportBlockages(
  blockages: readonly Blockage[],
  context: AnalysisContext,
): LinkOutage[] {
  const faults: BlockageGroup[] = [];
  const unexplained = blockages.filter((one) => !isExplainedByPauseOrStart(one, context));
  for (const blockage of unexplained.sort((a, b) => a.fromMs - b.fromMs)) {
    const { fromMs, untilMs } = blockage;
    const last = faults.at(-1);
    if (last !== undefined && fromMs <= last.untilMs) {
      last.blockages.push(blockage);
      last.untilMs = Math.max(last.untilMs, untilMs);
    } else faults.push({ blockages: [blockage], fromMs, untilMs });
  }
  return faults.flatMap((fault) => reportFault(fault, context)).slice(0, TIMELINE_EVENTS_MAX);
}

function isExplainedByPauseOrStart(
  { from, to, fromMs, untilMs }: Blockage,
  context: AnalysisContext,
): boolean {
  const { heartbeatMs, electionTimeoutMs } = context;
  return [context.node(from), context.node(to)].some(({ pauses, startTimesMs }) =>
    // Allow a margin after a pause or a start, because connecting takes time.
    [...pauses, ...startTimesMs.map((atMs) => [atMs, atMs] as const)].some(([beginMs, endMs]) =>
      fromMs >= beginMs - 2 * heartbeatMs && fromMs <= endMs + electionTimeoutMs &&
      untilMs <= endMs + 2 * electionTimeoutMs
    )
  );
}

function reportFault(
  { blockages, fromMs, untilMs }: BlockageGroup,
  context: AnalysisContext,
): LinkOutage[] {
  const links = [...new Map(blockages.map((one) => [`${one.from} to ${one.to}`, one])).values()];
  const nodes = [...new Set(links.flatMap(({ from, to }) => [from, to]))];
  const lostCount = blockages.reduce((sum, one) => sum + one.lostCount, 0);
  const heldMs = blockages.reduce((most, one) => Math.max(most, one.longestDelayMs), 0);
  const about = { atMs: fromMs, untilMs, nodes };
  const where = links.length > 2
    ? `between ${nodesText(nodes)}`
    : links.map(({ from, to }) => `from node ${from} to node ${to}`).join(" and ");
  // Treat a long delay of several messages as a partition. The sender was not paused, because it
  // kept sending, and a pause of the receiver would have been detected after this long.
  const isHeldLong = heldMs >= 1.5 * context.electionTimeoutMs &&
    links.some(({ messageCount }) => messageCount > 4);
  if (lostCount === 0 && !isHeldLong) {
    context.addOrMergeEvent("held", {
      ...about,
      kind: "held_up",
      weight: heldMs >= context.electionTimeoutMs ? WEIGHTS.fault : WEIGHTS.notable,
      clause: `messages ${where} were delayed`,
      text:
        `Messages ${where} were delayed by up to ${durationText(heldMs)}. The network was slow, ` +
        "or a node was too busy to send or receive them.",
    });
    return [];
  }
  if (!isHeldLong && untilMs - fromMs < context.electionTimeoutMs / 2) {
    const text = `The network lost ${counted(lostCount, "message")} ${where}.`;
    context.addOrMergeEvent("lost", { ...about, kind: "lost", weight: WEIGHTS.notable, text });
    return [];
  }
  const isOver = blockages.some((one) => one.isOver);
  const long = `for ${durationText(untilMs - fromMs)}${isOver ? "" : " or longer"}`;
  const leaders = blockages.filter((one) => one.isFromLeader && one.fromMs < fromMs + LEADER_MS);
  const wording = { long, leaderId: leaders[0]?.from };
  // A one-way partition later blocks the other direction too, because a node closes a connection
  // that gets no responses and cannot open a new one.
  const first = blockages.filter((one) => one.fromMs < fromMs + context.electionTimeoutMs);
  const atStart = describeBlockedLinks(first, wording);
  const details = atStart.kind === "one_way" ? atStart : describeBlockedLinks(links, wording);
  const count = lostCount > 0
    ? `The network lost ${counted(lostCount, "message")}.`
    : "The messages arrived afterwards.";
  const recoveryText = isOver ? "" : " The recording does not show a recovery.";
  const text = `${details.text} ${count}${recoveryText}`;
  context.addEvent({ ...about, ...details, weight: WEIGHTS.fault, text });
  if (isOver) {
    const text = `The network between ${nodesText(nodes)} recovered.`;
    context.addEvent({ kind: "recovered", atMs: untilMs, nodes, weight: WEIGHTS.detail, text });
  }
  return links.map(({ from, to }) => ({ from, to, span: [fromMs, untilMs] }));
}

/** A node that sends as leader this soon after a fault starts counts as the leader at that time. */
const LEADER_MS = 250;

function describeBlockedLinks(
  links: readonly Blockage[],
  { long, leaderId }: { readonly long: string; readonly leaderId: NodeId | undefined },
): Pick<TimelineEvent, "kind" | "text"> & Partial<TimelineEvent> & { readonly clause: string } {
  const sides = partitionSides(links);
  if (sides === null) {
    const nodes = new Set(links.flatMap(({ from, to }) => [from, to]));
    const clause = `the network between ${nodesText(nodes)} was partitioned`;
    return { kind: "cut_off", clause, text: `${capitalize(clause)} ${long}.` };
  }
  const [few, many] = sides;
  const name = (side: readonly NodeId[]): string =>
    side.length === 1 && side[0] === leaderId ? `${nodesText(side)}, the leader,` : nodesText(side);
  const nodes = few.length < many.length ? few : [...few, ...many];
  const outCount = links.filter(({ from }) => few.includes(from)).length;
  if (outCount > 0 && outCount < links.length) {
    const manyText = nodesText(many);
    const clause = `${name(few)} ${few.length === 1 ? "was" : "were"} cut off from ${manyText}`;
    const text = `${capitalize(clause)} ${long}, in both directions, and kept running.`;
    return { kind: "cut_off", nodes, clause: `${clause} by a network partition`, text };
  }
  const [senders, receivers] = outCount > 0 ? [few, many] : [many, few];
  const clause = `no message from ${name(senders)} reached ${nodesText(receivers)}`;
  const isOneWay = links.some(({ isReverseWorking }) => isReverseWorking);
  const text = isOneWay
    ? `The network worked in one direction only: ${clause} ${long}.`
    : `${
      capitalize(clause)
    } ${long}. The recording does not show whether the other direction worked.`;
  return { kind: isOneWay ? "one_way" : "cut_off", nodes, clause, text };
}

/**
 * Splits the nodes into two groups so that every blocked link runs between them. Returns the
 * smaller group first, or null if no such split exists.
 */
function partitionSides(links: readonly Blockage[]): [NodeId[], NodeId[]] | null {
  const sides = new Map([[links[0]!.from, true]]);
  // Iteration over a Map also visits the entries that are added during the loop.
  for (const [id, side] of sides) {
    for (const { from, to } of links) {
      const other = from === id ? to : to === id ? from : null;
      if (other !== null && !sides.has(other)) sides.set(other, !side);
    }
  }
  if (links.some(({ from, to }) => sides.get(from) === sides.get(to))) return null;
  const on = (wanted: boolean): NodeId[] =>
    [...sides.keys()].filter((id) => sides.get(id) === wanted);
  return on(true).length <= on(false).length ? [on(true), on(false)] : [on(false), on(true)];
}
