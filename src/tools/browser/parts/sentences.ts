/**
 * Text descriptions of the drawings, used for screen readers and for visible captions.
 *
 * @module
 */
import {
  type DrawnNode,
  type DrawnRole,
  leaderOf,
  partitionSides,
  type Picture,
} from "./picture.ts";

const roleLabels: Readonly<Record<DrawnRole, string>> = {
  leader: "Leader",
  candidate: "Candidate",
  follower: "Follower",
  learner: "Learner",
  unreachable: "Unreachable",
};

export function roleLabel(
  { role, label, witnessState }: Pick<DrawnNode, "role" | "label" | "witnessState">,
): string {
  if (label !== undefined) return label;
  const showsRole = role === "leader" || role === "candidate";
  return witnessState === undefined || showsRole ? roleLabels[role] : "Witness";
}

/** Returns the term, the state of a witness, or the reason why the node is unreachable. */
export function nodeStatusLine({ role, note, term, witnessState }: DrawnNode): string {
  if (witnessState !== undefined && (role === "follower" || role === "learner")) {
    return witnessState;
  }
  if (role === "unreachable" && note !== "" && note !== role) return note;
  // The term is unknown if the node has never responded.
  return role === "unreachable" && term === 0 ? "" : `term ${term}`;
}

/**
 * Returns the accessible description of a node. It starts with the node's visible text, so that
 * voice control users can select the node by it.
 */
export function nodeSentence(node: DrawnNode): string {
  const { id, role, note, votedFor } = node;
  const last = nodeStatusLine(node);
  const label = roleLabel(node).toLowerCase();
  const voted = votedFor === id ? "voted for itself" : `voted for node ${votedFor}`;
  return [
    `Node ${id}: ${label}`,
    last,
    votedFor === null || role === "unreachable" ? "" : voted,
    note === last || note === label ? "" : note,
  ].filter((part) => part !== "").join(", ");
}

/** Describes the leader and any network partition in words. */
export function pictureSentence(picture: Pick<Picture, "nodes">): string {
  const leader = leaderOf(picture);
  const leads = leader === undefined
    ? "There is no leader."
    : `Node ${leader.id} is the leader in term ${leader.term}.`;
  const sides = partitionSides(picture).map((ids) => ids.join(" "));
  return sides.length < 2 ? leads : `${leads} The network is partitioned: ${sides.join(" | ")}.`;
}
