/**
 * One HTTP request to acquire a lock. The queue is that of client/recipes/lock.ts.
 *
 * A client repeats its request on any node, so several attempts can share one queue entry, and no
 * node knows which of them the client still reads. An attempt that gives up must delete the entry,
 * but never after another attempt has returned the token. Three rules ensure this:
 *
 * 1. Each attempt writes the entry when it starts. It deletes the entry only if no other attempt
 *    has written the entry since.
 * 2. An attempt returns the token only if it was the last writer while the entry was first in the
 *    queue. If necessary, it writes again. By rule 1, earlier attempts then cannot delete the entry.
 * 3. An attempt deletes the entry only if it created the entry or has seen a predecessor. An attempt
 *    that starts after the token was returned does neither.
 *
 * @module
 */
import { toBytes } from "../../../../base/checks.ts";
import { API_LOCK_CLEANUP_MS_MAX } from "../../../../base/limits.ts";
import type { Index } from "../../../../base/types.ts";
import type { KeyValueClient } from "../../../../client/key_value/key_value_client.ts";
import { ConditionFailedError } from "../../../../client/key_value/key_value_response.ts";
import { type LockPlace, queueKey, queuePosition } from "../../../../client/recipes/lock.ts";
import { singleKeyRange } from "../../../../client/key_value/key_range.ts";
import { decodeKvResult, encodeKvWatch } from "../../../../wire/key_value/kv_codec.ts";
import {
  errorToProblem,
  invalidRequest,
  Problem,
  PROBLEM_TYPE,
  type ProblemCode,
} from "../problems.ts";
import { requestedFreshness, type RouteCall } from "../route.ts";
import { closedProblem } from "../cluster_calls.ts";

interface LockAttemptOptions {
  readonly store: KeyValueClient;
  readonly name: string;
  readonly leaseId: Index;
  readonly value: Uint8Array;
  readonly waitMs: number;
}

/** After these errors the entry keeps its position, because the client retries on another node. */
const UNAVAILABLE: readonly ProblemCode[] = ["no_quorum", "unknown_outcome", "shutdown"];

export class LockAttempt {
  readonly #call: RouteCall;
  readonly #options: LockAttemptOptions;
  readonly #key: string;
  #fencingToken: Index = 0;
  /** The revision of this attempt's write to the entry. */
  #entryRevision: Index = 0;
  #mayDeleteEntry = false;
  #hasWaited = false;
  #isTimedOut: boolean;
  /** True if the node has responded with 503 because it is stopping. */
  #isStopping = false;
  /** Ends the current `#untilDeleted`. */
  #wake: () => void = () => {};

  constructor(call: RouteCall, options: LockAttemptOptions) {
    this.#call = call;
    this.#options = options;
    this.#key = queueKey(options.name, options.leaseId);
    this.#isTimedOut = options.waitMs === 0;
  }

  /** Resolves if the lease holds the lock. Continues after a disconnect, to leave the queue. */
  async acquire(): Promise<LockPlace> {
    const { clock, exchange } = this.#call;
    // A request without a wait ends by itself.
    exchange.isLongLived = !this.#isTimedOut;
    exchange.listen({
      stopping: (reason) => {
        this.#isStopping = true;
        this.#cancel(stillQueuedProblem(new Problem("shutdown", reason)));
      },
      // A half-close cannot be distinguished from a disconnect, so it ends a wait.
      halfClosed: () => this.#hasWaited && this.#cancel(halfClosedProblem()),
      cancelled: () => this.#wake(),
      drained: () => {},
    });
    const timer = clock.setTimer(() => {
      this.#isTimedOut = true;
      this.#wake();
    }, this.#options.waitMs);
    try {
      await this.#joinQueue();
      return await this.#untilFirstInQueue().catch((error) => this.#giveUp(error));
    } finally {
      clock.clearTimer(timer);
    }
  }

  get #isCancelled(): boolean {
    return this.#call.exchange.state !== "pending";
  }

  #cancel(problem: Problem): void {
    this.#call.exchange.respond(problem.status, PROBLEM_TYPE, `${problem.toJson()}\n`);
    this.#wake();
  }

  async #joinQueue(): Promise<void> {
    const { store, leaseId, value } = this.#options;
    const lifetime = { type: "lease", leaseId } as const;
    do {
      try {
        const put = await store.put(this.#key, value, { condition: { type: "absent" }, lifetime });
        this.#fencingToken = this.#entryRevision = put.revision;
        this.#mayDeleteEntry = true;
        return;
      } catch (error) {
        if (!(error instanceof ConditionFailedError)) throw error;
        this.#fencingToken = error.current!.createRevision;
      }
    } while (!await this.#takeOverEntry());
  }

  /** Makes this attempt the last writer of the entry. Returns false if the entry was deleted. */
  async #takeOverEntry(): Promise<boolean> {
    const { store, leaseId } = this.#options;
    const key = this.#key;
    const result = await store.transaction({
      compare: [{ key, createRevision: this.#fencingToken }, { key, leaseId }],
      then: [{ put: key, keepValue: true, keepLifetime: true }],
      else: [{ get: key }],
    });
    this.#mayDeleteEntry = false;
    if (result.succeeded) this.#entryRevision = result.revision;
    else if (result.results[0]?.createRevision === this.#fencingToken) {
      throw invalidRequest(
        `Cannot join the queue of the lock: the key "${key}" exists, and is not attached to the lease`,
        "use a new lease, or a lock name that is not a prefix of other keys",
      );
    }
    return result.succeeded;
  }

  async #untilFirstInQueue(): Promise<LockPlace> {
    const { store, name, leaseId } = this.#options;
    for (;;) {
      const position = await queuePosition(store, name, {
        key: this.#key,
        token: this.#fencingToken,
      });
      if (position === null) break;
      const { own, blockers: [ahead = null] } = position;
      this.#mayDeleteEntry ||= ahead !== null;
      if (ahead === null) {
        const isLastWriter = (await store.getItem(this.#key))?.revision === this.#entryRevision;
        if (this.#isCancelled) throw closedProblem();
        if (isLastWriter || await this.#takeOverEntry()) return own;
        break;
      }
      if (this.#isTimedOut) {
        throw new Problem("lock_not_acquired", "Another client holds the lock");
      }
      this.#hasWaited = true;
      if (!this.#isCancelled) await this.#untilDeleted(ahead);
      if (this.#isCancelled) throw closedProblem();
    }
    this.#mayDeleteEntry = false;
    // Throws if the lease has ended, which is the usual reason.
    await store.lease(leaseId, { limit: 1 });
    throw new Problem(
      "lock_not_acquired",
      "Another request has removed this lease from the queue of the lock",
    );
  }

  /** Waits until the predecessor or this entry is deleted. May return earlier. */
  async #untilDeleted(ahead: LockPlace): Promise<void> {
    const { store } = this.#options;
    const entries = [ahead, { key: this.#key, token: this.#fencingToken }];
    const woken = new Promise<void>((resolve) => this.#wake = resolve);
    // A watch of the whole queue would deliver each release to every waiter.
    const watches = entries.map(({ key }) => this.#watchDeletion(key, this.#wake));
    try {
      await Promise.all(watches.map(({ started }) => started));
      // An entry may have been deleted before the watches started.
      const compare = entries.map(({ key, token }) => ({ key, createRevision: token }));
      if ((await store.transaction({ compare })).succeeded) await woken;
    } finally {
      for (const { cancel } of watches) cancel();
    }
  }

  #watchDeletion(key: string, wake: () => void): ReturnType<RouteCall["cluster"]["watch"]> {
    const watch = encodeKvWatch({
      keys: singleKeyRange(toBytes(key)),
      from: 0,
      withPrevious: false,
      withoutPuts: true,
      withoutDeletes: false,
    });
    return this.#call.cluster.watch({ watch, freshness: requestedFreshness({}) }, {
      canAcceptMore: true,
      notify(bytes) {
        const result = decodeKvResult(bytes);
        if (result.type !== "changes" || result.changes.length > 0) wake();
      },
      keepAlive: () => {},
      failed: wake,
    });
  }

  async #giveUp(error: unknown): Promise<never> {
    const problem = errorToProblem(error);
    const isRetried = UNAVAILABLE.includes(problem.code) && !this.#isCancelled;
    if (isRetried || this.#isStopping) throw stillQueuedProblem(problem);
    if (this.#mayDeleteEntry) await this.#leaveQueue();
    throw error;
  }

  async #leaveQueue(): Promise<void> {
    const { clock } = this.#call;
    const deadlineMs = clock.nowMs() + API_LOCK_CLEANUP_MS_MAX;
    const condition = { type: "revision", revision: this.#entryRevision } as const;
    for (;;) {
      try {
        return void await this.#options.store.delete(this.#key, { condition });
      } catch (error) {
        if (error instanceof ConditionFailedError) {
          if (error.current === null) return;
          const detail = "Another request with the same lease is waiting for the lock, or holds it";
          throw stillQueuedProblem(new Problem("unknown_outcome", detail));
        }
        // A connected client receives the error. For any other client, only this node can clean up.
        const problem = errorToProblem(error);
        const isOutage = problem.code === "no_quorum" || problem.code === "unknown_outcome";
        if (!isOutage || !this.#isCancelled || clock.nowMs() >= deadlineMs) {
          throw stillQueuedProblem(problem);
        }
      }
    }
  }
}

function halfClosedProblem(): Problem {
  const detail = "Cannot wait for the lock, because the client has half-closed the connection";
  const fix = ["keep both directions of the connection open until the response arrives"];
  return new Problem("invalid_request", detail, { applied: "unknown", fix });
}

function stillQueuedProblem({ code, message }: Problem): Problem {
  return new Problem(code, message, {
    applied: "unknown",
    why: ["the lease may still be in the queue, so it may acquire the lock later"],
    fix: ["repeat the request with the same lease on any node, or revoke the lease"],
  });
}
