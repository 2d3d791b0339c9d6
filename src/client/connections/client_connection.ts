/**
 * One connection of a client to one node: dial, hello, then many requests in flight, paired with
 * their answers by number.
 *
 * Requests share socket writes: those that follow an arrival have one, the rest of the turn has one
 * more. All deadlines share one timer: it fires at the earliest, and the scan that follows finds
 * the next, which is cheaper than a queue while most requests are answered long before their
 * deadline. A connection that owes answers and is silent is asked for its status; if that stays
 * unanswered too, the connection is given up, so that requests to a node that hangs can go
 * elsewhere before their own deadline. Long before that it is _overdue_, if it owes the answer to a
 * command or a query: its owner looks whether another node leads by now, and then recalls those.
 *
 * Queries that may be blocking the node are an exception (wire/messages/query_notice.ts). They are
 * not recalled, and they wait here as long as the node's machine accepts TCP connections.
 *
 * Nobody knows how long the line is before the first answer. So a try to connect is not given up
 * for being slow: every {@linkcode CONNECT_TIMEOUT_MS} a further one begins beside it, as its
 * packets may be lost, and the first that is answered wins. Requests that another node may serve
 * wait no longer than that; those that want this node wait until their own deadline.
 *
 * A watch is a request with any number of answers, until it is taken back or refused. It takes no
 * request's place, and from its first answer on it is kept apart, where no scan meets it. What the
 * node says to all watches at once, how far they are, is kept once, until one of them looks.
 *
 * A node dismisses a client whose certificate has expired, by errors for request 0: see
 * node/clients/client_service_connection.ts. Answers that are under way still come here.
 *
 * @module
 */
import { hostOf } from "../../base/address.ts";
import { assert } from "../../base/assert.ts";
import { InvalidRequestError, ProtocolError } from "../../base/errors.ts";
import { CLIENT_REQUESTS_MAX, FRAME_BYTES_MAX } from "../../base/limits.ts";
import type { ReasonCode } from "../../base/reason_codes.ts";
import {
  type ByteStream,
  type Clock,
  type DialingRuntime,
  NetworkError,
} from "../../base/runtime/runtime.ts";
import { type AnsweredConnection, Dial, helloOfClient } from "../../core/transport/dial.ts";
import type { Address, ClusterId, NodeId } from "../../base/types.ts";
import { ByteBuilder } from "../../core/wire/format/byte_builder.ts";
import { ForeignBytesError, type FrameDecoder } from "../../core/wire/format/frame.ts";
import { decodeClientMessage, writeClientMessage } from "../../core/wire/messages/client_codec.ts";
import {
  type CancelWatchRequest,
  type ClientAnswer,
  type ClientMessage,
  type ClientRequest,
  type ErrorAnswer,
  EVERY_WATCH,
  type StatusAnswer,
  type WatchAnswer,
} from "../../core/wire/messages/client_messages.ts";
import {
  type Caller,
  type Forwarding,
  FORWARDING_PROTOCOL,
  type Hello,
  type HelloReply,
  PROTOCOL_VERSION_MAX,
  PROTOCOL_VERSION_MIN,
} from "../../core/wire/messages/hello.ts";
import { withoutUninitializedPrefix } from "../../core/wire/messages/legacy_text.ts";
import { isQueryNotice } from "../../core/wire/messages/query_notice.ts";
import { piecesOf } from "../pending/byte_slab.ts";
import { EarliestTimer } from "../pending/earliest_timer.ts";
import { RequestWindow } from "../../base/collections/request_window.ts";
import { HostCheck } from "./host_check.ts";

/**
 * How long dialing and the hello may take before a further try begins, and before requests go to
 * other nodes, in milliseconds.
 */
export const CONNECT_TIMEOUT_MS = 2_000;

/** How long dialing and the hello may take at all, in milliseconds. */
export const CONNECT_TIMEOUT_MS_MAX = 10_000;

/**
 * How long a connection that owes answers may be silent before it is asked, in milliseconds; on a
 * slow line as long as two round trips, if that is more.
 */
const SILENCE_MS = 1_000;

/**
 * How long it may be silent before it is overdue, in milliseconds, or two round trips again: so
 * much it costs to send a request to a dead leader just before the next one is elected.
 */
const OVERDUE_MS = 200;

/** How long a connection may be silent before the next request gets a new one, in milliseconds. */
const FORGOTTEN_MS = 4 * 60 * 1000;

/** Besides its requests a client has a few questions of its own, which the node does not count. */
export const CONNECTION_REQUESTS_MAX: number = CLIENT_REQUESTS_MAX + 64;

/** Requests whose answers are nothing to wait for when the connection is closed. */
const ENDLESS: ReadonlySet<string> = new Set<OutgoingRequest["type"]>([
  "status",
  "activity",
  "watch",
]);

/** Refusals that may pass by themselves. */
const PASSING_REFUSALS: ReadonlySet<string> = new Set(["notReady", "tooManyConnections"]);

/** Takes the number that pairs a request with its answer away from its owner. */
export type Unnumbered<Request> = Request extends unknown
  ? Omit<Request, "requestId"> & { requestId: number }
  : never;

/** What is sent: a request of the wire whose `requestId` the connection sets. */
export type OutgoingRequest = Unnumbered<Exclude<ClientRequest, CancelWatchRequest>>;

/** The cluster of whoever answers at an endpoint. */
export type ClusterSeen = Pick<HelloReply, "clusterId" | "clusterName" | "nodeId">;

/** Why a request has no answer from its connection. */
export interface SendFailure {
  /**
   * `unreachable`: no connection came about. `denied`: the other side refuses this client for good.
   * `lost`: an open connection ended. `deadline`: the time of the request ran out.
   */
  readonly kind: "unreachable" | "denied" | "lost" | "deadline";
  /** Whether the other side may have received the request. */
  readonly sent: boolean;
  /** What happened, such as `connection refused`. */
  readonly reason: string;
  /** The reason for programs; absent if no code describes it. */
  readonly reasonCode?: ReasonCode | undefined;
  /** With `uninitialized`: what the node waits for. */
  readonly waitsFor?: string;
  /** The connection was ended on purpose, so a new connection can be tried at once. */
  readonly isDismissed?: boolean;
  /** With `deadline`: the request is a query that may still be blocking the node. */
  readonly isRunning?: boolean;
  /** Of one that denies: the cluster that it belongs to. */
  readonly cluster?: ClusterSeen;
}

/** The part of a failure that states its reason. */
type Reason = Pick<SendFailure, "reason" | "reasonCode" | "waitsFor">;

/**
 * A request and its receiver in one object, so that a connection allocates nothing for it. Exactly
 * one of `answered` and `failed` is called, later than the `send` that took the request, and once;
 * that of a watch is called for each of its answers, and goes on until one of them is an error.
 */
export interface ConnectionRequest {
  /** What is sent; encoded when it is, so it must not change before `answered` or `failed`. */
  readonly message: OutgoingRequest;
  /** When to give up, in the clock's milliseconds. */
  readonly deadlineMs: number;
  /**
   * Until when it waits for a connection to this node, in the clock's milliseconds. Without it, and
   * where other nodes could serve it, it fails as soon as that takes long.
   */
  readonly connectByMs?: number;
  /**
   * The answer, whatever it says.
   *
   * @param atMs When it arrived, in the clock's milliseconds.
   */
  answered(answer: ClientAnswer, atMs: number): void;
  /** The node has accepted the connection, and the request is sent next: `message` may change. */
  greeted?(): void;
  /** Of a watch, before its first answer: where what is said to all of them is kept. */
  served?(common: CommonNews): void;
  /** No answer will come. */
  failed(failure: SendFailure): void;
}

/** What a node said last to all watches of a connection; it says only how far they are. */
export interface CommonNews {
  readonly result: Uint8Array | null;
}

/** Hears of the events in the life of a connection. */
export interface ConnectionOwner {
  /** The other side accepted the hello. */
  connectionOpened(reply: HelloReply): void;
  /** Nobody has answered for {@linkcode CONNECT_TIMEOUT_MS}; somebody still may. */
  connectionDelayed(failure: SendFailure): void;
  /** The node was silent, was asked how it is, and said so. */
  connectionProbed?(status: StatusAnswer): void;
  /** It is overdue, and was last heard then; may be said again while that lasts. */
  connectionOverdue?(heardMs: number): void;
  /** The connection takes no further request, but still waits for responses. It closes later. */
  connectionDismissed?(failure: SendFailure): void;
  /** The connection is over, or never came about; requests in flight fail after this call. */
  connectionClosed(failure: SendFailure): void;
}

/** Where to connect and as whom. */
export interface ClientConnectionOptions {
  readonly address: Address;
  /** The cluster that is wanted; empty for any. It may become known while this one dials. */
  readonly clusterId: ClusterId | "";
  /** Its name, which chooses where several share a port; may be empty. */
  readonly clusterName: string;
  /** Whether whoever answers for a cluster with another name is refused; taken unless given. */
  readonly isNameRequired?: boolean;
  /** The node that is wanted there; any unless given. */
  readonly targetNodeId?: NodeId;
  /** What becomes of requests for the leader where it is another node; refused unless given. */
  readonly forwarding?: Forwarding;
  /** With `done`: whose requests they are. */
  readonly caller?: Caller;
  readonly owner: ConnectionOwner;
}

/** A try to connect. */
interface Try {
  readonly dial: Dial;
  /** Requests below this number went out behind the hello. */
  firstUnsentId: number;
}

/** A connection; it dials as soon as it is created, and is never used again once it closed. */
export class ClientConnection {
  readonly #runtime: DialingRuntime;
  readonly #clock: Clock;
  readonly #options: ClientConnectionOptions;
  readonly #timer: EarliestTimer;
  readonly #builder = new ByteBuilder();
  /** Those that are under way; none once the connection is open, or over. */
  readonly #tries = new Set<Try>();
  /** When to give the connection up where none was answered. */
  readonly #connectDeadlineMs: number;
  /** When to begin a further one. */
  #nextTryMs: number;
  #silenceMs = SILENCE_MS;
  #overdueMs = OVERDUE_MS;
  /** When the first command or query was sent since bytes last arrived; null where none was. */
  #askedMs: number | null = null;
  /**
   * A request has ended without an answer, and nothing was heard since. Where each is given up
   * sooner than silence is noticed, that goes on to count from the first.
   */
  #isOwed = false;
  readonly #pending = new RequestWindow<ConnectionRequest>();
  /** How many of those are watches. */
  #beginningCount = 0;
  /** The watches that the node has answered, by number. */
  readonly #served = new Map<number, ConnectionRequest>();
  readonly #common: { result: Uint8Array | null } = { result: null };
  /** Watches that nobody wants any more, and of which the node has not been told so. */
  readonly #cancelled: number[] = [];
  #state: "connecting" | "open" | "closed" = "connecting";
  #stream: ByteStream | null = null;
  /** Requests from this id on have not been given to the stream. */
  #firstUnsentId = 1;
  #flushScheduled = false;
  /** Bytes arrived since the last early write: whoever was answered may ask again at once. */
  #mayHurry = true;
  /** When bytes last arrived, or when the first of the unanswered requests was sent. */
  #heardMs = 0;
  /** When bytes last arrived, whatever was sent since. */
  #arrivedMs = -Infinity;
  /** When the status was asked for because of silence; null while there is no such question. */
  #probedMs: number | null = null;
  /** The time of day less the clock's when the connection opened: the sleep of a machine adds. */
  #sleepFreeMs = 0;
  /** How requests fail that the node does not take any more; null while it takes all. */
  #dismissal: SendFailure | null = null;
  /** Queries below this id may be blocking the node. 0 unless the last message is a query notice. */
  #runningBelowId = 0;
  /** Accompanies the status probe while queries may be blocking the node. */
  #hostCheck: HostCheck | null = null;
  /** True if the owner has given the connection up, and it stays open only for running queries. */
  #isDetached = false;

  /** Starts to dial. */
  constructor(runtime: DialingRuntime, options: ClientConnectionOptions) {
    this.#runtime = runtime;
    this.#clock = runtime.clock;
    this.#options = options;
    this.#timer = new EarliestTimer(runtime.clock, () => this.#onTimer());
    const nowMs = this.#clock.nowMs();
    this.#connectDeadlineMs = nowMs + CONNECT_TIMEOUT_MS_MAX;
    this.#nextTryMs = nowMs + CONNECT_TIMEOUT_MS;
    this.#timer.arm(this.#nextTryMs);
    this.#dial();
  }

  /** Whether the other side accepted the hello and the connection lives. */
  get isOpen(): boolean {
    return this.#state === "open";
  }

  /** Whether the connection is over. */
  get isClosed(): boolean {
    return this.#state === "closed";
  }

  /**
   * Whether nothing was heard for so long that something on the way may have forgotten the
   * connection: what is sent on it may be lost, and its outcome unknown. A new one would tell.
   */
  get isForgotten(): boolean {
    if (this.#state !== "open" || this.pendingCount > 0) return false;
    const nowMs = this.#clock.nowMs();
    const sleptMs = Math.max(0, this.#clock.wallMs() - nowMs - this.#sleepFreeMs);
    return nowMs - this.#heardMs + sleptMs > FORGOTTEN_MS;
  }

  /** Whether a command or a query waits here, and the node has been silent for long. */
  get isOverdue(): boolean {
    if (this.#clock.nowMs() < this.#overdueAtMs) return false;
    return this.#pending.requestIds().some((id) => isMovable(this.#pending.get(id)));
  }

  get #overdueAtMs(): number {
    return Math.max(this.#heardMs, this.#askedMs ?? 0) + this.#overdueMs;
  }

  /**
   * Another node leads: if this one is overdue, its commands and queries fail, to be sent there.
   * What cannot be repeated goes on to wait, as the node may only be slow.
   */
  recall(): void {
    if (!this.isOverdue) return;
    const reason = "no response, and another node is now the leader";
    for (const requestId of this.#pending.requestIds()) {
      if (!isMovable(this.#pending.get(requestId)) || this.#isRunning(requestId)) continue;
      const sent = requestId < this.#firstUnsentId;
      this.#isOwed ||= sent;
      this.#take(requestId)?.failed({ kind: "lost", sent, ...noResponse(reason) });
    }
    if (!this.isOpen || this.pendingCount > 0) return;
    // Nothing is left whose silence would end it, and the next read would go there.
    this.#probedMs = this.#clock.nowMs();
    this.#probe();
  }

  /** Lets a connection go on which nobody waits for anything, without a word to its owner. */
  retire(): void {
    assert(this.pendingCount === 0, () => `${this.pendingCount} requests are unanswered`);
    this.#state = "closed";
    this.#timer.clear();
    this.#abandonTries();
    this.#stream?.destroy();
  }

  /** Requests without an answer, watches and this side's own questions included. */
  get pendingCount(): number {
    return this.#pending.size + this.#served.size;
  }

  /**
   * Sends a request, once the connection is open.
   *
   * @returns False, and nothing happens, if the connection is closed or too many requests wait.
   */
  send(request: ConnectionRequest): boolean {
    if (this.#state === "closed") return false;
    if (request.message.type === "watch") this.#beginningCount += 1;
    else if (this.#pending.size - this.#beginningCount >= CONNECTION_REQUESTS_MAX) return false;
    const wasIdle = this.pendingCount === 0 && !this.#isOwed;
    if (wasIdle) this.#heardMs = this.#clock.nowMs();
    // Else the timer is set: to set it for a time that is past would have it fire at each request.
    if ((this.#askedMs === null || this.pendingCount === 0) && isMovable(request)) {
      this.#askedMs ??= wasIdle ? this.#heardMs : this.#clock.nowMs();
      this.#timer.arm(this.#overdueAtMs);
    }
    this.#enqueue(request);
    return true;
  }

  /** Has the process end without waiting for an open connection. */
  unref(): void {
    this.#stream?.unref?.();
  }

  /**
   * Takes a request back, which hears nothing any more.
   *
   * @returns Whether the other side may have received it; false also where it is not here.
   */
  withdraw(request: ConnectionRequest): boolean {
    const { requestId } = request.message;
    if (this.#get(requestId) !== request) return false;
    this.#take(requestId);
    const isSent = requestId < this.#firstUnsentId;
    if (isSent && request.message.type === "watch" && this.#state === "open") {
      this.#cancelled.push(requestId);
      this.#scheduleFlush();
    }
    return isSent;
  }

  /** Gives up a dial that nobody waits for. */
  abandonDial(): void {
    if (this.#state !== "connecting") return;
    this.#end({ kind: "lost", sent: false, ...noResponse("no response yet") });
  }

  /**
   * Closes the connection if it leads to none of `hosts`, the current addresses of its name. It
   * stays open while it has a request that cannot be sent again.
   */
  closeIfStale(hosts: readonly string[]): void {
    if (!this.isOpen || hosts.includes(hostOf(this.#stream!.remoteAddress))) return;
    const requests = this.#pending.requestIds().flatMap((id) => this.#pending.get(id) ?? []);
    if (!requests.every(isRepeatable)) return;
    const reason = "its host name now resolves to another address";
    this.#end({ kind: "lost", sent: true, reason, isDismissed: true });
  }

  /** Sends what was written, closes, and fails what is unanswered. */
  close(): void {
    if (this.#state === "closed") return;
    // Where nobody waits for more than news, nothing is left to deliver. Closing in good order
    // waits for the other side, and would keep this process from ending while that side is paused.
    const isInUse = this.#state === "open" &&
      this.#pending.requestIds().some((requestId) =>
        !ENDLESS.has(this.#pending.get(requestId)?.message.type ?? "status")
      );
    if (isInUse) this.#flush();
    const how = isInUse ? "close" : "destroy";
    this.#end({ kind: "lost", sent: true, reason: "closed by this client" }, how);
  }

  /** Whether the request is a query that may be blocking the node. */
  #isRunning(requestId: number): boolean {
    return requestId < this.#runningBelowId &&
      this.#pending.get(requestId)?.message.type === "query";
  }

  get #hasRunningQuery(): boolean {
    return this.#runningBelowId > 0 && this.#pending.requestIds().some((id) => this.#isRunning(id));
  }

  #get(requestId: number): ConnectionRequest | null {
    return this.#served.get(requestId) ?? this.#pending.get(requestId);
  }

  #take(requestId: number): ConnectionRequest | null {
    const request = this.#pending.take(requestId);
    if (request !== null) {
      if (this.#beginningCount > 0 && request.message.type === "watch") this.#beginningCount -= 1;
      return request;
    }
    const watch = this.#served.get(requestId) ?? null;
    this.#served.delete(requestId);
    return watch;
  }

  /** The numbers of all that is here; requests first, so that they are sent elsewhere first. */
  #requestIds(): number[] {
    return [...this.#pending.requestIds(), ...this.#served.keys()];
  }

  #enqueue(request: ConnectionRequest): void {
    request.message.requestId = this.#pending.next;
    this.#pending.add(request);
    this.#timer.arm(Math.min(request.deadlineMs, this.#heardMs + this.#silenceMs));
    if (this.#state === "open") this.#scheduleFlush();
  }

  #dial(): void {
    const { address } = this.#options;
    const attempt: Try = {
      dial: new Dial(this.#runtime, {
        address,
        timeoutMs: Math.max(1, this.#connectDeadlineMs - this.#clock.nowMs()),
        greeting: () => {
          // The hello goes ahead of the requests that may already wait.
          const builder = new ByteBuilder();
          writeClientMessage(builder, { type: "hello", hello: this.#hello });
          attempt.firstUnsentId = this.#writeQuestions(builder);
          return builder.take();
        },
      }),
      firstUnsentId: 1,
    };
    this.#tries.add(attempt);
    const { answered } = attempt.dial;
    answered.then((connection) => this.#onReply(attempt, connection), (error) => {
      if (error instanceof ProtocolError) this.#giveUp(foreignAnswer(error));
      else this.#onLost(error);
    });
  }

  get #hello(): Hello {
    const { forwarding = "none", targetNodeId = 0, caller } = this.#options;
    const hello = helloOfClient(this.#options, targetNodeId);
    // Who does not know what forwarding is refuses the connection.
    return forwarding === "none"
      ? hello
      : { ...hello, forwarding, ...(caller && { caller }), protocolMin: FORWARDING_PROTOCOL };
  }

  /**
   * Questions for the status change nothing, so those that come first go out behind the hello, for
   * one round trip less. Returns the number of the first request that has to wait.
   */
  #writeQuestions(builder: ByteBuilder): number {
    let requestId = this.#firstUnsentId;
    for (; requestId < this.#pending.next; requestId += 1) {
      const request = this.#pending.get(requestId);
      if (request === null) continue;
      if (request.message.type !== "status") break;
      writeClientMessage(builder, request.message);
    }
    return requestId;
  }

  #onData(decoder: FrameDecoder, chunk: Uint8Array): void {
    if (this.isClosed) return;
    this.#arrivedMs = this.#heardMs = this.#clock.nowMs();
    this.#probedMs = null;
    this.#askedMs = null;
    this.#isOwed = false;
    this.#mayHurry = true;
    for (const piece of piecesOf(chunk, this.#pending.size)) decoder.push(piece);
    this.#readAnswers(decoder);
  }

  #readAnswers(decoder: FrameDecoder): void {
    try {
      for (let frame = decoder.next(); frame !== null; frame = decoder.next()) {
        this.#onMessage(decodeClientMessage(frame));
        if (this.isClosed) return;
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#giveUp(foreignAnswer(error));
    }
  }

  #onMessage(message: ClientMessage): void {
    this.#runningBelowId = isQueryNotice(message) ? this.#firstUnsentId : 0;
    switch (message.type) {
      case "proposeAnswer":
      case "queryAnswer":
      case "statusAnswer":
      case "eventsAnswer":
      case "membershipAnswer":
      case "transferAnswer":
      case "snapshotAnswer":
      case "snapshotOpened":
      case "snapshotData":
      case "recordingOpened":
      case "entriesData":
      case "blackBoxData":
      case "retireAnswer":
      case "errorAnswer":
        this.#onAnswer(message);
        return;
      case "watchAnswer":
        this.#onWatchAnswer(message);
        return;
      default:
        throw new ProtocolError(
          `Unexpected message "${message.type}" from a node: expected a response`,
        );
    }
  }

  #onAnswer(answer: ClientAnswer): void {
    if (answer.requestId >= this.#firstUnsentId) {
      throw new ProtocolError(
        `Received a response to request ${answer.requestId}, which was not sent`,
      );
    }
    if (answer.requestId === 0 && answer.type === "errorAnswer") return this.#onDismissed(answer);
    // There is none where its deadline passed: nobody waits for the answer.
    const request = this.#take(answer.requestId);
    if (this.#dismissal !== null && isNotTaken(answer)) request?.failed(this.#dismissal);
    else request?.answered(answer, this.#heardMs);
  }

  #onDismissed({ applied, message: reason }: ErrorAnswer): void {
    const failure: SendFailure = { kind: "lost", sent: false, reason, isDismissed: true };
    if (applied === "no") return this.#end(failure);
    this.#dismissal = failure;
    this.#options.owner.connectionDismissed?.(failure);
    // What waits for something to happen hears of nothing here any more.
    for (const requestId of this.#requestIds()) {
      const type = this.#get(requestId)?.message.type;
      if (type === "watch" || type === "events") this.#take(requestId)?.failed(failure);
    }
  }

  /** Watches that nobody wants any more may still be told something. */
  #onWatchAnswer(answer: WatchAnswer): void {
    if (answer.requestId === EVERY_WATCH) {
      this.#common.result = new Uint8Array(answer.result);
      // One of them hears it now, for what a client does from time to time while it watches.
      return this.#served.values().next().value?.answered(answer, this.#heardMs);
    }
    this.#tell(answer.requestId, answer);
    for (const requestId of answer.others) this.#tell(requestId, answer);
  }

  #tell(requestId: number, answer: WatchAnswer): void {
    const served = this.#served.get(requestId);
    if (served !== undefined) return served.answered(answer, this.#heardMs);
    const request = this.#pending.get(requestId);
    if (requestId >= this.#firstUnsentId || (request && request.message.type !== "watch")) {
      throw new ProtocolError(
        `Received a watch event for request ${requestId}, which is not a watch`,
      );
    }
    if (request === null) return;
    this.#take(requestId);
    this.#served.set(requestId, request);
    request.served?.(this.#common);
    request.answered(answer, this.#heardMs);
  }

  /** The first try that was answered is the connection, unless the answer is a refusal. */
  #onReply(attempt: Try, connection: AnsweredConnection): void {
    if (this.#state !== "connecting") return;
    const { reply } = connection;
    const { refusal, reason, reasonCode, protocol } = reply;
    const objection = this.#objectionTo(reply);
    if (PASSING_REFUSALS.has(refusal)) {
      this.#unreachable(notReady(reply));
    } else if (refusal !== "none") {
      this.#end({ kind: "denied", sent: false, reason, reasonCode, cluster: reply });
    } else if (objection !== null) {
      this.#end({
        kind: "denied",
        sent: false,
        reason: objection,
        reasonCode: "wrong_cluster",
        cluster: reply,
      });
    } else if (protocol < PROTOCOL_VERSION_MIN || protocol > PROTOCOL_VERSION_MAX) {
      const range = `${PROTOCOL_VERSION_MIN} to ${PROTOCOL_VERSION_MAX}`;
      const error = new ProtocolError(
        `Unsupported protocol version ${protocol}: expected ${range}`,
      );
      this.#giveUp(foreignAnswer(error));
    } else this.#open(attempt, connection);
  }

  /** Why a node that takes this client is not one of the cluster that is wanted; null if it is. */
  #objectionTo(reply: HelloReply): string | null {
    const { clusterId, clusterName, isNameRequired = false } = this.#options;
    const own = `the node belongs to cluster "${reply.clusterName}"`;
    if (isNameRequired && reply.clusterName !== clusterName) return `${own}, not "${clusterName}"`;
    // It was asked before another node said which cluster this is.
    const isOther = clusterId !== "" && reply.clusterId !== clusterId;
    return isOther ? `${own} (${reply.clusterId})` : null;
  }

  #open(attempt: Try, { stream, reply, decoder, handOver }: AnsweredConnection): void {
    this.#tries.delete(attempt);
    this.#abandonTries();
    this.#state = "open";
    this.#stream = stream;
    this.#firstUnsentId = attempt.firstUnsentId;
    this.#heardMs = this.#clock.nowMs();
    this.#sleepFreeMs = this.#clock.wallMs() - this.#heardMs;
    const wayMs = this.#heardMs - (attempt.dial.reachedAtMs ?? this.#heardMs);
    this.#silenceMs = Math.max(SILENCE_MS, 2 * wayMs);
    this.#overdueMs = Math.max(OVERDUE_MS, 2 * wayMs);
    decoder.frameBytesMax = FRAME_BYTES_MAX;
    handOver({
      data: (chunk) => this.#onData(decoder, chunk),
      closed: (error) => this.#onLost(error),
    });
    this.#options.owner.connectionOpened(reply);
    for (const id of this.#pending.requestIds()) this.#pending.get(id)?.greeted?.();
    if (this.#pending.size > 0) this.#scheduleFlush();
    this.#readAnswers(decoder);
  }

  #abandonTries(): void {
    for (const { dial } of this.#tries) dial.abandon();
    this.#tries.clear();
  }

  /**
   * Requests that follow answers leave with the code that runs now, so that the node works on them
   * while other connections are read. What comes later in the turn shares one more write.
   */
  #scheduleFlush(): void {
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    const flush = () => {
      this.#flushScheduled = false;
      if (this.#state === "open") this.#flush();
    };
    if (this.#mayHurry) Promise.resolve().then(flush);
    else this.#clock.defer(flush);
    this.#mayHurry = false;
  }

  #flush(): void {
    assert(this.#stream !== null, "an open connection has a stream");
    if (this.#cancelled.length > 0) {
      for (const requestId of this.#cancelled.splice(0)) {
        writeClientMessage(this.#builder, { type: "cancelWatch", requestId });
      }
    }
    // Encoded only now: a request that has failed meanwhile was reported as never sent.
    const nextId = this.#pending.next;
    for (let requestId = this.#firstUnsentId; requestId < nextId; requestId += 1) {
      const request = this.#pending.get(requestId);
      if (request !== null) writeClientMessage(this.#builder, request.message);
    }
    this.#firstUnsentId = nextId;
    if (this.#builder.length > 0) this.#builder.sendTo(this.#stream);
  }

  #onTimer(): void {
    const nowMs = this.#clock.nowMs();
    let earliestMs = Infinity;
    let hasMovable = false;
    for (const requestId of this.#pending.requestIds()) {
      const request = this.#pending.get(requestId);
      if (request === null) continue;
      if (request.deadlineMs > nowMs) {
        hasMovable ||= isMovable(request);
        earliestMs = Math.min(earliestMs, request.deadlineMs);
        continue;
      }
      const isRunning = this.#isRunning(requestId);
      this.#take(requestId);
      const sent = requestId < this.#firstUnsentId;
      this.#isOwed ||= sent && this.#state === "open";
      const failure: SendFailure = { kind: "deadline", sent, ...noResponse("request timed out") };
      request.failed(isRunning ? { ...failure, isRunning } : failure);
      if (this.isClosed) return;
    }
    if (this.#state === "connecting") {
      if (nowMs >= this.#nextTryMs) this.#delayed(nowMs);
      earliestMs = Math.min(earliestMs, this.#nextTryMs);
    } else if (this.pendingCount > 0) {
      earliestMs = Math.min(earliestMs, this.#checkSilence(nowMs));
    } else if (this.#isDetached) this.close();
    if (this.isClosed) return;
    if (hasMovable) {
      // An answer to another request may end the silence, and a new one begin.
      const isOverdue = nowMs >= this.#overdueAtMs;
      earliestMs = Math.min(earliestMs, isOverdue ? nowMs + this.#overdueMs : this.#overdueAtMs);
      if (isOverdue) this.#options.owner.connectionOverdue?.(this.#arrivedMs);
    }
    if (earliestMs < Infinity && !this.isClosed) this.#timer.arm(earliestMs);
  }

  /** Nobody has answered yet: sends elsewhere what may go there, and begins a further try. */
  #delayed(nowMs: number): void {
    const isDialed = [...this.#tries].some(({ dial }) => dial.reachedAtMs !== null);
    const reason = noResponse(isDialed ? "handshake timed out" : "connection timed out");
    const failure: SendFailure = { kind: "unreachable", sent: false, ...reason };
    this.#options.owner.connectionDelayed(failure);
    for (const requestId of this.#pending.requestIds()) {
      const waitsUntilMs = this.#pending.get(requestId)?.connectByMs ?? 0;
      if (waitsUntilMs <= nowMs) this.#take(requestId)?.failed(failure);
    }
    if (this.isClosed) return;
    const isOver = nowMs >= this.#connectDeadlineMs;
    if (isOver || this.#pending.size === 0) return this.#unreachable(reason);
    this.#nextTryMs = Math.min(nowMs + CONNECT_TIMEOUT_MS, this.#connectDeadlineMs);
    this.#dial();
  }

  /** Asks a silent node, or gives it up; returns when to look again. */
  #checkSilence(nowMs: number): number {
    const quietMs = nowMs - Math.max(this.#heardMs, this.#probedMs ?? 0);
    if (quietMs < this.#silenceMs) return nowMs + this.#silenceMs - quietMs;
    // After a pause of this process itself, answers wait unread: one more round tells.
    const selfPaused = quietMs > 2 * this.#silenceMs;
    if (this.#probedMs !== null && !selfPaused) {
      const reason = noResponse(`unresponsive for ${Math.round(nowMs - this.#heardMs)} ms`);
      if (!this.#hasRunningQuery || this.#hostCheck?.isReachable !== true) {
        this.#giveUp(reason);
        return Infinity;
      }
      this.#detach({ kind: "lost", sent: true, ...reason });
      if (this.isClosed) return Infinity;
    }
    if (this.#hasRunningQuery) this.#checkHost();
    const firstProbe = this.#probedMs === null;
    this.#probedMs = nowMs;
    if (firstProbe) this.#probe();
    return nowMs + this.#silenceMs;
  }

  #checkHost(): void {
    this.#hostCheck?.cancel();
    const { address } = this.#options;
    this.#hostCheck = new HostCheck(this.#runtime, { address, timeoutMs: this.#silenceMs });
  }

  /** Gives up a blocked node for all requests except the queries that may be blocking it. */
  #detach(failure: SendFailure): void {
    if (this.#isDetached) return;
    this.#isDetached = true;
    this.#options.owner.connectionDismissed?.(failure);
    for (const requestId of this.#requestIds()) {
      if (this.#isRunning(requestId)) continue;
      this.#take(requestId)?.failed({ ...failure, sent: requestId < this.#firstUnsentId });
    }
  }

  /** Asks for the status; any bytes that come back end the silence. */
  #probe(): void {
    this.#enqueue({
      message: { type: "status", requestId: 0 },
      deadlineMs: Infinity,
      answered: (answer) => {
        if (answer.type === "statusAnswer") this.#options.owner.connectionProbed?.(answer);
      },
      failed: () => {},
    });
  }

  #onLost(error: Error | null): void {
    const reason = error === null
      ? { reason: "connection closed by the other side" }
      : describeNetworkError(error);
    if (this.#state === "open") this.#end({ kind: "lost", sent: true, ...reason });
    else if (isIdentityRefused(error)) this.#end({ kind: "denied", sent: false, ...reason });
    else this.#unreachable(reason);
  }

  /** Ends a connection that cannot be trusted to answer. */
  #giveUp(reason: Reason): void {
    if (this.#state === "connecting") return this.#unreachable(reason);
    this.#end({ kind: "lost", sent: true, ...reason });
  }

  #unreachable(reason: Reason): void {
    this.#end({ kind: "unreachable", sent: false, ...reason });
  }

  /** Reports the end once: to the owner, then to every unanswered request. */
  #end(failure: SendFailure, how: "close" | "destroy" = "destroy"): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#timer.clear();
    this.#hostCheck?.cancel();
    this.#stream?.[how]();
    this.#abandonTries();
    this.#options.owner.connectionClosed(failure);
    for (const requestId of this.#requestIds()) {
      const sent = failure.sent && requestId < this.#firstUnsentId;
      this.#take(requestId)?.failed({ ...failure, sent });
    }
  }
}

/** Whether a request is answered soon, and may be sent to another node once more. */
function isMovable(request: ConnectionRequest | null): boolean {
  const type = request?.message.type;
  return type === "propose" || (type === "query" && !request?.connectByMs);
}

function isRepeatable(request: ConnectionRequest): boolean {
  const { type } = request.message;
  return isMovable(request) || ENDLESS.has(type) || type === "events";
}

function isNotTaken(answer: ClientAnswer): boolean {
  return answer.type === "errorAnswer" && answer.code === "shutdown" && answer.applied === "no";
}

function noResponse(reason: string): Reason {
  return { reason, reasonCode: "no_response" };
}

/** The reason of a temporary refusal. */
function notReady({ reason: sent, reasonCode }: HelloReply): Reason {
  const reason = `not ready: ${sent}`;
  if (reasonCode === "uninitialized") {
    return { reason, reasonCode, waitsFor: withoutUninitializedPrefix(sent) };
  }
  return { reason, reasonCode: reasonCode === "cluster_not_on_port" ? reasonCode : "not_ready" };
}

function foreignAnswer(error: ProtocolError): Reason {
  const fault = error instanceof ForeignBytesError ? error.fault : error.message;
  return {
    reason: `the response is not in the Raft protocol: ${fault}`,
    reasonCode: "wrong_protocol",
  };
}

/** The words for the codes that dialing meets most. */
const REASONS: ReadonlyMap<string, string> = new Map([
  ["EACCES", "permission denied"],
  ["EAI_AGAIN", "host name lookup failed"],
  ["ECONNREFUSED", "connection refused"],
  ["ECONNRESET", "connection reset"],
  ["EHOSTUNREACH", "host unreachable"],
  ["ENETUNREACH", "network unreachable"],
  ["ENOTFOUND", "host name not found"],
  ["EPIPE", "connection closed by the other side"],
  ["ETIMEDOUT", "connection timed out"],
]);

/** The reason codes for the error codes of the system. */
const REASON_CODES: ReadonlyMap<string, ReasonCode> = new Map([
  ["EAI_AGAIN", "name_not_resolved"],
  ["ECONNREFUSED", "connection_refused"],
  ["ENOTFOUND", "name_not_resolved"],
  ["ETIMEDOUT", "no_response"],
]);

/** What a failed call of the network means, in few words. */
function describeNetworkError(error: unknown): Reason {
  if (!(error instanceof NetworkError)) {
    return { reason: error instanceof Error ? error.message : String(error) };
  }
  return {
    reason: REASONS.get(error.code) ?? error.message,
    reasonCode: error.reasonCode ?? REASON_CODES.get(error.code),
  };
}

/** Whether an error says that the other side's proof of identity, or ours, was not accepted. */
function isIdentityRefused(error: unknown): boolean {
  // The files of this side cannot be used: waiting for a node mends nothing.
  if (error instanceof InvalidRequestError) return true;
  if (!(error instanceof NetworkError)) return false;
  return /CERT|TLS|SSL|SIGNATURE|ISSUER|EPROTO/.test(error.code);
}
