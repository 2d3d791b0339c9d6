/**
 * Sends the requests of one etcd client to the cluster, through the local node and with the
 * permissions of the client's certificate.
 *
 * etcd clients do not look for the leader, and they treat an error as final. This module therefore
 * retries each request for as long as etcd would wait before timing out. A command keeps its id
 * across retries, so it is applied only once even if the leader changes.
 *
 * @module
 */
import { RequestWindow } from "../../../../base/collections/request_window.ts";
import type {
  Authorizer,
  ProposalSink,
  QuerySink,
  Requests,
  WatchSink,
} from "../../../../core/driver/requests/requests.ts";
import type { WatchConnection } from "../../../../core/driver/requests/unread_events.ts";
import type { RaftError } from "../../../../base/errors.ts";
import type { Random, TimerHandle } from "../../../../base/runtime/runtime.ts";
import { RequestIds } from "../../../../core/state_machine/exactly_once/command_id.ts";
import type { Index, LogTimeMs } from "../../../../base/types.ts";
import type { ResponseHeader } from "../../../../core/wire/etcd/key_value_messages.ts";
import type {
  ProposalOutcome,
  QueryFreshness,
  QueryOutcome,
} from "../../../../core/wire/messages/client_messages.ts";
import {
  decodeKvResult,
  encodeKvCommand,
  encodeKvQuery,
  encodeKvWatch,
} from "../../../../core/wire/messages/kv_codec.ts";
import type {
  KvCommand,
  KvQuery,
  KvResult,
  KvWatch,
} from "../../../../core/wire/messages/kv_messages.ts";
import { ForwardedError } from "../../../node/clients/forwarder.ts";
import { type EtcdError, etcdError } from "../etcd_error.ts";
import type {
  Abortable,
  EtcdClient,
  OpenWatch,
  ResultSink,
  ValidResult,
  WatchListener,
} from "./etcd_client.ts";
import type { EtcdNode } from "./etcd_node.ts";
import type { NodeAdministration } from "./node_administration.ts";
import { invalidError, type Refusal, refusalOf } from "./refusal.ts";

const TICK_MS = 500;
/** Matches the request timeout of etcd. */
const TIMEOUT_TICKS = 14;
/** The retry delay doubles until a request succeeds. */
const RETRY_MS = 20;
const RETRY_MS_MAX = 320;

const LINEARIZABLE: QueryFreshness = { consistency: "linearizable", maxAgeMs: 0 };
const STALE: QueryFreshness = { consistency: "stale", maxAgeMs: 0 };

/** Decoded watch notifications. Thousands of watches may receive the same byte array. */
const decoded = new WeakMap<Uint8Array, KvResult>();

export function decodeNotification(bytes: Uint8Array): KvResult {
  const known = decoded.get(bytes);
  if (known !== undefined) return known;
  const result = decodeKvResult(bytes);
  decoded.set(bytes, result);
  return result;
}

export interface ClusterClientOptions {
  readonly node: EtcdNode;
  readonly administration?: NodeAdministration | undefined;
  readonly requests: Requests;
  /** Forwards commands to the leader. Default: `requests`. */
  readonly forwarder?: Pick<Requests, "proposeTo">;
  readonly random: Random;
  /** Null if the client is allowed to do everything. */
  readonly judge: Authorizer | null;
  /** The certificate name or address, for per-client limits. */
  readonly clientName?: string | undefined;
  /** The client's connection, whose unread bytes count towards the backpressure on watches. */
  readonly line?: WatchConnection;
}

interface Pending {
  /** The encoded command or query. */
  readonly bytes: Uint8Array;
  /** Null for a query. */
  commandId: Uint8Array | null;
  readonly freshness: QueryFreshness;
  /** The tick at which the request started. */
  readonly tick: number;
  readonly sink: ResultSink;
  /** True if an earlier attempt may have been applied. */
  isInDoubt: boolean;
  /** The error from the last attempt, or null while an attempt is in progress. */
  refusal: EtcdError | null;
}

export class ClusterClient implements EtcdClient, ProposalSink, QuerySink {
  readonly node: EtcdNode;
  readonly administration: NodeAdministration | undefined;
  readonly judge: Authorizer | null;
  readonly clientName: string | undefined;
  readonly #requests: Requests;
  readonly #proposer: Pick<Requests, "proposeTo">;
  readonly #commandIds: RequestIds;
  readonly #line: WatchConnection | undefined;
  /** In the order in which the requests started. */
  readonly #pending = new RequestWindow<Pending>();
  #toRetry: number[] = [];
  #retryMs = RETRY_MS;
  #retryTimer: TimerHandle | null = null;
  /** A coarse clock, which is cheaper than reading the real clock for every request. */
  #tick = 0;
  #tickTimer: TimerHandle | null = null;
  /**
   * The highest log time that a leader has reported. New command ids need it, because the local log
   * time is stale after a partition.
   */
  #leaderLogTimeMs: LogTimeMs = 0;
  knownIndex: Index = 0;

  constructor(options: ClusterClientOptions) {
    this.node = options.node;
    this.administration = options.administration;
    this.judge = options.judge;
    this.clientName = options.clientName;
    this.#line = options.line;
    this.#requests = options.requests;
    this.#proposer = options.forwarder ?? options.requests;
    this.#commandIds = new RequestIds(options.random);
  }

  command(command: KvCommand, wait?: Abortable): Promise<ValidResult> {
    const bytes = encodeKvCommand(command);
    return resultOf((sink) => this.propose(bytes, sink), wait);
  }

  query(
    query: KvQuery,
    { isSerializable = false }: { readonly isSerializable?: boolean } = {},
  ): Promise<ValidResult> {
    const bytes = encodeKvQuery(query);
    // A read at a fixed revision has the same result on every node, so serve it locally. If a page
    // of a large range waited for other nodes, the revision could be compacted meanwhile.
    const isSettled = query.type === "range" && query.revision > 0 &&
      query.revision <= this.node.lastChange;
    const isLocal = isSerializable && (isSettled || !this.#isBehind);
    return resultOf((sink) => this.#begin(bytes, null, isLocal ? STALE : LINEARIZABLE, sink));
  }

  propose(command: Uint8Array, sink: ResultSink): void {
    const { maxRequestBytes } = this.node;
    if (command.length > maxRequestBytes) return sink.failed(etcdError("requestTooLarge"));
    this.#begin(command, this.#newCommandId(), LINEARIZABLE, sink);
  }

  ask(query: Uint8Array, isSerializable: boolean, sink: ResultSink): void {
    this.#begin(query, null, isSerializable && !this.#isBehind ? STALE : LINEARIZABLE, sink);
  }

  watch(watch: KvWatch, listener: WatchListener): OpenWatch {
    const sink: WatchSink = {
      judge: this.judge,
      clientName: this.clientName,
      line: this.#line,
      get takesMore(): boolean {
        return listener.takesMore;
      },
      watchEvent: (_, bytes) => {
        const result = decodeNotification(bytes);
        if (result.type === "invalid") listener.failed(invalidError(result.message));
        else listener.notify(result);
      },
      watchFailed: (_, error) => listener.failed(refusalOf(error).error),
    };
    // A watch with a start revision gets the same events on every node, so it can start locally. A
    // watch that starts "now" needs a linearizable read to find the current revision. If there is
    // no leader, it starts locally instead of waiting, as in etcd.
    const isKnown = watch.from > 0 || (this.node.leader === null && !this.#isBehind);
    this.#requests.watchTo(encodeKvWatch(watch), isKnown ? STALE : LINEARIZABLE, sink, 0);
    return {
      close: () => this.#requests.cancelWatch(sink, null),
      askProgress: () => this.#requests.askProgress(sink),
    };
  }

  header(revision: number = this.node.lastChange): ResponseHeader {
    const { clusterId, nodeId, term } = this.node;
    // etcd clients expect a revision of at least 1, which is the revision of an empty etcd.
    return { clusterId, memberId: BigInt(nodeId), revision: Math.max(1, revision), raftTerm: term };
  }

  /** Fails all pending requests and stops retrying. Called after the client disconnects. */
  close(): void {
    for (const requestId of this.#pending.requestIds()) this.#fail(requestId, etcdError("stopped"));
    const { clock } = this.node;
    if (this.#retryTimer !== null) clock.clearTimer(this.#retryTimer);
    if (this.#tickTimer !== null) clock.clearTimer(this.#tickTimer);
  }

  proposalApplied(requestId: number, { index, result }: ProposalOutcome): void {
    this.knownIndex = Math.max(this.knownIndex, index);
    this.#complete(requestId, result);
  }

  proposalFailed(requestId: number, error: RaftError): void {
    const pending = this.#pending.get(requestId);
    if (pending === null) return;
    if (error instanceof ForwardedError) {
      this.#leaderLogTimeMs = Math.max(this.#leaderLogTimeMs, error.answer.logTimeMs);
    }
    const refusal = refusalOf(error);
    if (!this.#mayTryAgain(pending, refusal)) return this.#fail(requestId, refusal.error);
    pending.refusal = refusal.error;
    this.#toRetry.push(requestId);
    if (this.#retryTimer !== null) return;
    this.#retryTimer = this.node.clock.setTimer(() => this.#retry(), this.#retryMs);
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX);
  }

  queryAnswered(requestId: number, { result }: QueryOutcome<Uint8Array>): void {
    this.#complete(requestId, result);
  }

  queryFailed(requestId: number, error: RaftError): void {
    this.proposalFailed(requestId, error);
  }

  /**
   * True if this node has not yet applied the client's last write. etcd responds to a write only
   * after applying it, so clients expect even serializable reads to see their own writes.
   */
  get #isBehind(): boolean {
    return this.node.appliedIndex < this.knownIndex;
  }

  /** Takes positional parameters to avoid allocating an options object for every request. */
  #begin(
    bytes: Uint8Array,
    commandId: Uint8Array | null,
    freshness: QueryFreshness,
    sink: ResultSink,
  ): void {
    const requestId = this.#pending.next;
    this.#pending.add({
      bytes,
      commandId,
      freshness,
      tick: this.#tick,
      sink,
      isInDoubt: false,
      refusal: null,
    });
    if (this.#tickTimer === null) this.#armTick();
    this.#try(requestId);
  }

  #try(requestId: number): void {
    const pending = this.#pending.get(requestId);
    if (pending === null) return;
    pending.refusal = null;
    const { bytes, commandId, freshness } = pending;
    if (commandId === null) this.#requests.queryTo(bytes, freshness, this, requestId);
    else this.#proposer.proposeTo(commandId, bytes, this, requestId);
  }

  /** Ignores a late result for a request that has already completed or timed out. */
  #complete(requestId: number, bytes: Uint8Array): void {
    const pending = this.#pending.take(requestId);
    if (pending === null) return;
    this.#retryMs = RETRY_MS;
    pending.sink.succeeded(bytes);
  }

  #fail(requestId: number, error: EtcdError): void {
    const pending = this.#pending.take(requestId);
    // If an attempt may have been applied, report a timeout and not a definite failure.
    pending?.sink.failed(pending.isInDoubt ? etcdError("timedOut") : error);
  }

  #mayTryAgain(pending: Pending, { next, isInDoubt }: Refusal): boolean {
    if (next === "renew") {
      // The command id has expired. A new id is safe only if no earlier attempt may have been
      // applied.
      if (pending.isInDoubt) return false;
      pending.commandId = this.#newCommandId();
    }
    if (pending.commandId !== null && isInDoubt) pending.isInDoubt = true;
    return next !== "fail" && pending.sink.isGone !== true;
  }

  #retry(): void {
    this.#retryTimer = null;
    const held = this.#toRetry;
    this.#toRetry = [];
    for (const requestId of held) this.#try(requestId);
  }

  #armTick(): void {
    this.#tickTimer = this.node.clock.setTimer(() => {
      this.#tickTimer = null;
      this.#tick += 1;
      for (const requestId of this.#pending.requestIds()) {
        const pending = this.#pending.get(requestId);
        if (pending === null) continue;
        if (this.#tick - pending.tick <= TIMEOUT_TICKS) break;
        this.#fail(requestId, pending.refusal ?? etcdError("timedOut"));
      }
      if (this.#pending.size > 0) this.#armTick();
    }, TICK_MS);
  }

  #newCommandId(): Uint8Array {
    return this.#commandIds.next(Math.max(this.#requests.logTimeMs, this.#leaderLogTimeMs));
  }
}

/** Returns a promise for the result of the request that `start` sends. */
function resultOf(start: (sink: ResultSink) => void, wait?: Abortable): Promise<ValidResult> {
  return new Promise((resolve, reject) =>
    start({
      get isGone() {
        return wait?.aborted === true;
      },
      succeeded(bytes) {
        const result = decodeKvResult(bytes.slice());
        if (result.type === "invalid") reject(invalidError(result.message));
        else resolve(result);
      },
      failed: reject,
    })
  );
}
