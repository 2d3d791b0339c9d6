/**
 * Runs the live SQL queries of one node. A _live query_ is a `SELECT` whose subscribers receive a
 * new result whenever it changes. This file decides when each query runs. `LiveFanOut` keeps the
 * subscribers, and sends them the results.
 *
 * The database's _version_ grows with each applied change. A query's `position` is the version of
 * its last result, and the query is _outdated_ if the database is newer. Raft replicates pages,
 * which do not show their table, so every change makes every query outdated.
 *
 * Outdated queries run concurrently, in groups called _waves_. On the leader, a result must wait
 * until Raft has committed the writes that it has seen, and a wave shares that wait. Two delays
 * leave time for ordinary requests: the node _rests_ after each wave, and each query _pauses_ after
 * its own run.
 *
 * A run is never forwarded to the leader. The leader's result could be newer than the next local
 * one, so subscribers would see the data go back in time.
 *
 * @module
 */
import { InvalidRequestError, OverloadedError, RaftError } from "../../../base/errors.ts";
import {
  CLIENT_SHARE,
  LIVE_SQL_QUERIES_MAX,
  LIVE_SQL_RESULT_BYTES_MAX,
  LIVE_SQL_RUN_MS_MAX,
} from "../../../base/limits.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import { LiveFanOut, SharedQuery } from "../../../core/state_machine/live_fan_out.ts";
import type {
  LocalCalls,
  WatchHandle,
  WatchHost,
  WatchReader,
} from "../../../core/state_machine/machine_watches.ts";
import type { SqlLimits } from "../protocol/sql_limits.ts";
import { encodeLiveCall, readLiveReply, readLiveStatement } from "./live_statement.ts";

const WAVE_SIZE_MAX = 32;
/** If a wave takes longer than this, the next one has half the size. */
const WAVE_MS = 50;
/** A wave is aborted after this time, so that an endless query cannot block the others. */
const WAVE_TIMEOUT_MS = 1.5 * LIVE_SQL_RUN_MS_MAX;
/** The node rests for a multiple of each wave's duration. */
const REST = { factor: 3, minMs: 5, maxMs: 100 };
/** A query pauses for a multiple of each run's duration. */
const PAUSE = { factor: 9, minMs: 50, maxMs: 9 * LIVE_SQL_RUN_MS_MAX };
/** If this node cannot run a query for so long, its subscribers try another node. */
const GIVE_UP_MS = 5_000;
const CLIENT_QUERIES_MAX = LIVE_SQL_QUERIES_MAX * CLIENT_SHARE;

interface Machine {
  readonly databaseVersion: number;
  readonly limits: Pick<SqlLimits, "followerReads">;
}

interface WaveTiming {
  readonly signal: AbortSignal;
  /**
   * Distinguishes a slow query from a stalled node. A timer is due halfway through the time limit
   * of a run. If it fires before that limit, the event loop was working, and this becomes true.
   */
  wasResponsive: boolean;
}

class SqlQuery extends SharedQuery {
  /**
   * The client that subscribed first. The query counts against its `CLIENT_QUERIES_MAX`. Undefined
   * stands for the application that embeds the node, which has no limit of its own.
   */
  creator: string | undefined;
  hasRun = false;
  pausedUntilMs = 0;
  /** The number of consecutive runs that reached the time limit. */
  slowRunCount = 0;
  failingSinceMs: number | null = null;
}

export class LiveSql {
  /** False until the cluster has upgraded to a data format that supports live SQL queries. */
  isOn = false;
  readonly fanOut: LiveFanOut<SqlQuery> = new LiveFanOut({
    resultBytesMax: LIVE_SQL_RESULT_BYTES_MAX,
    createQuery: (text, { clientName }) => this.#createQuery(text, clientName),
    onQueryRemoved: ({ creator }) => this.#releaseSlot(creator),
  });
  readonly #machine: Machine;
  readonly #queryCountByClient = new Map<string, number>();
  #host!: WatchHost;
  #calls!: LocalCalls;
  #isRefreshing = false;
  /** The last version at which no query was outdated. */
  #refreshedVersion = -1;
  #waveSize = 1;
  /**
   * Queries that have never run normally go first, because their subscribers have no result yet.
   * After a wave of only such queries, the others go first, so that they cannot starve.
   */
  #prefersNewQueries = true;

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  useHost(host: WatchHost): void {
    this.#host = host;
  }

  useCalls(calls: LocalCalls): void {
    this.#calls = calls;
  }

  /** Adds a subscriber on the connection `reader`. Equal statements share one query. */
  open(subscription: Uint8Array, reader: WatchReader, requestId: number): WatchHandle {
    const text = readLiveStatement(subscription);
    if (!this.#runsReads) throw followerReadsOffError();
    const startPosition = this.#machine.databaseVersion;
    const { query, handle } = this.fanOut.subscribe(text, reader, { requestId, startPosition });
    this.fanOut.sendStoredResult(query, reader);
    // This includes a new query, whose position is -1. The fan-out does not send an outdated result
    // to the new subscriber.
    if (query.position < startPosition) void this.#refreshQueries();
    return handle;
  }

  /** Call this after entries were applied or a snapshot was restored. */
  applied(): void {
    if (this.fanOut.count === 0 || this.#machine.databaseVersion === this.#refreshedVersion) return;
    void this.#refreshQueries();
  }

  sendNext(): boolean {
    return this.fanOut.sendNext(this.#host.clock);
  }

  get #runsReads(): boolean {
    return this.#machine.limits.followerReads !== false || this.#calls.isLeader();
  }

  #createQuery(text: string, client: string | undefined): SqlQuery {
    if (this.fanOut.queries.size >= LIVE_SQL_QUERIES_MAX) {
      throw tooManyQueriesError(LIVE_SQL_QUERIES_MAX, "its clients");
    }
    this.#reserveSlot(client);
    const query = new SqlQuery(text);
    query.creator = client;
    return query;
  }

  #reserveSlot(client: string | undefined): void {
    if (client === undefined) return;
    const count = this.#queryCountByClient.get(client) ?? 0;
    if (count >= CLIENT_QUERIES_MAX) throw tooManyQueriesError(count, `the client ${client}`);
    this.#queryCountByClient.set(client, count + 1);
  }

  #releaseSlot(client: string | undefined): void {
    if (client === undefined) return;
    const count = this.#queryCountByClient.get(client)! - 1;
    if (count === 0) this.#queryCountByClient.delete(client);
    else this.#queryCountByClient.set(client, count);
  }

  /** Runs waves until no query is outdated. */
  async #refreshQueries(): Promise<void> {
    // The running loop looks for outdated queries before each wave, so it will find the new work.
    if (this.#isRefreshing) return;
    this.#isRefreshing = true;
    // Even the first wave waits for a timer, because the caller may be applying entries.
    let restMs = 0;
    for (;;) {
      await sleep(this.#host.clock, restMs);
      const version = this.#machine.databaseVersion;
      const outdated = [...this.fanOut.queries.values()].filter((one) => one.position < version);
      if (outdated.length === 0) break;
      const wave = this.#chooseWave(outdated);
      // The wave is empty while all outdated queries are paused.
      restMs = wave.length === 0 ? REST.minMs : delayAfter(await this.#runWave(wave), REST);
    }
    this.#refreshedVersion = this.#machine.databaseVersion;
    this.#isRefreshing = false;
  }

  #chooseWave(outdated: readonly SqlQuery[]): SqlQuery[] {
    const nowMs = this.#host.clock.nowMs();
    const neverRun = outdated.filter(({ hasRun }) => !hasRun);
    const overdue = outdated.filter(({ hasRun, pausedUntilMs }) => hasRun && pausedUntilMs <= nowMs)
      .sort((one, other) => one.pausedUntilMs - other.pausedUntilMs);
    const ordered = this.#prefersNewQueries ? neverRun.concat(overdue) : overdue.concat(neverRun);
    const wave = ordered.slice(0, this.#waveSize);
    this.#prefersNewQueries = wave.length === 0 || wave.some(({ hasRun }) => hasRun);
    return wave;
  }

  /** Returns the duration of the wave. */
  async #runWave(wave: readonly SqlQuery[]): Promise<number> {
    const { clock } = this.#host;
    const startMs = clock.nowMs();
    const timeout = new AbortController();
    const timer = clock.setTimer(() => timeout.abort(), WAVE_TIMEOUT_MS);
    const timing: WaveTiming = { signal: timeout.signal, wasResponsive: false };
    const stallProbe = clock.setTimer(() => {
      timing.wasResponsive = clock.nowMs() - startMs < LIVE_SQL_RUN_MS_MAX;
    }, LIVE_SQL_RUN_MS_MAX / 2);
    await Promise.all(wave.map((query) => this.#runQuery(query, timing)));
    clock.clearTimer(stallProbe);
    clock.clearTimer(timer);
    const durationMs = clock.nowMs() - startMs;
    // After a timeout, start again with single queries, because several endless ones in one wave
    // would occupy all of SQLite's processes for reads.
    if (timeout.signal.aborted) this.#waveSize = 1;
    else if (durationMs > WAVE_MS) this.#waveSize = Math.ceil(this.#waveSize / 2);
    else if (wave.length === this.#waveSize) {
      // Only a full wave shows that the current size is fast enough.
      this.#waveSize = Math.min(2 * wave.length, WAVE_SIZE_MAX);
    }
    return durationMs;
  }

  async #runQuery(query: SqlQuery, timing: WaveTiming): Promise<void> {
    // The node may have lost its leadership since `open` checked this.
    if (!this.#runsReads) return this.fanOut.fail(query, followerReadsOffError());
    // The version is read first, so that a commit during the run leaves the query outdated.
    const position = this.#machine.databaseVersion;
    // The SQL service writes the duration of the run into this object.
    const liveRun = { ranMs: 0 };
    // The call serves all subscribers, so it cannot use the permissions of one. It is unrestricted,
    // and the node checks each subscriber's permission separately.
    const options = { signal: timing.signal, liveRun, isUnrestricted: true, address: "live query" };
    const result = await this.#calls.call(encodeLiveCall(query.text), options).then(readLiveReply)
      .catch((error) => new OverloadedError(`This node cannot run the query: ${error.message}`));
    // If the last subscriber left during the run, the fan-out has already removed the query.
    const hasSubscribers = query.groups.size > 0;
    if (!hasSubscribers) return;
    query.hasRun = true;

    // If the node itself was stalled, it read the reply late, and even a quick query appears slow.
    // Such a duration must not count against the query.
    const wasStalled = liveRun.ranMs >= LIVE_SQL_RUN_MS_MAX && !timing.wasResponsive;
    const ranMs = wasStalled ? 0 : liveRun.ranMs;
    const isSlow = ranMs >= LIVE_SQL_RUN_MS_MAX;
    // The second slow run in a row ends the query. A temporary failure does not show that the query
    // has become quick, so it returns before the count is reset.
    if (isSlow) query.slowRunCount += 1;
    if (query.slowRunCount > 1) return this.fanOut.fail(query, tooSlowError());
    const isTemporaryFailure = result instanceof OverloadedError;
    if (isTemporaryFailure) return this.#retryLater(query, result);
    if (!isSlow) query.slowRunCount = 0;

    query.failingSinceMs = null;
    query.pausedUntilMs = this.#host.clock.nowMs() + delayAfter(ranMs, PAUSE);
    if (result instanceof RaftError) return this.fanOut.fail(query, result, position);
    this.fanOut.publish(query, { result, position, index: this.#host.appliedIndex() });
    // `publish` only queues the result. This makes the node call `sendNext`.
    this.#host.wake();
  }

  #retryLater(query: SqlQuery, error: OverloadedError): void {
    const nowMs = this.#host.clock.nowMs();
    query.pausedUntilMs = nowMs + PAUSE.minMs;
    query.failingSinceMs ??= nowMs;
    if (nowMs - query.failingSinceMs >= GIVE_UP_MS) this.fanOut.fail(query, error);
  }
}

function delayAfter(durationMs: number, { factor, minMs, maxMs }: typeof REST): number {
  return Math.max(minMs, Math.min(Math.ceil(factor * durationMs), maxMs));
}

function tooManyQueriesError(count: number, owner: string): RaftError {
  return new OverloadedError(
    `Cannot subscribe: this node already serves ${count} different SQL queries for ${owner}`,
    { fix: ["close some subscriptions, or use another node"] },
  );
}

function followerReadsOffError(): RaftError {
  return new OverloadedError(
    "Cannot serve the subscription: this node is not the leader, and its follower reads are off",
    { fix: ["subscribe on the leader, or enable SQL follower reads on this node"] },
  );
}

function tooSlowError(): RaftError {
  return new InvalidRequestError(
    `The live query is too slow: it ran for more than ${LIVE_SQL_RUN_MS_MAX} ms twice in a row`,
    { fix: ["add an index, or subscribe to a query that reads fewer rows"] },
  );
}
