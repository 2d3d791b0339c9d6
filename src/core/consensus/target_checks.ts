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
import { notCaughtUpFix } from "../../base/advice.ts";
import { counted, isOrAre } from "../../base/counted.ts";
import { MEMBERS_MAX } from "../../base/limits.ts";
import {
  ANY_ID,
  type Configuration,
  type MemberChange,
  type NodeId,
  SPARE_FORMAT,
} from "../../base/types.ts";
import { type ChangeFacts, invalid, notHeardYet, refuse } from "./change_facts.ts";
import type { ChangeRefusal } from "./effects.ts";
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
  const message = `Cannot change the membership until node ${unknown.id} has reported its address`;
  return refuse("in_progress", message);
}

/** What any configuration must fulfil. */
function checkMembers({ voters, learners }: Configuration): ChangeRefusal | null {
  const members = [...voters, ...learners];
  if (voters.length === 0) {
    return refuse(
      "refused",
      "Cannot remove or demote the last voter: a cluster needs at least one",
    );
  }
  if (members.length > MEMBERS_MAX) {
    return refuse("refused", `Cannot have ${members.length} members: the limit is ${MEMBERS_MAX}`);
  }
  const wrong = members.find(({ address }) => splitAddress(address) === null);
  if (wrong === undefined) return null;
  return invalid(
    `Cannot use the address "${wrong.address}" of node ${wrong.id}: expected HOST:PORT`,
  );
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
    const ids = [holder.id, id].sort((a, b) => a - b).join(" and ");
    return refuse(
      inherits ? "in_progress" : "refused",
      `Nodes ${ids} cannot both use the address ${address}`,
    );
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
  if (behind !== undefined && facts.isAwaited(behind.id)) return notHeardYet([behind.id]);
  if (behind !== undefined) {
    return {
      ...refuse(
        "refused",
        `Cannot change the voters because learner ${behind.id} has not caught up`,
      ),
      fix: [notCaughtUpFix(behind.id)],
    };
  }
  const lost = lostVoters(current, changes);
  const left = current.voters.filter(({ id }) => !lost.has(id) && facts.isUp(id));
  if (lost.size > 0 && left.length < majority(current.voters.length)) {
    // Others may be on their way: whoever asks to rejoin waits for them, if they are enough.
    const others = current.voters.length - lost.size;
    const needed = majority(current.voters.length);
    const mayCome = others >= needed;
    return refuse(
      mayCome ? "in_progress" : "refused",
      `Cannot let node ${[...lost].join(", ")} rejoin because the other voters have no ` +
        `quorum: ${left.length} of ${counted(current.voters.length, "voter")} ` +
        `${isOrAre(left.length)} reachable, and ${needed} ${isOrAre(needed)} needed`,
      ["Start the other voters first"],
    );
  }
  const down = target.voters.filter(({ id }) => moved.has(id) || !facts.isUp(id));
  const up = target.voters.length - down.length;
  const needed = majority(target.voters.length);
  if (up >= needed) return null;
  // Whoever has not had the time to answer is not down: to ask again tells.
  const awaited = down.map(({ id }) => id).filter((id) => !moved.has(id) && facts.isAwaited(id));
  if (up + awaited.length >= needed) return notHeardYet(awaited);
  const ids = down.map(({ id }) => id).join(", ");
  return refuse(
    "refused",
    `Cannot change the voters because the quorum would be lost: after the change, ${up} of ` +
      `${counted(target.voters.length, "voter")} would be reachable, and ${needed} ` +
      `${isOrAre(needed)} needed; unreachable: node ${ids}`,
    [
      ...[...moved].map((id) =>
        `Node ${id} counts as unreachable until it responds at its new address`
      ),
      "Start the unreachable nodes first; remove a node only if it is permanently lost",
    ],
  );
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
