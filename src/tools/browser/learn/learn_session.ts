/**
 * A user's session in the tutorial: the lesson, its simulation and the displayed time. It uses no
 * browser APIs, so lessons can be played without a browser.
 *
 * @module
 */
import { leaderOf } from "../parts/picture.ts";
import type { Lesson, Note } from "./lesson.ts";
import type { Tape } from "./tape.ts";
import type { Action, TimedAction, WorldEvent, WorldFacts } from "./world.ts";

export class LearnSession {
  readonly lesson: Lesson;
  readonly tape: Tape;
  facts: WorldFacts;
  isPlaying = false;
  /** True if the goal has been reached at any time. Rewinding does not reset it. */
  isSolved = false;
  /** The lesson paragraphs whose display condition has been met. */
  readonly revealedNotes = new Set<Note>();
  /** These lists cover the whole recording, including the part after the displayed time. */
  events: readonly WorldEvent[];
  actions: readonly TimedAction[];
  /** The node that the user selected. If null, the controls apply to the leader. */
  selectedNodeId: number | null = null;
  /** The command that the user has typed. If null, a suggested command is used. */
  draftCommand: string | null = null;

  /** The elapsed time below one millisecond, which the simulation cannot represent. */
  #fractionMs = 0;

  constructor(lesson: Lesson, tape: Tape) {
    this.lesson = lesson;
    this.tape = tape;
    const { nowMs } = tape;
    // A shared link can point to the middle of a recording, but the time bar marks all events.
    tape.seek(tape.endMs);
    ({ events: this.events, actions: this.actions } = tape.facts());
    tape.seek(nowMs);
    this.facts = tape.facts();
    this.#refreshFromTape();
  }

  get node(): number {
    return this.selectedNodeId ?? leaderOf(this.facts.picture)?.id ?? 1;
  }

  get command(): string {
    const sent = this.facts.actions.filter(({ action }) => action.type === "propose").length;
    return this.draftCommand ?? `x=${sent + 1}`;
  }

  advance(elapsedMs: number): void {
    const wantedMs = this.tape.nowMs + this.#fractionMs + elapsedMs;
    this.seek(Math.floor(wantedMs));
    this.#fractionMs = wantedMs % 1;
    // Pause if the simulation cannot advance any further.
    if (this.tape.nowMs < Math.floor(wantedMs)) this.isPlaying = false;
  }

  seek(atMs: number): void {
    this.tape.seek(atMs);
    this.#refreshFromTape();
  }

  step(direction: 1 | -1): void {
    this.isPlaying = false;
    this.tape.step(direction);
    this.#refreshFromTape();
  }

  /** Performs an action at the displayed time, and discards the recording after that time. */
  act(action: Action): void {
    const ends = this.facts.picture.nodes.map(({ lastIndex }) => lastIndex);
    this.tape.act(action);
    this.#refreshFromTape();
    if (action.type === "propose") {
      // Keep a rejected command in the input field, so that the user can send it to another node.
      const isTaken = this.facts.picture.nodes.some(({ lastIndex }, at) => lastIndex > ends[at]!);
      this.draftCommand = isTaken ? null : action.text;
    } else if ("node" in action) {
      // Keep the node selected. Otherwise the selection would move to the new leader after the user
      // kills the old one.
      this.selectedNodeId = action.node;
    }
  }

  #refreshFromTape(): void {
    this.facts = this.tape.facts();
    if (this.facts.nowMs >= this.tape.endMs) {
      this.events = this.facts.events;
      this.actions = this.facts.actions;
    }
    for (const note of this.lesson.notes) {
      if (note.when?.(this.facts) ?? true) this.revealedNotes.add(note);
    }
    this.isSolved ||= this.lesson.goal?.isReached(this.facts) ?? false;
  }
}
