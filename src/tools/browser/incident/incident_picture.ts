/**
 * Computes the `Picture` (the nodes and messages to draw) for one point in time of an incident.
 *
 * @module
 */
import type {
  Members,
  MomentKind,
  NodeState,
  Story,
  StoryNode,
} from "../../incident/story/story.ts";
import type { DrawnMessage, DrawnNode, DrawnRole, Picture } from "../parts/picture.ts";
import { countUntil } from "./axis.ts";

/** The maximum number of entries drawn from the end of each log. */
export const ENTRIES_MAX = 24;

/** The limits on messages drawn at once (votes are exempt) and on messages searched for them. */
const [MESSAGES_MAX, LOOKED_AT_MAX] = [48, 2_000];

/** The label shown on a node while a fault of each kind lasts. */
export const AILMENTS: Readonly<Partial<Record<MomentKind, string>>> = {
  "ended": "down",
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
  down: "silent",
  silent: "silent",
  unknown: "silent",
};

/** The time to draw. Each message stays in flight for at least `shownMs`. */
interface Look {
  readonly nowMs: number;
  readonly shownMs: number;
}

export function pictureOf(story: Story, look: Look): Picture {
  const { nowMs } = look;
  const members = lastUntil(story.members, nowMs) ?? story.members[0];
  const isMember = (id: number) =>
    members === undefined || members.voters.includes(id) || members.learners.includes(id);
  const shown = story.nodes.filter((node) => isMember(node.id) || isRecorded(node, nowMs));
  const cuts = story.cuts.filter(({ span }) => span[0] <= nowMs && nowMs < span[1]);
  const nodes = shown.map((node) => ({
    ...nodeOf(node, { story, members, nowMs }),
    reaches: shown.map(({ id }) => id).filter((id) =>
      id !== node.id && !cuts.some(({ from, to }) => from === node.id && to === id)
    ),
  }));
  return { nowMs, nodes, messages: messagesOf(story, look) };
}

function lastUntil<Thing extends { readonly atMs: number }>(
  things: readonly Thing[],
  nowMs: number,
): Thing | undefined {
  return things[countUntil(things, nowMs, ({ atMs }) => atMs) - 1];
}

function isRecorded({ runs }: StoryNode, nowMs: number): boolean {
  return (runs[countUntil(runs, nowMs, ([fromMs]) => fromMs) - 1]?.[1] ?? -1) >= nowMs;
}

function nodeOf(
  node: StoryNode,
  { story, members, nowMs }: { story: Story; members: Members | undefined; nowMs: number },
): Omit<DrawnNode, "reaches"> {
  const { id, states, logs } = node;
  const { role, term, votedFor, termRuns } = lastUntil(states, nowMs) ?? UNKNOWN;
  const [, baseIndex = 0, lastIndex = 0, commitIndex = 0] =
    logs[countUntil(logs, nowMs, ([atMs]) => atMs) - 1] ?? [];
  const isVoter = members?.voters.includes(id) ?? true;
  const ailment = story.moments.findLast(({ kind, atMs, untilMs = atMs, nodes }) =>
    atMs <= nowMs && (nowMs < untilMs || untilMs === story.durationMs) && kind in AILMENTS &&
    nodes.includes(id)
  );
  const hearsay = isRecorded(node, nowMs) ? "" : role === "unknown" ? "unknown" : "not recorded";
  const firstKnown = Math.max(baseIndex + 1, termRuns[0]?.firstIndex ?? Infinity);
  const length = Math.max(0, Math.min(ENTRIES_MAX, lastIndex - firstKnown + 1));
  const entries = Array.from({ length }, (_, place) => {
    const index = lastIndex - length + 1 + place;
    const run = termRuns.findLast(({ firstIndex }) => firstIndex <= index);
    return { index, term: run?.term ?? 0, text: "" };
  });
  // Hide a vote after the candidate has won that term, even if that leader has failed since.
  const isDecided = story.nodes.find((other) => other.id === votedFor)?.states
    .some((state) => state.role === "leader" && state.term === term && state.atMs <= nowMs);
  const isStill = ailment?.kind === "stood_still";
  return {
    id,
    term,
    isVoter,
    lastIndex,
    commitIndex,
    entries,
    role: isStill ? "silent" : role === "follower" && !isVoter ? "learner" : ROLES[role],
    note: ailment === undefined ? hearsay : AILMENTS[ailment.kind]!,
    votedFor: isDecided ? null : votedFor || null,
    timer: null,
    firstIndex: baseIndex + 1,
    ...(members?.witness === id &&
      { duty: !isVoter ? "no vote" : lastIndex > baseIndex ? "active" : "idle" }),
  };
}

function messagesOf({ messages }: Story, { nowMs, shownMs }: Look): DrawnMessage[] {
  const count = countUntil(messages, nowMs, ([sentMs]) => sentMs);
  const drawn: DrawnMessage[] = [];
  for (let place = count - 1; place >= Math.max(0, count - LOOKED_AT_MAX); place -= 1) {
    const [sentMs, from, to, kind, fate] = messages[place]!;
    const arrivesMs = sentMs + Math.max(shownMs, typeof fate === "number" ? fate : 0);
    if (arrivesMs < nowMs || (drawn.length >= MESSAGES_MAX && kind !== "vote")) continue;
    const isLost = typeof fate !== "number";
    drawn.push({ key: `${place}`, from, to, kind, text: kind, sentMs, arrivesMs, isLost });
  }
  return drawn.reverse();
}
