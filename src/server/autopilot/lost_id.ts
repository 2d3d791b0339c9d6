/**
 * Works out which member a data directory belonged to, after its identity file was damaged. That
 * member is either unreachable or already removed. Every unreachable candidate must lose its vote
 * before the files are quarantined.
 *
 * If the cluster replaces that member automatically, the node gets a new id, because the member may
 * have been replaced already and ids are never reused.
 *
 * Otherwise a new node would not get the member's role. The node then takes its old id again, if it
 * has the member's address and all other members respond.
 *
 * @module
 */
import { LOST_ID_FIX, lostRoleFix } from "./autopilot_advice.ts";
import { formatNodeIds } from "../../base/text/counted.ts";
import type { Address, Member } from "../../base/types.ts";
import type { StatusResponse } from "../../wire/messages/client_messages.ts";
import type { StatusMember } from "../../wire/messages/node_status.ts";
import type { DiscoverySettings } from "./autopilot_options.ts";
import type { ProbeOutcome } from "./admin_client.ts";

export interface LostIdFacts extends Pick<DiscoverySettings, "joinsAs" | "replaceAfterMs"> {
  /** This node's address, or null if it is unknown. */
  readonly address: Address | null;
  readonly leader: StatusResponse;
  /** The results of probing the addresses of all members. */
  readonly outcomes: readonly ProbeOutcome[];
}

/** The members that the damaged directory may have belonged to. */
export interface CandidateMembers {
  /** The unreachable members. At most one of them is a voter. */
  readonly unreachableMembers: readonly StatusMember[];
  /** The member whose id this node takes again. Null if the node must request a new id. */
  readonly ownMember: StatusMember | null;
  readonly otherMembers: readonly Member[];
}

/**
 * Finds the members that a node without an id may have been. Returns the reason to wait if the
 * member cannot be determined yet.
 */
export function findLostIdCandidates(facts: LostIdFacts): CandidateMembers | string {
  const { address, leader, outcomes, joinsAs, replaceAfterMs } = facts;
  const { clusterId, members, configurationIndex, witness } = leader;
  const { promotions, drained, spares = [] } = leader;
  const met = outcomes.flatMap((one) => one.reply?.clusterId === clusterId ? [one] : []);
  const isOld = met.some((one) => one.reply && (one.status?.term ?? 0) > leader.term);
  if (isOld || leader.joint || configurationIndex > leader.commitIndex) {
    return "a membership change or a leader change is in progress";
  }
  const otherMembers = members.flatMap(({ id, address }): Member[] => {
    const reply = met.find(({ reply }) => reply?.nodeId === id)?.reply;
    return reply ? [{ id, address, instanceId: reply.instanceId }] : [];
  });
  const unreachableMembers = members.filter(({ id }) =>
    !otherMembers.some((other) => other.id === id)
  );
  // A spare never replaces the witness.
  const isNobodyReplaced = replaceAfterMs === null || joinsAs === "addWitness";
  const [only] = unreachableMembers;
  if (only === undefined) return { unreachableMembers, ownMember: null, otherMembers };
  if (unreachableMembers.length === 1 && only.address === address) {
    const wasWitness = only.id === witness?.id;
    if (wasWitness !== (joinsAs === "addWitness")) {
      return `this node lost its id, and node ${only.id}, registered at the same address, is ` +
        `${wasWitness ? "the" : "not a"} witness: ${lostRoleFix(wasWitness)}`;
    }
    const hasFixedRole = drained.includes(only.id) ||
      (!only.voter && ![...spares, ...promotions].includes(only.id));
    if (isNobodyReplaced || hasFixedRole) {
      return { unreachableMembers, ownMember: only, otherMembers };
    }
  }
  // An unreachable member at this node's address is probably this node, so count it even if it has
  // no vote. An unreachable voter must not lose its vote by mistake in that case.
  const doubtful = unreachableMembers.filter((one) =>
    isNobodyReplaced || one.voter || one.address === address
  );
  if (!isNobodyReplaced && doubtful.length <= 1) {
    return { unreachableMembers, ownMember: null, otherMembers };
  }
  const ids = doubtful.map(({ id }) => id);
  return "this node lost its id when its data directory was damaged, and cannot determine " +
    `whether it is an unreachable member (${formatNodeIds(ids)}): ${LOST_ID_FIX}`;
}
