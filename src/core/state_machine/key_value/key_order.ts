/**
 * The order of the keys: sorted runs of ids, as in a log-structured merge tree.
 *
 * A new key waits among a few thousand others that are in no order. When they are enough they are
 * sorted into a run; two runs of about the same length are merged into one of twice that. So a key
 * is moved once for each doubling of their number, always in a row with its neighbors: a tenth of
 * what it costs to find its place in a tree of a million keys.
 *
 * Merging goes on a little with each run that comes, at every length at once: no command pays for
 * a merge of millions. Whoever reads in order merges the runs as it goes.
 *
 * A key that is removed is marked, and dropped with the next merge of its run; where more than half
 * are marked, runs are merged with nothing, to be rid of them.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { bigEndianWord, type EntryId, type EntryPages, NO_ENTRY } from "./entry_pages.ts";

/** How many keys wait to be sorted at most. */
const UNSORTED_MAX = 4096;
/** So few that a reader sorts them for itself. */
const UNSORTED_FEW = 64;
/** How many entries are handed over at once to those who want them in no order. */
const AT_ONCE = 64;
/** How many entries are merged at each level with each run that comes: it brings half of them. */
const STEP = 2 * UNSORTED_MAX;

/** Runs of about one length. */
interface Level {
  /** Complete ones, oldest first. */
  runs: KeyRun[];
  /** What makes one of the first two, or rids the first of removed entries. */
  merge: RunMerge | null;
  /** How many runs `merge` takes. */
  merging: number;
}

export class KeyOrder {
  readonly #pages: EntryPages;
  /** Runs of 2^n times UNSORTED_MAX keys or so. */
  readonly #levels: Level[] = [];
  /** Keys that were sorted early, for a reader; fewer than UNSORTED_MAX with those that wait. */
  #young: KeyRun = EMPTY_RUN;
  #unsorted: EntryId[] = [];
  /** The entries that have a place, removed ones included, and how many were removed. */
  #count = 0;
  #deadCount = 0;
  #removedSinceWork = 0;

  /** Creates the order of the entries in `pages`: there are none. */
  constructor(pages: EntryPages) {
    this.#pages = pages;
  }

  /** Takes a new entry. */
  add(id: EntryId): void {
    this.#unsorted.push(id);
    this.#count += 1;
    if (this.#unsorted.length + this.#young.count < UNSORTED_MAX) return;
    this.#sort();
    // Most may have been removed meanwhile.
    if (this.#young.count >= UNSORTED_MAX / 2) {
      this.#addRun(0, this.#young);
      this.#young = EMPTY_RUN;
    }
    this.#work();
  }

  /** Marks an entry as removed; its room is given back when no run has it any more. */
  remove(id: EntryId): void {
    this.#pages.markDead(id);
    this.#deadCount += 1;
    this.#removedSinceWork += 1;
    if (this.#removedSinceWork >= UNSORTED_MAX) this.#work();
  }

  /** All runs as they are now; together they hold every entry, and some that were removed. */
  runs(): KeyRun[] {
    if (this.#unsorted.length > UNSORTED_FEW) this.#sort();
    const last = sortedRun(this.#pages, this.#unsorted);
    return [...this.#levels.flatMap(({ runs }) => runs), this.#young, last];
  }

  /** Sorts what waits. */
  #sort(): void {
    const sorted = sortedRun(this.#pages, this.#unsorted);
    this.#unsorted = [];
    const merge = new RunMerge(this.#pages, this.#young, sorted);
    merge.step(Infinity, this.#deadCount > 0);
    this.#young = merge.take();
    this.#drop(merge.dropped);
  }

  #drop(ids: readonly EntryId[]): void {
    for (const id of ids) this.#pages.release(id);
    this.#count -= ids.length;
    this.#deadCount -= ids.length;
  }

  #addRun(level: number, run: KeyRun): void {
    while (this.#levels.length <= level) {
      this.#levels.push({ runs: [], merge: null, merging: 0 });
    }
    if (run.count > 0) this.#levels[level]!.runs.push(run);
  }

  /** Goes on with every merge, and begins those that are due. */
  #work(): void {
    this.#removedSinceWork = 0;
    const isHalfDead = 2 * this.#deadCount > this.#count;
    for (let at = 0; at < this.#levels.length; at += 1) {
      const level = this.#levels[at]!;
      if (level.merge === null) this.#begin(level, isHalfDead);
      if (level.merge === null) continue;
      level.merge.step(STEP, this.#deadCount > 0);
      if (level.merge.isDone) this.#complete(at);
    }
  }

  #begin(level: Level, isHalfDead: boolean): void {
    const [first, second] = level.runs;
    if (first === undefined || (second === undefined && !isHalfDead)) return;
    level.merging = second === undefined ? 1 : 2;
    level.merge = new RunMerge(this.#pages, first, second ?? EMPTY_RUN);
  }

  #complete(at: number): void {
    const level = this.#levels[at]!;
    const merge = level.merge!;
    const run = merge.take();
    level.runs.splice(0, level.merging);
    level.merge = null;
    this.#addRun(run.count > UNSORTED_MAX * 2 ** at ? at + 1 : at, run);
    this.#drop(merge.dropped);
  }
}

/** A run and how far a walk has come in it. */
interface Walked {
  readonly run: KeyRun;
  place: number;
  /** The place behind the last key that is wanted. */
  readonly end: number;
}

/** Walks through runs in the order of the keys; removed entries included. */
export class KeyCursor {
  readonly #pages: EntryPages;
  /** In the order of their next keys: most keys are in the longest, so it rarely moves far. */
  readonly #walked: Walked[] = [];

  /** Starts at the first key that is not before `from`, and ends before `until` if there is one. */
  constructor(
    pages: EntryPages,
    runs: readonly KeyRun[],
    from: Uint8Array,
    until: Uint8Array | null = null,
  ) {
    this.#pages = pages;
    for (const run of runs) {
      const place = placeInRun(pages, run, from);
      const end = until === null ? run.count : placeInRun(pages, run, until);
      if (place >= end) continue;
      this.#walked.unshift({ run, place, end });
      this.#putInOrder();
    }
  }

  /** The next entry, or none. */
  next(): EntryId {
    const first = this.#walked[0];
    if (first === undefined) return NO_ENTRY;
    const id = first.run.ids[first.place]!;
    first.place += 1;
    if (first.place < first.end) this.#putInOrder();
    else this.#walked.shift();
    return id;
  }

  /** All that `next` would return, some at a time and in no order. */
  *rest(): Generator<Uint32Array, void> {
    for (const { run, place, end } of this.#walked) {
      for (let at = place; at < end; at += AT_ONCE) {
        yield run.ids.subarray(at, Math.min(at + AT_ONCE, end));
      }
    }
  }

  /** Moves the first run behind those whose next keys come before its own. */
  #putInOrder(): void {
    const walked = this.#walked;
    const moved = walked[0]!;
    let at = 1;
    for (; at < walked.length; at += 1) {
      const other = walked[at]!;
      if (compareAt(this.#pages, moved.run, moved.place, other.run, other.place) <= 0) break;
      walked[at - 1] = other;
    }
    walked[at - 1] = moved;
  }
}

/**
 * Ids in the order of their keys: typed arrays that never change once they are made. The first
 * bytes of each key lie beside the ids, so that most comparisons read memory in a row; only keys
 * that begin alike are looked up.
 */
export interface KeyRun {
  readonly ids: Uint32Array;
  /** The first four bytes of each key, and the four behind them. */
  readonly high: Uint32Array;
  readonly low: Uint32Array;
  readonly count: number;
}

/** A run of nothing. */
const EMPTY_RUN: KeyRun = createRun(0);

/** Makes a run of entries in any order; sorts `ids`, of which it keeps none. */
function sortedRun(pages: EntryPages, ids: readonly EntryId[]): KeyRun {
  const count = ids.length;
  const unsorted = createRun(count);
  let isSorted = true;
  for (let at = 0; at < count; at += 1) {
    const id = ids[at]!;
    unsorted.ids[at] = id;
    unsorted.high[at] = pages.keyWord(id, 0);
    unsorted.low[at] = pages.keyWord(id, 4);
    if (at > 0 && isSorted) isSorted = compareAt(pages, unsorted, at - 1, unsorted, at) < 0;
  }
  if (isSorted) return unsorted;
  const order = mergeSort(count, (one, other) => {
    return compareAt(pages, unsorted, one, unsorted, other) <= 0;
  });
  const sorted = createRun(count);
  for (let at = 0; at < count; at += 1) copyAt(unsorted, order[at]!, sorted, at);
  return sorted;
}

/** Below, at or above 0 as the key at a place of one run is before, equal to or behind another. */
function compareAt(
  pages: EntryPages,
  one: KeyRun,
  at: number,
  other: KeyRun,
  otherAt: number,
): number {
  const high = one.high[at]! - other.high[otherAt]!;
  if (high !== 0) return high;
  const low = one.low[at]! - other.low[otherAt]!;
  return low === 0 ? pages.compareKeys(one.ids[at]!, other.ids[otherAt]!) : low;
}

/** The place of the first key of a run that is not before `key`. */
function placeInRun(pages: EntryPages, run: KeyRun, key: Uint8Array): number {
  const high = bigEndianWord(key, 0, key.length);
  const low = bigEndianWord(key, 4, key.length);
  let start = 0;
  let end = run.count;
  while (start < end) {
    const middle = (start + end) >>> 1;
    let order = run.high[middle]! - high;
    if (order === 0) order = run.low[middle]! - low;
    if (order === 0) order = pages.compareTo(run.ids[middle]!, key);
    if (order < 0) start = middle + 1;
    else end = middle;
  }
  return start;
}

/**
 * Two runs that become one, without the entries that were removed. The two stay as they are, and
 * are to be read until it is done; only then may the rooms of what was left out be used again.
 */
class RunMerge {
  /** The entries that were left out. */
  readonly dropped: EntryId[] = [];
  readonly #pages: EntryPages;
  readonly #one: KeyRun;
  readonly #other: KeyRun;
  readonly #merged: KeyRun;
  /** Every key of the second run is behind those of the first, as where keys ascend. */
  readonly #isInOrder: boolean;
  #at = 0;
  #otherAt = 0;
  #count = 0;

  /** Begins; nothing is merged yet. */
  constructor(pages: EntryPages, one: KeyRun, other: KeyRun) {
    this.#pages = pages;
    this.#one = one;
    this.#other = other;
    this.#merged = createRun(one.count + other.count);
    this.#isInOrder = one.count === 0 || other.count === 0 ||
      compareAt(pages, one, one.count - 1, other, 0) < 0;
  }

  /** Whether all is merged. */
  get isDone(): boolean {
    return this.#at === this.#one.count && this.#otherAt === this.#other.count;
  }

  /**
   * Goes on, by at most so many entries.
   *
   * @param hasDead Whether any entry may have been removed.
   */
  step(countMax: number, hasDead: boolean): void {
    const one = this.#one;
    const other = this.#other;
    const pages = this.#pages;
    if (this.#isInOrder && !hasDead) return this.#copy(countMax);
    for (let left = countMax; left > 0; left -= 1) {
      const isOneOver = this.#at === one.count;
      if (isOneOver && this.#otherAt === other.count) return;
      const takesOne = !isOneOver && (this.#otherAt === other.count ||
        compareAt(pages, one, this.#at, other, this.#otherAt) <= 0);
      const from = takesOne ? one : other;
      const at = takesOne ? this.#at++ : this.#otherAt++;
      const id = from.ids[at]!;
      if (hasDead && pages.isDead(id)) this.dropped.push(id);
      else {
        copyAt(from, at, this.#merged, this.#count);
        this.#count += 1;
      }
    }
  }

  /** Copies at most so many entries: nothing is to be compared. */
  #copy(countMax: number): void {
    const count = Math.min(countMax, this.#one.count - this.#at);
    copyRange(this.#one, this.#at, this.#merged, { toAt: this.#count, count });
    this.#at += count;
    this.#count += count;
    const otherCount = Math.min(countMax - count, this.#other.count - this.#otherAt);
    const range = { toAt: this.#count, count: otherCount };
    copyRange(this.#other, this.#otherAt, this.#merged, range);
    this.#otherAt += otherCount;
    this.#count += otherCount;
  }

  /** What the two became. */
  take(): KeyRun {
    assert(this.isDone, "a merge is taken that is not done");
    const { ids, high, low } = this.#merged;
    const count = this.#count;
    if (count === ids.length) return this.#merged;
    return {
      ids: ids.slice(0, count),
      high: high.slice(0, count),
      low: low.slice(0, count),
      count,
    };
  }
}

function createRun(count: number): KeyRun {
  return {
    ids: new Uint32Array(count),
    high: new Uint32Array(count),
    low: new Uint32Array(count),
    count,
  };
}

function copyAt(from: KeyRun, at: number, to: KeyRun, toAt: number): void {
  to.ids[toAt] = from.ids[at]!;
  to.high[toAt] = from.high[at]!;
  to.low[toAt] = from.low[at]!;
}

function copyRange(
  from: KeyRun,
  at: number,
  to: KeyRun,
  { toAt, count }: { readonly toAt: number; readonly count: number },
): void {
  to.ids.set(from.ids.subarray(at, at + count), toAt);
  to.high.set(from.high.subarray(at, at + count), toAt);
  to.low.set(from.low.subarray(at, at + count), toAt);
}

/** The numbers below `count`, sorted. The sort of the engine would make them numbers on a heap. */
function mergeSort(count: number, isInOrder: (one: number, other: number) => boolean): Uint32Array {
  let from = Uint32Array.from({ length: count }, (_, at) => at);
  let to = new Uint32Array(count);
  for (let width = 1; width < count; width *= 2) {
    for (let start = 0; start < count; start += 2 * width) {
      const middle = Math.min(start + width, count);
      const end = Math.min(start + 2 * width, count);
      let one = start;
      let other = middle;
      for (let at = start; at < end; at += 1) {
        const takesOne = one < middle &&
          (other >= end || isInOrder(from[one]!, from[other]!));
        to[at] = takesOne ? from[one++]! : from[other++]!;
      }
    }
    [from, to] = [to, from];
  }
  return from;
}
