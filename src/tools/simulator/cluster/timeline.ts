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

/**
 * Number of recent lines to retain. Older lines are dropped, because the end of a long run is
 * usually enough to explain a failure.
 */
const ENTRIES_MAX = 20_000;

/** The events of one simulation run, in chronological order. */
export class Timeline {
  readonly #nowMs: () => number;
  #entries: TimelineEntry[] = [];

  /** Creates an empty timeline. `nowMs` provides the timestamp for each line. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** The retained lines, oldest first. */
  get entries(): readonly TimelineEntry[] {
    return this.#entries;
  }

  /** Adds a line with the current virtual time. */
  add(text: string): void {
    this.#entries.push({ atMs: this.#nowMs(), text });
    if (this.#entries.length > 2 * ENTRIES_MAX) this.#entries = this.#entries.slice(-ENTRIES_MAX);
  }
}
