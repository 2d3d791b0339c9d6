/**
 * Runs a scheduled job only once, even if many hosts start it. The lock with the job's name
 * serializes the runs, and the last run is recorded in the store (see once_record.ts).
 *
 * The *span* of a run is the period of `withinMs` after its start. A caller skips the job if it
 * made its call before that span expired. Usually comparing revisions decides this. A caller that
 * reached the cluster late must compare clocks instead (see once_lateness.ts).
 *
 * @module
 */
import { reportUnknownOptions } from "../../base/checks.ts";
import {
  InvalidRequestError,
  RaftError,
  RefusedError,
  UnknownOutcomeError,
} from "../../base/errors.ts";
import { detectRuntime } from "../../adapters/detect.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Index, Term } from "../../base/types.ts";
import { pinCluster } from "../cluster_pin.ts";
import { LeaseNotFoundError } from "../key_value/key_value_response.ts";
import type { PutStep, Transaction } from "../key_value/transaction.ts";
import { OPTIONS } from "../known_options.ts";
import {
  acquireLock,
  checkLockName,
  type HeldLock,
  type LockOptions,
  type LockStore,
} from "./lock.ts";
import { calledInTime, type Caller, wallMsAfterSpan } from "./once_lateness.ts";
import {
  type JobKeys,
  jobKeys,
  type JobState,
  readJob,
  RETENTION_MS,
  type RunRecord,
  type StoredRun,
} from "./once_record.ts";

/** How many times an interrupted job is restarted. */
export const RESTARTS_MAX = 2;
export const WITHIN_MS_MAX: number = 5 * 365 * 24 * 60 * 60 * 1000;
/** How long to retry recording the result of a run. */
const RECORD_MS_MAX = 10 * 60 * 1000;
const RECORD_PAUSE_MS = 1_000;
/** A caller counts as late if its first request takes longer than this. */
const LATE_MS = 500;

/**
 * The options of {@linkcode runOnce}. Aborting `signal` also indicates that this process is
 * shutting down, so a job that then throws counts as interrupted instead of failed.
 */
export interface OnceOptions extends Omit<LockOptions, "limit"> {
  /**
   * The period after the start of a run in which other callers skip the job, in milliseconds of the
   * cluster's clock.
   *
   * Set it longer than the spread of start times between hosts. Keep it well below the interval
   * between scheduled runs, because the cluster's clock stops while there is no leader.
   */
  readonly withinMs: number;
  /**
   * How many times a job that throws is retried. The next waiting caller runs each retry. Default:
   * 0.
   */
  readonly retries?: number;
}

/** The argument that is passed to the job. */
export interface OnceRun {
  /**
   * The lock that is held while the job runs. After its `lost` signal is aborted, another host may
   * restart the job.
   */
  readonly lock: HeldLock;
  /**
   * The attempt number, starting at 1. If it is greater than 1, an earlier attempt may have done
   * some or all of the work.
   */
  readonly attempt: number;
}

/** The outcome of a {@linkcode runOnce} call. */
export type OnceOutcome<Result> =
  | {
    /** The job ran in this call. */
    readonly state: "ran";
    /** The return value of the job. */
    readonly result: Result;
    /** False if the completion could not be recorded in the cluster. The job may then run again. */
    readonly isKnown: boolean;
  }
  | {
    /**
     * `done` or `failed` if the job succeeded or failed for another caller. `abandoned` if the job
     * was interrupted three times and is not restarted again. `overdue` if the job seems to be due,
     * but was not run (see `isOverdue`).
     */
    readonly state: "done" | "failed" | "abandoned" | "overdue";
    /** The `value` option of the caller that ran the job last. */
    readonly by: string;
    /**
     * Present if, according to wall clocks, this call was made more than `withinMs` after the last
     * run started. Either the cluster's clock stopped during an outage and a scheduled run was
     * skipped, or the clock of a host is wrong.
     */
    readonly isOverdue?: true;
  };

/** One caller's view of a scheduled run. */
class ScheduledRun {
  readonly #store: LockStore;
  readonly #caller: Caller;
  readonly #jobKeys: JobKeys;
  readonly #options: OnceOptions;
  /** Runs that started at or after this revision belong to this caller's scheduled run. */
  #firstRevision: Index = 0;
  #firstReadDelayMs = 0;

  constructor(store: LockStore, name: string, options: OnceOptions & { readonly clock: Clock }) {
    const { clock, withinMs } = options;
    this.#store = store;
    const calledAtMs = clock.nowMs();
    this.#caller = { name, withinMs, clock, calledAtMs, calledWallMs: clock.wallMs() };
    this.#jobKeys = jobKeys(name);
    this.#options = options;
  }

  /** Makes the caller's first read, which determines `#firstRevision`. Returns the last run. */
  async firstRead(): Promise<StoredRun | null> {
    const { signal, timeoutMs } = this.#options;
    const { name, clock, calledAtMs } = this.#caller;
    const send = { signal, ...(timeoutMs === undefined ? {} : { timeoutMs }) };
    const { last, startedRecently, revision } = await readJob(this.#store, name, send);
    this.#firstReadDelayMs = clock.nowMs() - calledAtMs;
    // Do not use the span key's revision, because it changes if the keys are deleted and restored.
    this.#firstRevision = startedRecently && last ? last.startedAt : revision + 1;
    return last;
  }

  readJobState(lock: HeldLock): Promise<JobState> {
    return readJob(this.#store, this.#caller.name, whileHeld(lock));
  }

  /** True if this caller reached the cluster so late that `last` may be its scheduled run. */
  mayHaveMissed(last: StoredRun | null): last is StoredRun {
    return last !== null && last.startedAt < this.#firstRevision &&
      this.#firstReadDelayMs > LATE_MS;
  }

  /** Counts `last` as this caller's run if the call was made within its span. Renews the lock. */
  async adoptIfCalledInTime(last: StoredRun, lock: HeldLock): Promise<void> {
    // Renewing the lock is a write, so it also updates the clock of any follower that may serve the
    // next read.
    const term = await this.#fetchLeaderTerm(lock);
    const options = whileHeld(lock);
    const source = { store: this.#store, term, firstReadDelayMs: this.#firstReadDelayMs, options };
    if (await calledInTime(this.#caller, last, source)) this.#firstRevision = last.startedAt;
  }

  /** Returns the outcome that another caller has reached, or `due` if the job still has to run. */
  outcomeOf(last: StoredRun | null): OnceOutcome<never> | "due" {
    if (!this.#belongsToRun(last) || last.state === "running") return "due";
    if (last.state === "failed" && last.failures <= (this.#options.retries ?? 0)) return "due";
    const { state, by } = last;
    const isOverdue = (wallMsAfterSpan(this.#caller, last) ?? 0) > 0;
    if (!isOverdue) return { state, by };
    return { state: state === "abandoned" ? state : "overdue", by, isOverdue };
  }

  /** Records the start of a run, or abandons the job. After `outdated`, the caller reads again. */
  async recordStart(
    lock: HeldLock,
    { last, unchangedConditions }: JobState,
  ): Promise<StoredRun | "outdated"> {
    const { attempts, failures } = this.#belongsToRun(last) ? last : { attempts: 0, failures: 0 };
    const send = whileHeld(lock);
    if (attempts - failures > RESTARTS_MAX) {
      const then = [this.#putRunRecordStep({ ...last!, state: "abandoned" })];
      await this.#store.transaction({ compare: unchangedConditions, then }, send);
      return "outdated";
    }
    const { withinMs, clock } = this.#caller;
    const term = await this.#fetchLeaderTerm(lock);
    const run: RunRecord = {
      state: "running",
      by: new TextDecoder().decode(lock.value),
      attempts: attempts + 1,
      failures,
      withinMs,
      startedWallMs: clock.wallMs(),
      ...(term === undefined ? {} : { term }),
    };
    const { record, span, markers } = this.#jobKeys;
    const { succeeded, revision } = await this.#store.transaction({
      compare: [lock.isHeld, ...unchangedConditions],
      then: [
        { put: record, value: JSON.stringify(run) },
        expiringPut(span, "", withinMs),
        expiringPut(markers.done, "", withinMs + RETENTION_MS),
        expiringPut(markers.failed, "", withinMs + RETENTION_MS),
      ],
    }, send);
    return succeeded ? { ...run, startedAt: revision, revision } : "outdated";
  }

  /**
   * Records the result of a run, which does not need the lock. Returns false if another run has
   * started, or on timeout.
   */
  async recordResult(run: StoredRun, state: "done" | "failed"): Promise<boolean> {
    const { clock } = this.#caller;
    const isOwn = { key: this.#jobKeys.record, revision: run.revision };
    const marker = this.#jobKeys.markers[state];
    const failures = run.failures + (state === "failed" ? 1 : 0);
    const variants: readonly Transaction[] = [
      // Prefer a put to a deletion, because `raft undelete` would list a deletion for every run.
      { compare: [isOwn], then: [this.#putRunRecordStep({ ...run, state, failures })] },
      // Fallback for a full store, which rejects puts but accepts deletions.
      { compare: [isOwn, { key: marker, exists: true }], then: [{ delete: marker }] },
    ];
    const pin = pinCluster(this.#options);
    const deadlineMs = clock.nowMs() + RECORD_MS_MAX;
    for (;;) {
      for (const variant of variants) {
        const timeoutMs = deadlineMs - clock.nowMs();
        if (timeoutMs <= 0) return false;
        try {
          return (await this.#store.transaction(variant, { timeoutMs, ...pin })).succeeded;
        } catch (error) {
          if (!(error instanceof RaftError)) throw error;
          // The client reports a refusal that follows a lost response as an unknown outcome.
          if (!(error instanceof RefusedError || error instanceof UnknownOutcomeError)) {
            return false;
          }
        }
      }
      // The nodes are refusing all commands, for example because their disks are full.
      if (this.#options.signal?.aborted === true) return false;
      await new Promise<void>((resolve) => clock.setTimer(resolve, RECORD_PAUSE_MS));
    }
  }

  #putRunRecordStep({ revision: _revision, ...run }: StoredRun): PutStep {
    const ttlMs = this.#options.withinMs + RETENTION_MS;
    return expiringPut(this.#jobKeys.record, JSON.stringify(run), ttlMs);
  }

  /**
   * Renews the lock's lease to learn the leader's term. Returns undefined if the lease has ended.
   */
  async #fetchLeaderTerm(lock: HeldLock): Promise<Term | undefined> {
    try {
      return (await this.#store.keepLeaseAlive(lock.leaseId, whileHeld(lock))).term;
    } catch (error) {
      if (error instanceof LeaseNotFoundError) return undefined;
      throw error;
    }
  }

  #belongsToRun(last: StoredRun | null): last is StoredRun {
    return last !== null && last.startedAt >= this.#firstRevision;
  }
}

/** Returns the options of a request that waits for as long as the lock is held. */
function whileHeld(lock: HeldLock): { readonly timeoutMs: number; readonly signal: AbortSignal } {
  return { timeoutMs: Infinity, signal: lock.lost };
}

function expiringPut(key: string, value: string, ttlMs: number): PutStep {
  return { put: key, value, lifetime: { type: "ttl", ttlMs } };
}

type JobAttemptOutcome<Result> =
  | OnceOutcome<Result>
  | { readonly state: "threw"; readonly error: unknown }
  /** The lock was lost, or the call was aborted, before the job started. */
  | { readonly state: "notStarted" };

/** If the job throws after it was interrupted, the error is rethrown and no failure is recorded. */
async function runJobUnderLock<Result>(
  scheduled: ScheduledRun,
  lock: HeldLock,
  job: (run: OnceRun) => Result | Promise<Result>,
  signal: AbortSignal | undefined,
): Promise<JobAttemptOutcome<Result>> {
  const isAborted = (): boolean => signal?.aborted === true;
  let run: StoredRun | "outdated";
  try {
    do {
      const state = await scheduled.readJobState(lock);
      const { last } = state;
      if (scheduled.mayHaveMissed(last)) await scheduled.adoptIfCalledInTime(last, lock);
      const outcome = scheduled.outcomeOf(last);
      if (outcome !== "due") return outcome;
      if (isAborted()) return { state: "notStarted" };
      run = await scheduled.recordStart(lock, state);
    } while (run === "outdated");
  } catch (error) {
    if (lock.lost.aborted) return { state: "notStarted" };
    throw error;
  }
  let result: Result;
  try {
    result = await job({ lock, attempt: run.attempts });
  } catch (error) {
    if (lock.lost.aborted || isAborted()) throw error;
    if (!await scheduled.recordResult(run, "failed")) throw error;
    return { state: "threw", error };
  }
  return { state: "ran", result, isKnown: await scheduled.recordResult(run, "done") };
}

/** Validates the arguments early, so that they cannot cause an error after a run has started. */
function checkArguments(options: OnceOptions | undefined, job: unknown): void {
  const { withinMs = NaN, retries = 0 } = options ?? {};
  if (!Number.isInteger(withinMs) || withinMs < 1 || withinMs > WITHIN_MS_MAX) {
    const wanted = `an integer from 1 to ${WITHIN_MS_MAX}`;
    throw new InvalidRequestError(
      `Cannot use ${options?.withinMs} as withinMs: expected ${wanted}`,
    );
  }
  if (!Number.isInteger(retries) || retries < 0) {
    throw new InvalidRequestError(
      `Cannot use ${retries} as retries: expected a non-negative integer`,
    );
  }
  if (typeof job !== "function") {
    throw new InvalidRequestError("Cannot run the job: expected a function after the options");
  }
}

/**
 * Runs a scheduled job only once, even if many hosts call this function.
 *
 * A call that is made no later than `withinMs` after the start of a run waits for that run and
 * returns its outcome. The time of the call counts, even if the caller reaches the cluster up to 24
 * hours later. Runs with the same name never overlap, because they hold the lock of that name.
 *
 * If the host that runs the job crashes or loses the lock, the next caller restarts the job, at
 * most twice. **An interrupted job may already have done its work**, so the job must be idempotent.
 * A job that throws is not run again unless you set `retries`.
 *
 * @throws The error that the job threw in this call, unless a retry succeeded.
 * @throws {AbortedError} If the signal is aborted while the call is waiting.
 * @example
 * ```ts
 * import { runOnce } from "raft";
 *
 * const outcome = await runOnce(store, "report", { withinMs: 600_000 }, async ({ lock }) => {
 *   const response = await fetch("data:,sent", { signal: lock.lost });
 *   return await response.text();
 * });
 * console.log(outcome.state === "ran" ? outcome.result : "another host ran the job");
 * ```
 */
export async function runOnce<Result>(
  store: LockStore,
  name: string,
  options: OnceOptions,
  job: (run: OnceRun) => Result | Promise<Result>,
): Promise<OnceOutcome<Result>> {
  checkLockName(name);
  checkArguments(options, job);
  reportUnknownOptions(options, OPTIONS.runOnce);
  const pinned = { ...options, ...pinCluster() };
  const { retries = 0, withinMs: _withinMs, ...locking } = pinned;
  const { signal } = options;
  const { clock } = options.runtime ?? await detectRuntime();
  const scheduled = new ScheduledRun(store, name, { ...pinned, clock });
  const earlier = scheduled.outcomeOf(await scheduled.firstRead());
  if (earlier !== "due") return earlier;
  let ownFailure: { readonly error: unknown } | undefined;
  for (let request = locking;; request = { ...locking, timeoutMs: Infinity }) {
    const lock = await acquireLock(store, name, { ...request, limit: 1 });
    const attempt = await runJobUnderLock(scheduled, lock, job, signal).finally(() =>
      lock.release()
    );
    if (attempt.state === "notStarted") continue;
    if (attempt.state !== "threw") {
      const hasSucceeded = attempt.state === "ran" || attempt.state === "done";
      if (ownFailure === undefined || hasSucceeded) return attempt;
      throw ownFailure.error;
    }
    if (retries === 0) throw attempt.error;
    ownFailure = attempt;
  }
}
