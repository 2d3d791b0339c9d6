/**
 * Computes the `Picture` (the nodes and messages to draw) for one point in time of an incident.
 *
 * @module
 */
import type {
  IncidentReport,
  Members,
  MomentKind,
  NodeState,
  ReportNode,
} from "../../incident/report/report.ts";
import type { DrawnMessage, DrawnNode, DrawnRole, Picture } from "../parts/picture.ts";
import { countUntil } from "../parts/count_until.ts";

/** The maximum number of entries drawn from the end of each log. */
export const ENTRIES_MAX = 24;

/** The limits on messages drawn at once (votes are exempt) and on messages searched for them. */
const [MESSAGES_MAX, SCANNED_MAX] = [48, 2_000];

/** The label shown on a node while a fault of each kind lasts. */
export const FAULTS: Readonly<Partial<Record<MomentKind, string>>> = {
  "ended": "unreachable",
  "stopped": "stopped",
  "failed": "failed",
  "silent": "unreachable",
  "stood_still": "paused",
  "slow_sync": "slow disk",
  "disk_stalled": "disk stalled",
  "disk_full": "disk full",
  "cut_off": "cut off",
  "one_way": "one-way partition",
  "held_up": "messages delayed",
};

const UNKNOWN: NodeState = { atMs: 0, role: "unknown", term: 0, votedFor: 0, termRuns: [] };

const ROLES: Readonly<Record<NodeState["role"], DrawnRole>> = {
  leader: "leader",
  candidate: "candidate",
  preCandidate: "candidate",
  follower: "follower",
  down: "unreachable",
  silent: "unreachable",
  unknown: "unreachable",
};

/** The time to draw. Each message stays in flight for at least `shownMs`. */
interface FrameTime {
  readonly nowMs: number;
  readonly shownMs: number;
}

export function pictureOf(report: IncidentReport, time: FrameTime): Picture {
  const { nowMs } = time;
  const members = lastAtOrBefore(report.members, nowMs) ?? report.members[0];
  const isMember = (id: number) =>
    members === undefined || members.voters.includes(id) || members.learners.includes(id);
  const shown = report.nodes.filter((node) => isMember(node.id) || isRecorded(node, nowMs));
  const cuts = report.cuts.filter(({ span }) => span[0] <= nowMs && nowMs < span[1]);
  const nodes = shown.map((node) => ({
    ...drawnNodeAt(node, { report, members, nowMs }),
    reaches: shown.map(({ id }) => id).filter((id) =>
      id !== node.id && !cuts.some(({ from, to }) => from === node.id && to === id)
    ),
  }));
  return { nowMs, nodes, messages: drawnMessagesAt(report, time) };
}

function lastAtOrBefore<Thing extends { readonly atMs: number }>(
  items: readonly Thing[],
  nowMs: number,
): Thing | undefined {
  return items[countUntil(items, nowMs, ({ atMs }) => atMs) - 1];
}

function isRecorded({ runs }: ReportNode, nowMs: number): boolean {
  return (runs[countUntil(runs, nowMs, ([fromMs]) => fromMs) - 1]?.[1] ?? -1) >= nowMs;
}

function drawnNodeAt(
  node: ReportNode,
  { report, members, nowMs }: {
    report: IncidentReport;
    members: Members | undefined;
    nowMs: number;
  },
): Omit<DrawnNode, "reaches"> {
  const { id, states, logs } = node;
  const { role, term, votedFor, termRuns } = lastAtOrBefore(states, nowMs) ?? UNKNOWN;
  const [, baseIndex = 0, lastIndex = 0, commitIndex = 0] =
    logs[countUntil(logs, nowMs, ([atMs]) => atMs) - 1] ?? [];
  const isVoter = members?.voters.includes(id) ?? true;
  const fault = report.moments.findLast(({ kind, atMs, untilMs = atMs, nodes }) =>
    atMs <= nowMs && (nowMs < untilMs || untilMs === report.durationMs) && kind in FAULTS &&
    nodes.includes(id)
  );
  const gapNote = isRecorded(node, nowMs) ? "" : role === "unknown" ? "unknown" : "not recorded";
  const firstKnown = Math.max(baseIndex + 1, termRuns[0]?.firstIndex ?? Infinity);
  const length = Math.max(0, Math.min(ENTRIES_MAX, lastIndex - firstKnown + 1));
  const entries = Array.from({ length }, (_, at) => {
    const index = lastIndex - length + 1 + at;
    const run = termRuns.findLast(({ firstIndex }) => firstIndex <= index);
    return { index, term: run?.term ?? 0, text: "" };
  });
  const isPaused = fault?.kind === "stood_still";
  return {
    id,
    term,
    isVoter,
    lastIndex,
    commitIndex,
    entries,
    role: isPaused ? "unreachable" : role === "follower" && !isVoter ? "learner" : ROLES[role],
    isPreCandidate: role === "preCandidate",
    note: fault === undefined ? gapNote : FAULTS[fault.kind]!,
    votedFor: votedFor || null,
    timer: null,
    firstIndex: baseIndex + 1,
    ...(members?.witness === id &&
      { witnessState: !isVoter ? "no vote" : lastIndex > baseIndex ? "active" : "idle" }),
  };
}

function drawnMessagesAt(
  { messages }: IncidentReport,
  { nowMs, shownMs }: FrameTime,
): DrawnMessage[] {
  const count = countUntil(messages, nowMs, ([sentMs]) => sentMs);
  const drawn: DrawnMessage[] = [];
  for (let at = count - 1; at >= Math.max(0, count - SCANNED_MAX); at -= 1) {
    const [sentMs, from, to, kind, fate] = messages[at]!;
    const arrivesMs = sentMs + Math.max(shownMs, typeof fate === "number" ? fate : 0);
    if (arrivesMs < nowMs || (drawn.length >= MESSAGES_MAX && kind !== "vote")) continue;
    const isLost = typeof fate !== "number";
    drawn.push({ key: `${at}`, from, to, kind, text: kind, sentMs, arrivesMs, isLost });
  }
  return drawn.reverse();
}
