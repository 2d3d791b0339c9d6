/**
 * The member that a data directory was whose identity is damaged, as far as the others tell: one
 * that does not answer, or none any more. Whichever it is, it has to lose its vote before the files
 * are put aside.
 *
 * Where the cluster replaces that member by itself, the directory becomes a newcomer's: it may have
 * been replaced already, and an id is not given twice. Where the member is left alone, nobody would
 * give a newcomer its part: so the directory takes its id again, if it is at that member's address
 * and every other member answers.
 *
 * @module
 */
import { FORGOTTEN_ID_FIX, forgottenPartFix } from "./autopilot_advice.ts";
import { namedNodes } from "../../base/counted.ts";
import type { Address, Member } from "../../base/types.ts";
import type { StatusAnswer } from "../../core/wire/messages/client_messages.ts";
import type { StatusMember } from "../../core/wire/messages/node_status.ts";
import type { Finding } from "./autopilot_options.ts";
import type { Sighting } from "./envoy.ts";

/** What such a directory knows. */
export interface ForgottenFacts extends Pick<Finding, "joinsAs" | "replaceAfterMs"> {
  /** Where the others reach this machine; null where that is not known. */
  readonly address: Address | null;
  readonly leader: StatusAnswer;
  /** Of the addresses of all members. */
  readonly sightings: readonly Sighting[];
}

/** Who the directory may be. */
export interface Forgotten {
  /** The members that do not answer: one voter at most. */
  readonly silent: readonly StatusMember[];
  /** The one whose id it takes again; null where it becomes a newcomer's. */
  readonly own: StatusMember | null;
  /** Those that answer. */
  readonly others: readonly Member[];
}

/** What follows from one look at all members; or what is waited for. */
export function findForgotten(facts: ForgottenFacts): Forgotten | string {
  const { address, leader, sightings, joinsAs, replaceAfterMs } = facts;
  const { clusterId, members, configurationIndex, witness } = leader;
  const { promotions, drained, spares = [] } = leader;
  const met = sightings.flatMap((one) => one.reply?.clusterId === clusterId ? [one] : []);
  const isOld = met.some((one) => one.reply && (one.status?.term ?? 0) > leader.term);
  if (isOld || leader.joint || configurationIndex > leader.commitIndex) {
    return "a membership change or a leader change is in progress";
  }
  const others = members.flatMap(({ id, address }): Member[] => {
    const reply = met.find(({ reply }) => reply?.nodeId === id)?.reply;
    return reply ? [{ id, address, instanceId: reply.instanceId }] : [];
  });
  const silent = members.filter(({ id }) => !others.some((other) => other.id === id));
  // A spare never replaces the witness.
  const isNobodyReplaced = replaceAfterMs === null || joinsAs === "addWitness";
  const [only] = silent;
  if (only === undefined) return { silent, own: null, others };
  if (silent.length === 1 && only.address === address) {
    const wasWitness = only.id === witness?.id;
    if (wasWitness !== (joinsAs === "addWitness")) {
      return `this node lost its id, and node ${only.id}, registered at the same address, is ` +
        `${wasWitness ? "the" : "not a"} witness: ${forgottenPartFix(wasWitness)}`;
    }
    const isPlaced = drained.includes(only.id) ||
      (!only.voter && ![...spares, ...promotions].includes(only.id));
    if (isNobodyReplaced || isPlaced) return { silent, own: only, others };
  }
  // Who is silent at its address is likely to be this one: no voter is to lose its vote for that.
  const doubtful = silent.filter((one) => isNobodyReplaced || one.voter || one.address === address);
  if (!isNobodyReplaced && doubtful.length <= 1) return { silent, own: null, others };
  const ids = doubtful.map(({ id }) => id);
  return "this node lost its id when its data directory was damaged, and cannot determine " +
    `whether it is an unreachable member (${namedNodes(ids)}): ${FORGOTTEN_ID_FIX}`;
}
