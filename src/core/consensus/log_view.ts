/**
 * The core's in-memory view of the log: the term of each entry, and which entries are durable.
 * Terms are stored as one run (a range of indexes) per term.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { Index, Term, TermRun } from "../../base/types.ts";

interface LogViewOptions {
  /** The last index of the snapshot, or 0 without a snapshot. */
  readonly baseIndex: Index;
  readonly baseTerm: Term;
  readonly lastIndex: Index;
  /** In ascending order. The first run starts at `baseIndex + 1`. */
  readonly termRuns: readonly TermRun[];
}

export interface SavedLog extends LogViewOptions {
  readonly durability: SavedDurability;
}

interface SavedDurability {
  readonly durableIndex: Index;
  readonly unsynced: readonly UnsyncedAppend[];
}

export class LogView {
  #baseIndex: Index;
  #baseTerm: Term;
  #lastIndex: Index;
  /** Invariant: `firstIndex` and `term` are both strictly increasing, and no run is empty. */
  #termRuns: TermRun[];
  readonly #durability: Durability;

  constructor(options: LogViewOptions) {
    this.#baseIndex = options.baseIndex;
    this.#baseTerm = options.baseTerm;
    this.#lastIndex = options.lastIndex;
    this.#termRuns = [...options.termRuns];
    this.#durability = new Durability(options.lastIndex);
    const { baseIndex, lastIndex, termRuns: [first] } = options;
    if (first === undefined) {
      assert(lastIndex === baseIndex, "the log ends at {}, but has no term runs", lastIndex);
    } else {assert(
        first.firstIndex === baseIndex + 1,
        "the first term run starts at {}, not directly after the log base",
        first.firstIndex,
      );}
  }

  /** The index just before the first entry. All entries up to it are committed. */
  get baseIndex(): Index {
    return this.#baseIndex;
  }

  get baseTerm(): Term {
    return this.#baseTerm;
  }

  /** Equals `baseIndex` if the log is empty. */
  get lastIndex(): Index {
    return this.#lastIndex;
  }

  get durableIndex(): Index {
    return this.#durability.durableIndex;
  }

  get lastTerm(): Term {
    return this.#termRuns.length === 0
      ? this.baseTerm
      : this.#termRuns[this.#termRuns.length - 1]!.term;
  }

  term(index: Index): Term {
    assert(index >= this.baseIndex, "index {} is before the base {}", index, this.baseIndex);
    assert(index <= this.#lastIndex, "index {} is after the last {}", index, this.#lastIndex);
    if (index === this.baseIndex) return this.baseTerm;
    return this.#termRuns[this.#findTermRun(index)]!.term;
  }

  /** Index 0 with term 0 always matches. */
  matches(index: Index, term: Term): boolean {
    if (index > this.#lastIndex) return false;
    // Compacted entries are committed, so they match the log of any leader.
    if (index < this.baseIndex) return true;
    return this.term(index) === term;
  }

  /** After a rejected AppendEntries, the two logs cannot match above the returned index. */
  lastIndexOfTermAtMost(index: Index, term: Term): Index {
    let candidate = Math.min(index, this.#lastIndex);
    while (candidate > this.baseIndex) {
      const run = this.#termRuns[this.#findTermRun(candidate)]!;
      if (run.term <= term) return candidate;
      candidate = run.firstIndex - 1;
    }
    return candidate;
  }

  /** The first run is trimmed to start at `firstIndex`. */
  termRunsFrom(firstIndex: Index): TermRun[] {
    if (firstIndex > this.#lastIndex) return [];
    const start = this.#findTermRun(firstIndex);
    const runs = this.#termRuns.slice(start);
    runs[0] = { term: runs[0]!.term, firstIndex };
    return runs;
  }

  lastTermRuns(countMax: number): TermRun[] {
    return this.#termRuns.slice(-countMax);
  }

  /** `sequence` identifies the `Effects` record that writes the entries. */
  append(term: Term, count: number, sequence: number): void {
    assert(count > 0, "cannot append {} entries", count);
    assert(term >= this.lastTerm, "term {} is below the last term {}", term, this.lastTerm);
    if (this.#termRuns.length === 0 || term > this.lastTerm) {
      this.#termRuns.push({ term, firstIndex: this.#lastIndex + 1 });
    }
    this.#lastIndex += count;
    this.#durability.appended(sequence, this.#lastIndex);
  }

  onSynced(sequence: number): void {
    this.#durability.syncCompleted(sequence);
  }

  truncateSuffix(lastIndexKept: Index): void {
    assert(
      lastIndexKept >= this.baseIndex,
      () => `cannot truncate to index ${lastIndexKept}, before the log base`,
    );
    assert(
      lastIndexKept < this.#lastIndex,
      () => `there are no entries to truncate after ${lastIndexKept}`,
    );
    this.#lastIndex = lastIndexKept;
    while (
      this.#termRuns.length > 0 &&
      this.#termRuns[this.#termRuns.length - 1]!.firstIndex > lastIndexKept
    ) {
      this.#termRuns.pop();
    }
    this.#durability.truncated(lastIndexKept);
  }

  /** Discards the entries up to and including `index`, which becomes `baseIndex`. */
  compact(index: Index): void {
    assert(
      index >= this.#baseIndex,
      () => `the log base would decrease from ${this.#baseIndex} to ${index}`,
    );
    const term = this.term(index);
    this.#termRuns = this.termRunsFrom(index + 1);
    this.#baseIndex = index;
    this.#baseTerm = term;
  }

  /** Discards all entries, and restarts the log after a snapshot that ends at `index`. */
  reset(index: Index, term: Term): void {
    assert(
      index > this.#baseIndex,
      () => `the log base ${this.#baseIndex} is not before the new base ${index}`,
    );
    this.#termRuns = [];
    this.#baseIndex = index;
    this.#baseTerm = term;
    this.#lastIndex = index;
    this.#durability.snapshotInstalled(index);
  }

  save(): SavedLog {
    return {
      baseIndex: this.#baseIndex,
      baseTerm: this.#baseTerm,
      lastIndex: this.#lastIndex,
      termRuns: this.#termRuns,
      durability: this.#durability.save(),
    };
  }

  /** The constructor restores the other fields. */
  load({ durability }: SavedLog): void {
    this.#durability.load(durability);
  }

  #findTermRun(index: Index): number {
    const runs = this.#termRuns;
    let high = runs.length - 1;
    // Fast path: nearly all lookups are for entries of the latest term.
    if (runs[high]!.firstIndex <= index) return high;
    let low = 0;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (runs[middle]!.firstIndex <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

interface UnsyncedAppend {
  readonly sequence: number;
  /** Decreases if the log is truncated. */
  lastIndex: Index;
}

/**
 * Tracks the last durable index. A sync completion identifies an `Effects` record and not an index,
 * because the entry at an index may be replaced while the sync runs (the ABA problem).
 */
export class Durability {
  #durableIndex: Index;
  /** Sorted by `sequence` and by `lastIndex`. */
  #unsyncedAppends: UnsyncedAppend[] = [];

  /** All entries are durable when the log is opened. */
  constructor(durableIndex: Index) {
    this.#durableIndex = durableIndex;
  }

  get durableIndex(): Index {
    return this.#durableIndex;
  }

  appended(sequence: number, lastIndex: Index): void {
    const last = this.#unsyncedAppends[this.#unsyncedAppends.length - 1];
    assert(
      last === undefined || last.sequence <= sequence,
      "the sequence number decreased to {}",
      sequence,
    );
    assert(lastIndex > this.#durableIndex, "index {} is already durable", lastIndex);
    if (last !== undefined && last.sequence === sequence) last.lastIndex = lastIndex;
    else this.#unsyncedAppends.push({ sequence, lastIndex });
  }

  truncated(lastIndexKept: Index): void {
    this.#durableIndex = Math.min(this.#durableIndex, lastIndexKept);
    for (const append of this.#unsyncedAppends) {
      append.lastIndex = Math.min(append.lastIndex, lastIndexKept);
    }
  }

  /** Records that a durable snapshot replaced the whole log. */
  snapshotInstalled(lastIncludedIndex: Index): void {
    this.#durableIndex = lastIncludedIndex;
    // Late completions for the discarded entries must have no effect.
    this.#unsyncedAppends = [];
  }

  syncCompleted(sequence: number): void {
    let done = 0;
    for (const append of this.#unsyncedAppends) {
      if (append.sequence > sequence) break;
      this.#durableIndex = Math.max(this.#durableIndex, append.lastIndex);
      done += 1;
    }
    if (done > 0) this.#unsyncedAppends = this.#unsyncedAppends.slice(done);
  }

  save(): SavedDurability {
    return { durableIndex: this.#durableIndex, unsynced: this.#unsyncedAppends };
  }

  load({ durableIndex, unsynced }: SavedDurability): void {
    this.#durableIndex = durableIndex;
    this.#unsyncedAppends = [...unsynced];
  }
}
