/**
 * The scene of an incident while its turns pass: how each node stands now, and the moments so far.
 * Each watcher looks at one sort of trouble; it sees a happening before the scene takes it in.
 *
 * @module
 */
import { REST_MS, TROUBLE } from "../../../core/black_box/black_box.ts";
import type { Input } from "../../../core/consensus/input.ts";
import type { Message } from "../../../core/consensus/messages.ts";
import {
  STORY_MOMENTS_MAX,
  STORY_NODES_MAX,
  STORY_RUNS_MAX,
  STORY_STATES_MAX,
} from "../../../base/limits.ts";
import type { Index, NodeId, Term, TermRun } from "../../../base/types.ts";
import { damaged, type IncidentHappening } from "../incident_file.ts";
import type { LogState, Members, Moment, NodeState, Span } from "./story.ts";
import { Thinned } from "./thinned.ts";
import { lasting } from "./wording.ts";

/** What looks at all happenings, and tells the moments that it finds. */
export interface Watcher {
  see(happening: IncidentHappening, node: Figure): void;
  /** There are no more: it tells what has not ended. */
  finish?(): void;
}

/** What comes again within so many milliseconds is the same moment. */
const REPEAT_MS = 5_000;

/** So many of the inputs before a record of effects are kept, and of the terms of a log. */
const [INPUTS_MAX, TERM_RUNS_MAX] = [256, 4];

/** The last write of an idle flight recorder is up to this many milliseconds before `REST_MS`. */
const IDLE_MARGIN_MS = 2_000;

/** A node as it stands now. */
export class Figure {
  readonly id: NodeId;
  readonly runs: [fromMs: number, untilMs: number][] = [];
  /** When it took no turn although one was due. */
  readonly standstills: Span[] = [];
  isRecording = false;
  /** When its process started, as far as that is recorded. */
  readonly starts: number[] = [];
  /** The last of them was the first start of its data directory. */
  isNew = false;
  role: NodeState["role"] = "unknown";
  term: Term = 0;
  votedFor: NodeId = 0;
  leaderId: NodeId | null = null;
  termRuns: readonly TermRun[] = [];
  baseIndex: Index = 0;
  lastIndex: Index = 0;
  commitIndex: Index = 0;
  isFull = false;
  /** When its log last changed or it last recorded a fault. Either keeps its file up to date. */
  activeMs = -Infinity;
  /** What it was told since its last record of effects, but for the steady flow of entries. */
  inputs: Input[] = [];

  constructor(id: NodeId) {
    this.id = id;
  }

  /** Whether one run of its recording covers all of this time. */
  hasRecorded(fromMs: number, untilMs: number): boolean {
    const run = this.runs.findLast(([beginMs]) => beginMs <= fromMs);
    return run !== undefined && run[1] >= untilMs;
  }

  /**
   * Whether its flight recorder may have stopped writing at this time because the node was idle.
   * The node may then have run for any time after the end of its recording.
   */
  mayBeIdle(atMs: number): boolean {
    return atMs - this.activeMs > REST_MS - IDLE_MARGIN_MS;
  }

  /** Whether its present turn has such an input, or such a timer has run out in it. */
  wasTold(what: string): boolean {
    return this.inputs.some((input) =>
      (input.type === "timer" ? input.timer : input.type) === what
    );
  }
}

/** A moment that may come again. */
interface Repeated {
  /** The worst one, at the time of the first; and how long it lasted. */
  first: Moment;
  lengthMs: number;
  untilMs: number;
  count: number;
}

export class Scene {
  nowMs = 0;
  /** The present turn begins a stretch: it tells how its node stands, and no change. */
  isStanding = false;
  heartbeatMs = 100;
  electionTimeoutMs = 1_000;
  /** When the cluster first started; null where that is not recorded. */
  bornMs: number | null = null;
  readonly nodes = new Map<NodeId, Figure>();
  readonly members: Members[] = [];
  readonly states = new Thinned<readonly [NodeId, NodeState]>(STORY_STATES_MAX / 4);
  readonly logs = new Thinned<readonly [NodeId, LogState]>(STORY_STATES_MAX);
  /** How many moments there was no room for. */
  droppedCount = 0;
  #moments: Moment[] = [];
  readonly #repeated = new Map<string, Repeated>();

  /** The node with this id, which is known from now on. */
  node(id: NodeId): Figure {
    let node = this.nodes.get(id);
    if (node !== undefined) return node;
    if (this.nodes.size === STORY_NODES_MAX) throw damaged(`it has over ${STORY_NODES_MAX} nodes`);
    this.nodes.set(id, node = new Figure(id));
    return node;
  }

  /** The voters now. */
  get voters(): readonly NodeId[] {
    return this.members.at(-1)?.voters ?? [];
  }

  /** Adds a moment, in any order. */
  tell(moment: Moment): void {
    if (this.#moments.push(moment) >= 2 * STORY_MOMENTS_MAX) this.#dropLightest();
  }

  /** Adds a moment that is one with those of its `sort` shortly before. The worst speaks. */
  tellOnce(sort: string, moment: Moment): void {
    const before = this.#repeated.get(sort);
    const untilMs = moment.untilMs ?? moment.atMs;
    if (before !== undefined && moment.atMs - before.untilMs < REPEAT_MS) {
      const { first } = before;
      const lengthMs = untilMs - moment.atMs;
      const isWorse = (moment.weight - first.weight || lengthMs - before.lengthMs) > 0;
      if (isWorse) Object.assign(before, { first: { ...moment, atMs: first.atMs }, lengthMs });
      before.untilMs = Math.max(before.untilMs, untilMs);
      before.count += 1;
      return;
    }
    if (before !== undefined) this.#tellRepeated(before);
    this.#repeated.set(sort, { first: moment, lengthMs: untilMs - moment.atMs, untilMs, count: 1 });
  }

  /** The moments so far, in the order of time; of two at once the heavier one is the cause. */
  moments(): Moment[] {
    for (const repeated of this.#repeated.values()) this.#tellRepeated(repeated);
    this.#repeated.clear();
    this.#dropLightest();
    return this.#moments.toSorted((a, b) => a.atMs - b.atMs || b.weight - a.weight);
  }

  /** From `atMs` on the node is drawn as it stands now. */
  keepState(node: Figure, atMs: number = this.nowMs): void {
    const { id, role, term, votedFor, termRuns } = node;
    this.states.add([id, { atMs, role, term, votedFor, termRuns }], atMs, id);
  }

  /** Takes in what the watchers have seen. */
  take(happening: IncidentHappening, node: Figure): void {
    if (!node.isRecording && node.runs.push([this.nowMs, this.nowMs]) > STORY_RUNS_MAX) {
      throw damaged(`node ${node.id} has more than ${STORY_RUNS_MAX} recording periods`);
    }
    node.runs.at(-1)![1] = this.nowMs;
    node.isRecording = happening.type !== "end";
    const isActivity = (happening.type === "begin" && happening.options !== undefined) ||
      (happening.type === "event" && TROUBLE.has(happening.event)) ||
      (happening.type === "effects" && happening.lastIndex !== node.lastIndex);
    if (isActivity) node.activeMs = this.nowMs;
    switch (happening.type) {
      case "role": {
        const { role, term, votedFor, leaderId } = happening;
        const isSame = role === node.role && term === node.term && votedFor === node.votedFor;
        Object.assign(node, { role, term, votedFor, leaderId });
        if (!isSame) this.keepState(node);
        return;
      }
      case "log": {
        const termRuns = happening.termRuns.slice(-TERM_RUNS_MAX)
          .map(({ term, firstIndex }) => ({ term, firstIndex }));
        const isSame = JSON.stringify(termRuns) === JSON.stringify(node.termRuns);
        Object.assign(node, { termRuns, baseIndex: happening.baseIndex });
        if (!isSame) this.keepState(node);
        return this.#keepLog(node, happening);
      }
      case "effects":
        if (node.inputs.length > 0) node.inputs = [];
        return this.#keepLog(node, happening);
      case "input": {
        const { input } = happening;
        if (input.type === "storageRoom") node.isFull = input.isFull === true;
        if (input.type === "message") this.#hear(this.node(input.from), input.message, node);
        const isFlow = input.type === "message" && input.message.term === node.term &&
          input.message.type.startsWith("appendEntries");
        if (!isFlow && node.inputs.length < INPUTS_MAX) node.inputs.push(input);
      }
    }
  }

  /** A node that does not record is what its messages say. */
  #hear(node: Figure, message: Message, listener: Figure): void {
    if (node.isRecording || (node.runs.at(-1)?.[1] ?? -Infinity) > this.nowMs - 1) return;
    let { role, term, termRuns } = node;
    if (message.type === "appendEntriesRequest") {
      [role, term] = ["leader", message.term];
      if (listener.termRuns.at(-1)?.term === term) termRuns = listener.termRuns;
      const lastIndex = Math.max(message.prevLogIndex, message.leaderCommit, node.lastIndex);
      this.#keepLog(node, { lastIndex, commitIndex: message.leaderCommit });
    } else if (message.type === "appendEntriesResponse") {
      [role, term] = ["follower", message.term];
      // Logs that match at one entry match before it (§5.3).
      if (message.accepted) termRuns = listener.termRuns;
      const lastIndex = message.accepted ? message.matchIndex : node.lastIndex;
      const known = Math.max(...[...this.nodes.values()].map(({ commitIndex }) => commitIndex));
      this.#keepLog(node, { lastIndex, commitIndex: Math.min(lastIndex, known) });
    } else if (message.type === "requestVoteRequest") {
      [role, term] = message.preVote
        ? ["preCandidate", message.term - 1]
        : ["candidate", message.term];
    } else if (message.type === "requestVoteResponse" && !message.preVote) {
      if (message.voteGranted) [role, term] = ["follower", message.term];
    }
    const isSame = role === node.role && term === node.term &&
      termRuns.at(-1)?.term === node.termRuns.at(-1)?.term;
    if (isSame || term < node.term) return;
    Object.assign(node, { role, term, termRuns, votedFor: role === "candidate" ? node.id : 0 });
    this.keepState(node);
  }

  #keepLog(node: Figure, now: Pick<Figure, "lastIndex" | "commitIndex">): void {
    const { lastIndex, commitIndex } = now;
    if (lastIndex === node.lastIndex && commitIndex === node.commitIndex) return;
    node.lastIndex = lastIndex;
    node.commitIndex = commitIndex;
    const { id, baseIndex } = node;
    this.logs.add([id, [this.nowMs, baseIndex, lastIndex, commitIndex]], this.nowMs, id);
  }

  #tellRepeated({ first, untilMs, count }: Repeated): void {
    if (count === 1) return this.tell(first);
    const text = `${first.text} This happened ${count} times in ${lasting(untilMs - first.atMs)}.`;
    this.tell({ ...first, untilMs, text });
  }

  #dropLightest(): void {
    if (this.#moments.length <= STORY_MOMENTS_MAX) return;
    this.droppedCount += this.#moments.length - STORY_MOMENTS_MAX;
    this.#moments = this.#moments.sort((a, b) => b.weight - a.weight).slice(0, STORY_MOMENTS_MAX);
  }
}
