/**
 * A Hrana stream. It runs pipelines, and decides which statements need the write lock.
 *
 * The process keeps a stream only while it has a transaction, temporary objects or a suspended
 * pipeline. Otherwise the stream's state leaves in the report, and returns with its next task.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { utf8Length } from "../../../adapters/process/script_host.ts";
import { decodeSession, encodeSession, NEW_SESSION, storedSqlBit } from "../protocol/baton.ts";
import {
  framesBetween,
  type RunTask,
  type SqlReport,
  type WalPosition,
} from "../protocol/sql_process.ts";
import { classifyHead, mayBegin } from "../text/statement_head.ts";
import { TransactionGuard } from "../protocol/transaction_guard.ts";
import { withAnonymousParameters } from "./anonymous_parameters.ts";
import { MIB, STORED_SQL_BYTES_MAX, STORED_SQL_MAX } from "./child_limits.ts";
import type { Connection } from "./connection.ts";
import type { Database } from "./database.ts";
import { runRequiringColumns } from "./missing_columns.ts";
import {
  type Arguments,
  type Batch,
  type Condition,
  decodeRequests,
  type SqlSource,
  type Step,
  type StreamRequest,
} from "./requests.ts";
import { ResultEncoder } from "./result_encoder.ts";
import { rewriteStatement } from "./rewrite_statement.ts";
import {
  describeStatement,
  EMPTY_RESULT,
  runStatement,
  withVectorSyntax,
} from "./run_statement.ts";
import { SqlError, sqlErrorCode } from "../text/sql_error.ts";
import {
  classifyStatement,
  parseStatement,
  splitStatements,
  type Statement,
} from "../text/statement.ts";
import { traceQuery } from "./trace_query.ts";

/** A report with its body as text. */
export interface Outcome extends Omit<SqlReport, "position" | "body"> {
  readonly text: string;
  /** Set if the task has read the position after its last statement, and with the write lock. */
  readonly position?: WalPosition | null;
}

export const EMPTY_OUTCOME: Outcome = {
  status: "done",
  stream: "closed",
  session: "",
  storedSql: "",
  transactionPages: 0,
  suspectsDamage: false,
  text: "[]",
};

/** Yields the reason for a suspension, and returns JSON. */
type Work = Generator<"blocked" | "misplaced", string>;
type StepOutcome = "ok" | "error" | "skipped";

/** What a pipeline has done so far. */
interface Progress {
  readonly results: string[];
  /** The finished steps of the current batch, each with its result or error as JSON. */
  steps: { readonly outcome: StepOutcome; readonly json: string }[];
  /** The number of finished statements of the current script. */
  statements: number;
  /** True if the condition of the current step has held. */
  isInStep: boolean;
}

/** The leader keeps a pipeline's progress in memory while it waits for the write lock. */
const PROGRESS_LENGTH_MAX = MIB;
/** A batch that may pause starts no further step after this time, or after results of this size. */
const PAUSE_MS = 50;
const PAUSE_BYTES = 256 * 1024;
const NO_ARGUMENTS: Arguments = { args: [], namedArgs: [], wantsRows: false };
const AUTO_VACUUM_MODES = [/^/, /^(full|1)$/i, /^(incremental|2)$/i];

export class Stream {
  readonly #database: Database;
  #connection: Connection | null = null;
  #state: Exclude<SqlReport["stream"], "detached"> = "idle";
  readonly #guard = new TransactionGuard("none");
  /** While the stream has a connection, that has the current counters and pragmas. */
  #counters = NEW_SESSION.counters;
  #pragmas = new Map<string, number>();
  #hasTemporaryObjects = false;
  readonly #storedSql = new Map<number, string>();
  #storedSqlBytes = 0;
  #storedBegins = 0;
  /** The database's size at the start of the open write transaction. */
  #pageCountAtBegin = 0;
  /** The WAL's commits before the first statement of the open read-only transaction. */
  #commitsAtSnapshot: number | null = null;
  #dataVersionOffset = 0;
  /** True if the open transaction may have changed the query planner's statistics. */
  #isAnalyzing = false;
  /** True if a transaction that is open during the current pipeline has undone some writes. */
  #hasUndonePart = false;

  // The following fields belong to the current pipeline.
  #pipelineInProgress: Work | null = null;
  #progress!: Progress;
  #encoder!: ResultEncoder;
  #writePermission: RunTask["writes"] = "deny";
  #allowedReads: RunTask["reads"] = "all";
  #isTrace = false;
  #pagesMax = 0;
  #firstDataVersion = 0;
  #hasAnalyzed = false;
  #hasEndedReadOnly = false;
  #hasSqliteRolledBack = false;
  #hasAskedForAutocommit = false;
  #walPosition: WalPosition | null = null;
  /** True if no statement has run since `#walPosition` was read. */
  #isWalPositionCurrent = false;
  #largestCommitPages = 0;

  constructor(database: Database) {
    this.#database = database;
  }

  /** Runs nothing, and closes the stream, if any part of the request is invalid. */
  run(task: RunTask): Outcome {
    assert(this.#pipelineInProgress === null, "stream {} already has a pipeline", task.stream);
    const session = task.session === "" ? NEW_SESSION : decodeSession(task.session);
    assert(session !== null, "the leader sent the malformed session {}", task.session);
    try {
      const requests = decodeRequests(task.body);
      this.#encoder = new ResultEncoder(requests);
      this.#pipelineInProgress = this.#runPipeline(requests);
    } catch (error) {
      this.close();
      return { ...EMPTY_OUTCOME, status: "invalid", text: (error as Error).message.slice(0, 200) };
    }
    if (this.#connection === null) {
      this.#counters = session.counters;
      this.#pragmas = new Map(session.pragmas);
      for (const [id, sql] of task.storedSql === "" ? [] : JSON.parse(task.storedSql)) {
        this.#storeSql(id, sql);
      }
    }
    this.#storedBegins |= session.storedBegins;
    if (this.#state === "idle") this.#guard.state = session.guard;
    this.#guard.beginFailure = session.beginFailure;
    this.#writePermission = task.writes;
    this.#allowedReads = task.reads;
    this.#isTrace = task.isTrace === true;
    this.#pagesMax = task.pagesMax;
    this.#firstDataVersion = task.firstDataVersion;
    this.#dataVersionOffset = session.dataVersionOffset;
    this.#database.useStatistics(task.statisticsVersion);
    this.#hasAnalyzed = false;
    if (this.#state === "idle") this.#hasUndonePart = false;
    this.#hasSqliteRolledBack = this.#hasAskedForAutocommit = this.#hasEndedReadOnly = false;
    this.#progress = { results: [], steps: [], statements: 0, isInStep: false };
    if (task.progress !== undefined) {
      [this.#progress, this.#encoder.freeBytes, this.#hasAskedForAutocommit] = JSON.parse(
        new TextDecoder().decode(task.progress),
      );
    }
    this.#walPosition = null;
    this.#largestCommitPages = 0;
    return this.#continuePipeline();
  }

  resume(): Outcome {
    this.#writePermission = "allow";
    this.#allowedReads = "all";
    return this.#continuePipeline();
  }

  shrinkCaches(): void {
    this.#connection?.shrinkCaches();
  }

  close(): void {
    this.#releaseConnection();
    this.#state = "closed";
  }

  #continuePipeline(): Outcome {
    assert(this.#pipelineInProgress !== null, "a stream without a pipeline was resumed");
    const { done, value } = this.#pipelineInProgress.next();
    const state = this.#state;
    const connection = this.#connection;
    if (connection !== null) {
      this.#counters = connection.save(this.#pragmas);
      // A rollback can bring back a temporary object that the transaction has dropped.
      this.#hasTemporaryObjects = (this.#hasTemporaryObjects && state !== "idle") ||
        connection.hasTemporaryObjects();
      if (state === "idle" && !this.#hasTemporaryObjects) this.#releaseConnection();
    }
    const isDetached = state === "idle" && this.#connection === null;
    // Here, the write could wait behind another stream's slow read while it has the write lock.
    const handsOver = !done && value === "blocked" && isDetached && this.#hasEndedReadOnly;
    const text = handsOver
      ? JSON.stringify([this.#progress, this.#encoder.freeBytes, this.#hasAskedForAutocommit])
      : value;
    if (!done && (!handsOver || text.length > PROGRESS_LENGTH_MAX)) {
      return { ...EMPTY_OUTCOME, status: value, stream: state };
    }
    this.#pipelineInProgress = null;
    this.#progress.results.length = 0;
    if (this.#hasAskedForAutocommit) this.#forgetSqliteRollback();
    const hasStoredSql = this.#storedSql.size > 0;
    const addedPages = state === "writing" ? connection!.pageCount() - this.#pageCountAtBegin : 0;
    const session = state === "closed" ? "" : encodeSession({
      guard: this.#guard.state,
      beginFailure: this.#guard.beginFailure,
      hasLocalState: this.#hasTemporaryObjects || hasStoredSql,
      storedBegins: this.#storedBegins,
      counters: this.#counters,
      dataVersionOffset: this.#dataVersionOffset,
      pragmas: this.#pragmas,
    });
    return {
      status: done ? "done" : value,
      stream: isDetached ? "detached" : state,
      session,
      storedSql: isDetached && hasStoredSql ? JSON.stringify([...this.#storedSql]) : "",
      transactionPages: Math.max(this.#largestCommitPages, addedPages || 0),
      suspectsDamage: this.#encoder.suspectsDamage,
      suspectsFullDisk: this.#encoder.suspectsFullDisk,
      hasAnalyzed: this.#hasAnalyzed,
      mayLackChecksums: this.#hasUndonePart && this.#database.omitsChecksums,
      error: this.#encoder.reportedError,
      migrationError: this.#encoder.migrationError,
      text,
      position: this.#isWalPositionCurrent ? this.#walPosition : null,
    };
  }

  /** A connection for reads never writes, so it has nothing that its replacement would lack. */
  #acquireConnection(isWritable: boolean): Connection {
    // An untrusted view cannot call the counter functions of a connection for reads.
    const isUntrusted = this.#state === "idle" && this.#pragmas.get("trusted_schema") === 0;
    const isForWrites = isWritable || isUntrusted;
    if (isForWrites && this.#connection?.isForWrites === false) {
      assert(this.#state === "idle", "a {} stream changes its connection", this.#state);
      this.#counters = this.#connection.save(this.#pragmas);
      this.#releaseConnection();
    }
    return this.#connection ??= this.#database.acquire(isForWrites, this.#counters, this.#pragmas);
  }

  #releaseConnection(): void {
    if (this.#connection !== null) this.#database.release(this.#connection);
    this.#connection = null;
  }

  /** A client that asks for the autocommit state notices SQLite's own rollback, as it would locally. */
  #forgetSqliteRollback(): void {
    if (this.#hasSqliteRolledBack && this.#guard.state === "lost") this.#guard.state = "none";
  }

  #isAutocommit(): boolean {
    this.#hasAskedForAutocommit = true;
    this.#forgetSqliteRollback();
    return this.#state === "idle" && !this.#guard.isBlocking;
  }

  *#runPipeline(requests: readonly StreamRequest[]): Work {
    const { results } = this.#progress;
    for (const request of requests.slice(results.length)) {
      try {
        const fields = yield* this.#runRequest(request);
        results.push(`{"type":"ok","response":{"type":"${request.type}"${fields}}}`);
      } catch (error) {
        results.push(`{"type":"error","error":${this.#encoder.error(error)}}`);
      }
      this.#progress.steps = [];
      this.#progress.statements = 0;
    }
    // Unlike `join`, concatenation does not copy a large result.
    return `${results.reduce((list, json, at) => list + (at === 0 ? "" : ",") + json, "[")}]`;
  }

  /** Returns the fields of the response after its type. */
  *#runRequest(request: StreamRequest): Work {
    if (this.#state === "closed") throw new SqlError("STREAM_CLOSED", "The stream is closed");
    switch (request.type) {
      case "execute":
        return `,"result":${yield* this.#runGuarded(request.step.source, request.step)}`;
      case "batch":
        return `,"result":${yield* this.#runBatch(request)}`;
      case "describe": {
        const statement = this.#parseSource(request);
        const description = describeStatement(this.#acquireConnection(false), statement);
        return `,"result":${this.#encoder.encodeJson(description)}`;
      }
      case "get_autocommit":
        return `,"is_autocommit":${this.#isAutocommit()}`;
      case "sequence": {
        let finished = this.#progress.statements;
        for (const sql of splitStatements(this.#resolveGuarded(request.source))) {
          if (finished-- > 0) continue;
          const { freeBytes } = this.#encoder;
          yield* this.#runGuarded(sql, NO_ARGUMENTS, classifyStatement);
          this.#encoder.freeBytes = freeBytes;
          this.#progress.statements += 1;
        }
        return "";
      }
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
    if (mayBegin(sql)) this.#storedBegins |= storedSqlBit(id);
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

  #resolveGuarded(source: SqlSource): string {
    if (typeof source === "number" && !this.#storedSql.has(source)) {
      const wasBlocking = this.#guard.isBlocking;
      // A stored `BEGIN` whose text is lost counts as a failed `BEGIN`.
      const isLostBegin = this.#storedBegins & storedSqlBit(source);
      if (isLostBegin && this.#state === "idle") this.#guard.recordFailure("begin_other", false);
      // The text was lost with the transaction, which is the failure that the client can handle.
      if (wasBlocking) throw this.#guardError();
    }
    return this.#resolveSqlText(source);
  }

  #guardError(): SqlError {
    const { code, message } = this.#guard.takeFailure();
    return new SqlError(code, `${code}: ${message}`);
  }

  #parseSource({ source }: { readonly source: SqlSource }): Statement {
    return parseStatement(this.#resolveSqlText(source));
  }

  *#runBatch({ steps, mayPause }: Batch): Work {
    const progress = this.#progress;
    const pauseAtMs = performance.now() + PAUSE_MS;
    const pauseAtFreeBytes = this.#encoder.freeBytes - PAUSE_BYTES;
    const isPauseDue = (): boolean =>
      performance.now() > pauseAtMs || this.#encoder.freeBytes < pauseAtFreeBytes;
    for (let index = progress.steps.length; index < steps.length; index += 1) {
      const step = steps[index]!;
      progress.isInStep ||= step.condition === null || this.#conditionHolds(step.condition);
      if (!progress.isInStep) {
        progress.steps.push({ outcome: "skipped", json: "null" });
        continue;
      }
      try {
        const isReadOnly = this.#writePermission === "ask" && this.#beginsOnlyReads(steps, index);
        const json = yield* this.#runGuarded(isReadOnly ? "BEGIN READONLY" : step.source, step);
        progress.steps.push({ outcome: "ok", json });
      } catch (error) {
        progress.steps.push({ outcome: "error", json: this.#encoder.error(error) });
      }
      progress.isInStep = false;
      if (mayPause && isPauseDue()) break;
    }
    const paused = mayPause === null ? "" : `,"paused":${progress.steps.length < steps.length}`;
    const listOf = (wanted: StepOutcome): string =>
      progress.steps.map(({ outcome, json }) => outcome === wanted ? json : "null").join();
    return `{"step_results":[${listOf("ok")}],"step_errors":[${listOf("error")}]${paused}}`;
  }

  #conditionHolds(condition: Condition): boolean {
    switch (condition.type) {
      case "ok":
      case "error":
        return this.#progress.steps[condition.step]!.outcome === condition.type;
      case "not":
        return !this.#conditionHolds(condition.cond);
      case "and":
        return condition.conds.every((inner) => this.#conditionHolds(inner));
      case "or":
        return condition.conds.some((inner) => this.#conditionHolds(inner));
      case "is_autocommit":
        return this.#isAutocommit();
    }
  }

  /** True if the step begins a deferred transaction that is certain to end before any write. */
  #beginsOnlyReads(steps: readonly Step[], begin: number): boolean {
    let lastEnd = -1;
    try {
      if (this.#parseSource(steps[begin]!).head !== "begin_deferred") return false;
      for (let index = begin + 1; index < steps.length; index += 1) {
        const { writes, head, kind } = this.#parseSource(steps[index]!);
        if (writes || kind === "begin") return false;
        if (head !== "commit" && head !== "rollback") continue;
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

  *#runGuarded(source: SqlSource, input: Arguments, parse = parseStatement): Work {
    const sql = this.#resolveGuarded(source);
    let statement: Statement;
    try {
      statement = parse(sql);
    } catch (error) {
      if (this.#state === "idle") this.#guard.recordFailure(classifyHead(sql), false);
      throw error;
    }
    const verdict = this.#guard.admit(statement.head);
    if (verdict === "succeed") return EMPTY_RESULT;
    if (verdict === "fail") throw this.#guardError();
    const wasInTransaction = this.#state !== "idle";
    try {
      return yield* this.#executeStatement(statement, input);
    } catch (error) {
      if (this.#state === "idle") {
        this.#guard.recordFailure(statement.head, wasInTransaction);
        // SQLite may keep a transaction after SQLITE_FULL, so a client may try to continue it.
        this.#hasSqliteRolledBack = wasInTransaction && sqlErrorCode(error) !== "SQLITE_FULL";
      }
      throw error;
    }
  }

  *#executeStatement(statement: Statement, input: Arguments): Work {
    const { kind, head, pragma } = statement;
    // The real `query_only` belongs to the store.
    if (pragma?.name === "query_only") {
      const isOn = /^(on|yes|true|[1-9]\d*)$/i.test(pragma.value ?? "");
      if (pragma.value !== null) {
        this.#pragmas.set(pragma.name, Number(isOn));
        return EMPTY_RESULT;
      }
      statement = parseStatement(`SELECT ${Number(this.#isQueryOnly)} AS query_only`);
    }
    let mayWrite = this.#writePermission !== "deny" && this.#state !== "reading" &&
      !this.#isQueryOnly;
    // Unlike other writes, VACUUM waits for SQLite's write lock before it notices `query_only`.
    if (!mayWrite && isVacuum(statement)) throw this.#readOnlyError();
    // SQLite would take READONLY for the name of the transaction.
    if (head === "begin_read_only" || (head === "begin_locking" && !mayWrite)) {
      statement = parseStatement("BEGIN");
      mayWrite = false;
    }
    if (this.#state === "writing") {
      // `query_only` stops neither a COMMIT, nor a query that spills changed pages to the WAL.
      if (this.#writePermission === "deny") throw this.#readOnlyError();
    } else if (!mayWrite || !(statement.writes || kind === "begin")) {
      if (this.#isMisplaced(statement)) yield "misplaced";
      try {
        return this.#runOnConnection(statement, { input, isWritable: false });
      } catch (error) {
        // A query can write too, for example through `pragma_optimize`.
        if (sqlErrorCode(error) !== "SQLITE_READONLY") throw error;
        if (!mayWrite) throw this.#readOnlyError();
      }
    }
    if (this.#writePermission === "ask") yield "blocked";
    return this.#runOnConnection(statement, { input, isWritable: mayWrite });
  }

  #isMisplaced({ kind, pragma }: Statement): boolean {
    if (kind === "begin") return this.#allowedReads === "outside_transaction";
    const mayBeSlow = kind !== "end" && !pragma?.changesConnection;
    return mayBeSlow && this.#state === "idle" && this.#allowedReads === "in_transaction";
  }

  get #isQueryOnly(): boolean {
    return Boolean(this.#pragmas.get("query_only"));
  }

  #readOnlyError(): SqlError {
    let why = this.#isQueryOnly ? "PRAGMA query_only is on" : "the transaction is read-only";
    if (this.#writePermission === "deny") {
      why = "this client has only read access, or has requested stale reads";
      this.#encoder.reportedError = "DENIED";
    }
    return new SqlError("SQLITE_READONLY", `Cannot write, because ${why}`);
  }

  #runOnConnection(
    statement: Statement,
    { input, isWritable }: { input: Arguments; isWritable: boolean },
  ): string {
    assert(!isWritable || this.#writePermission === "allow", "a write runs without the write lock");
    const connection = this.#acquireConnection(isWritable);
    const encoder = this.#encoder;
    const { freeBytes } = encoder;
    const mayCommit = isWritable || this.#state === "writing";
    this.#isWalPositionCurrent = false;
    if (mayCommit) this.#walPosition ??= this.#database.walPosition();
    if (this.#state === "reading") this.#commitsAtSnapshot ??= this.#database.walPosition().commits;
    this.#isAnalyzing ||= isWritable && statement.mayAnalyze;
    try {
      connection.beforeStatement(statement, isWritable, this.#pagesMax);
      if (isWritable) this.#carryAutoVacuum(connection, statement);
      return runRequiringColumns(connection, statement, (checked) => {
        // The checked form of an `ALTER TABLE` is a trial, which is rolled back.
        this.#hasUndonePart ||= checked !== statement && statement.verb === "alter";
        const rewritten = rewriteStatement(
          withVectorSyntax(connection, checked, input),
          connection,
          (name) => name === "query_only" ? Number(this.#isQueryOnly) : this.#readDataVersion(),
        );
        const run = this.#isTrace ? traceQuery : runStatement;
        return run(connection, withAnonymousParameters(connection, rewritten), { input, encoder });
      });
    } catch (error) {
      encoder.freeBytes = freeBytes;
      this.#hasUndonePart ||= statement.writes;
      // SQLite rolls back either the statement or the transaction, depending on the schema.
      if (sqlErrorCode(error) === "SQLITE_FULL" && connection.isInTransaction) {
        connection.queryRow("ROLLBACK");
      }
      throw error;
    } finally {
      if (statement.pragma?.name === "trusted_schema") connection.save(this.#pragmas);
      this.#hasUndonePart ||= statement.verb === "rollback" && connection.isInTransaction;
      if (!connection.isInTransaction) {
        this.#hasEndedReadOnly ||= this.#state === "reading";
        this.#state = "idle";
        this.#commitsAtSnapshot = null;
        this.#hasAnalyzed ||= this.#isAnalyzing;
        this.#isAnalyzing = false;
        if (mayCommit) this.#measureCommit();
      } else if (this.#state === "idle") {
        this.#state = isWritable ? "writing" : "reading";
        if (isWritable) this.#pageCountAtBegin = connection.pageCount();
      }
    }
  }

  /** `PRAGMA auto_vacuum` takes effect in a later VACUUM, which may run on another connection. */
  #carryAutoVacuum(connection: Connection, statement: Statement): void {
    const { name, value } = statement.pragma ?? {};
    const mode = this.#pragmas.get("auto_vacuum");
    if (name === "auto_vacuum" && typeof value === "string") {
      this.#pragmas.set(name, AUTO_VACUUM_MODES.findLastIndex((pattern) => pattern.test(value)));
    } else if (mode !== undefined && isVacuum(statement)) {
      connection.queryRows(`PRAGMA auto_vacuum = ${mode}`);
    }
  }

  /** Counts the commits of other streams. It is never newer than the data that the stream reads. */
  #readDataVersion(): number {
    this.#dataVersionOffset ||= 1;
    const commits = this.#commitsAtSnapshot ?? this.#database.walPosition().commits;
    return (this.#firstDataVersion + commits - this.#dataVersionOffset) & 0x7fffffff;
  }

  #measureCommit(): void {
    const position = this.#database.walPosition();
    const pages = framesBetween(this.#walPosition!, position);
    this.#largestCommitPages = Math.max(this.#largestCommitPages, pages);
    if (this.#dataVersionOffset > 0) {
      this.#dataVersionOffset += position.commits - this.#walPosition!.commits;
    }
    this.#walPosition = position;
    this.#isWalPositionCurrent = true;
  }
}

function isVacuum({ kind, verb }: Statement): boolean {
  return kind === "schema" && verb === "vacuum";
}
