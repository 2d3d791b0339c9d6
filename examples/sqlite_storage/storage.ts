/**
 * Custom storage that puts a node's log, term, vote and snapshots in one SQLite file. That file is
 * in the data directory, next to the node's identity. To run it, see node.ts.
 *
 * Each store is one table. Changes to the log and the hard state (term and vote) accumulate in one
 * transaction, so one disk sync makes all of them durable. SQLite blocks the event loop during the
 * commit, usually for a few milliseconds.
 */
import { setImmediate } from "node:timers";
import {
  EntryKind,
  type HardState,
  type HardStateStore,
  type Log,
  type LogRecovery,
  type ObjectStore,
  type RaftOptions,
  type RecordBatch,
  recordEnd,
  recordHeader,
  recordPayload,
  StorageError,
  type TermRun,
} from "raft";
import { type Database, openDatabase } from "./database.ts";

const TABLES = [
  "log (entry INTEGER PRIMARY KEY, term INTEGER, kind INTEGER, record BLOB)",
  // `log_start` and `hard_state` each have a single row, with id 1.
  "log_start (id INTEGER PRIMARY KEY, firstIndex INTEGER)",
  "hard_state (id INTEGER PRIMARY KEY, currentTerm INTEGER, votedFor INTEGER)",
  "snapshots (name TEXT PRIMARY KEY, bytes BLOB)",
];

interface LogRow {
  readonly entry: number;
  readonly record: Uint8Array;
}

type Stores = Required<Pick<RaftOptions, "openLog" | "openHardState" | "openSnapshots">>;

/**
 * Returns options for `Raft.start` that store the log, the hard state and the snapshots in the file
 * `storage.db` in the node's data directory.
 */
export function sqliteStorage(): Stores {
  let file: SqliteFile | null = null;
  const open = async (path: string) => {
    if (file === null || !file.isOpen) file = await SqliteFile.open(`${path}/storage.db`);
    return file;
  };
  return {
    openLog: async ({ path }) => new SqliteLog(await open(path)),
    openHardState: async ({ path }) => new SqliteHardState(await open(path)),
    openSnapshots: async ({ path }) => new SqliteSnapshots(await open(path)),
  };
}

/** The database file that the three stores share. It is closed after the last store is closed. */
export class SqliteFile {
  readonly database: Database;
  isOpen = true;
  #storeCount = 0;
  #hasChanged = false;
  /** Callbacks to call after the next commit. */
  #waiting: ((error: StorageError | null) => void)[] = [];
  #failure: StorageError | null = null;

  private constructor(database: Database) {
    this.database = database;
  }

  static async open(path: string): Promise<SqliteFile> {
    const database = openDatabase(path);
    for (const table of TABLES) database.run(`CREATE TABLE IF NOT EXISTS ${table}`);
    return new SqliteFile(database);
  }

  /** Increments the reference count. Each store calls this when it opens. */
  join(): this {
    this.#storeCount += 1;
    return this;
  }

  /** Commits pending changes, then decrements the reference count. Closes the file at zero. */
  async leave(): Promise<void> {
    await this.committed().catch(() => {});
    this.#storeCount -= 1;
    if (this.#storeCount === 0) this.close();
  }

  close(): void {
    if (this.isOpen) this.database.close();
    this.isOpen = false;
  }

  /**
   * Throws if an earlier write or commit failed. After such a failure, it is unknown which changes
   * are durable.
   */
  check(): void {
    if (this.#failure !== null) throw this.#failure;
  }

  /**
   * Runs a statement in the open transaction, or in a new one. The next commit makes it durable.
   */
  change(sql: string, ...values: (number | Uint8Array)[]): void {
    this.check();
    try {
      if (!this.#hasChanged) this.database.run("BEGIN");
      this.#hasChanged = true;
      this.database.run(sql, ...values);
    } catch (cause) {
      throw this.#failure = new StorageError(`Cannot change the database: ${cause}`, { cause });
    }
  }

  /** Makes all pending changes durable. */
  commit(): void {
    this.check();
    if (!this.#hasChanged) return;
    try {
      this.database.run("COMMIT");
      this.#hasChanged = false;
    } catch (cause) {
      throw this.#failure = new StorageError(`Cannot commit: ${cause}`, { cause });
    }
  }

  /**
   * Schedules a commit, which all callers in this event loop iteration share. After the commit, the
   * callbacks run in the order in which they were added.
   */
  commitSoon(done: (error: StorageError | null) => void): void {
    this.#waiting.push(done);
    if (this.#waiting.length > 1) return;
    setImmediate(() => {
      try {
        this.commit();
      } catch {
        // The error is stored in `#failure` and passed to the callbacks below.
      }
      const waiting = this.#waiting;
      this.#waiting = [];
      for (const done of waiting) done(this.#failure);
    });
  }

  committed(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.commitSoon((error) => error === null ? resolve() : reject(error));
    });
  }
}

/** Stores each log entry as one row. The `Log` interface documents the required behaviour. */
export class SqliteLog implements Log {
  readonly recovery: LogRecovery;
  firstIndex: number;
  lastIndex: number;
  readonly #file: SqliteFile;

  constructor(file: SqliteFile) {
    const { database } = file;
    this.#file = file.join();
    const [start = { firstIndex: 1 }] = database.all<{ firstIndex: number }>(
      "SELECT firstIndex FROM log_start",
    );
    const [last] = database.all<LogRow>("SELECT * FROM log ORDER BY entry DESC LIMIT 1");
    const runs = database.all<TermRun>(
      "SELECT term, min(entry) AS firstIndex FROM log GROUP BY term ORDER BY term",
    );
    const configurations = database.all<LogRow>(
      "SELECT * FROM log WHERE kind = ? ORDER BY entry",
      EntryKind.configuration,
    );
    this.firstIndex = start.firstIndex;
    this.lastIndex = last?.entry ?? this.firstIndex - 1;
    this.recovery = {
      termRuns: runs.map(({ term, firstIndex }) => ({ term, firstIndex })),
      lastTimestampMs: last === undefined ? 0 : recordHeader(last.record, 0).timestampMs,
      configurations: configurations.map(({ entry, record }) => ({
        index: entry,
        payload: recordPayload(record, 0),
      })),
      tornTailBytes: 0,
    };
  }

  append({ firstIndex, bytes }: RecordBatch): void {
    if (firstIndex !== this.lastIndex + 1) {
      throw new RangeError(`Cannot append entry ${firstIndex} after ${this.lastIndex}`);
    }
    for (let start = 0; start < bytes.length;) {
      const end = recordEnd(bytes, start);
      const { index, term, kind } = recordHeader(bytes, start);
      const record = bytes.subarray(start, end);
      this.#file.change("INSERT INTO log VALUES (?, ?, ?, ?)", index, term, kind, record);
      this.lastIndex = index;
      start = end;
    }
  }

  sync(done: (error: Error | null) => void): void {
    this.#file.commitSoon(done);
  }

  async truncateSuffix(lastIndexKept: number): Promise<void> {
    this.#file.change("DELETE FROM log WHERE entry > ?", lastIndexKept);
    this.lastIndex = Math.min(this.lastIndex, lastIndexKept);
    await this.#file.committed();
  }

  async truncatePrefix(firstIndexKept: number): Promise<void> {
    this.firstIndex = Math.max(this.firstIndex, firstIndexKept);
    this.lastIndex = Math.max(this.lastIndex, this.firstIndex - 1);
    this.#file.change("DELETE FROM log WHERE entry < ?", this.firstIndex);
    this.#file.change("REPLACE INTO log_start VALUES (1, ?)", this.firstIndex);
    await this.#file.committed();
  }

  async read(
    range: { firstIndex: number; lastIndex: number; bytesMax: number },
  ): Promise<RecordBatch> {
    const { firstIndex, lastIndex, bytesMax } = range;
    this.#file.check();
    if (firstIndex < this.firstIndex || lastIndex > this.lastIndex || firstIndex > lastIndex) {
      throw new RangeError(
        `Cannot read entries ${firstIndex} to ${lastIndex}: they are not in ` +
          "the log",
      );
    }
    const records: Uint8Array[] = [];
    let length = 0;
    for (let index = firstIndex; index <= lastIndex; index += 1) {
      const [row] = this.#file.database.all<LogRow>("SELECT * FROM log WHERE entry = ?", index);
      if (row === undefined) throw new StorageError(`Cannot find entry ${index}`);
      const { record } = row;
      if (records.length > 0 && length + record.length > bytesMax) break;
      records.push(record);
      length += record.length;
    }
    const bytes = new Uint8Array(length);
    let at = 0;
    for (const record of records) {
      bytes.set(record, at);
      at += record.length;
    }
    return { firstIndex, lastIndex: firstIndex + records.length - 1, bytes };
  }

  close(): Promise<void> {
    return this.#file.leave();
  }
}

/** Stores the current term and vote in a single row. */
export class SqliteHardState implements HardStateStore {
  state: HardState;
  readonly #file: SqliteFile;

  constructor(file: SqliteFile) {
    this.#file = file.join();
    const [state = { currentTerm: 0, votedFor: 0 }] = file.database.all<HardState>(
      "SELECT currentTerm, votedFor FROM hard_state",
    );
    this.state = state;
  }

  async save(state: HardState): Promise<void> {
    const { currentTerm, votedFor } = state;
    this.#file.change("REPLACE INTO hard_state VALUES (1, ?, ?)", currentTerm, votedFor);
    await this.#file.committed();
    this.state = state;
  }

  close(): Promise<void> {
    return this.#file.leave();
  }
}

/**
 * Stores each snapshot object as one row. Each write is a separate transaction, so the log and the
 * hard state keep working if there is not enough disk space for a snapshot.
 */
export class SqliteSnapshots implements ObjectStore {
  readonly #file: SqliteFile;

  constructor(file: SqliteFile) {
    this.#file = file.join();
  }

  async put(name: string, bytes: Uint8Array): Promise<void> {
    this.#file.commit();
    this.#file.database.run("REPLACE INTO snapshots VALUES (?, ?)", name, bytes);
  }

  async get(name: string): Promise<Uint8Array | null> {
    const [row] = this.#file.database.all<{ bytes: Uint8Array }>(
      "SELECT bytes FROM snapshots WHERE name = ?",
      name,
    );
    return row?.bytes ?? null;
  }

  async remove(name: string): Promise<void> {
    this.#file.commit();
    this.#file.database.run("DELETE FROM snapshots WHERE name = ?", name);
  }

  async list(): Promise<string[]> {
    const rows = this.#file.database.all<{ name: string }>("SELECT name FROM snapshots");
    return rows.map(({ name }) => name);
  }

  close(): Promise<void> {
    return this.#file.leave();
  }
}
