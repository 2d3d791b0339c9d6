/**
 * Defines `Picture`, the state of a cluster at one moment, which is the input for the drawings on
 * all pages.
 *
 * @module
 */

/** `unreachable` means that the node is unreachable. */
export type DrawnRole = "leader" | "candidate" | "follower" | "learner" | "unreachable";

export interface DrawnEntry {
  readonly index: number;
  readonly term: number;
  /** Empty if the content is unknown or hidden. */
  readonly text: string;
}

/** An `idle` witness receives no entries. An `active` one stores entries in place of a server. */
export type DrawnWitnessState = "idle" | "active" | "no vote";

export interface DrawnNode {
  readonly id: number;
  readonly role: DrawnRole;
  /** True if a candidate only requests pre-votes. The votes in its term are then old ones. */
  readonly isPreCandidate?: boolean;
  /** Replaces the name of the role. A running node outside the cluster is drawn as unreachable. */
  readonly label?: string;
  /** An extra note to display, such as why the node is unreachable, or "". */
  readonly note: string;
  readonly term: number;
  /** Null if the node has not voted in its current term, or if the vote is unknown. */
  readonly votedFor: number | null;
  /** The election timer, or null if it is not running. */
  readonly timer: { readonly leftMs: number; readonly durationMs: number } | null;
  readonly isVoter: boolean;
  /** The state of a witness. Undefined for a server. */
  readonly witnessState?: DrawnWitnessState;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  /** The most recent entries of the node's log, in index order. */
  readonly entries: readonly DrawnEntry[];
  /** The ids of the peers that this node is connected to. */
  readonly reaches: readonly number[];
}

export type DrawnMessageKind = "heartbeat" | "entries" | "vote" | "answer" | "snapshot" | "other";

export interface DrawnMessage {
  readonly key: string;
  readonly from: number;
  readonly to: number;
  readonly kind: DrawnMessageKind;
  /** A readable description, such as "2 entries after 14". */
  readonly text: string;
  readonly sentMs: number;
  readonly arrivesMs: number;
  readonly isLost: boolean;
}

export interface Picture {
  /** The time of this picture, on the same clock as the timestamps of its messages. */
  readonly nowMs: number;
  /** The nodes, sorted by ascending id. */
  readonly nodes: readonly DrawnNode[];
  readonly messages: readonly DrawnMessage[];
}

/**
 * Returns the leader with the highest term, because a deposed leader may still consider itself
 * leader.
 */
export function leaderOf({ nodes }: Pick<Picture, "nodes">): DrawnNode | undefined {
  return nodes.filter(({ role }) => role === "leader").sort((a, b) => b.term - a.term)[0];
}

/** True if `voter` has voted for `candidate` in an election that is still running. */
export function hasCurrentVote(candidate: DrawnNode, voter: DrawnNode): boolean {
  return candidate.role === "candidate" && !candidate.isPreCandidate &&
    voter.votedFor === candidate.id && voter.term === candidate.term;
}

/**
 * Returns the sides of a network partition: the groups of reachable nodes that are connected
 * directly or through other nodes.
 */
export function partitionSides({ nodes }: Pick<Picture, "nodes">): number[][] {
  const reachable = nodes.filter(({ role }) => role !== "unreachable");
  const sides: number[][] = [];
  const seen = new Set<number>();
  for (const { id } of reachable) {
    if (seen.has(id)) continue;
    seen.add(id);
    const side = [id];
    for (const member of side) {
      for (const other of reachable) {
        if (seen.has(other.id) || !isConnected(reachable, member, other.id)) continue;
        seen.add(other.id);
        side.push(other.id);
      }
    }
    sides.push(side.sort((a, b) => a - b));
  }
  return sides;
}

export function isConnected(nodes: readonly DrawnNode[], one: number, other: number): boolean {
  const reaches = (from: number, to: number) =>
    nodes.find(({ id }) => id === from)?.reaches.includes(to) ?? false;
  return reaches(one, other) && reaches(other, one);
}
