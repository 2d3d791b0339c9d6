/**
 * Returns the CSS class that colours a term in logs and on nodes. Consecutive terms get different
 * colours.
 */
export function termClass(term: number): string {
  return `term-${term % 8}`;
}
