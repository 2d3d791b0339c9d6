/**
 * The state that the analyzers of an incident share: the current state of each node, and the
 * timeline events found so far.
 *
 * Each analyzer looks for one kind of fault. It receives each record before the shared state is
 * updated, so it can compare the record with the node's previous state.
 *
 * @module
 */
import { FAULT_EVENTS, IDLE_MS } from "../../../server/black_box/black_box.ts";
import type { Input } from "../../../core/consensus/input.ts";
import type { Message } from "../../../core/consensus/messages.ts";
import {
  TIMELINE_EVENTS_MAX,
  TIMELINE_NODES_MAX,
  TIMELINE_RUNS_MAX,
  TIMELINE_STATES_MAX,
} from "../../../base/limits.ts";
import type { Index, NodeId, Term, TermRun } from "../../../base/types.ts";
import {
  corruptIncidentError,
  type IncidentHeader,
  type IncidentRecord,
} from "../incident_file.ts";
import type { LogState, Members, NodeState, Span, TimelineEvent } from "./report.ts";
import { Downsampler } from "./downsampler.ts";
import { durationText } from "./wording.ts";

export interface Analyzer {
  visit(record: IncidentRecord, node: NodeView): void;
  /** Called after the last record. Reports the faults that have not ended. */
  finish?(): void;
}

type NodeMoment = Pick<TimelineEvent, "kind" | "weight" | "text"> & { readonly atMs?: number };

/** Events with the same key are merged if they are closer than this. */
const REPEAT_MS = 5_000;

/**
 * Limits per node: the inputs buffered until the next `effects` record, and the most recent terms
 * retained from its log.
 */
const [INPUTS_MAX, TERM_RUNS_MAX] = [256, 4];

/**
 * An idle flight recorder stops writing after `IDLE_MS`. Its last write can be this much earlier.
 */
const IDLE_MARGIN_MS = 2_000;

/** The state of one node at the current position in the recording. */
export class NodeView {
  readonly id: NodeId;
  readonly recordedSpans: [fromMs: number, untilMs: number][] = [];
  /** The periods in which a timer was due, but the node did not run. */
  readonly pauses: Span[] = [];
  isRecording = false;
  readonly startTimesMs: number[] = [];
  /** True if the latest start was the first start with this data directory. */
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
  /** The last log change or fault. Both make the flight recorder keep writing. */
  lastActivityMs = -Infinity;
  /**
   * The inputs since the last `effects` record, except AppendEntries messages of the current term.
   */
  inputs: Input[] = [];

  constructor(id: NodeId) {
    this.id = id;
  }

  hasRecorded(fromMs: number, untilMs: number): boolean {
    const run = this.recordedSpans.findLast(([beginMs]) => beginMs <= fromMs);
    return run !== undefined && run[1] >= untilMs;
  }

  /**
   * True if the flight recorder may have stopped writing at `atMs` because the node was idle. The
   * node may then have kept running for any length of time.
   */
  mayBeIdle(atMs: number): boolean {
    return atMs - this.lastActivityMs > IDLE_MS - IDLE_MARGIN_MS;
  }

  /** True if `inputs` has an input of this type, or the expiry of the timer with this name. */
  hasInput(what: string): boolean {
    return this.inputs.some((input) =>
      (input.type === "timer" ? input.timer : input.type) === what
    );
  }
}

interface RepeatedEvent {
  /**
   * The most serious event of the series, with the start time of the first. `lengthMs` is the
   * duration of the most serious event.
   */
  first: TimelineEvent;
  lengthMs: number;
  untilMs: number;
  count: number;
}

export class AnalysisContext {
  readonly header: IncidentHeader;
  nowMs = 0;
  /** True during the records that begin a section. They describe existing state, not changes. */
  isInitialState = false;
  heartbeatMs = 100;
  electionTimeoutMs = 1_000;
  /** Null if the recording does not include the bootstrap. */
  bootstrapMs: number | null = null;
  readonly nodes = new Map<NodeId, NodeView>();
  readonly members: Members[] = [];
  readonly nodeStates = new Downsampler<readonly [NodeId, NodeState]>(TIMELINE_STATES_MAX / 4);
  readonly logStates = new Downsampler<readonly [NodeId, LogState]>(TIMELINE_STATES_MAX);
  droppedCount = 0;
  #timelineEvents: TimelineEvent[] = [];
  readonly #repeatedEvents = new Map<string, RepeatedEvent>();

  constructor(header: IncidentHeader) {
    this.header = header;
  }

  node(id: NodeId): NodeView {
    let node = this.nodes.get(id);
    if (node !== undefined) return node;
    if (this.nodes.size === TIMELINE_NODES_MAX) {
      throw corruptIncidentError(`it has over ${TIMELINE_NODES_MAX} nodes`);
    }
    this.nodes.set(id, node = new NodeView(id));
    return node;
  }

  get voters(): readonly NodeId[] {
    return this.members.at(-1)?.voters ?? [];
  }

  /** Adds an event to the timeline. Events may be added in any order. */
  addEvent(moment: TimelineEvent): void {
    if (this.#timelineEvents.push(moment) >= 2 * TIMELINE_EVENTS_MAX) this.#dropLeastSevere();
  }

  /** Reports an event that concerns one node. The default time is now. */
  addNodeEvent(id: NodeId, { kind, atMs = this.nowMs, weight, text }: NodeMoment): void {
    this.addEvent({ kind, atMs, nodes: [id], weight, text });
  }

  /**
   * Adds an event, or merges it with a recent event that has the same `key`. The most serious
   * occurrence supplies the text.
   */
  addOrMergeEvent(key: string, moment: TimelineEvent): void {
    const before = this.#repeatedEvents.get(key);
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
    if (before !== undefined) this.#reportRepeated(before);
    this.#repeatedEvents.set(key, {
      first: moment,
      lengthMs: untilMs - moment.atMs,
      untilMs,
      count: 1,
    });
  }

  /**
   * Returns the events in chronological order. Among simultaneous events the most serious comes
   * first, because it is treated as the cause.
   */
  sortedEvents(): TimelineEvent[] {
    for (const repeated of this.#repeatedEvents.values()) this.#reportRepeated(repeated);
    this.#repeatedEvents.clear();
    this.#dropLeastSevere();
    return this.#timelineEvents.toSorted((a, b) => a.atMs - b.atMs || b.weight - a.weight);
  }

  /** Saves the node's current state, which the report page shows from `atMs` on. */
  saveState(node: NodeView, atMs: number = this.nowMs): void {
    const { id, role, term, votedFor, termRuns } = node;
    this.nodeStates.add([id, { atMs, role, term, votedFor, termRuns }], atMs, id);
  }

  /** Updates the node's state, after all analyzers have processed the record. */
  applyRecord(record: IncidentRecord, node: NodeView): void {
    if (
      !node.isRecording && node.recordedSpans.push([this.nowMs, this.nowMs]) > TIMELINE_RUNS_MAX
    ) {
      throw corruptIncidentError(
        `node ${node.id} has more than ${TIMELINE_RUNS_MAX} recording periods`,
      );
    }
    node.recordedSpans.at(-1)![1] = this.nowMs;
    node.isRecording = record.type !== "end";
    const isActivity = (record.type === "begin" && record.options !== undefined) ||
      (record.type === "event" && FAULT_EVENTS.has(record.event)) ||
      (record.type === "effects" && record.lastIndex !== node.lastIndex);
    if (isActivity) node.lastActivityMs = this.nowMs;
    switch (record.type) {
      case "role": {
        const { role, term, votedFor, leaderId } = record;
        const isSame = role === node.role && term === node.term && votedFor === node.votedFor;
        Object.assign(node, { role, term, votedFor, leaderId });
        if (!isSame) this.saveState(node);
        return;
      }
      case "log": {
        const termRuns = record.termRuns.slice(-TERM_RUNS_MAX)
          .map(({ term, firstIndex }) => ({ term, firstIndex }));
        const isSame = JSON.stringify(termRuns) === JSON.stringify(node.termRuns);
        Object.assign(node, { termRuns, baseIndex: record.baseIndex });
        if (!isSame) this.saveState(node);
        return this.#recordLogIndexes(node, record);
      }
      case "effects":
        if (node.inputs.length > 0) node.inputs = [];
        return this.#recordLogIndexes(node, record);
      case "input": {
        const { input } = record;
        if (input.type === "storageRoom") node.isFull = input.isFull === true;
        if (input.type === "message") {
          this.#inferSenderState(this.node(input.from), input.message, node);
        }
        const isFlow = input.type === "message" && input.message.term === node.term &&
          input.message.type.startsWith("appendEntries");
        if (!isFlow && node.inputs.length < INPUTS_MAX) node.inputs.push(input);
      }
    }
  }

  /** Infers the state of a node that is not recording from a message that it sent to `receiver`. */
  #inferSenderState(node: NodeView, message: Message, receiver: NodeView): void {
    if (node.isRecording || (node.recordedSpans.at(-1)?.[1] ?? -Infinity) > this.nowMs - 1) return;
    let { role, term, termRuns } = node;
    if (message.type === "appendEntriesRequest") {
      [role, term] = ["leader", message.term];
      if (receiver.termRuns.at(-1)?.term === term) termRuns = receiver.termRuns;
      const lastIndex = Math.max(message.prevLogIndex, message.leaderCommit, node.lastIndex);
      this.#recordLogIndexes(node, { lastIndex, commitIndex: message.leaderCommit });
    } else if (message.type === "appendEntriesResponse") {
      [role, term] = ["follower", message.term];
      // The follower accepted, so its log has the same terms as the leader's log up to that entry
      // (Log Matching, §5.3).
      if (message.accepted) termRuns = receiver.termRuns;
      const lastIndex = message.accepted ? message.matchIndex : node.lastIndex;
      const known = Math.max(...[...this.nodes.values()].map(({ commitIndex }) => commitIndex));
      this.#recordLogIndexes(node, { lastIndex, commitIndex: Math.min(lastIndex, known) });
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
    this.saveState(node);
  }

  #recordLogIndexes(node: NodeView, now: Pick<NodeView, "lastIndex" | "commitIndex">): void {
    const { lastIndex, commitIndex } = now;
    if (lastIndex === node.lastIndex && commitIndex === node.commitIndex) return;
    node.lastIndex = lastIndex;
    node.commitIndex = commitIndex;
    const { id, baseIndex } = node;
    this.logStates.add([id, [this.nowMs, baseIndex, lastIndex, commitIndex]], this.nowMs, id);
  }

  #reportRepeated({ first, untilMs, count }: RepeatedEvent): void {
    if (count === 1) return this.addEvent(first);
    const elapsedText = durationText(untilMs - first.atMs);
    const text = `${first.text} This happened ${count} times in ${elapsedText}.`;
    this.addEvent({ ...first, untilMs, text });
  }

  #dropLeastSevere(): void {
    if (this.#timelineEvents.length <= TIMELINE_EVENTS_MAX) return;
    this.droppedCount += this.#timelineEvents.length - TIMELINE_EVENTS_MAX;
    this.#timelineEvents = this.#timelineEvents.sort((a, b) => b.weight - a.weight).slice(
      0,
      TIMELINE_EVENTS_MAX,
    );
  }
}
