/**
 * Decides when each live SQL query runs. Independent lanes (lane.ts) keep slow work from delaying
 * urgent work:
 *
 * - `new` runs each query for the first time, while its cost is unknown.
 * - `urgent` runs the cheap queries that have a hint (live_hints.ts) or a waiting subscriber.
 * - `trace` finds the keys that hints need. It publishes nothing.
 * - `sweep` runs every outdated cheap query, in passes.
 * - `costly` does the same for the costly queries, one at a time.
 *
 * No change is missed, because each commit starts the last two lanes, and so does each run that
 * leaves its query outdated. They continue until none of their queries is outdated. They do
 * not depend on hints, so a wrong or missing hint can only delay a result.
 *
 * @module
 */
import { WorkQueue } from "../../../base/collections/work_queue.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import type { WatchHost } from "../../../core/state_machine/machine_watches.ts";
import { type Delay, Lane, type RunQuery, type WaveTiming } from "./lane.ts";
import type { LiveHints } from "./live_hints.ts";
import type { SqlQuery } from "./live_query.ts";
import { CostlyQueue, ShapeQueue } from "./live_queues.ts";

const SMALL_WAVES = { waveSizeMax: 32, waveMs: 50 };
/** Only slow queries reach this duration, so a backlog of cheap ones does not shrink the waves. */
const LARGE_WAVES = { waveSizeMax: 64, waveMs: 250 };
/** How long the node decodes changed pages at a time. It then leaves as long to other events. */
const HINT_SLICE_MS = 4;

const NO_REST: Delay = { factor: 0, minMs: 0, maxMs: 0 };
const SHORT_REST: Delay = { factor: 0.25, minMs: 1, maxMs: 100 };
const LONG_REST: Delay = { factor: 3, minMs: 5, maxMs: 100 };
/** The rest of the other lanes while the urgent lane has a backlog. */
const YIELDING_REST: Delay = { factor: 9, minMs: 250, maxMs: 1_000 };

interface ScheduleParts {
  readonly clock: WatchHost["clock"];
  readonly machine: { readonly databaseVersion: number };
  readonly queries: ReadonlyMap<string, SqlQuery>;
  readonly hints: LiveHints;
  readonly run: RunQuery;
  readonly trace: RunQuery;
}

export class LiveSchedule {
  /** The number of changed results that only the sweep has found. */
  unhintedChangeCount = 0;
  readonly #parts: ScheduleParts;
  readonly #newQueries = new ShapeQueue();
  readonly #urgentQueries = new WorkQueue<SqlQuery>();
  readonly #untracedQueries = new WorkQueue<SqlQuery>();
  /** The rest of the sweep's current pass. */
  readonly #unsweptQueries = new WorkQueue<SqlQuery>();
  readonly #costlyQueries = new CostlyQueue();
  readonly #lanes: Record<"new" | "urgent" | "trace" | "sweep" | "costly", Lane>;
  /** The version for which `applied` has last started the lanes. */
  #startedVersion = -1;
  #isReadingHints = false;
  #nextHintSliceMs = 0;

  constructor(parts: ScheduleParts) {
    const { clock } = parts;
    this.#parts = parts;
    const run: RunQuery = (query, timing) => this.#run(query, timing);
    const unlessYielding = (rest: Delay) => (): Delay =>
      this.#lanes.urgent.hasBacklog ? YIELDING_REST : rest;
    this.#lanes = {
      new: new Lane(clock, {
        ...SMALL_WAVES,
        startsSmall: true,
        takeWave: (size) => this.#takeFrom(this.#newQueries, size, ({ costMs }) => costMs === null),
        run,
        rest: () => SHORT_REST,
      }),
      urgent: new Lane(clock, {
        ...LARGE_WAVES,
        takeWave: (size) => this.#takeUrgent(size),
        run,
        rest: () => this.#lanes.urgent.hasBacklog ? NO_REST : SHORT_REST,
      }),
      trace: new Lane(clock, {
        ...SMALL_WAVES,
        takeWave: (size) => this.#takeUntraced(size),
        run: parts.trace,
        rest: unlessYielding(SHORT_REST),
      }),
      sweep: new Lane(clock, {
        ...SMALL_WAVES,
        takeWave: (size) => this.#takeUnswept(size),
        run: (query, timing) => this.#runInSweep(query, timing),
        rest: unlessYielding(LONG_REST),
      }),
      costly: new Lane(clock, {
        ...SMALL_WAVES,
        takeWave: () => this.#costlyQueries.takeWave(this.#readVersion(), clock.nowMs()),
        run,
        rest: unlessYielding(LONG_REST),
      }),
    };
  }

  /** Passes a query to its lane. Call it after the query has gained a subscriber. */
  add(query: SqlQuery): void {
    if (query.isCostly) {
      this.#costlyQueries.add(query);
      return this.#lanes.costly.start();
    }
    this.#costlyQueries.delete(query);
    if (query.costMs === null) {
      this.#newQueries.add(query);
      return this.#lanes.new.start();
    }
    if (query.position < this.#readVersion()) this.#lanes.sweep.start();
    if (query.isAwaited) this.#addUrgent(query);
    if (query.needsTrace) {
      this.#untracedQueries.add(query);
      this.#lanes.trace.start();
    }
  }

  /** Runs the query early, because the change to `version` probably affects it. */
  hint(query: SqlQuery, version: number): void {
    query.hintedVersion = Math.max(query.hintedVersion, version);
    if (query.position >= version) return;
    if (query.isCostly) this.#costlyQueries.prefer(query);
    else this.#addUrgent(query);
  }

  remove(query: SqlQuery): void {
    this.#newQueries.delete(query);
    this.#urgentQueries.delete(query);
    this.#untracedQueries.delete(query);
    this.#unsweptQueries.delete(query);
    this.#costlyQueries.delete(query);
  }

  /** Call this after entries were applied or a snapshot was restored. */
  applied(): void {
    const version = this.#readVersion();
    if (version === this.#startedVersion) return;
    this.#startedVersion = version;
    if (!this.#isReadingHints) void this.#keepReadingHints();
    this.#lanes.sweep.start();
    this.#lanes.costly.start();
  }

  async #run(query: SqlQuery, timing: WaveTiming): Promise<number> {
    query.isRunning = true;
    const ranMs = await this.#parts.run(query, timing);
    query.isRunning = false;
    if (query.hasSubscribers) this.add(query);
    return ranMs;
  }

  async #runInSweep(query: SqlQuery, timing: WaveTiming): Promise<number> {
    const { position, changeCount } = query;
    const ranMs = await this.#run(query, timing);
    if (query.changeCount === changeCount) return ranMs;
    // The sweep may only have been quicker than the hint.
    this.#readHints();
    if (query.hintedVersion <= position) this.unhintedChangeCount += 1;
    return ranMs;
  }

  #addUrgent(query: SqlQuery): void {
    this.#urgentQueries.add(query);
    this.#lanes.urgent.start();
  }

  #readVersion(): number {
    const version = this.#parts.machine.databaseVersion;
    // The version falls while the node replaces its files, so a lane may stop too early. It must
    // start again when the version has returned.
    if (version < this.#startedVersion) this.#startedVersion = -1;
    return version;
  }

  #takeUrgent(size: number): SqlQuery[] | null {
    const belongs = (query: SqlQuery): boolean =>
      query.isCheap && (query.isAwaited || query.position < query.hintedVersion);
    return this.#takeFrom(this.#urgentQueries, size, belongs);
  }

  /** This does not wait for the start of a wave, because it would fall behind during long waves. */
  async #keepReadingHints(): Promise<void> {
    const { clock, hints } = this.#parts;
    this.#isReadingHints = true;
    while (hints.hasUnreadChanges) {
      // Even the first slice waits for a timer, because the caller may be applying entries.
      await sleep(clock, Math.max(0, Math.ceil(this.#nextHintSliceMs - clock.nowMs())));
      this.#readHints();
    }
    this.#isReadingHints = false;
  }

  #readHints(): void {
    const { clock, hints } = this.#parts;
    if (clock.nowMs() < this.#nextHintSliceMs) return;
    const endMs = clock.nowMs() + HINT_SLICE_MS;
    while (hints.hasUnreadChanges && clock.nowMs() < endMs) {
      hints.readNext((query, version) => this.hint(query, version));
    }
    if (hints.hasUnreadChanges) this.#nextHintSliceMs = clock.nowMs() + HINT_SLICE_MS;
  }

  #takeUntraced(size: number): SqlQuery[] | null {
    const queue = this.#untracedQueries;
    const wave: SqlQuery[] = [];
    while (queue.size > 0 && wave.length < size) {
      const query = queue.take();
      if (query.needsTrace) wave.push(query);
    }
    return wave.length === 0 ? null : wave;
  }

  /** Drops the queries that no longer belong in the queue. Those that cannot run yet stay in it. */
  #takeFrom(
    queue: ShapeQueue | WorkQueue<SqlQuery>,
    size: number,
    belongs: (query: SqlQuery) => boolean,
  ): SqlQuery[] | null {
    const [version, nowMs] = [this.#readVersion(), this.#parts.clock.nowMs()];
    const wave: SqlQuery[] = [];
    const postponed: SqlQuery[] = [];
    while (queue.size > 0 && wave.length < size) {
      const query = queue.take();
      if (belongs(query)) (query.canRun(version, nowMs) ? wave : postponed).push(query);
    }
    for (const query of postponed) queue.add(query);
    return wave.length + postponed.length === 0 ? null : wave;
  }

  #takeUnswept(size: number): SqlQuery[] | null {
    const [version, nowMs] = [this.#readVersion(), this.#parts.clock.nowMs()];
    const queue = this.#unsweptQueries;
    if (queue.size === 0) {
      for (const query of this.#parts.queries.values()) {
        if (query.isCheap && query.position < version) queue.add(query);
      }
    }
    if (queue.size === 0) return null;
    const wave: SqlQuery[] = [];
    while (queue.size > 0 && wave.length < size) {
      // A query that cannot run yet is left to the next pass. Otherwise a query that the urgent
      // lane runs all the time would keep this pass from ending.
      const query = queue.take();
      if (query.isCheap && query.canRun(version, nowMs)) wave.push(query);
    }
    return wave;
  }
}
