/** The class that colours a term, in a log as on a node. Terms that follow each other differ. */
export function termClass(term: number): string {
  return `term-${term % 8}`;
}
