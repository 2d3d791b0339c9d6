/**
 * A lesson: a world, a question, and a goal that is reached when the world is as it asks, however
 * somebody got there.
 *
 * @module
 */
import { type DrawnNode, leaderOf, type Picture, sidesOf } from "../parts/picture.ts";
import type { Scenario, WorldFacts } from "./world.ts";

/** Words of an explanation; what stands between two asterisks is a term that is introduced. */
export type Words = string;

/** A paragraph that appears when there is something to see, and stays. */
export interface Note {
  readonly text: Words;
  /** Whether there is; a note without this one is there from the beginning. */
  readonly when?: (facts: WorldFacts) => boolean;
}

/** What a lesson ends with. */
export interface Goal {
  readonly task: Words;
  readonly hint: Words;
  readonly isReached: (facts: WorldFacts) => boolean;
  /** What it has shown, and what else to try. */
  readonly conclusion: Words;
}

export interface Lesson {
  /** Names it in addresses. */
  readonly id: string;
  readonly title: string;
  readonly question: string;
  /** Played anew by each look at it. */
  readonly scenario: Scenario;
  readonly notes: readonly Note[];
  /** Whether its words are about the logs: they are to be in view with them, on each page. */
  readonly isAboutLogs?: boolean;
  /** Null where there is nothing to solve. */
  readonly goal: Goal | null;
  /** Where the paper tells of it. */
  readonly paper: { readonly section: string; readonly title: string };
}

/** Those that the leader of the newest term does not reach, dead or cut off. */
export function awayFromLeader(picture: Picture): DrawnNode[] {
  const leader = leaderOf(picture);
  if (leader === undefined) return [];
  const side = sidesOf(picture).find((ids) => ids.includes(leader.id)) ?? [];
  return picture.nodes.filter(({ id }) => !side.includes(id));
}

/** Whether these have the same entries, all of them committed, as far as each knows. */
export function haveSameLog(nodes: readonly DrawnNode[]): boolean {
  const [first] = nodes;
  return first !== undefined &&
    nodes.every((node) =>
      node.commitIndex === node.lastIndex && node.lastIndex === first.lastIndex &&
      termAt(node, node.lastIndex) === termAt(first, first.lastIndex)
    );
}

/** The term of an entry; undefined where the node has none there. */
export function termAt({ entries }: DrawnNode, index: number): number | undefined {
  return entries.find((entry) => entry.index === index)?.term;
}
