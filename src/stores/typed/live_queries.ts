/**
 * Serves the subscriptions to queries on one node, as the watches of a typed state machine.
 *
 * A command only marks the queries that it affects. The node then calls `catchUp` in time slices,
 * and each call runs a batch of queries or sends one result. Only the latest result of a query is stored, so
 * a busy node or a slow reader skips results instead of queueing them.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { isSameBytes } from "../../base/bytes.ts";
import { OverloadedError, RaftError, TooLargeError } from "../../base/errors.ts";
import {
  LIMITED_QUERIES_MAX,
  LIVE_RESULT_BYTES_MAX,
  MACHINE_SLICE_MS,
  WATCHES_BYTES_MAX,
  WATCHES_MAX,
} from "../../base/limits.ts";
import type { TimerHandle } from "../../base/runtime/runtime.ts";
import { type Index, MACHINE_VERSION_MIN } from "../../base/types.ts";
import type {
  MachineWatches,
  NamedWatch,
  WatchHandle,
  WatchHost,
  WatchReader,
} from "../../core/state_machine/machine_watches.ts";
import type { QueryContext, VersionContext } from "../../core/state_machine/state_machine.ts";
import {
  decodeLiveMessage,
  encodeLiveMessage,
} from "../../core/wire/messages/live_query_messages.ts";
import type { PartListener } from "./state/draft.ts";
import { decodeUtf8OrEmpty } from "./messages.ts";
import { ReadTracker } from "./state/read_tracker.ts";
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

interface Subscriber extends NamedWatch {
  /** The applied index at the start. An older result must not be sent. */
  readonly startIndex: Index;
  /** The `changeCount` of the last result that was sent. */
  sentChangeCount: number;
}

/** The subscribers of one query on one connection. They share each message. */
interface SubscriberGroup {
  readonly query: SharedQuery;
  readonly reader: WatchReader;
  readonly subscribers: Set<Subscriber>;
}

class SharedQuery {
  readonly text: string;
  readonly request: Uint8Array;
  readonly groups = new Map<WatchReader, SubscriberGroup>();
  result: Uint8Array = new Uint8Array(0);
  /** An applied index at which `result` was current. */
  index: Index = -1;
  changeCount = 0;
  isOutdated = false;
  readsClock = false;
  /** True if a new subscriber needs the next result even if it is unchanged. */
  isAwaited = false;
  durationMs = 0;
  pausedUntilMs = 0;
  timer: TimerHandle | null = null;

  constructor(text: string) {
    this.text = text;
    this.request = new TextEncoder().encode(text);
  }
}

/** A queue without duplicates. */
class WorkQueue<Item> extends Set<Item> {
  /** A new iterator would have to skip all deleted items again. */
  #cursor: Iterator<Item> | null = null;

  take(): Item {
    const { value: item, done } = (this.#cursor ??= this.values()).next();
    assert(!done, "the cursor has passed all {} items of a queue", this.size);
    this.delete(item);
    if (this.size === 0) this.#cursor = null;
    return item;
  }
}

export class LiveQueries implements MachineWatches {
  readonly isOn = true;
  count = 0;
  toldCount = 0;
  readonly #store: StateStore;
  readonly #runQuery: RunQuery;
  readonly #queries = new Map<string, SharedQuery>();
  #readTracker = new ReadTracker<SharedQuery>();
  readonly #queriesToRun = new WorkQueue<SharedQuery>();
  /** The queries that have left `#queriesToRun` and run next, under one watchdog. */
  #batch: SharedQuery[] = [];
  readonly #groupsToSend = new WorkQueue<SubscriberGroup>();
  /** The groups that wait because their reader applies backpressure. */
  readonly #backpressuredGroups = new Map<WatchReader, Set<SubscriberGroup>>();
  #unblockAtMs = 0;
  /** The size of all queries and results. */
  #queryAndResultBytes = 0;
  #host!: WatchHost;

  constructor(store: StateStore, runQuery: RunQuery) {
    this.#store = store;
    this.#runQuery = runQuery;
  }

  get isBehind(): boolean {
    return this.#hasWork || this.#backpressuredGroups.size > 0;
  }

  get #hasWork(): boolean {
    return this.#queriesToRun.size + this.#batch.length + this.#groupsToSend.size > 0;
  }

  serveQueries(host: WatchHost): void {
    this.#host = host;
  }

  open(request: Uint8Array, reader: WatchReader, requestId: number): WatchHandle {
    const text = decodeUtf8OrEmpty(decodeLiveMessage(request)!.body);
    if (this.count >= WATCHES_MAX) throw this.#overloadedError();
    const query = this.#queries.get(text) ?? this.#addQuery(text);
    const group = query.groups.get(reader) ?? { query, reader, subscribers: new Set() };
    const subscriber = { requestId, startIndex: this.#host.appliedIndex(), sentChangeCount: 0 };
    query.groups.set(reader, group);
    group.subscribers.add(subscriber);
    this.count += 1;
    if (query.readsClock) this.#invalidate(query);
    if (query.isOutdated) query.isAwaited = true;
    else {
      query.index = subscriber.startIndex;
      this.#groupsToSend.add(group);
    }
    return { tellProgress: () => {}, end: () => this.#removeSubscriber(group, subscriber) };
  }

  /** Call this after the state, or the code that reads it, was replaced. */
  invalidateAll(): void {
    this.#queries.forEach(this.#invalidate);
  }

  /** Applying never waits for subscribers, because they need only the latest result. */
  follow(): boolean {
    return false;
  }

  tellProgress(): void {}

  catchUp(): boolean {
    if (this.#backpressuredGroups.size > 0) this.#resumeBackpressuredGroups();
    if (this.#groupsToSend.size > 0) this.#sendResult(this.#groupsToSend.take());
    else this.#refreshQueries();
    return this.#hasWork;
  }

  #addQuery(text: string): SharedQuery {
    if (this.#queryAndResultBytes + text.length > WATCHES_BYTES_MAX) throw this.#overloadedError();
    const query = new SharedQuery(text);
    this.#queries.set(text, query);
    this.#queryAndResultBytes += text.length;
    this.#store.onChange ??= (draft, written) =>
      this.#readTracker.forEachAffected(draft, written, this.#invalidate);
    this.#invalidate(query);
    return query;
  }

  #removeSubscriber(group: SubscriberGroup, subscriber: Subscriber): void {
    const { query, reader, subscribers } = group;
    if (!subscribers.delete(subscriber)) return;
    this.count -= 1;
    if (subscribers.size > 0) return;
    this.#groupsToSend.delete(group);
    const blocked = this.#backpressuredGroups.get(reader);
    if (blocked?.delete(group) && blocked.size === 0) this.#backpressuredGroups.delete(reader);
    query.groups.delete(reader);
    if (query.groups.size > 0) return;
    this.#clearTimer(query);
    this.#queriesToRun.delete(query);
    this.#readTracker.forget(query);
    this.#queries.delete(query.text);
    this.#queryAndResultBytes -= query.text.length + query.result.length;
    if (this.#queries.size > 0) return;
    assert(this.count === 0, "{} subscribers have no query", this.count);
    this.#store.onChange = null;
  }

  readonly #invalidate = (query: SharedQuery): void => {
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
        this.#readTracker = new ReadTracker();
        wasInterrupted = true;
      },
    }) ?? [run(0)];
    batch.splice(0, results.length).forEach((query, at) => this.#storeResult(query, results[at]!));
    if (wasInterrupted) this.invalidateAll();
  }

  #runTracked(query: SharedQuery, context: QueryContext): Uint8Array | RaftError {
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

  #storeResult(query: SharedQuery, response: Uint8Array | RaftError): void {
    // The failure of an earlier query of the batch may have closed the reader.
    if (query.groups.size === 0) return;
    query.isOutdated = false;
    const result = this.#enforceLimits(query, response);
    if (result instanceof RaftError) return this.#failSubscribers(query, result);
    if (query.readsClock) this.#scheduleRefresh(query, CLOCK_REFRESH_MS);
    query.index = this.#host.appliedIndex();
    if (!isSameBytes(result, query.result)) {
      this.#queryAndResultBytes += result.length - query.result.length;
      query.result = result;
      query.changeCount += 1;
    } else if (!query.isAwaited) return;
    query.isAwaited = false;
    for (const group of query.groups.values()) this.#groupsToSend.add(group);
  }

  /** Replaces a result that exceeds a limit with an error. */
  #enforceLimits(query: SharedQuery, result: Uint8Array | RaftError): Uint8Array | RaftError {
    if (result instanceof RaftError) return result;
    if (result.length > LIVE_RESULT_BYTES_MAX) {
      return new TooLargeError(
        `Cannot send a live result of ${result.length} bytes: the limit is ${LIVE_RESULT_BYTES_MAX}`,
        { fix: ["subscribe to a query that returns less data"] },
      );
    }
    const fits =
      this.#queryAndResultBytes + result.length - query.result.length <= WATCHES_BYTES_MAX;
    return fits ? result : this.#overloadedError();
  }

  #scheduleRefresh(query: SharedQuery, delayMs: number): void {
    query.timer = this.#host.clock.setTimer(() => {
      query.timer = null;
      query.isOutdated = true;
      this.#queriesToRun.add(query);
      this.#host.wake();
    }, Math.ceil(delayMs));
  }

  #clearTimer(query: SharedQuery): void {
    if (query.timer !== null) this.#host.clock.clearTimer(query.timer);
    query.timer = null;
  }

  #sendResult(group: SubscriberGroup): void {
    const { query: { index, result, changeCount }, reader, subscribers } = group;
    assert(subscribers.size > 0, "a result is sent to a group without subscribers");
    if (!reader.takesMore) {
      return void this.#backpressuredGroups.set(
        reader,
        (this.#backpressuredGroups.get(reader) ?? new Set<SubscriberGroup>()).add(group),
      );
    }
    const due: Subscriber[] = [];
    for (const subscriber of subscribers) {
      if (subscriber.sentChangeCount === changeCount || subscriber.startIndex > index) continue;
      subscriber.sentChangeCount = changeCount;
      due.push(subscriber);
    }
    this.toldCount += due.length;
    if (due.length > 0) reader.told(due, encodeLiveMessage({ index, body: result }));
  }

  #resumeBackpressuredGroups(): void {
    const nowMs = this.#host.clock.nowMs();
    if (nowMs < this.#unblockAtMs || this.#groupsToSend.size > 0) return;
    for (const [reader, groups] of this.#backpressuredGroups) {
      if (!reader.takesMore) continue;
      this.#backpressuredGroups.delete(reader);
      for (const group of groups) this.#groupsToSend.add(group);
    }
    this.#unblockAtMs = this.#host.clock.nowMs() + MACHINE_SLICE_MS;
  }

  #failSubscribers(query: SharedQuery, error: RaftError): void {
    for (const group of [...query.groups.values()]) {
      for (const subscriber of [...group.subscribers]) {
        this.#removeSubscriber(group, subscriber);
        group.reader.failed?.(subscriber, error);
      }
    }
  }

  #overloadedError(): RaftError {
    return new OverloadedError(
      `Cannot serve the subscription: this node has ${this.count} subscriptions, whose queries ` +
        `and results use ${this.#queryAndResultBytes} bytes`,
      { fix: ["close some subscriptions, or use another node"] },
    );
  }
}
