/**
 * The data of the tables and documents that describe a cluster, derived from a survey of its
 * members. The health verdict comes from src/client/health.
 *
 * @module
 */
import { OTHER_CODE_FIX } from "../../../base/advice.ts";
import { stuckMessage } from "../../../core/state_machine/state_machine_advice.ts";
import { withoutOtherCodeFix } from "../../../core/wire/messages/legacy_text.ts";
import type { MemberStatus } from "../../../client/administration/ask_every_member.ts";
import {
  alarmMessages,
  differenceAlarms,
  stuckEntries,
  type StuckEntry,
} from "../../../client/administration/cluster_alarms.ts";
import type { WitnessView } from "../../../client/administration/witness_view.ts";
import { drainedText } from "../../../client/health/member_findings.ts";
import { witnessOfState } from "../../../client/health/reported_findings.ts";
import {
  type ClusterState,
  type MemberState,
  type Presence,
  readSurvey,
} from "../../../client/health/survey.ts";
import { namedNodes } from "../../../base/counted.ts";
import { DeniedError } from "../../../base/errors.ts";
import { type Address, FORMAT_MIN, type NodeId } from "../../../base/types.ts";
import {
  type Alarm,
  alarmOf,
  type FormatWait,
  isOfWitness,
  knownMatchIndex,
  lagOf,
  type NodeStatus,
} from "../../../core/wire/messages/node_status.ts";
import { denialAdvice } from "../errors/denial_advice.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { describeFailure, unanswered } from "../errors/unanswered.ts";
import { type MachineView, viewMachine } from "./machine_view.ts";

/** What a member does, as far as anybody knows. */
export type MemberRole = NodeStatus["role"] | "unknown";

/** A member in the picture. */
export interface MemberView {
  readonly id: NodeId;
  readonly address: Address;
  readonly role: MemberRole;
  readonly voter: boolean;
  /** A learner that becomes a voter once it has caught up. */
  readonly promotion: boolean;
  /** A learner that may be given a vote where one is lacking. */
  readonly isSpare: boolean;
  /** Whether it is in the configuration; a node that waits to be taken in is not. */
  readonly isMember: boolean;
  /** It has the place of a voter, and no vote before the cluster has taken it in (again). */
  readonly isWaiting: boolean;
  /** Whether it answered this client, and the leader, if there is one, has a connection to it. */
  readonly reachable: boolean;
  /** The evidence that it is running. */
  readonly presence: Presence;
  /** The last entry that is known to be in its log; null where nobody knows. */
  readonly matchIndex: number | null;
  /** How many entries it is behind the leader; null where nobody knows. */
  readonly lag: number | null;
  /** How many committed entries it has not applied; null if unknown, and for a witness. */
  readonly applyLag: number | null;
  /** The last entry that its newest snapshot covers, 0 for none; null where nobody knows. */
  readonly snapshotIndex: number | null;
  readonly version: string;
}

/** The cluster. */
export interface ClusterView {
  /** The input of the health verdict. */
  readonly state: ClusterState;
  readonly cluster: string;
  readonly clusterId: string;
  /** The leader, also if only its followers responded. */
  readonly leader: { readonly id: NodeId; readonly address: Address } | null;
  readonly term: number;
  readonly commitIndex: number;
  /** The index of the configuration in effect. */
  readonly configurationIndex: number;
  /** A change of the voters is under way. */
  readonly joint: boolean;
  /** The member that the leader is handing leadership to, or null. */
  readonly transferTarget: NodeId | null;
  readonly members: readonly MemberView[];
  /** The alarms of all nodes, without duplicates. */
  readonly alarms: readonly Alarm[];
  /** The same for people, with one for each entry of `stuck` at the end. */
  readonly alarmMessages: readonly string[];
  /** The witness; its alarms are among the messages, and not among `alarms`. Null for none. */
  readonly witness: WitnessView | null;
  /** The entries at which nodes are stuck. */
  readonly stuck: readonly StuckEntry[];
  /** The notes that do not affect the verdict, each with the nodes that report it. */
  readonly warnings: readonly string[];
  /** The versions of the state machine; null if it declares none. */
  readonly machine: MachineView | null;
  readonly voterCount: number;
  /** The format of the data, and which members keep the cluster from the next one, and why. */
  readonly format: number;
  readonly formatWaits: readonly FormatWait[];
  /** The learners that gave their vote away for a while. */
  readonly drained: readonly NodeId[];
}

/** The failure where no member answers. */
function nobodyAnswered(statuses: readonly MemberStatus[]): CommandFailure {
  const denied = statuses.some(({ error }) => error instanceof DeniedError);
  const why = statuses.map(({ address, failure }) => `${address}  ${describeFailure(failure)}`);
  const { what, fix } = unanswered(statuses.map(({ failure }) => failure?.code));
  return new CommandFailure(
    denied ? "refused by every endpoint" : what,
    {
      exit: denied ? ExitCode.denied : ExitCode.unreachable,
      why,
      fix: denied ? denialAdvice(statuses.map(({ failure }) => failure?.reasonCode)) : fix,
      isRetryable: !denied,
    },
  );
}

/** The last entry in a member's log, according to the leader if that responded. */
function matchIndexOf(member: MemberState, { leader }: ClusterState): number | null {
  if (leader === null || member.id === leader.nodeId) return member.own?.lastIndex ?? null;
  return knownMatchIndex(member);
}

function viewMember(member: MemberState, state: ClusterState): MemberView {
  const { id, address, voter, own, presence } = member;
  const { leader, leaderId, reference } = state;
  const matchIndex = matchIndexOf(member, state);
  return {
    id,
    address,
    role: own?.role ?? (id === leaderId ? "leader" : "unknown"),
    isMember: true,
    voter,
    isWaiting: voter && !member.isAdmitted,
    promotion: reference.promotions.includes(id),
    isSpare: reference.spares?.includes(id) ?? false,
    reachable: own !== null && (leader === null || member.reachable),
    presence,
    matchIndex,
    lag: leader !== null && matchIndex !== null ? lagOf(leader, { id, matchIndex }) : null,
    applyLag: leader !== null && own !== null && !isOfWitness(own)
      ? Math.max(0, leader.commitIndex - own.appliedIndex)
      : null,
    snapshotIndex: id === reference.witness?.id ? null : own?.snapshotIndex ?? null,
    version: own?.version ?? member.version,
  };
}

/** A node that responded, but is not in the configuration. */
function viewStranger(status: NodeStatus, address: Address): MemberView {
  return {
    id: status.nodeId,
    address,
    role: status.role,
    isMember: false,
    voter: false,
    isWaiting: false,
    promotion: false,
    isSpare: false,
    reachable: true,
    presence: "responding",
    matchIndex: status.lastIndex,
    lag: null,
    applyLag: null,
    snapshotIndex: status.snapshotIndex,
    version: status.version,
  };
}

/** Throws a {@linkcode CommandFailure} if no node responded. */
export function viewCluster(probes: readonly MemberStatus[]): ClusterView {
  const state = readSurvey(probes);
  if (state === null) throw nobodyAnswered(probes);
  const { reference, statuses, leaderId } = state;
  const members = state.members.map((member) => viewMember(member, state));
  const strangers = probes.flatMap(({ status, address }) =>
    status !== null && !members.some(({ id }) => id === status.nodeId)
      ? [viewStranger(status, address)]
      : []
  );
  const leaderAddress = members.find(({ id }) => id === leaderId)?.address ??
    reference.leaderAddress;
  return {
    state,
    cluster: reference.clusterName,
    clusterId: reference.clusterId,
    leader: leaderId === null ? null : { id: leaderId, address: leaderAddress },
    term: reference.term,
    commitIndex: Math.max(...statuses.map(({ commitIndex }) => commitIndex)),
    members: [...members, ...strangers].sort((a, b) => a.id - b.id),
    configurationIndex: reference.configurationIndex,
    joint: reference.joint,
    transferTarget: reference.successor,
    ...viewAlarms(state),
    warnings: uniqueWarnings(statuses),
    machine: viewMachine(reference, statuses),
    // The oldest version reports no format, and has the first one.
    format: reference.configurationIndex === 0 ? 0 : Math.max(reference.format, FORMAT_MIN),
    formatWaits: reference.formatWaits,
    drained: reference.drained,
    voterCount: members.filter(({ voter }) => voter).length,
  };
}

function viewAlarms(
  state: ClusterState,
): Pick<ClusterView, "alarms" | "alarmMessages" | "stuck" | "witness"> {
  const { statuses } = state;
  const stuck = stuckEntries(statuses);
  const ofStuck = stuck.flatMap(({ nodes, index, ...entry }) =>
    nodes.map((nodeId) => ({ nodeId, index, message: stuckMessage([nodeId], entry) }))
  );
  const alarms = [...differenceAlarms(statuses), ...ofStuck].map(alarmOf);
  const witness = witnessOfState(state);
  const ofWitness = witness?.alarms.map(({ message }) => message) ?? [];
  return { alarms, alarmMessages: [...ofWitness, ...alarmMessages(statuses)], stuck, witness };
}

/** The way out that several warnings end with is told once, behind them. */
function uniqueWarnings(answers: readonly NodeStatus[]): string[] {
  const sorted = [...answers].sort((a, b) => a.nodeId - b.nodeId);
  const all = [...new Set(sorted.flatMap(({ warnings = [] }) => warnings))];
  const told = all.map((warning) => {
    const tellers = sorted.filter(({ warnings }) => warnings?.includes(warning));
    return `${namedNodes(tellers.map(({ nodeId }) => nodeId))}: ${withoutOtherCodeFix(warning)}`;
  });
  const hasFix = all.some((warning) => withoutOtherCodeFix(warning) !== warning);
  return hasFix ? [...told, OTHER_CODE_FIX] : told;
}

/** Whether a node is stuck at an entry. */
export function isStuck({ stuck }: Pick<ClusterView, "stuck">, id: NodeId): boolean {
  return stuck.some(({ nodes }) => nodes.includes(id));
}

/** What a member does, in a few words: `follower`, `witness, at rest`. */
export function roleOf(
  { witness }: Pick<ClusterView, "witness">,
  { id, role, isSpare }: Pick<MemberView, "id" | "role" | "isSpare">,
): string {
  if (isSpare) return "spare";
  if (id !== witness?.id) return role;
  return `witness, ${role === "leader" ? "transferring leadership" : witness.text}`;
}

/** Whether a member votes, in a word: `soon` for one that will once it has caught up or come in. */
export function voteOf(
  { voter, isWaiting, promotion }: Pick<MemberView, "voter" | "isWaiting" | "promotion">,
): string {
  if (isWaiting || promotion) return "soon";
  return voter ? "yes" : "no";
}

/** What the leader is doing to the members or to its leadership, a sentence each. */
export function changesUnderWay(view: ClusterView): string[] {
  const { joint, transferTarget, format, formatWaits, drained } = view;
  return [
    ...formatWaits.map(({ id, reason }) =>
      `the upgrade to data format ${format + 1} is waiting for node ${id}: ${reason}`
    ),
    ...drained.map(drainedText),
    ...(joint ? ["a change of the voters is in progress"] : []),
    ...(transferTarget === null
      ? []
      : [`leadership is being transferred to node ${transferTarget}`]),
  ];
}
