/**
 * The answer of `/live`: the cluster as whoever serves the page sees it now. A page asks a few
 * times a second, and all that look share one view. It grows by fields; none is taken away.
 *
 * @module
 */
import type { Address, Index, NodeId } from "../../../base/types.ts";
import type { HealthVerdict } from "./health_verdict.ts";
import type { NodeActivity } from "./node_activity.ts";
import type { NodeStatus } from "./node_status.ts";

/** The fields of a node's status that the page gets as they are. Its activity it gets whole. */
const PASSED_ON = [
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

type PassedOn = Pick<NodeStatus, typeof PASSED_ON[number]>;

/** What a member answered last. */
export interface LiveStatus extends PassedOn {
  /** 0 for none. */
  readonly leaderId: NodeId;
  /** The members that it has a connection to. */
  readonly reaches: readonly NodeId[];
}

/** That of a member which has told this status. */
export function liveStatusOf(status: NodeStatus): LiveStatus {
  const { leader, nodeId, members } = status;
  return {
    ...Object.fromEntries(PASSED_ON.map((name) => [name, status[name]])) as PassedOn,
    leaderId: leader?.id ?? 0,
    reaches: members.filter(({ id, reachable }) => reachable && id !== nodeId).map(({ id }) => id),
  };
}

/** A member of the cluster. */
export interface LiveMember {
  readonly id: NodeId;
  readonly address: Address;
  readonly isVoter: boolean;
  /** It may be given a vote where one is lacking; left out for any other. */
  readonly isSpare?: true;
  /** Null where it does not answer now. */
  readonly status: LiveStatus | null;
  /**
   * How many entries it is behind, by the leader's own word; null where nobody knows, and of a
   * witness that is not meant to have them.
   */
  readonly lag: number | null;
  /** Null from a node of an older version. */
  readonly activity: NodeActivity | null;
  /** Why it does not answer; null where it does. */
  readonly problem: string | null;
  /** Milliseconds since its last answer; null where there was none. */
  readonly ageMs: number | null;
}

/** The member that has a vote and no data. */
export interface LiveWitness {
  readonly id: NodeId;
  /** Whether it stores entries, as the servers alone are no majority. */
  readonly isCalled: boolean;
  /** What it stores and for whom, or that it is at rest, in the words of `raft status`. */
  readonly doing: string;
  /** What is missing and what the next failure would cost, as `raft health` says it; or null. */
  readonly risk: string | null;
  /** Whether one server alone has what is written, until another one has caught up. */
  readonly hasOneCopy: boolean;
}

/** Something that happened, as `raft events` tells it. */
export interface LiveEvent {
  /** Tells it from all others. */
  readonly key: string;
  /** Milliseconds since 1970. */
  readonly atMs: number;
  readonly nodes: readonly NodeId[];
  readonly name: string;
  readonly message: string;
}

/** A change of the key-value store. */
export interface LiveChange {
  /** The index of its entry. */
  readonly revision: Index;
  readonly operation: "put" | "delete" | "expire";
  /** As text, cut where it is long. */
  readonly key: string;
  readonly value: string | null;
}

/** The cluster at a moment. */
export interface LiveView {
  /** Ascends with each look: one that is the same as before has nothing new. */
  readonly look: number;
  /** When it was, in milliseconds since 1970. */
  readonly atMs: number;
  readonly clusterName: string | null;
  /** The node that serves the page; null where `raft demo` does. */
  readonly servedBy: NodeId | null;
  /** Where the commands of the page are to be sent: the value of RAFT_ENDPOINTS. */
  readonly endpoints: readonly Address[];
  readonly members: readonly LiveMember[];
  /** Left out where there is none. */
  readonly witness?: LiveWitness;
  /** The same verdict as that of `raft health`. The page renders it. */
  readonly health: HealthVerdict;
  /** The leader, also if only its followers respond; null if there is none. */
  readonly leaderId: NodeId | null;
  /** What somebody must act upon, for people. */
  readonly alarms: readonly string[];
  /** What a person should know, for people. */
  readonly notes: readonly string[];
  /** Newest last; null where whoever asks may not see them: the page then asks for the token. */
  readonly events: readonly LiveEvent[] | null;
  /** The last changes, newest last; null likewise, and where there is no key-value store. */
  readonly changes: readonly LiveChange[] | null;
  /** Why whoever asks may not see `events` and `changes`; null where they may. */
  readonly refusal: string | null;
  /** Whether a token would end the refusal. */
  readonly takesToken: boolean;
}
