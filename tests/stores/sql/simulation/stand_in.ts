/**
 * A stand-in for SQLite on the simulated disk. It writes a real WAL. Like SQLite, it never syncs its
 * files. It reads them without any check, unless the machine has a `simulatedPageCheck`.
 *
 * The database is a list of numbers on page 2. All later pages hold one stamp, which shows whether a
 * large change is atomic. Every statement returns the list without its own transaction's changes:
 * `SELECT`, `SELECT forever`, `SELECT slow MS`, `INSERT NUMBER [PAGES [BYTES]]`, `BEGIN`,
 * `BEGIN TRANSACTION READONLY`, `COMMIT`, `ROLLBACK`, `CREATE TEMP`. `INSERT OR ROLLBACK` fails and
 * ends its transaction. An insert changes the first BYTES of each page, to make the log grow. The
 * stand-in uses the real `TransactionGuard`. On a follower, it reads the WAL that the node writes.
 *
 * `SELECT late MS` waits after it has read the list. A lone query that ends with the word `rows`
 * returns the list as a real Hrana result. Its trace returns `TRACED_KEY`, which no list contains.
 *
 * `UPDATE …` commits the pages that `StandIn.planUpdate` returns, and ignores the list.
 */
import {
  getUint32,
  getUint32BigEndian,
  putUint32,
  putUint32BigEndian,
} from "../../../../src/base/bytes.ts";
import { sleep } from "../../../../src/base/runtime/next_turn.ts";
import { type File, FileError, type Runtime } from "../../../../src/base/runtime/runtime.ts";
import {
  decodeSession,
  encodeSession,
  NEW_SESSION,
} from "../../../../src/stores/sql/protocol/baton.ts";
import {
  blockChecksum,
  type ChecksumTables,
  type Damage,
  describeDamage,
  isBlockIntact,
  SELF_TEST_INDEX,
} from "../../../../src/stores/sql/protocol/block_checksums.ts";
import {
  headerBlockOf,
  type WalChecksum,
  walChecksum,
} from "../../../../src/stores/sql/pages/wal_format.ts";
import { readPipeline } from "../../../../src/stores/sql/protocol/pipeline.ts";
import { PAGE_BYTES } from "../../../../src/stores/sql/protocol/sql_limits.ts";
import {
  type SqlProcess,
  type SqlReport,
  type SqlTask,
  STALL_MS,
  type StartSqlProcess,
} from "../../../../src/stores/sql/protocol/sql_process.ts";
import { WAL_FILE_BYTES_MAX } from "../../../../src/stores/sql/sqlite/child_limits.ts";
import { classifyHead } from "../../../../src/stores/sql/text/statement_head.ts";
import {
  TRANSACTION_LOST,
  TransactionGuard,
} from "../../../../src/stores/sql/protocol/transaction_guard.ts";

export const TRACED_KEY = -1;
/** A larger transaction reads its frames back from the WAL before it computes their checksums. */
const CACHE_PAGES = 260;
const FRAME_BYTES = 24 + PAGE_BYTES;
/** The offset of the table that finds a page's frame in the `-shm` file. */
const TABLE_AT = 16_384;

/**
 * Called at each commit. True makes the WAL keep the older bytes of the list's page, as after a
 * failed write-back and an immediate eviction. The caller must report that failure to the disk.
 */
type LosesWrite = (pageCount: number) => boolean;

/** Ends the process, with its message as the reason. */
class DamagedBlock extends Error {}

/** The pages that one transaction writes, in the order of their frames. */
export interface Change {
  readonly pages: ReadonlyMap<number, Uint8Array>;
  readonly pageCount: number;
}

type PlanUpdate = (sql: string, firstPage: Uint8Array) => Change;

export interface Content {
  readonly list: number[];
  readonly isTorn: boolean;
  /** Set if the statement has failed. */
  readonly error?: { readonly code: string };
}

interface Stream {
  state: SqlReport["stream"];
  guard: TransactionGuard;
  hasTemporaryObjects: boolean;
  transactionPages: number;
  pagesMax: number;
  statements: string[];
  closesStream: boolean;
  results: Content[];
  inserts: number[][];
  /** What a read-only transaction sees. */
  view: Content | null;
}

/**
 * The state that the processes share. On a leader, the table in the `-shm` file has one word for
 * each page: the number of its newest frame, or 0. On a follower, the node writes SQLite's format.
 */
class Database {
  readonly file: File;
  readonly wal: File;
  readonly index: File;
  readonly tables: ChecksumTables | null;
  private pageCount: number;
  position = { commits: 0, frames: 0, salt: 0 };
  isOnFollower = false;
  /** The read-only transactions, each with the number of frames at its start. */
  readonly readers = new Map<Stream, number>();
  losesWrite: LosesWrite = () => false;
  /** True if the next commit restarts the WAL. */
  #isCheckpointed = true;
  #checksum: WalChecksum = [0, 0];

  constructor(
    file: File,
    wal: File,
    index: File,
    pageCount: number,
    tables: ChecksumTables | null,
  ) {
    this.file = file;
    this.wal = wal;
    this.index = index;
    this.pageCount = pageCount;
    this.tables = tables;
  }

  page(number: number): Uint8Array {
    const bytes = new Uint8Array(PAGE_BYTES);
    const frame = this.isOnFollower
      ? this.#findPublishedFrame(number)
      : this.#readIndexWord(TABLE_AT + 4 * number);
    if (frame === 0) this.file.readNow!(bytes, (number - 1) * PAGE_BYTES);
    else this.wal.readNow!(bytes, 32 + (frame - 1) * FRAME_BYTES + 24);
    const block: Damage = frame === 0
      ? { file: "database", index: number }
      : { file: "wal", index: headerBlockOf(frame - 1) + 1 };
    if (this.tables !== null && !isBlockIntact(this.tables[block.file], block.index, bytes)) {
      throw new DamagedBlock(describeDamage(block));
    }
    return bytes;
  }

  #noteWritten(file: Damage["file"], index: number, bytes: Uint8Array): void {
    this.tables?.[file].set(index, Uint32Array.of(blockChecksum(index, bytes)));
  }

  async close(): Promise<void> {
    for (const file of [this.file, this.wal, this.index]) await file.close();
  }

  /** Takes the last commit that a follower has published. */
  readWalIndex(): void {
    const words = new Uint32Array(6);
    if (!this.isOnFollower || !this.index.readNow!(new Uint8Array(words.buffer), 0)) return;
    const [, , commits = 0, , frames = 0, pageCount = 0] = words;
    this.position = { commits, frames, salt: 0 };
    this.pageCount = pageCount;
  }

  /** Searches SQLite's hash table. Returns 0 if the WAL lacks the page. */
  #findPublishedFrame(number: number): number {
    const bytes = new Uint8Array(2 * TABLE_AT);
    this.index.readNow!(bytes, 0);
    const pageNumbers = new Uint32Array(bytes.buffer, 136);
    const table = new Uint16Array(bytes.buffer, TABLE_AT);
    let newest = 0;
    for (let slot = number * 383; table[slot % table.length] !== 0; slot += 1) {
      const frame = table[slot % table.length]!;
      if (frame <= this.position.frames && pageNumbers[frame - 1] === number) newest = frame;
    }
    return newest;
  }

  #readIndexWord(position: number): number {
    const bytes = new Uint8Array(4);
    this.index.readNow!(bytes, position);
    return getUint32(bytes, 0);
  }

  #readTable(pageCount: number): Uint32Array {
    const table = new Uint32Array(pageCount + 1);
    this.index.readNow!(new Uint8Array(table.buffer), TABLE_AT);
    return table;
  }

  content(): Content {
    const [stamp, length, ...numbers] = new Uint32Array(this.page(2).buffer);
    // Each part of a large change has one of these pages.
    const samples = this.pageCount > 2 ? [this.pageCount] : [];
    for (let number = 3; number < this.pageCount; number += 256) samples.push(number);
    const isTorn = samples.some((number) => getUint32(this.page(number), 0) !== stamp);
    return { list: numbers.slice(0, length), isTorn };
  }

  /** Returns the number of changed pages. */
  commit(inserts: number[][]): number {
    if (inserts.length === 0) return 0;
    const words = new Uint32Array(this.page(2).buffer);
    const pages = new Map([[2, new Uint8Array(words.buffer)]]);
    let pageCount = Math.max(2, this.pageCount);
    for (const [value, extraPages, extraBytes = 0] of inserts) {
      words[2 + words[1]!++] = value!;
      if (extraPages === undefined) continue;
      const stamped = new Uint8Array(PAGE_BYTES).fill(value!, 0, extraBytes);
      putUint32(stamped, 0, words[0] = value!);
      pageCount = 2 + extraPages;
      for (let number = 3; number <= pageCount; number += 1) pages.set(number, stamped);
    }
    this.append({ pages, pageCount });
    return pages.size;
  }

  /** Writes one transaction to the WAL. If a write fails, the transaction has no effect. */
  append({ pages, pageCount }: Change): void {
    let { commits, frames, salt } = this.position;
    let checksum = this.#checksum;
    if (this.#isCheckpointed) [frames, salt, checksum] = [0, salt + 1, [0, 0]];
    const isWriteLost = this.losesWrite(pages.size);
    const written: Uint8Array[] = [];
    const parts = [...pages].flatMap(([number, bytes], at) => {
      const header = new Uint8Array(24);
      putUint32BigEndian(header, 0, number);
      putUint32BigEndian(header, 4, at === pages.size - 1 ? pageCount : 0);
      putUint32(header, 12, salt);
      const stored = isWriteLost && number === 2 ? this.page(2) : bytes;
      const covered = pages.size > CACHE_PAGES ? stored : bytes;
      checksum = walChecksum(covered, walChecksum(header.subarray(0, 8), checksum));
      checksum.forEach((word, at) => putUint32BigEndian(header, 16 + 4 * at, word));
      written.push(header, bytes);
      return [header, stored];
    });
    this.wal.write(parts, 32 + frames * FRAME_BYTES);
    written.forEach((bytes, at) => this.#noteWritten("wal", headerBlockOf(frames) + at, bytes));
    const table = this.#readTable(pageCount);
    [...pages.keys()].forEach((number, at) => table[number] = frames + at + 1);
    const header = Uint32Array.of(
      0,
      0,
      commits + 1,
      0,
      frames + pages.size,
      pageCount,
      0,
      0,
      0,
      salt,
    );
    this.index.write([new Uint8Array(header.buffer)], 0);
    // This write makes the transaction visible to the leader's readers, so it must be the last.
    this.index.write([new Uint8Array(table.buffer)], TABLE_AT);
    this.#checksum = checksum;
    this.#isCheckpointed = false;
    this.pageCount = pageCount;
    this.position = { commits: commits + 1, frames: frames + pages.size, salt };
  }

  /**
   * Copies the pages that no reader needs in an older version. Later statements read them from the
   * database file, even if a reader keeps the checkpoint from completing.
   */
  async checkpoint(): Promise<boolean> {
    if (this.#isCheckpointed) return true;
    const lastSafeFrame = Math.min(this.position.frames, ...this.readers.values());
    const table = this.#readTable(this.pageCount);
    table.forEach((frame, number) => {
      if (frame === 0 || frame > lastSafeFrame) return;
      const bytes = this.page(number);
      this.file.write([bytes], (number - 1) * PAGE_BYTES);
      this.#noteWritten("database", number, bytes);
      table[number] = 0;
    });
    this.index.write([new Uint8Array(table.buffer)], TABLE_AT);
    if (this.readers.size > 0) return false;
    await this.file.truncate(this.pageCount * PAGE_BYTES);
    if (this.position.frames * PAGE_BYTES > WAL_FILE_BYTES_MAX) await this.wal.truncate(0);
    this.#isCheckpointed = true;
    return true;
  }
}

export class StandIn {
  readonly runtime: Pick<Runtime, "clock" | "files" | "random">;
  readonly processes = new Set<SqlProcess>();
  losesWrite: LosesWrite = () => false;
  /** If it is set, the last process also closes the files, so that a removed WAL frees its space. */
  planUpdate: PlanUpdate | null = null;
  /** The outcome of the page check's self-test in new processes. */
  selfTest: "passes" | "fails" | "crashes" = "passes";
  /** Called when a process ends because of a damaged block. */
  onDamage: (reason: string) => void = () => {};
  #database: Promise<Database> | null = null;

  constructor(runtime: Pick<Runtime, "clock" | "files" | "random">) {
    this.runtime = runtime;
  }

  readonly start: StartSqlProcess = (path, listener, pageCheck = null) => {
    const { clock } = this.runtime;
    const streams = new Map<number, Stream>();
    let work: Promise<unknown> = sleep(clock, 5);
    let reports = Promise.resolve();
    let isStuck = false;
    let isLate = false;
    let exitReason = "killed";
    const tables = this.selfTest === "passes" ? pageCheck?.tables ?? null : null;
    const abort = (reason: string): void => {
      exitReason = reason;
      process.kill();
    };
    const isAlive = () => this.processes.has(process) && !isStuck;
    const deliver = (event: () => void) => reports = reports.then(() => this.#delay()).then(event);
    const perform = async (task: SqlTask, sentMs: number) => {
      if (!isAlive()) return;
      if (pageCheck !== null && this.selfTest === "crashes") {
        pageCheck.tables.database.set(SELF_TEST_INDEX, Uint32Array.of(1));
        return abort("SIGSEGV");
      }
      const database = await (this.#database ??= this.#open(path, tables));
      database.readWalIndex();
      isLate = task.type === "run" && task.tasksAhead > 0 &&
        (isLate || clock.nowMs() - sentMs >= STALL_MS);
      const report = isLate
        ? { ...reportOf("skipped", database), stream: "detached" as const }
        : await this.#run(task, { database, streams, isAlive });
      if (report === null) isStuck = true;
      else if (isAlive()) {
        deliver(() => listener.reported({ ...report, checksPages: tables !== null }));
      }
    };
    const process: SqlProcess = {
      send: (task) => {
        const sentMs = clock.nowMs();
        work = work.then(() => perform(task, sentMs)).catch((error) => {
          if (error instanceof DamagedBlock) {
            if (!isAlive()) return;
            this.onDamage(error.message);
            abort(error.message);
          } else if (error instanceof FileError) process.kill();
          else if (error.name !== "SimulatedCrashError") throw error;
        });
      },
      kill: () => {
        if (!this.processes.delete(process)) return;
        this.#database?.then(
          ({ readers }) => streams.forEach((one) => readers.delete(one)),
          () => {},
        );
        if (this.processes.size === 0) {
          const database = this.#database;
          this.#database = null;
          if (this.planUpdate) {
            work = work.then(() => database?.then((one) => one.close(), () => {}));
          }
        }
        void work.then(() => deliver(() => listener.exited(exitReason)));
      },
    };
    this.processes.add(process);
    return process;
  };

  #delay(): Promise<void> {
    return sleep(this.runtime.clock, [0, 0, 1, 8][this.runtime.random.uint32() % 4]!);
  }

  async #open(path: string, tables: ChecksumTables | null): Promise<Database> {
    const { files } = this.runtime;
    const file = await files.open(path, "write");
    const wal = await files.open(`${path}-wal`, "create");
    const index = await files.open(`${path}-shm`, "create");
    const database = new Database(file, wal, index, await file.size() / PAGE_BYTES, tables);
    database.losesWrite = (pageCount) => this.losesWrite(pageCount);
    return database;
  }

  /** Returns null if the task never ends. */
  async #run(
    task: SqlTask,
    { database, streams, isAlive }: {
      database: Database;
      streams: Map<number, Stream>;
      isAlive: () => boolean;
    },
  ): Promise<SqlReport | null> {
    const report = (status: SqlReport["status"], stream?: Stream) =>
      reportOf(status, database, stream);
    if (task.type === "checkpoint") return report(await database.checkpoint() ? "done" : "blocked");
    const stream = streams.get(task.stream) ?? newStream();
    streams.set(task.stream, stream);
    if (task.type === "run") {
      Object.assign(stream, readPipeline(task.body), { results: [], transactionPages: 0 });
      stream.pagesMax = task.pagesMax;
      if (task.progress !== undefined) {
        stream.results = JSON.parse(new TextDecoder().decode(task.progress));
        stream.statements.splice(0, stream.results.length);
      }
      if (stream.state === "idle") {
        stream.guard.state = decodeSession(task.session)?.guard ?? "none";
      }
    }
    if (task.type === "drop") Object.assign(stream, { statements: [], closesStream: true });
    let returnsRows = false;
    let hasEndedReadOnly = false;
    for (; stream.statements.length > 0; stream.statements.shift()) {
      const sql = stream.statements[0]!;
      if (!isAlive()) return null;
      if (sql === "BEGIN IMMEDIATE" && task.type === "run" && task.pagesMax === 0) {
        database.isOnFollower = true;
        return { ...report("done"), stream: "writing" };
      }
      if (sql === "PRAGMA user_version") {
        const body = new TextEncoder().encode(`"${getUint32BigEndian(database.page(1), 60)}"`);
        return { ...report("done"), body };
      }
      const verdict = stream.guard.admit(classifyHead(sql));
      if (verdict !== "run") {
        const error = verdict === "fail" && { error: { code: TRANSACTION_LOST.code } };
        stream.results.push({ ...database.content(), ...error });
        continue;
      }
      if (task.type === "run") {
        const isWrite = /^(BEGIN$|INSERT|UPDATE|CREATE)/.test(sql);
        if (isWrite && task.writes === "deny") {
          stream.results.push({ ...database.content(), error: { code: "SQLITE_READONLY" } });
          continue;
        }
        if (isWrite && task.writes !== "allow") {
          if (hasEndedReadOnly && stream.state === "idle" && !stream.hasTemporaryObjects) {
            stream.state = "detached";
            streams.delete(task.stream);
          }
          return report("blocked", stream);
        }
        const isMisplaced = sql.endsWith("READONLY")
          ? task.reads === "outside_transaction"
          : task.reads === "in_transaction" && stream.state === "idle" && sql.startsWith("SELECT");
        if (isMisplaced) return report("misplaced", stream);
      }
      if (sql === "SELECT forever") return null;
      if (sql.startsWith("SELECT slow")) await sleep(this.runtime.clock, Number(sql.split(" ")[2]));
      const wasReading = stream.state === "reading";
      if (!sql.startsWith("UPDATE")) execute(sql, stream, database);
      else update(this.planUpdate!(sql, database.page(1)), stream, database);
      hasEndedReadOnly ||= wasReading && stream.state === "idle";
      if (sql.startsWith("SELECT late")) await sleep(this.runtime.clock, Number(sql.split(" ")[2]));
      returnsRows = sql.endsWith(" rows");
      await this.#delay();
    }
    if (stream.closesStream) stream.state = "closed";
    else if (stream.state === "idle" && !stream.hasTemporaryObjects) stream.state = "detached";
    if (stream.state === "closed" || stream.state === "detached") {
      streams.delete(task.stream);
      database.readers.delete(stream);
    }
    const done = report("done", stream);
    if (!returnsRows) return done;
    const isTrace = task.type === "run" && task.isTrace;
    return { ...done, body: hranaResultsOf(isTrace ? [TRACED_KEY] : stream.results[0]!.list) };
  }
}

function hranaResultsOf(list: readonly number[]): Uint8Array {
  const rows = list.map((number) => [{ type: "integer", value: `${number}` }]);
  const responses = [{ type: "execute", result: { cols: [{ name: "n" }], rows } }, {
    type: "close",
  }];
  return new TextEncoder().encode(
    JSON.stringify(responses.map((response) => ({ type: "ok", response }))),
  );
}

function newStream(): Stream {
  return {
    state: "idle",
    guard: new TransactionGuard("none"),
    hasTemporaryObjects: false,
    transactionPages: 0,
    pagesMax: Infinity,
    statements: [],
    closesStream: false,
    results: [],
    inserts: [],
    view: null,
  };
}

function reportOf(status: SqlReport["status"], { position }: Database, stream?: Stream): SqlReport {
  const { guard, hasTemporaryObjects: hasLocalState, transactionPages } = stream ?? newStream();
  return {
    status,
    stream: stream?.state ?? "closed",
    session: encodeSession({ ...NEW_SESSION, guard: guard.state, hasLocalState }),
    storedSql: "",
    transactionPages,
    suspectsDamage: false,
    position,
    body: new TextEncoder().encode(JSON.stringify(stream?.results ?? [])),
  };
}

function execute(sql: string, stream: Stream, database: Database): void {
  const isFull = sql.startsWith("INSERT") && 2 + Number(sql.split(" ")[2]) > stream.pagesMax;
  const fails = sql === "INSERT OR ROLLBACK" || isFull;
  if (fails) stream.guard.recordFailure("write", stream.state !== "idle");
  if (fails || sql === "ROLLBACK") stream.inserts = [];
  if (sql === "BEGIN") stream.state = "writing";
  else if (sql === "CREATE TEMP") stream.hasTemporaryObjects = true;
  else if (sql.endsWith("READONLY")) {
    Object.assign(stream, { state: "reading", view: database.content() });
    database.readers.set(stream, database.position.frames);
  } else if (fails || sql === "COMMIT" || sql === "ROLLBACK") {
    Object.assign(stream, { state: "idle", view: null });
    database.readers.delete(stream);
  } else if (sql.startsWith("INSERT")) stream.inserts.push(sql.split(" ").slice(1).map(Number));
  const pages = stream.state === "idle"
    ? database.commit(stream.inserts.splice(0))
    : Math.max(0, ...stream.inserts.map(([, extraPages = 0]) => extraPages));
  stream.transactionPages = Math.max(stream.transactionPages, pages);
  const error = fails && { error: { code: isFull ? "SQLITE_FULL" : "SQLITE_CONSTRAINT" } };
  stream.results.push({ ...stream.view ?? database.content(), ...error });
}

function update(change: Change, stream: Stream, database: Database): void {
  let isFull = change.pageCount > stream.pagesMax;
  try {
    if (!isFull) database.append(change);
  } catch (error) {
    if (!(error instanceof FileError) || error.code !== "ENOSPC") throw error;
    isFull = true;
  }
  stream.results.push({ list: [], isTorn: false, ...isFull && { error: { code: "SQLITE_FULL" } } });
}

export interface Reply {
  readonly baton?: string | null;
  readonly results?: Content[];
  readonly code?: string;
}

/** The statement `close` becomes a close request. */
export function pipelineOf(statements: readonly string[], baton: string | null = null): Uint8Array {
  const requests = statements.map((sql) =>
    sql === "close" ? { type: "close" } : { type: "execute", stmt: { sql } }
  );
  return new TextEncoder().encode(JSON.stringify({ baton, requests }));
}

export function replyOf(bytes: Uint8Array): Reply {
  return JSON.parse(new TextDecoder().decode(bytes));
}
