/**
 * The interface for sending commands and queries to a cluster. Clients and sessions implement it.
 *
 * @module
 */
import { invalid } from "../base/checks.ts";
import type { Address, Bytes, Index, Term } from "../base/types.ts";
import type { Consistency, QueryOutcome } from "../core/wire/messages/client_messages.ts";

/** The options that every request accepts. */
export interface RequestOptions {
  /**
   * The timeout of this request in milliseconds, measured from the call. Default: the client's
   * timeout.
   */
  readonly timeoutMs?: number;
  /**
   * Cancels the request, which then rejects with an `AbortedError`. If the signal is already
   * aborted, nothing is sent. A command that was already sent may still be applied.
   */
  readonly signal?: AbortSignal | undefined;
}

/** The options of {@linkcode Proposer.propose}. */
export interface ProposeOptions extends RequestOptions {
  /**
   * Retries a command whose outcome is unknown. Pass the 16-byte `commandId` from the error of the
   * earlier attempt. You cannot generate an id yourself, because it contains a timestamp from the
   * cluster.
   *
   * A command with this option starts with an unknown outcome. If it is rejected or times out, the
   * error has `applied: "unknown"`. Limit the number of retries, because a rejection can be
   * permanent: see `UnknownOutcomeError.attemptError`.
   */
  readonly commandId?: Uint8Array;
}

/** The options of {@linkcode Proposer.query}. */
export interface QueryOptions extends RequestOptions {
  /** The consistency level of the read. Default: `linearizable`. */
  readonly consistency?: Consistency;
  /** The maximum age of the data for a stale read, in milliseconds. Default: no limit. */
  readonly maxAgeMs?: number;
  /** Sends the query only to the node at this address. */
  readonly endpoint?: Address;
  /**
   * If true, queries are spread round-robin over all nodes instead of going to the leader first.
   */
  readonly spread?: boolean;
}

/**
 * The outcome of an applied command.
 *
 * @typeParam Content The type of the byte arrays. It is {@linkcode Bytes}, except for custom
 *   implementations of `Proposer`.
 */
export interface ProposeOutcome<Content extends Uint8Array = Bytes> {
  /** The log index of the command. */
  readonly index: Index;
  /** The term of the command's log entry. */
  readonly term: Term;
  /**
   * True if an earlier attempt had already applied the command. `result` is then the result of that
   * attempt.
   */
  readonly duplicate: boolean;
  /** The result that the state machine returned. */
  readonly result: Content;
  /** The 16-byte command id. A retry with this id does not apply the command again. */
  readonly commandId: Content;
}

/** Sends commands and queries to a cluster. */
export interface Proposer {
  /**
   * Proposes a command and resolves with its result. The cluster applies the command at most once.
   */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<ProposeOutcome<Uint8Array>>;
  /** Runs a read-only query on the state machine of one node. */
  query(query: Uint8Array, options?: QueryOptions): Promise<QueryOutcome<Uint8Array>>;
}

/**
 * The property under which an in-process node (`Raft`) exposes a client for its cluster. It is a
 * symbol, so that it cannot collide with a property of an application's own `Proposer`.
 */
export const clusterClient: unique symbol = Symbol.for("raft.clusterClient");

/**
 * The property through which a caller promises not to modify the bytes of its next request, so that
 * the client can skip copying them.
 *
 * The request itself still goes through `propose` or `query`, because an application may have
 * wrapped those methods. The property holds an object instead of a method, because a wrapper that
 * inherited a method would call it with the wrong `this`.
 */
export const handOver: unique symbol = Symbol.for("raft.handOver");

/** A proposer that may support sending request bytes without a copy (see `handOver`). */
export type TakingProposer = Proposer & {
  readonly [handOver]?: { handOver(bytes: Uint8Array): void };
};

/**
 * Returns a proposer that reaches the whole cluster. For an in-process node this is its cluster
 * client, because the node itself may not be the leader.
 */
export function clusterOf(proposer: Proposer & { readonly [clusterClient]?: Proposer }): Proposer {
  if (![proposer?.propose, proposer?.query].some((method) => typeof method === "function")) {
    throw invalid("the client", proposer, "a RaftClient, a Session or a Raft");
  }
  return proposer[clusterClient] ?? proposer;
}
