/**
 * The status of a node: how it sees itself and its cluster. A program reads {@linkcode NodeStatus};
 * what a node answers on the wire is the same without what follows from it.
 *
 * @module
 */
import type {
  Address,
  ClusterId,
  Code,
  Format,
  Index,
  LogTimeMs,
  MachineVersion,
  MachineVersions,
  NodeId,
  Term,
} from "../../../base/types.ts";
import type { NodeActivity } from "./node_activity.ts";
import type { NoteCode } from "./note_codes.ts";

/** The leader that a node knows. */
export interface KnownLeader {
  /** The id of the leader. */
  readonly id: NodeId;
  /** Where to reach it; null as long as the node knows only the id. */
  readonly address: Address | null;
}

/** A cluster that has formed. */
export interface KnownCluster {
  /** The id of the cluster. */
  readonly id: ClusterId;
  /** The name that people gave it, or null. */
  readonly name: string | null;
}

/** How a node sees itself and its cluster, at the moment that it was asked. */
export interface NodeStatus {
  /** The node that says it. */
  readonly nodeId: NodeId;
  /** What it does in the cluster; a learner gets the log and has no vote. */
  readonly role: "follower" | "candidate" | "leader" | "learner";
  /** The newest term that it knows; 0 before the cluster has formed. */
  readonly term: Term;
  /** Who leads, itself included; null where it knows of nobody. */
  readonly leader: KnownLeader | null;
  /** The cluster that it belongs to; null before that has formed. */
  readonly cluster: KnownCluster | null;
  /** The last entry that it knows to be on a majority, for good. */
  readonly commitIndex: Index;
  /** The last entry that its state machine has applied. */
  readonly appliedIndex: Index;
  /** The first entry that its log still has; those before it are in a snapshot. */
  readonly firstIndex: Index;
  /** The last entry of its log. */
  readonly lastIndex: Index;
  /** The log time there, in milliseconds. */
  readonly logTimeMs: LogTimeMs;
  /** Milliseconds since it heard from a leader; 0 at the leader itself. */
  readonly leaderContactAgeMs: number;
  /** The entry that holds the members in effect. */
  readonly configurationIndex: Index;
  /** The members as this node knows them. */
  readonly members: readonly StatusMember[];
  /** The version of its program, such as `0.1.0`; empty where a program of yours gave none. */
  readonly version: string;
  /** Milliseconds since it started. */
  readonly uptimeMs: number;
  /** What a person should know, such as "waiting for node 2 to form the cluster". */
  readonly notes: readonly string[];
  /**
   * The code of each note, in the same order. Warnings come last in `notes`, and have no code. Left
   * out if there are no codes, and by older versions.
   */
  readonly noteCodes?: readonly NoteCode[] | undefined;
  /** The last entry that its newest snapshot covers; 0 without one. */
  readonly snapshotIndex: Index;
  /** A change of the voters is under way (joint consensus). */
  readonly joint: boolean;
  /**
   * The voters of the previous configuration, while a change of the voters is joint or its last
   * entry is not committed. A write can need a majority of them too. Older versions send none.
   */
  readonly outgoingVoters?: readonly NodeId[] | undefined;
  /** Together with `outgoingVoters`: the voters after the change. */
  readonly incomingVoters?: readonly NodeId[] | undefined;
  /**
   * At a leader with `--voters` and a quorum: the unreachable voters that it will replace, earliest
   * first. Left out for none.
   */
  readonly replacements?: readonly PendingReplacement[] | undefined;
  /** At a leader: the members that report that they cannot store entries; left out for none. */
  readonly withoutSpace?: readonly NodeId[] | undefined;
  /** Left out unless the node writes scheduled backups. */
  readonly backup?: BackupStatus | undefined;
  /** The learners that become voters once they have caught up. */
  readonly promotions: readonly NodeId[];
  /** At a leader: the member that it is handing leadership to; else null. */
  readonly successor: NodeId | null;
  /** What somebody must act upon; it stays until then. */
  readonly alarms: readonly Alarm[];
  /** The format of the cluster's data; 0 from a node that does not know its members yet. */
  readonly format: Format;
  /** At a leader: the members that keep the cluster from the next format that the leader reads. */
  readonly formatWaits: readonly FormatWait[];
  /** The versions of its state machine; left out where no member is known to say any. */
  readonly machine?: MachineStatus | undefined;
  /** What is known of the members that are stuck, each of which has an alarm; left out for none. */
  readonly stuck?: readonly StuckNode[] | undefined;
  /**
   * The members whose state machine is behind: it is replaying the log, restoring a snapshot, too
   * slow, or stuck. Such a member votes, but could not serve as a leader yet. A node lists itself,
   * and a leader also lists the members that it reaches. Left out for none. Older versions report
   * nothing, and are never listed.
   */
  readonly applyBehind?: readonly NodeId[] | undefined;
  /** The member that has no state machine; left out where there is none. */
  readonly witness?: WitnessStatus | undefined;
  /** Those of its notes that take nothing from the health of the cluster; left out for none. */
  readonly warnings?: readonly string[] | undefined;
  /**
   * The code of its state machine.
   *
   * @ignore
   */
  readonly code?: Code | undefined;
  /** The learners that gave their vote away for a while. */
  readonly drained: readonly NodeId[];
  /** The learners that may be given a vote where one is lacking; left out where there are none. */
  readonly spares?: readonly NodeId[] | undefined;
  /** The other running clusters with the same name that this node sees; left out for none. */
  readonly forkedClusterIds?: readonly ClusterId[] | undefined;
  /**
   * Left out if the node has applied no command and no snapshot.
   *
   * @ignore
   */
  readonly lastWrite?: LastWrite | undefined;
  /** What it is doing, where that was asked and the node is not of an older version; else null. */
  readonly activity: NodeActivity | null;
  /**
   * The id of the leader, 0 for none.
   *
   * @deprecated Use `leader`.
   * @ignore
   */
  readonly leaderId: NodeId;
  /**
   * Where the leader is, empty for none.
   *
   * @deprecated Use `leader`.
   * @ignore
   */
  readonly leaderAddress: Address | "";
  /**
   * The id of the cluster, empty before that has formed.
   *
   * @deprecated Use `cluster`.
   * @ignore
   */
  readonly clusterId: ClusterId | "";
  /**
   * The name that people gave the cluster, empty for none.
   *
   * @deprecated Use `cluster`.
   * @ignore
   */
  readonly clusterName: string;
  /**
   * The successor, 0 for none.
   *
   * @deprecated Use `successor`.
   * @ignore
   */
  readonly transferTarget: NodeId;
  /**
   * Of the message that brought the status.
   *
   * @deprecated It says nothing.
   * @ignore
   */
  readonly type: "statusAnswer";
  /**
   * Of the message that brought the status.
   *
   * @deprecated It says nothing.
   * @ignore
   */
  readonly requestId: number;
}

/** A member as one node sees it. */
export interface StatusMember {
  /** The id of the member. */
  readonly id: NodeId;
  /** Where its peers and clients reach it. */
  readonly address: Address;
  /** Its vote counts; otherwise it is a learner. */
  readonly voter: boolean;
  /** Whether the node that was asked has a connection to it; true for itself. */
  readonly reachable: boolean;
  /** The last entry that the leader knows to be in its log, and durable; 0 from other nodes. */
  readonly matchIndex: Index;
  /** The version of its program; empty where unknown. */
  readonly version: string;
}

/** An unreachable voter that the leader will replace automatically. */
export interface PendingReplacement {
  /** The unreachable voter. */
  readonly id: NodeId;
  /** Milliseconds until the replacement is due; 0 if it is due and has not happened yet. */
  readonly dueInMs: number;
  /** False if no spare could replace the voter now, or if earlier replacements need them all. */
  readonly hasSpare: boolean;
}

/** The scheduled backups, as one node knows them. */
export interface BackupStatus {
  /** Milliseconds since the last backup of this cluster; null if the node knows of none. */
  readonly ageMs: number | null;
  /** The interval between backups, in milliseconds. */
  readonly everyMs: number;
}

/** The witness of a cluster, as one node sees it. What that node does not know is false or 0. */
export interface WitnessStatus {
  /** The member. */
  readonly id: NodeId;
  /**
   * From the leader: it is sent entries, as the servers alone are no quorum. From the witness: it
   * stores some.
   */
  readonly isCalled: boolean;
  /** From the leader and from the witness: it has used up its room. */
  readonly isFull: boolean;
  /** From the witness: the bytes of the entries that it stores. */
  readonly storedBytes: number;
  /** From the witness: its room, in bytes. */
  readonly storeBytesMax: number;
  /** From the witness: over how many milliseconds of log time those entries were written. */
  readonly storingMs: number;
  /** From the leader, while it is called: the servers that are away or behind. */
  readonly standsInFor: readonly NodeId[];
  /**
   * From the only server that votes, while another one waits for its vote: when another one last
   * had everything, in milliseconds since 1970.
   */
  readonly oneCopySinceMs: number;
  /** That is when the server was started: it has seen no such moment since. */
  readonly isOneCopyOlder: boolean;
  /** From a server that has led: the mean milliseconds from a heartbeat to its answer. */
  readonly roundTripMs: number;
  /** From a server: its election timeout, in milliseconds. */
  readonly electionTimeoutMs: number;
  /**
   * From the witness: why it cannot store entries. It then cannot cover for a failed server. Left
   * out if its last check succeeded, and by older versions.
   */
  readonly diskFault?: WitnessDiskFault | undefined;
}

/**
 * Why the disk of a witness does not accept writes. `full`: no bytes or no inodes are left.
 * `stalled`: a write does not complete. `failing`: any other error.
 */
export type WitnessDiskFault = "read_only" | "full" | "stalled" | "failing";

/** The versions of a node's state machine: those that it can act as, and those of its cluster. */
export interface MachineStatus extends MachineVersions {
  /** The one in force at the last entry that the node has applied. */
  readonly version: MachineVersion;
  /**
   * The oldest one that its snapshot or its log needs; its next snapshot makes that the one in
   * force. Rules that no member needs may be deleted from the program.
   */
  readonly needed: MachineVersion;
  /** The members that keep the cluster from the next version, where any member has that. */
  readonly waits: readonly FormatWait[];
}

/** A member that keeps the cluster's format, or the version of its state machine, as it is. */
export interface FormatWait {
  /** The member. */
  readonly id: NodeId;
  /** Why, and the way out, for people. */
  readonly reason: string;
  /** The reason for programs; absent if it has no code. */
  readonly code?: "unreachable" | "holds_format" | undefined;
}

/** A node whose state differs from that of others, or which is stuck at an entry. */
export interface Alarm {
  /** The node; null where states differ, and no majority says which one is right. */
  readonly node: NodeId | null;
  /** The entry after which it was seen first, or at which the node is stuck. */
  readonly index: Index;
  /** What is wrong and how to mend it, for people. */
  readonly message: string;
  /**
   * The node, 0 for none.
   *
   * @deprecated Use `node`.
   * @ignore
   */
  readonly nodeId: NodeId;
}

/** A node whose state machine has failed at an entry: it votes and stores, and serves nobody. */
export interface StuckNode {
  /** The node. */
  readonly nodeId: NodeId;
  /** The entry. */
  readonly index: Index;
  /** What the entry is, who sent it, and what the machine threw, for people. */
  readonly reason: string;
  /** The members that are known to have applied the entry. */
  readonly passed: readonly NodeId[];
}

/** Whether an alarm of this status is that of a stuck node, and none about states that differ. */
export function isStuckAlarm({ stuck = [] }: Pick<NodeStatus, "stuck">, alarm: ToldAlarm): boolean {
  return stuck.some(({ nodeId, index }) => nodeId === alarm.nodeId && index === alarm.index);
}

/** Whether a cluster with a witness writes to one server alone, until another has caught up. */
export function hasOneCopy(
  { witness, members, promotions, drained }:
    & Pick<NodeStatus, "witness" | "promotions" | "drained">
    & { readonly members: readonly Pick<StatusMember, "voter">[] },
): boolean {
  if (witness === undefined || members.filter(({ voter }) => voter).length !== 1) return false;
  return promotions.length + drained.length + witness.oneCopySinceMs > 0;
}

/**
 * A member's `matchIndex` in a leader's status, or null if it is unknown. A new leader starts at 0
 * and learns the real value from the member's first response.
 */
export function knownMatchIndex(
  { matchIndex, reachable }: Pick<StatusMember, "matchIndex" | "reachable">,
): Index | null {
  return matchIndex === 0 && !reachable ? null : matchIndex;
}

/** By a leader's status: how many entries a member lacks. A witness at rest is to have none. */
export function lagOf(
  { lastIndex, witness }: Pick<NodeStatus, "lastIndex" | "witness">,
  { id, matchIndex }: Pick<StatusMember, "id" | "matchIndex">,
): number {
  return id === witness?.id && !witness.isCalled ? 0 : Math.max(0, lastIndex - matchIndex);
}

/** Whether this is the status of a witness that has used half of its room. */
export function isFilling({ witness }: Pick<NodeStatus, "witness">): boolean {
  return witness !== undefined && witness.storedBytes > 0 &&
    2 * witness.storedBytes >= witness.storeBytesMax;
}

/** Whether this is the status of the witness itself. */
export function isOfWitness({ nodeId, witness }: Pick<NodeStatus, "nodeId" | "witness">): boolean {
  return witness?.id === nodeId;
}

/** An alarm as nodes tell it. */
export type ToldAlarm = Omit<Alarm, "node">;

/** What a node tells of itself: nothing is null, and nothing said twice. */
export type ToldStatus =
  & Omit<NodeStatus, "leader" | "cluster" | "successor" | "alarms" | "activity">
  & {
    readonly alarms: readonly ToldAlarm[];
    readonly activity?: NodeActivity | null;
    /** The clock of its machine, in milliseconds since 1970; older versions do not tell it. */
    readonly wallTimeMs?: number;
  };

/**
 * The status of a node.
 *
 * @deprecated Use {@linkcode NodeStatus}.
 * @ignore
 */
export type RaftStatus = NodeStatus;

/** What a node answers, in the form in which programs read it. */
export function nodeStatusOf(
  { wallTimeMs: _, ...status }: Omit<ToldStatus, "type" | "requestId">,
): NodeStatus {
  const { leaderId, leaderAddress, clusterId, clusterName, transferTarget, alarms } = status;
  return {
    ...status,
    leader: knownLeader(leaderId === 0 ? null : { id: leaderId, address: leaderAddress }),
    cluster: clusterId === "" ? null : { id: clusterId, name: clusterName || null },
    notes: [...status.notes, ...status.warnings ?? []],
    successor: transferTarget || null,
    alarms: alarms.map(alarmOf),
    activity: status.activity ?? null,
    type: "statusAnswer",
    requestId: 0,
  };
}

/** The leader that a node knows, in the form in which programs read it. */
export function knownLeader(
  leader: { readonly id: NodeId; readonly address: Address | "" } | null,
): KnownLeader | null {
  return leader && { id: leader.id, address: leader.address || null };
}

/** An alarm, in the form in which programs read it. */
export function alarmOf(alarm: ToldAlarm): Alarm {
  return { ...alarm, node: alarm.nodeId || null };
}

/**
 * The last command that a node has applied, or the end of its snapshot if no command followed.
 *
 * @ignore
 */
export interface LastWrite {
  readonly index: Index;
  /** When the node applied it, in milliseconds since 1970. */
  readonly timeMs: number;
  /** True if it came from a snapshot or from the log at startup: it may be much older. */
  readonly isReplayed: boolean;
}
