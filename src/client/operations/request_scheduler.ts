/**
 * The scheduler of a client's operations that have no outcome yet: it sends them where they can go,
 * lets them wait where they cannot, and ends them at their deadline.
 *
 * @module
 */
import { counted, isOrAre } from "../../base/counted.ts";
import { DeniedError, OverloadedError, saidOf } from "../../base/errors.ts";
import { CLIENT_REQUESTS_MAX, PROPOSALS_WAITING_BYTES_MAX } from "../../base/limits.ts";
import type { Clock, DialingRuntime } from "../../base/runtime/runtime.ts";
import { RequestIds } from "../../core/state_machine/exactly_once/command_id.ts";
import type { Address, ClusterId, LogTimeMs } from "../../base/types.ts";
import type { StatusAnswer } from "../../core/wire/messages/client_messages.ts";
import type { HelloReply } from "../../core/wire/messages/hello.ts";
import type { ClusterSeen } from "../connections/client_connection.ts";
import { ClusterChoice } from "../connections/cluster_choice.ts";
import { type Endpoint, type EndpointContext, EndpointDirectory } from "../connections/endpoint.ts";
import { LeaderFinder, type LeaderFinderOwner } from "../connections/leader_finder.ts";
import { checkNames, namesAmong } from "../connections/name_check.ts";
import { AbortWatch } from "../pending/abort_watch.ts";
import { ByteSlab } from "../pending/byte_slab.ts";
import { EarliestTimer } from "../pending/earliest_timer.ts";
import { ProcessHold } from "../pending/process_hold.ts";
import { formatSpan } from "../pending/request_report.ts";
import type { Operation, OperationHost } from "./operation.ts";
import { RequestQueue } from "./request_queue.ts";

/** What a scheduler is made of. */
export interface RequestSchedulerOptions {
  readonly endpoints: readonly Address[];
  readonly nearest: Address | null;
  readonly clusterId: ClusterId | "";
  readonly clusterName: string;
  readonly isNameRequired: boolean;
}

/** How far a client is with what it was asked, for who looks whether it waits. */
export interface RequestCounts {
  /** Requests without an outcome. */
  readonly open: number;
  /** Requests that had theirs, since the client was created. */
  readonly settled: number;
}

/** Carries operations to their outcome. */
export class RequestScheduler implements OperationHost, LeaderFinderOwner {
  /** What its endpoints share. */
  readonly context: EndpointContext;
  /** Time. */
  readonly clock: Clock;
  /** The search for the leader. */
  readonly finder: LeaderFinder;
  /** What is known of the cluster. */
  readonly directory: EndpointDirectory;
  /** Where copies for callers come from. */
  readonly slab = new ByteSlab();
  /** Who is ended by a signal. */
  readonly aborts = new AbortWatch();
  /** Who is waited for by the process. */
  readonly processHold: ProcessHold;
  readonly #choice: ClusterChoice;
  /** Endpoint names that may still lead to several clusters. */
  #uncheckedNames: readonly Address[];
  #isCheckingNames = false;
  /** Operations that are on no connection. */
  readonly #waiting = new Set<Operation>();
  readonly #timer: EarliestTimer;
  /** Operations that are not under way yet; null until one had to wait for its turn. */
  #queue: RequestQueue | null = null;
  #isAdmitting = false;
  /** How many operations are under way, and their bytes. */
  #count = 0;
  #bytes = 0;
  /** How many operations there were so far. */
  #startedCount = 0;
  /** Who waits for all that started before, and for how many yet. */
  #settling: { readonly before: number; left: number; readonly resolve: () => void } | null = null;
  #endNote = "";
  #logTimeMs: LogTimeMs = 0;
  /** When `#logTimeMs` was heard, in the clock's milliseconds. */
  #logTimeHeardMs = -Infinity;
  readonly #commandIds: RequestIds;

  /** Creates the scheduler; nothing is dialed before the first operation. */
  constructor(runtime: DialingRuntime, options: RequestSchedulerOptions) {
    this.#commandIds = new RequestIds(runtime.random);
    this.clock = runtime.clock;
    this.context = {
      runtime,
      clusterName: options.clusterName,
      isNameRequired: options.isNameRequired,
      clusterId: options.clusterId,
      opened: (endpoint, reply) => this.#onOpened(endpoint, reply),
      probed: (endpoint, status) => this.finder.learnStatus(endpoint, status),
      overdue: (endpoint, heardMs) => this.finder.doubt(endpoint, heardMs),
      closed: (endpoint, { cluster = null }) => {
        this.finder.dismiss(endpoint);
        this.#saw(endpoint, cluster);
      },
    };
    this.#choice = new ClusterChoice(runtime.clock, options.clusterId);
    this.#uncheckedNames = options.clusterId === "" ? namesAmong(runtime, options.endpoints) : [];
    this.directory = new EndpointDirectory(options, this.context);
    this.processHold = new ProcessHold(runtime.clock, this.directory);
    this.finder = new LeaderFinder(runtime, this);
    this.#timer = new EarliestTimer(runtime.clock, () => this.#onTimer());
  }

  /** The cluster, empty until a node said hello. */
  get clusterId(): ClusterId | "" {
    return this.context.clusterId;
  }

  /** Whether requests may go out; looks whether it is so by now. */
  get isClusterKnown(): boolean {
    if (this.#uncheckedNames.length > 0) {
      if (!this.#isCheckingNames) void this.#checkNames();
      return false;
    }
    if (this.#choice.isMade) return true;
    const endpoints = [...this.directory.values()];
    this.#choice.judge(endpoints);
    if (!this.#choice.isMade) this.#choice.look(endpoints);
    return this.#choice.isMade;
  }

  /** Whether an operation waits for the finder. */
  get isWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /** Whether `close` was called. */
  get isClosed(): boolean {
    return this.#endNote !== "";
  }

  /** That `close` was called, and why, for people; empty before. */
  get endNote(): string {
    return this.#endNote;
  }

  /** Takes an operation; it waits for its turn where many, or many bytes, are under way. */
  start(operation: Operation): void {
    if (this.isClosed) return operation.giveUp();
    const { signal } = operation;
    if (signal !== null) {
      if (signal.aborted) return operation.aborted(signal);
      this.aborts.add(signal, operation);
    }
    // It takes no turn from others, and nobody waits for its end.
    if (operation.isLasting) return operation.retry();
    operation.order = this.#startedCount++;
    if (this.#queuedCount === 0 && this.#hasRoomFor(operation)) {
      return this.#admit(operation, operation.startedMs);
    }
    this.#queue ??= new RequestQueue(this.clock, (late) => this.#expired(late));
    this.#queue.add(operation);
  }

  get #queuedCount(): number {
    return this.#queue?.size ?? 0;
  }

  #hasRoomFor({ bytes }: Operation): boolean {
    if (this.#count === 0) return true;
    return this.#count < CLIENT_REQUESTS_MAX && this.#bytes + bytes <= PROPOSALS_WAITING_BYTES_MAX;
  }

  #admit(operation: Operation, nowMs: number): void {
    this.#count++;
    this.#bytes += operation.bytes;
    operation.isUnderWay = true;
    if (operation.isAwaited) this.processHold.enter();
    operation.retry(nowMs);
  }

  /** Lets go what has room now. One that fails at once makes room for the next. */
  #admitQueued(queue: RequestQueue): void {
    if (this.#isAdmitting) return;
    this.#isAdmitting = true;
    const nowMs = this.clock.nowMs();
    for (;;) {
      const next = queue.first;
      if (next === null || !this.#hasRoomFor(next)) break;
      queue.remove(next);
      this.#admit(next, nowMs);
    }
    this.#isAdmitting = false;
  }

  /** The time of an operation ended in the queue. */
  #expired(operation: Operation): void {
    // Where nothing is answered, that is the reason.
    if (this.finder.leader?.isOpen !== true) return operation.giveUp();
    const span = formatSpan(this.clock.nowMs() - operation.startedMs);
    const message = `The request was not sent within ${span} because ` +
      `${counted(this.#count, "request")} of this client ${isOrAre(this.#count)} in progress: ` +
      "increase the timeout, or await responses before you send more";
    operation.fail(new OverloadedError(message, operation.causedBy()));
  }

  /** Called by an operation that cannot be sent now. */
  wait(operation: Operation): void {
    this.#waiting.add(operation);
    this.#timer.arm(operation.deadlineMs);
    this.finder.wake();
  }

  /** How many requests have no outcome yet, and how many had theirs. */
  get counts(): RequestCounts {
    const open = this.#count + this.#queuedCount;
    return { open, settled: this.#startedCount - open };
  }

  /** Resolves when everything that was asked so far has its outcome; for one who waits. */
  settled(): Promise<void> {
    const left = this.#count + this.#queuedCount;
    if (left === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#settling = { before: this.#startedCount, left, resolve };
    });
  }

  /** Called by an operation that has its outcome. */
  finished(operation: Operation): void {
    const settling = this.#settling;
    if (settling !== null && operation.order < settling.before) {
      settling.left -= 1;
      if (settling.left === 0) settling.resolve();
    }
    if (operation.signal !== null) this.aborts.remove(operation.signal, operation);
    if (this.#waiting.size > 0) this.#waiting.delete(operation);
    if (!operation.isUnderWay) return void this.#queue?.remove(operation);
    this.#count--;
    this.#bytes -= operation.bytes;
    if (this.#queue?.isEmpty === false) this.#admitQueued(this.#queue);
    if (operation.isAwaited) this.processHold.leave();
  }

  /** Called by the finder: tries to send what waits. */
  progressed(): void {
    const nowMs = this.clock.nowMs();
    for (const operation of this.#waiting) {
      if (operation.heldUntilRound > this.finder.round) continue;
      if (operation.place(nowMs)) this.#waiting.delete(operation);
    }
  }

  /** Called by the finder: waiting cannot help. */
  denied(reason: string): void {
    const message = `The cluster refuses this client: ${reason}`;
    for (const operation of [...this.#waiting]) {
      operation.fail(new DeniedError(message, operation.causedBy()));
    }
  }

  /** Called by the finder: a leader's log time is the cluster's. */
  learned(status: StatusAnswer): void {
    this.#choice.learned(status.members);
    if (status.role === "leader") this.setLogTime(status.logTimeMs);
  }

  /** A new id for a command. */
  newCommandId(nowMs: number): Uint8Array {
    return this.#commandIds.next(Math.floor(this.#logTimeNow(nowMs)));
  }

  /** What was heard last, and the time since: log time runs while there is a leader. */
  #logTimeNow(nowMs: number): LogTimeMs {
    const sinceMs = Math.max(0, nowMs - this.#logTimeHeardMs);
    return this.#logTimeMs + (sinceMs < Infinity ? sinceMs : 0);
  }

  /** The log time as a node says it. */
  setLogTime(logTimeMs: LogTimeMs): void {
    this.#logTimeMs = logTimeMs;
    this.#logTimeHeardMs = this.clock.nowMs();
  }

  /** Ends every operation and every connection. */
  close(reason: string): void {
    if (this.isClosed) return;
    this.#endNote = reason === "" ? "The client was closed" : `The client was closed: ${reason}`;
    this.finder.close();
    this.#timer.clear();
    for (const operation of [...this.#waiting]) operation.giveUp();
    // With each request that ends, one that was queued gets its turn, and ends as well.
    this.directory.close();
    this.processHold.close();
  }

  /** Somebody, or nobody, was reached at an endpoint: refuses what waits if clusters differ. */
  #saw(endpoint: Endpoint, cluster: ClusterSeen | null): void {
    const wasMade = this.#choice.isMade;
    this.#choice.saw(endpoint, cluster);
    const endpoints = [...this.directory.values()];
    const refusal = this.#choice.judge(endpoints);
    // Nobody was promised to the cluster that was met first, if it is gone before the choice.
    if (!this.#choice.isMade && !endpoints.some(({ isOpen }) => isOpen)) {
      this.context.clusterId = "";
    }
    if (refusal === null) {
      if (!wasMade && this.#waiting.size > 0) this.clock.defer(() => this.progressed());
      return;
    }
    this.#choice.reset();
    if (this.finder.leader !== null) this.finder.dismiss(this.finder.leader);
    this.#refuseWaiting(refusal);
  }

  async #checkNames(): Promise<void> {
    const { runtime, clusterName } = this.context;
    this.#isCheckingNames = true;
    const refusal = await checkNames(runtime, { names: this.#uncheckedNames, clusterName });
    this.#isCheckingNames = false;
    if (refusal !== null) return this.#refuseWaiting(refusal);
    this.#uncheckedNames = [];
    this.progressed();
  }

  #refuseWaiting(refusal: DeniedError): void {
    // Who asks a node for itself is told by each.
    for (const operation of [...this.#waiting]) {
      if (!operation.isForCluster) continue;
      const { message, fix } = saidOf(refusal);
      operation.fail(new DeniedError(message, { fix, ...operation.causedBy() }));
    }
  }

  #onOpened(endpoint: Endpoint, reply: HelloReply): void {
    if (this.context.clusterId === "") this.context.clusterId = reply.clusterId;
    this.#saw(endpoint, reply);
    // The log time of a follower is that of its last entry, however long ago that was.
    const isLeader = endpoint === this.finder.leader && endpoint.direct === null;
    if (isLeader || reply.logTimeMs > this.#logTimeNow(this.clock.nowMs())) {
      this.setLogTime(reply.logTimeMs);
    }
    // The hello is taken in before anything is sent on the new connection.
    if (this.#waiting.size > 0) this.clock.defer(() => this.progressed());
  }

  #onTimer(): void {
    const nowMs = this.clock.nowMs();
    let earliestMs = Infinity;
    for (const operation of [...this.#waiting]) {
      if (operation.deadlineMs <= nowMs) operation.giveUp();
      else earliestMs = Math.min(earliestMs, operation.deadlineMs);
    }
    if (earliestMs < Infinity) this.#timer.arm(earliestMs);
  }
}
