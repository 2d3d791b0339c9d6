/**
 * The watcher of the times in which no write could succeed. A cluster shows that one can where
 * more is committed, and durable at the leader, which answers only then; and, while nobody writes,
 * where a majority with room answers a leader that is done with all that it has.
 *
 * @module
 */
import { STORY_MOMENTS_MAX } from "../../limits.ts";
import type { Index, NodeId, Term } from "../../types.ts";
import type { IncidentHappening } from "../incident_file.ts";
import type { Figure, Scene, Watcher } from "./scene.ts";
import { type Moment, WEIGHTS } from "./story.ts";
import { lasting } from "./wording.ts";

interface Outage {
  readonly fromMs: number;
  readonly untilMs: number;
  readonly voters: readonly NodeId[];
  /** Who leads behind it, and whether in a new term; null where the recording ends in it. */
  readonly end: { readonly leaderId: NodeId | null; readonly isNew: boolean } | null;
  readonly hasLeader: boolean;
}

export class Outages implements Watcher {
  readonly #scene: Scene;
  readonly #outages: Outage[] = [];
  /** When each node has last answered the leader of the latest term. */
  readonly #answeredMs = new Map<NodeId, number>();
  /** When the cluster was last able, and in which term; null while nobody records. */
  #able: { atMs: number; term: Term | null } | null = null;
  #commitIndex: Index = 0;

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  see(happening: IncidentHappening, node: Figure): void {
    const scene = this.#scene;
    const { nowMs } = scene;
    if (happening.type === "log" && scene.isStanding) {
      this.#commitIndex = Math.max(this.#commitIndex, happening.commitIndex);
      // A new cluster has not been able yet.
      if (!node.isNew || node.starts.at(-1) !== nowMs) this.#able ??= { atMs: nowMs, term: null };
    } else if (happening.type === "effects") {
      const { leaderId } = node;
      if (leaderId !== null && leaderId !== node.id && scene.node(leaderId).isRecording) return;
      const doneIndex = Math.min(happening.commitIndex, happening.durableIndex);
      if (doneIndex > this.#commitIndex) {
        this.#commitIndex = doneIndex;
        this.#isAble(nowMs, node);
      } else if (node.role === "leader" && !node.isFull && doneIndex === happening.lastIndex) {
        const times = scene.voters.map((id) =>
          id === node.id ? nowMs : this.#answeredMs.get(id) ?? -Infinity
        );
        this.#isAble(times.sort((a, b) => b - a)[times.length >> 1] ?? 0, node);
      }
    } else if (happening.type === "input" && happening.input.type === "message") {
      const { from, message } = happening.input;
      if (message.term !== node.term || message.term < (this.#able?.term ?? 0)) return;
      if (message.type === "appendEntriesResponse" && !message.storageFull) {
        this.#answeredMs.set(from, nowMs);
      }
      // A leader that does not record is believed.
      const isIdle = message.type === "appendEntriesRequest" && !scene.node(from).isRecording &&
        message.leaderCommit >= node.lastIndex && node.termRuns.at(-1)?.term === node.term;
      if (isIdle) this.#isAble(nowMs, node);
    } else if (happening.type === "end") {
      if ([...scene.nodes.values()].some((other) => other !== node && other.isRecording)) return;
      const fromMs = this.#able?.atMs ?? nowMs;
      if (nowMs - fromMs > scene.electionTimeoutMs) this.#add(fromMs, nowMs, null);
      this.#able = null;
    }
  }

  /** To be called when all other moments are told. */
  finish(): void {
    const moments = this.#scene.moments();
    for (const outage of this.#outages) this.#tell(outage, moments);
  }

  #isAble(atMs: number, { term, leaderId }: Figure): void {
    // Answers from before a gap prove nothing.
    if (atMs < this.#scene.nowMs - this.#scene.electionTimeoutMs) return;
    const able = this.#able ??= { atMs, term };
    if (atMs < able.atMs || term < (able.term ?? 0)) return;
    const isNew = able.term !== null && term > able.term;
    if (isNew || atMs - able.atMs > this.#scene.electionTimeoutMs) {
      this.#add(able.atMs, atMs, { leaderId, isNew });
    }
    able.atMs = atMs;
    able.term = term;
  }

  #add(fromMs: number, untilMs: number, end: Outage["end"]): void {
    if (this.#outages.length === STORY_MOMENTS_MAX) return void (this.#scene.droppedCount += 1);
    const { voters, nodes } = this.#scene;
    const hasLeader = [...nodes.values()].some(({ role, runs }) =>
      role === "leader" && (runs.at(-1)?.[1] ?? 0) > untilMs - this.#scene.electionTimeoutMs
    );
    this.#outages.push({ fromMs, untilMs, voters, end, hasLeader });
  }

  #tell({ fromMs, untilMs, voters, end, hasLeader }: Outage, moments: readonly Moment[]): void {
    const scene = this.#scene;
    // While nobody writes, the last proof is some heartbeats older than what ended it.
    const latestMs = Math.min(untilMs, fromMs + scene.electionTimeoutMs / 2);
    const during = moments.filter(({ weight, atMs, untilMs: endMs = atMs }) =>
      weight >= WEIGHTS.notable && atMs <= untilMs && endMs >= fromMs
    );
    const atMs = during.find(({ atMs }) => atMs >= fromMs && atMs <= latestMs)?.atMs ?? fromMs;
    const middleMs = (atMs + untilMs) / 2;
    const isKnown = (id: NodeId): boolean =>
      scene.node(id).hasRecorded(middleMs, middleMs) ||
      during.some(({ kind, nodes }) => nodes[0] === id && /^(ended|stopped|failed)$/.test(kind));
    // Those of whom nothing is known may have been a majority with a leader of their own.
    const isSure = 2 * voters.filter((id) => !isKnown(id)).length <= voters.length;
    const what = isSure ? "No write could succeed" : "The nodes that recorded saw no write commit";
    const until = end === null
      ? `, up to where the recording ends${hasLeader ? "" : ": nobody led"}`
      : end.isNew && end.leaderId !== null
      ? `, until node ${end.leaderId} had taken over`
      : "";
    const isLong = untilMs - atMs >= scene.electionTimeoutMs;
    scene.tell({
      kind: "no_commit",
      atMs,
      untilMs,
      nodes: [],
      weight: isLong ? WEIGHTS.trouble : WEIGHTS.notable,
      text: `${what} for ${lasting(untilMs - atMs)}${until}.`,
    });
  }
}
