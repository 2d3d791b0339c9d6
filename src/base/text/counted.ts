/** Formats a count with its noun, for example `1 key`, `2 keys` or `2 entries`. */
export function counted(count: number, what: string): string {
  return `${count} ${plural(count, what)}`;
}

/** Returns the noun `what` in the singular or plural, without the count. */
export function plural(count: number, what: string): string {
  return count === 1 ? what : `${what.replace(/(?<![aeou])y$/, "ie")}s`;
}

export function isOrAre(count: number): string {
  return count === 1 ? "is" : "are";
}

/** Formats node ids, for example `node 1` or `nodes 1, 2`. */
export function formatNodeIds(ids: readonly number[], word = "node"): string {
  return `${plural(ids.length, word)} ${ids.join(", ")}`;
}
