/**
 * Builds the scenarios with which lessons start. A script waits for the effect of each action, so
 * the initial logs come from real elections and crashes, and do not depend on exact timing.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { DrawnRole } from "../parts/picture.ts";
import { Tape } from "./tape.ts";
import type { Action, Scenario, WorldFacts } from "./world.ts";
import { worldSettings } from "./world_settings.ts";

export type Setup = Pick<Scenario, "seed" | "voters" | "spares">;

/** The maximum simulated time to wait for a condition. */
const TIMEOUT_MS = 60_000;

export class Script {
  readonly #tape: Tape;

  constructor(setup: Setup) {
    this.#tape = new Tape({ ...setup, before: [], startMs: 0 });
  }

  act(action: Action): this {
    this.#tape.act(action);
    return this;
  }

  wait(durationMs: number): this {
    this.#tape.seek(this.#tape.nowMs + durationMs);
    return this;
  }

  until(what: (facts: WorldFacts) => boolean): this {
    const startMs = this.#tape.nowMs;
    while (!what(this.#tape.facts())) {
      this.#tape.step(1);
      assert(
        this.#tape.nowMs < startMs + TIMEOUT_MS,
        () => `the scenario timed out waiting for ${what}`,
      );
    }
    return this;
  }

  /** Repeatedly expires a node's election timer until the node becomes the leader. */
  elect(id: number): this {
    const is = (role: DrawnRole) => ({ picture }: WorldFacts) =>
      picture.nodes.some((node) => node.id === id && node.role === role);
    const startMs = this.#tape.nowMs;
    while (!is("leader")(this.#tape.facts())) {
      assert(this.#tape.nowMs < startMs + TIMEOUT_MS, () => `node ${id} was not elected in time`);
      if (is("candidate")(this.#tape.facts())) this.#tape.step(1);
      else this.act({ type: "expire", node: id });
    }
    return this;
  }

  scenario(): Scenario {
    const { scenario, nowMs } = this.#tape;
    return { ...scenario, before: this.#tape.facts().actions, startMs: nowMs };
  }
}

/**
 * Builds the state in Figure 8 (c) of the Raft paper (§5.4.2).
 *
 * The entry `blue` is from term 1. Node 1 is the leader again, and has just replicated `blue` to a
 * majority: nodes 1, 2 and 3. The entry is not committed and can still be lost. Node 5, which is
 * down, was the leader in between, and its log ends in a later term.
 *
 * - If nodes 1 and 2 are killed at this point and node 5 restarts, the entries of node 5 (with
 *   `red`) overwrite `blue`.
 * - If node 1 continues, its first entry of the new term reaches a majority, which also commits
 *   `blue`.
 */
export function figure8(): Scenario {
  const has = (id: number, index: number) => ({ picture }: WorldFacts) =>
    picture.nodes.some((node) => node.id === id && node.lastIndex === index);
  return new Script({ seed: 8, voters: 5, spares: 0 })
    .elect(1)
    .until(({ picture }) => picture.nodes.every(({ commitIndex }) => commitIndex === 1))
    .act({ type: "split", nodes: [1, 2] })
    .act({ type: "propose", node: 1, text: "blue" })
    .until(has(2, 2))
    .act({ type: "kill", node: 1 })
    // Followers reject candidates for one election timeout after contact with the leader.
    .wait(worldSettings.electionTimeoutMs)
    .elect(5)
    .act({ type: "propose", node: 5, text: "red" })
    .act({ type: "kill", node: 5 })
    .act({ type: "heal" })
    .act({ type: "restart", node: 1 })
    .elect(1)
    .until(has(3, 2))
    .scenario();
}
