/**
 * Arranges the logs of several nodes in a grid, with one row per node and one column per log index.
 * Each cell gets a state by comparison with a reference log, normally the leader's.
 *
 * @module
 */
import { type DrawnEntry, type DrawnNode, leaderOf } from "./picture.ts";

/**
 * The state of one index in a node's log:
 *
 * - `committed`: the node has the entry and knows that it is committed.
 * - `uncommitted`: the node has the entry but does not know yet that it is committed.
 * - `different`: the entry conflicts with the reference log (normally the leader's).
 * - `snapshot`: the entry was compacted into a snapshot.
 * - `missing`: the reference log has the entry, but this node does not.
 * - `none`: the index is past the end of the reference log, or a witness does not need the entry.
 */
export type CellState = "committed" | "uncommitted" | "different" | "snapshot" | "missing" | "none";

export interface Cell {
  readonly index: number;
  readonly state: CellState;
  readonly entry: DrawnEntry | null;
}

export interface LogRow {
  readonly node: DrawnNode;
  readonly cells: readonly Cell[];
  /** The number of entries by which this log is behind the reference log. */
  readonly behind: number;
}

export interface LogGrid {
  readonly indexes: readonly number[];
  /** The highest commit index of any node. */
  readonly commitIndex: number;
  readonly rows: readonly LogRow[];
}

/** Returns the leader or, without one, the node with the most up-to-date log (§5.4.1). */
function referenceNode(nodes: readonly DrawnNode[]): DrawnNode | undefined {
  const lastTerm = ({ entries }: DrawnNode) => entries.at(-1)?.term ?? 0;
  return leaderOf({ nodes }) ??
    [...nodes].sort((a, b) => lastTerm(b) - lastTerm(a) || b.lastIndex - a.lastIndex)[0];
}

export function buildLogGrid(nodes: readonly DrawnNode[], columnsMax: number): LogGrid {
  const last = Math.max(0, ...nodes.map(({ lastIndex }) => lastIndex));
  const starts = nodes.flatMap(({ entries }) => entries.slice(0, 1).map(({ index }) => index));
  const first = Math.max(1, last - columnsMax + 1, Math.min(last, ...starts));
  const indexes = Array.from({ length: last - first + 1 }, (_, i) => first + i);
  const reference = referenceNode(nodes);
  const terms = new Map(reference?.entries.map(({ index, term }) => [index, term]));
  const rows = nodes.map((node) => {
    const entries = new Map(node.entries.map((entry) => [entry.index, entry]));
    const wantedIndex = (node.witnessState ?? "active") === "active"
      ? reference?.lastIndex ?? 0
      : 0;
    const stateAt = (index: number): CellState => {
      if (index < node.firstIndex) return node.witnessState === undefined ? "snapshot" : "none";
      if (index > node.lastIndex) return index <= wantedIndex ? "missing" : "none";
      const term = entries.get(index)?.term;
      if (index <= node.commitIndex) return "committed";
      const isDifferent = index > (reference?.lastIndex ?? 0) ||
        term !== undefined && terms.has(index) && terms.get(index) !== term;
      return isDifferent ? "different" : "uncommitted";
    };
    return {
      node,
      cells: indexes.map((index) => ({
        index,
        state: stateAt(index),
        entry: entries.get(index) ?? null,
      })),
      behind: Math.max(0, wantedIndex - node.lastIndex),
    };
  });
  return { indexes, commitIndex: Math.max(0, ...nodes.map((node) => node.commitIndex)), rows };
}
