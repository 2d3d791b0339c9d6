/**
 * Quorums and member lists that leave out the witness (witness.ts).
 *
 * @module
 */
import type { Configuration, Member, NodeId } from "../../base/types.ts";
import { allMembers, hasQuorum } from "./quorum.ts";

/** True if the servers that pass `test` form a quorum without the witness. */
export function hasQuorumOfServers(
  configuration: Configuration,
  test: (id: NodeId) => boolean,
): boolean {
  return hasQuorum(configuration, (id) => id !== configuration.witness && test(id));
}

/**
 * Returns the voters except the witness. For a joint configuration, returns only the new voters.
 */
export function votingServers({ voters, witness }: Configuration): Member[] {
  return voters.filter(({ id }) => id !== witness);
}

/** Returns all members except the witness. */
export function allServers(configuration: Configuration): Member[] {
  return allMembers(configuration).filter(({ id }) => id !== configuration.witness);
}
