/**
 * The checks of the configuration that some changes would lead to.
 *
 * A change of voters, or of their addresses, is checked against losing the quorum: those who vote
 * afterwards and are up must be a majority, or the cluster could not even take the change back. Who
 * gets another address counts only where it is reached there already.
 *
 * @module
 */
import { splitAddress } from "../../base/address.ts";
import { MEMBERS_MAX } from "../../base/limits.ts";
import {
  ANY_ID,
  type Configuration,
  type MemberChange,
  type NodeId,
  SPARE_FORMAT,
} from "../../base/types.ts";
import type { ChangeFacts } from "./change_facts.ts";
import { type ChangeRefusal, refuse } from "./change_refusal.ts";
import { allMembers, hasSameVoters, majority, memberOf } from "./quorum.ts";

/** How a target came about. */
interface Request {
  readonly asked: readonly MemberChange[];
  /** The same with the ids that were chosen. */
  readonly changes: readonly MemberChange[];
  readonly facts: ChangeFacts;
}

/** Why the cluster is not to go from `current` to `target`; null where it may. */
export function checkTarget(
  current: Configuration,
  target: Configuration,
  request: Request,
): ChangeRefusal | null {
  return checkAddressKnown(current, request.changes) ?? checkMembers(target) ??
    checkAddresses(current, target, request) ?? checkVoters(current, target, request);
}

/** A node that was restored says where it is reached once it leads: others may ask before that. */
function checkAddressKnown(
  { voters }: Configuration,
  changes: readonly MemberChange[],
): ChangeRefusal | null {
  const unknown = voters.find(({ address }) => address === "");
  if (unknown === undefined || changes.some(({ id }) => id === unknown.id)) return null;
  return refuse("in_progress", { code: "address_unknown", id: unknown.id });
}

/** What any configuration must fulfil. */
function checkMembers({ voters, learners }: Configuration): ChangeRefusal | null {
  const members = [...voters, ...learners];
  if (voters.length === 0) return refuse("refused", { code: "last_voter" });
  if (members.length > MEMBERS_MAX) {
    return refuse("refused", { code: "too_many_members", count: members.length });
  }
  const wrong = members.find(({ address }) => splitAddress(address) === null);
  if (wrong === undefined) return null;
  return refuse("invalid", { code: "bad_address", id: wrong.id, address: wrong.address });
}

/**
 * No member comes to the address of another. But machines that nobody names inherit addresses: a
 * spare, or one that asks for any id, may be where a member was that is down. And where members are
 * found by a name, each may be where it is reached: else two that swap would wait for each other.
 */
function checkAddresses(
  current: Configuration,
  target: Configuration,
  { asked, facts }: Request,
): ChangeRefusal | null {
  const members = allMembers(target);
  const mayShare = facts.isFound === true && current.format >= SPARE_FORMAT;
  for (const { id, address, instanceId } of members) {
    if (memberOf(current, id)?.address === address) continue;
    if (mayShare && facts.isReached(id)) continue;
    const holders = members.filter((other) => other.id !== id && other.address === address);
    const inherits = asked.some((change) =>
      change.instanceId === instanceId && instanceId !== "" &&
      (change.id === ANY_ID || current.spares?.includes(id) === true)
    );
    const holder = holders.find((other) => !inherits || facts.isUp(other.id));
    if (holder === undefined) continue;
    const ids = [holder.id, id].sort((a, b) => a - b);
    return refuse(inherits ? "in_progress" : "refused", { code: "address_in_use", ids, address });
  }
  return null;
}

/** What a change of the voters or of their addresses must fulfil unless it is forced. */
function checkVoters(
  current: Configuration,
  target: Configuration,
  { changes, facts }: Request,
): ChangeRefusal | null {
  const moved = new Set(
    [...movedVoters(current, target)].filter((id) => !facts.isReached(id)),
  );
  if (facts.force || (hasSameVoters(current, target) && moved.size === 0)) return null;
  const behind = changes.find(({ action, id }) =>
    action === "promote" && target.promotions.includes(id)
  );
  if (behind !== undefined && facts.isAwaited(behind.id)) {
    return refuse("in_progress", { code: "awaiting_response", ids: [behind.id] });
  }
  if (behind !== undefined) return refuse("refused", { code: "not_caught_up", id: behind.id });
  const lost = lostVoters(current, changes);
  const left = current.voters.filter(({ id }) => !lost.has(id) && facts.isUp(id));
  if (lost.size > 0 && left.length < majority(current.voters.length)) {
    // Others may be on their way: whoever asks to rejoin waits for them, if they are enough.
    const others = current.voters.length - lost.size;
    const needed = majority(current.voters.length);
    const mayCome = others >= needed;
    return refuse(mayCome ? "in_progress" : "refused", {
      code: "rejoin_without_quorum",
      ids: [...lost],
      up: left.length,
      voters: current.voters.length,
      needed,
    });
  }
  const down = target.voters.filter(({ id }) => moved.has(id) || !facts.isUp(id));
  const up = target.voters.length - down.length;
  const needed = majority(target.voters.length);
  if (up >= needed) return null;
  // Whoever has not had the time to answer is not down: to ask again tells.
  const awaited = down.map(({ id }) => id).filter((id) => !moved.has(id) && facts.isAwaited(id));
  if (up + awaited.length >= needed) {
    return refuse("in_progress", { code: "awaiting_response", ids: awaited });
  }
  return refuse("refused", {
    code: "quorum_lost",
    down: down.map(({ id }) => id),
    moved: [...moved],
    up,
    voters: target.voters.length,
    needed,
  });
}

/** The voters that come back on another data directory, or are about to: the old one is silent. */
function lostVoters(current: Configuration, changes: readonly MemberChange[]): Set<NodeId> {
  const lost = changes.filter(({ action, id, instanceId }) =>
    current.voters.some((voter) =>
      voter.id === id &&
      (action === "suspend" || (action === "rejoin" && voter.instanceId !== instanceId))
    )
  );
  return new Set(lost.map(({ id }) => id));
}

/** The voters that others are to reach elsewhere. A single one is reached by nobody. */
function movedVoters(current: Configuration, target: Configuration): ReadonlySet<NodeId> {
  const before = new Map(current.voters.map(({ id, address }) => [id, address]));
  const moved = target.voters.filter(({ id, address }) =>
    target.voters.length > 1 && before.has(id) && before.get(id) !== address
  );
  return new Set(moved.map(({ id }) => id));
}
