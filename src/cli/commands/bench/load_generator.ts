/**
 * The load generator of `raft bench`. It runs operations against a target and measures their
 * latency in one of two modes.
 *
 * Closed loop: a fixed number of operations is in flight, and each completion starts the next
 * operation. An operation counts if it completes within the measurement period.
 *
 * Open loop (`rate` is set): operations start on a fixed schedule, independently of the responses.
 * Latency is measured from the scheduled start time, so a stall is not hidden by the operations
 * that could not be sent during it (coordinated omission). An operation counts if it was scheduled
 * within the measurement period, even if it completes later. An operation that never got a free
 * slot is recorded with the time that it waited.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import { Histogram } from "./histogram.ts";

/** A slot holds one in-flight operation at a time, and is reused for the next one. */
export interface LoadSlot {
  /** From 0 to `inFlight` − 1. */
  readonly number: number;
  readonly succeeded: () => void;
  readonly failed: (error: Error) => void;
}

export interface LoadOptions {
  readonly clock: Clock;
  /**
   * Starts one operation. Must later call either `slot.succeeded` or `slot.failed` exactly once,
   * and never synchronously.
   */
  readonly startOperation: (slot: LoadSlot) => void;
  readonly inFlight: number;
  /** How long the load runs before the measurement starts. Default: 0. */
  readonly warmUpMs?: number;
  readonly durationMs: number;
  /** Ends the measurement early after this many successful operations. */
  readonly operationsMax?: number;
  /** Operations per second for an open loop, or null for a closed loop. */
  readonly rate: number | null;
  readonly signal?: AbortSignal;
  /** Called when the warm-up ends, if there is one. */
  readonly onWarmedUp?: () => void;
  /** Called once per second with the results so far. */
  readonly onSecond?: (report: LoadReport) => void;
}

export interface LoadReport {
  readonly seconds: number;
  readonly operations: number;
  readonly errors: number;
  readonly firstError: Error | null;
  /** The number of open-loop operations that never got a free slot. */
  readonly unstarted: number;
  readonly histogram: Histogram;
}

/** Prevents a busy loop against a cluster without a leader. */
const ERROR_PAUSE_MS = 10;

/** The interval at which the open loop starts the operations that are due. */
const TICK_MS = 1;

const SECOND_MS = 1_000;

class LoadGenerator {
  readonly #options: LoadOptions;
  readonly #histogram = new Histogram();
  readonly #resolveReport: (report: LoadReport) => void;
  readonly #startMs: number;
  /** The start of the measurement period. */
  readonly #measureStartMs: number;
  #endMs: number;
  /** In an open loop, these are the scheduled start times. */
  readonly #slotStartMs: Float64Array;
  readonly #slots: readonly LoadSlot[];
  readonly #freeSlots: number[] = [];
  #inFlight = 0;
  #operations = 0;
  #errors = 0;
  #firstError: Error | null = null;
  /** The number of operations that the open loop has started. */
  #startedCount = 0;
  #unstartedCount = 0;
  readonly #endTimer: TimerHandle;
  #progressTimer: TimerHandle | null = null;
  #isOver = false;

  constructor(options: LoadOptions, resolve: (report: LoadReport) => void) {
    const { clock, inFlight, warmUpMs = 0, durationMs } = options;
    this.#options = options;
    this.#resolveReport = resolve;
    this.#startMs = clock.nowMs();
    this.#measureStartMs = this.#startMs + warmUpMs;
    this.#endMs = this.#measureStartMs + durationMs;
    this.#endTimer = clock.setTimer(() => this.#endRun(this.#endMs), warmUpMs + durationMs);
    this.#slotStartMs = new Float64Array(inFlight);
    this.#slots = Array.from({ length: inFlight }, (_, number) => ({
      number,
      succeeded: () => this.#finishOperation(number, null),
      failed: (error: Error) => this.#finishOperation(number, error),
    }));
  }

  run(): void {
    const { clock, inFlight, warmUpMs = 0, rate, onWarmedUp, onSecond, signal } = this.#options;
    signal?.addEventListener("abort", () => this.#stopEarly(), { once: true });
    if (warmUpMs > 0 && onWarmedUp !== undefined) clock.setTimer(onWarmedUp, warmUpMs);
    if (onSecond !== undefined) this.#scheduleProgressReport(onSecond, warmUpMs + SECOND_MS);
    for (let slot = 0; slot < inFlight; slot += 1) {
      if (rate === null) this.#startOperation(slot, clock.nowMs());
      else this.#freeSlots.push(slot);
    }
    if (rate !== null) this.#startDueOperations(rate);
  }

  #buildReport(untilMs: number): LoadReport {
    return {
      seconds: (untilMs - this.#measureStartMs) / SECOND_MS,
      operations: this.#operations,
      errors: this.#errors,
      firstError: this.#firstError,
      unstarted: this.#unstartedCount,
      histogram: this.#histogram,
    };
  }

  #scheduleProgressReport(onSecond: (report: LoadReport) => void, delayMs: number): void {
    const { clock } = this.#options;
    this.#progressTimer = clock.setTimer(() => {
      onSecond(this.#buildReport(clock.nowMs()));
      this.#scheduleProgressReport(onSecond, SECOND_MS);
    }, delayMs);
  }

  #scheduledMs(operation: number, rate: number): number {
    return this.#startMs + (operation / rate) * SECOND_MS;
  }

  #startDueOperations(rate: number): void {
    if (this.#isOver) return;
    const { clock } = this.#options;
    const nowMs = clock.nowMs();
    while (this.#freeSlots.length > 0 && this.#scheduledMs(this.#startedCount, rate) <= nowMs) {
      this.#startOperation(this.#freeSlots.pop()!, this.#scheduledMs(this.#startedCount, rate));
      this.#startedCount += 1;
    }
    clock.setTimer(() => this.#startDueOperations(rate), TICK_MS);
  }

  #startOperation(slot: number, scheduledMs: number): void {
    this.#slotStartMs[slot] = scheduledMs;
    this.#inFlight += 1;
    this.#options.startOperation(this.#slots[slot]!);
  }

  #finishOperation(slot: number, error: Error | null): void {
    this.#inFlight -= 1;
    const { clock } = this.#options;
    const nowMs = clock.nowMs();
    if (this.#isMeasured(slot, nowMs)) this.#recordOutcome(nowMs - this.#slotStartMs[slot]!, error);
    if (this.#isOver || nowMs > this.#endMs) {
      this.#resolveIfIdle();
    } else if (error === null) {
      this.#reuseSlot(slot, nowMs);
    } else {
      clock.setTimer(() => {
        if (!this.#isOver) this.#reuseSlot(slot, clock.nowMs());
      }, ERROR_PAUSE_MS);
    }
  }

  #isMeasured(slot: number, nowMs: number): boolean {
    if (this.#options.rate === null) {
      return nowMs >= this.#measureStartMs && nowMs <= this.#endMs && !this.#isOver;
    }
    const scheduledMs = this.#slotStartMs[slot]!;
    return scheduledMs >= this.#measureStartMs && scheduledMs < this.#endMs;
  }

  #recordOutcome(latencyMs: number, error: Error | null): void {
    if (error !== null) {
      this.#errors += 1;
      this.#firstError ??= error;
      return;
    }
    this.#operations += 1;
    this.#histogram.record(latencyMs * 1000);
    const { operationsMax, clock } = this.#options;
    if (this.#operations === operationsMax && !this.#isOver) this.#endRun(clock.nowMs());
  }

  #reuseSlot(slot: number, nowMs: number): void {
    if (this.#options.rate === null) this.#startOperation(slot, nowMs);
    else this.#freeSlots.push(slot);
  }

  /** Ends the run early. If it is still warming up, the measurement period has zero length. */
  #stopEarly(): void {
    if (!this.#isOver) this.#endRun(Math.max(this.#measureStartMs, this.#options.clock.nowMs()));
  }

  #endRun(endMs: number): void {
    const { clock, rate } = this.#options;
    this.#isOver = true;
    this.#endMs = endMs;
    clock.clearTimer(this.#endTimer);
    clock.clearTimer(this.#progressTimer);
    if (rate !== null) this.#countUnstarted(rate);
    this.#resolveIfIdle();
  }

  /**
   * Records operations that never got a slot. Their waiting time is a lower bound on their latency.
   */
  #countUnstarted(rate: number): void {
    for (let operation = this.#startedCount;; operation += 1) {
      const scheduledMs = this.#scheduledMs(operation, rate);
      if (scheduledMs >= this.#endMs) return;
      if (scheduledMs < this.#measureStartMs) continue;
      // A slot is free, so this operation only became due after the last tick.
      if (this.#freeSlots.length > 0) continue;
      this.#unstartedCount += 1;
      this.#histogram.record((this.#endMs - scheduledMs) * 1000);
    }
  }

  #resolveIfIdle(): void {
    if (this.#isOver && this.#inFlight === 0) this.#resolveReport(this.#buildReport(this.#endMs));
  }
}

/**
 * Runs the load of a benchmark, and reports its measurements. Resolves after the measurement has
 * ended and all in-flight operations have completed.
 */
export function generateLoad(options: LoadOptions): Promise<LoadReport> {
  return new Promise((resolve) => new LoadGenerator(options, resolve).run());
}

export interface MeasuredLoad {
  readonly operation: string;
  readonly clients: number;
  readonly inFlight: number;
  readonly valueBytes: number;
  readonly keys: number;
  /** The target operations per second. Set only for an open loop. */
  readonly rate?: number | undefined;
}

/** The JSON output of a benchmark run. */
export interface LoadDocument extends MeasuredLoad {
  readonly seconds: number;
  readonly operations: number;
  readonly errors: number;
  /** See {@linkcode LoadReport.unstarted}. Omitted if 0. */
  readonly unstarted?: number;
  readonly opsPerSecond: number;
  readonly p50Micros: number;
  readonly p95Micros: number;
  readonly p99Micros: number;
  readonly p999Micros: number;
  readonly maxMicros: number;
  readonly firstError?: string;
}

/** Returns the JSON output for a measured load. */
export function loadDocument(load: MeasuredLoad, report: LoadReport): LoadDocument {
  const { operation, clients, inFlight, valueBytes, keys, rate } = load;
  const { seconds, operations, errors, unstarted, histogram, firstError } = report;
  return {
    operation,
    clients,
    inFlight,
    valueBytes,
    keys,
    ...(rate === undefined ? {} : { rate }),
    seconds: Math.round(seconds * 1000) / 1000,
    operations,
    errors,
    ...(unstarted === 0 ? {} : { unstarted }),
    opsPerSecond: seconds > 0 ? Math.round(operations / seconds) : 0,
    p50Micros: histogram.percentile(50),
    p95Micros: histogram.percentile(95),
    p99Micros: histogram.percentile(99),
    p999Micros: histogram.percentile(99.9),
    maxMicros: histogram.maxMicros,
    ...(firstError === null ? {} : { firstError: firstError.message }),
  };
}
