/**
 * Lets SQLite read a follower's database while the node keeps applying entries to it.
 *
 * The leader replicates changed pages, and not SQL. The node stores the applied pages in its own
 * _journal_, which SQLite cannot read. They are _dirty_ until a _flush_ copies them into the
 * database file. This causes two problems: a new read would miss the dirty pages, and a flush would
 * change the file under a running read.
 *
 * SQLite's write-ahead log (WAL) solves both, because SQLite reads a page from the database file
 * only if the WAL lacks it. The node _publishes_ changed pages by writing them to the WAL itself
 * (wal_writer.ts). For example:
 *
 * 1. Read A starts. Then an entry changes page 7, which goes to the journal without any wait.
 * 2. Read B arrives, so the node publishes page 7. B takes the new page from the WAL. A keeps its
 *    snapshot, and takes the old page from the database file.
 * 3. A flush must wait for A before it overwrites page 7. It need not wait for later reads.
 *
 * The reads run in a pool of child processes. As on the leader, a `Scheduler` assigns them, and a
 * `Watchdog` enforces their limits. An instance of this class runs only once. Every failure _ends_
 * it: the processes are killed, and follower_reads.ts passes their reads on to the leader.
 *
 * @module
 */
import { isSameBytes, putUint32BigEndian } from "../../../base/bytes.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import { isDiskFull } from "../../../core/storage/storage_errors.ts";
import { type ReplyGate, Scheduler } from "../leader/scheduler.ts";
import type { ServiceParts, Task } from "../leader/service_parts.ts";
import { EMPTY_WAL } from "../leader/wal_reader.ts";
import { Watchdog } from "../leader/watchdog.ts";
import { emptyDatabase } from "../pages/database_header.ts";
import { FLUSH_PAGES } from "../pages/flush_lag.ts";
import type { PageFiles } from "../pages/page_files.ts";
import type { SqlReport } from "../protocol/sql_process.ts";
import { findSchemaPages, schemaPartOf } from "./schema_pages.ts";
import { WalWriter } from "./wal_writer.ts";

/** Publishing blocks the event loop. With more pages than this, reads wait for a flush instead. */
const PUBLISHED_PAGES_MAX = 2 * FLUSH_PAGES;
/** Running reads are killed if they delay a flush, or later reads, for longer than this. */
const DELAY_MS_MAX = 1_000;
/**
 * They are also killed if the journal grows by more pages than this while a flush waits. The node's
 * reserve of free disk space covers that growth.
 */
const DELAYED_PAGES_MAX = 4 * FLUSH_PAGES;
const POLL_MS = 2;
/** The offset of `PRAGMA user_version` in the header of the database. */
const USER_VERSION_AT = 60;
/** This page holds the header of the database, and the root of the schema. */
const FIRST_PAGE = 1;
/** The ids of the two SQL sessions (streams) that `#openWal` uses. */
const LOCK_STREAM = 1;
const TEST_STREAM = 2;
export const NOT_STARTED = "a SQLite process did not start";

/**
 * On the leader, the scheduler's gate holds each reply until Raft has committed the data that the
 * reply has seen. A follower has only committed pages, so this gate confirms every reply at once.
 */
const NO_WAIT_GATE: ReplyGate = {
  latestPosition: EMPTY_WAL,
  nextRound: 0,
  isUpToDate: true,
  isConfirmed: () => true,
  // A follower commits nothing, so an interrupted task never has an effect.
  holdReply: (_, reply) => reply.settle("discarded"),
  addReceipt: () => {},
  requestRound: () => {},
  close: () => Promise.resolve(),
};

/** What `#hasNewSchema` needs to detect a change of the schema. */
interface PublishedSchema {
  /** Ordinary writes also change the first page, so its schema bytes are kept for comparison. */
  readonly firstPage: Uint8Array;
  /** The numbers of the schema's other pages, in which any change counts. */
  readonly pages: readonly number[];
}

export class FollowerDatabase {
  /** Undefined until `run` has prepared the files. */
  scheduler: Scheduler | undefined;
  isEnded = false;
  /** The time since which `publish` has been waiting to restart the WAL, or null. */
  blockedSinceMs: number | null = null;
  readonly #parts: ServiceParts;
  readonly #files: PageFiles;
  /** Null until the database is ready for reads. */
  #wal: WalWriter | null = null;
  /**
   * The state machine adds the number of each page that it changes, and `#writeWal` clears the set.
   */
  readonly #unpublishedPages = new Set<number>();
  /** Null before the first publication, which therefore counts as a change of the schema. */
  #publishedSchema: PublishedSchema | null = null;
  /** The number of dirty pages at which the next flush starts. */
  #flushPagesMin = FLUSH_PAGES;
  /** The state of `#mustLoad`. It is `loaded` only during the publication that follows a load. */
  #loadState: "idle" | "loading" | "loaded" = "idle";
  #failure: unknown = null;
  /** Resumes `#flushUntilEnded` while it waits for work. */
  #wakeFlushLoop: () => void = () => {};

  constructor(parts: ServiceParts, files: PageFiles) {
    this.#parts = parts;
    this.#files = files;
  }

  /**
   * Opens the database, and keeps flushing it until `end` is called. Rejects after a failure. A
   * flush writes the database file, so the caller must hold the lock of `PageMachine.withFiles`.
   */
  async run(): Promise<void> {
    const files = this.#files;
    const { machine, machine: { pageCheck } } = this.#parts;
    const { damageAlarm, clock } = files.context;
    await files.removeWal();
    const hasSkippedFileCheck = pageCheck.missingReason === null;
    pageCheck.open();
    await files.flush();
    if (this.isEnded) return;
    const scheduler = this.scheduler = new Scheduler(this.#parts, {
      databasePath: files.databasePath,
      committer: NO_WAIT_GATE,
      afterWriteTask: () => {},
      // The scheduler requests a restart if the WAL may be invalid, as after the death of the
      // process with the write lock. Ending is enough, because the next read opens a new instance.
      // Before the database is ready (`#wal` is null), the request counts as a failed start.
      restart: () => this.end(this.#wal ? null : new Error(NOT_STARTED)),
      onDamage: (damage) => {
        this.end();
        files.examineDamage(damage);
      },
    });
    const watchdog = new Watchdog(this.#parts, files, scheduler);
    try {
      const wal = await this.#openWal();
      // database_runner.ts has expected the page check, but its self-test can fail.
      if (hasSkippedFileCheck && !pageCheck.isActive) void machine.checkFiles();
      // Without the page check, the alarm records when SQLite uses the file, so that it can report
      // the affected period if damage is found later.
      await damageAlarm?.beginServing("follower", pageCheck.isActive);
      // `#openWal` has left a fake first page in the WAL, so the real one must be published.
      this.#unpublishedPages.add(FIRST_PAGE);
      machine.changedPages = { add: (number) => this.#addUnpublishedPage(number) };
      this.#wal = wal;
      await this.#flushUntilEnded();
    } catch (error) {
      this.end(error);
    }
    machine.changedPages = null;
    watchdog.close();
    await scheduler.close();
    // `beginServing` sets the end of the period to Infinity. A failed start may not have called it.
    const wasServing = damageAlarm?.servedUntilMs === Infinity;
    if (wasServing) damageAlarm.servedUntilMs = clock.nowMs();
    await files.removeWal();
    if (this.#failure !== null) throw this.#failure;
  }

  /**
   * Kills the processes, and makes `run` finish. If there is a `failure`, `run` rejects with it.
   */
  end(failure: unknown = null): void {
    this.#parts.host.stopIfAssertion(failure);
    if (this.isEnded) return;
    this.isEnded = true;
    this.#failure = failure;
    this.scheduler?.stop(null);
    this.scheduler?.pool.workers.forEach((worker) => this.scheduler!.pool.kill(worker));
    this.#wakeFlushLoop();
  }

  /**
   * Publishes the changed pages. Returns true if a read that starts now sees every applied change.
   * After false, the caller must not start a read, but can try again later.
   */
  publish(): boolean {
    if (this.#wal === null || this.isEnded) return false;
    try {
      if (this.scheduler!.pool.hasFailedStart) throw new Error(NOT_STARTED);
      if (this.#unpublishedPages.size === 0 || this.#writeWal(this.#wal)) return true;
      const nowMs = this.#parts.host.clock.nowMs();
      this.blockedSinceMs ??= nowMs;
      // The WAL cannot restart while a read runs, so one slow read would block all later reads.
      // Ending the database kills that read, and the leader runs it instead.
      const isOverdue = nowMs - this.blockedSinceMs > DELAY_MS_MAX;
      // An idle pool has no read to kill. It only waits for a flush to reduce the dirty pages.
      if (isOverdue && !this.scheduler!.pool.isIdle) this.end();
    } catch (error) {
      if (isDiskFull(error)) this.#files.context.checkSpace?.();
      this.end(error);
    }
    return false;
  }

  /**
   * Appends the unpublished pages to the WAL. If they do not fit, or the schema has changed, the
   * WAL _restarts_: it is rewritten from its beginning, with all dirty pages. Returns false, and
   * writes nothing, if a restart is needed but not yet possible, or if the pages are being loaded.
   */
  #writeWal(wal: WalWriter): boolean {
    const files = this.#files;
    const scheduler = this.scheduler!;
    const { dirtyPages, pageCount } = files.state;
    const read = (number: number): Uint8Array => files.read(number);
    const hasNewSchema = this.#hasNewSchema();
    let numbers = this.#unpublishedPages;
    const fitsInWal = numbers.size <= Math.min(wal.freeFrames, PUBLISHED_PAGES_MAX);
    const mustRestart = hasNewSchema || !fitsInWal;
    if (mustRestart) {
      // A restart would overwrite pages that running reads still use, so none may be running.
      const canRestart = scheduler.pool.isIdle && dirtyPages.size <= PUBLISHED_PAGES_MAX;
      if (!canRestart) return false;
      // SQLite would ignore an empty WAL, and with it the new size of the database. The first page
      // is therefore included even if it is not dirty.
      numbers = new Set([FIRST_PAGE, ...dirtyPages.keys()]);
    }
    if (this.#mustLoad(numbers)) return false;
    if (mustRestart) wal.restart();
    if (hasNewSchema) {
      const pages = [...findSchemaPages(read)].filter((number) => number !== FIRST_PAGE);
      this.#publishedSchema = { firstPage: schemaPartOf(read(FIRST_PAGE)), pages };
      // Open connections have cached the old schema, and may not notice the change themselves.
      scheduler.replaceConnections();
    }
    wal.commit(numbers, read, pageCount);
    // If SQLite rebuilds the WAL's index, the published pages are lost. A read then reports fewer
    // commits than this, which makes the scheduler call `restart`.
    scheduler.writtenPosition = { ...EMPTY_WAL, commits: wal.commits };
    this.#unpublishedPages.clear();
    this.blockedSinceMs = null;
    return true;
  }

  /** Returns true while the pages are read from a slow disk. They are published afterwards. */
  #mustLoad(numbers: ReadonlySet<number>): boolean {
    if (this.#loadState !== "idle") return this.#loadState === "loading";
    const loading = this.#files.preload([...numbers]);
    if (loading === null) return false;
    this.#loadState = "loading";
    void loading.then(() => {
      this.#loadState = "loaded";
      this.publish();
      this.#loadState = "idle";
    });
    return true;
  }

  /** Collecting all pages of a large change would block the node. The WAL then restarts anyway. */
  #addUnpublishedPage(number: number): void {
    if (this.#unpublishedPages.size <= PUBLISHED_PAGES_MAX) this.#unpublishedPages.add(number);
  }

  #hasNewSchema(): boolean {
    const schema = this.#publishedSchema;
    const changed = this.#unpublishedPages;
    // A full set may lack the pages of the schema.
    if (changed.size > PUBLISHED_PAGES_MAX) return true;
    if (schema === null || schema.pages.some((number) => changed.has(number))) return true;
    if (!changed.has(FIRST_PAGE)) return false;
    return !isSameBytes(schemaPartOf(this.#files.read(FIRST_PAGE)), schema.firstPage);
  }

  /**
   * Takes over the WAL from SQLite. One session takes SQLite's write lock and never releases it, so
   * that no reader can rebuild the WAL's index (the `-shm` file) while the node writes it.
   */
  async #openWal(): Promise<WalWriter> {
    const { syncs, pageCheck } = this.#files;
    const locked = await this.#runInLockHolder(LOCK_STREAM, "BEGIN IMMEDIATE");
    if (locked?.stream !== "writing") throw new Error("SQLite did not take its write lock");
    await this.#files.openWal((error) => this.end(error));
    const wal = new WalWriter(syncs.wal!.file, syncs.walIndex!.file, pageCheck);
    // The node writes the index as a file, but SQLite reads it through a memory mapping. If SQLite
    // missed or rejected those writes, reads would return old data. As a test, publish an empty
    // database with a random user version, which SQLite must read back.
    const page = emptyDatabase();
    // The user version is a signed 32-bit integer, so the shift keeps it from being negative.
    const mark = this.#parts.host.random.uint32() >>> 1;
    putUint32BigEndian(page, USER_VERSION_AT, mark);
    wal.commit([FIRST_PAGE], () => page, 1);
    const report = await this.#runInLockHolder(TEST_STREAM, "PRAGMA user_version");
    if (new TextDecoder().decode(report?.body).includes(`"${mark}"`)) return wal;
    throw new Error("SQLite does not see the pages that the node writes to its write-ahead log");
  }

  /**
   * Runs `sql` in the pool's process for writes, bypassing the scheduler's queues. Resolves with
   * null if the database or the process has ended.
   */
  #runInLockHolder(stream: number, sql: string): Promise<SqlReport | null> {
    const { pool } = this.scheduler!;
    const requests = [{ type: "execute", stmt: { sql } }];
    return new Promise((finished) => {
      if (this.isEnded) return finished(null);
      const task = { job: null, mayWrite: false, isMovable: false, knownCommits: 0, finished };
      pool.send(pool.writer, task, {
        type: "run",
        stream,
        body: new TextEncoder().encode(JSON.stringify({ requests })),
        writes: "allow",
        reads: "all",
        tasksAhead: 0,
        pagesMax: this.#parts.sizeLimits().databasePages,
        statisticsVersion: 0,
        firstDataVersion: 0,
        session: "",
        storedSql: "",
      });
    });
  }

  get #isFlushDue(): boolean {
    const { size } = this.#files.state.dirtyPages;
    // If the database has shrunk, a flush must first copy the removed pages for each running Raft
    // snapshot. The flush is postponed while it would copy more pages than it writes.
    return size >= this.#flushPagesMin && !this.#files.mustPreserve(size);
  }

  async #flushUntilEnded(): Promise<void> {
    const { machine } = this.#parts;
    const wakeIfDue = (): void => {
      if (this.#isFlushDue) this.#wakeFlushLoop();
    };
    machine.changeListeners.add(wakeIfDue);
    // The file is much larger than the database. A flush truncates it, so start one early.
    machine.onOversized = () => {
      this.#flushPagesMin = 1;
      wakeIfDue();
    };
    try {
      while (!this.isEnded) {
        if (this.#isFlushDue) {
          this.#flushPagesMin = FLUSH_PAGES;
          await this.#files.flush({ beforeWrite: () => this.#awaitEarlierReads() });
        } else await new Promise<void>((resolve) => this.#wakeFlushLoop = resolve);
      }
    } finally {
      machine.changeListeners.delete(wakeIfDue);
    }
  }

  /**
   * Waits until a flush can overwrite the database file without affecting a read. Resolves with
   * false, which cancels the flush, if the database has ended.
   */
  async #awaitEarlierReads(): Promise<boolean> {
    const { pool } = this.scheduler!;
    const { clock } = this.#parts.host;
    const { dirtyPages } = this.#files.state;
    const endMs = clock.nowMs() + DELAY_MS_MAX;
    const pagesMax = dirtyPages.size + DELAYED_PAGES_MAX;
    const waitWhile = async (mustWait: () => boolean): Promise<void> => {
      while (!this.isEnded && mustWait()) {
        const isFlushOverdue = clock.nowMs() > endMs || dirtyPages.size > pagesMax;
        if (isFlushOverdue) this.end();
        else await sleep(clock, POLL_MS);
      }
    };
    // First publish the pages, so that reads that start later take them from the WAL. An idle pool
    // can skip this: it has no queued reads, and `publish` is called before each new read.
    await waitWhile(() => !pool.isIdle && !this.publish());
    // Then wait for the reads that have already started, because they may still use the old pages.
    const currentTasks = (): Task[] => [...pool.workers].flatMap(({ tasks }) => tasks);
    const earlier = new Set(currentTasks());
    await waitWhile(() => currentTasks().some((task) => earlier.has(task)));
    return !this.isEnded;
  }
}
