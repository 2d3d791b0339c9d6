/**
 * A job that runs once per occasion, however many machines are told to run it.
 *
 * Runs take turns by the lock of their name. Two keys lie beside that, not below it, where clients
 * of etcd would take them for holders:
 *
 * - `NAME.once` says how the last run stands. Who holds the lock and reads "running" knows that it
 *   was cut short.
 * - `NAME.once.span` is put with each start, and lives for the span of the occasion.
 *
 * A run counts for whoever came while its span was there, or before it began: both are told by
 * revisions, so no clock matters but that of the cluster.
 *
 * @module
 */
import { checkNames } from "../../checks.ts";
import { InvalidRequestError, RaftError, RefusedError } from "../../errors.ts";
import type { Index } from "../../types.ts";
import type { KvItem } from "../../wire/messages/kv_messages.ts";
import { OPTIONS } from "../known_options.ts";
import type { QueryOptions } from "../proposer.ts";
import {
  acquireLock,
  checkLockName,
  type HeldLock,
  type LockOptions,
  type LockStore,
} from "./lock.ts";

/** How often a job is begun anew after it was cut short. */
export const RESTARTS_MAX = 2;
/** The longest span of an occasion, in milliseconds: five years. */
export const WITHIN_MS_MAX: number = 5 * 365 * 24 * 60 * 60 * 1000;
/** How long the end of a run is kept beyond its span, for who waits and was cut off. */
const KEPT_MS = 24 * 60 * 60 * 1000;
/** How long it is tried to tell the cluster of that end. */
const TELL_MS_MAX = 10 * 60 * 1000;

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
  };

/** What `NAME.once` holds. */
interface LastRun {
  readonly state: "running" | "done" | "failed" | "abandoned";
  readonly by: string;
  /** How many runs of this occasion were begun, and how many of them failed. */
  readonly attempts: number;
  readonly failures: number;
  /** The revision of its start; missing while that is the revision of the key. */
  readonly startedAt?: Index;
}

/** The same as it was read. */
interface ReadRun extends Required<LastRun> {
  readonly revision: Index;
}

const STATES: readonly unknown[] = ["running", "done", "failed", "abandoned"];

/** One who has come for an occasion. */
class Occasion {
  readonly #store: LockStore;
  readonly #key: string;
  readonly #options: OnceOptions;
  /** A run counts for it that began at this revision or later. */
  #from: Index = 0;

  constructor(store: LockStore, name: string, options: OnceOptions) {
    this.#store = store;
    this.#key = `${name}.once`;
    this.#options = options;
  }

  /** Notes when it has come; returns the last run. */
  async arrive(): Promise<ReadRun | null> {
    const { signal, timeoutMs } = this.#options;
    const { revision, results } = await this.#store.transaction(
      { then: [{ get: this.#key }, { get: `${this.#key}.span` }] },
      { signal, ...(timeoutMs === undefined ? {} : { timeoutMs }) },
    );
    const [item = null, span] = results;
    const last = this.#parse(item);
    // Not the revision of the span: that is another one where the keys were deleted and put back.
    this.#from = span && last ? last.startedAt : revision + 1;
    return last;
  }

  /** The last run of this name. */
  async read(options: QueryOptions): Promise<ReadRun | null> {
    return this.#parse(await this.#store.getItem(this.#key, options));
  }

  /** How a run has ended the occasion; null where it has not. */
  outcomeOf(last: ReadRun | null): OnceOutcome<never> | null {
    if (!this.#counts(last) || last.state === "running") return null;
    const isRetried = last.state === "failed" && last.failures <= (this.#options.retries ?? 0);
    return isRetried ? null : { state: last.state, by: last.by };
  }

  /** Begins the run behind `last`, or gives it up; null where it is to be looked again. */
  async begin(lock: HeldLock, last: ReadRun | null): Promise<ReadRun | null> {
    const { attempts, failures } = this.#counts(last) ? last : { attempts: 0, failures: 0 };
    const send = { timeoutMs: Infinity, signal: lock.lost };
    if (attempts - failures > RESTARTS_MAX) {
      await this.end({ ...last!, state: "abandoned" }, send);
      return null;
    }
    const by = new TextDecoder().decode(lock.value);
    const run = { state: "running", by, attempts: attempts + 1, failures } as const;
    const lifetime = { type: "ttl", ttlMs: this.#options.withinMs } as const;
    const { succeeded, revision } = await this.#store.transaction({
      compare: [lock.isHeld, { key: this.#key, revision: last?.revision ?? 0 }],
      then: [
        { put: this.#key, value: JSON.stringify(run) },
        { put: `${this.#key}.span`, value: "", lifetime },
      ],
    }, send);
    return succeeded ? { ...run, startedAt: revision, revision } : null;
  }

  /** Tells how a run has ended, without need of the lock; false where another one has begun. */
  async end({ revision, ...run }: ReadRun, send: QueryOptions): Promise<boolean> {
    const ttlMs = this.#options.withinMs + KEPT_MS;
    const { succeeded } = await this.#store.transaction({
      compare: [{ key: this.#key, revision }],
      then: [{ put: this.#key, value: JSON.stringify(run), lifetime: { type: "ttl", ttlMs } }],
    }, send);
    return succeeded;
  }

  #counts(last: ReadRun | null): last is ReadRun {
    return last !== null && last.startedAt >= this.#from;
  }

  #parse(item: KvItem | null): ReadRun | null {
    if (item === null) return null;
    const { revision, value } = item;
    try {
      const run: LastRun = JSON.parse(new TextDecoder().decode(value));
      const isRun = STATES.includes(run.state) &&
        [run.attempts, run.failures].every(Number.isInteger);
      // One that was imported from another cluster may name a revision that is yet to come here.
      const startedAt = Math.min(run.startedAt ?? revision, revision);
      if (isRun) return { ...run, startedAt, revision };
    } catch {
      // Said below.
    }
    throw new RefusedError(`Cannot note the run in the key "${this.#key}"`, [
      "it holds something else",
    ], { fix: ["give the job another name"] });
  }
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
  let run: ReadRun | null = null;
  try {
    while (run === null) {
      const last = await occasion.read({ timeoutMs: Infinity, signal: lock.lost });
      const outcome = occasion.outcomeOf(last);
      if (outcome !== null) return outcome;
      if (signal?.aborted === true) return null;
      run = await occasion.begin(lock, last);
    }
  } catch (error) {
    if (lock.lost.aborted) return null;
    throw error;
  }
  const tell = (ended: ReadRun): Promise<boolean> =>
    occasion.end(ended, { timeoutMs: TELL_MS_MAX }).catch((error) => {
      if (error instanceof RaftError) return false;
      throw error;
    });
  let result: Result;
  try {
    result = await job({ lock, attempt: run.attempts });
  } catch (error) {
    if (lock.lost.aborted || signal?.aborted === true) throw error;
    if (!await tell({ ...run, state: "failed", failures: run.failures + 1 })) throw error;
    return { state: "threw", error };
  }
  return { state: "ran", result, isKnown: await tell({ ...run, state: "done" }) };
}

/** Refuses what would be found wrong only after a run has begun. */
function checkWish(options: OnceOptions | undefined, job: unknown): void {
  const { withinMs = NaN, retries = 0 } = options ?? {};
  if (!Number.isInteger(withinMs) || withinMs < 1 || withinMs > WITHIN_MS_MAX) {
    const wanted = `an integer from 1 to ${WITHIN_MS_MAX}`;
    throw new InvalidRequestError(`Cannot use ${options?.withinMs} as withinMs: want ${wanted}`);
  }
  if (!Number.isInteger(retries) || retries < 0) {
    throw new InvalidRequestError(`Cannot use ${retries} as retries: want an integer from 0 on`);
  }
  if (typeof job !== "function") {
    throw new InvalidRequestError("Cannot run the job: want a function behind the options");
  }
}

/**
 * Runs a job once per occasion. Whoever comes within `withinMs` of the start of a run, or before
 * it, waits for that run and is told how it has ended. Runs of one name never overlap, as they hold
 * its lock.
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
  const occasion = new Occasion(store, name, options);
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
