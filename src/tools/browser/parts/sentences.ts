/**
 * The drawings as sentences, for those who do not see them and for those who do.
 *
 * @module
 */
import { type DrawnNode, type DrawnRole, leaderOf, type Picture, sidesOf } from "./picture.ts";

const roleWords: Readonly<Record<DrawnRole, string>> = {
  leader: "Leader",
  candidate: "Candidate",
  follower: "Follower",
  learner: "Learner",
  silent: "Unreachable",
};

/** The role of a node in a word. A witness is called that, but for the moments of an election. */
export function roleWord({ role, duty }: Pick<DrawnNode, "role" | "duty">): string {
  const isStanding = role === "leader" || role === "candidate";
  return duty === undefined || isStanding ? roleWords[role] : "Witness";
}

/** What fits into a node as its last line. */
const CHARACTERS_MAX = 10;

/** What a node says last: its term; why it is silent, where that is short; a witness its duty. */
export function lastLineOf({ role, note, term, duty }: DrawnNode): string {
  if (duty !== undefined && (role === "follower" || role === "learner")) return duty;
  if (role === "silent" && note !== "" && note.length <= CHARACTERS_MAX) return note;
  // Of a node that never answered nobody knows the term.
  return role === "silent" && term === 0 ? "" : `term ${term}`;
}

/** A node in one sentence. It begins as the node is drawn, so that people can call it by voice. */
export function nodeSentence(node: DrawnNode): string {
  const { id, role, note, votedFor } = node;
  const last = lastLineOf(node);
  const voted = votedFor === id ? "voted for itself" : `voted for node ${votedFor}`;
  return [
    `Node ${id}: ${roleWord(node).toLowerCase()}`,
    last,
    votedFor === null || role === "silent" ? "" : voted,
    note === last ? "" : note,
  ].filter((part) => part !== "").join(", ");
}

/** "1", "1 and 2" or "1, 2 and 3". */
export function listOf(items: readonly (number | string)[]): string {
  return items.length < 2 ? items.join("") : `${items.slice(0, -1).join(", ")} and ${items.at(-1)}`;
}

/** "node 1", or "nodes 1 and 2". */
export function nodesOf(ids: readonly number[]): string {
  return `${ids.length === 1 ? "node" : "nodes"} ${listOf(ids)}`;
}

/** As a sentence begins. */
export function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** The cluster in one or two sentences: who leads, and who does not reach whom. */
export function pictureSentence(picture: Pick<Picture, "nodes">): string {
  const leader = leaderOf(picture);
  const leads = leader === undefined
    ? "There is no leader."
    : `Node ${leader.id} is the leader in term ${leader.term}.`;
  const sides = sidesOf(picture).map((ids) => ids.join(" "));
  return sides.length < 2 ? leads : `${leads} The network is partitioned: ${sides.join(" | ")}.`;
}
