/** Formats a count with its noun, for example `1 key`, `2 keys` or `2 entries`. */
export function counted(count: number, what: string): string {
  return `${count} ${wordFor(count, what)}`;
}

/**
 * Returns the singular or plural form of a noun, without the count. Use it if the count is
 * formatted separately.
 */
export function wordFor(count: number, what: string): string {
  return count === 1 ? what : `${what.replace(/(?<![aeou])y$/, "ie")}s`;
}

export function isOrAre(count: number): string {
  return count === 1 ? "is" : "are";
}

/**
 * Formats a list of node ids, for example `node 1` or `nodes 1, 2`. Pass `Node` as `word` to start
 * a sentence.
 */
export function namedNodes(ids: readonly number[], word = "node"): string {
  return `${wordFor(ids.length, word)} ${ids.join(", ")}`;
}
