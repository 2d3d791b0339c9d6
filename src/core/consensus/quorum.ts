/**
 * Quorum calculations. A quorum is a majority of the voters. A joint configuration also needs a
 * majority of the old voters (§6 of the Raft paper).
 *
 * All counting of votes and acknowledgements uses this module, so that learners are never counted
 * and joint configurations are always respected.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { majorityOf } from "../../base/majority.ts";
import type { Configuration, Index, Member, NodeId } from "../../base/types.ts";

type VoteResult = "won" | "lost" | "pending";

export function majority(voters: number): number {
  assert(voters > 0, "cannot compute a majority of zero voters");
  return majorityOf(voters);
}

/** True if a majority of the voters passes `test`. A joint configuration needs both majorities. */
export function hasQuorum(
  configuration: Configuration,
  test: (id: NodeId) => boolean,
): boolean {
  return voterSets(configuration).every((voters) =>
    countVoters(
      voters,
      (member) => !isReplacedOldVoter(configuration, member) && test(member.id),
    ) >=
      majority(voters.length)
  );
}

export function voteResult(
  configuration: Configuration,
  votes: ReadonlyMap<NodeId, boolean>,
): VoteResult {
  if (hasQuorum(configuration, (id) => votes.get(id) === true)) return "won";
  // The election is lost if there is no quorum even with all outstanding votes.
  return hasQuorum(configuration, (id) => votes.get(id) !== false) ? "pending" : "lost";
}

/** Returns the highest index that a quorum has reached. */
export function quorumIndex(
  configuration: Configuration,
  indexOf: (id: NodeId) => Index,
): Index {
  let index = Infinity;
  for (const voters of voterSets(configuration)) {
    // Insertion sort. This runs for every response, and is faster than `sort` for so few elements.
    const reached: Index[] = [];
    for (const member of voters) {
      const own = isReplacedOldVoter(configuration, member) ? -Infinity : indexOf(member.id);
      let at = reached.length;
      for (; at > 0 && reached[at - 1]! > own; at -= 1) reached[at] = reached[at - 1]!;
      reached[at] = own;
    }
    index = Math.min(index, reached[reached.length - majority(reached.length)]!);
  }
  return index;
}

/** In a joint configuration, the old voters count too. */
export function isVoter(configuration: Configuration, id: NodeId): boolean {
  return voterSets(configuration).some((voters) =>
    voters.some((member) => member.id === id && !isReplacedOldVoter(configuration, member))
  );
}

/**
 * Returns the member with this id, or null. In a joint configuration, prefers the new member
 * record.
 */
export function memberOf(configuration: Configuration, id: NodeId): Member | null {
  const { voters, learners, votersOld } = configuration;
  // This runs for every message, so avoid building a combined list.
  for (const list of [voters, learners, votersOld]) {
    for (const member of list) {
      if (member.id === id) return member;
    }
  }
  return null;
}

/** Returns all voters, old voters and learners without duplicates, sorted by id. */
export function allMembers(configuration: Configuration): Member[] {
  const { voters, learners, votersOld } = configuration;
  if (votersOld.length + learners.length === 0) return [...voters].sort((a, b) => a.id - b.id);
  const members = new Map<NodeId, Member>();
  for (const list of [votersOld, learners, voters]) {
    for (const member of list) members.set(member.id, member);
  }
  return [...members.values()].sort((a, b) => a.id - b.id);
}

export function isSameMembers(one: readonly Member[], other: readonly Member[]): boolean {
  return one.length === other.length && one.every((member, at) => {
    const { id, address, instanceId } = other[at]!;
    return member.id === id && member.address === address && member.instanceId === instanceId;
  });
}

/** A change with the same voter ids needs no joint consensus. */
export function hasSameVoters(a: Configuration, b: Configuration): boolean {
  const ids = new Set(a.voters.map(({ id }) => id));
  return a.voters.length === b.voters.length && b.voters.every(({ id }) => ids.has(id));
}

function voterSets(configuration: Configuration): (readonly Member[])[] {
  return configuration.votersOld.length === 0
    ? [configuration.voters]
    : [configuration.voters, configuration.votersOld];
}

/**
 * True if `voter` is an old voter whose data directory is replaced by this joint configuration. The
 * node that now has its id lacks the old votes and entries, so it must not count towards the old
 * majority.
 */
function isReplacedOldVoter(
  { votersOld, voters, learners }: Configuration,
  voter: Member,
): boolean {
  if (votersOld.length === 0) return false;
  const isOther = ({ id, instanceId }: Member) =>
    id === voter.id && instanceId !== voter.instanceId;
  // A member is bound to a new data directory only while it is a learner.
  return voter.instanceId !== "" && votersOld.includes(voter) &&
    (learners.some(isOther) || voters.some(isOther));
}

function countVoters(voters: readonly Member[], test: (member: Member) => boolean): number {
  let total = 0;
  for (const member of voters) {
    if (test(member)) total += 1;
  }
  return total;
}
