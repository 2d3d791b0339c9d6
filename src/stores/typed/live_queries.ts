/**
 * Serves the subscriptions to queries on one node, as the watches of a typed state machine.
 *
 * A command only marks the queries that it affects. The node then calls `catchUp` in time slices,
 * and each call runs a batch of queries or sends one result.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { WorkQueue } from "../../base/collections/work_queue.ts";
import { RaftError } from "../../base/errors.ts";
import { LIMITED_QUERIES_MAX, LIVE_RESULT_BYTES_MAX, MACHINE_SLICE_MS } from "../../base/limits.ts";
import type { TimerHandle } from "../../base/runtime/runtime.ts";
import { MACHINE_VERSION_MIN } from "../../base/types.ts";
import { LiveFanOut, SharedQuery } from "../live_fan_out.ts";
import type {
  MachineWatches,
  WatchHandle,
  WatchHost,
  WatchReader,
} from "../../core/state_machine/machine_watches.ts";
import type { QueryContext, VersionContext } from "../../core/state_machine/state_machine.ts";
import { decodeLiveMessage } from "../../wire/messages/live_query_messages.ts";
import type { PartListener } from "./state/draft.ts";
import { decodeUtf8OrEmpty } from "./messages.ts";
import { readsWithin, ReadTracker } from "./state/read_tracker.ts";
import type { StateStore } from "./state/state_store.ts";

/** How often a query that reads the clock runs again. */
const CLOCK_REFRESH_MS = 1_000;

/** A slow query pauses for this multiple of its duration, which leaves time for commands. */
const PAUSE_FACTOR = 3;

export interface QueryObserver {
  readonly onRead: PartListener;
  readonly onClockRead: () => void;
}

/** Returns the response, which may hold a handler's error, or an error for an invalid query. */
type RunQuery = (
  text: string,
  context: QueryContext,
  observer: QueryObserver,
) => Uint8Array | RaftError;

class TypedQuery extends SharedQuery {
  readonly request: Uint8Array;
  isOutdated = false;
  readsClock = false;
  durationMs = 0;
  pausedUntilMs = 0;
  timer: TimerHandle | null = null;

  constructor(text: string) {
    super(text);
    this.request = new TextEncoder().encode(text);
  }
}

export class LiveQueries implements MachineWatches {
  readonly isOn = true;
  readonly #store: StateStore;
  readonly #runQuery: RunQuery;
  readonly #fanOut = new LiveFanOut<TypedQuery>({
    budgets: () => this.#host.budgets,
    resultBytesMax: LIVE_RESULT_BYTES_MAX,
    createQuery: (text) => this.#addQuery(text),
    onQueryRemoved: (query) => this.#removeQuery(query),
  });
  #readTracker = new ReadTracker<TypedQuery>();
  readonly #queriesToRun = new WorkQueue<TypedQuery>();
  /** The queries that have left `#queriesToRun` and run next, under one watchdog. */
  #batch: TypedQuery[] = [];
  #host!: WatchHost;

  constructor(store: StateStore, runQuery: RunQuery) {
    this.#store = store;
    this.#runQuery = runQuery;
  }

  get count(): number {
    return this.#fanOut.count;
  }

  get toldCount(): number {
    return this.#fanOut.sentCount;
  }

  get isBehind(): boolean {
    return this.#hasWork || this.#fanOut.isBehind;
  }

  get #hasWork(): boolean {
    return this.#queriesToRun.size + this.#batch.length > 0 || this.#fanOut.canSend;
  }

  serveQueries(host: WatchHost): void {
    this.#host = host;
    if (this.#fanOut.count === 0) this.#resetReadTracker();
  }

  #resetReadTracker(): void {
    this.#readTracker = new ReadTracker(readsWithin(this.#host.budgets?.bytesMax("liveReads")));
  }

  open(request: Uint8Array, reader: WatchReader, requestId: number): WatchHandle {
    const text = decodeUtf8OrEmpty(decodeLiveMessage(request)!.body);
    const startPosition = this.#host.appliedIndex();
    const { query, handle } = this.#fanOut.subscribe(text, reader, { requestId, startPosition });
    if (query.readsClock) this.#invalidate(query);
    if (!query.isOutdated) {
      query.position = query.index = startPosition;
      this.#fanOut.sendStoredResult(query, reader);
    }
    return handle;
  }

  /** Call this after the state, or the code that reads it, was replaced. */
  invalidateAll(): void {
    this.#fanOut.queries.forEach(this.#invalidate);
  }

  /** Applying never waits for subscribers, because they need only the latest result. */
  follow(): boolean {
    return false;
  }

  tellProgress(): void {}

  catchUp(): boolean {
    if (!this.#fanOut.sendNext(this.#host.clock)) this.#refreshQueries();
    return this.#hasWork;
  }

  #addQuery(text: string): TypedQuery {
    const query = new TypedQuery(text);
    this.#store.onChange ??= (draft, written) =>
      this.#readTracker.forEachAffected(draft, written, this.#invalidate);
    this.#invalidate(query);
    return query;
  }

  #removeQuery(query: TypedQuery): void {
    this.#clearTimer(query);
    this.#queriesToRun.delete(query);
    this.#readTracker.forget(query);
    if (this.#fanOut.queries.size === 0) this.#store.onChange = null;
  }

  readonly #invalidate = (query: TypedQuery): void => {
    if (!query.isOutdated) this.#queriesToRun.add(query);
    query.isOutdated = true;
  };

  #refreshQueries(): void {
    const { clock, handlerLimit, queryContext } = this.#host;
    const batch = this.#batch = this.#batch.filter(({ groups }) => groups.size > 0);
    const countMax = handlerLimit ? LIMITED_QUERIES_MAX : 1;
    for (let count = batch.length; count < countMax && this.#queriesToRun.size > 0; count += 1) {
      const query = this.#queriesToRun.take();
      assert(query.isOutdated, "a query is queued although its result is current");
      this.#clearTimer(query);
      const pauseMs = query.pausedUntilMs - clock.nowMs();
      if (pauseMs > 0) this.#scheduleRefresh(query, pauseMs);
      else batch.push(query);
    }
    if (batch.length === 0) return;
    const context: QueryContext & Partial<VersionContext> = queryContext();
    let wasInterrupted = false;
    const run = (at: number): Uint8Array | RaftError => this.#runTracked(batch[at]!, context);
    const results = handlerLimit?.runRequests({
      requests: batch.map(({ request }) => request),
      version: context.version ?? MACHINE_VERSION_MIN,
      run,
      // The interruption may have stopped the tracker in the middle of an update.
      onInterrupted: () => {
        this.#resetReadTracker();
        wasInterrupted = true;
      },
    }) ?? [run(0)];
    batch.splice(0, results.length).forEach((query, at) => this.#storeResult(query, results[at]!));
    if (wasInterrupted) this.invalidateAll();
  }

  #runTracked(query: TypedQuery, context: QueryContext): Uint8Array | RaftError {
    const { clock } = this.#host;
    const startMs = clock.nowMs();
    query.readsClock = false;
    const result = this.#runQuery(query.text, context, {
      onRead: this.#readTracker.track(query),
      onClockRead: () => query.readsClock = true,
    });
    const endMs = clock.nowMs();
    // A single slow run may be due to garbage collection.
    const usualMs = Math.min(query.durationMs, endMs - startMs);
    if (usualMs > MACHINE_SLICE_MS) query.pausedUntilMs = endMs + PAUSE_FACTOR * usualMs;
    query.durationMs = endMs - startMs;
    return result;
  }

  #storeResult(query: TypedQuery, response: Uint8Array | RaftError): void {
    // The failure of an earlier query of the batch may have closed the reader.
    if (query.groups.size === 0) return;
    query.isOutdated = false;
    if (response instanceof RaftError) return this.#fanOut.fail(query, response);
    if (query.readsClock) this.#scheduleRefresh(query, CLOCK_REFRESH_MS);
    const index = this.#host.appliedIndex();
    this.#fanOut.publish(query, { result: response, position: index, index });
  }

  #scheduleRefresh(query: TypedQuery, delayMs: number): void {
    query.timer = this.#host.clock.setTimer(() => {
      query.timer = null;
      query.isOutdated = true;
      this.#queriesToRun.add(query);
      this.#host.wake();
    }, Math.ceil(delayMs));
  }

  #clearTimer(query: TypedQuery): void {
    if (query.timer !== null) this.#host.clock.clearTimer(query.timer);
    query.timer = null;
  }
}
