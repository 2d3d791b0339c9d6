/**
 * The size of a majority, for the consensus core and for the code that reports on it.
 *
 * @module
 */

/** Returns the smallest number that is more than half of `count`. */
export function majorityOf(count: number): number {
  return Math.floor(count / 2) + 1;
}
