/**
 * The members of a cluster as its leader says them, and what operators ask of that leader. Where an
 * answer was lost, this looks at the cluster until it is as it was wanted: only what is never seen
 * stays unknown.
 *
 * @module
 */
import {
  AbortedError,
  NoQuorumError,
  RaftError,
  RefusedError,
  UnknownOutcomeError,
  UnreachableError,
} from "../../base/errors.ts";
import {
  type Address,
  ANY_ID,
  type Format,
  type Index,
  type NodeId,
  SPARE_FORMAT,
  type Term,
  WITNESS_FORMAT,
} from "../../base/types.ts";
import type { MemberChange } from "../../core/wire/messages/client_messages.ts";
import type { WitnessStatus } from "../../core/wire/messages/node_status.ts";
import {
  FindLeaderOperation,
  type LeaderRequest,
  type LeaderRequestAnswer,
  LeaderRequestOperation,
  type LeaderStatus,
} from "../operations/leader_operation.ts";
import { perform, type Place } from "../operations/operation.ts";

/**
 * The last part of the time for a request is for looking what became of it, where no answer came:
 * a quarter, and a second at most.
 */
const LOOK_PART = 1 / 4;
const LOOK_MS_MAX = 1_000;

/** The pause between two looks. */
const LOOK_PAUSE_MS = 50;

/** A member of the cluster. */
export interface ClusterMember {
  /** The id of the member. */
  readonly id: NodeId;
  /** Where its peers and clients reach it. */
  readonly address: Address;
  /** Its vote counts; otherwise it is a learner. */
  readonly voter: boolean;
  /** A learner that becomes a voter once it has caught up. */
  readonly isPromoted: boolean;
  /** The leader has a connection to it. */
  readonly reachable: boolean;
  /** The last entry that the leader knows to be in its log, and durable. */
  readonly matchIndex: Index;
}

/** The members of the cluster. */
export interface Membership {
  /** The name that people gave the cluster. */
  readonly clusterName: string;
  /** The node that leads. */
  readonly leaderId: NodeId;
  /** The term that it leads. */
  readonly term: Term;
  /** The index of the configuration in effect. */
  readonly configurationIndex: Index;
  /** The last entry that is on a majority, for good. */
  readonly commitIndex: Index;
  /** A change of the voters is under way: who is in the old or the new configuration is listed. */
  readonly isJoint: boolean;
  /** The member that the leader is handing leadership to, or null. */
  readonly successor: NodeId | null;
  /** By ascending id. */
  readonly members: readonly ClusterMember[];
  /** The one of them that has no state machine; left out where there is none. */
  readonly witness?: WitnessStatus | undefined;
  /** The learners that may be given a vote where one is lacking; left out where there are none. */
  readonly spares?: readonly NodeId[] | undefined;
  /** The members whose state machine is behind, as in the leader's status; left out for none. */
  readonly applyBehind?: readonly NodeId[] | undefined;
  /**
   * The successor, 0 for none.
   *
   * @deprecated Use `successor`.
   * @ignore
   */
  readonly transferTarget: NodeId;
}

/** What the leader's status says of the members. */
export function membershipOf({ id: leaderId, status }: LeaderStatus): Membership {
  const { clusterName, term, configurationIndex, commitIndex } = status;
  const { joint, promotions, transferTarget, witness, spares, applyBehind } = status;
  return {
    clusterName,
    leaderId,
    term,
    configurationIndex,
    commitIndex,
    isJoint: joint,
    successor: transferTarget || null,
    transferTarget,
    ...(witness && { witness }),
    ...(spares && { spares }),
    ...(applyBehind && { applyBehind }),
    members: status.members.map(({ id, address, voter, reachable, matchIndex }) => ({
      id,
      address,
      voter,
      isPromoted: promotions.includes(id),
      reachable,
      matchIndex,
    })),
  };
}

/** Whether the members are, for good, as these changes would make them. */
function isChanged(membership: Membership, changes: readonly MemberChange[]): boolean {
  const { isJoint, configurationIndex, commitIndex } = membership;
  if (isJoint || configurationIndex > commitIndex) return false;
  return changes.every((change) => isMade(membership, change));
}

function isMade({ members }: Membership, { action, id, address }: MemberChange): boolean {
  const member = members.find((other) => other.id === id);
  if (action === "remove") return member === undefined;
  if (member === undefined) return false;
  switch (action) {
    case "add":
    case "addLearner":
    case "addWitness":
    case "addSpare":
    case "setAddress":
    case "rejoin":
      return member.address === address;
    case "promote":
      return member.voter || member.isPromoted;
    case "demote":
      return !member.voter && !member.isPromoted;
    case "suspend":
      return !member.voter;
  }
}

/** The members in one line: `1 a:7238, 2 b:7238 (learner)`. */
function describeMembership({ members }: Membership): string {
  return members.map(({ id, address, voter }) => `${id} ${address}${voter ? "" : " (learner)"}`)
    .join(", ");
}

/** Who leads, as the leader itself says. */
export function findLeader(
  place: Place,
): Promise<LeaderStatus> {
  return perform(place, (options) => new FindLeaderOperation(options));
}

/** A change of the members that was made. */
export interface MembershipOutcome {
  /** The index of the configuration that holds now. */
  readonly configurationIndex: Index;
}

/** See `RaftClient.changeMembership`. */
export async function changeMembership(
  place: Place,
  { changes, force, isDrain }: {
    readonly changes: readonly MemberChange[];
    readonly force: boolean;
    readonly isDrain: boolean;
  },
): Promise<MembershipOutcome> {
  const [needed] = changes.flatMap(needOf).sort((a, b) => b.format - a.format);
  if (needed !== undefined) place = await checkFormat(place, needed);
  const request = { type: "changeMembership", requestId: 0, changes, force, isDrain } as const;
  const subject = "the membership change";
  return await askThenLook(place, { request, subject }, {
    answered: (answer) =>
      answer.type === "membershipAnswer" ? { configurationIndex: answer.configurationIndex } : null,
    seen: (leader) => {
      const membership = membershipOf(leader);
      return isChanged(membership, changes)
        ? { configurationIndex: membership.configurationIndex }
        : null;
    },
    describe: (leader) =>
      `the members are ${describeMembership(membershipOf(leader))}` +
      (leader.status.joint ? ", and a change is in progress" : ""),
  });
}

/** A format in which every leader knows a change. */
interface Need {
  readonly format: Format;
  /** The change, for people. */
  readonly what: string;
}

function needOf({ action, id }: MemberChange): Need[] {
  if (id === ANY_ID) return [{ format: SPARE_FORMAT, what: "request an automatic node id" }];
  if (action === "addSpare") return [{ format: SPARE_FORMAT, what: "add a spare" }];
  if (action === "suspend") return [{ format: SPARE_FORMAT, what: "suspend a vote" }];
  return action === "addWitness" ? [{ format: WITNESS_FORMAT, what: "add a witness" }] : [];
}

/** An older leader would hang up without a word. Resolves to the time that is left. */
async function checkFormat(place: Place, needed: Need): Promise<Place> {
  const { clock } = place.host;
  const endMs = clock.nowMs() + place.timeoutMs;
  const { id, status: { format, formatWaits } } = await findLeader(place);
  if (format >= needed.format) return { ...place, timeoutMs: Math.max(1, endMs - clock.nowMs()) };
  const why = formatWaits.map(({ id, reason }) => `node ${id}: ${reason}`);
  throw new RefusedError(
    `Cannot ${needed.what} until the cluster uses data format ${needed.format}: upgrade every ` +
      "node",
    why.length > 0 ? why : [`the leader, node ${id}, uses data format ${format || 1}`],
  );
}

/** A member that leads now. */
export interface TransferOutcome {
  /** The node that leads now. */
  readonly leaderId: NodeId;
  /** The term that it leads. */
  readonly term: Term;
}

/** See `RaftClient.transferLeadership`. */
export async function transferLeadership(
  place: Place,
  target: NodeId | null,
): Promise<TransferOutcome> {
  const { clock } = place.host;
  const endMs = clock.nowMs() + place.timeoutMs;
  const before = await findLeader(place);
  if (before.id === target) return { leaderId: before.id, term: before.term };
  const request = { type: "transferLeadership", requestId: 0, target: target ?? 0 } as const;
  const left = { ...place, timeoutMs: Math.max(1, endMs - clock.nowMs()) };
  const subject = "the leadership transfer";
  return await askThenLook(left, { request, subject }, {
    answered: (answer) =>
      answer.type === "transferAnswer" ? { leaderId: answer.leaderId, term: answer.term } : null,
    seen: ({ id, term }) =>
      (target === null ? id !== before.id : id === target) ? { leaderId: id, term } : null,
    describe: ({ id, term }) => `node ${id} is the leader in term ${term}`,
  });
}

/** How an answer, or what is seen without one, becomes the outcome; null where it is none. */
interface Judgement<Outcome> {
  readonly answered: (answer: LeaderRequestAnswer) => Outcome | null;
  readonly seen: (leader: LeaderStatus) => Outcome | null;
  /** What was found instead, for people. */
  readonly describe: (leader: LeaderStatus) => string;
}

async function askThenLook<Outcome>(
  place: Place,
  asked: { readonly request: LeaderRequest; readonly subject: string },
  { answered, seen, describe }: Judgement<Outcome>,
): Promise<Outcome> {
  const { timeoutMs, signal } = place;
  const { clock } = place.host;
  const deadlineMs = clock.nowMs() + timeoutMs;
  const askMs = timeoutMs - Math.min(LOOK_MS_MAX, timeoutMs * LOOK_PART);
  let lost: UnknownOutcomeError;
  try {
    const answer = await perform<LeaderRequestAnswer>(
      { ...place, timeoutMs: askMs },
      (options) => new LeaderRequestOperation({ ...options, ...asked }),
    );
    const outcome = answered(answer);
    if (outcome !== null) return outcome;
    lost = new UnknownOutcomeError(
      `The outcome of ${asked.subject} is unknown: the node sent an unexpected response`,
    );
  } catch (error) {
    if (!(error instanceof UnknownOutcomeError)) throw error;
    lost = error;
  }
  let found = "no leader has been reachable since then";
  for (;;) {
    const leader = await leaderOrNull({ ...place, timeoutMs: deadlineMs - clock.nowMs() });
    const outcome = leader === null ? null : seen(leader);
    if (outcome !== null) return outcome;
    if (signal?.aborted === true) throw new AbortedError(signal, "unknown", { cause: lost.cause });
    if (leader !== null) found = describe(leader);
    if (deadlineMs - clock.nowMs() <= LOOK_PAUSE_MS) {
      throw new UnknownOutcomeError(`${lost.message}; ${found}`, { cause: lost.cause });
    }
    await new Promise<void>((resolve) => clock.setTimer(resolve, LOOK_PAUSE_MS));
  }
}

/** The leader; null where none is found in the time that is left. */
async function leaderOrNull(place: Place): Promise<LeaderStatus | null> {
  try {
    return await findLeader({ ...place, timeoutMs: Math.max(1, place.timeoutMs) });
  } catch (error) {
    const isMissing = error instanceof NoQuorumError || error instanceof UnreachableError ||
      error instanceof AbortedError;
    if (isMissing || (error instanceof RaftError && error.code === "shutdown")) return null;
    throw error;
  }
}
