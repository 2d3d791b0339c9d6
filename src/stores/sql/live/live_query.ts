/**
 * The state of one live SQL query: how long its runs take, and when it may run again.
 *
 * @module
 */
import { LIVE_SQL_RUN_MS_MAX } from "../../../base/limits.ts";
import { SharedQuery } from "../../live_fan_out.ts";

/** A query that takes longer is _costly_, and runs apart from the cheap ones. */
const COSTLY_MS = 20;
/** A busy machine can prolong any run, so one run can raise a query's cost only by this much. */
const COST_GROWTH = { factor: 4, addedMs: 5 };
/** A query ends after this many slow runs in a row. */
const SLOW_RUNS_MAX = 2;
/**
 * The limit for a query that has been fast. Each of its slow runs may have waited in another
 * starved SQLite process, and a node has four of them by default.
 */
const SLOW_RUNS_MAX_AFTER_FAST = 6;
const FAST_MS = LIVE_SQL_RUN_MS_MAX / 2;

export class SqlQuery extends SharedQuery {
  /**
   * The client that subscribed first. The query counts against that client's limit. Undefined
   * stands for the application that embeds the node, which has no limit of its own.
   */
  creator: string | undefined;
  /** The SQL without its literals. The queries of different users usually have the same shape. */
  shape = "";
  /** The expected duration of a run. Null until a run has been measured. */
  costMs: number | null = null;
  /** See live_keys.ts. Only `LiveHints` changes them. */
  keys: readonly number[] = [];
  /** The latest version that probably changes the result. */
  hintedVersion = -1;
  /** The `changeCount` of the result for which the keys were last traced. */
  tracedChangeCount = 0;
  isRunning = false;
  pausedUntilMs = 0;
  /** The number of consecutive runs that reached the time limit. */
  slowRunCount = 0;
  /** The number of consecutive runs that reached the memory limit. */
  outOfMemoryCount = 0;
  failingSinceMs: number | null = null;
  #hasBeenFast = false;

  /** False after the last subscriber has left. The fan-out has then removed the query. */
  get hasSubscribers(): boolean {
    return this.groups.size > 0;
  }

  /** True if a subscriber needs a new run for its first result. */
  get isAwaited(): boolean {
    return this.awaitedPosition !== null && this.position < this.awaitedPosition;
  }

  get isCostly(): boolean {
    return this.costMs !== null && this.costMs > COSTLY_MS;
  }

  get isCheap(): boolean {
    return this.costMs !== null && this.costMs <= COSTLY_MS;
  }

  get needsTrace(): boolean {
    return this.isCheap && this.tracedChangeCount < this.changeCount;
  }

  get isTooSlow(): boolean {
    return this.slowRunCount >= (this.#hasBeenFast ? SLOW_RUNS_MAX_AFTER_FAST : SLOW_RUNS_MAX);
  }

  /**
   * Call this for each run that has finished, or has reached the time limit. `shapeCostMs` is the
   * cost of another query of the same shape. It replaces the missing history of a new query.
   */
  recordRun(ranMs: number, shapeCostMs: number = Infinity): void {
    const costMsMax = COST_GROWTH.factor * (this.costMs ?? shapeCostMs) + COST_GROWTH.addedMs;
    this.costMs = Math.min(ranMs, costMsMax);
    this.slowRunCount = ranMs >= LIVE_SQL_RUN_MS_MAX ? this.slowRunCount + 1 : 0;
    this.#hasBeenFast ||= ranMs < FAST_MS;
  }

  /**
   * Every lane checks this before a run. Results cannot go back in time, because only one run is in
   * flight, and because it starts at a later version than the previous result.
   */
  canRun(version: number, nowMs: number): boolean {
    if (this.isRunning || this.position >= version) return false;
    // The pause after a failure also applies to a waiting subscriber.
    const skipsPause = this.isAwaited && this.failingSinceMs === null;
    return skipsPause || this.pausedUntilMs <= nowMs;
  }
}
