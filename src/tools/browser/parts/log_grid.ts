/**
 * The logs of several nodes as rows of one grid with a column an index, and what is the matter with
 * each of their entries.
 *
 * @module
 */
import { type DrawnEntry, type DrawnNode, leaderOf } from "./picture.ts";

/**
 * What is at an index of a log: an entry, committed as far as its node knows, or not yet; one that
 * differs from the log that counts; one that is in a snapshot by now; one that is missing; or
 * nothing, where the log that counts ends, too, or where a witness is not meant to have it.
 */
export type CellState = "committed" | "uncommitted" | "different" | "snapshot" | "missing" | "none";

/** A cell of the grid. */
export interface Cell {
  readonly index: number;
  readonly state: CellState;
  /** Null where there is none. */
  readonly entry: DrawnEntry | null;
}

/** The log of a node. */
export interface LogRow {
  readonly node: DrawnNode;
  readonly cells: readonly Cell[];
  /** How many entries it has less than the log that counts. */
  readonly behind: number;
}

export interface LogGrid {
  readonly indexes: readonly number[];
  /** The last index that any node knows to be committed. */
  readonly commitIndex: number;
  readonly rows: readonly LogRow[];
}

/**
 * The node whose log counts: that of the newest leader, or where nobody leads the most up-to-date
 * one (§5.4.1). Undefined without nodes.
 */
function logThatCounts(nodes: readonly DrawnNode[]): DrawnNode | undefined {
  const lastTerm = ({ entries }: DrawnNode) => entries.at(-1)?.term ?? 0;
  return leaderOf({ nodes }) ??
    [...nodes].sort((a, b) => lastTerm(b) - lastTerm(a) || b.lastIndex - a.lastIndex)[0];
}

/** Makes the grid of the last `columnsMax` indexes. */
export function gridOf(nodes: readonly DrawnNode[], columnsMax: number): LogGrid {
  const last = Math.max(0, ...nodes.map(({ lastIndex }) => lastIndex));
  const told = nodes.flatMap(({ entries }) => entries.slice(0, 1).map(({ index }) => index));
  const first = Math.max(1, last - columnsMax + 1, Math.min(last, ...told));
  const indexes = Array.from({ length: last - first + 1 }, (_, i) => first + i);
  const counts = logThatCounts(nodes);
  const counted = new Map(counts?.entries.map(({ index, term }) => [index, term]));
  const rows = nodes.map((node) => {
    const entries = new Map(node.entries.map((entry) => [entry.index, entry]));
    const wantedIndex = (node.duty ?? "active") === "active" ? counts?.lastIndex ?? 0 : 0;
    const stateAt = (index: number): CellState => {
      if (index < node.firstIndex) return node.duty === undefined ? "snapshot" : "none";
      if (index > node.lastIndex) return index <= wantedIndex ? "missing" : "none";
      const term = entries.get(index)?.term;
      if (index <= node.commitIndex) return "committed";
      const isDifferent = index > (counts?.lastIndex ?? 0) ||
        term !== undefined && counted.has(index) && counted.get(index) !== term;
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
