/**
 * A user's session on the page to learn from: a lesson, its world, and the moment that is looked
 * at. It knows no browser, so lessons can be played without one.
 *
 * @module
 */
import { leaderOf } from "../parts/picture.ts";
import type { Lesson, Note } from "./lesson.ts";
import type { Action, Happening, Tape, TimedAction, WorldFacts } from "./world.ts";

export class LearnSession {
  facts: WorldFacts;
  isPlaying = false;
  /** Whether the goal was reached, at whatever moment. */
  isSolved = false;
  /** The paragraphs that had a reason to appear. */
  readonly notes = new Set<Note>();
  /** What happened and what was done in all the time that is recorded, also after this moment. */
  happenings: readonly Happening[];
  actions: readonly TimedAction[];
  /** The node that somebody chose; null for none, then the leader is shown. */
  chosen: number | null = null;
  /** The command that somebody writes; null for the one that is suggested. */
  draft: string | null = null;

  /** What has passed of the next millisecond; worlds count whole ones. */
  #fractionMs = 0;

  constructor(readonly lesson: Lesson, readonly tape: Tape) {
    const { nowMs } = tape;
    // Somebody may share a moment that others follow: their marks belong to the line of time.
    tape.seek(tape.endMs);
    ({ happenings: this.happenings, actions: this.actions } = tape.facts());
    tape.seek(nowMs);
    this.facts = tape.facts();
    this.#look();
  }

  /** The node that the controls are about. */
  get node(): number {
    return this.chosen ?? leaderOf(this.facts.picture)?.id ?? 1;
  }

  /** The command that is sent next. */
  get command(): string {
    const sent = this.facts.actions.filter(({ action }) => action.type === "propose").length;
    return this.draft ?? `x=${sent + 1}`;
  }

  /** Lets time pass. */
  pass(elapsedMs: number): void {
    const wantedMs = this.tape.nowMs + this.#fractionMs + elapsedMs;
    this.seek(Math.floor(wantedMs));
    this.#fractionMs = wantedMs % 1;
    // A world that has come to its end stands still.
    if (this.tape.nowMs < Math.floor(wantedMs)) this.isPlaying = false;
  }

  /** Goes to a moment. */
  seek(atMs: number): void {
    this.tape.seek(atMs);
    this.#look();
  }

  /** Goes to the next or the last thing that happens, and stays there. */
  step(direction: 1 | -1): void {
    this.isPlaying = false;
    this.tape.step(direction);
    this.#look();
  }

  /** Does something now, and forgets what had happened after this moment. */
  act(action: Action): void {
    const ends = this.facts.picture.nodes.map(({ lastIndex }) => lastIndex);
    this.tape.act(action);
    this.#look();
    if (action.type === "propose") {
      // Whoever asked a node that does not lead has the same to ask another one.
      const isTaken = this.facts.picture.nodes.some(({ lastIndex }, at) => lastIndex > ends[at]!);
      this.draft = isTaken ? null : action.text;
    } else if ("node" in action) {
      // Whoever has killed the leader may want to start it again, and means no other node.
      this.chosen = action.node;
    }
  }

  #look(): void {
    this.facts = this.tape.facts();
    if (this.facts.nowMs >= this.tape.endMs) {
      this.happenings = this.facts.happenings;
      this.actions = this.facts.actions;
    }
    for (const note of this.lesson.notes) {
      if (note.when?.(this.facts) ?? true) this.notes.add(note);
    }
    this.isSolved ||= this.lesson.goal?.isReached(this.facts) ?? false;
  }
}
