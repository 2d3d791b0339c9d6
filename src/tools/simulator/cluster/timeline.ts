/**
 * A human-readable timeline of a simulation run: faults, role changes, crashes and property
 * violations.
 *
 * @module
 */

/** One line of a timeline. */
export interface TimelineEntry {
  /** Virtual milliseconds since the start of the run. */
  readonly atMs: number;
  /** Description of the event. */
  readonly text: string;
}

/** Older lines are dropped, because the end of a run usually explains a failure. */
const ENTRIES_MAX = 20_000;

export class Timeline {
  readonly #nowMs: () => number;
  #entries: TimelineEntry[] = [];

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  get entries(): readonly TimelineEntry[] {
    return this.#entries;
  }

  add(text: string): void {
    this.#entries.push({ atMs: this.#nowMs(), text });
    if (this.#entries.length > 2 * ENTRIES_MAX) this.#entries = this.#entries.slice(-ENTRIES_MAX);
  }
}
