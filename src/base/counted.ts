/** A count with its noun: `1 key`, `2 keys`, `2 entries`. */
export function counted(count: number, what: string): string {
  return `${count} ${wordFor(count, what)}`;
}

/** The word for so many: `key`, `keys`; for a number that is written in another way. */
export function wordFor(count: number, what: string): string {
  return count === 1 ? what : `${what.replace(/(?<![aeou])y$/, "ie")}s`;
}

/** The verb for so many: `is`, `are`. */
export function isOrAre(count: number): string {
  return count === 1 ? "is" : "are";
}

/** Nodes by their ids: `node 1`, `nodes 1, 2`; `word` begins a sentence as `Node`. */
export function namedNodes(ids: readonly number[], word = "node"): string {
  return `${wordFor(ids.length, word)} ${ids.join(", ")}`;
}
