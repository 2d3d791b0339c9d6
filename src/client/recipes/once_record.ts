/**
 * The keys in which `runOnce` records the last run of a job. They are not under the lock's prefix
 * `NAME/`, because etcd clients would treat keys there as lock holders.
 *
 * - `NAME.once` holds the record as JSON. If a new holder of the lock finds the state "running",
 *   the previous run was interrupted.
 * - `NAME.once.span` is written at the start of a run, and expires after `withinMs`.
 * - `NAME.once.not-done` and `NAME.once.not-failed` are markers. Both are written at the start of a
 *   run. A full store rejects writes but accepts deletions, so the result is then recorded by
 *   deleting one marker. The expiry time of a marker also gives the start of the run on the
 *   cluster's clock.
 *
 * Older versions use only the first two keys, and ignore the markers and the optional fields. The
 * markers therefore belong to a record only if that record has `withinMs`.
 *
 * @module
 */
import { RefusedError } from "../../base/errors.ts";
import type { Index, Term } from "../../base/types.ts";
import type { KvItem } from "../../wire/key_value/kv_messages.ts";
import type { Compare } from "../key_value/transaction.ts";
import type { QueryOptions } from "../proposer.ts";
import { lockPlaces, type LockStore } from "./lock.ts";

export const RECORD_SUFFIX = ".once";

/** How long the result and the markers are retained beyond `withinMs`, for late hosts. */
export const RETENTION_MS: number = 24 * 60 * 60 * 1000;

export interface JobKeys {
  readonly record: string;
  readonly span: string;
  readonly markers: { readonly done: string; readonly failed: string };
}

/** The content of `NAME.once`. */
export interface RunRecord {
  readonly state: "running" | "done" | "failed" | "abandoned";
  /** The lock value of the host that started the run. */
  readonly by: string;
  /** How many attempts were started for this scheduled run, and how many of them failed. */
  readonly attempts: number;
  readonly failures: number;
  /** The revision at which the run started. Absent if it equals the revision of the key. */
  readonly startedAt?: Index;
  /** The TTL of the span key. Older versions omit this field and the next two. */
  readonly withinMs?: number;
  /** The start time of the run, on the wall clock of the host that ran the job. */
  readonly startedWallMs?: number;
  /** The leader's term just before the start. The cluster's clock does not stop within a term. */
  readonly term?: Term;
}

export interface StoredRun extends RunRecord {
  readonly startedAt: Index;
  readonly revision: Index;
}

/** The keys of a job, read at one revision. */
export interface JobState {
  /** Its state includes a result that was recorded only by deleting a marker. */
  readonly last: StoredRun | null;
  /** True if the last run started less than `withinMs` ago. */
  readonly startedRecently: boolean;
  readonly revision: Index;
  /** Transaction conditions that are true until the record or a marker changes. */
  readonly unchangedConditions: readonly Compare[];
}

const STATES: readonly unknown[] = ["running", "done", "failed", "abandoned"];

/** Returns the keys in which `runOnce` stores the state of a job. */
export function jobKeys(name: string): JobKeys {
  const record = `${name}${RECORD_SUFFIX}`;
  const markers = { done: `${record}.not-done`, failed: `${record}.not-failed` };
  return { record, span: `${record}.span`, markers };
}

/**
 * Parses the stored record of a job's run. Returns null if the key holds something other than a
 * record.
 */
export function parseRun({ revision, value }: KvItem): StoredRun | null {
  try {
    const run: RunRecord = JSON.parse(new TextDecoder().decode(value));
    const isRun = STATES.includes(run.state) &&
      [run.attempts, run.failures].every(Number.isInteger);
    // A record that was imported from another cluster may contain a future revision.
    const startedAt = Math.min(run.startedAt ?? revision, revision);
    return isRun ? { ...run, startedAt, revision } : null;
  } catch {
    return null;
  }
}

/** Reads the last run of a job, with the conditions that detect a later change of that state. */
export async function readJob(
  store: Pick<LockStore, "transaction">,
  name: string,
  options: QueryOptions,
): Promise<JobState> {
  const { record, span, markers } = jobKeys(name);
  const keys = [record, markers.done, markers.failed];
  const steps = [...keys, span].map((key) => ({ get: key }));
  const { revision, results } = await store.transaction({ then: steps }, options);
  const [item, notDone, notFailed, spanItem] = results;
  let last = item ? parseRun(item) : null;
  if (item && last === null) {
    throw new RefusedError(`Cannot store the job's run record in the key "${record}"`, [
      "the key already contains other data",
    ], { fix: ["give the job another name"] });
  }
  if (last?.state === "running" && last.withinMs !== undefined) {
    if (!notDone && notFailed) last = { ...last, state: "done" };
    if (notDone && !notFailed) last = { ...last, state: "failed", failures: last.failures + 1 };
  }
  const unchangedConditions = keys.map((key, at) => ({
    key,
    revision: results[at]?.revision ?? 0,
  }));
  return { last, startedRecently: Boolean(spanItem), revision, unchangedConditions };
}

/**
 * Reads the state of a job like `readJob`, and detects an interrupted run. A run is interrupted if
 * its state is "running" but its lock is free.
 */
export async function inspectJob(
  store: LockStore,
  name: string,
  options: QueryOptions,
): Promise<{ readonly state: JobState; readonly isInterrupted: boolean }> {
  const first = await readJob(store, name, options);
  if (first.last?.state !== "running" || (await lockPlaces(store, name, options)).length > 0) {
    return { state: first, isInterrupted: false };
  }
  // The run may have ended between the two reads.
  const state = await readJob(store, name, options);
  const { last } = state;
  return {
    state,
    isInterrupted: last?.state === "running" && last.revision === first.last.revision,
  };
}

/** Deletes all keys of a job. Returns false, and deletes nothing, if `state` is out of date. */
export async function resetJob(
  store: Pick<LockStore, "transaction">,
  name: string,
  { state, ...options }: QueryOptions & { readonly state: JobState },
): Promise<boolean> {
  const { record, span, markers } = jobKeys(name);
  const then = [record, span, markers.done, markers.failed].map((key) => ({ delete: key }));
  return (await store.transaction({ compare: state.unchangedConditions, then }, options)).succeeded;
}

/** Returns the start time of a run on its host's wall clock, or null if it is unknown. */
export function startedWallMsOf(run: RunRecord): number | null {
  const wallMs = run.startedWallMs ?? parseHolderStartMs(run.by);
  return typeof wallMs === "number" && !Number.isNaN(new Date(wallMs).getTime()) ? wallMs : null;
}

/** Older versions of `raft once` record only the start of the process, in the lock value. */
function parseHolderStartMs(by: string): number | null {
  try {
    const { since } = JSON.parse(by);
    return typeof since === "string" ? Date.parse(since) : null;
  } catch {
    return null;
  }
}
