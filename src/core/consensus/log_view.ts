/**
 * The core's in-memory view of the log: the term of each entry, and which entries are durable.
 * Terms are stored as one run (a range of indexes) per term, so the core can look up any term
 * without reading storage.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { Index, Term, TermRun } from "../../base/types.ts";

interface LogViewOptions {
  /**
   * The index just before the first entry: the last index of the snapshot, or 0 without a snapshot.
   */
  readonly baseIndex: Index;
  readonly baseTerm: Term;
  readonly lastIndex: Index;
  /**
   * In ascending order. The first run starts at `baseIndex + 1`. Empty if the log has no entries.
   */
  readonly termRuns: readonly TermRun[];
}

/** The state of a {@linkcode LogView} in a checkpoint (checkpoint.ts). */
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
  #runs: TermRun[];
  readonly #durability: Durability;

  constructor(options: LogViewOptions) {
    this.#baseIndex = options.baseIndex;
    this.#baseTerm = options.baseTerm;
    this.#lastIndex = options.lastIndex;
    this.#runs = [...options.termRuns];
    this.#durability = new Durability(options.lastIndex);
    const first = this.#runs[0];
    if (first === undefined) {
      assert(
        this.#lastIndex === this.baseIndex,
        () => `log ends at ${this.#lastIndex} without a run`,
      );
    } else {
      assert(
        first.firstIndex === this.baseIndex + 1,
        () => `first run starts at ${first.firstIndex}`,
      );
    }
  }

  /**
   * The index just before the first entry of the log. All entries up to this index are committed.
   */
  get baseIndex(): Index {
    return this.#baseIndex;
  }

  /** The term of the entry at `baseIndex`, or 0 if there is no such entry. */
  get baseTerm(): Term {
    return this.#baseTerm;
  }

  /** The index of the last entry, or `baseIndex` if the log is empty. */
  get lastIndex(): Index {
    return this.#lastIndex;
  }

  /** All entries up to this index are durable on this node. */
  get durableIndex(): Index {
    return this.#durability.durableIndex;
  }

  get lastTerm(): Term {
    return this.#runs.length === 0 ? this.baseTerm : this.#runs[this.#runs.length - 1]!.term;
  }

  /**
   * Returns the term of the entry at `index`, which must be between `baseIndex` and `lastIndex`.
   */
  term(index: Index): Term {
    assert(index >= this.baseIndex, "index {} is before the base {}", index, this.baseIndex);
    assert(index <= this.#lastIndex, "index {} is after the last {}", index, this.#lastIndex);
    if (index === this.baseIndex) return this.baseTerm;
    return this.#runs[this.#runAt(index)]!.term;
  }

  /** True if the log has an entry with this index and term. Index 0 with term 0 always matches. */
  matches(index: Index, term: Term): boolean {
    if (index > this.#lastIndex) return false;
    // Compacted entries are committed, so they match the log of any leader.
    if (index < this.baseIndex) return true;
    return this.term(index) === term;
  }

  /**
   * Returns the highest index that is at most `index` and whose term is at most `term`. After a
   * rejected AppendEntries, the logs of leader and follower cannot match above this index.
   */
  lastIndexOfTermAtMost(index: Index, term: Term): Index {
    let candidate = Math.min(index, this.#lastIndex);
    while (candidate > this.baseIndex) {
      const run = this.#runs[this.#runAt(candidate)]!;
      if (run.term <= term) return candidate;
      candidate = run.firstIndex - 1;
    }
    return candidate;
  }

  /**
   * Returns the term runs from `firstIndex` to the end of the log. The first run is trimmed to
   * start at `firstIndex`.
   */
  runsFrom(firstIndex: Index): TermRun[] {
    if (firstIndex > this.#lastIndex) return [];
    const start = this.#runAt(firstIndex);
    const runs = this.#runs.slice(start);
    runs[0] = { term: runs[0]!.term, firstIndex };
    return runs;
  }

  /** Returns the last `countMax` term runs. */
  lastRuns(countMax: number): TermRun[] {
    return this.#runs.slice(-countMax);
  }

  /**
   * Appends `count` entries of `term`. `sequence` identifies the `Effects` record that writes them.
   */
  append(term: Term, count: number, sequence: number): void {
    assert(count > 0, "cannot append {} entries", count);
    assert(term >= this.lastTerm, "term {} is below the last term {}", term, this.lastTerm);
    if (this.#runs.length === 0 || term > this.lastTerm) {
      this.#runs.push({ term, firstIndex: this.#lastIndex + 1 });
    }
    this.#lastIndex += count;
    this.#durability.appended(sequence, this.#lastIndex);
  }

  /** Marks the appends of all `Effects` records up to `sequence` as durable. */
  synced(sequence: number): void {
    this.#durability.completed(sequence);
  }

  /** Removes the entries after `lastIndexKept`. */
  truncateSuffix(lastIndexKept: Index): void {
    assert(lastIndexKept >= this.baseIndex, () => `cannot cut the base: ${lastIndexKept}`);
    assert(lastIndexKept < this.#lastIndex, () => `nothing to cut after ${lastIndexKept}`);
    this.#lastIndex = lastIndexKept;
    while (this.#runs.length > 0 && this.#runs[this.#runs.length - 1]!.firstIndex > lastIndexKept) {
      this.#runs.pop();
    }
    this.#durability.truncated(lastIndexKept);
  }

  /** Discards the entries up to and including `index`, which becomes `baseIndex`. */
  compact(index: Index): void {
    assert(index >= this.#baseIndex, () => `the base falls from ${this.#baseIndex} to ${index}`);
    const term = this.term(index);
    this.#runs = this.runsFrom(index + 1);
    this.#baseIndex = index;
    this.#baseTerm = term;
  }

  /** Discards all entries, and restarts the log after a snapshot that ends at `index`. */
  reset(index: Index, term: Term): void {
    assert(index > this.#baseIndex, () => `the base falls from ${this.#baseIndex} to ${index}`);
    this.#runs = [];
    this.#baseIndex = index;
    this.#baseTerm = term;
    this.#lastIndex = index;
    this.#durability.installed(index);
  }

  save(): SavedLog {
    return {
      baseIndex: this.#baseIndex,
      baseTerm: this.#baseTerm,
      lastIndex: this.#lastIndex,
      termRuns: this.#runs,
      durability: this.#durability.save(),
    };
  }

  /** Restores the durability state from a checkpoint. The constructor restores the other fields. */
  load({ durability }: SavedLog): void {
    this.#durability.load(durability);
  }

  /** Returns the position in `#runs` of the run that contains `index`. */
  #runAt(index: Index): number {
    const runs = this.#runs;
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
  /** The sequence number of the `Effects` record that contained the append. */
  readonly sequence: number;
  /** The last index of the append. Decreases if the log is truncated. */
  lastIndex: Index;
}

/**
 * Tracks the last durable index of the log, based on asynchronous sync completions.
 *
 * A completion identifies an `Effects` record and not an index. While the sync was running, the
 * entry at an index may have been truncated and replaced (the ABA problem).
 */
export class Durability {
  #durableIndex: Index;
  /** Sorted by `sequence` and by `lastIndex`. */
  #unsynced: UnsyncedAppend[] = [];

  /** Pass the last index of the log, because all entries are durable when the log is opened. */
  constructor(durableIndex: Index) {
    this.#durableIndex = durableIndex;
  }

  /** All entries up to this index are durable on this node. */
  get durableIndex(): Index {
    return this.#durableIndex;
  }

  /** Records that the `Effects` record `sequence` appends entries up to `lastIndex`. */
  appended(sequence: number, lastIndex: Index): void {
    const last = this.#unsynced[this.#unsynced.length - 1];
    assert(last === undefined || last.sequence <= sequence, "sequence {} falls", sequence);
    assert(lastIndex > this.#durableIndex, "{} is durable already", lastIndex);
    if (last !== undefined && last.sequence === sequence) last.lastIndex = lastIndex;
    else this.#unsynced.push({ sequence, lastIndex });
  }

  /** Records that the entries after `lastIndexKept` were truncated. */
  truncated(lastIndexKept: Index): void {
    this.#durableIndex = Math.min(this.#durableIndex, lastIndexKept);
    for (const append of this.#unsynced) {
      append.lastIndex = Math.min(append.lastIndex, lastIndexKept);
    }
  }

  /** Records that a durable snapshot replaced the whole log. */
  installed(lastIncludedIndex: Index): void {
    this.#durableIndex = lastIncludedIndex;
    // Drop the pending appends, so that late completions for the discarded entries have no effect.
    this.#unsynced = [];
  }

  /** Marks the appends of all `Effects` records up to `sequence` as durable. */
  completed(sequence: number): void {
    let done = 0;
    for (const append of this.#unsynced) {
      if (append.sequence > sequence) break;
      this.#durableIndex = Math.max(this.#durableIndex, append.lastIndex);
      done += 1;
    }
    if (done > 0) this.#unsynced = this.#unsynced.slice(done);
  }

  save(): SavedDurability {
    return { durableIndex: this.#durableIndex, unsynced: this.#unsynced };
  }

  load({ durableIndex, unsynced }: SavedDurability): void {
    this.#durableIndex = durableIndex;
    this.#unsynced = [...unsynced];
  }
}
