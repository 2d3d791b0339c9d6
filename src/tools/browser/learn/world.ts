/**
 * Types for the tutorial's simulation (the "world"): a few instances of the Raft core with their
 * disks, timers and network, on a virtual clock.
 *
 * The simulation is deterministic. Its state depends only on the scenario and on the user's actions
 * and their times. Any point in time can therefore be reproduced and shared as a link.
 *
 * @module
 */
import type { Picture } from "../parts/picture.ts";

/** An action that the user or a scenario performs on the simulated cluster. */
export type Action =
  /** Kills a node's process. The node's durable state is kept. */
  | { readonly type: "kill"; readonly node: number }
  | { readonly type: "restart"; readonly node: number }
  /** Disconnects a node from all other nodes. */
  | { readonly type: "isolate"; readonly node: number }
  /** Partitions the network between the listed nodes and all other nodes. */
  | { readonly type: "split"; readonly nodes: readonly number[] }
  /** Removes all network partitions. */
  | { readonly type: "heal" }
  /**
   * Multiplies the latency of messages to and from a node by `factor`. 1 restores the normal
   * latency.
   */
  | { readonly type: "slow"; readonly node: number; readonly factor: number }
  /** Expires a node's election timer immediately. */
  | { readonly type: "expire"; readonly node: number }
  /** Proposes a command at a node. The node rejects the command if it is not the leader. */
  | { readonly type: "propose"; readonly node: number; readonly text: string }
  /** Sends the leader a request to add or remove a member. */
  | { readonly type: "add" | "remove"; readonly node: number };

/** An action and the simulation time at which it is performed. */
export interface TimedAction {
  readonly atMs: number;
  readonly action: Action;
}

/** The initial conditions of a simulation. */
export interface Scenario {
  /** The random seed that determines all election timeouts. */
  readonly seed: number;
  /** The number of initial voters. Their ids start at 1. */
  readonly voters: number;
  /** The number of additional nodes that are running but are not members yet. */
  readonly spares: number;
  /** The setup actions, which are performed before the lesson starts. */
  readonly before: readonly TimedAction[];
  /** The simulation time at which the lesson starts. The page displays it as time 0. */
  readonly startMs: number;
}

/** An entry in the page's "What happened" list. */
export interface Happening {
  readonly atMs: number;
  /** The node that the event is about, or null if it is not about a single node. */
  readonly node: number | null;
  readonly text: string;
}

/**
 * The global state of the simulation, which no single node knows. Lessons evaluate their conditions
 * on this state.
 */
export interface WorldFacts {
  readonly nowMs: number;
  readonly picture: Picture;
  /** The committed commands, in log order. */
  readonly committed: readonly string[];
  /** The voters in the latest committed configuration. */
  readonly voters: readonly number[];
  readonly happenings: readonly Happening[];
  /** The user's actions since `startMs`, in order. */
  readonly actions: readonly TimedAction[];
  /**
   * The violated safety property (Figure 3 of the Raft paper), or null if there is no violation.
   * The properties are checked after each step, and a violation stops the simulation.
   */
  readonly violation: string | null;
}

/** A recorded simulation that can be rewound and advanced. */
export interface Tape {
  readonly scenario: Scenario;
  readonly nowMs: number;
  /** The latest time that has been simulated. */
  readonly endMs: number;
  /** Moves to the given time. Runs the simulation further if that time is after `endMs`. */
  seek(atMs: number): void;
  /**
   * Moves to the next (1) or previous (-1) simulation step, such as a message delivery or a
   * timeout.
   */
  step(direction: 1 | -1): void;
  /** Performs an action at the current time, and discards the recording after that time. */
  act(action: Action): void;
  facts(): WorldFacts;
  /** Serializes the recording and the current time for use in a URL. */
  toText(): string;
}
