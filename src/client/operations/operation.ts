/**
 * The base class for client requests. An operation covers one call up to its single outcome,
 * including all retries. Each subclass chooses the node for an attempt, and whether to retry.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import {
  AbortedError,
  DeniedError,
  InternalError,
  NoQuorumError,
  OverloadedError,
  type RaftError,
  StaleReadError,
  UnreachableError,
} from "../../base/errors.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { LogTimeMs } from "../../base/types.ts";
import type { ClientResponse, ErrorResponse } from "../../wire/messages/client_messages.ts";
import type {
  ConnectionRequest,
  OutgoingRequest,
  SendFailure,
} from "../connections/client_connection.ts";
import type { Endpoint, EndpointDirectory } from "../connections/endpoint.ts";
import type { LeaderFinder } from "../connections/leader_finder.ts";
import type { Abortable, AbortWatch } from "../pending/abort_watch.ts";
import type { ByteSlab } from "../pending/byte_slab.ts";
import type { ProcessHold } from "../pending/process_hold.ts";
import { formatElapsed, RequestReport, unreachableLeader } from "../pending/request_report.ts";

/** The services that `RequestScheduler` provides to operations. */
export interface OperationHost {
  readonly clock: Clock;
  readonly leaderFinder: LeaderFinder;
  readonly directory: EndpointDirectory;
  readonly isClosed: boolean;
  /** Requests to the cluster wait until the client knows which cluster its endpoints belong to. */
  readonly isClusterKnown: boolean;
  readonly slab: ByteSlab;
  readonly abortWatch: AbortWatch;
  readonly processHold: ProcessHold;
  closeError(): RaftError;
  /** Parks an operation until a connection or the leader has changed. */
  park(operation: Operation): void;
  /** Parks an operation that a node has rejected as an overload, until others have completed. */
  parkOverloaded(operation: Operation): void;
  onFinished(operation: Operation): void;
  /** The id contains the client's estimate of the cluster's log time. */
  newCommandId(nowMs: number): Uint8Array;
  setLogTime(logTimeMs: LogTimeMs): void;
  start(operation: Operation): void;
}

export interface PromiseResolvers<Outcome> {
  readonly resolve: (outcome: Outcome) => void;
  readonly reject: (error: Error) => void;
}

export interface OperationOptions<Outcome> {
  readonly host: OperationHost;
  readonly timeoutMs: number;
  readonly settle: PromiseResolvers<Outcome>;
  readonly signal?: AbortSignal | undefined;
  /** If true, the pending operation keeps the process alive. Default: true. */
  readonly isAwaited?: boolean;
  /** The payload size, which counts towards the client's limits on pending bytes. Default: 0. */
  readonly bytes?: number;
  /** If true, the operation does not wait behind the client's large requests. Default: false. */
  readonly isUrgent?: boolean;
}

/** The client that runs an operation, with the timeout and the abort signal. */
export type CallContext = Pick<OperationOptions<never>, "host" | "timeoutMs" | "signal">;

/** Starts an operation and returns a promise for its outcome. Not intended for the hot path. */
export function runOperation<Outcome>(
  { host, timeoutMs, signal }: CallContext,
  create: (options: OperationOptions<Outcome>) => Operation,
): Promise<Outcome> {
  return new Promise((resolve, reject) => {
    host.start(create({ host, timeoutMs, signal, settle: { resolve, reject } }));
  });
}

export abstract class Operation<Outcome = never> implements ConnectionRequest, Abortable {
  abstract readonly message: OutgoingRequest;
  /** The time at which the operation times out, on the host's clock. */
  deadlineMs: number;
  readonly startedMs: number;
  readonly bytes: number;
  readonly signal: AbortSignal | null;
  readonly isAwaited: boolean;
  readonly isUrgent: boolean;
  /** The operation must not be sent before the `LeaderFinder` has reached this probing round. */
  heldUntilRound = 0;
  /** The sequence number of the operation within its client. Infinity for watches. */
  sequence = Infinity;
  /** False while the operation is queued. */
  isAdmitted = false;
  protected readonly host: OperationHost;
  /** The endpoint of the current or most recent attempt. */
  protected endpoint: Endpoint | null = null;
  /** The most recent temporary error response. */
  protected lastRefusal: Pick<ErrorResponse, "code" | "message"> | null = null;
  readonly #promiseResolvers: PromiseResolvers<Outcome>;
  #attempts = 0;
  #isFinished = false;

  constructor(options: OperationOptions<Outcome>) {
    this.host = options.host;
    this.bytes = options.bytes ?? 0;
    this.signal = options.signal ?? null;
    this.isAwaited = options.isAwaited ?? true;
    this.isUrgent = options.isUrgent ?? false;
    this.#promiseResolvers = options.settle;
    this.startedMs = options.host.clock.nowMs();
    this.deadlineMs = this.startedMs + options.timeoutMs;
  }

  /** True for an operation that runs until it is closed, such as a watch. */
  get isLongLived(): boolean {
    return false;
  }

  /** Sends the request. Returns false if the operation must wait for a suitable node. */
  abstract dispatch(nowMs: number): boolean;

  abstract responded(answer: ClientResponse, atMs: number): void;

  failed(failure: SendFailure): void {
    if (failure.kind === "deadline") this.giveUp();
    else this.retry();
  }

  protected get commandId(): Uint8Array | null {
    return null;
  }

  protected abstract giveUpError(): RaftError;

  /** Makes the next attempt, or the first one. Parks the operation if it cannot be sent yet. */
  retry(nowMs: number = this.host.clock.nowMs()): void {
    if (this.#isClosedOrTimedOut(nowMs)) this.giveUp();
    else if (!this.dispatch(nowMs)) this.host.park(this);
  }

  protected waitForNextRound(): void {
    this.heldUntilRound = this.host.leaderFinder.probeRound + 1;
    if (this.#isClosedOrTimedOut(this.host.clock.nowMs())) this.giveUp();
    else this.host.park(this);
  }

  protected waitForCapacity(): void {
    if (this.isUrgent) this.waitForNextRound();
    else if (this.#isClosedOrTimedOut(this.host.clock.nowMs())) this.giveUp();
    else this.host.parkOverloaded(this);
  }

  /** Fails the operation because it timed out or the client was closed. */
  giveUp(): void {
    this.fail(this.host.isClosed ? this.host.closeError() : this.giveUpError());
  }

  aborted(signal: AbortSignal): void {
    const isSent = this.endpoint?.cancelRequest(this) === true;
    const applied = this.isInDoubt(isSent) ? "unknown" : "no";
    this.fail(new AbortedError(signal, applied, this.errorOptions()));
  }

  /** True if the operation may have taken effect. `isSent` refers to the current attempt. */
  protected isInDoubt(_isSent: boolean): boolean {
    return false;
  }

  protected succeed(outcome: Outcome): void {
    this.#finish();
    this.#promiseResolvers.resolve(outcome);
  }

  fail(error: RaftError): void {
    this.#finish();
    this.#promiseResolvers.reject(error);
  }

  protected failUnexpected({ type }: ClientResponse, applied: "no" | "unknown" = "no"): void {
    this.fail(
      new InternalError(`Unexpected response of type "${type}"`, applied, this.errorOptions()),
    );
  }

  #finish(): void {
    assert(!this.#isFinished, "the operation has already finished");
    this.#isFinished = true;
    this.host.onFinished(this);
  }

  /** Returns false if the operation must wait. */
  protected sendTo(endpoint: Endpoint): boolean {
    if (this.isForCluster && !this.host.isClusterKnown) return false;
    if (!endpoint.connect().send(this)) {
      this.heldUntilRound = this.host.leaderFinder.probeRound + 1;
      return false;
    }
    this.endpoint = endpoint;
    this.#attempts++;
    return true;
  }

  /** Only an operation that is pinned to one endpoint waits for a slow dial. */
  get connectByMs(): number {
    return this.pinnedEndpoint === null ? 0 : this.deadlineMs;
  }

  /** False if the request addresses an individual node. */
  get isForCluster(): boolean {
    return this.pinnedEndpoint === null;
  }

  /** Null if any endpoint may serve the operation. */
  protected get pinnedEndpoint(): Endpoint | null {
    return null;
  }

  /** True if any eligible endpoint is connected, or has responded since the operation started. */
  protected get reachedAnyNode(): boolean {
    for (const endpoint of this.#candidateEndpoints) {
      if (endpoint.isOpen || endpoint.respondedAtMs >= this.startedMs) return true;
    }
    return false;
  }

  protected get elapsedText(): string {
    return formatElapsed(this.host.clock.nowMs() - this.startedMs);
  }

  /** Returns error options whose `cause` reports the last known state of each endpoint. */
  errorOptions(): { cause: RequestReport } {
    return {
      cause: new RequestReport({
        observations: this.pinnedEndpoint === null
          ? this.host.directory.observations()
          : [this.pinnedEndpoint.observation],
        commandId: this.commandId,
        attempts: this.#attempts,
        elapsedMs: this.host.clock.nowMs() - this.startedMs,
      }),
    };
  }

  /** Returns the most specific error for a request that timed out and was certainly not applied. */
  protected notAppliedError(subject: string): RaftError {
    const cause = this.errorOptions();
    if (this.lastRefusal?.code === "overloaded") {
      // The node's message names the limit that was reached.
      const message = `The cluster is busy, so ${subject}. ` +
        `The node responded: "${this.lastRefusal.message}"`;
      return new OverloadedError(message, cause);
    }
    if (this.lastRefusal?.code === "tooStale") {
      const message = `No node has sufficiently recent data: ${subject}. ` +
        `One node responded: "${this.lastRefusal.message}"`;
      return new StaleReadError(message, cause);
    }
    if (this.reachedAnyNode) {
      const leader = unreachableLeader(cause.cause.observations);
      const what = leader === null
        ? "No leader or no quorum"
        : `Cannot reach the leader, node ${leader.id} at ${leader.address}`;
      return new NoQuorumError(`${what}: ${subject}; ${cause.cause.why[0]}`, cause);
    }
    for (const { denialReason } of this.#candidateEndpoints) {
      if (denialReason !== null) return new DeniedError(`Refused: ${denialReason}`, cause);
    }
    // List the addresses, because the usual cause is a wrong address or a stopped node.
    const seen = cause.cause.observations.map(({ address, text }) => `${address} ${text}`);
    const seenText = seen.join(", ");
    const message = `No endpoint responded within ${this.elapsedText}: ${subject}; ${seenText}`;
    return new UnreachableError(message, cause);
  }

  get #candidateEndpoints(): Iterable<Endpoint> {
    return this.pinnedEndpoint === null ? this.host.directory.values() : [this.pinnedEndpoint];
  }

  #isClosedOrTimedOut(nowMs: number): boolean {
    return this.host.isClosed || nowMs >= this.deadlineMs;
  }
}
