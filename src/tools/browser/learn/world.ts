/**
 * The world of the page to learn from: a few cores of this project, their disks, timers and the
 * network between them, on a virtual clock. What happens follows from the scenario and from what
 * was done when, and from nothing else: so any moment can be drawn again, and shared as a link.
 *
 * @module
 */
import type { Picture } from "../parts/picture.ts";

/** What somebody does to the cluster. */
export type Action =
  /** Ends the process of a node; what was durable stays. */
  | { readonly type: "kill"; readonly node: number }
  | { readonly type: "restart"; readonly node: number }
  /** Cuts a node off from all others. */
  | { readonly type: "isolate"; readonly node: number }
  /** Puts these on one side and all others on the other. */
  | { readonly type: "split"; readonly nodes: readonly number[] }
  /** Ends every cut. */
  | { readonly type: "heal" }
  /** Has the messages from and to a node take so many times as long; 1 for as usual. */
  | { readonly type: "slow"; readonly node: number; readonly factor: number }
  /** Lets the election timer of a node expire now. */
  | { readonly type: "expire"; readonly node: number }
  /** Has a node propose a command; one that does not lead refuses it. */
  | { readonly type: "propose"; readonly node: number; readonly text: string }
  /** Asks the leader to take a node in, or to let it go. */
  | { readonly type: "add" | "remove"; readonly node: number };

/** Something done at a moment. */
export interface TimedAction {
  readonly atMs: number;
  readonly action: Action;
}

/** How a world begins. */
export interface Scenario {
  /** Decides every election timeout. */
  readonly seed: number;
  /** Nodes 1 to this number are voters. */
  readonly voters: number;
  /** So many more nodes run, and are no members yet. */
  readonly spares: number;
  /** What has happened before anybody looks. */
  readonly before: readonly TimedAction[];
  /** Where the time of the page begins. */
  readonly startMs: number;
}

/** A line of what happened. */
export interface Happening {
  readonly atMs: number;
  /** The node that it happened to; null for none. */
  readonly node: number | null;
  readonly text: string;
}

/** What a lesson asks about: the truth of the whole world, which no node knows. */
export interface WorldFacts {
  readonly nowMs: number;
  readonly picture: Picture;
  /** The texts of the commands that are committed, in order. */
  readonly committed: readonly string[];
  /** The members by the newest committed configuration. */
  readonly voters: readonly number[];
  readonly happenings: readonly Happening[];
  /** Everything that was done since `startMs`, in order. */
  readonly actions: readonly TimedAction[];
  /**
   * Which safety property of the paper's Figure 3 was broken, checked after each step; null for
   * none, as it should be: the world stands still otherwise.
   */
  readonly violation: string | null;
}

/** A world that can be wound back and forth. */
export interface Tape {
  readonly scenario: Scenario;
  readonly nowMs: number;
  /** The latest moment that was reached. */
  readonly endMs: number;
  /** Goes to a moment; forward through what is recorded, and beyond. */
  seek(atMs: number): void;
  /** Goes to the next or the last thing that happens: a message, a timer, a disk. */
  step(direction: 1 | -1): void;
  /** Does something now. What was recorded behind this moment is forgotten. */
  act(action: Action): void;
  facts(): WorldFacts;
  /** All of it as a text for the end of a link. */
  toText(): string;
}
