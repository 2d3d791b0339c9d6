/**
 * Combines the status responses of all members into the data that the CLI prints about a cluster.
 * The health verdict is computed in src/client/health.
 *
 * @module
 */
import { assessCluster } from "../../client/health/verdict.ts";
import type { FindingCode } from "../../wire/messages/health_verdict.ts";
import { stuckMessage } from "../../base/advice/state_machine_advice.ts";
import { otherCodeFixOf, withoutOtherCodeFix } from "../../base/message_text.ts";
import type { MemberStatus } from "../../client/administration/probe_members.ts";
import {
  divergenceAlarms,
  stuckEntries,
  type StuckEntry,
} from "../../client/administration/cluster_alarms.ts";
import type { WitnessView } from "../../client/administration/witness_view.ts";
import { drainedText } from "../../client/health/member_findings.ts";
import { witnessOfState } from "../../client/health/reported_findings.ts";
import {
  type ClusterState,
  clusterStateOf,
  type MemberPresence,
  type MemberState,
} from "../../client/health/cluster_state.ts";
import { formatNodeIds } from "../../base/text/counted.ts";
import { DeniedError } from "../../base/errors.ts";
import type { Address, LeaderPriority, NodeId } from "../../base/types.ts";
import {
  type Alarm,
  alarmFromWire,
  type FormatWait,
  isFromWitness,
  knownMatchIndex,
  memberLag,
  type NodeStatus,
} from "../../wire/messages/node_status.ts";
import { uncodedWarningsOf } from "../../wire/messages/status_notes.ts";
import { denialAdvice } from "../errors/denial_advice.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { describeFailure, explainNoResponse } from "../errors/unanswered.ts";
import { buildMachineView, type MachineView } from "./machine_view.ts";

/** `unknown` means that the member did not respond. */
export type MemberRole = NodeStatus["role"] | "unknown";

export interface MemberView {
  readonly id: NodeId;
  readonly address: Address;
  readonly role: MemberRole;
  readonly voter: boolean;
  /** True for a learner that becomes a voter after it has caught up. */
  readonly promotion: boolean;
  /** A spare is a standby learner that can be promoted automatically if a voter is missing. */
  readonly isSpare: boolean;
  /** False for a node that is waiting to be added to the configuration. */
  readonly isMember: boolean;
  /** True for a voter that cannot vote until the cluster has admitted or readmitted it. */
  readonly isWaiting: boolean;
  /** True if the member responded to this client, and the leader (if any) is connected to it. */
  readonly reachable: boolean;
  /** The evidence that the member is running. */
  readonly presence: MemberPresence;
  /** The last index that is known to be in the member's log. Null if unknown. */
  readonly matchIndex: number | null;
  /** The number of entries by which the member is behind the leader. Null if unknown. */
  readonly lag: number | null;
  /** The number of committed entries that are not applied. Null if unknown, and for a witness. */
  readonly applyLag: number | null;
  /** 0 without a snapshot. Null if unknown, and for a witness. */
  readonly snapshotIndex: number | null;
  readonly version: string;
  /** Null if unknown, and for a witness. */
  readonly leaderPriority: LeaderPriority | null;
}

export interface ClusterView {
  readonly state: ClusterState;
  readonly cluster: string;
  readonly clusterId: string;
  /** Also set if only the leader's followers responded. */
  readonly leader: { readonly id: NodeId; readonly address: Address } | null;
  readonly term: number;
  readonly commitIndex: number;
  readonly configurationIndex: number;
  /** True while a change of the voters is in progress (joint consensus). */
  readonly joint: boolean;
  readonly transferTarget: NodeId | null;
  readonly members: readonly MemberView[];
  /** The alarms of all nodes, without duplicates. */
  readonly alarms: readonly Alarm[];
  /** The messages of the findings in `ALARM_CODES`. */
  readonly alarmMessages: readonly string[];
  /** The alarms of the witness appear in `alarmMessages` but not in `alarms`. */
  readonly witness: WitnessView | null;
  /** The log entries that nodes cannot apply because their state machine threw an exception. */
  readonly stuck: readonly StuckEntry[];
  /** Warnings do not affect the health verdict. Each names the nodes that report it. */
  readonly warnings: readonly string[];
  /** The state machine's versions, or null if it declares none. */
  readonly machine: MachineView | null;
  readonly voterCount: number;
  /** The cluster's data format version. `formatWaits` lists the members that block its upgrade. */
  readonly format: number;
  readonly formatWaits: readonly FormatWait[];
  /** The ids of the drained members, which have temporarily given up their vote. */
  readonly drained: readonly NodeId[];
}

function noResponseError(statuses: readonly MemberStatus[]): CommandFailure {
  const denied = statuses.some(({ error }) => error instanceof DeniedError);
  const why = statuses.map(({ address, failure }) => `${address}  ${describeFailure(failure)}`);
  const { messagePrefix, fix } = explainNoResponse(statuses.map(({ failure }) => failure?.code));
  return new CommandFailure(
    denied ? "refused by every endpoint" : messagePrefix,
    {
      exit: denied ? ExitCode.denied : ExitCode.unreachable,
      why,
      fix: denied ? denialAdvice(statuses.map(({ failure }) => failure?.reasonCode)) : fix,
      isRetryable: !denied,
    },
  );
}

/** Prefers the leader's information to the member's own. */
function matchIndexOf(member: MemberState, { leader }: ClusterState): number | null {
  if (leader === null || member.id === leader.nodeId) return member.own?.lastIndex ?? null;
  return knownMatchIndex(member);
}

function leaderPriorityOf(status: NodeStatus | null): LeaderPriority | null {
  return status === null || isFromWitness(status) ? null : status.leaderPriority ?? "normal";
}

function viewMember(member: MemberState, state: ClusterState): MemberView {
  const { id, address, voter, own, presence } = member;
  const { leader, leaderId, newestStatus } = state;
  const matchIndex = matchIndexOf(member, state);
  return {
    id,
    address,
    role: own?.role ?? (id === leaderId ? "leader" : "unknown"),
    isMember: true,
    voter,
    isWaiting: voter && !member.isAdmitted,
    promotion: newestStatus.promotions.includes(id),
    isSpare: newestStatus.spares?.includes(id) ?? false,
    reachable: own !== null && (leader === null || member.reachable),
    presence,
    matchIndex,
    lag: leader !== null && matchIndex !== null ? memberLag(leader, { id, matchIndex }) : null,
    applyLag: leader !== null && own !== null && !isFromWitness(own)
      ? Math.max(0, leader.commitIndex - own.appliedIndex)
      : null,
    snapshotIndex: id === newestStatus.witness?.id ? null : own?.snapshotIndex ?? null,
    version: own?.version ?? member.version,
    leaderPriority: leaderPriorityOf(own),
  };
}

function viewNonMember(status: NodeStatus, address: Address): MemberView {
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
    leaderPriority: leaderPriorityOf(status),
  };
}

/**
 * Combines the members' statuses into one view of the cluster. Throws a {@linkcode CommandFailure}
 * if no node responded.
 */
export function buildClusterView(probes: readonly MemberStatus[]): ClusterView {
  const state = clusterStateOf(probes);
  if (state === null) throw noResponseError(probes);
  const { newestStatus, statuses, leaderId } = state;
  const members = state.members.map((member) => viewMember(member, state));
  const nonMembers = probes.flatMap(({ status, address }) =>
    status !== null && !members.some(({ id }) => id === status.nodeId)
      ? [viewNonMember(status, address)]
      : []
  );
  const leaderAddress = members.find(({ id }) => id === leaderId)?.address ??
    newestStatus.leaderAddress;
  return {
    state,
    cluster: newestStatus.clusterName,
    clusterId: newestStatus.clusterId,
    leader: leaderId === null ? null : { id: leaderId, address: leaderAddress },
    term: newestStatus.term,
    commitIndex: Math.max(...statuses.map(({ commitIndex }) => commitIndex)),
    members: [...members, ...nonMembers].sort((a, b) => a.id - b.id),
    configurationIndex: newestStatus.configurationIndex,
    joint: newestStatus.joint,
    transferTarget: newestStatus.successor,
    ...viewAlarms(state),
    warnings: uniqueWarnings(statuses),
    machine: buildMachineView(newestStatus, statuses),
    format: newestStatus.configurationIndex === 0 ? 0 : newestStatus.format,
    formatWaits: newestStatus.formatWaits,
    drained: newestStatus.drained,
    voterCount: members.filter(({ voter }) => voter).length,
  };
}

/** The health findings that are printed as alarms. */
export const ALARM_CODES: readonly FindingCode[] = [
  "one_copy",
  "witness_filling",
  "state_divergence",
  "stuck",
];

function viewAlarms(
  state: ClusterState,
): Pick<ClusterView, "alarms" | "alarmMessages" | "stuck" | "witness"> {
  const { statuses } = state;
  const stuck = stuckEntries(statuses);
  const ofStuck = stuck.flatMap(({ nodes, index, ...entry }) =>
    nodes.map((nodeId) => ({ nodeId, index, message: stuckMessage([nodeId], entry) }))
  );
  const alarms = [...divergenceAlarms(statuses), ...ofStuck].map(alarmFromWire);
  const witness = witnessOfState(state);
  const alarmMessages = assessCluster(state).findings
    .flatMap(({ code, message }) => ALARM_CODES.includes(code) ? message : []);
  return { alarms, alarmMessages, stuck, witness };
}

/** Merges identical warnings from different nodes, and lists their advice once, at the end. */
function uniqueWarnings(statuses: readonly NodeStatus[]): string[] {
  const sorted = [...statuses].sort((a, b) => a.nodeId - b.nodeId);
  const all = [...new Set(sorted.flatMap(uncodedWarningsOf))];
  const merged = all.map((warning) => {
    const reporters = sorted.filter(({ warnings }) => warnings?.includes(warning));
    const warningText = withoutOtherCodeFix(warning);
    return `${formatNodeIds(reporters.map(({ nodeId }) => nodeId))}: ${warningText}`;
  });
  return [...merged, ...new Set(all.flatMap((warning) => otherCodeFixOf(warning) ?? []))];
}

export function isStuck({ stuck }: Pick<ClusterView, "stuck">, id: NodeId): boolean {
  return stuck.some(({ nodes }) => nodes.includes(id));
}

/** Returns the role of a member for display, such as `follower`, `spare` or `witness, idle`. */
export function roleLabel(
  { witness }: Pick<ClusterView, "witness">,
  { id, role, isSpare }: Pick<MemberView, "id" | "role" | "isSpare">,
): string {
  if (isSpare) return "spare";
  if (id !== witness?.id) return role;
  return `witness, ${role === "leader" ? "transferring leadership" : witness.text}`;
}

/**
 * Returns `yes`, `no` or `soon` for a member's vote. `soon` means that the member will vote after
 * it has caught up or has been admitted.
 */
export function voteLabel(
  { voter, isWaiting, promotion }: Pick<MemberView, "voter" | "isWaiting" | "promotion">,
): string {
  if (isWaiting || promotion) return "soon";
  return voter ? "yes" : "no";
}

export function pendingChanges(view: ClusterView): string[] {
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
