/**
 * Runs the tutorial's simulation forward, and records a frame after each step. Displaying an
 * earlier time therefore needs no new simulation.
 *
 * @module
 */
import type { Configuration, NodeId } from "../../../base/types.ts";
import type { DrawnNode, Picture } from "../parts/picture.ts";
import type { Action, Happening, Scenario, TimedAction, WorldFacts } from "./world.ts";
import { perform } from "./world_actions.ts";
import { type Journey, WorldCluster } from "./world_cluster.ts";
import { type NodeShot, takeShot } from "./world_shot.ts";
import { kindOf, membersStory, storyOf, wordsOf } from "./world_story.ts";

interface Frame {
  readonly atMs: number;
  readonly shots: readonly NodeShot[];
  readonly journeys: readonly Journey[];
  /** The number of committed entries. */
  readonly committed: number;
  readonly configuration: Configuration;
  /** The number of events recorded up to this frame. */
  happenings: number;
}

export class WorldRun {
  /** The time up to which the simulation has run. */
  nowMs = 0;
  readonly actions: TimedAction[] = [];
  readonly happenings: Happening[] = [];
  violation: string | null = null;
  readonly #scenario: Scenario;
  #cluster: WorldCluster;
  readonly #frames: Frame[] = [];

  constructor(scenario: Scenario) {
    this.#scenario = scenario;
    this.#cluster = new WorldCluster(scenario);
    this.#record();
    this.play(scenario.before);
    this.goTo(scenario.startMs);
  }

  play(actions: readonly TimedAction[]): void {
    for (const { atMs, action } of actions) {
      this.goTo(atMs);
      this.act(action);
    }
  }

  goTo(atMs: number): void {
    while (this.violation === null && this.#cluster.nextMs <= atMs) {
      this.#guard(() => {
        this.#cluster.advance();
        this.nowMs = this.#cluster.nowMs;
        this.#record();
      });
    }
    if (this.violation === null) this.nowMs = Math.max(this.nowMs, atMs);
  }

  goOn(): void {
    this.goTo(this.#cluster.nextMs);
  }

  /**
   * Rewinds to `atMs` and discards everything after it. A Raft core cannot be rewound, so a new
   * cluster replays the actions, without recording frames.
   */
  goBack(atMs: number): void {
    const later = this.actions.findIndex((one) => one.atMs > atMs);
    if (later >= 0) this.actions.length = later;
    this.#cluster = new WorldCluster(this.#scenario);
    for (const { atMs: doneMs, action } of this.actions) {
      this.#cluster.goTo(doneMs);
      perform(this.#cluster, action);
    }
    this.#cluster.goTo(atMs);
    this.#frames.length = this.#positionAt(atMs) + 1;
    this.happenings.length = this.#frames[this.#frames.length - 1]!.happenings;
    this.violation = null;
    this.nowMs = atMs;
  }

  act(action: Action): void {
    if (this.violation !== null) return;
    if ("node" in action) this.#cluster.node(action.node);
    this.actions.push({ atMs: this.nowMs, action });
    this.#guard(() => {
      const { length: position } = this.happenings;
      this.#cluster.goTo(this.nowMs);
      const happening = perform(this.#cluster, action);
      this.#record(true);
      // List the action before the events that it caused.
      this.happenings.splice(position, 0, { atMs: this.nowMs, ...happening });
      this.#frames[this.#frames.length - 1]!.happenings = this.happenings.length;
    });
  }

  /** Returns the time of the last frame before `atMs`, or 0 if there is none. */
  lastBefore(atMs: number): number {
    return this.#frames[this.#positionAt(atMs - 1)]?.atMs ?? 0;
  }

  /** Returns the time of the first frame after `atMs`, or undefined if none is recorded yet. */
  firstAfter(atMs: number): number | undefined {
    return this.#frames[this.#positionAt(atMs) + 1]?.atMs;
  }

  factsAt(atMs: number): Omit<WorldFacts, "actions"> {
    const frame = this.#frames[this.#positionAt(atMs)]!;
    const { committed } = this.#cluster.checker;
    return {
      nowMs: atMs,
      picture: pictureOf(frame, atMs),
      committed: committed.slice(0, frame.committed)
        .filter(({ configuration, isNoop }) => configuration === undefined && isNoop !== true)
        .map(({ payload }) => payload),
      voters: frame.configuration.voters.map(({ id }) => id).sort((a, b) => a - b),
      happenings: this.happenings.slice(0, frame.happenings),
      violation: atMs < this.nowMs ? null : this.violation,
    };
  }

  /** Runs a step, and records a safety violation if the checker throws. */
  #guard(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.violation = error instanceof Error ? error.message : String(error);
      this.#tell(null, `Safety violation (a bug in this program): ${this.violation}`);
      const last = this.#frames[this.#frames.length - 1]!;
      this.#frames.push({ ...last, atMs: this.nowMs, happenings: this.happenings.length });
    }
  }

  #tell(node: NodeId | null, text: string): void {
    this.happenings.push({ atMs: this.nowMs, node, text });
  }

  /** A user action can affect any node, so all nodes are captured again after one. */
  #record(isAction = false): void {
    const cluster = this.#cluster;
    const last = this.#frames[this.#frames.length - 1];
    const shots = [...cluster.nodes.values()].map((node, position) => {
      const before = last?.shots[position];
      if (before !== undefined && !isAction && !cluster.touched.has(node.id)) return before;
      const shot = takeShot(cluster, node, before);
      const story = before === undefined ? null : storyOf(before, shot, this.nowMs);
      if (story !== null) this.#tell(node.id, story);
      return shot;
    });
    cluster.touched.clear();
    const { committed } = cluster.checker;
    let configuration = last?.configuration ?? cluster.node(1).core.configuration;
    for (let position = last?.committed ?? 0; position < committed.length; position += 1) {
      const entry = committed[position]!;
      if (entry.configuration !== undefined) {
        const story = membersStory(configuration, entry.configuration);
        configuration = entry.configuration;
        if (story !== null) this.#tell(null, story);
      } else if (entry.isNoop !== true) {
        this.#tell(
          cluster.leader?.id ?? null,
          `A majority has stored "${entry.payload}": it is ` +
            "committed",
        );
      }
    }
    if (last?.atMs === this.nowMs) this.#frames.pop();
    this.#frames.push({
      atMs: this.nowMs,
      shots,
      journeys: cluster.journeys,
      committed: committed.length,
      configuration,
      happenings: this.happenings.length,
    });
  }

  /** Returns the index of the last frame at or before `atMs`. */
  #positionAt(atMs: number): number {
    let [low, high] = [0, this.#frames.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#frames[middle]!.atMs <= atMs) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}

function pictureOf({ shots, journeys }: Frame, nowMs: number): Picture {
  return {
    nowMs,
    nodes: shots.map((shot) => drawnNode(shot, nowMs)),
    messages: journeys.filter(({ sentMs, arrivesMs, lostMs }) =>
      sentMs <= nowMs && (lostMs > nowMs || arrivesMs > nowMs)
    ).map((
      { number, from, to, message, sentMs, arrivesMs, lostMs },
    ) => ({
      key: `${number}`,
      from,
      to,
      kind: kindOf(message),
      text: wordsOf(message),
      sentMs,
      arrivesMs,
      isLost: lostMs <= nowMs,
    })),
  };
}

function drawnNode({ drawn, deadline }: NodeShot, nowMs: number): DrawnNode {
  if (deadline === null) return { ...drawn, timer: null };
  const { atMs, durationMs } = deadline;
  return { ...drawn, timer: { leftMs: Math.max(0, atMs - nowMs), durationMs } };
}
