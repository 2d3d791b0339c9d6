/**
 * Decides when a node has memory for a large request. All ports of the node share one instance.
 *
 * A request on its own HTTP/1.1 connection _waits_, while its body stays in the client's socket. A
 * connection that several requests share is never paused, because lock renewals use it. A request
 * on such a connection is rejected as an overload instead.
 *
 * A request starts if its copies fit outside the reserve, together with those of the running
 * requests. The oldest request starts in any case, and so do several that together are no larger than
 * one log entry. A request without progress is _stalled_, and no longer counts as running: its client
 * may be slow, or it may wait for an open transaction whose next request waits here.
 *
 * @module
 */
import { ENTRY_BYTES_MAX, WORK_RESERVE } from "../../../base/limits.ts";
import type { Clock, MemoryGauge, TimerHandle } from "../../../base/runtime/runtime.ts";
import { spareMemoryBytes } from "../../../base/runtime/spare_memory.ts";
import { formatSize } from "../../../core/config/units.ts";
import type { LimitReports } from "../../../core/observability/limit_reports.ts";
import type { GarbageCollector } from "../garbage_collector.ts";

/** A request needs admission after it has sent this much. Each further such amount is progress. */
export const LARGE_BODY_BYTES: number = 128 * 1024;

/**
 * The peak memory of a request, as a multiple of its size. A SQL request is also parsed, sent to
 * SQLite, and read back as pages.
 */
export const REQUEST_COPIES = { command: 5, sql: 12 };

const STALL_MS = 1_000;
/** After this time, only the end of a body is progress. A slow upload needs its copies only then. */
const SLOW_UPLOAD_MS = 4_000;
/** If the stalled requests hold this share of the limit, even the oldest request must fit. */
const STALLED_SHARE_MAX = 1 / 16;
const CHECK_MS = 50;
const WAIT_MS_MAX = 30_000;

const FIX = "retry later, send fewer large requests at once, or raise the node's memory limit";

export interface LargeRequest {
  /** Reports the total number of bytes that have arrived. */
  received(bytes: number): void;
  /** Call this after the response, or if the request has ended otherwise. It is idempotent. */
  release(): void;
}

interface Entry {
  readonly bytes: number;
  /** The received bytes at the latest progress. */
  receivedBytes: number;
  /** The time of the arrival, of the start, or of the latest progress. */
  atMs: number;
  /** The time of the first progress. */
  firstProgressMs?: number;
  /** Null after the request has started. The argument is the reason for a rejection. */
  endWait: ((rejection: string | null) => void) | null;
}

export class LargeRequests {
  /** The node sets these two fields when it starts. */
  copies: number = REQUEST_COPIES.command;
  collector: Pick<GarbageCollector, "collect"> | null = null;
  readonly #clock: Clock;
  readonly #reports: LimitReports;
  readonly #memory: MemoryGauge | undefined;
  /** In order of arrival. */
  readonly #entries = new Set<Entry>();
  #timer: TimerHandle | null = null;

  constructor(clock: Clock, reports: LimitReports, memory: MemoryGauge | undefined) {
    this.#clock = clock;
    this.#reports = reports;
    this.#memory = memory;
  }

  /** Starts a request that cannot wait, or returns the reason for its rejection. */
  admit(bytes: number): LargeRequest | string {
    const entry: Entry = { bytes, receivedBytes: 0, atMs: this.#clock.nowMs(), endWait: null };
    return this.#mayStart(entry) ? this.#add(entry) : this.#reject(entry);
  }

  /**
   * Starts a request if possible. Otherwise `isWaiting` is true, and `endWait` is called later,
   * unless the request is released first.
   */
  enqueue(
    bytes: number,
    endWait: (rejection: string | null) => void,
  ): { readonly request: LargeRequest; readonly isWaiting: boolean } {
    const entry: Entry = { bytes, receivedBytes: 0, atMs: this.#clock.nowMs(), endWait: null };
    const isWaiting = !this.#mayStart(entry);
    if (isWaiting) {
      entry.endWait = endWait;
      this.#scheduleCheck(CHECK_MS);
    }
    return { request: this.#add(entry), isWaiting };
  }

  #add(entry: Entry): LargeRequest {
    this.#entries.add(entry);
    return {
      received: (bytes) => {
        if (bytes - entry.receivedBytes < LARGE_BODY_BYTES) return;
        entry.receivedBytes = bytes;
        const nowMs = this.#clock.nowMs();
        entry.firstProgressMs ??= nowMs;
        const isSlow = nowMs - entry.firstProgressMs >= SLOW_UPLOAD_MS;
        const isEnding = entry.bytes - bytes < LARGE_BODY_BYTES;
        if (!isSlow || isEnding) entry.atMs = nowMs;
      },
      release: () => {
        if (this.#entries.delete(entry) && this.#timer !== null) this.#scheduleCheck(0);
      },
    };
  }

  #mayStart(entry: Entry): boolean {
    const reading = this.#memory?.read();
    if (!reading) return true;
    const nowMs = this.#clock.nowMs();
    let runningBytes = entry.bytes;
    let stalledBytes = 0;
    let oldest: Entry | undefined;
    for (const other of this.#entries) {
      const hasStarted = other.endWait === null;
      if (hasStarted && nowMs - other.atMs >= STALL_MS) stalledBytes += other.receivedBytes;
      else {
        oldest ??= other;
        if (hasStarted) runningBytes += other.bytes;
      }
    }
    if (this.copies * runningBytes <= spareMemoryBytes(reading, WORK_RESERVE)) return true;
    // Earlier requests have left their copies as garbage.
    this.collector?.collect();
    const isOldest = (oldest ?? entry) === entry;
    const areLikeOne = runningBytes <= ENTRY_BYTES_MAX;
    return (isOldest || areLikeOne) && stalledBytes < STALLED_SHARE_MAX * reading.limitBytes;
  }

  #scheduleCheck(delayMs: number): void {
    if (this.#timer !== null && delayMs > 0) return;
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = this.#clock.setTimer(() => this.#checkWaiting(), delayMs);
  }

  #checkWaiting(): void {
    this.#timer = null;
    const nowMs = this.#clock.nowMs();
    for (const entry of this.#entries) {
      const { endWait } = entry;
      if (endWait === null) continue;
      if (this.#mayStart(entry)) {
        entry.endWait = null;
        entry.atMs = nowMs;
        endWait(null);
      } else if (nowMs - entry.atMs >= WAIT_MS_MAX) {
        this.#entries.delete(entry);
        endWait(this.#reject(entry));
      } else this.#scheduleCheck(CHECK_MS);
    }
  }

  #reject({ bytes }: Entry): string {
    const limit = formatSize(this.#memory?.read()?.limitBytes ?? 0);
    const reason = `A request of ${formatSize(bytes)} does not fit within the node's memory ` +
      `limit of ${limit} while other large requests are running`;
    this.#reports.reportRejection("memory", { client: "", reason, fix: FIX });
    return `${reason}: ${FIX}`;
  }
}
