/**
 * A Hrana stream. It runs pipelines, and decides which statements need the write lock.
 *
 * @module
 */
import { utf8Length } from "../../../base/runtime/shared/script_host.ts";
import type { SqlReport } from "../protocol/sql_process.ts";
import { MIB, STORED_SQL_BYTES_MAX, STORED_SQL_MAX } from "./child_limits.ts";
import type { Connection } from "./connection.ts";
import type { Database } from "./database.ts";
import type { Arguments, Condition, SqlSource, Step, StreamRequest } from "./requests.ts";
import { ResultEncoder } from "./result_encoder.ts";
import { describeStatement, runStatement } from "./run_statement.ts";
import { SqlError, sqlErrorCode } from "./sql_error.ts";
import { classifyStatement, parseStatement, splitStatements, type Statement } from "./statement.ts";

/** Yields to wait for the write lock, and returns JSON. */
type Work = Generator<void, string>;
type Writes = "allow" | "ask" | "deny";
type Outcome = "ok" | "error" | "skipped";

const NO_ARGUMENTS: Arguments = { args: [], namedArgs: [], wantsRows: false };
const BEGIN_READ_ONLY = /^begin( deferred)?( transaction)? read ?only$/;
const BEGIN_DEFERRED = /^begin( deferred)?( transaction)?$/;
const BEGIN_LOCKING = /^begin (immediate|exclusive)( transaction)?$/;
const ENDS_TRANSACTION = /^(commit|end|rollback)( transaction)?$/;

export class Stream {
  readonly #database: Database;
  #connection: Connection | null = null;
  #state: SqlReport["stream"] = "idle";
  readonly #storedSql = new Map<number, string>();
  #storedSqlBytes = 0;
  /** The client's `PRAGMA query_only`. The real setting belongs to the store. */
  #isQueryOnly = false;
  #writePermission: Writes = "deny";
  #encoder!: ResultEncoder;
  #pipelineInProgress: Work | null = null;

  constructor(database: Database) {
    this.#database = database;
  }

  get state(): SqlReport["stream"] {
    return this.#state;
  }

  get hasPipeline(): boolean {
    return this.#pipelineInProgress !== null;
  }

  /** Runs nothing yet. Throws if the results could not fit into a response. */
  loadPipeline(requests: readonly StreamRequest[]): void {
    this.#encoder = new ResultEncoder(requests);
    this.#pipelineInProgress = this.#runPipeline(requests);
  }

  /** Returns the results, or null if the pipeline is suspended. */
  runPipeline(writes: Writes): string | null {
    this.#writePermission = writes;
    const { done, value } = this.#pipelineInProgress!.next();
    // Thousands of streams can wait for the write lock, so they must not each hold a connection.
    if (this.#connection?.hasStreamState === false) this.#releaseConnection();
    if (done) this.#pipelineInProgress = null;
    return done ? value : null;
  }

  shrinkCaches(): void {
    this.#connection?.shrinkCaches();
  }

  close(): void {
    this.#releaseConnection();
    this.#state = "closed";
  }

  #releaseConnection(): void {
    if (this.#connection !== null) this.#database.release(this.#connection);
    this.#connection = null;
  }

  *#runPipeline(requests: readonly StreamRequest[]): Work {
    const results: string[] = [];
    for (const request of requests) {
      try {
        const fields = yield* this.#runRequest(request);
        results.push(`{"type":"ok","response":{"type":"${request.type}"${fields}}}`);
      } catch (error) {
        results.push(`{"type":"error","error":${this.#encoder.error(error)}}`);
      }
    }
    return `[${results.join()}]`;
  }

  /** Returns the fields of the response after its type. */
  *#runRequest(request: StreamRequest): Work {
    if (this.#state === "closed") throw new SqlError("STREAM_CLOSED", "The stream is closed");
    switch (request.type) {
      case "execute":
        return `,"result":${yield* this.#executeStatement(
          this.#parseSource(request.step),
          request.step,
        )}`;
      case "batch":
        return `,"result":${yield* this.#runBatch(request.steps)}`;
      case "describe": {
        const statement = this.#parseSource(request);
        this.#connection ??= this.#database.acquire(false);
        return `,"result":${
          this.#encoder.encodeJson(describeStatement(this.#connection, statement))
        }`;
      }
      case "get_autocommit":
        return `,"is_autocommit":${this.#state === "idle"}`;
      case "sequence":
        for (const sql of splitStatements(this.#resolveSqlText(request.source))) {
          const { freeBytes } = this.#encoder;
          yield* this.#executeStatement(classifyStatement(sql), NO_ARGUMENTS);
          this.#encoder.freeBytes = freeBytes;
        }
        return "";
      case "store_sql":
        this.#storeSql(request.id, request.sql);
        return "";
      case "close_sql":
        this.#storedSqlBytes -= utf8Length(this.#storedSql.get(request.id) ?? "");
        this.#storedSql.delete(request.id);
        return "";
      case "close":
        this.close();
        return "";
    }
  }

  #storeSql(id: number, sql: string): void {
    if (this.#storedSql.has(id)) {
      throw new SqlError("SQL_ID_IN_USE", `SQL id ${id} is already in use`);
    }
    const bytes = this.#storedSqlBytes + utf8Length(sql);
    if (this.#storedSql.size === STORED_SQL_MAX || bytes > STORED_SQL_BYTES_MAX) {
      const limit = `${STORED_SQL_MAX} SQL texts of ${STORED_SQL_BYTES_MAX / MIB} MiB in total`;
      throw new SqlError(
        "SQL_STORE_TOO_MANY",
        `A stream can store at most ${limit}. Release unused texts with close_sql`,
      );
    }
    this.#storedSql.set(id, sql);
    this.#storedSqlBytes = bytes;
  }

  #resolveSqlText(source: SqlSource): string {
    const sql = typeof source === "string" ? source : this.#storedSql.get(source);
    if (sql === undefined) {
      throw new SqlError("SQL_NOT_FOUND", `No stored SQL has the id ${source}`);
    }
    return sql;
  }

  #parseSource({ source }: { readonly source: SqlSource }): Statement {
    return parseStatement(this.#resolveSqlText(source));
  }

  *#runBatch(steps: readonly Step[]): Work {
    const outcomes: Outcome[] = [];
    const results = steps.map(() => "null");
    const errors = [...results];
    for (const [index, step] of steps.entries()) {
      outcomes[index] = "skipped";
      if (step.condition !== null && !this.#conditionHolds(step.condition, outcomes)) continue;
      try {
        let statement = this.#parseSource(step);
        const wouldWait = this.#writePermission === "ask" &&
          BEGIN_DEFERRED.test(statement.leadingTokens);
        if (wouldWait && this.#transactionOnlyReads(steps, index + 1)) {
          statement = parseStatement("BEGIN READONLY");
        }
        results[index] = yield* this.#executeStatement(statement, step);
        outcomes[index] = "ok";
      } catch (error) {
        errors[index] = this.#encoder.error(error);
        outcomes[index] = "error";
      }
    }
    return `{"step_results":[${results.join()}],"step_errors":[${errors.join()}]}`;
  }

  #conditionHolds(condition: Condition, outcomes: readonly Outcome[]): boolean {
    switch (condition.type) {
      case "ok":
      case "error":
        return outcomes[condition.step] === condition.type;
      case "not":
        return !this.#conditionHolds(condition.cond, outcomes);
      case "and":
        return condition.conds.every((inner) => this.#conditionHolds(inner, outcomes));
      case "or":
        return condition.conds.some((inner) => this.#conditionHolds(inner, outcomes));
      case "is_autocommit":
        return this.#state === "idle";
    }
  }

  /** Whether the steps from `start` are certain to end the transaction before any write. */
  #transactionOnlyReads(steps: readonly Step[], start: number): boolean {
    let lastEnd = -1;
    try {
      for (let index = start; index < steps.length; index += 1) {
        const { writes, leadingTokens, kind } = this.#parseSource(steps[index]!);
        if (writes || kind === "begin") return false;
        if (!ENDS_TRANSACTION.test(leadingTokens)) continue;
        const { condition } = steps[index]!;
        // Clients end a batch with a ROLLBACK that runs unless the COMMIT has succeeded.
        const unless = condition?.type === "not" ? condition.cond : null;
        if (condition === null || (unless?.type === "ok" && unless.step === lastEnd)) return true;
        lastEnd = index;
      }
    } catch {
      // The step reports its error when it runs.
    }
    return false;
  }

  *#executeStatement(statement: Statement, input: Arguments): Work {
    const { kind, leadingTokens, pragma } = statement;
    if (pragma?.name === "query_only") {
      if (pragma.value !== null) this.#isQueryOnly = /^(on|yes|true|[1-9]\d*)$/i.test(pragma.value);
      statement = parseStatement(`SELECT ${Number(this.#isQueryOnly)} AS query_only`);
    }
    let mayWrite = this.#writePermission !== "deny" && this.#state !== "reading" &&
      !this.#isQueryOnly;
    // SQLite would take READONLY for the name of the transaction.
    if (
      kind === "begin" &&
      (BEGIN_READ_ONLY.test(leadingTokens) || (!mayWrite && BEGIN_LOCKING.test(leadingTokens)))
    ) {
      statement = parseStatement("BEGIN");
      mayWrite = false;
    }
    if (this.#state === "writing") {
      // `query_only` stops neither a COMMIT, nor a query that spills changed pages to the WAL.
      if (this.#writePermission === "deny") throw this.#readOnlyError();
    } else if (!mayWrite || !(statement.writes || kind === "begin")) {
      try {
        return this.#runOnConnection(statement, { input, isWritable: false });
      } catch (error) {
        // A query can write too, for example through `pragma_optimize`.
        if (sqlErrorCode(error) !== "SQLITE_READONLY") throw error;
        if (!mayWrite) throw this.#readOnlyError();
      }
    }
    if (this.#writePermission === "ask") yield;
    return this.#runOnConnection(statement, { input, isWritable: mayWrite });
  }

  #readOnlyError(): SqlError {
    let why = this.#isQueryOnly ? "PRAGMA query_only is on" : "the transaction is read-only";
    if (this.#writePermission === "deny") why = "this client has only read access";
    return new SqlError("SQLITE_READONLY", `Cannot write, because ${why}`);
  }

  #runOnConnection(
    statement: Statement,
    options: { input: Arguments; isWritable: boolean },
  ): string {
    const { input, isWritable } = options;
    if (this.#connection?.isWritable === !isWritable && !this.#connection.hasStreamState) {
      this.#releaseConnection();
    }
    const connection = this.#connection ??= this.#database.acquire(isWritable);
    const encoder = this.#encoder;
    const { freeBytes } = encoder;
    try {
      connection.beforeStatement(statement, isWritable);
      return runStatement(connection, statement, { input, encoder });
    } catch (error) {
      encoder.freeBytes = freeBytes;
      throw error;
    } finally {
      if (!connection.isInTransaction) this.#state = "idle";
      else if (this.#state === "idle") this.#state = isWritable ? "writing" : "reading";
    }
  }
}
