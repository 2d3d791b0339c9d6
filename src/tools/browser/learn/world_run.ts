/**
 * Runs the tutorial's simulation forward, and records a frame after each step. Displaying an
 * earlier time therefore needs no new simulation.
 *
 * @module
 */
import type { Configuration } from "../../../base/types.ts";
import { countUntil } from "../parts/count_until.ts";
import type { DrawnNode, Picture } from "../parts/picture.ts";
import type { Action, Scenario, TimedAction, WorldEvent, WorldFacts } from "./world.ts";
import { perform } from "./world_actions.ts";
import { type TimedMessage, WorldCluster } from "./world_cluster.ts";
import { captureNode, type NodeCapture, sortedMemberIds } from "./world_capture.ts";
import {
  describeChange,
  describeMembers,
  describeRejectedPreVote,
  isRejectedPreVote,
  messageKind,
  messageLabel,
} from "./world_events.ts";

interface WorldFrame {
  readonly atMs: number;
  readonly nodeCaptures: readonly NodeCapture[];
  readonly messages: readonly TimedMessage[];
  /** The number of committed entries. */
  readonly committedCount: number;
  readonly configuration: Configuration;
  readonly hasCutLinks: boolean;
  /** The number of events recorded up to this frame. */
  eventCount: number;
}

export class WorldRun {
  /** The time up to which the simulation has run. */
  nowMs = 0;
  readonly actions: TimedAction[] = [];
  readonly events: WorldEvent[] = [];
  violation: string | null = null;
  readonly #scenario: Scenario;
  #cluster: WorldCluster;
  readonly #frames: WorldFrame[] = [];

  constructor(scenario: Scenario) {
    this.#scenario = scenario;
    this.#cluster = new WorldCluster(scenario);
    this.#recordFrame();
    this.play(scenario.before);
    this.advanceTo(scenario.startMs);
  }

  play(actions: readonly TimedAction[]): void {
    for (const { atMs, action } of actions) {
      this.advanceTo(atMs);
      this.act(action);
    }
  }

  advanceTo(atMs: number): void {
    while (this.violation === null && this.#cluster.nextStepMs <= atMs) {
      this.#catchSafetyViolation(() => {
        this.#cluster.runNextStep();
        this.nowMs = this.#cluster.nowMs;
        this.#recordFrame();
      });
    }
    if (this.violation === null) this.nowMs = Math.max(this.nowMs, atMs);
  }

  /** Does nothing if no message or timer is pending. */
  step(): void {
    const { nextStepMs } = this.#cluster;
    if (nextStepMs < Infinity) this.advanceTo(nextStepMs);
  }

  /**
   * Rewinds to `atMs` and discards everything after it. A Raft core cannot be rewound, so a new
   * cluster replays the actions, without recording frames.
   */
  rewind(atMs: number): void {
    const later = this.actions.findIndex((one) => one.atMs > atMs);
    if (later >= 0) this.actions.length = later;
    this.#cluster = new WorldCluster(this.#scenario);
    for (const { atMs: doneMs, action } of this.actions) {
      this.#cluster.advanceTo(doneMs);
      perform(this.#cluster, action);
    }
    this.#cluster.advanceTo(atMs);
    this.#frames.length = this.#frameIndexAt(atMs) + 1;
    this.events.length = this.#frames.at(-1)!.eventCount;
    this.violation = null;
    this.nowMs = atMs;
  }

  act(action: Action): void {
    if (this.violation !== null) return;
    if ("node" in action) this.#cluster.node(action.node);
    this.actions.push({ atMs: this.nowMs, action });
    this.#catchSafetyViolation(() => {
      const position = this.events.length;
      this.#cluster.advanceTo(this.nowMs);
      const text = perform(this.#cluster, action);
      this.#recordFrame(true);
      // List the action before the events that it caused.
      this.events.splice(position, 0, { atMs: this.nowMs, text });
      this.#frames.at(-1)!.eventCount = this.events.length;
    });
  }

  /** Returns the time of the last frame before `atMs`, or 0 if there is none. */
  previousFrameMs(atMs: number): number {
    return this.#frames[this.#frameIndexAt(atMs - 1)]?.atMs ?? 0;
  }

  /** Returns the time of the first frame after `atMs`, or undefined if none is recorded yet. */
  nextFrameMs(atMs: number): number | undefined {
    return this.#frames[this.#frameIndexAt(atMs) + 1]?.atMs;
  }

  factsAt(atMs: number): Omit<WorldFacts, "actions"> {
    const frame = this.#frames[this.#frameIndexAt(atMs)]!;
    const { committed } = this.#cluster.checker;
    return {
      nowMs: atMs,
      picture: frameToPicture(frame, atMs),
      committed: committed.slice(0, frame.committedCount)
        .filter(({ configuration, isNoop }) => configuration === undefined && isNoop !== true)
        .map(({ payload }) => payload),
      voters: sortedMemberIds(frame.configuration.voters),
      hasCutLinks: frame.hasCutLinks,
      events: this.events.slice(0, frame.eventCount),
      violation: atMs < this.nowMs ? null : this.violation,
    };
  }

  /** Runs a step, and records a safety violation if the checker throws. */
  #catchSafetyViolation(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.violation = error instanceof Error ? error.message : String(error);
      this.#addEvent(`Safety violation (a bug in this program): ${this.violation}`);
      const last = this.#frames.at(-1)!;
      this.#frames.push({ ...last, atMs: this.nowMs, eventCount: this.events.length });
    }
  }

  #addEvent(text: string): void {
    this.events.push({ atMs: this.nowMs, text });
  }

  /** A user action can affect any node, so all nodes are captured again after one. */
  #recordFrame(isAction = false): void {
    const cluster = this.#cluster;
    const last = this.#frames.at(-1);
    const nodeCaptures = [...cluster.nodes.values()].map((node, position) => {
      const before = last?.nodeCaptures[position];
      if (before !== undefined && !isAction && !cluster.changedNodes.has(node.id)) return before;
      const capture = captureNode(cluster, node, before);
      const text = before === undefined ? null : describeChange(before, capture, this.nowMs);
      if (text !== null) this.#addEvent(text);
      return capture;
    });
    cluster.changedNodes.clear();
    const messages = cluster.visibleMessages;
    for (const sent of messages) {
      if (!isRejectedPreVote(sent.message)) continue;
      if (last?.messages.some(({ number }) => number === sent.number)) continue;
      // The request that has just arrived was the oldest message on its link.
      const request = last!.messages.find(({ from, to }) => from === sent.to && to === sent.from)!;
      this.#addEvent(describeRejectedPreVote(cluster.node(sent.from), request));
    }
    const { committed } = cluster.checker;
    let configuration = last?.configuration ?? cluster.node(1).core.configuration;
    for (let position = last?.committedCount ?? 0; position < committed.length; position += 1) {
      const entry = committed[position]!;
      if (entry.configuration !== undefined) {
        const text = describeMembers(configuration, entry.configuration);
        configuration = entry.configuration;
        if (text !== null) this.#addEvent(text);
      } else if (entry.isNoop !== true) {
        this.#addEvent(`A majority has stored "${entry.payload}": it is committed`);
      }
    }
    if (last?.atMs === this.nowMs) this.#frames.pop();
    this.#frames.push({
      atMs: this.nowMs,
      nodeCaptures,
      messages,
      committedCount: committed.length,
      configuration,
      hasCutLinks: cluster.cutLinks.size > 0,
      eventCount: this.events.length,
    });
  }

  /** Returns the index of the last frame at or before `atMs`. */
  #frameIndexAt(atMs: number): number {
    return countUntil(this.#frames, atMs, (frame) => frame.atMs) - 1;
  }
}

function frameToPicture({ nodeCaptures, messages }: WorldFrame, nowMs: number): Picture {
  return {
    nowMs,
    nodes: nodeCaptures.map((capture) => drawnNode(capture, nowMs)),
    messages: messages.filter(({ sentMs, arrivesMs, lostMs }) =>
      sentMs <= nowMs && (lostMs > nowMs || arrivesMs > nowMs)
    ).map(({ number, from, to, message, sentMs, arrivesMs, lostMs }) => ({
      key: `${number}`,
      from,
      to,
      kind: messageKind(message),
      text: messageLabel(message),
      sentMs,
      arrivesMs,
      isLost: lostMs <= nowMs,
    })),
  };
}

function drawnNode({ drawnNode: drawn, electionDeadline }: NodeCapture, nowMs: number): DrawnNode {
  if (electionDeadline === null) return { ...drawn, timer: null };
  const { atMs, durationMs } = electionDeadline;
  return { ...drawn, timer: { leftMs: Math.max(0, atMs - nowMs), durationMs } };
}
