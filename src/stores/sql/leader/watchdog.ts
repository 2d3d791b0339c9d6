/**
 * Enforces the limits on time and disk space for statements, transactions and waiting calls.
 *
 * @module
 */
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { PageFiles } from "../pages/page_files.ts";
import { PAGE_BYTES, STREAM_IDLE_MS } from "../protocol/sql_limits.ts";
import {
  DISK_FULL,
  queueTimeout,
  statementTimeout,
  transactionTooLarge,
} from "./service_advice.ts";
import type { Worker } from "./process_pool.ts";
import type { Scheduler } from "./scheduler.ts";
import type { ServiceParts } from "./service_parts.ts";
import type { Task } from "./streams.ts";
import { FRAME_BYTES } from "./wal_reader.ts";

const CHECK_MS = 50;
/** These two limits are multiples of the statement timeout. */
const QUEUE_TIMEOUTS = 2;
const TRANSACTION_TIMEOUTS = 10;
const PROCESS_IDLE_MS = 60_000;
/** A statement must leave this much disk space for the log. */
const FREE_BYTES_MIN = 96 * 1024 * 1024;

export class Watchdog {
  readonly #parts: ServiceParts;
  readonly #files: PageFiles;
  readonly #scheduler: Scheduler;
  #timer: TimerHandle;
  #isCheckingDisk = false;
  /** The first measurement of each long task. */
  readonly #diskBaselines = new WeakMap<Task, { walBytes: number; freeBytes: number }>();

  constructor(parts: ServiceParts, files: PageFiles, scheduler: Scheduler) {
    this.#parts = parts;
    this.#files = files;
    this.#scheduler = scheduler;
    this.#timer = parts.host.clock.setTimer(() => this.#runPeriodicChecks(), CHECK_MS);
  }

  close(): void {
    this.#parts.host.clock.clearTimer(this.#timer);
  }

  #runPeriodicChecks(): void {
    const { clock } = this.#parts.host;
    this.#timer = clock.setTimer(() => this.#runPeriodicChecks(), CHECK_MS);
    const nowMs = clock.nowMs();
    this.#expireStreams(nowMs);
    this.#expireWaiters(nowMs);
    for (const worker of this.#scheduler.pool.workers) this.#checkProcess(worker, nowMs);
    this.#scheduler.dispatch();
    if (!this.#isCheckingDisk) void this.#checkDisk();
  }

  #expireStreams(nowMs: number): void {
    const { idleTimeoutMs, statementTimeoutMs } = this.#parts.limits;
    for (const stream of this.#scheduler.streams.bySecret.values()) {
      if (stream.baton === null) continue;
      const idleMs = nowMs - stream.lastReplyAtMs;
      const isTooOld = nowMs - stream.stateSinceMs > TRANSACTION_TIMEOUTS * statementTimeoutMs;
      const isExpired = stream.state === "idle"
        ? idleMs > Math.max(STREAM_IDLE_MS, idleTimeoutMs)
        : idleMs > idleTimeoutMs || isTooOld;
      if (isExpired) this.#scheduler.drop(stream);
    }
  }

  #expireWaiters(nowMs: number): void {
    const waitMs = QUEUE_TIMEOUTS * this.#parts.limits.statementTimeoutMs;
    for (const queue of [this.#scheduler.writeQueue, this.#scheduler.readQueue]) {
      for (const waiter of queue.toArray()) {
        if (nowMs - waiter.call.arrivedMs < waitMs) continue;
        queue.delete(waiter);
        if (waiter.stream !== null) this.#scheduler.drop(waiter.stream);
        waiter.call.reply(queueTimeout(waitMs));
      }
    }
  }

  #checkProcess(worker: Worker<Task>, nowMs: number): void {
    const { limits } = this.#parts;
    const { pool, streams, readQueue } = this.#scheduler;
    if (pool.runningMs(worker) > limits.statementTimeoutMs) {
      return this.#scheduler.abortTask(worker, statementTimeout(limits));
    }
    if (!pool.isStalled(worker) && nowMs - worker.sinceMs < PROCESS_IDLE_MS) return;
    // A new read has no effects, so it can also run in another process.
    for (const task of worker.tasks.slice(1)) {
      const { call, stream, mayWrite } = task;
      if (call === null || mayWrite || call.pipeline.baton !== null) continue;
      task.call = null;
      call.needsIdleProcess = true;
      this.#scheduler.drop(stream!);
      readQueue.add({ call, stream: null });
    }
    const isNeeded = this.#scheduler.mayBeWriting(worker) ||
      worker.tasks.some(({ call }) => call !== null) ||
      [...streams.bySecret.values()].some((stream) => stream.worker === worker);
    if (!isNeeded) pool.kill(worker);
  }

  /** A statement can fill the disk with its WAL, or with temporary files for sorting. */
  async #checkDisk(): Promise<void> {
    const { pool } = this.#scheduler;
    const busy = [...pool.workers].filter((worker) => pool.runningMs(worker) >= CHECK_MS);
    if (busy.length === 0) return;
    const { context: { files, dataPath }, databasePath } = this.#files;
    const { limits } = this.#parts;
    const tasks = busy.map((worker) => worker.tasks[0]!);
    this.#isCheckingDisk = true;
    const walBytes = await files.size(`${databasePath}-wal`).catch(() => null) ?? 0;
    const freeBytes = await files.freeBytes(dataPath).catch(() => null) ?? Infinity;
    this.#isCheckingDisk = false;
    const newBytes = (walBytes / FRAME_BYTES - this.#scheduler.writtenPosition.frames) * PAGE_BYTES;
    busy.forEach((worker, at) => {
      const task = tasks[at]!;
      if (worker.tasks[0] !== task || task.finished !== undefined) return;
      const first = this.#diskBaselines.get(task);
      if (first === undefined) this.#diskBaselines.set(task, { walBytes, freeBytes });
      // The WAL keeps its size when it restarts, so its size counts only while it grows.
      else if (task.mayWrite && walBytes > first.walBytes && newBytes > limits.transactionBytes) {
        this.#scheduler.abortTask(worker, transactionTooLarge(limits));
      } else if (freeBytes < Math.min(FREE_BYTES_MIN, first.freeBytes / 2)) {
        this.#scheduler.abortTask(worker, DISK_FULL);
      }
    });
  }
}
