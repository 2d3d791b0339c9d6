/**
 * A replicated SQLite database. Commands are SQL transactions, and queries are read-only SQL. The
 * file starts empty, and the node rebuilds it from its snapshot and log at every start.
 *
 * Usage: raft start --id 1 --bootstrap --state-machine sqlite_state/machine.ts
 */
import { Buffer } from "node:buffer";
import type { ApplyContext, OpenContext, QueryContext, StateMachine } from "raft";
import { DatabaseFile } from "./database_file.ts";
import { DeterministicFunctions } from "./functions.ts";
import { decodeRequest, RequestError, type Statement } from "./request.ts";
import { type Database, prepare } from "./sqlite.ts";

/**
 * The SQLite result codes that depend only on the SQL and the data: ERROR, TOOBIG, CONSTRAINT,
 * MISMATCH and RANGE. Any other error, such as a full disk, may happen on only one replica. `apply`
 * must then throw, because that replica would diverge if it skipped the command.
 */
const SQL_ERRORS = [1, 18, 19, 20, 25];
/** CORRUPT_VTAB. FTS5 returns it if a command deletes text that is not in the index. */
const INDEX_MISMATCH = 267;

/**
 * After the largest rowid, SQLite picks random ones, or reports a full disk with AUTOINCREMENT. The
 * margin keeps a later INSERT of many rows from reaching it.
 */
const ROWID_MAX = 2n ** 63n - 2n ** 32n;

export default class SqliteMachine implements StateMachine {
  #dataPath = "";
  #fileCount = 0;
  #file: DatabaseFile | undefined;
  #functions: DeterministicFunctions | undefined;

  openState({ dataPath }: OpenContext): void {
    this.#dataPath = dataPath;
    this.#functions = new DeterministicFunctions();
    this.#use(new DatabaseFile(this.#newPath()));
  }

  closeState(): void {
    this.#file?.discard();
    this.#functions?.close();
    this.#file = this.#functions = undefined;
  }

  refusal(command: Uint8Array): string | null {
    try {
      decodeRequest(command);
      return null;
    } catch (error) {
      return (error as Error).message;
    }
  }

  apply(command: Uint8Array, { index }: ApplyContext): Uint8Array {
    return this.#transaction(command, index);
  }

  query(query: Uint8Array, { logTimeMs }: QueryContext): Uint8Array {
    this.#database.exec("PRAGMA query_only = ON");
    try {
      return this.#transaction(query, logTimeMs);
    } catch (error) {
      return encode({ error: (error as Error).message });
    } finally {
      this.#database.exec("PRAGMA query_only = OFF");
    }
  }

  takeSnapshot(): Iterator<Uint8Array, void> {
    return this.#file!.snapshot();
  }

  /** Uses a new file, because an unfinished snapshot may still read the old one. */
  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.#use(await DatabaseFile.restore(this.#newPath(), chunks));
  }

  /** Equal databases can have different files, so states are compared by their rows. */
  *canonicalState(): Generator<Uint8Array, void> {
    const database = this.#database;
    const scans = this.#tables().map(({ name, hasRowid }) =>
      `SELECT ${hasRowid ? "_rowid_ AS _rowid_, " : ""}* FROM ${name} NOT INDEXED`
    );
    for (const sql of ["SELECT type, name, sql FROM sqlite_schema ORDER BY 1, 2", ...scans]) {
      yield encode(sql);
      for (const row of prepare(database, sql).iterate()) {
        yield encode(Object.values(row).map((value) => [typeof value, value]));
      }
    }
  }

  get #database(): Database {
    return this.#file!.database;
  }

  /** The names are quoted for use in SQL. */
  #tables(): { name: string; hasRowid: boolean }[] {
    return this.#database.prepare(
      "SELECT name, wr FROM pragma_table_list WHERE schema = 'main' AND " +
        "type IN ('table', 'shadow') AND name != 'sqlite_schema' ORDER BY name",
    ).all().map(({ name, wr }) => ({
      name: `"${String(name).replaceAll('"', '""')}"`,
      hasRowid: !wr,
    }));
  }

  #checkRowids(): void {
    for (const { name } of this.#tables().filter(({ hasRowid }) => hasRowid)) {
      const sql = `SELECT 1 FROM ${name} WHERE _rowid_ > ${ROWID_MAX} LIMIT 1`;
      if (this.#database.prepare(sql).all().length === 0) continue;
      throw new RequestError(`expected the rowids of ${name} to be at most ${ROWID_MAX}`);
    }
  }

  #newPath(): string {
    return `${this.#dataPath}/${++this.#fileCount}.db`;
  }

  #use(file: DatabaseFile): void {
    this.#file?.discard();
    this.#file = file;
    this.#functions!.install(file.database);
  }

  #transaction(bytes: Uint8Array, seed: number): Uint8Array {
    const database = this.#database;
    try {
      const { statements, nowMs } = decodeRequest(bytes);
      this.#functions!.begin(seed, nowMs);
      database.exec("BEGIN");
      const results = encode({ results: statements.map((statement) => this.#run(statement)) });
      if (statements.some(([sql]) => !/^\s*SELECT/i.test(sql))) this.#checkRowids();
      database.exec("COMMIT");
      return results;
    } catch (error) {
      if (database.isTransaction) database.exec("ROLLBACK");
      const { errcode = 0, message } = error as Error & { errcode?: number };
      if (error instanceof RequestError) return encode({ error: message });
      if (!SQL_ERRORS.includes(errcode & 0xff) && errcode !== INDEX_MISMATCH) throw error;
      // A refused function returns NULL, which may have violated a constraint.
      return encode({ error: this.#functions!.problem ?? message });
    }
  }

  #run([sql, ...parameters]: Statement): object {
    const statement = prepare(this.#database, sql);
    if (!/^[\s;]*$/.test(sql.slice(statement.sourceSQL.length))) {
      throw new RequestError("expected one SQL statement: send several as separate statements");
    }
    // node:sqlite would store every JavaScript number as a floating-point value.
    const values = parameters.map((one) => Number.isSafeInteger(one) ? BigInt(one!) : one);
    const result = statement.columns().length > 0
      ? { rows: statement.all(...values) }
      : { changes: statement.run(...values).changes };
    const { problem } = this.#functions!;
    if (problem !== null) throw new RequestError(problem);
    if (!/^\s*(CREATE|ALTER|DROP)/i.test(sql)) return result;
    if (this.#database.prepare("SELECT 1 FROM sqlite_temp_schema").all().length > 0) {
      throw new RequestError("temporary objects are not allowed, because snapshots omit them");
    }
    // After a schema change, SQLite reports the count of the connection's previous statement.
    return { changes: 0 };
  }
}

function encode(value: unknown): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(value, (_, part) => {
    if (typeof part === "bigint") {
      return Number.isSafeInteger(Number(part)) ? Number(part) : `${part}`;
    }
    return part instanceof Uint8Array ? Buffer.from(part).toString("hex") : part;
  }));
}
