/**
 * Types of the JSON response of `/live`, which describes the cluster as the serving process sees
 * it. The live page polls it a few times per second, and all viewers share one view. Fields may be
 * added, but must never be removed.
 *
 * @module
 */
import type { Address, Index, NodeId, Term } from "../../base/types.ts";
import type { HealthVerdict } from "../messages/health_verdict.ts";
import type { NodeActivity } from "../messages/node_activity.ts";
import type { BackupStatus, NodeStatus } from "../messages/node_status.ts";

const COPIED_FIELDS = [
  "role",
  "term",
  "commitIndex",
  "appliedIndex",
  "firstIndex",
  "lastIndex",
  "snapshotIndex",
  "version",
  "uptimeMs",
] as const;

type CopiedFields = Pick<NodeStatus, typeof COPIED_FIELDS[number]>;

export interface LiveStatus extends CopiedFields {
  /** 0 if the member knows no leader. */
  readonly leaderId: NodeId;
  /** The other members to which this member is connected. */
  readonly reaches: readonly NodeId[];
  readonly usesTls?: true;
  readonly secret?: NodeStatus["secret"];
  readonly runsSql?: true;
  readonly isEmbedded?: true;
}

/** Reduces a node's status to the fields of the `/live` response. */
export function liveStatusOf(status: NodeStatus): LiveStatus {
  const { leader, nodeId, members } = status;
  return {
    ...Object.fromEntries(COPIED_FIELDS.map((name) => [name, status[name]])) as CopiedFields,
    ...(status.revocations && { usesTls: true }),
    ...(status.secret && { secret: status.secret }),
    ...(status.runsSql && { runsSql: true }),
    ...(status.isEmbedded && { isEmbedded: true }),
    leaderId: leader?.id ?? 0,
    reaches: members.filter(({ id, reachable }) => reachable && id !== nodeId).map(({ id }) => id),
  };
}

export interface LiveMember {
  readonly id: NodeId;
  readonly address: Address;
  readonly isVoter: boolean;
  /** A spare is a standby node without a vote. */
  readonly isSpare?: true;
  /** Null if the member is currently not responding. */
  readonly status: LiveStatus | null;
  /** The lag in entries, according to the leader. Null if unknown, and for an idle witness. */
  readonly lag: number | null;
  /** Null if the node's version is too old to report its activity. */
  readonly activity: NodeActivity | null;
  /** Why the member is not responding. Null if it responds. */
  readonly problem: string | null;
  /** Milliseconds since the member's last response. Null if it has never responded. */
  readonly ageMs: number | null;
}

/** The state of the witness, which is a voter without a copy of the data. */
export interface LiveWitness {
  readonly id: NodeId;
  /** True if the witness is active: it stores entries because the servers alone have no quorum. */
  readonly isCalled: boolean;
  /** Describes what the witness stores and for which servers, with the text of `raft status`. */
  readonly doing: string;
  /** The effect of another failure, with the text of `raft health`. Null if there is no risk. */
  readonly risk: string | null;
  /** True if only one server has the latest writes. */
  readonly hasOneCopy: boolean;
}

export interface LiveEvent {
  readonly key: string;
  /** Milliseconds since the Unix epoch. */
  readonly atMs: number;
  readonly nodes: readonly NodeId[];
  readonly name: string;
  readonly message: string;
  /** Present if the event is the election of this term's leader. */
  readonly electedTerm?: Term;
  /** The part of `message` that only a viewer of data may read. */
  readonly errorText?: string;
}

export interface LiveChange {
  readonly revision: Index;
  readonly operation: "put" | "delete" | "expire";
  /** The key with the escapes of the key browser, truncated if it is long. */
  readonly key: string;
  readonly value: string | null;
}

export type PageCommand = "demo" | "dev";

export interface LiveView {
  /** The view's sequence number. If it is unchanged, nothing is new. */
  readonly look: number;
  /** When the view was created, in milliseconds since the Unix epoch. */
  readonly atMs: number;
  readonly clusterName: string | null;
  /** The node that serves the page. Null if a command serves it, or the node is not running. */
  readonly servedBy: NodeId | null;
  /** The command that serves the page and has printed its link. Omitted if a node serves it. */
  readonly command?: PageCommand;
  /** Present if the node that serves the page is not running. The view then has no members. */
  readonly nodeState?: "starting" | "stopped";
  /** The value of RAFT_ENDPOINTS for the commands that the page shows. */
  readonly endpoints: readonly Address[];
  readonly members: readonly LiveMember[];
  /** Omitted if the cluster has no witness. */
  readonly witness?: LiveWitness;
  /** The newest backup that a member knows. Omitted if no member writes scheduled backups. */
  readonly backup?: BackupStatus;
  readonly health: HealthVerdict;
  /** The leader's id, even if only its followers respond. Null if there is no leader. */
  readonly leaderId: NodeId | null;
  /** Human-readable messages about problems that an operator must fix. */
  readonly alarms: readonly string[];
  readonly notes: readonly string[];
  /** The details that `alarms` and `notes` omit. Empty if the viewer may not read them. */
  readonly errorTexts?: readonly string[];
  /** Recent events, newest last. Null if the viewer is not authorized. */
  readonly events: readonly LiveEvent[] | null;
  /**
   * Recent changes, newest last. Null if the viewer is not authorized, or if the state machine is
   * not the key-value store.
   */
  readonly changes: readonly LiveChange[] | null;
  /** Why the viewer may not see `events` and `changes`. Null if the viewer is authorized. */
  readonly refusal: string | null;
  /** True if the viewer could get access by providing a token. */
  readonly takesToken: boolean;
}

/** The write load of the cluster during one sampling interval. */
export interface LoadSample {
  /** The time since the end of the interval. */
  readonly ageMs: number;
  /** Null if the cluster had no reachable leader at the start or at the end of the interval. */
  readonly entriesPerSecond: number | null;
  /** The mean time from appending a command to applying it on the leader. Null without writes. */
  readonly commitMs: number | null;
}

/** The JSON response of `/live/load`. */
export interface LiveLoad {
  readonly intervalMs: number;
  /** The samples of the last hour, oldest first. */
  readonly samples: readonly LoadSample[];
}
