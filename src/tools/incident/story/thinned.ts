/**
 * A row of things in time that stays within a bound however many are added. What lies around a mark
 * is kept before all else; of the rest, each sort is kept at even intervals, as short as fit.
 *
 * @module
 */

/** So many things before and behind a mark are near it. */
const NEAR_COUNT = 1_024;

/** What is next to a mark is worth as much as the first thing of its sort in 2^20 ms. */
const MARK_WORTH = 20;

interface Kept<Thing> {
  readonly thing: Thing;
  worth: number;
}

export class Thinned<Thing> {
  /** How many were added. */
  count = 0;
  readonly #countMax: number;
  readonly #lastMs = new Map<number | string, number>();
  #kept: Kept<Thing>[] = [];
  #sinceMarkCount = Infinity;

  /** Keeps so many in the end, and twice as many meanwhile. */
  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  /** Adds one. Those of the sort null are the last to go. */
  add(thing: Thing, atMs: number, sort: number | string | null): void {
    this.count += 1;
    let worth = 2 * MARK_WORTH;
    if (sort !== null) {
      // It is the first of its sort in an interval of 2^level ms.
      const level = 32 - Math.clz32(atMs ^ (this.#lastMs.get(sort) ?? -1));
      this.#lastMs.set(sort, atMs);
      worth = Math.max(level, nearness(this.#sinceMarkCount));
    }
    this.#sinceMarkCount += 1;
    this.#kept.push({ thing, worth });
    if (this.#kept.length >= 2 * this.#countMax + NEAR_COUNT) this.#thin(NEAR_COUNT);
  }

  /** Something happens now. */
  mark(): void {
    const count = Math.min(NEAR_COUNT, this.#sinceMarkCount, this.#kept.length);
    for (let back = 0; back < count; back += 1) {
      const kept = this.#kept.at(-1 - back)!;
      kept.worth = Math.max(kept.worth, nearness(back));
    }
    this.#sinceMarkCount = 0;
  }

  /** Those that are kept, as they were added. */
  take(): Thing[] {
    this.#thin(0);
    return this.#kept.map(({ thing }) => thing);
  }

  /** The last ones are spared, as a mark may yet come. */
  #thin(sparedCount: number): void {
    const spared = this.#kept.splice(this.#kept.length - sparedCount);
    const worths = Float64Array.from(this.#kept, ({ worth }) => worth).sort((a, b) => a - b);
    const least = worths.at(-this.#countMax) ?? -1;
    // Of those that are worth just enough, as many as there is room for, evenly.
    const [first, last] = [worths.indexOf(least), worths.lastIndexOf(least)];
    const share = (this.#countMax - (worths.length - 1 - last)) / (last - first + 1);
    let owed = 0;
    const isKept = ({ worth }: Kept<Thing>): boolean =>
      worth === least ? Math.floor(owed) < Math.floor(owed += share) : worth > least;
    this.#kept = this.#kept.filter(isKept).concat(spared);
  }
}

function nearness(distance: number): number {
  return distance < NEAR_COUNT ? MARK_WORTH - (32 - Math.clz32(distance)) : 0;
}
