/**
 * The child processes that run SQLite, and the tasks that each has not reported yet.
 *
 * A statement blocks its process, and only killing the process stops it. Each process therefore has
 * one purpose, so that a slow read neither delays a write nor shares its process with a transaction:
 *
 * - `writes`: the one process that runs requests with the write lock.
 * - `reads`: runs requests without the lock, and keeps no stream between them.
 * - `transactions`: keeps read-only transactions.
 * - `live`: runs live queries while the memory limit allows no further process for reads.
 * - `private`: has one stream that cannot leave it, usually because of temporary objects.
 *
 * The first process of each purpose always starts. A further one must fit within the memory limit.
 * If memory is short, a further reader gets work only while the others are stalled, and unused
 * processes soon end, because each keeps the memory of its earlier statements.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { ArrayQueue } from "../../../base/collections/array_queue.ts";
import { WORK_RESERVE } from "../../../base/limits.ts";
import { spareMemoryBytes } from "../../../base/runtime/spare_memory.ts";
import { budgetBytes, REQUEST_COPIES } from "../../../base/runtime/memory_budgets.ts";
import { DEFAULT_SQL_LIMITS } from "../protocol/sql_limits.ts";
import {
  type SqlReport,
  type SqlTask,
  STALL_MS,
  TASKS_PER_PROCESS_MAX,
} from "../protocol/sql_process.ts";
import type { PipelineCall, ServiceParts, Task, Worker } from "./service_parts.ts";

/** No read is queued behind a task that has run for this long. */
const BUSY_MS = 20;
/** If the queue of a process holds this much work, another process shares the reads. */
const BACKLOG_MS = 50;
/** `meanRunMs` covers about this many tasks, so that only a sustained load changes it. */
const MEAN_RUN_TASKS = 256;
/** The first task also waits for the process to start. */
const START_MS = 1_000;
const START_RETRY_MS = 5_000;
/** An unused process ends after this time. */
const IDLE_MS = { usual: 60_000, shortOfMemory: 2_000 };
/** Beyond this number, a stream that cannot leave its process shares it with other requests. */
const PRIVATE_PROCESSES_MAX = 8;
/** The memory of a process that runs ordinary statements. */
const PROCESS_BYTES = 48 * 1024 * 1024;
/** The memory of a process that has only started. Its watchdog limits the growth. */
const NEW_PROCESS_BYTES = 16 * 1024 * 1024;
/** The memory budget allows at least this many readers, so that a long read does not block all. */
const READERS_MIN = 2;
/** After a read has run this long, a read that must run alone no longer holds up the others. */
const LONG_READ_MS = 2_000;
const GAUGED_BODY_BYTES = 1024 * 1024;

type ReaderPurpose = "reads" | "transactions" | "live";

interface PoolListener {
  /** Must send a task that has no effect. Its report shows that the process is ready. */
  started(worker: Worker): void;
  reported(worker: Worker, task: Task, report: SqlReport, ranMs: number): void;
  exited(worker: Worker, reason: string): void;
}

export class ProcessPool {
  readonly workers: Set<Worker> = new Set();
  writer: Worker;
  /** Set from the failed start of a reading process until another process has started. */
  #failedPurpose: ReaderPurpose | null = null;
  #nextStartMs = 0;
  /**
   * The reader that was started only to share a backlog, until its first report. No read depends on
   * it, so its failed start does not set `#failedPurpose`, and is not retried.
   */
  #optionalReader: Worker | null = null;
  /** The process that repeats a read after a lack of memory, and that read. */
  #loneRead: { readonly worker: Worker; readonly call: PipelineCall } | null = null;
  readonly #parts: ServiceParts;
  readonly #databasePath: string;
  readonly #listener: PoolListener;
  #onPoolEmpty: () => void = () => {};

  constructor(parts: ServiceParts, databasePath: string, listener: PoolListener) {
    this.#parts = parts;
    this.#databasePath = databasePath;
    this.#listener = listener;
    this.writer = this.#startWorker("writes");
  }

  get hasFailedStart(): boolean {
    return this.#failedPurpose !== null;
  }

  get residentBytes(): number {
    return [...this.workers].reduce((sum, one) => sum + (one.process.residentBytes?.() ?? 0), 0);
  }

  get isIdle(): boolean {
    for (const { tasks } of this.workers) if (tasks.length > 0) return false;
    return true;
  }

  /**
   * Returns a process that can run a read soon, or null if the read must wait. It prefers the oldest
   * process, so that the others become idle and are stopped.
   */
  pickReader(call: PipelineCall): Worker | null {
    if (this.#isLoneReadRunning) return null;
    if (call.hasLackedMemory) return this.#pickLoneReader(call);
    const { needsIdleProcess, arrivedMs } = call;
    let leastLoaded: Worker | null = null;
    let isOtherWorking = false;
    for (const worker of this.workers) {
      if (worker.purpose !== "reads" || worker.isKilled) continue;
      if (isOtherWorking && !this.#hasMemoryForProcess) break;
      isOtherWorking ||= !this.isStalled(worker);
      if (!worker.hasReported || !this.hasRoom(worker)) continue;
      const isFree = needsIdleProcess
        ? worker.tasks.length === 0
        : this.runningMs(worker) < BUSY_MS;
      if (!isFree) continue;
      if (backlogMs(worker) < BACKLOG_MS) return worker;
      if (leastLoaded === null || backlogMs(worker) < backlogMs(leastLoaded)) leastLoaded = worker;
    }
    if (isOtherWorking && !this.#hasMemoryForProcess) return leastLoaded;
    const readers = this.#withPurpose("reads");
    if (leastLoaded !== null) {
      // One process uses only one core. The read does not wait for the second process to start.
      const mayStart = !this.hasFailedStart && this.#optionalReader === null;
      if (readers.length === 1 && mayStart) this.#optionalReader = this.#addReader("reads");
      return leastLoaded;
    }
    // A busy process may only be waiting for the CPU, and starting another would make that worse.
    // Processes therefore start one at a time, and only after a long delay.
    const isOverdue = this.#parts.host.clock.nowMs() - arrivedMs >= STALL_MS;
    const needsMore = readers.every((one) => this.isStalled(one) || (isOverdue && one.hasReported));
    return needsMore ? this.#addReader("reads") : null;
  }

  canAddReader(purpose: ReaderPurpose): boolean {
    const count = this.#withPurpose(purpose).length;
    // Without a second reader, a small read would wait for the end of a long one.
    const processBytes = purpose === "reads" && count === 1 ? NEW_PROCESS_BYTES : PROCESS_BYTES;
    return count < this.#readersMax && (count === 0 || this.#fitsProcess(processBytes));
  }

  isOneOfSeveralReaders(worker: Worker): boolean {
    if (worker.purpose !== "reads") return false;
    for (const other of this.workers) {
      if (other !== worker && other.purpose === "reads") return true;
    }
    return false;
  }

  /** True if reads wait because of the memory limit. */
  get isShortOfMemory(): boolean {
    return this.#isLoneReadRunning || !this.#hasMemoryForProcess;
  }

  /** True if a read that must run alone would wait long, and there is memory for other reads. */
  get defersLoneRead(): boolean {
    const isLong = (worker: Worker): boolean => this.runningMs(worker) >= LONG_READ_MS;
    return this.#withPurpose("reads").some(isLong) && this.#hasMemoryForProcess;
  }

  pickForLiveQuery(): Worker | null {
    const [worker = this.#addWorker("live")] = this.#withPurpose("live");
    return this.hasRoom(worker) && !this.isStalled(worker) ? worker : null;
  }

  /** Lets `hasFailedStart` end even if no client needs another process. */
  retryFailedStart(nowMs: number): void {
    if (this.#failedPurpose === null || nowMs < this.#nextStartMs) return;
    this.#nextStartMs = nowMs + START_RETRY_MS;
    this.#addReader(this.#failedPurpose);
  }

  /** Spreads the read-only transactions, because stopping one ends all in its process. */
  pickForTransaction(): Worker | null {
    const [least] = this.#withPurpose("transactions")
      .filter((worker) => this.hasRoom(worker) && !this.isStalled(worker))
      .sort((one, other) => one.streams.size - other.streams.size);
    return least?.streams.size === 0 ? least : this.#addReader("transactions") ?? least ?? null;
  }

  /** Gives the process no more new streams, if the limit allows. */
  makePrivate(worker: Worker): boolean {
    const others = this.#withPurpose("private");
    const unused = others.find((other) => other.streams.size + other.tasks.length === 0);
    const mayStart = (): boolean =>
      others.length === 0 || (others.length < PRIVATE_PROCESSES_MAX && this.#hasMemoryForProcess);
    if (unused === undefined && !mayStart()) return false;
    if (unused !== undefined) unused.purpose = worker.purpose;
    if (worker === this.writer) this.writer = unused ?? this.#addWorker("writes");
    worker.purpose = "private";
    return true;
  }

  hasRoom({ isKilled, tasks, tasksMax }: Worker): boolean {
    return !isKilled && tasks.length < tasksMax;
  }

  /** Sending a request copies it, so near the memory limit a large one waits for an idle process. */
  hasMemoryToQueue({ tasks }: Worker, { body }: PipelineCall): boolean {
    if (tasks.length === 0 || body.length < GAUGED_BODY_BYTES) return true;
    return this.#spareBytes >= PROCESS_BYTES + REQUEST_COPIES * body.length;
  }

  send(worker: Worker, task: Task, message: SqlTask): void {
    if (worker.tasks.push(task) === 1) worker.sinceMs = this.#parts.host.clock.nowMs();
    worker.process.send(message);
  }

  runningMs(worker: Worker, nowMs: number = this.#parts.host.clock.nowMs()): number {
    if (worker.tasks.length === 0) return 0;
    return nowMs - worker.sinceMs - (worker.hasReported ? 0 : START_MS);
  }

  isStalled(worker: Worker): boolean {
    return this.runningMs(worker) >= STALL_MS;
  }

  /** True if the process has had no report for so long that its memory should be freed. */
  hasExpired(worker: Worker, nowMs: number): boolean {
    const idleMs = nowMs - worker.sinceMs;
    if (idleMs >= IDLE_MS.usual) return true;
    if (idleMs < IDLE_MS.shortOfMemory || worker === this.writer) return false;
    // Without this reader, every occasional read would wait for the start of a process.
    const nextReader = this.#withPurpose("reads").find((reader) => !this.isStalled(reader));
    return worker !== nextReader && !this.#hasMemoryForProcess;
  }

  kill(worker: Worker): void {
    if (!worker.isKilled) worker.process.kill();
    worker.isKilled = true;
  }

  /** Resolves after all processes have exited. */
  async close(): Promise<void> {
    for (const worker of this.workers) this.kill(worker);
    if (this.workers.size > 0) await new Promise<void>((resolve) => this.#onPoolEmpty = resolve);
  }

  /** Idle processes are small, so the free memory does not show how many can work at once. */
  get #readersMax(): number {
    const { limits: { readers = DEFAULT_SQL_LIMITS.readers }, host } = this.#parts;
    const bytesMax = budgetBytes("sqlReaders", host.memory?.read()?.limitBytes ?? Infinity);
    return Math.min(readers, Math.max(READERS_MIN, Math.floor(bytesMax / PROCESS_BYTES)));
  }

  get #hasMemoryForProcess(): boolean {
    return this.#fitsProcess(PROCESS_BYTES);
  }

  #fitsProcess(processBytes: number): boolean {
    // A process that has not reported yet has still to allocate its memory.
    const startingCount = [...this.workers].filter(({ hasReported }) => !hasReported).length;
    return this.#spareBytes >= (1 + startingCount) * processBytes;
  }

  get #spareBytes(): number {
    return spareMemoryBytes(this.#parts.host.memory?.read(), WORK_RESERVE);
  }

  get #isLoneReadRunning(): boolean {
    if (this.#loneRead === null) return false;
    const { worker, call } = this.#loneRead;
    if (!worker.isKilled && this.workers.has(worker) && runsCall(worker, call)) return true;
    this.#loneRead = null;
    return false;
  }

  /**
   * Waits until the other reads have ended. Then replaces their processes, because an idle process
   * keeps the memory of its earlier statements.
   */
  #pickLoneReader(call: PipelineCall): Worker | null {
    const readers = this.#withPurpose("reads");
    const unused = readers.filter(({ tasks, streams }) => tasks.length + streams.size === 0);
    for (const worker of unused) this.kill(worker);
    if (readers.some(({ tasks }) => tasks.length > 0)) return null;
    const worker = this.#addWorker("reads");
    this.#loneRead = { worker, call };
    return worker;
  }

  #withPurpose(purpose: Worker["purpose"]): Worker[] {
    return [...this.workers].filter((worker) => worker.purpose === purpose && !worker.isKilled);
  }

  #addReader(purpose: ReaderPurpose): Worker | null {
    return this.canAddReader(purpose) ? this.#addWorker(purpose) : null;
  }

  #addWorker(purpose: ReaderPurpose | "writes"): Worker {
    const worker = this.#startWorker(purpose);
    this.#listener.started(worker);
    return worker;
  }

  #startWorker(purpose: ReaderPurpose | "writes"): Worker {
    const { host: { clock }, machine, startProcess } = this.#parts;
    const process = startProcess(this.#databasePath, {
      reported: (report) => {
        const nowMs = clock.nowMs();
        const ranMs = this.runningMs(worker, nowMs);
        const task = worker.tasks.shift();
        assert(task !== undefined, "a SQLite process sent a report without a task");
        worker.sinceMs = nowMs;
        if (worker.hasReported) recordRunTime(worker, ranMs);
        else this.#failedPurpose = null;
        worker.hasReported = true;
        if (worker === this.#optionalReader) this.#optionalReader = null;
        // A short queue keeps slow tasks from being sent and skipped many times.
        const tasksMax = report.status === "skipped" ? 1 : worker.tasksMax + 1;
        worker.tasksMax = Math.min(tasksMax, TASKS_PER_PROCESS_MAX);
        this.#listener.reported(worker, task, report, ranMs);
      },
      exited: (reason) => {
        this.workers.delete(worker);
        const isNeededReader = purpose !== "writes" && worker !== this.#optionalReader;
        if (!worker.hasReported && isNeededReader) this.#failedPurpose = purpose;
        this.#listener.exited(worker, reason);
        if (this.workers.size === 0) this.#onPoolEmpty();
      },
    }, machine.pageCheck.settings);
    const worker: Worker = {
      purpose,
      process,
      tasks: [],
      tasksMax: TASKS_PER_PROCESS_MAX,
      streams: new ArrayQueue(),
      sinceMs: clock.nowMs(),
      meanRunMs: 0,
      hasReported: false,
      isKilled: false,
      killCause: null,
    };
    this.workers.add(worker);
    return worker;
  }
}

function runsCall({ tasks }: Worker, call: PipelineCall): boolean {
  return tasks.some(({ job }) => job?.call === call);
}

/** Estimates how long the process needs for its unreported tasks. */
function backlogMs({ tasks, meanRunMs }: Worker): number {
  return tasks.length * meanRunMs;
}

function recordRunTime(worker: Worker, ranMs: number): void {
  // Without this limit, one slow statement or pause would look like a sustained load.
  const sampleMs = Math.min(ranMs, BUSY_MS);
  worker.meanRunMs += (sampleMs - worker.meanRunMs) / MEAN_RUN_TASKS;
}
