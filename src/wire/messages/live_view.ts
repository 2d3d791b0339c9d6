/**
 * The answer of `/live`: the cluster as whoever serves the page sees it now. A page asks a few
 * times a second, and all that look share one view. It grows by fields; none is taken away.
 *
 * @module
 */
import type { Address, Index, NodeId, Term } from "../../types.ts";
import type { NodeActivity } from "./node_activity.ts";

/** What a member answered last. */
export interface LiveStatus {
  readonly role: "follower" | "candidate" | "leader" | "learner";
  readonly term: Term;
  /** 0 for none. */
  readonly leaderId: NodeId;
  readonly commitIndex: Index;
  readonly appliedIndex: Index;
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  readonly snapshotIndex: Index;
  /** The members that it has a connection to. */
  readonly reaches: readonly NodeId[];
  readonly version: string;
  readonly uptimeMs: number;
}

/** A member of the cluster. */
export interface LiveMember {
  readonly id: NodeId;
  readonly address: Address;
  readonly isVoter: boolean;
  /** Null where it does not answer now. */
  readonly status: LiveStatus | null;
  /** How many entries it is behind, by the leader's own word; null where nobody knows. */
  readonly lag: number | null;
  /** Null from a node of an older version. */
  readonly activity: NodeActivity | null;
  /** Why it does not answer; null where it does. */
  readonly problem: string | null;
  /** Milliseconds since its last answer; null where there was none. */
  readonly ageMs: number | null;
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
