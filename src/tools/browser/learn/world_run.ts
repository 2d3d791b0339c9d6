/**
 * A world that goes forward, and keeps what there was to see at each moment: so to look back costs
 * nothing.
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

/** All that there is to see at a moment. */
interface Frame {
  readonly atMs: number;
  readonly shots: readonly NodeShot[];
  readonly journeys: readonly Journey[];
  /** How many entries are committed. */
  readonly committed: number;
  readonly configuration: Configuration;
  /** How many lines have been told. */
  happenings: number;
}

/** A run of the world. */
export class WorldRun {
  /** How far it has come. */
  nowMs = 0;
  /** Everything that was done, in order. */
  readonly actions: TimedAction[] = [];
  readonly happenings: Happening[] = [];
  /** What broke a property of the paper; the world stands still then. */
  violation: string | null = null;
  readonly #scenario: Scenario;
  #cluster: WorldCluster;
  readonly #frames: Frame[] = [];

  /** Starts the nodes, and plays what comes before the page begins. */
  constructor(scenario: Scenario) {
    this.#scenario = scenario;
    this.#cluster = new WorldCluster(scenario);
    this.#record();
    this.play(scenario.before);
    this.goTo(scenario.startMs);
  }

  /** Does these things at their time. */
  play(actions: readonly TimedAction[]): void {
    for (const { atMs, action } of actions) {
      this.goTo(atMs);
      this.act(action);
    }
  }

  /** Goes on to a moment. */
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

  /** Goes on to the next thing that happens. */
  goOn(): void {
    this.goTo(this.#cluster.nextMs);
  }

  /**
   * Goes back to a moment, and forgets what came after it. Cores cannot be wound back: others do
   * the same again up to there, which is fast, as nobody looks.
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

  /** Does something now. */
  act(action: Action): void {
    if (this.violation !== null) return;
    if ("node" in action) this.#cluster.node(action.node);
    this.actions.push({ atMs: this.nowMs, action });
    this.#guard(() => {
      const { length: position } = this.happenings;
      this.#cluster.goTo(this.nowMs);
      const happening = perform(this.#cluster, action);
      this.#record(true);
      // What was done comes before what followed from it.
      this.happenings.splice(position, 0, { atMs: this.nowMs, ...happening });
      this.#frames[this.#frames.length - 1]!.happenings = this.happenings.length;
    });
  }

  /** When something happened last before a moment; 0 for nothing. */
  lastBefore(atMs: number): number {
    return this.#frames[this.#positionAt(atMs - 1)]?.atMs ?? 0;
  }

  /** When something happens first after a moment, as far as that is recorded. */
  firstAfter(atMs: number): number | undefined {
    return this.#frames[this.#positionAt(atMs) + 1]?.atMs;
  }

  /** What there was to see at a moment. */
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

  /** The checker throws where the core breaks a promise: that is shown, and ends the world. */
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

  /** Keeps what there is to see now. What somebody does may concern every node. */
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

  /** The position of the last frame at or before a moment. */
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
