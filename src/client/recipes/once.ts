/**
 * A job that runs once per occasion, however many machines are told to run it.
 *
 * Runs take turns by the lock of their name, and the last one is recorded: see once_record.ts.
 *
 * A run counts for every caller that called before its span expired. Usually the caller sees the
 * span itself, and revisions decide. A caller that reached the cluster late needs clocks: see
 * once_lateness.ts.
 *
 * @module
 */
import { checkNames } from "../../base/checks.ts";
import {
  InvalidRequestError,
  RaftError,
  RefusedError,
  UnknownOutcomeError,
} from "../../base/errors.ts";
import { detectRuntime } from "../../base/runtime/detect.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Index, Term } from "../../base/types.ts";
import { LeaseNotFoundError } from "../key_value/key_value_answer.ts";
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

/** How often a job is begun anew after it was cut short. */
export const RESTARTS_MAX = 2;
/** The longest span of an occasion, in milliseconds: five years. */
export const WITHIN_MS_MAX: number = 5 * 365 * 24 * 60 * 60 * 1000;
/** How long the result of a run is retried, and the pause after the cluster has refused it. */
const RECORD_MS_MAX = 10 * 60 * 1000;
const RECORD_PAUSE_MS = 1_000;
/** A caller is late if its first request takes longer than this. */
const LATE_MS = 500;

/** The options of {@linkcode runOnce}; `signal` also says that this process is about to end. */
export interface OnceOptions extends LockOptions {
  /**
   * The span of an occasion from the start of a run, in milliseconds of the cluster's clock: more
   * than the machines come apart, and far less than the time to the next occasion, for that clock
   * stands still while the cluster has no leader.
   */
  readonly withinMs: number;
  /** How often a job that throws is begun again, by who waits next; never unless given. */
  readonly retries?: number;
}

/** What a job is told. */
export interface OnceRun {
  /** Held while it runs. Once it is `lost`, another machine may begin anew. */
  readonly lock: HeldLock;
  /** From 1 on. Above that, an earlier run may have done some of the work, or all of it. */
  readonly attempt: number;
}

/** What has become of an occasion. */
export type OnceOutcome<Result> =
  | {
    /** The job ran here. */
    readonly state: "ran";
    /** What it has returned. */
    readonly result: Result;
    /** False where the cluster has not heard of that in time: it may run again. */
    readonly isKnown: boolean;
  }
  | {
    /** It ran elsewhere, or failed there; or it was cut short three times, and is given up. */
    readonly state: "done" | "failed" | "abandoned";
    /** The `value` of who ran it last. */
    readonly by: string;
    /**
     * Present if, by wall clocks, this call was made more than `withinMs` after that run started.
     * Either the cluster's clock stopped during an outage and a scheduled run was skipped, or the
     * clock of a host is wrong.
     */
    readonly isOverdue?: true;
  };

/** One caller's view of a scheduled run. */
class Occasion {
  readonly #store: LockStore;
  readonly #caller: Caller;
  readonly #keys: JobKeys;
  readonly #options: OnceOptions;
  /** A run counts for the caller if it started at this revision or later. */
  #from: Index = 0;
  /** How long the first request took. */
  #delayMs = 0;

  constructor(store: LockStore, name: string, options: OnceOptions & { readonly clock: Clock }) {
    const { clock, withinMs } = options;
    this.#store = store;
    this.#caller = {
      name,
      withinMs,
      clock,
      calledAtMs: clock.nowMs(),
      calledWallMs: clock.wallMs(),
    };
    this.#keys = jobKeys(name);
    this.#options = options;
  }

  /** Notes when the caller reached the cluster; returns the last run. */
  async arrive(): Promise<StoredRun | null> {
    const { signal, timeoutMs } = this.#options;
    const { name, clock, calledAtMs } = this.#caller;
    const send = { signal, ...(timeoutMs === undefined ? {} : { timeoutMs }) };
    const { last, hasSpan, revision } = await readJob(this.#store, name, send);
    this.#delayMs = clock.nowMs() - calledAtMs;
    // Not the revision of the span: that is another one where the keys were deleted and put back.
    this.#from = hasSpan && last ? last.startedAt : revision + 1;
    return last;
  }

  /** Reads the job while holding its lock. For a late caller, decides if the last run counts. */
  async read(lock: HeldLock): Promise<JobState> {
    const options = { timeoutMs: Infinity, signal: lock.lost };
    const state = await readJob(this.#store, this.#caller.name, options);
    const { last } = state;
    if (last === null || last.startedAt >= this.#from || this.#delayMs <= LATE_MS) return state;
    // This write also brings the clock of a follower up to date, in case one serves the next read.
    const term = await this.#currentTerm(lock);
    const source = { store: this.#store, term, delayMs: this.#delayMs, options };
    if (await calledInTime(this.#caller, last, source)) this.#from = last.startedAt;
    return state;
  }

  /** How a run has ended the occasion; null where it has not. */
  outcomeOf(last: StoredRun | null): OnceOutcome<never> | null {
    if (!this.#counts(last) || last.state === "running") return null;
    if (last.state === "failed" && last.failures <= (this.#options.retries ?? 0)) return null;
    const outcome = { state: last.state, by: last.by };
    const isOverdue = (wallMsAfterSpan(this.#caller, last) ?? 0) > 0;
    return isOverdue ? { ...outcome, isOverdue } : outcome;
  }

  /** Records the start of a run, or abandons the last one. Null if the caller must read again. */
  async begin(lock: HeldLock, { last, unchanged }: JobState): Promise<StoredRun | null> {
    const { attempts, failures } = this.#counts(last) ? last : { attempts: 0, failures: 0 };
    const send = { timeoutMs: Infinity, signal: lock.lost };
    if (attempts - failures > RESTARTS_MAX) {
      const then = [this.#resultStep({ ...last!, state: "abandoned" })];
      await this.#store.transaction({ compare: unchanged, then }, send);
      return null;
    }
    const { withinMs, clock } = this.#caller;
    const term = await this.#currentTerm(lock);
    const run: RunRecord = {
      state: "running",
      by: new TextDecoder().decode(lock.value),
      attempts: attempts + 1,
      failures,
      withinMs,
      startedWallMs: clock.wallMs(),
      ...(term === undefined ? {} : { term }),
    };
    const { record, span, markers } = this.#keys;
    const { succeeded, revision } = await this.#store.transaction({
      compare: [lock.isHeld, ...unchanged],
      then: [
        { put: record, value: JSON.stringify(run) },
        expiringPut(span, { value: "", ttlMs: withinMs }),
        expiringPut(markers.done, { value: "", ttlMs: withinMs + RETENTION_MS }),
        expiringPut(markers.failed, { value: "", ttlMs: withinMs + RETENTION_MS }),
      ],
    }, send);
    return succeeded ? { ...run, startedAt: revision, revision } : null;
  }

  /**
   * Records the result of a run. This does not need the lock. Returns false if another run has
   * started, or if the cluster has not accepted the result in time.
   */
  async end(run: StoredRun, state: "done" | "failed"): Promise<boolean> {
    const { clock } = this.#caller;
    const isOwn = { key: this.#keys.record, revision: run.revision };
    const marker = this.#keys.markers[state];
    const failures = run.failures + (state === "failed" ? 1 : 0);
    const ways: readonly Transaction[] = [
      // No deletion here: `raft undelete` would list one for every run.
      { compare: [isOwn], then: [this.#resultStep({ ...run, state, failures })] },
      // A full store rejects the first transaction, and accepts this one.
      { compare: [isOwn, { key: marker, exists: true }], then: [{ delete: marker }] },
    ];
    const deadlineMs = clock.nowMs() + RECORD_MS_MAX;
    for (;;) {
      for (const way of ways) {
        const timeoutMs = deadlineMs - clock.nowMs();
        if (timeoutMs <= 0) return false;
        try {
          return (await this.#store.transaction(way, { timeoutMs })).succeeded;
        } catch (error) {
          if (!(error instanceof RaftError)) throw error;
          // The client reports a refusal that follows a lost response as an unknown outcome.
          if (!(error instanceof RefusedError || error instanceof UnknownOutcomeError)) {
            return false;
          }
        }
      }
      // The nodes refuse every command, for example until their disks have free space again.
      if (this.#options.signal?.aborted === true) return false;
      await new Promise<void>((resolve) => clock.setTimer(resolve, RECORD_PAUSE_MS));
    }
  }

  #resultStep({ revision: _revision, ...run }: StoredRun): PutStep {
    const ttlMs = this.#options.withinMs + RETENTION_MS;
    return expiringPut(this.#keys.record, { value: JSON.stringify(run), ttlMs });
  }

  /** Renews the lock to learn the leader's term. Undefined if the lock is gone. */
  async #currentTerm({ leaseId, lost }: HeldLock): Promise<Term | undefined> {
    try {
      return (await this.#store.keepLeaseAlive(leaseId, { timeoutMs: Infinity, signal: lost }))
        .term;
    } catch (error) {
      if (error instanceof LeaseNotFoundError) return undefined;
      throw error;
    }
  }

  #counts(last: StoredRun | null): last is StoredRun {
    return last !== null && last.startedAt >= this.#from;
  }
}

function expiringPut(
  key: string,
  { value, ttlMs }: { readonly value: string; readonly ttlMs: number },
): PutStep {
  return { put: key, value, lifetime: { type: "ttl", ttlMs } };
}

/** How a turn with the lock has ended; null where it was lost before anything was run. */
type Turn<Result> =
  | OnceOutcome<Result>
  | { readonly state: "threw"; readonly error: unknown }
  | null;

/** Runs the job, unless the occasion is over; throws what one throws that is cut short. */
async function takeTurn<Result>(
  occasion: Occasion,
  { lock, job, signal }: {
    readonly lock: HeldLock;
    readonly job: (run: OnceRun) => Result | Promise<Result>;
    readonly signal: AbortSignal | undefined;
  },
): Promise<Turn<Result>> {
  let run: StoredRun | null = null;
  try {
    while (run === null) {
      const state = await occasion.read(lock);
      const outcome = occasion.outcomeOf(state.last);
      if (outcome !== null) return outcome;
      if (signal?.aborted === true) return null;
      run = await occasion.begin(lock, state);
    }
  } catch (error) {
    if (lock.lost.aborted) return null;
    throw error;
  }
  let result: Result;
  try {
    result = await job({ lock, attempt: run.attempts });
  } catch (error) {
    if (lock.lost.aborted || signal?.aborted === true) throw error;
    if (!await occasion.end(run, "failed")) throw error;
    return { state: "threw", error };
  }
  return { state: "ran", result, isKnown: await occasion.end(run, "done") };
}

/** Refuses what would be found wrong only after a run has begun. */
function checkWish(options: OnceOptions | undefined, job: unknown): void {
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
 * Runs a job once per occasion. Whoever comes within `withinMs` of the start of a run, or before
 * it, waits for that run and is told how it has ended. Runs of one name never overlap, as they hold
 * its lock. The time of the call decides, even if the caller reaches the cluster up to 24 hours
 * later.
 *
 * Where the machine of a run dies or loses the lock, the next one begins anew, twice at most. **A
 * job that was cut short may have been done**, so it has to bear being repeated. One that throws
 * is not repeated, unless `retries` says so.
 *
 * @throws What the job has thrown here, unless a later run has done it.
 * @throws {AbortedError} If its signal gave up waiting.
 * @example
 * ```ts
 * import { runOnce } from "raft";
 *
 * const outcome = await runOnce(store, "report", { withinMs: 600_000 }, async ({ lock }) => {
 *   const answer = await fetch("data:,sent", { signal: lock.lost });
 *   return await answer.text();
 * });
 * console.log(outcome.state === "ran" ? outcome.result : "another machine had it");
 * ```
 */
export async function runOnce<Result>(
  store: LockStore,
  name: string,
  options: OnceOptions,
  job: (run: OnceRun) => Result | Promise<Result>,
): Promise<OnceOutcome<Result>> {
  checkLockName(name);
  checkWish(options, job);
  checkNames(options, OPTIONS.runOnce);
  const { retries = 0, withinMs: _withinMs, ...locking } = options;
  const { signal } = options;
  const { clock } = options.runtime ?? await detectRuntime();
  const occasion = new Occasion(store, name, { ...options, clock });
  let outcome: OnceOutcome<Result> | null = occasion.outcomeOf(await occasion.arrive());
  let own: { readonly error: unknown } | null = null;
  for (let wish = locking; outcome === null; wish = { ...locking, timeoutMs: Infinity }) {
    const lock = await acquireLock(store, name, wish);
    const turn = await takeTurn(occasion, { lock, job, signal }).finally(() => lock.release());
    if (turn?.state !== "threw") outcome = turn;
    else if (retries === 0) throw turn.error;
    else own = turn;
  }
  if (own !== null && outcome.state !== "ran" && outcome.state !== "done") throw own.error;
  return outcome;
}
