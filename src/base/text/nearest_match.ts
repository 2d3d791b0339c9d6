/**
 * Finds the closest match for a mistyped word, for "did you mean …?" suggestions.
 *
 * @module
 */
/**
 * Returns the smallest number of edits that turn `from` into `to`. An edit inserts, deletes or
 * replaces a character, or swaps two adjacent characters.
 */
export function editDistance(from: string, to: string): number {
  let beforePrevious: number[] = [];
  let previous = Array.from({ length: to.length + 1 }, (_, column) => column);
  for (let row = 1; row <= from.length; row++) {
    const current = [row];
    for (let column = 1; column <= to.length; column++) {
      const isSame = from[row - 1] === to[column - 1];
      let best = Math.min(
        previous[column]! + 1,
        current[column - 1]! + 1,
        previous[column - 1]! + (isSame ? 0 : 1),
      );
      const isSwap = row > 1 && column > 1 && from[row - 1] === to[column - 2] &&
        from[row - 2] === to[column - 1];
      if (isSwap) best = Math.min(best, beforePrevious[column - 2]! + 1);
      current.push(best);
    }
    beforePrevious = previous;
    previous = current;
  }
  return previous[to.length]!;
}

/**
 * Returns the candidate that `word` most likely misspells or abbreviates. Returns undefined if no
 * candidate is close enough.
 */
export function nearestMatch(word: string, candidates: Iterable<string>): string | undefined {
  const typed = word.toLowerCase();
  let best: string | undefined;
  // Allow one edit per three characters, and at least two for words of four or more characters.
  let bestDistance = Math.max(Math.floor(typed.length / 3), typed.length > 3 ? 2 : 1) + 1;
  for (const candidate of candidates) {
    const other = candidate.toLowerCase();
    const isPrefix = typed.length >= 2 && other.startsWith(typed);
    const distance = isPrefix ? 1 : editDistance(typed, other);
    if (distance < bestDistance) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return best;
}
