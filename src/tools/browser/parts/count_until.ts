/**
 * Binary search in a list that is sorted by time.
 *
 * @module
 */

/** Counts the items whose time is at most `atMs`. */
export function countUntil<Item>(
  items: readonly Item[],
  atMs: number,
  timeOf: (item: Item) => number,
): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (timeOf(items[middle]!) <= atMs) low = middle + 1;
    else high = middle;
  }
  return low;
}
