/**
 * Quorums and member lists that leave out the witness (witness.ts).
 *
 * @module
 */
import type { Configuration, Member, NodeId } from "../../base/types.ts";
import { allMembers, hasQuorum } from "./quorum.ts";

/** Whether a quorum fulfils `test` without the witness. */
export function hasQuorumOfServers(
  configuration: Configuration,
  test: (id: NodeId) => boolean,
): boolean {
  return hasQuorum(configuration, (id) => id !== configuration.witness && test(id));
}

/** The voters that are to stay so, but for the witness. */
export function votingServers({ voters, witness }: Configuration): Member[] {
  return voters.filter(({ id }) => id !== witness);
}

/** The members that have a state machine: all voters and learners except the witness. */
export function allServers(configuration: Configuration): Member[] {
  return allMembers(configuration).filter(({ id }) => id !== configuration.witness);
}
