/**
 * The interface through which the etcd API handlers access the cluster on behalf of one client.
 *
 * @module
 */
import type { Index } from "../../../../base/types.ts";
import type {
  KvCommand,
  KvQuery,
  KvResult,
  KvTransaction,
  KvWatch,
} from "../../../../core/wire/messages/kv_messages.ts";
import type { ResponseHeader } from "../../../../core/wire/etcd/key_value_messages.ts";
import type { EtcdError } from "../etcd_error.ts";
import type { EtcdNode } from "./etcd_node.ts";
import type { NodeAdministration } from "./node_administration.ts";

/** The result of a command or query that the key-value store accepted as valid. */
export type Carried = Exclude<KvResult, { readonly type: "invalid" }>;

/**
 * Indicates whether the caller has stopped waiting. Either an `AbortSignal` or a `Wait` from
 * etcd_calls.ts.
 */
export type Abortable = Pick<AbortSignal, "aborted">;

/** Receives the events of a watch. Its methods must not throw. */
export interface WatchListener {
  /**
   * True if the listener can accept more events now. While it is false, events are held back and
   * delivered later.
   */
  readonly takesMore: boolean;
  /**
   * Receives the next notification, in revision order. If the watch cannot continue, the last
   * notification is `compacted`. Listeners may keep the object but must not modify it, because
   * other watches share it.
   */
  told(result: Carried): void;
  /**
   * Called if the watch ends with an error. A new watch can resume from the last delivered
   * revision.
   */
  failed(error: Error): void;
}

/** A handle to an active watch. */
export interface OpenWatch {
  /** Cancels the watch without notifying its listener. */
  close(): void;
  /**
   * Requests a progress notification with the revision up to which all events were delivered. If
   * the watch is up to date, the listener is called before this method returns. Must not be called
   * from within a {@linkcode WatchListener}.
   */
  askProgress(): void;
}

/**
 * Receives the outcome of a request exactly once, either synchronously or later. Its methods must
 * not throw.
 */
export interface ResultTaker {
  /** True if the caller has stopped waiting. The request is then not retried. */
  readonly isGone?: boolean;
  /**
   * Receives the encoded result from the state machine. The buffer may be reused after this call
   * returns.
   */
  answered(result: Uint8Array): void;
  failed(error: EtcdError): void;
}

/** Access to the cluster for one etcd client, with the permissions of that client's certificate. */
export interface EtcdClient {
  readonly node: EtcdNode;
  /**
   * The status and maintenance operations of the local node. Absent if the client is not backed by
   * a real node.
   */
  readonly administration?: NodeAdministration | undefined;
  /**
   * The index of the last command that the client knows to be applied. The local node may not have
   * applied it yet.
   */
  readonly knownIndex: Index;
  /**
   * Proposes a command to the leader. Retries across leader changes, without applying the command
   * twice.
   */
  command(command: KvCommand, wait?: Abortable): Promise<Carried>;
  /** Runs a read-only query. The read is linearizable unless `isSerializable` is true. */
  query(query: KvQuery, options?: { readonly isSerializable?: boolean }): Promise<Carried>;
  /**
   * Like `command`, but takes an encoded command and a callback object, which avoids creating a
   * promise.
   */
  propose(command: Uint8Array, taker: ResultTaker): void;
  /**
   * Like `query`, but takes an encoded query and a callback object, which avoids creating a
   * promise.
   */
  ask(query: Uint8Array, isSerializable: boolean, taker: ResultTaker): void;
  /** Starts a watch on the local node. */
  watch(watch: KvWatch, listener: WatchListener): OpenWatch;
  /**
   * Returns the header for an etcd response. `revision` defaults to the revision of the last
   * applied change.
   */
  header(revision?: number): ResponseHeader;
}

/** An empty transaction. It reads no keys, so the access rules never deny it. */
const NOTHING: KvTransaction = { type: "transaction", compares: [], then: [], else: [] };

/**
 * Waits until the local node has applied every entry that was committed before this call.
 *
 * @throws {EtcdError} If there is no leader to confirm the commit index.
 */
export async function catchUp(client: EtcdClient): Promise<void> {
  await client.query(NOTHING);
}
