/**
 * Downsamples a time series to a fixed maximum number of items.
 *
 * The caller marks important times, and items near a mark have priority. The other items are
 * sampled at regular intervals, separately for each category. The interval is the shortest that
 * fits the limit.
 *
 * @module
 */

/** The number of items before and after a mark that get a higher priority. */
const NEAR_COUNT = 1_024;

/** The priority next to a mark. It equals that of a category's first item in 2^20 ms. */
const MARK_PRIORITY = 20;

interface KeptItem<Thing> {
  readonly item: Thing;
  priority: number;
}

export class Downsampler<Thing> {
  /** The total number of items added, including dropped items. */
  addedCount = 0;
  readonly #countMax: number;
  readonly #lastMsByKey = new Map<number | string, number>();
  #keptItems: KeptItem<Thing>[] = [];
  #sinceMarkCount = Infinity;

  /** `retainedItems` returns at most `countMax` items. About twice as many are buffered. */
  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  /** Items with a null category are dropped last. */
  add(item: Thing, atMs: number, category: number | string | null): void {
    this.addedCount += 1;
    let priority = 2 * MARK_PRIORITY;
    if (category !== null) {
      // The item is the first of its category in an interval of about 2^level ms.
      const level = 32 - Math.clz32(atMs ^ (this.#lastMsByKey.get(category) ?? -1));
      this.#lastMsByKey.set(category, atMs);
      priority = Math.max(level, priorityNearMark(this.#sinceMarkCount));
    }
    this.#sinceMarkCount += 1;
    this.#keptItems.push({ item, priority });
    if (this.#keptItems.length >= 2 * this.#countMax + NEAR_COUNT) this.#downsample(NEAR_COUNT);
  }

  /** Raises the priority of the items just before and after the current position. */
  markImportant(): void {
    const count = Math.min(NEAR_COUNT, this.#sinceMarkCount, this.#keptItems.length);
    for (let back = 0; back < count; back += 1) {
      const kept = this.#keptItems.at(-1 - back)!;
      kept.priority = Math.max(kept.priority, priorityNearMark(back));
    }
    this.#sinceMarkCount = 0;
  }

  /** Returns the retained items, in the order in which they were added. */
  retainedItems(): Thing[] {
    this.#downsample(0);
    return this.#keptItems.map(({ item }) => item);
  }

  /**
   * Drops the items with the lowest priority. The newest `sparedCount` items are exempt, because a
   * later mark may still raise their priority.
   */
  #downsample(sparedCount: number): void {
    const spared = this.#keptItems.splice(this.#keptItems.length - sparedCount);
    const ranks = Float64Array.from(this.#keptItems, ({ priority }) => priority).sort((a, b) =>
      a - b
    );
    const least = ranks.at(-this.#countMax) ?? -1;
    // Fill the remaining capacity with evenly spaced items whose priority is exactly at the cutoff.
    const [first, last] = [ranks.indexOf(least), ranks.lastIndexOf(least)];
    const share = (this.#countMax - (ranks.length - 1 - last)) / (last - first + 1);
    let owed = 0;
    const isKept = ({ priority }: KeptItem<Thing>): boolean =>
      priority === least ? Math.floor(owed) < Math.floor(owed += share) : priority > least;
    this.#keptItems = this.#keptItems.filter(isKept).concat(spared);
  }
}

function priorityNearMark(distance: number): number {
  return distance < NEAR_COUNT ? MARK_PRIORITY - (32 - Math.clz32(distance)) : 0;
}
