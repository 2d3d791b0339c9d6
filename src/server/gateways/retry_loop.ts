/**
 * Sends the requests of one gateway connection to the cluster, and retries them during an election
 * or an overload. The local node serves reads, and forwards commands to the leader. Commands follow
 * the retry rule in client/retry_rule.ts.
 *
 * Any number of requests may be pending. They share one deadline timer and one retry timer, because
 * setting a timer for each request is slow.
 *
 * @module
 */
import { RequestWindow } from "../../base/collections/request_window.ts";
import { WorkQueue } from "../../base/collections/work_queue.ts";
import { type Applied, type RaftError, ShutdownError } from "../../base/errors.ts";
import type { Clock, TimerHandle } from "../../base/runtime/runtime.ts";
import type { LogTimeMs } from "../../base/types.ts";
import { CommandAttempts, isTemporary } from "../../client/retry_rule.ts";
import type {
  Authorizer,
  ProposalSink,
  QuerySink,
  Requests,
} from "../../core/driver/requests/requests.ts";
import type { RequestIds } from "../../wire/messages/command_id.ts";
import type {
  ProposalOutcome,
  QueryFreshness,
  QueryOutcome,
} from "../../wire/messages/client_messages.ts";
import { errorCodeOf } from "../node/clients/error_code.ts";
import { ForwardedError } from "../node/clients/forwarder.ts";
import type { UnsentResponses } from "../../core/driver/unsent_responses.ts";
import type { RetryingConnection, RetryQueue } from "./retry_queue.ts";

/** Deadlines are counted in ticks, because reading the clock for every request is slow. */
const TICK_MS = 250;
/** The retry delay doubles up to the maximum, until a request succeeds. */
const RETRY_MS = 20;
const RETRY_MS_MAX = 160;

/** The gateway's route to the cluster, and the identity of its client. */
export interface ClusterAccess {
  readonly clock: Clock;
  readonly requests: Pick<Requests, "queryTo" | "logTimeMs">;
  readonly forwarder: Pick<Requests, "proposeTo">;
  readonly commandIds: RequestIds;
  /** All connections of the gateway share it. */
  readonly retries: RetryQueue;
  /** Default: every result is delivered. */
  readonly responses?: UnsentResponses | undefined;
  /** Null if the client may do everything. */
  readonly authorizer: Authorizer | null;
  /** The certificate name or the address, for per-client limits. */
  readonly clientName: string | undefined;
}

export interface RequestFailure {
  /** The last error. Null if the request timed out before any attempt had failed. */
  readonly error: RaftError | null;
  readonly isTimeout: boolean;
  readonly applied: Applied;
  /** Null unless the request is a command. */
  readonly attempts: CommandAttempts | null;
}

/**
 * The part of the loop that differs between gateways. A `Caller` is the gateway's record of one
 * request. The loop reports one outcome for each caller, and may reuse the result bytes afterwards.
 */
export interface GatewayProtocol<Caller> {
  /** A request times out at most one tick later than this. */
  readonly timeoutMs: number;
  /** If true, a stale read waits until the local node has caught up, instead of failing. */
  readonly waitsIfTooStale: boolean;
  onApplied(caller: Caller, outcome: ProposalOutcome, attempts: CommandAttempts): void;
  onQueryResult(caller: Caller, outcome: QueryOutcome<Uint8Array>): void;
  failed(caller: Caller, failure: RequestFailure): void;
  /** True if the caller has stopped waiting. The request is then not retried. */
  isGone?(caller: Caller): boolean;
}

interface PendingRequest<Caller> {
  readonly caller: Caller;
  /** An encoded command or query, or a function that makes one attempt. */
  readonly request: Uint8Array | ((correlationId: number) => void);
  /** Null unless the request is a command. */
  readonly attempts: CommandAttempts | null;
  /** Null unless the request is a query. */
  readonly freshness: QueryFreshness | null;
  readonly deadlineTick: number;
  isInFlight: boolean;
  lastError: RaftError | null;
}

export class RetryLoop<Caller> implements ProposalSink, QuerySink, RetryingConnection {
  readonly authorizer: Authorizer | null;
  readonly clientName: string | undefined;
  readonly #access: ClusterAccess;
  readonly #protocol: GatewayProtocol<Caller>;
  /** In the order in which the requests started, which is also the order of their deadlines. */
  readonly #pending = new RequestWindow<PendingRequest<Caller>>();
  readonly #timeoutTicks: number;
  #tickCount = 0;
  #tickTimer: TimerHandle | null = null;
  /** The requests that wait for the retry timer, and those that then wait for the retry queue. */
  #idsToRetry: number[] = [];
  readonly #dueIds = new WorkQueue<number>();
  #retryDelayMs = RETRY_MS;
  #retryTimer: TimerHandle | null = null;
  /** New command ids need the leader's log time, because the local one is old after a partition. */
  #leaderLogTimeMs: LogTimeMs = 0;

  constructor(access: ClusterAccess, protocol: GatewayProtocol<Caller>) {
    this.authorizer = access.authorizer;
    this.clientName = access.clientName;
    this.#access = access;
    this.#protocol = protocol;
    this.#timeoutTicks = Math.ceil(protocol.timeoutMs / TICK_MS);
  }

  /** Takes positional parameters to avoid allocating an options object for every request. */
  propose(command: Uint8Array, givenId: Uint8Array | null, caller: Caller): void {
    this.#startRequest(command, new CommandAttempts(givenId), null, caller);
  }

  query(query: Uint8Array, freshness: QueryFreshness, caller: Caller): void {
    this.#startRequest(query, null, freshness, caller);
  }

  /**
   * Runs another kind of read, such as the start of a watch. Each attempt must end with a call of
   * `endRead` or `queryFailed`.
   */
  startRead(attempt: (correlationId: number) => void, caller: Caller): void {
    this.#startRequest(attempt, null, null, caller);
  }

  /** Ends a read without reporting an outcome. Returns null if the read has already ended. */
  endRead(correlationId: number): Caller | null {
    return this.#succeed(correlationId)?.caller ?? null;
  }

  /** Fails all pending requests. Later requests may still clean up after the client. */
  close(): void {
    if (this.#tickTimer !== null) this.#access.clock.clearTimer(this.#tickTimer);
    this.#tickTimer = null;
    if (this.#retryTimer !== null) this.#access.clock.clearTimer(this.#retryTimer);
    this.#retryTimer = null;
    for (const correlationId of this.#pending.correlationIds()) {
      this.#fail(correlationId, new ShutdownError("The connection was closed"));
    }
  }

  proposalApplied(correlationId: number, outcome: ProposalOutcome): void {
    const lostResult = this.#access.responses?.admitResult(outcome.result);
    if (lostResult) return this.proposalFailed(correlationId, lostResult);
    const pending = this.#succeed(correlationId);
    if (pending !== null) this.#protocol.onApplied(pending.caller, outcome, pending.attempts!);
  }

  hasAbandoned(correlationId: number): boolean {
    const pending = this.#pending.get(correlationId);
    return pending === null || this.#protocol.isGone?.(pending.caller) === true;
  }

  queryAnswered(correlationId: number, outcome: QueryOutcome<Uint8Array>): void {
    const pending = this.#succeed(correlationId);
    if (pending !== null) this.#protocol.onQueryResult(pending.caller, outcome);
  }

  proposalFailed(correlationId: number, error: RaftError): void {
    const pending = this.#pending.get(correlationId);
    if (pending === null) return;
    pending.isInFlight = false;
    pending.lastError = error;
    if (!this.#mayRetry(pending, error)) return this.#fail(correlationId, error);
    this.#idsToRetry.push(correlationId);
    if (this.#retryTimer !== null) return;
    this.#retryTimer = this.#access.clock.setTimer(() => this.#retry(), this.#retryDelayMs);
    this.#retryDelayMs = Math.min(2 * this.#retryDelayMs, RETRY_MS_MAX);
  }

  queryFailed(correlationId: number, error: RaftError): void {
    this.proposalFailed(correlationId, error);
  }

  retryNext(): boolean {
    const correlationId = this.#dueIds.take();
    const pending = this.#pending.get(correlationId);
    if (pending !== null) {
      if (this.#protocol.isGone?.(pending.caller)) this.#fail(correlationId, null);
      else this.#attempt(correlationId, pending);
    }
    return this.#dueIds.size > 0;
  }

  #startRequest(
    request: PendingRequest<Caller>["request"],
    attempts: CommandAttempts | null,
    freshness: QueryFreshness | null,
    caller: Caller,
  ): void {
    const correlationId = this.#pending.nextId;
    // A tick that has already begun does not count.
    const deadlineTick = this.#tickCount + this.#timeoutTicks + (this.#tickTimer === null ? 0 : 1);
    const pending: PendingRequest<Caller> = {
      caller,
      request,
      attempts,
      freshness,
      deadlineTick,
      isInFlight: false,
      lastError: null,
    };
    this.#pending.add(pending);
    if (this.#tickTimer === null) this.#armTick();
    this.#attempt(correlationId, pending);
  }

  #attempt(correlationId: number, pending: PendingRequest<Caller>): void {
    const { request, attempts, freshness, lastError } = pending;
    const { requests, forwarder, commandIds } = this.#access;
    pending.isInFlight = true;
    if (typeof request === "function") return request(correlationId);
    if (attempts === null) return requests.queryTo(request, freshness!, this, correlationId);
    if (attempts.needsId) {
      const logTimeMs = lastError === null
        ? Math.max(requests.logTimeMs, this.#leaderLogTimeMs)
        : this.#logTimeOf(lastError);
      attempts.useId(commandIds.next(logTimeMs));
    }
    forwarder.proposeTo(attempts.id!, request, this, correlationId);
  }

  #mayRetry({ attempts }: PendingRequest<Caller>, error: RaftError): boolean {
    const isForwarded = error instanceof ForwardedError;
    const code = isForwarded ? error.answer.code : errorCodeOf(error);
    const logTimeMs = this.#logTimeOf(error);
    if (isForwarded) this.#leaderLogTimeMs = logTimeMs;
    const mayRetry = attempts === null
      ? isTemporary(code)
      : attempts.recordRejection({ code, applied: error.applied, logTimeMs }) !== "fail";
    // Another leader replaces a remote leader that stops. If the local node stops, the client must
    // switch to another node.
    if (code === "shutdown" && !isForwarded) return false;
    return mayRetry && (code !== "tooStale" || this.#protocol.waitsIfTooStale);
  }

  /** Returns the log time of the node that reported the error. */
  #logTimeOf(error: RaftError): LogTimeMs {
    return (error instanceof ForwardedError ? error.answer : this.#access.requests).logTimeMs;
  }

  #retry(): void {
    this.#retryTimer = null;
    for (const correlationId of this.#idsToRetry) this.#dueIds.add(correlationId);
    this.#idsToRetry = [];
    this.#access.retries.add(this);
  }

  #armTick(): void {
    this.#tickTimer = this.#access.clock.setTimer(() => {
      this.#tickCount += 1;
      this.#tickTimer = null;
      if (this.#pending.size > 0) this.#armTick();
      for (const correlationId of this.#pending.correlationIds()) {
        if ((this.#pending.get(correlationId)?.deadlineTick ?? 0) > this.#tickCount) break;
        this.#fail(correlationId, null);
      }
    }, TICK_MS);
  }

  /** Returns null for a late result of a request that has already failed. */
  #succeed(correlationId: number): PendingRequest<Caller> | null {
    this.#retryDelayMs = RETRY_MS;
    return this.#pending.take(correlationId);
  }

  /** `finalError` is null after a timeout. */
  #fail(correlationId: number, finalError: RaftError | null): void {
    const pending = this.#pending.take(correlationId);
    if (pending === null) return;
    const { caller, attempts } = pending;
    if (pending.isInFlight) attempts?.recordLostResponse();
    const error = finalError ?? pending.lastError;
    const reason = error instanceof ForwardedError ? error.answer : error;
    const applied = attempts?.outcomeOf(reason ?? { applied: "no" }) ?? "no";
    this.#protocol.failed(caller, { error, isTimeout: finalError === null, applied, attempts });
  }
}
