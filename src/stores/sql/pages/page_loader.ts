/**
 * Brings pages into the system's cache before synchronous reads need them. On a network volume,
 * each uncached page would block the event loop for milliseconds, and one entry has up to 256.
 *
 * A _load_ discards its bytes and errors, so it cannot change the result of a later read.
 *
 * @module
 */
import type { Clock, File } from "../../../base/runtime/runtime.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import { SLICE_PAGES } from "./page_slices.ts";
import type { PageState } from "./page_state.ts";

/** The event loop may wait for this many pages from the files. */
const UNLOADED_PAGES_MAX = 8;
/** A read that takes longer than this has gone to a slow disk, or has waited for a busy CPU. */
const SLOW_READ_MS = 1;
/** A busy CPU rarely delays a read for longer than `delayMs`, or twice within `intervalMs`. */
const BUSY_CPU = { delayMs: 20, intervalMs: 500 };
/** How long loads use other threads after the disk has been slow. */
const COLD_MS = 10_000;
const CONCURRENT_READS = 4;

/** Consecutive pages of one file. `start` and `end` are offsets in bytes. */
interface Run {
  readonly file: File;
  readonly start: number;
  end: number;
}

interface PageLoaderOptions {
  readonly clock: Clock;
  readonly database: File;
  readonly journal: File;
  /** A load ends if none of its reads finishes for this long. */
  readonly timeoutMs: number;
}

export class PageLoader {
  readonly #options: PageLoaderOptions;
  readonly #scratch = new Uint8Array(SLICE_PAGES * PAGE_BYTES);
  #slowReadEndMs = -Infinity;
  #coldUntilMs = -Infinity;

  constructor(options: PageLoaderOptions) {
    this.#options = options;
  }

  /** Returns null if there is nothing to wait for. The promise never rejects. */
  load(numbers: readonly number[], state: PageState): Promise<void> | null {
    if (numbers.length <= UNLOADED_PAGES_MAX) return null;
    return this.#loadRuns(this.#runsOf(numbers, state));
  }

  /** Like `load`, for slots of the journal. */
  loadSlots(slots: readonly number[]): Promise<void> | null {
    const runs: Run[] = [];
    for (const slot of slots) this.#addPage(runs, this.#options.journal, slot * PAGE_BYTES);
    return this.#loadRuns(runs);
  }

  #loadRuns(runs: Run[]): Promise<void> | null {
    const bytes = runs.reduce((sum, { start, end }) => sum + end - start, 0);
    if (bytes <= UNLOADED_PAGES_MAX * PAGE_BYTES || this.#areCached(runs)) return null;
    return this.#readInBackground(runs);
  }

  #runsOf(numbers: readonly number[], state: PageState): Run[] {
    const runs: Run[] = [];
    for (const number of numbers) {
      const slot = state.dirtyPages.get(number)?.content;
      const isInMemory = typeof slot === "object";
      if (isInMemory || number > state.pageCount) continue;
      const file = slot === undefined ? this.#options.database : this.#options.journal;
      this.#addPage(runs, file, (slot ?? number - 1) * PAGE_BYTES);
    }
    return runs;
  }

  #addPage(runs: Run[], file: File, start: number): void {
    const last = runs.at(-1);
    const continuesRun = last?.file === file && last.end === start;
    if (continuesRun && last.end - last.start < this.#scratch.length) last.end += PAGE_BYTES;
    else runs.push({ file, start, end: start + PAGE_BYTES });
  }

  /**
   * Times a synchronous read from each run, because a warm node must not pay for a thread switch.
   * It reads only the last byte, since the system may have read ahead into the start of the run.
   */
  #areCached(runs: readonly Run[]): boolean {
    const { clock } = this.#options;
    const byte = this.#scratch.subarray(0, 1);
    let startMs = clock.nowMs();
    if (startMs < this.#coldUntilMs) return false;
    for (const { file, end } of runs) {
      try {
        file.readNow!(byte, end - 1);
      } catch {
        // The real read reports the error.
      }
      const endMs = clock.nowMs();
      if (endMs - startMs > SLOW_READ_MS) {
        this.#noteSlowRead(startMs, endMs);
        return false;
      }
      startMs = endMs;
    }
    return true;
  }

  #noteSlowRead(startMs: number, endMs: number): void {
    const isLong = endMs - startMs > BUSY_CPU.delayMs;
    const isRepeated = startMs - this.#slowReadEndMs < BUSY_CPU.intervalMs;
    if (isLong || isRepeated) this.#coldUntilMs = endMs + COLD_MS;
    this.#slowReadEndMs = endMs;
  }

  /**
   * After a timeout, the caller's own read blocks the node. That is intended, because a leader with
   * a hung read would otherwise keep leading, and apply nothing.
   */
  #readInBackground(runs: Run[]): Promise<void> {
    const { clock, timeoutMs } = this.#options;
    const unread = runs.reverse();
    return new Promise((resolve) => {
      let hasEnded = false;
      const finish = (): void => {
        hasEnded = true;
        clock.clearTimer(timer);
        resolve();
      };
      let timer = clock.setTimer(finish, timeoutMs);
      const readInTurn = async (): Promise<void> => {
        while (unread.length > 0) {
          const { file, start, end } = unread.pop()!;
          await file.read(this.#scratch.subarray(0, end - start), start).catch(() => {});
          if (hasEnded) return;
          clock.clearTimer(timer);
          timer = clock.setTimer(finish, timeoutMs);
        }
      };
      void Promise.all(Array.from({ length: CONCURRENT_READS }, readInTurn)).then(finish);
    });
  }
}
