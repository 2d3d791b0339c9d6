/**
 * The log as the core sees it: which index has which term, which entries are durable, and nothing
 * else. One run a leader answers `term(index)` for the whole log, so that the core never reads
 * storage.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { Index, Term, TermRun } from "../../base/types.ts";

/** What a {@linkcode LogView} starts from. */
interface LogViewOptions {
  /** The entry before the first one held: (0, 0), or the last one that a snapshot covers. */
  readonly baseIndex: Index;
  readonly baseTerm: Term;
  readonly lastIndex: Index;
  /** Ascending; the first one starts at `baseIndex + 1`. Empty where no entry is held. */
  readonly termRuns: readonly TermRun[];
}

/** All that a {@linkcode LogView} knows: see checkpoint.ts. */
export interface SavedLog extends LogViewOptions {
  readonly durability: SavedDurability;
}

interface SavedDurability {
  readonly durableIndex: Index;
  readonly unsynced: readonly UnsyncedAppend[];
}

/** The terms of a log. */
export class LogView {
  #baseIndex: Index;
  #baseTerm: Term;
  #lastIndex: Index;
  /** Invariant: firstIndex and term both ascend strictly, and no run is empty. */
  #runs: TermRun[];
  readonly #durability: Durability;

  /** Creates the view of what a log holds at start. */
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

  /** The index of the entry before the first one held. Everything up to it is committed. */
  get baseIndex(): Index {
    return this.#baseIndex;
  }

  /** The term of the entry before the first one held, 0 where there is none. */
  get baseTerm(): Term {
    return this.#baseTerm;
  }

  /** The index of the last entry, `baseIndex` where none is held. */
  get lastIndex(): Index {
    return this.#lastIndex;
  }

  /** Every entry up to here is durable at this node. */
  get durableIndex(): Index {
    return this.#durability.durableIndex;
  }

  /** The term of the last entry. */
  get lastTerm(): Term {
    return this.#runs.length === 0 ? this.baseTerm : this.#runs[this.#runs.length - 1]!.term;
  }

  /** The term of the entry at `index`, which must be held or be the base. */
  term(index: Index): Term {
    assert(index >= this.baseIndex, "index {} is before the base {}", index, this.baseIndex);
    assert(index <= this.#lastIndex, "index {} is after the last {}", index, this.#lastIndex);
    if (index === this.baseIndex) return this.baseTerm;
    return this.#runs[this.#runAt(index)]!.term;
  }

  /**
   * Whether the log holds an entry with this index and term; index 0 with term 0 always is held.
   */
  matches(index: Index, term: Term): boolean {
    if (index > this.#lastIndex) return false;
    // What a snapshot covers is committed, so it matches whatever a leader sends.
    if (index < this.baseIndex) return true;
    return this.term(index) === term;
  }

  /**
   * The largest index, not above `index`, whose term is at most `term`. Where the logs of a leader
   * and a follower differ, everything that they may share is at or below it.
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

  /** The runs that cover `firstIndex … lastIndex`, the first one cut to start at `firstIndex`. */
  runsFrom(firstIndex: Index): TermRun[] {
    if (firstIndex > this.#lastIndex) return [];
    const start = this.#runAt(firstIndex);
    const runs = this.#runs.slice(start);
    runs[0] = { term: runs[0]!.term, firstIndex };
    return runs;
  }

  /** The last runs, at most so many. */
  lastRuns(countMax: number): TermRun[] {
    return this.#runs.slice(-countMax);
  }

  /** Adds `count` entries of one term, which the effects with `sequence` append. */
  append(term: Term, count: number, sequence: number): void {
    assert(count > 0, "cannot append {} entries", count);
    assert(term >= this.lastTerm, "term {} is below the last term {}", term, this.lastTerm);
    if (this.#runs.length === 0 || term > this.lastTerm) {
      this.#runs.push({ term, firstIndex: this.#lastIndex + 1 });
    }
    this.#lastIndex += count;
    this.#durability.appended(sequence, this.#lastIndex);
  }

  /** Notes that the appends of all effects up to `sequence` are durable. */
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

  /** Forgets the entries up to `index`, which becomes the base. */
  compact(index: Index): void {
    assert(index >= this.#baseIndex, () => `the base falls from ${this.#baseIndex} to ${index}`);
    const term = this.term(index);
    this.#runs = this.runsFrom(index + 1);
    this.#baseIndex = index;
    this.#baseTerm = term;
  }

  /** Forgets every entry: the log starts anew behind a snapshot that covers `index`. */
  reset(index: Index, term: Term): void {
    assert(index > this.#baseIndex, () => `the base falls from ${this.#baseIndex} to ${index}`);
    this.#runs = [];
    this.#baseIndex = index;
    this.#baseTerm = term;
    this.#lastIndex = index;
    this.#durability.installed(index);
  }

  /** For a checkpoint. */
  save(): SavedLog {
    return {
      baseIndex: this.#baseIndex,
      baseTerm: this.#baseTerm,
      lastIndex: this.#lastIndex,
      termRuns: this.#runs,
      durability: this.#durability.save(),
    };
  }

  /** Takes from a checkpoint what the constructor has not. */
  load({ durability }: SavedLog): void {
    this.#durability.load(durability);
  }

  /** The position of the run that holds `index`. */
  #runAt(index: Index): number {
    const runs = this.#runs;
    let high = runs.length - 1;
    // Nearly every question is about the last leader's entries.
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
  /** The sequence of the effects that carried the append. */
  readonly sequence: number;
  /** The last entry of it that is still in the log. */
  lastIndex: Index;
}

/**
 * The durable end of the log, told from completions that may be late. A completion names the record
 * of effects whose appends it covers, never an index: an index can have been truncated and filled
 * again since (the ABA of asynchronous storage).
 */
export class Durability {
  #durableIndex: Index;
  /** Ascending by sequence and by lastIndex. */
  #unsynced: UnsyncedAppend[] = [];

  /** Everything that a log holds when it is opened is durable. */
  constructor(durableIndex: Index) {
    this.#durableIndex = durableIndex;
  }

  /** Every entry up to here is durable at this node. */
  get durableIndex(): Index {
    return this.#durableIndex;
  }

  /** Notes that the effects with `sequence` append entries up to `lastIndex`. */
  appended(sequence: number, lastIndex: Index): void {
    const last = this.#unsynced[this.#unsynced.length - 1];
    assert(last === undefined || last.sequence <= sequence, "sequence {} falls", sequence);
    assert(lastIndex > this.#durableIndex, "{} is durable already", lastIndex);
    if (last !== undefined && last.sequence === sequence) last.lastIndex = lastIndex;
    else this.#unsynced.push({ sequence, lastIndex });
  }

  /** Notes that the entries after `lastIndexKept` are gone from the log. */
  truncated(lastIndexKept: Index): void {
    this.#durableIndex = Math.min(this.#durableIndex, lastIndexKept);
    for (const append of this.#unsynced) {
      append.lastIndex = Math.min(append.lastIndex, lastIndexKept);
    }
  }

  /** Notes that a snapshot replaced the log: what it covers is durable, and all that there is. */
  installed(lastIncludedIndex: Index): void {
    this.#durableIndex = lastIncludedIndex;
    // Completions of these appends may still come; they name entries that are gone.
    this.#unsynced = [];
  }

  /** Notes that the appends of all effects up to `sequence` are durable. */
  completed(sequence: number): void {
    let done = 0;
    for (const append of this.#unsynced) {
      if (append.sequence > sequence) break;
      this.#durableIndex = Math.max(this.#durableIndex, append.lastIndex);
      done += 1;
    }
    if (done > 0) this.#unsynced = this.#unsynced.slice(done);
  }

  /** For a checkpoint. */
  save(): SavedDurability {
    return { durableIndex: this.#durableIndex, unsynced: this.#unsynced };
  }

  /** Goes on from a checkpoint. */
  load({ durableIndex, unsynced }: SavedDurability): void {
    this.#durableIndex = durableIndex;
    this.#unsynced = [...unsynced];
  }
}
