/**
 * The database file, as one child process sees it: a pool of connections, the position of the WAL,
 * and checkpoints.
 *
 * @module
 */
import { getUint32 } from "../../../base/bytes.ts";
import { abort, openHeaderReader, sleep } from "../../../adapters/process/script_host.ts";
import type { Counters, Session } from "../protocol/baton.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import type { SqlReport, WalPosition } from "../protocol/sql_process.ts";
import { canMeanFullDisk, sqlErrorCode } from "../text/sql_error.ts";
import { HEAP_BYTES_MAX, WAL_FILE_BYTES_MAX } from "./child_limits.ts";
import { Connection } from "./connection.ts";

const CHECKPOINT_WAIT_MS = 50;
const HEADER_WAIT_MS = 10_000;
/** The `-shm` file starts with two copies of its header. They differ during a commit. */
const HEADER_BYTES = 48;
const POOLED_MAX = 4;

export class Database {
  /** True for SQLite before 3.50.2. See `mayLackChecksums` in `SqlReport`. */
  readonly omitsChecksums: boolean;
  readonly #path: string;
  /** SQLite checkpoints when the last connection closes. This one holds a lock and never closes. */
  readonly #keepOpenConnection: Connection;
  readonly #readWalIndexHeaders: (into: Uint8Array) => number;
  readonly #walIndexHeaders = new Uint8Array(2 * HEADER_BYTES);
  /** There are two pools, because changing `query_only` invalidates all prepared statements. */
  readonly #readConnections: Connection[] = [];
  readonly #writeConnections: Connection[] = [];
  /** SQLite reads the statistics with the schema, and ANALYZE does not make it read them again. */
  #withCurrentStatistics = new WeakSet<Connection>();
  #statisticsVersion = 0;

  constructor(path: string) {
    this.#path = path;
    this.#keepOpenConnection = new Connection(path, true);
    this.#keepOpenConnection.configure();
    if (this.#keepOpenConnection.queryRow("PRAGMA journal_mode")[0] !== "wal") {
      abort(`${path} is not in WAL mode`);
    }
    this.#keepOpenConnection.queryRow(`PRAGMA busy_timeout = ${CHECKPOINT_WAIT_MS}`);
    this.#keepOpenConnection.queryRow(`PRAGMA hard_heap_limit = ${HEAP_BYTES_MAX}`);
    const version = String(this.#keepOpenConnection.queryRow("SELECT sqlite_version()")[0]);
    const [, minor = 0, patch = 0] = version.split(".").map(Number);
    this.omitsChecksums = minor < 50 || (minor === 50 && patch < 2);
    this.#readWalIndexHeaders = openHeaderReader(`${path}-shm`);
  }

  /** Retires all connections if the statistics have changed. */
  useStatistics(version: number): void {
    if (version === this.#statisticsVersion) return;
    this.#statisticsVersion = version;
    this.#withCurrentStatistics = new WeakSet();
    for (const pool of [this.#readConnections, this.#writeConnections]) {
      for (const connection of pool.splice(0)) connection.close();
    }
  }

  acquire(isForWrites: boolean, counters: Counters, pragmas: Session["pragmas"]): Connection {
    const pooled = (isForWrites ? this.#writeConnections : this.#readConnections).pop();
    const connection = pooled ?? new Connection(this.#path, isForWrites);
    try {
      if (pooled === undefined) connection.configure();
      this.#withCurrentStatistics.add(connection);
      connection.restore(counters, pragmas);
      return connection;
    } catch (error) {
      connection.close();
      throw error;
    }
  }

  /** Rolls back an open transaction. */
  release(connection: Connection): void {
    const isReusable = connection.reset() && this.#withCurrentStatistics.has(connection);
    const pool = connection.isForWrites ? this.#writeConnections : this.#readConnections;
    if (isReusable && pool.length < POOLED_MAX) pool.push(connection);
    else connection.close();
  }

  /** The status is `blocked` if the checkpoint is incomplete. */
  checkpoint(): Pick<SqlReport, "status" | "suspectsFullDisk"> {
    try {
      // A restarted WAL keeps its size until the next write.
      const isLarge = this.walPosition().frames * PAGE_BYTES > WAL_FILE_BYTES_MAX;
      const pragma = `PRAGMA wal_checkpoint(${isLarge ? "TRUNCATE" : "RESTART"})`;
      const [busy, frames, moved] = this.#keepOpenConnection.queryRow(pragma);
      return { status: busy === 0n && frames === moved ? "done" : "blocked" };
    } catch (error) {
      return { status: "blocked", suspectsFullDisk: canMeanFullDisk(sqlErrorCode(error)) };
    }
  }

  walPosition(): WalPosition {
    const bytes = this.#walIndexHeaders;
    for (let waitedMs = 0; waitedMs < HEADER_WAIT_MS; waitedMs += 1) {
      // Byte 12 is `isInit`.
      let isValid = this.#readWalIndexHeaders(bytes) === bytes.length && bytes[12] === 1;
      for (let at = 0; at < HEADER_BYTES; at += 1) {
        isValid &&= bytes[at] === bytes[HEADER_BYTES + at];
      }
      if (isValid) {
        return {
          commits: getUint32(bytes, 8),
          frames: getUint32(bytes, 16),
          salt: getUint32(bytes, 36),
        };
      }
      sleep(1);
    }
    return abort(`The header of ${this.#path}-shm is inconsistent`);
  }
}
