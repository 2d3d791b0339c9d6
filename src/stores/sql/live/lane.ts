/**
 * A _lane_ is a loop that runs live SQL queries in groups, called _waves_. The queries of a wave
 * run concurrently. On the leader, a result must wait until Raft has committed the writes that it
 * has seen, and a wave shares that wait. The lane _rests_ after each wave, which leaves time for
 * ordinary requests.
 *
 * @module
 */
import { LIVE_SQL_RUN_MS_MAX } from "../../../base/limits.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import type { WatchHost } from "../../../core/state_machine/machine_watches.ts";
import type { SqlQuery } from "./live_query.ts";

/** A wave is aborted after this time, so that an endless query cannot block the others. */
export const WAVE_TIMEOUT_MS: number = 1.5 * LIVE_SQL_RUN_MS_MAX;
/** How often a lane checks its queries while all of them are paused or running. */
const POLL_MS = 5;

/** A multiple of some duration, within bounds. */
export interface Delay {
  readonly factor: number;
  readonly minMs: number;
  readonly maxMs: number;
}

export interface WaveTiming {
  readonly signal: AbortSignal;
  /**
   * Distinguishes a slow query from a stalled node. A timer is due halfway through the time limit
   * of a run. If it fires before that limit, the event loop was working, and this becomes true.
   */
  wasResponsive: boolean;
}

/** Resolves with the time that SQLite has needed. Never rejects. */
export type RunQuery = (query: SqlQuery, timing: WaveTiming) => Promise<number>;

interface LaneOptions {
  readonly waveSizeMax: number;
  /** If SQLite needs longer than this for a wave, the next one has half the size. */
  readonly waveMs: number;
  /** If true, the lane begins with single queries each time that it starts. */
  readonly startsSmall?: boolean;
  /** Returns no queries if none can run yet, and null if the lane has no more work. */
  readonly takeWave: (size: number) => readonly SqlQuery[] | null;
  readonly run: RunQuery;
  /** Chooses the rest after a wave. */
  readonly rest: () => Delay;
}

/** Returns the delay after work that took `durationMs`: a multiple of it, within the limits. */
export function delayAfter(durationMs: number, { factor, minMs, maxMs }: Delay): number {
  return Math.max(minMs, Math.min(Math.ceil(factor * durationMs), maxMs));
}

export class Lane {
  /** True if the last wave had the largest size, so more queries are probably waiting. */
  hasBacklog = false;
  readonly #clock: WatchHost["clock"];
  readonly #options: LaneOptions;
  #isActive = false;
  #waveSize = 1;

  constructor(clock: WatchHost["clock"], options: LaneOptions) {
    this.#clock = clock;
    this.#options = options;
  }

  /** An active lane looks for work before each wave, so it needs no further notification. */
  start(): void {
    if (!this.#isActive) void this.#runWaves();
  }

  async #runWaves(): Promise<void> {
    const { takeWave, rest, waveSizeMax, startsSmall } = this.#options;
    this.#isActive = true;
    if (startsSmall) this.#waveSize = 1;
    // Even the first wave waits for a timer, because the caller may be applying entries.
    let restMs = 0;
    for (;;) {
      await sleep(this.#clock, restMs);
      const wave = takeWave(this.#waveSize);
      this.hasBacklog = wave?.length === waveSizeMax;
      if (wave === null) break;
      restMs = wave.length === 0 ? POLL_MS : delayAfter(await this.#runWave(wave), rest());
    }
    this.#isActive = false;
  }

  /** Returns the duration of the wave. */
  async #runWave(wave: readonly SqlQuery[]): Promise<number> {
    const clock = this.#clock;
    const { run, waveMs, waveSizeMax } = this.#options;
    const startMs = clock.nowMs();
    const timeout = new AbortController();
    const timer = clock.setTimer(() => timeout.abort(), WAVE_TIMEOUT_MS);
    const timing: WaveTiming = { signal: timeout.signal, wasResponsive: false };
    const stallProbe = clock.setTimer(() => {
      timing.wasResponsive = clock.nowMs() - startMs < LIVE_SQL_RUN_MS_MAX;
    }, LIVE_SQL_RUN_MS_MAX / 2);
    const runsMs = await Promise.all(wave.map((query) => run(query, timing)));
    clock.clearTimer(stallProbe);
    clock.clearTimer(timer);
    // The wait for a commit does not count here, because a smaller wave would wait just as long.
    const sqliteMs = runsMs.reduce((sum, ranMs) => sum + ranMs, 0);
    // After a timeout, start again with single queries, because several endless ones in one wave
    // would occupy all of SQLite's processes for reads.
    if (timeout.signal.aborted) this.#waveSize = 1;
    else if (sqliteMs > waveMs) this.#waveSize = Math.ceil(this.#waveSize / 2);
    else if (wave.length === this.#waveSize) {
      // Only a full wave shows that the current size is fast enough.
      this.#waveSize = Math.min(2 * wave.length, waveSizeMax);
    }
    return clock.nowMs() - startMs;
  }
}
