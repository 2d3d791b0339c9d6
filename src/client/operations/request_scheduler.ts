/**
 * Schedules the pending operations of a client. The scheduler limits the number of operations in
 * flight, parks operations until a suitable node is available, and fails them at their deadline.
 *
 * @module
 */
import { ArrayQueue } from "../../base/collections/array_queue.ts";
import { counted, isOrAre } from "../../base/text/counted.ts";
import {
  DeniedError,
  errorText,
  OverloadedError,
  type RaftError,
  ShutdownError,
} from "../../base/errors.ts";
import { CLIENT_REQUESTS_MAX, PROPOSALS_WAITING_BYTES_MAX } from "../../base/limits.ts";
import type { Clock, DialingRuntime } from "../../base/runtime/runtime.ts";
import { RequestIds } from "../../wire/messages/command_id.ts";
import type { Address, ClusterId, LogTimeMs } from "../../base/types.ts";
import type { StatusResponse } from "../../wire/messages/client_messages.ts";
import type { HelloReply } from "../../wire/messages/hello.ts";
import type { NodeIdentity } from "../connections/client_connection.ts";
import { ClusterChoice } from "../connections/cluster_choice.ts";
import { type Endpoint, type EndpointContext, EndpointDirectory } from "../connections/endpoint.ts";
import { LeaderFinder, type LeaderFinderOwner } from "../connections/leader_finder.ts";
import { checkHostNames, hostNamesAmong } from "../connections/name_check.ts";
import {
  type ClusterIdentity,
  findRestoredCluster,
  type ProbedNode,
} from "../connections/restored_cluster.ts";
import { AbortWatch } from "../pending/abort_watch.ts";
import { ByteSlab } from "../pending/byte_slab.ts";
import { EarliestTimer } from "../pending/earliest_timer.ts";
import { ProcessHold } from "../pending/process_hold.ts";
import { formatElapsed } from "../pending/request_report.ts";
import type { Operation, OperationHost } from "./operation.ts";
import { OverloadPacer } from "./overload_pacer.ts";
import { RequestQueue } from "./request_queue.ts";

/**
 * A direct read starts only within this share of the in-flight limits. It may start an operation
 * and wait for it, so direct reads must never fill the limits.
 */
const DIRECT_READS_SHARE = 0.5;

export interface RequestSchedulerOptions {
  readonly endpoints: readonly Address[];
  readonly nearest: Address | null;
  readonly clusterId: ClusterId | "";
  readonly clusterName: string;
  readonly isNameRequired: boolean;
  readonly isAdministrative: boolean;
  /** If set, the scheduler closes after a restore has replaced its cluster, and calls this. */
  readonly onRestored?: ((node: ProbedNode) => void) | undefined;
  /** A node of the cluster, if the client has already reached one. */
  readonly ownNode?: ProbedNode;
}

/** Request counters from which the CLI detects that it is waiting for the cluster. */
export interface RequestCounts {
  readonly open: number;
  /** The number of requests that have succeeded or failed. */
  readonly settled: number;
}

export class RequestScheduler implements OperationHost, LeaderFinderOwner {
  readonly context: EndpointContext;
  readonly clock: Clock;
  readonly leaderFinder: LeaderFinder;
  readonly directory: EndpointDirectory;
  readonly slab = new ByteSlab();
  readonly abortWatch = new AbortWatch();
  readonly processHold: ProcessHold;
  readonly #clusterChoice: ClusterChoice;
  /** Host names that could still resolve to nodes of several clusters. */
  #uncheckedHostNames: readonly Address[];
  #isCheckingHostNames = false;
  /** Admitted operations that are waiting for a node. */
  readonly #operationsAwaitingNode = new Set<Operation>();
  /** Holds those of them that were rejected as an overload. */
  readonly #overloadPacer = new OverloadPacer<Operation>((operation) => this.#resend(operation));
  /** The probing round for which `#overloadPacer` has last released operations. */
  #pacedRound = 0;
  readonly #deadlineTimer: EarliestTimer;
  #admissionQueue: RequestQueue | null = null;
  #isAdmitting = false;
  /** The number and the total payload size of the admitted operations and direct reads. */
  #admittedCount = 0;
  #admittedBytes = 0;
  #startedCount = 0;
  /** Has the `reject` function of each direct read in progress. */
  readonly #directReads = new ArrayQueue<(error: RaftError) => void>();
  /** The pending call of `settled`. `left` counts the operations with an `sequence` below `before`. */
  #drainWaiter: { readonly before: number; left: number; readonly resolve: () => void } | null =
    null;
  #closeMessage = "";
  #logTimeMs: LogTimeMs = 0;
  #logTimeReceivedAtMs = -Infinity;
  readonly #commandIds: RequestIds;
  readonly #onRestored: RequestSchedulerOptions["onRestored"];
  /** The last node that accepted this client. */
  #ownNode: ClusterIdentity | null;
  #isSearchingForRestore = false;
  #isReplaced = false;

  /** No connection is opened until the first operation starts. */
  constructor(runtime: DialingRuntime, options: RequestSchedulerOptions) {
    this.#commandIds = new RequestIds(runtime.random);
    this.#onRestored = options.onRestored;
    this.#ownNode = options.ownNode ?? null;
    this.clock = runtime.clock;
    this.context = {
      runtime,
      clusterName: options.clusterName,
      isNameRequired: options.isNameRequired,
      isAdministrative: options.isAdministrative,
      clusterId: options.clusterId,
      onOpened: (endpoint, reply) => this.#onConnectionOpened(endpoint, reply),
      onProbeResponse: (endpoint, status) => this.leaderFinder.learnStatus(endpoint, status),
      onOverdue: (endpoint, receivedMs) => this.leaderFinder.onOverdue(endpoint, receivedMs),
      onClosed: (endpoint, { cluster = null }) => {
        this.leaderFinder.forgetIfLeader(endpoint);
        this.#recordDial(endpoint, cluster);
      },
    };
    this.#clusterChoice = new ClusterChoice(runtime.clock, options.clusterId);
    this.#uncheckedHostNames = options.clusterId === ""
      ? hostNamesAmong(runtime, options.endpoints)
      : [];
    this.directory = new EndpointDirectory(options, this.context);
    this.processHold = new ProcessHold(runtime.clock, this.directory);
    this.leaderFinder = new LeaderFinder(runtime, this);
    this.#deadlineTimer = new EarliestTimer(runtime.clock, () => this.#onTimer());
  }

  /** Empty until the first handshake, unless it was configured. */
  get clusterId(): ClusterId | "" {
    return this.context.clusterId;
  }

  /**
   * If the cluster is not known yet, this getter starts or continues the check as a side effect.
   */
  get isClusterKnown(): boolean {
    if (this.#uncheckedHostNames.length > 0) {
      if (!this.#isCheckingHostNames) void this.#checkHostNames();
      return false;
    }
    if (this.#clusterChoice.isDecided) return true;
    const endpoints = [...this.directory.values()];
    this.#clusterChoice.tryChoose(endpoints);
    if (!this.#clusterChoice.isDecided) this.#clusterChoice.dialSeeds(endpoints);
    return this.#clusterChoice.isDecided;
  }

  get hasWaitingRequests(): boolean {
    return this.#operationsAwaitingNode.size > 0;
  }

  get isClosed(): boolean {
    return this.#closeMessage !== "";
  }

  /** Empty while the client is open. */
  get closeMessage(): string {
    return this.#closeMessage;
  }

  closeError(): RaftError {
    if (!this.#isReplaced) return new ShutdownError(this.#closeMessage);
    return new DeniedError(
      `The request belongs to cluster ${this.clusterId}, which a restored cluster has replaced`,
      { fix: ["read the current state, and create new sessions, leases, locks and watches"] },
    );
  }

  start(operation: Operation): void {
    if (this.isClosed) return operation.giveUp();
    const { signal } = operation;
    if (signal !== null) {
      if (signal.aborted) return operation.aborted(signal);
      this.abortWatch.add(signal, operation);
    }
    // A watch does not count towards the in-flight limits, and `settled` does not wait for it.
    if (operation.isLongLived) return operation.retry();
    operation.sequence = this.#startedCount++;
    const mayOvertake = operation.isUrgent && this.#admittedCount < CLIENT_REQUESTS_MAX;
    if (mayOvertake || (this.#queuedCount === 0 && this.#hasCapacity(operation))) {
      return this.#admit(operation, operation.startedMs);
    }
    this.#admissionQueue ??= new RequestQueue(this.clock, (late) => this.#onQueueTimeout(late));
    this.#admissionQueue.add(operation);
  }

  get #queuedCount(): number {
    return this.#admissionQueue?.size ?? 0;
  }

  #hasCapacity({ bytes }: Operation): boolean {
    if (this.#admittedCount === 0) return true;
    return this.#isWithinLimits(bytes, 1);
  }

  #isWithinLimits(addedBytes: number, share: number): boolean {
    return this.#admittedCount < share * CLIENT_REQUESTS_MAX &&
      this.#admittedBytes + addedBytes <= share * PROPOSALS_WAITING_BYTES_MAX;
  }

  #admit(operation: Operation, nowMs: number): void {
    this.#admittedCount++;
    this.#admittedBytes += operation.bytes;
    operation.isAdmitted = true;
    if (operation.isAwaited) this.processHold.enter();
    operation.retry(nowMs);
  }

  /**
   * An operation that fails immediately re-enters this method, so `#isAdmitting` prevents
   * recursion.
   */
  #admitQueued(queue: RequestQueue): void {
    if (this.#isAdmitting) return;
    this.#isAdmitting = true;
    const nowMs = this.clock.nowMs();
    for (;;) {
      const next = queue.first;
      if (next === null || !this.#hasCapacity(next)) break;
      queue.remove(next);
      this.#admit(next, nowMs);
    }
    this.#isAdmitting = false;
  }

  #onQueueTimeout(operation: Operation): void {
    // Without a connection to the leader, report that problem instead of an overload.
    if (this.leaderFinder.leader?.isOpen !== true) return operation.giveUp();
    const span = formatElapsed(this.clock.nowMs() - operation.startedMs);
    const verbText = isOrAre(this.#admittedCount);
    const message = `The request was not sent within ${span} because ` +
      `${counted(this.#admittedCount, "request")} of this client ${verbText} in progress: ` +
      "increase the timeout, or await responses before you send more";
    operation.fail(new OverloadedError(message, operation.errorOptions()));
  }

  park(operation: Operation): void {
    this.#operationsAwaitingNode.add(operation);
    this.#deadlineTimer.arm(operation.deadlineMs);
    this.leaderFinder.scheduleProbes();
  }

  parkOverloaded(operation: Operation): void {
    this.#overloadPacer.hold(operation);
    this.park(operation);
  }

  /** If the operation cannot be sent, it stays parked until a node is available. */
  #resend(operation: Operation): void {
    if (this.isClosed || !this.#operationsAwaitingNode.has(operation)) return;
    const nowMs = this.clock.nowMs();
    // The deadline timer fails an expired operation as not applied.
    if (operation.deadlineMs <= nowMs) return;
    if (operation.dispatch(nowMs)) this.#operationsAwaitingNode.delete(operation);
  }

  get counts(): RequestCounts {
    const open = this.#admittedCount + this.#queuedCount;
    return { open, settled: this.#startedCount - open };
  }

  /** Waits for all operations started so far. Supports only one caller at a time. */
  settled(): Promise<void> {
    const left = this.counts.open;
    if (left === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#drainWaiter = { before: this.#startedCount, left, resolve };
    });
  }

  /**
   * Starts a _direct read_, which the nearest node serves without an operation. Returns null if the
   * client is busy or closed. The caller must then start an operation instead.
   */
  admitDirectRead(bytes: number, read: () => Promise<Uint8Array>): Promise<Uint8Array> | null {
    const isBusy = this.#queuedCount > 0 || !this.#isWithinLimits(bytes, DIRECT_READS_SHARE);
    if (isBusy || this.isClosed) return null;
    return new Promise((resolve, reject) => {
      const reply = read();
      const sequence = this.#startedCount++;
      this.#admittedCount++;
      this.#admittedBytes += bytes;
      this.#directReads.add(reject);
      const finish = (): void => {
        this.#directReads.delete(reject);
        this.#notifyDrainWaiter(sequence);
        this.#releaseCapacity(bytes);
      };
      reply.then(finish, finish);
      reply.then(resolve, reject);
      // The client needs the other members while that node restarts, and cannot learn them then.
      const { nearest } = this.directory;
      if (nearest !== null) this.leaderFinder.refreshMembers(this.clock.nowMs(), nearest);
    });
  }

  #notifyDrainWaiter(finishedSequence: number): void {
    const settling = this.#drainWaiter;
    if (settling !== null && finishedSequence < settling.before) {
      settling.left -= 1;
      if (settling.left === 0) settling.resolve();
    }
  }

  onFinished(operation: Operation): void {
    this.#notifyDrainWaiter(operation.sequence);
    if (operation.signal !== null) this.abortWatch.remove(operation.signal, operation);
    if (this.#operationsAwaitingNode.size > 0) this.#operationsAwaitingNode.delete(operation);
    if (!operation.isAdmitted) return void this.#admissionQueue?.remove(operation);
    this.#overloadPacer.onFinished(operation);
    this.#releaseCapacity(operation.bytes);
    if (operation.isAwaited) this.processHold.leave();
  }

  #releaseCapacity(bytes: number): void {
    this.#admittedCount--;
    this.#admittedBytes -= bytes;
    if (this.#admissionQueue?.isEmpty === false) this.#admitQueued(this.#admissionQueue);
  }

  retryWaiting(): void {
    const nowMs = this.clock.nowMs();
    const { probeRound } = this.leaderFinder;
    for (const operation of this.#operationsAwaitingNode) {
      if (operation.heldUntilRound > probeRound || this.#overloadPacer.isHeld(operation)) continue;
      if (operation.dispatch(nowMs)) this.#operationsAwaitingNode.delete(operation);
    }
    if (probeRound === this.#pacedRound) return;
    this.#pacedRound = probeRound;
    this.#overloadPacer.onRound();
  }

  onDenied(reason: string): void {
    if (this.#onRestored === undefined || this.#ownNode === null) this.#failAsDenied(reason);
    else if (!this.#isSearchingForRestore) void this.#searchForRestore(this.#ownNode, reason);
  }

  /** The waiting operations fail after the search, so that a caller's next request can succeed. */
  async #searchForRestore(own: ClusterIdentity, denialReason: string): Promise<void> {
    const addresses = Array.from(this.directory.values(), ({ address }) => address);
    this.#isSearchingForRestore = true;
    const restored = await findRestoredCluster(own, addresses, this.context);
    this.#isSearchingForRestore = false;
    const hasReconnected = [...this.directory.values()].some(({ isOpen }) => isOpen);
    if (this.isClosed || hasReconnected) return;
    if (restored === null) return this.#failAsDenied(denialReason);
    this.#isReplaced = true;
    this.close("");
    this.#onRestored?.(restored);
  }

  /** Fails all waiting operations, because retrying cannot help. */
  #failAsDenied(reason: string): void {
    const message = `The cluster refuses this client: ${reason}`;
    for (const operation of this.#stillWaiting()) {
      const options = operation.errorOptions();
      const refusal = options.cause.observations.find(({ failure }) => failure?.detail === reason);
      const reasonCode = refusal?.failure?.reasonCode;
      operation.fail(new DeniedError(message, { ...options, reasonCode }));
    }
  }

  /** Only the leader's log time is authoritative. */
  onStatus(status: StatusResponse): void {
    this.#clusterChoice.recordMembers(status.members);
    if (status.role === "leader") this.setLogTime(status.logTimeMs);
  }

  newCommandId(nowMs: number): Uint8Array {
    return this.#commandIds.next(Math.floor(this.#estimateLogTime(nowMs)));
  }

  /** This is an estimate, because log time advances only while the cluster has a leader. */
  #estimateLogTime(nowMs: number): LogTimeMs {
    const sinceMs = Math.max(0, nowMs - this.#logTimeReceivedAtMs);
    return this.#logTimeMs + (sinceMs < Infinity ? sinceMs : 0);
  }

  setLogTime(logTimeMs: LogTimeMs): void {
    this.#logTimeMs = logTimeMs;
    this.#logTimeReceivedAtMs = this.clock.nowMs();
  }

  close(reason: string): void {
    if (this.isClosed) return;
    this.#closeMessage = reason === ""
      ? "The client was closed"
      : `The client was closed: ${reason}`;
    this.leaderFinder.close();
    this.#deadlineTimer.clear();
    for (const operation of this.#stillWaiting()) operation.giveUp();
    for (const reject of this.#directReads.toArray()) reject(this.closeError());
    // This fails the requests in flight. Each failure admits a queued request, which fails too.
    this.directory.close();
    this.processHold.close();
  }

  /** Fails the waiting operations if the endpoints belong to different clusters. */
  #recordDial(endpoint: Endpoint, cluster: NodeIdentity | null): void {
    const wasMade = this.#clusterChoice.isDecided;
    this.#clusterChoice.recordDial(endpoint, cluster);
    const endpoints = [...this.directory.values()];
    const refusal = this.#clusterChoice.tryChoose(endpoints);
    // If all connections close before a cluster is chosen, forget the first cluster's id.
    if (!this.#clusterChoice.isDecided && !endpoints.some(({ isOpen }) => isOpen)) {
      this.context.clusterId = "";
    }
    if (refusal === null) {
      if (!wasMade && this.#operationsAwaitingNode.size > 0) {
        this.clock.defer(() => this.retryWaiting());
      }
      return;
    }
    this.#clusterChoice.reset();
    if (this.leaderFinder.leader !== null) {
      this.leaderFinder.forgetIfLeader(this.leaderFinder.leader);
    }
    this.#rejectWaitingOperations(refusal);
  }

  async #checkHostNames(): Promise<void> {
    const { runtime, clusterName } = this.context;
    this.#isCheckingHostNames = true;
    const refusal = await checkHostNames(runtime, { names: this.#uncheckedHostNames, clusterName });
    this.#isCheckingHostNames = false;
    if (refusal !== null) return this.#rejectWaitingOperations(refusal);
    this.#uncheckedHostNames = [];
    this.retryWaiting();
  }

  #rejectWaitingOperations(refusal: DeniedError): void {
    // A request to an individual node is valid whichever cluster the node belongs to.
    for (const operation of this.#stillWaiting()) {
      if (!operation.isForCluster) continue;
      const { message, fix } = errorText(refusal);
      operation.fail(new DeniedError(message, { fix, ...operation.errorOptions() }));
    }
  }

  #onConnectionOpened(endpoint: Endpoint, reply: HelloReply): void {
    if (this.context.clusterId === "") this.context.clusterId = reply.clusterId;
    this.#ownNode = reply;
    this.#recordDial(endpoint, reply);
    // A follower reports the log time of its last entry, which can be very old.
    const isLeader = endpoint === this.leaderFinder.leader && endpoint.directEndpoint === null;
    if (isLeader || reply.logTimeMs > this.#estimateLogTime(this.clock.nowMs())) {
      this.setLogTime(reply.logTimeMs);
    }
    // Defer sending until the connection has finished processing the handshake.
    if (this.#operationsAwaitingNode.size > 0) this.clock.defer(() => this.retryWaiting());
  }

  /** Skips an operation that has left meanwhile, because the end of one operation can send another. */
  *#stillWaiting(): Generator<Operation> {
    for (const operation of [...this.#operationsAwaitingNode]) {
      if (this.#operationsAwaitingNode.has(operation)) yield operation;
    }
  }

  #onTimer(): void {
    const nowMs = this.clock.nowMs();
    let earliestMs = Infinity;
    for (const operation of this.#stillWaiting()) {
      if (operation.deadlineMs <= nowMs) operation.giveUp();
      else earliestMs = Math.min(earliestMs, operation.deadlineMs);
    }
    if (earliestMs < Infinity) this.#deadlineTimer.arm(earliestMs);
  }
}
