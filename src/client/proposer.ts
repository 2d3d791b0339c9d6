/**
 * The interface for sending commands and queries to a cluster. Clients and sessions implement it.
 *
 * @module
 */
import { invalidArgument } from "../base/checks.ts";
import type { Clock, Random } from "../base/runtime/runtime.ts";
import type { Address, Bytes, Index, Term } from "../base/types.ts";
import type { Consistency, QueryOutcome } from "../wire/messages/client_messages.ts";
import type { PendingWrites } from "./pending/pending_writes.ts";

/** The options that every request accepts. */
export interface RequestOptions {
  /** The timeout in milliseconds, measured from the call. Default: the client's timeout. */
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
  /**
   * Your own id for the command: 1 to 128 bytes of text, such as a UUID. If any process sends the
   * same command with this key again, it receives the first result. The cluster remembers a key for
   * 15 minutes, and for at least 2 minutes at any load. A `Session` rejects this option.
   *
   * Another process may have sent the key before, so a timeout has `applied: "unknown"`. A different
   * command with the same key fails with a `RefusedError` and the reason code `request_id_reused`.
   */
  readonly idempotencyKey?: string | undefined;
}

/** The options of {@linkcode Proposer.query}. */
export interface QueryOptions extends RequestOptions {
  /** The consistency level of the read. Default: `linearizable`. */
  readonly consistency?: Consistency;
  /** The maximum age of the data for a stale read, in milliseconds. Default: no limit. */
  readonly maxAgeMs?: number;
  /** Sends the query only to the node at this address. */
  readonly endpoint?: Address;
  /** If true, queries go round-robin to all nodes instead of to the leader first. */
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
  /** True if an earlier attempt had applied the command. `result` is then from that attempt. */
  readonly duplicate: boolean;
  /** The result that the state machine returned. */
  readonly result: Content;
  /** The 16-byte command id. A retry with this id does not apply the command again. */
  readonly commandId: Content;
}

/** Sends commands and queries to a cluster. */
export interface Proposer {
  /** Proposes a command, which is applied at most once, and resolves with its result. */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<ProposeOutcome<Uint8Array>>;
  /** Runs a read-only query on the state machine of one node. */
  query(query: Uint8Array, options?: QueryOptions): Promise<QueryOutcome<Uint8Array>>;
}

/**
 * The property under which a `Raft` node exposes a client for its cluster. A symbol cannot collide
 * with a property of an application's own `Proposer`.
 */
export const clusterClient: unique symbol = Symbol.for("raft.clusterClient");

/**
 * The property through which a caller promises not to modify the bytes of its next request, so that
 * the client can skip copying them.
 *
 * The request still goes through `propose` or `query`, because an application may have wrapped
 * them. The property is not a method, because a wrapper would call it with the wrong `this`.
 */
export const handOver: unique symbol = Symbol.for("raft.handOver");

/** The method of `RaftClient` that sends a call to the leader's service. */
export const sendCall: unique symbol = Symbol.for("raft.sendCall");

/** The method of `RaftClient` that changes or reads the cluster's revocation list. */
export const sendRevocations: unique symbol = Symbol("sendRevocations");

/** The function of `Raft` that runs a SQL read on its node. */
export const directRead: unique symbol = Symbol.for("raft.directRead");

/** The method with which a node runs such a read within the limits of its own `RaftClient`. */
export const admitDirectRead: unique symbol = Symbol("admitDirectRead");

/**
 * The node or client that sends calls. The SQL store keeps one ticket for each such object.
 *
 * @ignore
 */
export interface CallOrigin {
  readonly clock: Clock;
  readonly random: Random;
  readonly writes?: PendingWrites;
  /** Empty until the cluster is known. It can change after a restore. */
  clusterId(): string;
}

/** The property of `RaftClient` that holds its `CallOrigin`. */
export const callOrigin: unique symbol = Symbol.for("raft.callOrigin");

export type ZeroCopyProposer = Proposer & {
  readonly [handOver]?: { handOver(bytes: Uint8Array): void };
};

/** Returns the cluster client of an in-process node, because that node may not be the leader. */
export function clusterClientOf(
  proposer: Proposer & { readonly [clusterClient]?: Proposer },
): Proposer {
  if (![proposer?.propose, proposer?.query].some((method) => typeof method === "function")) {
    throw invalidArgument("the client", proposer, "a RaftClient, a Session or a Raft");
  }
  return proposer[clusterClient] ?? proposer;
}
