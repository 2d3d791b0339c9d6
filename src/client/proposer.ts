/**
 * The interface that takes commands and queries to a cluster: a client, or a session of one.
 *
 * @module
 */
import { invalid } from "../base/checks.ts";
import type { Address, Bytes, Index, Term } from "../base/types.ts";
import type { Consistency, QueryOutcome } from "../core/wire/messages/client_messages.ts";

/** What every request takes. */
export interface RequestOptions {
  /** The time for this request, in milliseconds from the call; that of the client unless given. */
  readonly timeoutMs?: number;
  /**
   * Ends the request, which rejects with an `AbortedError`. Nothing is sent where it is aborted
   * already; a command that was sent may be applied all the same.
   */
  readonly signal?: AbortSignal | undefined;
}

/** The options of {@linkcode Proposer.propose}. */
export interface ProposeOptions extends RequestOptions {
  /**
   * Repeats a command whose outcome is unknown: the 16 bytes that its error has as `commandId`.
   * They hold the time, so none can be made up.
   *
   * A command with this option starts with an unknown outcome. If it is rejected or times out, the
   * error has `applied: "unknown"`. Limit the number of retries, because a rejection can be
   * permanent: see `UnknownOutcomeError.attemptError`.
   */
  readonly commandId?: Uint8Array;
}

/** The options of {@linkcode Proposer.query}. */
export interface QueryOptions extends RequestOptions {
  /** How fresh the answer must be; `linearizable` by default. */
  readonly consistency?: Consistency;
  /** For a stale read: how old the state may be, in milliseconds; of any age by default. */
  readonly maxAgeMs?: number;
  /** Ask this node and no other. */
  readonly endpoint?: Address;
  /** Ask the nodes in turn rather than the leader first. */
  readonly spread?: boolean;
}

/**
 * What became of a command that was applied.
 *
 * @typeParam Content What its bytes are: {@linkcode Bytes}, unless somebody else made them.
 */
export interface ProposeOutcome<Content extends Uint8Array = Bytes> {
  /** Where in the log the command stands. */
  readonly index: Index;
  /** The term of its entry. */
  readonly term: Term;
  /** True if the command had been applied before and this is its first answer. */
  readonly duplicate: boolean;
  /** What the state machine answered. */
  readonly result: Content;
  /** The 16 bytes that name the command: one that is sent again with them is applied once. */
  readonly commandId: Content;
}

/** Takes commands and queries to a cluster. */
export interface Proposer {
  /** Has a command applied by the state machine of the cluster, once. */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<ProposeOutcome<Uint8Array>>;
  /** Has a query answered by the state machine of one node. */
  query(query: Uint8Array, options?: QueryOptions): Promise<QueryOutcome<Uint8Array>>;
}

/**
 * Where a node in this process has the client of its cluster. A symbol, as a program may have
 * proposers of its own with any names.
 */
export const clusterClient: unique symbol = Symbol.for("raft.clusterClient");

/**
 * Where a client is told that nobody changes the bytes of the next request before its outcome, so
 * that it needs no copy of them. The request itself goes through `propose` or `query`, which a
 * program may have wrapped. It is no method, as a wrapper that inherits one is not the client.
 */
export const handOver: unique symbol = Symbol.for("raft.handOver");

/** A proposer that may do without copies. */
export type TakingProposer = Proposer & {
  readonly [handOver]?: { handOver(bytes: Uint8Array): void };
};

/** Whom to ask for the whole cluster: a node is asked for its client, for it may not lead. */
export function clusterOf(proposer: Proposer & { readonly [clusterClient]?: Proposer }): Proposer {
  if (![proposer?.propose, proposer?.query].some((method) => typeof method === "function")) {
    throw invalid("the client", proposer, "a RaftClient, a Session or a Raft");
  }
  return proposer[clusterClient] ?? proposer;
}
