/**
 * Queries that wait: for leadership to be confirmed, then for the confirmed index to be applied.
 * All queries of a turn share one confirmation, and those that come while it is under way share the
 * next. Then they are answered from the state as it is.
 *
 * Queries of every consistency share one time slice. After it is used up, the remaining queries wait
 * until other events, such as heartbeats, have had their turn.
 *
 * @module
 */
import type { Consensus } from "../../consensus/consensus.ts";
import type { ReadOutcome } from "../../consensus/effects.ts";
import {
  InvalidRequestError,
  NoQuorumError,
  OverloadedError,
  type RaftError,
  ShutdownError,
  StaleReadError,
} from "../../../base/errors.ts";
import {
  MACHINE_SLICE_MS,
  READS_SERVED_BYTES_MAX,
  READS_SERVED_MAX,
  READS_WAITING_MAX,
} from "../../../base/limits.ts";
import type { CommandGate } from "../../state_machine/exactly_once/command_gate.ts";
import type { LongWork } from "../../state_machine/long_work.ts";
import type { Index } from "../../../base/types.ts";
import type { QueryFreshness } from "../../wire/messages/client_messages.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { Facts, Inbox } from "../inbox.ts";
import { FairQueue } from "../../../base/collections/fair_queue.ts";
import type { QuerySink } from "./requests.ts";

/** A query, and who waits for its answer. */
export interface Query {
  readonly query: Uint8Array;
  readonly sink: QuerySink;
  readonly requestId: number;
  /** When it was asked, on the monotonic clock. */
  readonly askedAtMs: number;
}

/** How fresh a query is unless told otherwise. */
export const LINEARIZABLE: QueryFreshness = { consistency: "linearizable", maxAgeMs: 0 };

/** Asked for by a caller that wants to know when it would be answered, and no more. */
export const READ_POINT: Uint8Array = new Uint8Array(0);

/**
 * How many election timeouts a confirmed query waits for its entries: a node may have to catch up.
 */
const CONFIRMED_ELECTION_TIMEOUTS = 5;

/**
 * With a machine that splits long queries, one query in this many is timed and stands for the
 * others, because two clock readings cost about a tenth of a get. A prime number keeps a regular
 * mix of queries from hiding the slow ones. With any other machine every query is timed.
 */
const TIMED_QUERY_STRIDE = 31;

type ReadsOptions = Pick<DriverOptions, "clock" | "random" | "electionTimeoutMs"> & {
  readonly consensus: Pick<Consensus, "nodeId">;
  readonly gate: Pick<CommandGate, "answersInParts" | "beginQuery" | "isTooEarly">;
};

/** A query that waits only for its turn. */
interface ReadyQuery extends Query {
  /** Set for a stale read, whose age is checked when it is served. */
  readonly maxAgeMs?: number;
}

/** A query that is being answered in parts, and where the state stood when it began. */
interface LongRead {
  readonly query: Query;
  readonly ageMs: number;
  readonly index: Index;
  readonly work: LongWork<Uint8Array>;
}

/** What queries need of the parts around them. */
interface ReadsParts {
  /** The error for what the state has no format for. */
  readonly tooEarly: () => RaftError;
  /** Lets the state stand still while a query is answered in parts; or go on. */
  readonly hold: (isHeld: boolean) => void;
}

/** The queries of one node. */
export class Reads {
  /** Says to the driver that queries may wait here: else no turn and no entry is of interest. */
  hasQueries = false;
  /** How many of the queries are watches that begin; those count themselves. */
  watchCount = 0;
  readonly #options: ReadsOptions;
  readonly #driver: Facts & Inbox;
  readonly #parts: ReadsParts;
  #refusal: RaftError | null = null;
  /** Queries in #confirmed. */
  #confirmedCount = 0;
  #nextReadId: number;
  /** How many queries shared the last confirmation. */
  #askedCount = 0;
  #waiting: Query[] = [];
  #asked: { readonly readId: number; readonly queries: Query[]; readonly atMs: number } | null =
    null;
  /** Need no confirmation, and wait until the state may be asked. */
  #stale: { readonly query: Query; readonly maxAgeMs: number }[] = [];
  /** Confirmed, by ascending index. */
  #confirmed: { readonly readIndex: Index; readonly queries: Query[]; readonly atMs: number }[] =
    [];
  /** May be served, and are too many for one go. */
  readonly #ready = new FairQueue<ReadyQuery>();
  /** What was answered since other events had their turn. */
  #servedBytes = 0;
  /** The time spent on queries since serving last paused for other events. */
  #servedMs = 0;
  /** Queries that were run since the last timed one. */
  #untimedCount = 0;
  #isServing = false;
  /** One at a time, for nothing is applied meanwhile. */
  #long: LongRead | null = null;
  /** Others that turned out to be long: they begin anew once entries had their turn. */
  #nextLong: { readonly query: Query; readonly ageMs: number }[] = [];

  /** Creates an empty queue. */
  constructor(options: ReadsOptions, driver: Facts & Inbox, parts: ReadsParts) {
    this.#options = options;
    this.#driver = driver;
    this.#parts = parts;
    // A late answer to a read of an earlier run must not meet one of this run.
    this.#nextReadId = options.random.uint32() * 65536 + 1;
  }

  /** Whether queries wait for the next confirmation, and none is under way. */
  get isDue(): boolean {
    return this.#asked === null && this.#waiting.length > 0;
  }

  /** How many of them. */
  get waitingCount(): number {
    return this.#waiting.length;
  }

  /** How many clients may ask at the same time: as many as shared the last confirmation. */
  get pendingCount(): number {
    return Math.max(this.#waiting.length, this.#askedCount);
  }

  /** Whether anything waits at all. */
  get isEmpty(): boolean {
    return this.#asked === null && this.#waiting.length === 0 && this.#confirmed.length === 0 &&
      this.#stale.length === 0 && this.#ready.size === 0 && this.#long === null &&
      this.#nextLong.length === 0;
  }

  /** Why no query is answered any more; null where they are. */
  get refusal(): RaftError | null {
    return this.#refusal;
  }

  /** The state is not to be trusted: every query is answered with this error from now on. */
  refuse(error: RaftError): void {
    this.#refusal = error;
  }

  /** Watches that begin wait here too, and take no query's place. */
  get #waitingMax(): number {
    return READS_WAITING_MAX + this.watchCount;
  }

  /** Takes a query, or answers that the queue is full. */
  add(query: Query): void {
    this.hasQueries = true;
    const { length } = this.#waiting;
    if (length < this.#waitingMax) this.#waiting.push(query);
    else refuse(query, `${length} reads are waiting for the leader's confirmation`);
  }

  /** Takes a query that needs no confirmation: it is served as soon as the state may be asked. */
  addStale(query: Query, maxAgeMs: number): void {
    this.hasQueries = true;
    if (this.#driver.readableIndex >= 0) this.#serveStaleInTurn(query, maxAgeMs);
    else if (this.#stale.length < this.#waitingMax) this.#stale.push({ query, maxAgeMs });
    else refuse(query, `${this.#stale.length} reads are waiting until the state is readable`);
  }

  /** Takes a query that needs no confirmation: it may be served once `readIndex` is applied. */
  addConfirmed(query: Query, readIndex: Index): void {
    this.hasQueries = true;
    if (readIndex <= this.#driver.readableIndex) {
      if (this.#mustWaitForTurn) this.#waitForTurn(query);
      else this.#serve(query);
    } else if (this.#confirmedCount < this.#waitingMax) this.#confirm(readIndex, [query]);
    else refuse(query, `${this.#confirmedCount} reads are waiting to be served`);
  }

  /** Starts a confirmation for everything that waits, and returns its id for the core. */
  ask(): number {
    const readId = this.#nextReadId;
    this.#nextReadId += 1;
    this.#asked = { readId, queries: this.#waiting, atMs: this.#options.clock.nowMs() };
    this.#askedCount = this.#waiting.length;
    this.#waiting = [];
    return readId;
  }

  /** The core confirmed a read, or could not. */
  outcome(outcome: ReadOutcome): void {
    const asked = this.#asked;
    if (asked === null || asked.readId !== outcome.readId) return;
    this.#asked = null;
    if (outcome.readIndex !== null) {
      this.#confirm(outcome.readIndex, asked.queries);
      this.applied();
      if (this.#waiting.length > 0) this.#driver.wake();
    } else if (outcome.reason === "no_leader") {
      fail(asked.queries, "this node has no leader");
    } else {
      // Leadership changed under it: ask again, whoever leads now.
      this.#waiting = [...asked.queries, ...this.#waiting];
    }
  }

  /** Serves what the applied index allows. */
  applied(): void {
    this.#servedBytes = 0;
    if (this.#stale.length > 0 && this.#driver.readableIndex >= 0) {
      for (const { query, maxAgeMs } of this.#stale.splice(0)) {
        this.#serveStaleInTurn(query, maxAgeMs);
      }
    }
    this.#serveConfirmed();
    if (this.#ready.size > 0) this.#serveReady();
    if (this.#confirmed.length > 0) return;
    if (this.#long === null && this.#nextLong.length > 0 && this.#driver.readableIndex >= 0) {
      const { query, ageMs } = this.#nextLong.shift()!;
      this.#serve(query, ageMs);
    }
    this.hasQueries = !this.isEmpty;
  }

  /** Serves or queues the confirmed queries whose index is applied. */
  #serveConfirmed(): void {
    while (this.#confirmed.length > 0) {
      if (this.#confirmed[0]!.readIndex > this.#driver.readableIndex) return;
      const { queries } = this.#confirmed.shift()!;
      this.#confirmedCount -= queries.length;
      if (queries.length > READS_SERVED_MAX || this.#ready.size > 0) this.#ready.addAll(queries);
      else this.#serveAtOnce(queries);
    }
  }

  get #isSliceOver(): boolean {
    return this.#servedBytes >= READS_SERVED_BYTES_MAX || this.#servedMs >= MACHINE_SLICE_MS;
  }

  /** Whether a query that needs no confirmation must queue instead of being served on arrival. */
  get #mustWaitForTurn(): boolean {
    return this.#servedMs >= MACHINE_SLICE_MS;
  }

  #waitForTurn(query: ReadyQuery): void {
    const { size } = this.#ready;
    if (size >= this.#waitingMax) return refuse(query, `${size} reads are waiting to be served`);
    this.#ready.addAll([query]);
    this.#serveReady();
  }

  #serveStaleInTurn(query: Query, maxAgeMs: number): void {
    if (this.#mustWaitForTurn) this.#waitForTurn({ ...query, maxAgeMs });
    else this.#serveStale(query, maxAgeMs);
  }

  /** Serves a few queries. If they are slow or their answers are large, the rest waits. */
  #serveAtOnce(queries: Query[]): void {
    for (let at = 0; at < queries.length; at += 1) {
      if (this.#isSliceOver) return this.#ready.addAll(queries.slice(at));
      this.#serve(queries[at]!);
    }
  }

  /** Serves some, by turns, and the rest behind the events that are ready now. */
  #serveReady(): void {
    if (this.#isServing || this.#driver.readableIndex < 0) return;
    for (let served = 0; served < READS_SERVED_MAX && this.#ready.size > 0; served += 1) {
      if (this.#isSliceOver) break;
      const query = this.#ready.take();
      if (query.maxAgeMs === undefined) this.#serve(query);
      else this.#serveStale(query, query.maxAgeMs);
    }
    this.#isServing = this.#ready.size > 0;
    if (!this.#isServing) return this.#driver.wake();
    this.#options.clock.defer(() => {
      this.#isServing = false;
      this.#servedBytes = 0;
      this.#servedMs = 0;
      if (this.#ready.size > 0) this.#serveReady();
    });
  }

  /**
   * Gives up what takes too long. A confirmation that takes longer than an election timeout is
   * asked for again; twice as long, and the query fails.
   */
  expire(): void {
    const { clock, electionTimeoutMs } = this.#options;
    const nowMs = clock.nowMs();
    if (this.#asked !== null && nowMs - this.#asked.atMs >= electionTimeoutMs) {
      this.#waiting = [...this.#asked.queries, ...this.#waiting];
      this.#asked = null;
    }
    this.#expireConfirmed(nowMs);
    const isOld = (query: Query) => nowMs - query.askedAtMs >= 2 * electionTimeoutMs;
    const old = this.#waiting.filter(isOld);
    if (old.length === 0) return;
    this.#waiting = this.#waiting.filter((query) => !isOld(query));
    fail(old, `no quorum confirmed the leader within ${2 * electionTimeoutMs} ms`);
  }

  /** Answers everything with an error. */
  failAll(error: () => RaftError): void {
    const queries = [
      ...this.#ready.takeAll(),
      ...this.#confirmed.flatMap((read) => read.queries),
      ...(this.#asked?.queries ?? []),
      ...this.#waiting,
      ...this.#stale.map(({ query }) => query),
      ...this.#nextLong.map(({ query }) => query),
      ...(this.#long === null ? [] : [this.#long.query]),
    ];
    this.#long = null;
    this.#nextLong = [];
    this.#stale = [];
    this.#confirmed = [];
    this.#confirmedCount = 0;
    this.#asked = null;
    this.#waiting = [];
    for (const query of queries) query.sink.queryFailed(query.requestId, error());
  }

  #confirm(readIndex: Index, queries: Query[]): void {
    this.#confirmed.push({ readIndex, queries, atMs: this.#options.clock.nowMs() });
    this.#confirmedCount += queries.length;
  }

  /** What is confirmed waits for entries, which may never come where the leader is gone. */
  #expireConfirmed(nowMs: number): void {
    const waitMs = CONFIRMED_ELECTION_TIMEOUTS * this.#options.electionTimeoutMs;
    while (this.#confirmed.length > 0 && nowMs - this.#confirmed[0]!.atMs >= waitMs) {
      const { queries, readIndex } = this.#confirmed.shift()!;
      this.#confirmedCount -= queries.length;
      fail(
        queries,
        `this node did not apply entry ${readIndex} within ${waitMs} ms: the last applied entry ` +
          `is ${this.#driver.readableIndex}`,
      );
    }
  }

  /** Answers a query that is confirmed, or whose state is `ageMs` old. */
  #serve(query: Query, ageMs = 0): void {
    if (this.#refusal !== null) {
      query.sink.queryFailed(query.requestId, this.#refusal);
      return;
    }
    let result: Uint8Array = READ_POINT;
    if (query.query !== READ_POINT) {
      if (this.#options.gate.isTooEarly(query.query)) {
        return query.sink.queryFailed(query.requestId, this.#parts.tooEarly());
      }
      const denied = query.sink.judge?.queryError(query.query) ?? null;
      if (denied !== null) return query.sink.queryFailed(query.requestId, denied);
      const mayBlock = !this.#options.gate.answersInParts;
      if (mayBlock && query.sink.beforeBlockingQuery?.() === false) {
        const error = new ShutdownError("The query was not run because its client disconnected");
        return query.sink.queryFailed(query.requestId, error);
      }
      try {
        const answer = this.#run(query.query, mayBlock ? 1 : TIMED_QUERY_STRIDE);
        if (!(answer instanceof Uint8Array)) return this.#beginLong(query, ageMs, answer);
        result = answer;
      } catch (error) {
        // An answer to its caller alone: asked again, other nodes would say the same.
        if (!(error instanceof InvalidRequestError)) throw error;
        query.sink.queryFailed(query.requestId, error);
        return;
      }
    }
    this.#answer({ query, ageMs, index: this.#driver.appliedIndex }, result);
  }

  /** Runs a query, and charges the time slice once in `stride` queries. */
  #run(query: Uint8Array, stride: number): Uint8Array | LongWork<Uint8Array> {
    const { clock, gate } = this.#options;
    const context = { logTimeMs: this.#driver.logTimeMs };
    this.#untimedCount += 1;
    if (this.#untimedCount < stride) return gate.beginQuery(query, context);
    this.#untimedCount = 0;
    const startMs = clock.nowMs();
    try {
      return gate.beginQuery(query, context);
    } finally {
      this.#servedMs += stride * (clock.nowMs() - startMs);
    }
  }

  #answer({ query, ageMs, index }: Omit<LongRead, "work">, result: Uint8Array): void {
    this.#servedBytes += result.length;
    const servedBy = this.#options.consensus.nodeId;
    query.sink.queryAnswered(query.requestId, { servedBy, index, ageMs, result });
  }

  /** Goes on with an answer between other events; the state stands still until it is there. */
  #beginLong(query: Query, ageMs: number, work: LongWork<Uint8Array>): void {
    if (this.#long !== null) {
      work.return(READ_POINT);
      this.#nextLong.push({ query, ageMs });
      return;
    }
    this.#long = { query, ageMs, index: this.#driver.appliedIndex, work };
    this.#parts.hold(true);
    this.#options.clock.defer(() => this.#goOn());
  }

  #goOn(): void {
    const long = this.#long;
    if (long === null) return;
    let step: IteratorResult<void, Uint8Array>;
    try {
      step = long.work.next();
    } catch (error) {
      return this.#driver.fail(error);
    }
    if (step.done !== true) return this.#options.clock.defer(() => this.#goOn());
    this.#long = null;
    this.#answer(long, step.value);
    // Whoever waits for this answer may ask on at once, and finds the same state.
    this.#options.clock.defer(() => {
      this.#parts.hold(false);
      this.applied();
      this.#driver.wake();
    });
  }

  /** Answers a query from the state as it is where that is fresh enough: `maxAgeMs`, 0 for any. */
  #serveStale(query: Query, maxAgeMs: number): void {
    const ageMs = Math.ceil(this.#driver.stateAgeMs);
    const isFresh = ageMs !== Infinity && (maxAgeMs === 0 || ageMs <= maxAgeMs);
    if (isFresh) this.#serve(query, ageMs);
    else query.sink.queryFailed(query.requestId, staleReadError(ageMs, maxAgeMs));
  }
}

function refuse({ sink, requestId }: Query, why: string): void {
  sink.queryFailed(requestId, new OverloadedError(`Cannot accept the query because ${why}`));
}

function fail(queries: readonly Query[], why: string): void {
  for (const query of queries) {
    query.sink.queryFailed(query.requestId, new NoQuorumError(`Cannot serve the read: ${why}`));
  }
}

/** Why a stale read is refused whose state is so old, where `maxAgeMs` (0 for any) is wanted. */
export function staleReadError(ageMs: number, maxAgeMs: number): StaleReadError {
  if (ageMs === Infinity) {
    return new StaleReadError(
      "Cannot serve a stale read: this node has not caught up with a leader since it started",
    );
  }
  return new StaleReadError(
    `Cannot serve the stale read: the data on this node is ${ageMs} ms old, expected at most ` +
      `${maxAgeMs} ms`,
  );
}
