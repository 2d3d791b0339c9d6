/**
 * Limits how long a subscriber waits in silence for the first result of a live SQL query. Clients
 * wait for five seconds by default. Without any response, they would report a lost quorum, so the
 * node refuses the subscriber as overload before that.
 *
 * The client then tries again. It remembers the refusal, and reports it if its time runs out. Its
 * second attempt therefore waits without a limit, because repeated refusals would only add load.
 *
 * @module
 */
import { OverloadedError } from "../../../base/errors.ts";
import { LIVE_SQL_QUERIES_MAX } from "../../../base/limits.ts";
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { LiveFanOut } from "../../live_fan_out.ts";
import type { WatchHost, WatchReader } from "../../../core/state_machine/machine_watches.ts";
import { WAVE_TIMEOUT_MS } from "./lane.ts";
import { keyOfText } from "./live_keys.ts";
import type { SqlQuery } from "./live_query.ts";

const WAIT_MS = 3_000;

export class FirstResults {
  readonly #clock: WatchHost["clock"];
  readonly #fanOut: LiveFanOut<SqlQuery>;
  readonly #timers = new Map<SqlQuery, TimerHandle>();
  /** For each connection, the hashes of the refused queries that it has not requested again. */
  readonly #refusedQueries = new WeakMap<WatchReader, Set<number>>();

  constructor(clock: WatchHost["clock"], fanOut: LiveFanOut<SqlQuery>) {
    this.#clock = clock;
    this.#fanOut = fanOut;
  }

  /** Call this for a new subscriber that needs a run. */
  beginWait(query: SqlQuery, reader: WatchReader): void {
    const isSecondAttempt = this.#refusedQueries.get(reader)?.delete(keyOfText(query.text));
    if (!isSecondAttempt && !this.#timers.has(query)) this.#startTimer(query);
  }

  /** Call this after the query has a new result, or has lost its last subscriber. */
  endWait(query: SqlQuery): void {
    const timer = this.#timers.get(query);
    if (timer === undefined) return;
    this.#clock.clearTimer(timer);
    this.#timers.delete(query);
    // A subscriber that has arrived during the run needs another one.
    if (query.hasSubscribers && query.isAwaited) this.#startTimer(query);
  }

  #startTimer(query: SqlQuery): void {
    const after = (delayMs: number, action: () => void): void =>
      void this.#timers.set(query, this.#clock.setTimer(action, delayMs));
    after(WAIT_MS, () => {
      // A run that has started may finish.
      if (query.isRunning) after(WAVE_TIMEOUT_MS, () => this.#refuse(query));
      else this.#refuse(query);
    });
  }

  #refuse(query: SqlQuery): void {
    this.#timers.delete(query);
    for (const reader of query.groups.keys()) {
      const refused = this.#refusedQueries.get(reader) ?? new Set<number>();
      if (refused.size >= LIVE_SQL_QUERIES_MAX) refused.clear();
      this.#refusedQueries.set(reader, refused.add(keyOfText(query.text)));
    }
    const error = new OverloadedError(
      "Cannot start the subscription yet: this node's SQLite processes are busy",
      { fix: ["try again, use another node, or add indexes for the slow live queries"] },
    );
    this.#fanOut.failWaiting(query, error);
  }
}
