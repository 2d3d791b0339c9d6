/**
 * The cluster as one client may use it: what the calls of etcd's API are given.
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

/** The results of a command or a query that could be carried out. */
export type Carried = Exclude<KvResult, { readonly type: "invalid" }>;

/** What says whether somebody waits no more: the wait in a call, or a signal. */
export type Abortable = Pick<AbortSignal, "aborted">;

/** Hears what a watch is told. No method throws. */
export interface WatchListener {
  /** Whether it takes more now: what it does not take it is told later. */
  readonly takesMore: boolean;
  /**
   * In order. A watch that cannot go on is told `compacted`, and nothing behind it. All that are
   * told the same get the same object, which may be kept: nobody writes to it.
   */
  told(result: Carried): void;
  /** The watch has ended. It may go on from the revision that was told last. */
  failed(error: Error): void;
}

/** A watch that is open. */
export interface OpenWatch {
  /** Ends it without a word. */
  close(): void;
  /**
   * Has it be told how far it has heard everything, before this returns where it is up to date. Not
   * to be called from within a {@linkcode WatchListener}.
   */
  askProgress(): void;
}

/** Takes the one outcome of a request, at once or later. No method throws. */
export interface ResultTaker {
  /** Whether nobody waits for it any more: it is not tried again then. */
  readonly isGone?: boolean;
  /** What the state machine has answered. The bytes may be reused afterwards. */
  answered(result: Uint8Array): void;
  failed(error: EtcdError): void;
}

/** One client of the cluster, judged by its certificate. */
export interface EtcdClient {
  readonly node: EtcdNode;
  /** What it may ask about the node itself; left out where there is none behind the calls. */
  readonly administration?: NodeAdministration | undefined;
  /** The last command that the client knows to be applied; this node may have yet to apply it. */
  readonly knownIndex: Index;
  /** Has the leader carry out a command, exactly once, over changes of leader. */
  command(command: KvCommand, wait?: Abortable): Promise<Carried>;
  /** Reads: what was acknowledged before, unless `isSerializable`. */
  query(query: KvQuery, options?: { readonly isSerializable?: boolean }): Promise<Carried>;
  /** Does as `command` with one in bytes, for whoever wants no promise. */
  propose(command: Uint8Array, taker: ResultTaker): void;
  /** The same for `query`. */
  ask(query: Uint8Array, isSerializable: boolean, taker: ResultTaker): void;
  /** Watches at this node. */
  watch(watch: KvWatch, listener: WatchListener): OpenWatch;
  /** What stands in every answer; `revision` is that of the last change unless given. */
  header(revision?: number): ResponseHeader;
}

/** Reads nothing, so nobody is denied it, whatever the access rules say. */
const NOTHING: KvTransaction = { type: "transaction", compares: [], then: [], else: [] };

/**
 * Waits until the node that a client has reached knows what the cluster had agreed on when it was
 * asked.
 *
 * @throws {EtcdError} If the node cannot know, for want of a leader.
 */
export async function catchUp(client: EtcdClient): Promise<void> {
  await client.query(NOTHING);
}
