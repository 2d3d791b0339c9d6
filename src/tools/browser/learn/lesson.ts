/**
 * The definition of a tutorial lesson: a scenario, a question and a goal. The goal is a condition
 * on the simulation state, so the user can reach it in any way.
 *
 * @module
 */
import { type DrawnNode, leaderOf, partitionSides, type Picture } from "../parts/picture.ts";
import type { Scenario, WorldFacts } from "./world.ts";

/** Explanatory text. A term between two asterisks is displayed as a newly defined term. */
export type Markup = string;

/**
 * A paragraph that appears when its condition is first met. It then stays visible, so its text must
 * stay true if the state changes.
 */
export interface Note {
  readonly text: Markup;
  /** The condition for showing the paragraph. Default: shown from the start. */
  readonly when?: (facts: WorldFacts) => boolean;
}

export interface LessonGoal {
  readonly task: Markup;
  readonly hint: Markup;
  readonly isReached: (facts: WorldFacts) => boolean;
  /** The text shown after the task is solved. */
  readonly conclusion: Markup;
}

export interface Lesson {
  /** Identifies the lesson in URLs. */
  readonly id: string;
  readonly title: string;
  readonly question: string;
  /** May be a getter that simulates the scenario again on each access. */
  readonly scenario: Scenario;
  readonly notes: readonly Note[];
  /** If true, the logs are placed near the text on every screen size. */
  readonly isAboutLogs?: boolean;
  readonly goal: LessonGoal | null;
  readonly paper: { readonly section: string; readonly title: string };
}

/** Returns the nodes that are down or partitioned from the leader, if there is a leader. */
export function unreachableNodes(picture: Picture): DrawnNode[] {
  const leader = leaderOf(picture);
  if (leader === undefined) return [];
  const side = partitionSides(picture).find((ids) => ids.includes(leader.id)) ?? [];
  return picture.nodes.filter(({ id }) => !side.includes(id));
}

/** True if the nodes have identical logs, and each node knows that its whole log is committed. */
export function haveSameLog(nodes: readonly DrawnNode[]): boolean {
  const [first] = nodes;
  return first !== undefined &&
    nodes.every((node) =>
      node.commitIndex === node.lastIndex && node.lastIndex === first.lastIndex &&
      termAt(node, node.lastIndex) === termAt(first, first.lastIndex)
    );
}

export function termAt({ entries }: DrawnNode, index: number): number | undefined {
  return entries.find((entry) => entry.index === index)?.term;
}
