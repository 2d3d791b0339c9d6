/**
 * The child processes that run SQLite, and the tasks that each has not reported yet.
 *
 * A statement blocks its process, and only killing the process stops it. The pool therefore
 * separates writes, single reads and longer streams, and adds a process if one is stalled.
 *
 * @module
 */
import type { SqlFailure } from "../protocol/sql_call.ts";
import { PROCESSES_MAX } from "../protocol/sql_limits.ts";
import type { SqlProcess, SqlReport, SqlTask } from "../protocol/sql_process.ts";
import type { ServiceParts } from "./service_parts.ts";

/** A process is stalled if one task has run for this long. */
const STALL_MS = 200;
/** The first task also waits for the process to start. */
const START_MS = 1_000;
export const TASKS_PER_PROCESS_MAX = 64;

export interface Worker<Task> {
  readonly purpose: "writes" | "reads" | "streams";
  readonly process: SqlProcess;
  /** The first task is running. The others have not started. */
  readonly tasks: Task[];
  /** When the first task started, or the process became idle. */
  sinceMs: number;
  hasReported: boolean;
  isKilled: boolean;
  /** The task for which the process was killed, and the reason. */
  killCause: { readonly task: Task; readonly failure: SqlFailure } | null;
}

interface PoolListener<Task> {
  reported(task: Task, report: SqlReport): void;
  exited(worker: Worker<Task>, reason: string): void;
}

export class ProcessPool<Task> {
  readonly workers: Set<Worker<Task>> = new Set();
  readonly writer: Worker<Task>;
  readonly #parts: ServiceParts;
  readonly #databasePath: string;
  readonly #listener: PoolListener<Task>;
  #onPoolEmpty: () => void = () => {};

  constructor(parts: ServiceParts, databasePath: string, listener: PoolListener<Task>) {
    this.#parts = parts;
    this.#databasePath = databasePath;
    this.#listener = listener;
    this.writer = this.#startWorker("writes");
  }

  /** Returns a process that can run a read soon, or null. */
  pickReader(
    purpose: "reads" | "streams",
    { mustBeIdle, except }: { mustBeIdle: boolean; except: Worker<Task> | undefined },
  ): Worker<Task> | null {
    const tasksMax = mustBeIdle ? 1 : TASKS_PER_PROCESS_MAX;
    let fallback: Worker<Task> | null = null;
    for (const worker of this.workers) {
      if (worker === this.writer || worker.isKilled || this.isStalled(worker)) continue;
      if (worker === except || worker.tasks.length >= tasksMax) continue;
      if (worker.purpose === purpose) return worker;
      fallback = worker;
    }
    return this.workers.size < PROCESSES_MAX ? this.#startWorker(purpose) : fallback;
  }

  send(worker: Worker<Task>, task: Task, message: SqlTask): void {
    if (worker.tasks.push(task) === 1) worker.sinceMs = this.#parts.host.clock.nowMs();
    worker.process.send(message);
  }

  runningMs({ tasks, sinceMs, hasReported }: Worker<Task>): number {
    if (tasks.length === 0) return 0;
    return this.#parts.host.clock.nowMs() - sinceMs - (hasReported ? 0 : START_MS);
  }

  isStalled(worker: Worker<Task>): boolean {
    return this.runningMs(worker) >= STALL_MS;
  }

  kill(worker: Worker<Task>): void {
    if (!worker.isKilled) worker.process.kill();
    worker.isKilled = true;
  }

  /** Resolves after all processes have exited. */
  async close(): Promise<void> {
    for (const worker of this.workers) this.kill(worker);
    if (this.workers.size > 0) await new Promise<void>((resolve) => this.#onPoolEmpty = resolve);
  }

  #startWorker(purpose: Worker<Task>["purpose"]): Worker<Task> {
    const { host: { clock }, startProcess } = this.#parts;
    const process = startProcess(this.#databasePath, {
      reported: (report) => {
        worker.sinceMs = clock.nowMs();
        worker.hasReported = true;
        this.#listener.reported(worker.tasks.shift()!, report);
      },
      exited: (reason) => {
        this.workers.delete(worker);
        this.#listener.exited(worker, reason);
        if (this.workers.size === 0) this.#onPoolEmpty();
      },
    });
    const worker: Worker<Task> = {
      purpose,
      process,
      tasks: [],
      sinceMs: clock.nowMs(),
      hasReported: false,
      isKilled: false,
      killCause: null,
    };
    this.workers.add(worker);
    return worker;
  }
}
