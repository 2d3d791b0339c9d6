/**
 * Assigns calls to SQLite processes, and passes their reports to the committer.
 *
 * The scheduler owns the write lock, and grants it in order of arrival. A call without the lock runs
 * until its first write, and then joins the queue. Calls that close their own stream cannot keep
 * the lock, so many of them are sent to one process at once.
 *
 * @module
 */
import { Fifo } from "../../../base/collections/fifo.ts";
import { probablyWrites } from "../protocol/pipeline.ts";
import type { SqlFailure } from "../protocol/sql_call.ts";
import { CALLS_PENDING_BYTES_MAX, PAGE_BYTES, STREAMS_MAX } from "../protocol/sql_limits.ts";
import type { SqlReport, SqlTask, WalPosition } from "../protocol/sql_process.ts";
import type { Committer } from "./committer.ts";
import {
  OUTCOME_UNKNOWN,
  processEnded,
  TOO_MANY_STREAMS,
  transactionTooLarge,
} from "./service_advice.ts";
import { ProcessPool, TASKS_PER_PROCESS_MAX, type Worker } from "./process_pool.ts";
import type { PipelineCall, ServiceParts } from "./service_parts.ts";
import { type Stream, Streams, type Task } from "./streams.ts";
import { EMPTY_WAL, framesBetween } from "./wal_reader.ts";

interface Waiter {
  readonly call: PipelineCall;
  /** The stream of a suspended call. Null if the call has not started. */
  readonly stream: Stream | null;
}

interface SchedulerOwner {
  readonly databasePath: string;
  readonly committer: Committer;
  /** Called after each task that had the write lock. */
  afterWriteTask(position: WalPosition): void;
  /** Discards the WAL, and restarts all processes. It must call `stop`. */
  restart(): void;
}

export class Scheduler {
  readonly pool: ProcessPool<Task>;
  readonly streams: Streams;
  readonly writeQueue: Fifo<Waiter> = new Fifo();
  readonly readQueue: Fifo<Waiter> = new Fifo();
  /** The end of the WAL after the last reported task that had the write lock. */
  writtenPosition: WalPosition = EMPTY_WAL;
  /** The stream that keeps the write lock between its requests, or may do so. */
  #writeLockHolder: Stream | null = null;
  /** The unreported tasks that may write. They are all in `#writingWorker`. */
  #writeTaskCount = 0;
  #writingWorker: Worker<Task> | null = null;
  /** While set, the lock is not granted. It is called when the lock is free. */
  #onWritesPaused: (() => void) | null = null;
  /** The size of the results that wait in the committer. */
  #heldReplyBytes = 0;
  #isStopped = false;
  /** The reason why the cluster has rejected the last change, if a retry would not help. */
  #writeFailure: SqlFailure | null = null;
  readonly #parts: ServiceParts;
  readonly #owner: SchedulerOwner;

  constructor(parts: ServiceParts, owner: SchedulerOwner) {
    this.#parts = parts;
    this.#owner = owner;
    this.streams = new Streams(parts.host.random);
    this.pool = new ProcessPool(parts, owner.databasePath, {
      reported: (task, report) => this.#onTaskReport(task, report),
      exited: (worker, reason) => this.#onWorkerExit(worker, reason),
    });
  }

  add(call: PipelineCall): void {
    const { pipeline, caller } = call;
    if (pipeline.baton === null) {
      const writes = caller.may !== "read" && probablyWrites(pipeline);
      (writes ? this.writeQueue : this.readQueue).add({ call, stream: null });
      return this.dispatch();
    }
    const stream = this.streams.redeemBaton(pipeline.baton, caller);
    if ("code" in stream) call.reply(stream);
    else this.#runCall(call, stream, stream === this.#writeLockHolder);
  }

  /** Starts the waiting calls that can run now. */
  dispatch(): void {
    if (this.#isStopped) return;
    if (this.#writeLockHolder === null && this.#writeTaskCount === 0) this.#onWritesPaused?.();
    while (
      this.writeQueue.size > 0 && this.#writeLockHolder === null && this.#onWritesPaused === null
    ) {
      const waiter = this.writeQueue.first!;
      const worker = waiter.stream?.worker ?? this.pool.writer;
      const isOther = this.#writeTaskCount > 0 && worker !== this.#writingWorker;
      if (isOther || worker.isKilled || worker.tasks.length >= TASKS_PER_PROCESS_MAX) break;
      this.writeQueue.delete(waiter);
      this.#grantWriteLock(waiter);
    }
    while (this.readQueue.size > 0 && this.#heldReplyBytes < CALLS_PENDING_BYTES_MAX) {
      const waiter = this.readQueue.first!;
      const { call } = waiter;
      const worker = this.pool.pickReader(call.pipeline.closesStream ? "reads" : "streams", {
        mustBeIdle: call.needsIdleProcess,
        except: this.#writeLockHolder?.worker,
      });
      if (worker === null) break;
      this.readQueue.delete(waiter);
      const stream = this.#openStream(call, worker);
      if (stream !== null) this.#runCall(call, stream, false);
    }
  }

  /** Resolves after the running write transactions have ended, or the scheduler has stopped. */
  async pauseWrites(): Promise<void> {
    if (this.#isStopped) return;
    await new Promise<void>((resolve) => this.#onWritesPaused = resolve);
  }

  resumeWrites(): void {
    this.#onWritesPaused = null;
    this.dispatch();
  }

  /** Has SQLite move the WAL into the database file. Resolves with true if it moved everything. */
  checkpoint(): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.#isStopped) return resolve(false);
      const finished = (report: SqlReport | null): void => resolve(report?.status === "done");
      const task = { call: null, stream: null, mayWrite: false, finished };
      this.pool.send(this.pool.writer, task, { type: "checkpoint" });
    });
  }

  /** Rolls the stream's transaction back, and closes the stream. */
  drop(stream: Stream): void {
    if (stream.state === "closed" || this.#isStopped) return;
    this.streams.remove(stream);
    const mayWrite = stream === this.#writeLockHolder;
    if (mayWrite) this.#writeLockHolder = null;
    this.#sendTask({ call: null, stream, mayWrite }, { type: "drop", stream: stream.number });
  }

  /** True if the death of the process can leave the WAL or its index in an unknown state. */
  mayBeWriting(worker: Worker<Task>): boolean {
    return worker === this.pool.writer || worker === this.#writeLockHolder?.worker ||
      worker.tasks.some(({ mayWrite }) => mayWrite);
  }

  /** Stops the running task of the process, which fails with `failure`. */
  abortTask(worker: Worker<Task>, failure: SqlFailure): void {
    worker.killCause ??= { task: worker.tasks[0]!, failure };
    if (this.mayBeWriting(worker)) this.#owner.restart();
    else this.pool.kill(worker);
  }

  /** Starts no more tasks. Discarded writes fail with `writeFailure` instead of starting again. */
  stop(writeFailure: SqlFailure | null): void {
    this.#isStopped = true;
    this.#writeFailure ??= writeFailure;
    this.#onWritesPaused?.();
  }

  /** Ends all processes, and settles every call. Call it after `stop`. */
  async close(): Promise<void> {
    await this.pool.close();
    try {
      await this.#owner.committer.close();
    } finally {
      for (const queue of [this.writeQueue, this.readQueue]) {
        for (const { call } of queue.toArray()) call.restart();
      }
    }
  }

  #openStream(call: PipelineCall, worker: Worker<Task>): Stream | null {
    if (!call.pipeline.closesStream && this.streams.bySecret.size >= STREAMS_MAX) {
      const { host: { clock }, limits } = this.#parts;
      const abandoned = this.streams.longestIdle(clock.nowMs() - limits.idleTimeoutMs);
      if (abandoned === null) {
        call.reply(TOO_MANY_STREAMS);
        return null;
      }
      this.drop(abandoned);
    }
    return this.streams.create(call, worker);
  }

  #grantWriteLock({ call, stream: suspended }: Waiter): void {
    const stream = suspended ?? this.#openStream(call, this.pool.writer);
    if (stream === null) return;
    if (!call.pipeline.closesStream) this.#writeLockHolder = stream;
    if (suspended === null) this.#runCall(call, stream, true);
    else {this.#sendTask({ call, stream, mayWrite: true }, {
        type: "resume",
        stream: stream.number,
      });}
  }

  #runCall(call: PipelineCall, stream: Stream, mayWrite: boolean): void {
    const { body, caller, pipeline } = call;
    const writes = mayWrite ? "allow" : caller.may === "read" ? "deny" : "ask";
    this.#sendTask({ call, stream, mayWrite }, {
      type: "run",
      stream: stream.number,
      body,
      writes,
    });
    if (!pipeline.closesStream || stream !== this.#writeLockHolder) return;
    this.#writeLockHolder = null;
    this.dispatch();
  }

  #sendTask(task: Task & { readonly stream: Stream }, message: SqlTask): void {
    const { worker } = task.stream;
    if (task.mayWrite) {
      this.#writingWorker = worker;
      this.#writeTaskCount += 1;
    }
    this.pool.send(worker, task, message);
  }

  #onTaskReport(task: Task, report: SqlReport): void {
    const { call, stream, mayWrite } = task;
    // SQLite has rebuilt the WAL's index after a crash, so the position no longer counts commits.
    if (report.position.commits === 0 && report.position.frames > 0) this.#owner.restart();
    if (reportsCorruption(report)) void this.#parts.machine.checkFiles();
    const before = mayWrite ? this.writtenPosition : report.position;
    if (mayWrite) {
      this.#writeTaskCount -= 1;
      this.writtenPosition = report.position;
      if (stream === this.#writeLockHolder && report.stream !== "writing") {
        this.#writeLockHolder = null;
      }
    }
    if (call === null || stream === null) task.finished?.(report);
    else if (report.status === "done") this.#finishCall({ call, stream }, report, before);
    else if (report.status === "invalid") {
      this.streams.remove(stream);
      call.reply({ code: "BAD_REQUEST", message: new TextDecoder().decode(report.body) });
    } else if (call.pipeline.baton === null) {
      // The call starts again in the writer's process, so that it cannot delay reads.
      this.drop(stream);
      this.writeQueue.add({ call, stream: null });
    } else this.writeQueue.add({ call, stream });
    if (mayWrite) this.#owner.afterWriteTask(report.position);
    this.dispatch();
  }

  /** The call has made the commits between `before` and the position of its report. */
  #finishCall(
    { call, stream }: { readonly call: PipelineCall; readonly stream: Stream },
    report: SqlReport,
    before: WalPosition,
  ): void {
    const { host: { clock }, limits } = this.#parts;
    const { committer } = this.#owner;
    const { position } = report;
    const hasCommitted = position.commits > before.commits;
    const isSameState = stream.state === report.stream && !hasCommitted;
    if (report.stream === "closed") this.streams.remove(stream);
    else if (!isSameState) stream.stateSinceMs = clock.nowMs();
    stream.state = report.stream;
    const respond = (): void => {
      stream.lastReplyAtMs = clock.nowMs();
      call.reply(this.streams.buildResponse(stream, report));
    };
    // The first reply of a write transaction has confirmed its view, and its last reply will again.
    const isInside = isSameState && report.stream === "writing" && call.pipeline.isSingleStatement;
    if (isInside && committer.isCommitted(position)) return respond();
    const isTooLarge = framesBetween(before, position) * PAGE_BYTES > limits.transactionBytes;
    if (isTooLarge) this.#owner.restart();
    this.#heldReplyBytes += report.body.length;
    committer.holdReply(position, {
      commitsBefore: before.commits,
      commitsAfter: position.commits,
      settle: (outcome) => {
        this.#heldReplyBytes -= report.body.length;
        if (outcome === "committed") respond();
        else if (outcome === "unknown") call.reply(OUTCOME_UNKNOWN);
        else if (isTooLarge) call.reply(transactionTooLarge(limits));
        else if (hasCommitted && this.#writeFailure !== null) call.reply(this.#writeFailure);
        else call.restart();
      },
    });
  }

  #onWorkerExit(worker: Worker<Task>, reason: string): void {
    const [running] = worker.tasks;
    if (!worker.isKilled) {
      this.#parts.host.warn(`A SQLite process ended unexpectedly: ${reason}`, "sql_process_ended");
      // The statement may have caused the crash, so it does not run again.
      if (running !== undefined) {
        worker.killCause ??= { task: running, failure: processEnded(reason) };
      }
    }
    // The process may have left a transaction in the WAL that the WAL's index does not show.
    if (this.mayBeWriting(worker)) this.#owner.restart();
    for (const stream of this.streams.bySecret.values()) {
      if (stream.worker === worker) this.streams.remove(stream);
    }
    for (const waiter of this.writeQueue.toArray()) {
      if (waiter.stream?.worker === worker && this.writeQueue.delete(waiter)) waiter.call.restart();
    }
    for (const task of worker.tasks) this.#abandonTask(task, worker);
    this.dispatch();
  }

  #abandonTask(task: Task, { tasks: [running], killCause }: Worker<Task>): void {
    const { call } = task;
    if (call === null) return task.finished?.(null);
    const discard = (): void =>
      task === killCause?.task ? call.reply(killCause.failure) : call.restart();
    if (task !== running || !task.mayWrite) return discard();
    // A read may have seen a commit of this task, and caused it to be replicated.
    this.#owner.committer.holdReply(this.writtenPosition, {
      commitsBefore: this.writtenPosition.commits,
      commitsAfter: Infinity,
      settle: (outcome) => outcome === "discarded" ? discard() : call.reply(OUTCOME_UNKNOWN),
    });
  }
}

/** Decodes only short results that contain a capital Q, because this runs for every request. */
function reportsCorruption({ body }: SqlReport): boolean {
  return body.length < PAGE_BYTES && body.includes(0x51) &&
    /"SQLITE_(?:CORRUPT|NOTADB|IOERR)/.test(new TextDecoder().decode(body));
}
