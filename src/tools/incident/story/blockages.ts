/**
 * The blockages of single ways, made into moments: those at one time are one fault of the network,
 * unless a node that stood still or had just started explains them.
 *
 * @module
 */
import { counted } from "../../../base/counted.ts";
import { STORY_MOMENTS_MAX } from "../../../base/limits.ts";
import type { NodeId } from "../../../base/types.ts";
import type { Scene } from "./scene.ts";
import { type Cut, type Moment, WEIGHTS } from "./story.ts";
import { capital, lasting, named } from "./wording.ts";

/** Messages in a row on one way, of which none came in time. */
export interface Blockage {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly fromMs: number;
  untilMs: number;
  /** Its sender led when it began. */
  readonly isOfLeader: boolean;
  count: number;
  lostCount: number;
  /** The longest that one of them took which did arrive. */
  heldMs: number;
  /** Messages got through the other way meanwhile. */
  worksBack: boolean;
  /** One came in time behind them. */
  isOver: boolean;
}

/** Blockages at one time. */
interface Fault {
  readonly blockages: Blockage[];
  readonly fromMs: number;
  untilMs: number;
}

/** Tells the moments, and returns what is to be drawn as cut. */
export function tellBlockages(blockages: readonly Blockage[], scene: Scene): Cut[] {
  const faults: Fault[] = [];
  const unexplained = blockages.filter((one) => !isExplained(one, scene));
  for (const blockage of unexplained.sort((a, b) => a.fromMs - b.fromMs)) {
    const { fromMs, untilMs } = blockage;
    const last = faults.at(-1);
    if (last !== undefined && fromMs <= last.untilMs) {
      last.blockages.push(blockage);
      last.untilMs = Math.max(last.untilMs, untilMs);
    } else faults.push({ blockages: [blockage], fromMs, untilMs });
  }
  return faults.flatMap((fault) => tellFault(fault, scene)).slice(0, STORY_MOMENTS_MAX);
}

function isExplained({ from, to, fromMs, untilMs }: Blockage, scene: Scene): boolean {
  const { heartbeatMs, electionTimeoutMs } = scene;
  return [scene.node(from), scene.node(to)].some(({ standstills, starts }) =>
    // Connections take a moment to stand.
    [...standstills, ...starts.map((atMs) => [atMs, atMs] as const)].some(([beginMs, endMs]) =>
      fromMs >= beginMs - 2 * heartbeatMs && fromMs <= endMs + electionTimeoutMs &&
      untilMs <= endMs + 2 * electionTimeoutMs
    )
  );
}

function tellFault({ blockages, fromMs, untilMs }: Fault, scene: Scene): Cut[] {
  const ways = [...new Map(blockages.map((one) => [`${one.from} to ${one.to}`, one])).values()];
  const nodes = [...new Set(ways.flatMap(({ from, to }) => [from, to]))];
  const lostCount = blockages.reduce((sum, one) => sum + one.lostCount, 0);
  const heldMs = blockages.reduce((most, one) => Math.max(most, one.heldMs), 0);
  const about = { atMs: fromMs, untilMs, nodes };
  const where = ways.length > 2
    ? `between ${named(nodes)}`
    : ways.map(({ from, to }) => `from node ${from} to node ${to}`).join(" and ");
  // A sender that goes on sending has not stood still, and a receiver would be seen to by now.
  const isHeldLong = heldMs >= 1.5 * scene.electionTimeoutMs && ways.some(({ count }) => count > 4);
  if (lostCount === 0 && !isHeldLong) {
    scene.tellOnce("held", {
      ...about,
      kind: "held_up",
      weight: heldMs >= scene.electionTimeoutMs ? WEIGHTS.fault : WEIGHTS.notable,
      clause: `messages ${where} were delayed`,
      text: `Messages ${where} were delayed by up to ${lasting(heldMs)}. The network was slow, ` +
        "or a node was too busy to send or receive them.",
    });
    return [];
  }
  if (!isHeldLong && untilMs - fromMs < scene.electionTimeoutMs / 2) {
    const text = `The network lost ${counted(lostCount, "message")} ${where}.`;
    scene.tellOnce("lost", { ...about, kind: "lost", weight: WEIGHTS.notable, text });
    return [];
  }
  const isOver = blockages.some((one) => one.isOver);
  const long = `for ${lasting(untilMs - fromMs)}${isOver ? "" : " or longer"}`;
  const leaders = blockages.filter((one) => one.isOfLeader && one.fromMs < fromMs + LEADS_MS);
  const told = describe(ways, { long, leaderId: leaders[0]?.from });
  const count = lostCount > 0
    ? `The network lost ${counted(lostCount, "message")}.`
    : "The messages arrived afterwards.";
  const text = `${told.text} ${count}${isOver ? "" : " The recording does not show a recovery."}`;
  scene.tell({ ...about, ...told, weight: WEIGHTS.fault, text });
  if (isOver) {
    const text = `The network between ${named(nodes)} recovered.`;
    scene.tell({ kind: "recovered", atMs: untilMs, nodes, weight: WEIGHTS.detail, text });
  }
  return ways.map(({ from, to }) => ({ from, to, span: [fromMs, untilMs] }));
}

/** Who sends as a leader within so many milliseconds of a fault led when it came. */
const LEADS_MS = 250;

function describe(
  ways: readonly Blockage[],
  { long, leaderId }: { readonly long: string; readonly leaderId: NodeId | undefined },
): Pick<Moment, "kind" | "text"> & Partial<Moment> & { readonly clause: string } {
  const sides = sidesOf(ways);
  if (sides === null) {
    const nodes = new Set(ways.flatMap(({ from, to }) => [from, to]));
    const clause = `the network between ${named(nodes)} was partitioned`;
    return { kind: "cut_off", clause, text: `${capital(clause)} ${long}.` };
  }
  const [few, many] = sides;
  const name = (side: readonly NodeId[]): string =>
    side.length === 1 && side[0] === leaderId ? `${named(side)}, the leader,` : named(side);
  const nodes = few.length < many.length ? few : [...few, ...many];
  const outCount = ways.filter(({ from }) => few.includes(from)).length;
  if (outCount > 0 && outCount < ways.length) {
    const clause = `${name(few)} ${few.length === 1 ? "was" : "were"} cut off from ${named(many)}`;
    const text = `${capital(clause)} ${long}, in both directions, and kept running.`;
    return { kind: "cut_off", nodes, clause: `${clause} by a network partition`, text };
  }
  const [senders, receivers] = outCount > 0 ? [few, many] : [many, few];
  const clause = `no message from ${name(senders)} reached ${named(receivers)}`;
  const isOneWay = ways.some(({ worksBack }) => worksBack);
  const text = isOneWay
    ? `The network worked in one direction only: ${clause} ${long}.`
    : `${capital(clause)} ${long}. The recording does not show whether the other direction worked.`;
  return { kind: isOneWay ? "one_way" : "cut_off", nodes, clause, text };
}

/** The two sides that all these ways lead between, the smaller first; null where there are none. */
function sidesOf(ways: readonly Blockage[]): [NodeId[], NodeId[]] | null {
  const sides = new Map([[ways[0]!.from, true]]);
  // A map is also walked through what is added to it meanwhile.
  for (const [id, side] of sides) {
    for (const { from, to } of ways) {
      const other = from === id ? to : to === id ? from : null;
      if (other !== null && !sides.has(other)) sides.set(other, !side);
    }
  }
  if (ways.some(({ from, to }) => sides.get(from) === sides.get(to))) return null;
  const on = (wanted: boolean): NodeId[] =>
    [...sides.keys()].filter((id) => sides.get(id) === wanted);
  return on(true).length <= on(false).length ? [on(true), on(false)] : [on(false), on(true)];
}
