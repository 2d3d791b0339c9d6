/**
 * The cluster as one client of etcd's API may use it: by its certificate, through the node that it
 * has reached.
 *
 * Clients of etcd never look for a leader, and take an error for the last word. So a request is
 * tried again here, for as long as an etcd would take: a command under the same id each time, which
 * has it applied once over any change of leader.
 *
 * @module
 */
import { RequestWindow } from "../../../../base/collections/request_window.ts";
import type {
  ProposalSink,
  QuerySink,
  RequestJudge,
  Requests,
  WatchSink,
} from "../../../../core/driver/requests/requests.ts";
import type { WatchLine } from "../../../../core/driver/requests/unread_news.ts";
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
  Carried,
  EtcdClient,
  OpenWatch,
  ResultTaker,
  WatchListener,
} from "./etcd_client.ts";
import type { EtcdNode } from "./etcd_node.ts";
import type { NodeAdministration } from "./node_administration.ts";
import { invalidError, type Refusal, refusalOf } from "./refusal.ts";

/** How often requests that have waited for too long are looked for, in milliseconds. */
const TICK_MS = 500;
/** For how many of these a request is tried: as long as an etcd takes at most. */
const PATIENCE_TICKS = 14;
/** How soon it is tried again; while nothing comes of that, twice as late each time. */
const RETRY_MS = 20;
/** And at the latest. */
const RETRY_MS_MAX = 320;

const LINEARIZABLE: QueryFreshness = { consistency: "linearizable", maxAgeMs: 0 };
const STALE: QueryFreshness = { consistency: "stale", maxAgeMs: 0 };

/** What watches were told, by its bytes: thousands may be told the same. */
const read = new WeakMap<Uint8Array, KvResult>();

/** Reads what watches are told, once for all that are told the same. */
export function readNews(bytes: Uint8Array): KvResult {
  const known = read.get(bytes);
  if (known !== undefined) return known;
  const news = decodeKvResult(bytes);
  read.set(bytes, news);
  return news;
}

/** What a {@linkcode ClusterClient} is made of. */
export interface ClusterClientOptions {
  readonly node: EtcdNode;
  /** See {@linkcode EtcdClient}. */
  readonly administration?: NodeAdministration | undefined;
  readonly requests: Requests;
  /** Sends commands to the leader. Without it, commands go to `requests`. */
  readonly forwarder?: Pick<Requests, "proposeTo">;
  readonly random: Random;
  /** Says what the client may not do; null for one who may do everything. */
  readonly judge: RequestJudge | null;
  /** Whose share its requests count for, by name or address. */
  readonly clientName?: string | undefined;
  /** See {@linkcode WatchSink}. */
  readonly line?: WatchLine;
}

/** What is asked for, over all tries. */
interface Asked {
  /** A command, or a query. */
  readonly bytes: Uint8Array;
  /** The id of a command; null for a query. */
  commandId: Uint8Array | null;
  /** Of a query. */
  readonly freshness: QueryFreshness;
  /** When it was asked for. */
  readonly tick: number;
  readonly taker: ResultTaker;
  /** A try may have been applied. */
  isInDoubt: boolean;
  /** What the last try has met; null while one is under way. */
  refusal: EtcdError | null;
}

export class ClusterClient implements EtcdClient, ProposalSink, QuerySink {
  /** The node that the client has reached. */
  readonly node: EtcdNode;
  /** See {@linkcode EtcdClient}. */
  readonly administration: NodeAdministration | undefined;
  /** Asked where its requests are carried out. */
  readonly judge: RequestJudge | null;
  /** See {@linkcode ClusterClientOptions}. */
  readonly clientName: string | undefined;
  readonly #requests: Requests;
  readonly #proposer: Pick<Requests, "proposeTo">;
  readonly #commandIds: RequestIds;
  readonly #commandBytesMax: number;
  readonly #line: WatchLine | undefined;
  /** What has no outcome, in the order in which it was asked for. */
  readonly #asked = new RequestWindow<Asked>();
  /** What is to be tried again. */
  #held: number[] = [];
  #retryMs = RETRY_MS;
  #retryTimer: TimerHandle | null = null;
  /** Counts the time while anybody waits: to look at the clock each time would cost more. */
  #tick = 0;
  #tickTimer: TimerHandle | null = null;
  /** The log time as a leader has told it: a node that was alone does not know. */
  #heardLogTimeMs: LogTimeMs = 0;
  /** See {@linkcode EtcdClient}: the leader says so before this node. */
  knownIndex: Index = 0;

  /** Creates it for a client that has connected. */
  constructor(options: ClusterClientOptions) {
    const { node, administration, requests, random, judge, clientName, line } = options;
    this.#line = line;
    this.node = node;
    this.administration = administration;
    this.judge = judge;
    this.clientName = clientName;
    this.#requests = requests;
    this.#proposer = options.forwarder ?? requests;
    this.#commandIds = new RequestIds(random);
    this.#commandBytesMax = node.maxRequestBytes;
  }

  /** See {@linkcode EtcdClient}, as for the next five. */
  command(command: KvCommand, wait?: Abortable): Promise<Carried> {
    const bytes = encodeKvCommand(command);
    return new Promise((resolve, reject) => {
      this.propose(bytes, new PromisedResult(resolve, reject, wait));
    });
  }

  query(
    query: KvQuery,
    { isSerializable = false }: { readonly isSerializable?: boolean } = {},
  ): Promise<Carried> {
    const bytes = encodeKvQuery(query);
    // As of a revision that this node has, every node answers the same for ever. The next page of a
    // long answer must not wait for others: the revision may be forgotten meanwhile.
    const isSettled = query.type === "range" && query.revision > 0 &&
      query.revision <= this.node.lastChange;
    const isHere = isSerializable && (isSettled || !this.#isBehind);
    return new Promise((resolve, reject) => {
      const taker = new PromisedResult(resolve, reject);
      this.#begin(bytes, null, isHere ? STALE : LINEARIZABLE, taker);
    });
  }

  propose(command: Uint8Array, taker: ResultTaker): void {
    if (command.length > this.#commandBytesMax) return taker.failed(etcdError("requestTooLarge"));
    this.#begin(command, this.#newCommandId(), LINEARIZABLE, taker);
  }

  ask(query: Uint8Array, isSerializable: boolean, taker: ResultTaker): void {
    this.#begin(query, null, isSerializable && !this.#isBehind ? STALE : LINEARIZABLE, taker);
  }

  watch(watch: KvWatch, listener: WatchListener): OpenWatch {
    const sink: WatchSink = {
      judge: this.judge,
      clientName: this.clientName,
      line: this.#line,
      get takesMore(): boolean {
        return listener.takesMore;
      },
      watchTold: (_, bytes) => {
        const result = readNews(bytes);
        if (result.type === "invalid") listener.failed(invalidError(result.message));
        else listener.told(result);
      },
      watchFailed: (_, error) => listener.failed(refusalOf(error).error),
    };
    // Every node tells the same from a revision on; what comes after now begins where the cluster
    // is. Without a leader nobody knows that, and clients are not to wait for one: as at an etcd.
    const isKnown = watch.from > 0 || (this.node.leader === null && !this.#isBehind);
    this.#requests.watchTo(encodeKvWatch(watch), isKnown ? STALE : LINEARIZABLE, sink, 0);
    return {
      close: () => this.#requests.cancelWatch(sink, null),
      askProgress: () => this.#requests.askProgress(sink),
    };
  }

  header(revision: number = this.node.lastChange): ResponseHeader {
    const { clusterId, nodeId, term } = this.node;
    // Clients know no smaller one than 1, which an empty etcd has.
    return { clusterId, memberId: BigInt(nodeId), revision: Math.max(1, revision), raftTerm: term };
  }

  /** The client is gone: nothing is tried again. */
  close(): void {
    for (const requestId of this.#asked.requestIds()) this.#fail(requestId, etcdError("stopped"));
    const { clock } = this.node;
    if (this.#retryTimer !== null) clock.clearTimer(this.#retryTimer);
    if (this.#tickTimer !== null) clock.clearTimer(this.#tickTimer);
  }

  /** A command was applied. */
  proposalApplied(requestId: number, { index, result }: ProposalOutcome): void {
    this.knownIndex = Math.max(this.knownIndex, index);
    this.#answer(requestId, result);
  }

  /** A command was refused, or nobody knows. */
  proposalFailed(requestId: number, error: RaftError): void {
    this.#onFailure(requestId, error);
  }

  /** A query was answered. */
  queryAnswered(requestId: number, { result }: QueryOutcome<Uint8Array>): void {
    this.#answer(requestId, result);
  }

  /** A query was not answered. */
  queryFailed(requestId: number, error: RaftError): void {
    this.#onFailure(requestId, error);
  }

  /**
   * Whether this node has yet to apply what the client has written. An etcd answers a write when it
   * has applied it, so clients find it wherever they read then.
   */
  get #isBehind(): boolean {
    return this.node.appliedIndex < this.knownIndex;
  }

  /** Four parameters, as an object more would cost each request as much as the call. */
  #begin(
    bytes: Uint8Array,
    commandId: Uint8Array | null,
    freshness: QueryFreshness,
    taker: ResultTaker,
  ): void {
    const requestId = this.#asked.next;
    this.#asked.add({
      bytes,
      commandId,
      freshness,
      tick: this.#tick,
      taker,
      isInDoubt: false,
      refusal: null,
    });
    if (this.#tickTimer === null) this.#armTick();
    this.#try(requestId);
  }

  #try(requestId: number): void {
    const asked = this.#asked.get(requestId);
    if (asked === null) return;
    asked.refusal = null;
    const { bytes, commandId, freshness } = asked;
    if (commandId === null) this.#requests.queryTo(bytes, freshness, this, requestId);
    else this.#proposer.proposeTo(commandId, bytes, this, requestId);
  }

  /** A late answer finds nobody who waits for it. */
  #answer(requestId: number, bytes: Uint8Array): void {
    const asked = this.#asked.take(requestId);
    if (asked === null) return;
    this.#retryMs = RETRY_MS;
    asked.taker.answered(bytes);
  }

  #fail(requestId: number, error: EtcdError): void {
    const asked = this.#asked.take(requestId);
    // What may have been applied is not known to have failed.
    asked?.taker.failed(asked.isInDoubt ? etcdError("timedOut") : error);
  }

  #onFailure(requestId: number, error: RaftError): void {
    const asked = this.#asked.get(requestId);
    if (asked === null) return;
    if (error instanceof ForwardedError) {
      this.#heardLogTimeMs = Math.max(this.#heardLogTimeMs, error.answer.logTimeMs);
    }
    const refusal = refusalOf(error);
    if (!this.#mayTryAgain(asked, refusal)) return this.#fail(requestId, refusal.error);
    asked.refusal = refusal.error;
    this.#held.push(requestId);
    if (this.#retryTimer !== null) return;
    this.#retryTimer = this.node.clock.setTimer(() => this.#retry(), this.#retryMs);
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX);
  }

  #mayTryAgain(asked: Asked, { next, isInDoubt }: Refusal): boolean {
    if (next === "renew") {
      // The id is too old. Nothing was applied under it, unless an earlier try is in doubt.
      if (asked.isInDoubt) return false;
      asked.commandId = this.#newCommandId();
    }
    if (asked.commandId !== null && isInDoubt) asked.isInDoubt = true;
    return next !== "fail" && asked.taker.isGone !== true;
  }

  #retry(): void {
    this.#retryTimer = null;
    const held = this.#held;
    this.#held = [];
    for (const requestId of held) this.#try(requestId);
  }

  #armTick(): void {
    this.#tickTimer = this.node.clock.setTimer(() => {
      this.#tickTimer = null;
      this.#tick += 1;
      for (const requestId of this.#asked.requestIds()) {
        const asked = this.#asked.get(requestId);
        if (asked === null) continue;
        if (this.#tick - asked.tick <= PATIENCE_TICKS) break;
        this.#fail(requestId, asked.refusal ?? etcdError("timedOut"));
      }
      if (this.#asked.size > 0) this.#armTick();
    }, TICK_MS);
  }

  #newCommandId(): Uint8Array {
    return this.#commandIds.next(Math.max(this.#requests.logTimeMs, this.#heardLogTimeMs));
  }
}

/** Takes a result for a promise. */
class PromisedResult implements ResultTaker {
  readonly #resolve: (result: Carried) => void;
  readonly #reject: (error: EtcdError) => void;
  readonly #wait: Abortable | undefined;

  constructor(
    resolve: (result: Carried) => void,
    reject: (error: EtcdError) => void,
    wait?: Abortable,
  ) {
    this.#resolve = resolve;
    this.#reject = reject;
    this.#wait = wait;
  }

  get isGone(): boolean {
    return this.#wait?.aborted === true;
  }

  answered(bytes: Uint8Array): void {
    const result = decodeKvResult(bytes.slice());
    if (result.type === "invalid") this.#reject(invalidError(result.message));
    else this.#resolve(result);
  }

  failed(error: EtcdError): void {
    this.#reject(error);
  }
}
