/**
 * Types for the tutorial's simulation (the "world"): a few Raft cores with their disks, timers and
 * network, on a virtual clock.
 *
 * The state depends only on the scenario and on the user's timed actions. Any point in time can
 * therefore be reproduced and shared as a link.
 *
 * @module
 */
import type { Picture } from "../parts/picture.ts";

export type Action =
  /** The node's durable state is kept. */
  | { readonly type: "kill"; readonly node: number }
  | { readonly type: "restart"; readonly node: number }
  | { readonly type: "isolate"; readonly node: number }
  /** Partitions the network between the listed nodes and all other nodes. */
  | { readonly type: "split"; readonly nodes: readonly number[] }
  | { readonly type: "heal" }
  /** Multiplies the latency of messages to and from a node by `factor`. */
  | { readonly type: "slow"; readonly node: number; readonly factor: number }
  | { readonly type: "expire"; readonly node: number }
  | { readonly type: "propose"; readonly node: number; readonly text: string }
  | { readonly type: "add" | "remove"; readonly node: number };

export interface TimedAction {
  readonly atMs: number;
  readonly action: Action;
}

export interface Scenario {
  /** The seed determines all election timeouts. */
  readonly seed: number;
  /** The number of initial voters. Their ids start at 1. */
  readonly voters: number;
  /** The number of additional nodes that are running but are not members yet. */
  readonly spares: number;
  /** The setup actions that run before the lesson starts. */
  readonly before: readonly TimedAction[];
  /** The simulation time at which the lesson starts. The page displays it as time 0. */
  readonly startMs: number;
}

export interface WorldEvent {
  readonly atMs: number;
  readonly text: string;
}

/** The global state of the simulation, on which lessons evaluate their conditions. */
export interface WorldFacts {
  readonly nowMs: number;
  readonly picture: Picture;
  /** The committed commands, in log order. */
  readonly committed: readonly string[];
  /** The voters in the latest committed configuration. */
  readonly voters: readonly number[];
  /** True if any link is cut, even that of a node that is down or is not a member. */
  readonly hasCutLinks: boolean;
  readonly events: readonly WorldEvent[];
  /** The user's actions since `startMs`, in order. */
  readonly actions: readonly TimedAction[];
  /** The violated safety property (Figure 3 of the Raft paper). A violation stops the run. */
  readonly violation: string | null;
}
