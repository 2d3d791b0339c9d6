/**
 * The scenarios, which are played before anybody looks: a director does something, waits until that
 * shows, and does the next thing. So the logs that a lesson begins with are those that real
 * elections and crashes leave, whatever the core does in which millisecond.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { DrawnRole } from "../parts/picture.ts";
import { openTape } from "./tape.ts";
import type { Action, Scenario, Tape, WorldFacts } from "./world.ts";
import { worldSettings } from "./world_settings.ts";

/** What a scenario begins with. */
export type Cast = Pick<Scenario, "seed" | "voters" | "spares">;

/** How long a director waits for anything; who writes a scenario hears of it. */
const PATIENCE_MS = 60_000;

/** Plays a scenario up to the moment where the page begins. */
export class Director {
  readonly #tape: Tape;

  /** Starts the nodes. */
  constructor(cast: Cast) {
    this.#tape = openTape({ ...cast, before: [], startMs: 0 });
  }

  /** Does something. */
  act(action: Action): this {
    this.#tape.act(action);
    return this;
  }

  /** Lets time pass. */
  wait(durationMs: number): this {
    this.#tape.seek(this.#tape.nowMs + durationMs);
    return this;
  }

  /** Lets things happen until this is so. */
  until(what: (facts: WorldFacts) => boolean): this {
    const startMs = this.#tape.nowMs;
    while (!what(this.#tape.facts())) {
      this.#tape.step(1);
      assert(this.#tape.nowMs < startMs + PATIENCE_MS, () => `never so: ${what}`);
    }
    return this;
  }

  /** Lets the election timer of a node run out until it leads. */
  elect(id: number): this {
    const is = (role: DrawnRole) => ({ picture }: WorldFacts) =>
      picture.nodes.some((node) => node.id === id && node.role === role);
    const startMs = this.#tape.nowMs;
    while (!is("leader")(this.#tape.facts())) {
      assert(this.#tape.nowMs < startMs + PATIENCE_MS, () => `nobody elects node ${id}`);
      if (is("candidate")(this.#tape.facts())) this.#tape.step(1);
      else this.act({ type: "expire", node: id });
    }
    return this;
  }

  /** The page begins here. */
  scenario(): Scenario {
    const { scenario, nowMs } = this.#tape;
    return { ...scenario, before: this.#tape.facts().actions, startMs: nowMs };
  }
}

/**
 * Figure 8 of the paper (§5.4.2), at its moment (c). `blue` is from term 1, and node 1, which leads
 * again, has just brought it to a majority: nodes 1, 2 and 3. It is not committed, and may be lost:
 * node 5 led in between, and its log ends in a later term. It is down. Where nodes 1 and 2 are
 * killed now and node 5 comes back, `red` takes the place of `blue`. Where node 1 goes on, its
 * first entry of the new term reaches a majority, and commits `blue` with it.
 */
export function figure8(): Scenario {
  const has = (id: number, index: number) => ({ picture }: WorldFacts) =>
    picture.nodes.some((node) => node.id === id && node.lastIndex === index);
  return new Director({ seed: 8, voters: 5, spares: 0 })
    .elect(1)
    .until(({ picture }) => picture.nodes.every(({ commitIndex }) => commitIndex === 1))
    .act({ type: "split", nodes: [1, 2] })
    .act({ type: "propose", node: 1, text: "blue" })
    .until(has(2, 2))
    .act({ type: "kill", node: 1 })
    // Until then the others are true to the leader that they have heard.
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
