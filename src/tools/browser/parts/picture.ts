/**
 * The picture that the drawings show, whichever page they are on: a cluster at one moment. The live
 * page makes it of what nodes tell, the page to learn from of its simulated world.
 *
 * @module
 */

/** What a node is doing, as far as anybody can see. */
export type DrawnRole = "leader" | "candidate" | "follower" | "learner" | "silent";

/** An entry of a log. */
export interface DrawnEntry {
  readonly index: number;
  readonly term: number;
  /** What it holds, for people; empty where that is not known or not told. */
  readonly text: string;
}

/** What a witness does: it is sent no entries, it stores them for a server, or has no vote. */
export type DrawnDuty = "idle" | "active" | "no vote";

/** A node. */
export interface DrawnNode {
  readonly id: number;
  readonly role: DrawnRole;
  /** Why it is silent, or what else a person should know; empty for nothing. */
  readonly note: string;
  readonly term: number;
  /** Whom it voted for in its term; null for nobody, or not known. */
  readonly votedFor: number | null;
  /** The election timer, which a leader does not have. */
  readonly timer: { readonly leftMs: number; readonly durationMs: number } | null;
  /** Whether its vote counts. */
  readonly isVoter: boolean;
  /** Of a witness, whose log is only what it stores for others; left out of a server. */
  readonly duty?: DrawnDuty;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  /** The last entries of its log, in order; older ones are left out. */
  readonly entries: readonly DrawnEntry[];
  /** Those that it has a connection to. */
  readonly reaches: readonly number[];
}

/** What a message says. */
export type DrawnMessageKind = "heartbeat" | "entries" | "vote" | "answer" | "snapshot" | "other";

/** A message on its way. */
export interface DrawnMessage {
  /** Tells it from all others. */
  readonly key: string;
  readonly from: number;
  readonly to: number;
  readonly kind: DrawnMessageKind;
  /** For people, such as "2 entries after 14". */
  readonly text: string;
  readonly sentMs: number;
  readonly arrivesMs: number;
  /** It will not arrive. */
  readonly isLost: boolean;
}

/** A cluster at one moment. */
export interface Picture {
  /** On the clock of its messages. */
  readonly nowMs: number;
  /** By ascending id. */
  readonly nodes: readonly DrawnNode[];
  readonly messages: readonly DrawnMessage[];
}

/**
 * The leader of the newest term, for one of an older term has not heard yet that there is a new
 * one; undefined while nobody leads.
 */
export function leaderOf({ nodes }: Pick<Picture, "nodes">): DrawnNode | undefined {
  return nodes.filter(({ role }) => role === "leader").sort((a, b) => b.term - a.term)[0];
}

/**
 * The groups of nodes that reach each other, directly or by others, silent nodes left out. A
 * connection counts where both ends have it.
 */
export function sidesOf({ nodes }: Pick<Picture, "nodes">): number[][] {
  const speaking = nodes.filter(({ role }) => role !== "silent");
  const sides: number[][] = [];
  const seen = new Set<number>();
  for (const { id } of speaking) {
    if (seen.has(id)) continue;
    seen.add(id);
    const side = [id];
    for (const member of side) {
      for (const other of speaking) {
        if (seen.has(other.id) || !isConnected(speaking, member, other.id)) continue;
        seen.add(other.id);
        side.push(other.id);
      }
    }
    sides.push(side.sort((a, b) => a - b));
  }
  return sides;
}

/** Whether both ends have a connection to each other. */
export function isConnected(nodes: readonly DrawnNode[], one: number, other: number): boolean {
  const reaches = (from: number, to: number) =>
    nodes.find(({ id }) => id === from)?.reaches.includes(to) ?? false;
  return reaches(one, other) && reaches(other, one);
}
