/**
 * A recorded simulation that can be rewound, advanced and restored from a link.
 *
 * @module
 */
import { digestOf, LinkError, readTape, writeTape } from "./tape_text.ts";
import type { Action, Scenario, TimedAction, WorldFacts } from "./world.ts";
import { WorldRun } from "./world_run.ts";
import { worldSettings } from "./world_settings.ts";

/**
 * Parses the output of {@linkcode Tape.toText}. Throws a `LinkError` if the text is invalid or the
 * replay gives a different result.
 */
export function tapeFromText(text: string): Tape {
  const end = text.lastIndexOf("-");
  const { scenario, actions, nowMs } = readTape(text.slice(0, Math.max(0, end)));
  let tape: Tape;
  try {
    tape = new Tape(scenario, actions);
  } catch (cause) {
    throw new LinkError({ cause });
  }
  tape.seek(nowMs);
  if (tape.toText() !== text) throw new LinkError();
  return tape;
}

export class Tape {
  readonly scenario: Scenario;
  nowMs: number;
  readonly #worldRun: WorldRun;

  constructor(scenario: Scenario, actions: readonly TimedAction[] = []) {
    this.scenario = scenario;
    this.#worldRun = new WorldRun(scenario);
    this.#worldRun.play(actions);
    this.nowMs = this.endMs;
  }

  /** The latest time that has been simulated. */
  get endMs(): number {
    return this.#worldRun.nowMs;
  }

  /** Runs the simulation further if `atMs` is after `endMs`. */
  seek(atMs: number): void {
    const { startMs } = this.scenario;
    const wantedMs = Math.min(Math.max(startMs, Math.round(atMs)), worldSettings.lengthMaxMs);
    if (wantedMs > this.endMs) this.#worldRun.advanceTo(wantedMs);
    this.nowMs = Math.min(wantedMs, this.endMs);
  }

  /** Moves to the next or previous message delivery or timeout. */
  step(direction: 1 | -1): void {
    if (direction === -1) return this.seek(this.#worldRun.previousFrameMs(this.nowMs));
    const nextMs = this.#worldRun.nextFrameMs(this.nowMs);
    if (nextMs !== undefined) return this.seek(nextMs);
    this.#worldRun.step();
    this.seek(this.endMs);
  }

  /** Performs an action at the current time, and discards the recording after that time. */
  act(action: Action): void {
    if (this.nowMs < this.endMs) this.#worldRun.rewind(this.nowMs);
    this.#worldRun.act(action);
  }

  facts(): WorldFacts {
    const actions = this.#userActions.filter(({ atMs }) => atMs <= this.nowMs);
    return { ...this.#worldRun.factsAt(this.nowMs), actions };
  }

  toText(): string {
    const { scenario, nowMs } = this;
    const text = writeTape({ scenario, nowMs, actions: this.#userActions });
    return `${text}-${digestOf(text + stateText(this.facts()))}`;
  }

  get #userActions(): TimedAction[] {
    return this.#worldRun.actions.slice(this.scenario.before.length);
  }
}

/**
 * Serializes the state that a link must reproduce. Display text is excluded, so that rewording it
 * does not break links.
 */
function stateText({ picture: { nodes }, committed, voters }: WorldFacts): string {
  const states = nodes.map(({ role, term, votedFor, commitIndex, entries }) => [
    ...[role, term, votedFor, commitIndex],
    entries.map((entry) => entry.term),
  ]);
  return JSON.stringify([states, committed, voters]);
}
