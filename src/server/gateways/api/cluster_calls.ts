/**
 * Sends the requests of one HTTP connection to the cluster, with the permissions of the client's
 * certificate. The local node serves reads and watches, and forwards writes to the leader.
 *
 * A request is retried during an election or an overload, for up to `API_REQUEST_MS_MAX`. A write
 * keeps its id across these retries, so it is applied at most once.
 *
 * @module
 */
import type { RaftError } from "../../../base/errors.ts";
import { API_REQUEST_MS_MAX, WATCH_PROGRESS_MS } from "../../../base/limits.ts";
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { LogTimeMs } from "../../../base/types.ts";
import { EarliestTimer } from "../../../client/pending/earliest_timer.ts";
import type { Authorizer, Requests, WatchSink } from "../../../core/driver/requests/requests.ts";
import type { WatchConnection } from "../../../core/driver/requests/unread_events.ts";
import {
  formatRequestId,
  type RequestIds,
} from "../../../core/state_machine/exactly_once/command_id.ts";
import type {
  ProposalOutcome,
  QueryFreshness,
  QueryOutcome,
} from "../../../core/wire/messages/client_messages.ts";
import { ForwardedError } from "../../node/clients/forwarder.ts";
import { Problem, type ProblemCode, problemOf } from "./problems.ts";

/** The retry delay doubles up to the maximum. */
const RETRY_MS = 20;
const RETRY_MS_MAX = 160;

const TEMPORARY: readonly ProblemCode[] = ["no_quorum", "unknown_outcome", "overloaded"];

export interface ClusterCallsOptions {
  readonly clock: Clock;
  readonly requests: Pick<Requests, "queryTo" | "watchTo" | "cancelWatch" | "logTimeMs">;
  readonly forwarder: Pick<Requests, "proposeTo">;
  readonly commandIds: RequestIds;
  /** Null if the client may do everything. */
  readonly judge: Authorizer | null;
  /** The certificate name or the address, for per-client limits. */
  readonly clientName: string;
  readonly line: WatchConnection;
}

export interface WatchListener {
  /** While this is false, the node holds events back. */
  readonly takesMore: boolean;
  notify(result: Uint8Array): void;
  /** Called every `WATCH_PROGRESS_MS`, because an idle store sends no notifications. */
  keepAlive(): void;
  /** Called if the watch fails after its first notification. */
  failed(problem: Problem): void;
}

/** Makes one attempt, and calls one of the two functions. */
type Attempt<Result> = (
  succeed: (result: Result) => void,
  fail: (problem: Problem) => void,
) => void;

export class ClusterCalls {
  readonly #options: ClusterCallsOptions;
  /** New command ids need the leader's log time, because the local one is old after a partition. */
  #leaderLogTimeMs: LogTimeMs = 0;
  /** Fails the pending request. A connection has at most one. */
  #abort: (problem: Problem) => void = () => {};
  #isClosed = false;
  /** Infinity while no request is pending. */
  #deadlineMs = Infinity;
  /** The error of the pending request's last failed attempt. */
  #last: Problem | null = null;
  /** One timer serves many requests, because setting a timer for each is slow. */
  readonly #timer: EarliestTimer;

  constructor(options: ClusterCallsOptions) {
    this.#options = options;
    this.#timer = new EarliestTimer(options.clock, () => {
      if (options.clock.nowMs() >= this.#deadlineMs) this.#abort(this.#last ?? timedOut());
      else if (this.#deadlineMs < Infinity) this.#timer.arm(this.#deadlineMs);
    });
  }

  /** `givenId` is the id from the client's `Idempotency-Key`, or null. */
  async propose(command: Uint8Array, givenId: Uint8Array | null): Promise<ProposalOutcome> {
    const { forwarder, judge, clientName } = this.#options;
    let id = givenId ?? this.#newId();
    let isPending = false;
    let isInDoubt = false;
    const attempt: Attempt<ProposalOutcome> = (succeed, fail) => {
      isPending = true;
      forwarder.proposeTo(id, command, {
        client: this,
        judge,
        clientName,
        proposalApplied: (_, { index, term, duplicate, result }) =>
          succeed({ index, term, duplicate, result: result.slice() }),
        proposalFailed: (_, error) => {
          isPending = false;
          const problem = this.#problemOf(error);
          if (problem.code === "request_expired" && givenId === null && !isInDoubt) {
            // No attempt with the old id was applied, so a new id is safe.
            id = this.#newId();
            return fail(new Problem("no_quorum", "This node is not up to date with the leader"));
          }
          isInDoubt ||= error.applied === "unknown";
          fail(problem);
        },
      }, 0);
    };
    try {
      return await this.#retry(attempt);
    } catch (error) {
      const problem = error as Problem;
      const isSettled = problem.options.applied === "yes" || problem.code === "request_id_reused";
      if (isSettled || !(isPending || isInDoubt)) throw problem;
      const options = {
        applied: "unknown" as const,
        ...(givenId === null && { idempotencyKey: formatRequestId(id) }),
      };
      if (!TEMPORARY.includes(problem.code)) throw problem.with(options);
      throw new Problem("unknown_outcome", "The write was sent, but not confirmed in time", {
        ...options,
        why: [problem.message],
      });
    }
  }

  query(query: Uint8Array, freshness: QueryFreshness): Promise<QueryOutcome> {
    const { requests, judge } = this.#options;
    return this.#retry((succeed, fail) =>
      requests.queryTo(query, freshness, {
        client: this,
        judge,
        queryAnswered: (_, { result, servedBy, index, ageMs }) =>
          succeed({ result: result.slice(), servedBy, index, ageMs }),
        queryFailed: (_, error) => fail(this.#problemOf(error)),
      }, 0)
    );
  }

  /** `started` resolves after the first notification. The caller must call `cancel` in any case. */
  watch(
    request: { readonly watch: Uint8Array; readonly freshness: QueryFreshness },
    listener: WatchListener,
  ): { readonly started: Promise<void>; readonly cancel: () => void } {
    const { clock, requests, judge, clientName, line } = this.#options;
    let cancel = (): void => {};
    const keepAlive = (): void => {
      timer = clock.setTimer(keepAlive, WATCH_PROGRESS_MS);
      listener.keepAlive();
    };
    let timer = clock.setTimer(keepAlive, WATCH_PROGRESS_MS);
    const started = this.#retry<void>((succeed, fail) => {
      let hasStarted = false;
      const sink: WatchSink = {
        judge,
        clientName,
        line,
        get takesMore(): boolean {
          return listener.takesMore;
        },
        watchEvent: (_, result) => {
          if (!hasStarted) succeed();
          hasStarted = true;
          listener.notify(result);
        },
        watchFailed: (_, error) => (hasStarted ? listener.failed : fail)(problemOf(error)),
      };
      cancel = () => requests.cancelWatch(sink, null);
      requests.watchTo(request.watch, request.freshness, sink, 0);
    });
    return {
      started,
      cancel: () => {
        clock.clearTimer(timer);
        cancel();
      },
    };
  }

  /** Stops retrying the pending request, after the connection has closed. */
  close(): void {
    this.#isClosed = true;
    this.#timer.clear();
    if (this.#deadlineMs < Infinity) this.#abort(closedProblem());
  }

  #retry<Result>(attempt: Attempt<Result>): Promise<Result> {
    const { clock } = this.#options;
    if (this.#isClosed) return Promise.reject(closedProblem());
    return new Promise((resolve, reject) => {
      let isOver = false;
      let delayMs = RETRY_MS;
      let retryTimer: TimerHandle | null = null;
      const end = (): void => {
        // A late result must not affect the connection's next request.
        if (isOver) return;
        isOver = true;
        this.#deadlineMs = Infinity;
        if (retryTimer !== null) clock.clearTimer(retryTimer);
      };
      const abort = (problem: Problem): void => {
        end();
        reject(problem);
      };
      const succeed = (result: Result): void => {
        end();
        resolve(result);
      };
      const fail = (problem: Problem): void => {
        if (isOver) return;
        if (!TEMPORARY.includes(problem.code)) return abort(problem);
        this.#last = problem;
        retryTimer = clock.setTimer(() => attempt(succeed, fail), delayMs);
        delayMs = Math.min(2 * delayMs, RETRY_MS_MAX);
      };
      this.#last = null;
      this.#deadlineMs = clock.nowMs() + API_REQUEST_MS_MAX;
      this.#timer.arm(this.#deadlineMs);
      this.#abort = abort;
      attempt(succeed, fail);
    });
  }

  #problemOf(error: RaftError): Problem {
    if (error instanceof ForwardedError) {
      this.#leaderLogTimeMs = Math.max(this.#leaderLogTimeMs, error.answer.logTimeMs);
    }
    return problemOf(error);
  }

  #newId(): Uint8Array {
    const { commandIds, requests } = this.#options;
    return commandIds.next(Math.max(requests.logTimeMs, this.#leaderLogTimeMs));
  }
}

function closedProblem(): Problem {
  return new Problem("shutdown", "The connection was closed");
}

function timedOut(): Problem {
  return new Problem("no_quorum", `The cluster did not respond within ${API_REQUEST_MS_MAX} ms`);
}
