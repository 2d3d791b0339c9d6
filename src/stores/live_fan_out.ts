/**
 * Delivers the results of _live queries_: queries whose subscribers receive a new result whenever
 * it changes. The store (a typed state machine or the SQL database) runs each distinct query once
 * for all subscribers, and calls `publish`. That only queues the subscribers. Each call of
 * `sendNext` then sends at most one message.
 *
 * Only the latest result of a query is stored, so a busy node or a slow client skips results
 * instead of queueing them.
 *
 * A _position_ orders the states of a store. It is the applied index of a typed state machine, or
 * the version of a SQL database. A subscriber never receives a result from before the position at
 * which it subscribed. For example, a query starts to run at position 7, and a client subscribes at
 * position 8. That client skips the result of this run, and waits for the next.
 *
 * A _reader_ is the receiving end of one connection, which can carry many subscriptions.
 *
 * @module
 */
import { assert } from "../base/assert.ts";
import { isSameBytes } from "../base/bytes.ts";
import { WorkQueue } from "../base/collections/work_queue.ts";
import { OverloadedError, type RaftError, TooLargeError } from "../base/errors.ts";
import { MACHINE_SLICE_MS, WATCHES_BYTES_MAX, WATCHES_MAX } from "../base/limits.ts";
import type { Index } from "../base/types.ts";
import type { MemoryBudgets } from "../base/runtime/memory_budgets.ts";
import { encodeLiveMessage } from "../wire/messages/live_query_messages.ts";
import type {
  NamedWatch,
  WatchHandle,
  WatchHost,
  WatchReader,
} from "../core/state_machine/machine_watches.ts";

interface Subscriber extends NamedWatch {
  /** The store's position when the subscription began. An older result must not be sent. */
  readonly startPosition: number;
  /** The `changeCount` of the last result that was sent, or 0 before the first. */
  sentChangeCount: number;
}

/** The subscribers of one query on one connection. They share each message. */
interface SubscriberGroup {
  readonly query: SharedQuery;
  readonly reader: WatchReader;
  readonly subscribers: Set<Subscriber>;
}

/** A query and its latest result. `position` and `index` are -1 until the first result. */
export class SharedQuery {
  readonly text: string;
  readonly groups: Map<WatchReader, SubscriberGroup> = new Map();
  result: Uint8Array = new Uint8Array(0);
  /** The result is at least as new as this position. */
  position = -1;
  /** The applied index that is sent with the result. The result reflects no later entry. */
  index: Index = -1;
  /** Increases with each result that differs from the previous one. */
  changeCount = 0;
  /**
   * The `startPosition` of the newest subscriber, until a result from that position or later is
   * published. While it is set, `publish` also queues an unchanged result. Otherwise that
   * subscriber would receive nothing until the result changes.
   */
  awaitedPosition: number | null = null;
  /** The memory that the store uses for this query, besides its text and result. */
  extraBytes = 0;

  constructor(text: string) {
    this.text = text;
  }
}

/** The store that runs the queries. */
interface QueryOwner<Query> {
  readonly resultBytesMax: number;
  readonly budgets?: () => MemoryBudgets | undefined;
  /** Called for the first subscriber of a query. It can refuse by throwing a `RaftError`. */
  readonly createQuery: (text: string, reader: WatchReader) => Query;
  /** Called after the last subscriber of a query has left. */
  readonly onQueryRemoved?: (query: Query) => void;
}

export class LiveFanOut<Query extends SharedQuery> {
  /** The number of subscribers. */
  count = 0;
  /** The number of sent results, counted once for each subscriber. */
  sentCount = 0;
  /** The queries that have subscribers, by their text. */
  readonly queries: Map<string, Query> = new Map();
  readonly #owner: QueryOwner<Query>;
  readonly #groupsToSend = new WorkQueue<SubscriberGroup>();
  /** The groups that wait because their reader applies backpressure. */
  readonly #backpressuredGroups = new Map<WatchReader, Set<SubscriberGroup>>();
  /** Limits how often `sendNext` scans `#backpressuredGroups` for readers that are ready again. */
  #nextBackpressureCheckMs = 0;
  #queryAndResultBytes = 0;

  constructor(owner: QueryOwner<Query>) {
    this.#owner = owner;
  }

  get canSend(): boolean {
    return this.#groupsToSend.size > 0;
  }

  /** True if results wait to be sent, even if their readers cannot accept them yet. */
  get isBehind(): boolean {
    return this.canSend || this.#backpressuredGroups.size > 0;
  }

  /** The subscriber receives its first result after `publish` or `sendStoredResult`. */
  subscribe(
    text: string,
    reader: WatchReader,
    { requestId, startPosition }: Omit<Subscriber, "sentChangeCount">,
  ): { query: Query; handle: WatchHandle } {
    if (this.count >= WATCHES_MAX) throw this.#overloadedError();
    const query = this.queries.get(text) ?? this.#addQuery(text, reader);
    const group = query.groups.get(reader) ?? { query, reader, subscribers: new Set() };
    const subscriber = { requestId, startPosition, sentChangeCount: 0 };
    query.groups.set(reader, group);
    query.awaitedPosition = startPosition;
    group.subscribers.add(subscriber);
    this.count += 1;
    const end = (): void => this.#removeSubscriber(query, group, subscriber);
    // Key watches use the same kind of handle. Only they have progress notifications.
    return { query, handle: { tellProgress: () => {}, end } };
  }

  /** Queues the stored result for those subscribers of the reader for which it is new enough. */
  sendStoredResult(query: Query, reader: WatchReader): void {
    this.#groupsToSend.add(query.groups.get(reader)!);
  }

  /**
   * Stores a new result, and queues the subscribers that may need it. If the result exceeds a size
   * limit, the subscriptions fail instead. The query must still have subscribers.
   */
  publish(
    query: Query,
    { result, position, index }: Pick<SharedQuery, "result" | "position" | "index">,
  ): void {
    const error = this.#limitError(query, result);
    if (error !== null) return this.fail(query, error, position);
    const { awaitedPosition } = query;
    query.position = position;
    query.index = index;
    const hasChanged = !isSameBytes(result, query.result);
    if (hasChanged) {
      this.#queryAndResultBytes += result.length - query.result.length;
      query.result = result;
      query.changeCount += 1;
    }
    const hasNewSubscriber = awaitedPosition !== null;
    if (!hasChanged && !hasNewSubscriber) return;
    if (hasNewSubscriber && position >= awaitedPosition) query.awaitedPosition = null;
    for (const group of query.groups.values()) this.#groupsToSend.add(group);
  }

  /** Sets the query's `extraBytes`. Returns false, with no effect, if they exceed the memory limit. */
  reserveExtraBytes(query: Query, bytes: number): boolean {
    const totalBytes = this.#queryAndResultBytes + bytes - query.extraBytes;
    if (!this.#fits(totalBytes)) return false;
    this.#queryAndResultBytes = totalBytes;
    query.extraBytes = bytes;
    return true;
  }

  /** Ends the subscribers. An error at `position` does not apply to those that started later. */
  fail(query: Query, error: RaftError, position: number = Infinity): void {
    this.#failSubscribers(query, error, ({ startPosition }) => startPosition <= position);
  }

  /** Ends the subscribers for which the query has no result that is new enough. */
  failWaiting(query: Query, error: RaftError): void {
    query.awaitedPosition = null;
    this.#failSubscribers(query, error, ({ startPosition }) => startPosition > query.position);
  }

  /** Sends at most one message. Returns false if there was nothing to do. */
  sendNext(clock: WatchHost["clock"]): boolean {
    if (this.#backpressuredGroups.size > 0) this.#resumeBackpressuredGroups(clock);
    if (!this.canSend) return false;
    this.#sendResult(this.#groupsToSend.take());
    return true;
  }

  #failSubscribers(query: Query, error: RaftError, fails: (one: Subscriber) => boolean): void {
    for (const group of [...query.groups.values()]) {
      for (const subscriber of [...group.subscribers].filter(fails)) {
        this.#removeSubscriber(query, group, subscriber);
        group.reader.failed?.(subscriber, error);
      }
    }
  }

  #addQuery(text: string, reader: WatchReader): Query {
    if (!this.#fits(this.#queryAndResultBytes + text.length)) throw this.#overloadedError();
    const query = this.#owner.createQuery(text, reader);
    this.queries.set(text, query);
    this.#queryAndResultBytes += text.length;
    return query;
  }

  /** Also removes the group after its last subscriber, and the query after its last group. */
  #removeSubscriber(query: Query, group: SubscriberGroup, subscriber: Subscriber): void {
    const { reader, subscribers } = group;
    // A handle can be ended after `fail` has already removed its subscriber.
    if (!subscribers.delete(subscriber)) return;
    this.count -= 1;
    if (subscribers.size > 0) return;
    this.#groupsToSend.delete(group);
    const blocked = this.#backpressuredGroups.get(reader);
    if (blocked?.delete(group) && blocked.size === 0) this.#backpressuredGroups.delete(reader);
    query.groups.delete(reader);
    if (query.groups.size > 0) return;
    this.queries.delete(query.text);
    this.#queryAndResultBytes -= query.text.length + query.result.length + query.extraBytes;
    assert(this.queries.size > 0 || this.count === 0, "{} subscribers have no query", this.count);
    this.#owner.onQueryRemoved?.(query);
  }

  #sendResult(group: SubscriberGroup): void {
    const { query: { index, position, result, changeCount }, reader, subscribers } = group;
    assert(subscribers.size > 0, "a result is sent to a group without subscribers");
    // The connection applies backpressure. The group will receive the result that is latest when it
    // resumes.
    if (!reader.takesMore) {
      const waiting = this.#backpressuredGroups.get(reader) ?? new Set<SubscriberGroup>();
      waiting.add(group);
      this.#backpressuredGroups.set(reader, waiting);
      return;
    }
    const due: Subscriber[] = [];
    for (const subscriber of subscribers) {
      if (subscriber.sentChangeCount === changeCount) continue;
      // This result is older than the subscription. After a failover, the client may already have
      // seen a newer one on another node, so this one would take it back in time.
      if (subscriber.startPosition > position) continue;
      subscriber.sentChangeCount = changeCount;
      due.push(subscriber);
    }
    this.sentCount += due.length;
    if (due.length > 0) reader.told(due, encodeLiveMessage({ index, body: result }));
  }

  #resumeBackpressuredGroups(clock: WatchHost["clock"]): void {
    const nowMs = clock.nowMs();
    if (nowMs < this.#nextBackpressureCheckMs) return;
    for (const [reader, groups] of this.#backpressuredGroups) {
      if (!reader.takesMore) continue;
      this.#backpressuredGroups.delete(reader);
      for (const group of groups) this.#groupsToSend.add(group);
    }
    this.#nextBackpressureCheckMs = clock.nowMs() + MACHINE_SLICE_MS;
  }

  #limitError(query: Query, result: Uint8Array): RaftError | null {
    const { resultBytesMax } = this.#owner;
    if (result.length > resultBytesMax) {
      return new TooLargeError(
        `Cannot send a live result of ${result.length} bytes: the limit is ${resultBytesMax}`,
        { fix: ["subscribe to a query that returns less data"] },
      );
    }
    const totalBytes = this.#queryAndResultBytes + result.length - query.result.length;
    return this.#fits(totalBytes) ? null : this.#overloadedError();
  }

  /** A total that does not grow always fits, although the budget may have shrunk. */
  #fits(totalBytes: number): boolean {
    if (totalBytes <= this.#queryAndResultBytes) return true;
    return totalBytes <= WATCHES_BYTES_MAX &&
      this.#owner.budgets?.()?.fits("liveQueries", totalBytes) !== false;
  }

  #overloadedError(): RaftError {
    return new OverloadedError(
      `Cannot serve the subscription: this node has ${this.count} subscriptions, whose queries ` +
        `and results use ${this.#queryAndResultBytes} bytes`,
      { fix: ["close some subscriptions, or use another node"] },
    );
  }
}
