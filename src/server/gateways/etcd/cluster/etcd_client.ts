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
} from "../../../../wire/key_value/kv_messages.ts";
import type { ResponseHeader } from "../../../../wire/etcd/key_value_messages.ts";
import type { EtcdError } from "../etcd_error.ts";
import type { EtcdNode } from "./etcd_node.ts";
import type { NodeAdministration } from "./node_administration.ts";

export type ValidResult = Exclude<KvResult, { readonly type: "invalid" }>;

/** Either an `AbortSignal` or a `ResponseWait` from etcd_calls.ts. */
export type Abortable = Pick<AbortSignal, "aborted">;

/** Receives the events of a watch. Its methods must not throw. */
export interface WatchListener {
  /** While this is false, events are held back and delivered later. */
  readonly canAcceptMore: boolean;
  /**
   * Receives notifications in revision order. If the watch cannot continue, the last one is
   * `compacted`. Listeners must not modify the object, because other watches share it.
   */
  notify(result: ValidResult): void;
  /** A new watch can resume from the last delivered revision. */
  failed(error: Error): void;
}

export interface OpenWatch {
  /** Cancels the watch without notifying its listener. */
  close(): void;
  /**
   * If the watch is up to date, the listener receives the progress notification before this method
   * returns. Must not be called from within a {@linkcode WatchListener}.
   */
  requestProgress(): void;
}

/**
 * Receives the outcome of a request exactly once, either synchronously or later. Its methods must
 * not throw.
 */
export interface ResultSink {
  /** True if the caller has stopped waiting. The request is then not retried. */
  readonly isGone?: boolean;
  /** Receives the encoded result. The buffer may be reused after this call returns. */
  succeeded(result: Uint8Array): void;
  failed(error: EtcdError): void;
}

export interface EtcdClient {
  readonly node: EtcdNode;
  /** Absent if the client is not backed by a real node. */
  readonly administration?: NodeAdministration | undefined;
  /** The index of the client's last applied command. The local node may not have applied it yet. */
  readonly lastWriteIndex: Index;
  /** Retries across leader changes, without applying the command twice. */
  command(command: KvCommand, wait?: Abortable): Promise<ValidResult>;
  /** The read is linearizable unless `isSerializable` is true. */
  query(query: KvQuery, options?: { readonly isSerializable?: boolean }): Promise<ValidResult>;
  /** Like `command`, but avoids creating a promise. */
  propose(command: Uint8Array, sink: ResultSink): void;
  /** Like `query`, but avoids creating a promise. */
  queryTo(query: Uint8Array, isSerializable: boolean, sink: ResultSink): void;
  /**
   * Starts a watch on the local node. `isCaughtUp` declares that the node has caught up with the
   * leader since the client requested the watch, so that no further confirmation is needed.
   */
  watch(
    watch: KvWatch,
    listener: WatchListener,
    options?: { readonly isCaughtUp?: boolean },
  ): OpenWatch;
  /** `revision` defaults to the revision of the last applied change. */
  responseHeader(revision?: number): ResponseHeader;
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
