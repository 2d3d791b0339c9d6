/**
 * Builds the `Picture` (the nodes and messages to draw) from the statuses that nodes report several
 * times per second.
 *
 * Real messages take much less than a millisecond. They are drawn slowed down and slightly delayed,
 * so that the animation is continuous between two updates. Under load, some messages are skipped.
 *
 * @module
 */
import type { LiveMember, LiveView, LiveWitness } from "../../../wire/pages/live_view.ts";
import type { ShownMessage } from "../../../wire/messages/node_activity.ts";
import type { DrawnEntry, DrawnMessage, DrawnNode, Picture } from "../parts/picture.ts";
import { leaderOf } from "./situation.ts";

/** How long a message is shown in flight. */
const FLIGHT_MS = 500;
/** The delay before a message is drawn. The next update arrives within this time. */
const DELAY_MS = 600;
/** The minimum interval between two drawn messages of the same kind on the same link. */
const GAP_MS = 220;
const ENTRIES_MAX = 60;

/** The last known state of a node, kept while the node is unreachable. */
type LastKnownState = Pick<LiveMember, "status" | "activity">;

export class LivePicture {
  readonly #lastKnownByNode = new Map<number, LastKnownState>();
  readonly #messageCounts = new Map<number, number>();
  readonly #messageDrawnAtMs = new Map<string, number>();
  #messages: readonly DrawnMessage[] = [];

  /** Merges a new view, and returns the picture at `nowMs`. */
  update(view: LiveView, nowMs: number, entriesPerBox: number): Picture {
    for (const { id, status, activity } of view.members) {
      if (status !== null) this.#lastKnownByNode.set(id, { status, activity });
    }
    this.#messages = [
      ...this.#messages.filter(({ arrivesMs }) => arrivesMs > nowMs),
      ...view.members.flatMap((member) => this.#newMessages(member, view, nowMs)),
    ];
    const nodes = view.members.map((member) => {
      const known = this.#lastKnownByNode.get(member.id) ?? { status: null, activity: null };
      const node = drawNode(member, known, { entriesPerBox, leader: leaderOf(view) });
      return member.id === view.witness?.id ? asWitness(node, view.witness, known) : node;
    });
    return { nowMs, nodes: nodes.sort((a, b) => a.id - b.id), messages: this.#messages };
  }

  #newMessages(member: LiveMember, view: LiveView, nowMs: number): DrawnMessage[] {
    const { id, activity, ageMs } = member;
    if (activity === null || member.status === null) return [];
    const before = this.#messageCounts.get(id) ?? 0;
    // A node resets its message counter if it has not been polled for a while.
    const counted = activity.messageCount < before ? 0 : before;
    this.#messageCounts.set(id, activity.messageCount);
    return activity.messages.filter(({ number }) => number > counted).flatMap((message) => {
      const { to } = message;
      const kind = message.agrees === null ? message.kind : "answer";
      // Draw a response only after the animation of its request has ended.
      const delayMs = kind === "answer" ? DELAY_MS + FLIGHT_MS : DELAY_MS;
      const sentMs = nowMs - (ageMs ?? 0) - message.ageMs + delayMs;
      const link = `${id} ${to} ${kind} ${message.kind}`;
      if (sentMs - (this.#messageDrawnAtMs.get(link) ?? -Infinity) < GAP_MS) return [];
      this.#messageDrawnAtMs.set(link, sentMs);
      const isLost = view.members.find((other) => other.id === to)?.status === null;
      return [{
        key: `${id} ${message.number} ${Math.round(sentMs)}`,
        from: id,
        to,
        kind,
        text: messageText(message),
        sentMs,
        arrivesMs: sentMs + FLIGHT_MS,
        isLost,
      }];
    });
  }
}

function messageText({ kind, entries, firstIndex, agrees }: ShownMessage): string {
  if (kind === "vote" && agrees !== null) return agrees ? "vote granted" : "vote rejected";
  if (kind !== "entries") return kind;
  return entries === 1 ? `entry ${firstIndex}` : `${entries} entries, starting at ${firstIndex}`;
}

/** A witness shows only the entries after its base snapshot, because it stores no others. */
function asWitness(
  node: DrawnNode,
  { isCalled }: LiveWitness,
  { status }: LastKnownState,
): DrawnNode {
  const stores = status !== null && status.lastIndex >= status.firstIndex;
  return {
    ...node,
    witnessState: !node.isVoter ? "no vote" : isCalled ? "active" : "idle",
    entries: stores ? node.entries.filter(({ index }) => index >= node.firstIndex) : [],
  };
}

function drawNode(
  { id, isVoter, status, lag }: LiveMember,
  known: LastKnownState,
  { entriesPerBox, leader }: {
    readonly entriesPerBox: number;
    readonly leader: LiveMember | null;
  },
): DrawnNode {
  const { status: last, activity } = known;
  // Prefer the leader's view of this node's progress, because the leader's values for all nodes are
  // from the same instant.
  const led = lag === null || leader === null ? null : leader.status!;
  const lastIndex = led === null ? last?.lastIndex ?? 0 : led.lastIndex - lag!;
  const commitIndex = led === null ? last?.commitIndex ?? 0 : Math.min(lastIndex, led.commitIndex);
  const box = (index: number) => Math.ceil(index / entriesPerBox);
  const entries: DrawnEntry[] = [];
  const runs = activity?.termRuns ?? [];
  const from = Math.max(box(runs[0]?.firstIndex ?? 1), box(lastIndex) - ENTRIES_MAX + 1);
  for (let index = from; runs.length > 0 && index <= box(lastIndex); index += 1) {
    const newest = Math.min(lastIndex, index * entriesPerBox);
    const run = runs.findLast(({ firstIndex }) => firstIndex <= newest) ?? runs[0]!;
    entries.push({ index, term: run.term, text: "" });
  }
  return {
    id,
    isVoter,
    role: status?.role ?? "unreachable",
    // The status does not distinguish a pre-vote, but only a finished election leaves entries.
    isPreCandidate: runs.at(-1)?.term === last?.term,
    note: "",
    term: last?.term ?? 0,
    votedFor: activity?.votedFor || null,
    timer: status === null ? null : activity?.electionTimer ?? null,
    firstIndex: box(last?.firstIndex ?? 1),
    lastIndex: box(lastIndex),
    commitIndex: box(commitIndex),
    entries,
    reaches: status?.reaches ?? [],
  };
}
