/**
 * Keeps the keys in order, as sorted runs of entry ids, like a log-structured merge tree.
 *
 * New keys go into a buffer, which is sorted into a run when it is full. Two runs of similar length
 * are merged into one run of the next level. Memory access is sequential, so this costs about a
 * tenth as much as inserting into a tree of a million keys.
 *
 * Each new run advances the merges on all levels by one step, so no command has to merge millions
 * of keys. A reader merges the runs on the fly with a `KeyCursor`.
 *
 * A removed entry is only marked, and is dropped by the next merge of its run. If more than half of
 * the entries are marked, single runs are also rewritten.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { bigEndianWord, type EntryId, type EntryPages, NO_ENTRY } from "./entry_pages.ts";

const UNSORTED_MAX = 4096;
/** Up to this many buffered keys, a reader sorts a copy and leaves the buffer unchanged. */
const UNSORTED_FEW = 64;
const BATCH_SIZE = 64;
/** The entries that each level merges per new run: enough to keep up with insertions. */
const STEP = 2 * UNSORTED_MAX;
/** `dropSomeRemoved` rewrites all runs, which is not worthwhile for less memory than this. */
const DEAD_BYTES_MIN = 1024 * 1024;

interface MergeLevel {
  /** The completed runs, oldest first. */
  sortedRuns: KeyRun[];
  /** Combines the first two runs, or drops the removed entries from the first run. */
  merge: RunMerge | null;
  mergingRunCount: number;
}

export class KeyOrder {
  readonly #pages: EntryPages;
  /** Level n holds runs of about 2^n * `UNSORTED_MAX` keys. */
  readonly #levels: MergeLevel[] = [];
  /** Buffered keys that were sorted early because a reader needed them. */
  #presortedRun: KeyRun = EMPTY_RUN;
  #unsortedIds: EntryId[] = [];
  /** Includes removed entries. */
  #count = 0;
  #deadCount = 0;
  /** The size of the keys and values of the removed entries. */
  #deadBytes = 0;
  #recentRemovals = 0;
  /** The run that `addSorted` is filling. */
  #reservedRun: KeyRun = EMPTY_RUN;

  constructor(pages: EntryPages) {
    this.#pages = pages;
  }

  add(id: EntryId): void {
    this.#unsortedIds.push(id);
    this.#count += 1;
    if (this.#unsortedIds.length + this.#presortedRun.count < UNSORTED_MAX) return;
    this.#sortBufferedKeys();
    // Sorting drops removed entries, so the run may be small. Keep a small run in the buffer.
    if (this.#presortedRun.count >= UNSORTED_MAX / 2) {
      this.#addRun(0, this.#presortedRun);
      this.#presortedRun = EMPTY_RUN;
    }
    this.#advanceMerges();
  }

  /** The order must be empty. Its next `count` operations must be calls of `addSorted`. */
  reserveSorted(count: number): void {
    if (count >= UNSORTED_MAX) this.#reservedRun = createRun(count);
  }

  /** Adds a key that is greater than all others. The reserved keys need no sorting or merging. */
  addSorted(id: EntryId): void {
    const run = this.#reservedRun;
    if (run === EMPTY_RUN) return this.add(id);
    setRunEntry(this.#pages, run, this.#count, id);
    this.#count += 1;
    if (this.#count < run.count) return;
    this.#addRun(Math.ceil(Math.log2(run.count / UNSORTED_MAX)), run);
    this.#reservedRun = EMPTY_RUN;
  }

  /** The entry's memory is freed after a merge has dropped it. */
  remove(id: EntryId): void {
    this.#pages.markDead(id);
    this.#deadCount += 1;
    this.#deadBytes += this.#pages.contentBytes(id);
    this.#recentRemovals += 1;
    if (this.#recentRemovals >= UNSORTED_MAX) this.#advanceMerges();
  }

  /** Does one step of dropping the removed entries early. Returns false if few are left. */
  dropSomeRemoved(): boolean {
    if (this.#deadBytes < DEAD_BYTES_MIN) return false;
    this.#sortBufferedKeys();
    this.#advanceMerges(true);
    return true;
  }

  /** The runs may still contain removed entries. */
  sortedRuns(): KeyRun[] {
    if (this.#unsortedIds.length > UNSORTED_FEW) this.#sortBufferedKeys();
    const last = sortedRun(this.#pages, this.#unsortedIds);
    return [...this.#levels.flatMap(({ sortedRuns }) => sortedRuns), this.#presortedRun, last];
  }

  #sortBufferedKeys(): void {
    const sorted = sortedRun(this.#pages, this.#unsortedIds);
    this.#unsortedIds = [];
    const merge = new RunMerge(this.#pages, this.#presortedRun, sorted);
    merge.step(Infinity, this.#deadCount > 0);
    this.#presortedRun = merge.takeMergedRun();
    this.#releaseDeadEntries(merge.droppedIds);
  }

  #releaseDeadEntries(ids: readonly EntryId[]): void {
    for (const id of ids) {
      this.#deadBytes -= this.#pages.contentBytes(id);
      this.#pages.release(id);
    }
    this.#count -= ids.length;
    this.#deadCount -= ids.length;
  }

  #addRun(level: number, run: KeyRun): void {
    while (this.#levels.length <= level) {
      this.#levels.push({ sortedRuns: [], merge: null, mergingRunCount: 0 });
    }
    if (run.count > 0) this.#levels[level]!.sortedRuns.push(run);
  }

  #advanceMerges(rewritesSingleRuns: boolean = 2 * this.#deadCount > this.#count): void {
    this.#recentRemovals = 0;
    for (let at = 0; at < this.#levels.length; at += 1) {
      const level = this.#levels[at]!;
      if (level.merge === null) this.#maybeBeginMerge(level, rewritesSingleRuns);
      if (level.merge === null) continue;
      level.merge.step(STEP, this.#deadCount > 0);
      if (level.merge.isDone) this.#completeMerge(at);
    }
  }

  #maybeBeginMerge(level: MergeLevel, rewritesSingleRuns: boolean): void {
    const [first, second] = level.sortedRuns;
    if (first === undefined || (second === undefined && !rewritesSingleRuns)) return;
    level.mergingRunCount = second === undefined ? 1 : 2;
    level.merge = new RunMerge(this.#pages, first, second ?? EMPTY_RUN);
  }

  #completeMerge(at: number): void {
    const level = this.#levels[at]!;
    const merge = level.merge!;
    const run = merge.takeMergedRun();
    level.sortedRuns.splice(0, level.mergingRunCount);
    level.merge = null;
    this.#addRun(run.count > UNSORTED_MAX * 2 ** at ? at + 1 : at, run);
    this.#releaseDeadEntries(merge.droppedIds);
  }
}

interface RunCursor {
  readonly run: KeyRun;
  position: number;
  /** The first position that is not visited. It is below `position` in descending order. */
  readonly end: number;
}

/** Iterates over several runs in key order or its reverse. It also returns removed entries. */
export class KeyCursor {
  readonly #pages: EntryPages;
  /** The unfinished runs, sorted by their next key. */
  readonly #cursors: RunCursor[] = [];
  readonly #direction: 1 | -1;

  /** `until` is exclusive. Null means no upper bound. */
  constructor(
    pages: EntryPages,
    runs: readonly KeyRun[],
    from: Uint8Array,
    until: Uint8Array | null = null,
    isDescending = false,
  ) {
    this.#direction = isDescending ? -1 : 1;
    this.#pages = pages;
    for (const run of runs) {
      const pos = lowerBound(pages, run, from);
      const end = until === null ? run.count : lowerBound(pages, run, until);
      if (pos >= end) continue;
      this.#cursors.unshift(
        isDescending ? { run, position: end - 1, end: pos - 1 } : { run, position: pos, end },
      );
      this.#reorderFirstCursor();
    }
  }

  /** Returns the next entry, or `NO_ENTRY` at the end. */
  next(): EntryId {
    const first = this.#cursors[0];
    if (first === undefined) return NO_ENTRY;
    const id = first.run.ids[first.position]!;
    first.position += this.#direction;
    this.#settleFirstCursor();
    return id;
  }

  /**
   * Skips some of the next entries whose keys are deleted. This is much faster than `next`, because
   * it stays in one run, and reorders the runs only once per batch.
   */
  skipDeleted(): void {
    const first = this.#cursors[0];
    if (first === undefined) return;
    const { ids } = first.run;
    for (let left = BATCH_SIZE; left > 0 && first.position !== first.end; left -= 1) {
      if (this.#pages.isThere(ids[first.position]!)) break;
      first.position += this.#direction;
    }
    this.#settleFirstCursor();
  }

  /** Yields all remaining entries in batches, not in key order. The cursor must be ascending. */
  *rest(): Generator<Uint32Array, void> {
    for (const { run, position, end } of this.#cursors) {
      for (let at = position; at < end; at += BATCH_SIZE) {
        yield run.ids.subarray(at, Math.min(at + BATCH_SIZE, end));
      }
    }
  }

  #settleFirstCursor(): void {
    const { position, end } = this.#cursors[0]!;
    if (position !== end) this.#reorderFirstCursor();
    else this.#cursors.shift();
  }

  #reorderFirstCursor(): void {
    const cursors = this.#cursors;
    const moved = cursors[0]!;
    const { run, position } = moved;
    let at = 1;
    for (; at < cursors.length; at += 1) {
      const other = cursors[at]!;
      const order = compareRunEntries(this.#pages, run, position, other.run, other.position);
      if (this.#direction * order <= 0) break;
      cursors[at - 1] = other;
    }
    cursors[at - 1] = moved;
  }
}

/**
 * An immutable list of entry ids, sorted by key. It caches the first eight bytes of each key, so
 * that most comparisons read memory sequentially.
 */
export interface KeyRun {
  readonly ids: Uint32Array;
  /** Bytes 0 to 3 of each key, as a big-endian integer. `low` holds bytes 4 to 7. */
  readonly high: Uint32Array;
  readonly low: Uint32Array;
  readonly count: number;
}

const EMPTY_RUN: KeyRun = createRun(0);

/** Does not modify or keep `ids`. */
function sortedRun(pages: EntryPages, ids: readonly EntryId[]): KeyRun {
  const count = ids.length;
  const unsorted = createRun(count);
  let isSorted = true;
  for (let at = 0; at < count; at += 1) {
    setRunEntry(pages, unsorted, at, ids[at]!);
    if (at > 0 && isSorted) isSorted = compareRunEntries(pages, unsorted, at - 1, unsorted, at) < 0;
  }
  if (isSorted) return unsorted;
  const order = mergeSort(count, (one, other) => {
    return compareRunEntries(pages, unsorted, one, unsorted, other) <= 0;
  });
  const sorted = createRun(count);
  for (let at = 0; at < count; at += 1) copyRunEntry(unsorted, order[at]!, sorted, at);
  return sorted;
}

function compareRunEntries(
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

/** Returns the position of the first key that is at least `key`. */
function lowerBound(pages: EntryPages, run: KeyRun, key: Uint8Array): number {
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
 * An incremental merge of two runs that drops removed entries. Readers use the input runs until the
 * merge is done, so the dropped entries must not be freed before then.
 */
class RunMerge {
  readonly droppedIds: EntryId[] = [];
  readonly #pages: EntryPages;
  readonly #firstRun: KeyRun;
  readonly #secondRun: KeyRun;
  readonly #mergedRun: KeyRun;
  /** True if every key of the second run sorts after all keys of the first run. */
  readonly #areRunsInOrder: boolean;
  #firstRunPosition = 0;
  #secondRunPosition = 0;
  #count = 0;

  constructor(pages: EntryPages, one: KeyRun, other: KeyRun) {
    this.#pages = pages;
    this.#firstRun = one;
    this.#secondRun = other;
    this.#mergedRun = createRun(one.count + other.count);
    this.#areRunsInOrder = one.count === 0 || other.count === 0 ||
      compareRunEntries(pages, one, one.count - 1, other, 0) < 0;
  }

  get isDone(): boolean {
    return this.#firstRunPosition === this.#firstRun.count &&
      this.#secondRunPosition === this.#secondRun.count;
  }

  /** Merges up to `countMax` entries. `hasDead` is false if no entry is marked as removed. */
  step(countMax: number, hasDead: boolean): void {
    const one = this.#firstRun;
    const other = this.#secondRun;
    const pages = this.#pages;
    if (this.#areRunsInOrder && !hasDead) return this.#concatenateRuns(countMax);
    for (let left = countMax; left > 0; left -= 1) {
      const isOneDone = this.#firstRunPosition === one.count;
      if (isOneDone && this.#secondRunPosition === other.count) return;
      const takesOne = !isOneDone && (this.#secondRunPosition === other.count ||
        compareRunEntries(pages, one, this.#firstRunPosition, other, this.#secondRunPosition) <= 0);
      const from = takesOne ? one : other;
      const at = takesOne ? this.#firstRunPosition++ : this.#secondRunPosition++;
      const id = from.ids[at]!;
      if (hasDead && pages.isDead(id)) this.droppedIds.push(id);
      else {
        copyRunEntry(from, at, this.#mergedRun, this.#count);
        this.#count += 1;
      }
    }
  }

  /** Skips the comparisons, because the runs do not overlap. */
  #concatenateRuns(countMax: number): void {
    const count = Math.min(countMax, this.#firstRun.count - this.#firstRunPosition);
    copyRange(this.#firstRun, this.#firstRunPosition, this.#mergedRun, this.#count, count);
    this.#firstRunPosition += count;
    this.#count += count;
    const otherCount = Math.min(countMax - count, this.#secondRun.count - this.#secondRunPosition);
    copyRange(this.#secondRun, this.#secondRunPosition, this.#mergedRun, this.#count, otherCount);
    this.#secondRunPosition += otherCount;
    this.#count += otherCount;
  }

  takeMergedRun(): KeyRun {
    assert(this.isDone, "the merge has not finished");
    const { ids, high, low } = this.#mergedRun;
    const count = this.#count;
    if (count === ids.length) return this.#mergedRun;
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

function setRunEntry(pages: EntryPages, run: KeyRun, at: number, id: EntryId): void {
  run.ids[at] = id;
  run.high[at] = pages.keyWord(id, 0);
  run.low[at] = pages.keyWord(id, 4);
}

function copyRunEntry(from: KeyRun, at: number, to: KeyRun, toAt: number): void {
  to.ids[toAt] = from.ids[at]!;
  to.high[toAt] = from.high[at]!;
  to.low[toAt] = from.low[at]!;
}

function copyRange(from: KeyRun, at: number, to: KeyRun, toAt: number, count: number): void {
  to.ids.set(from.ids.subarray(at, at + count), toAt);
  to.high.set(from.high.subarray(at, at + count), toAt);
  to.low.set(from.low.subarray(at, at + count), toAt);
}

/** Sorts the integers below `count`. The built-in sort would allocate them on the heap. */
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
