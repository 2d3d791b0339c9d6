/**
 * Adds the rows of a CSV file to one table: either all rows, or none.
 *
 * `checkCsv` first validates the whole file, so that a malformed file never takes the write lock.
 * `TableLoader` then creates the table if necessary, and inserts the rows in batches, within one
 * transaction. If the user already has a transaction open, it uses a savepoint instead.
 *
 * A failed transaction is never retried. If only the response to its `COMMIT` was lost, a retry
 * would add the rows twice. The other statements are sent with `cannotCommit`, so that their
 * failure is reported as "nothing was imported", and not as an unknown outcome.
 *
 * @module
 */
import { sleep } from "../../../../base/runtime/next_turn.ts";
import type { Clock } from "../../../../base/runtime/runtime.ts";
import { UsageError } from "../../../../base/usage_error.ts";
import { quoteName } from "../../../../stores/sql/text/tokenizer.ts";
import { printableLines } from "../../../bytes_text.ts";
import type { CommandContext } from "../../../command.ts";
import { CommandFailure, ExitCode } from "../../../errors/exit_codes.ts";
import { withProgress } from "../../../output/progress_bar.ts";
import { onStopSignals } from "../../../terminal.ts";
import { checkCsv, type CheckedCsv, type CsvSource } from "./check_csv.ts";
import {
  columnsOfNewTable,
  type ImportedColumn,
  matchColumns,
  type TableColumn,
} from "./csv_columns.ts";
import { csvError } from "./csv_errors.ts";
import { type CsvField, fieldText } from "./csv_fields.ts";
import { type CsvRow, foldName } from "./csv_reader.ts";
import { affinityOf, type Convert, converterFor, type Problems } from "./csv_values.ts";
import { asFailure, hasSqlCode, interruptedFailure } from "../sql_failure.ts";
import type { StatementResult } from "../../../../stores/sql/protocol/statement_result.ts";
import type { BoundStatement, PlainValue, SqlStream } from "../sql_stream.ts";

const KEEPALIVE_MS = 1_000;
const ROLLBACK_TIMEOUT_MS = 5_000;
/**
 * Selects the name, the type and the kind of each column. The kind is "generated" for a generated
 * column, and otherwise the kind of the table, such as "view". In a STRICT table, ANY converts no
 * values, so it is reported like a column without a type.
 */
const DESCRIBE_TABLE = `SELECT c.name, iif(t.strict AND c.type = 'ANY', '', c.type),
  iif(c.hidden > 1, 'generated', t.type) FROM pragma_table_list(?1) t, pragma_table_xinfo(?1) c`;
const FIND_SELF_REFERENCE =
  `SELECT 1 FROM pragma_foreign_key_list(?1) WHERE "table" = ?1 COLLATE NOCASE`;
/**
 * Selects the columns of the primary key, of foreign keys and of unique indexes. The three
 * arguments of `coalesce` decide whether a part of an index uses the column:
 *
 * 1. If the part is a column, the names are compared.
 * 2. An expression has no name, so the index's SQL is searched for the column as a whole word.
 * 3. If that SQL is not in the main schema, the column counts as a key, which is the safe choice.
 */
const LIST_KEY_COLUMNS = `SELECT c.name FROM pragma_table_info(?1) c WHERE c.pk
  OR c.name IN (SELECT "from" FROM pragma_foreign_key_list(?1))
  OR EXISTS (SELECT 1 FROM pragma_index_list(?1) i, pragma_index_info(i.name) part
    LEFT JOIN sqlite_schema s ON s.name = i.name
    WHERE i."unique" AND coalesce(part.name = c.name,
      lower(s.sql) GLOB '*[^a-z0-9_]' || lower(c.name) || '[^a-z0-9_]*', TRUE))`;
const LIMIT_FIX = "if the transaction was too large or too slow, split the file, or start the " +
  "nodes with a higher --sql-transaction-size or --sql-timeout";
const WARNINGS_WITH_FLAG: readonly string[] = ["empty", "header", "joined"];
const LARGE_ROW_FIX = "shorten the row, or remove it from the file";
const DIGIT_LOSS_FIX = [
  "to keep the value, import it into a TEXT column",
  "to store it as a number anyway, add --allow-digit-loss",
];

interface ImportOptions extends CsvSource {
  /** The SQL session. If it has an open transaction, the import becomes a part of it. */
  readonly stream: SqlStream;
  readonly table: string;
  readonly allowDigitLoss?: boolean;
  /** True if the open transaction is the one that `raft sql` adds to a script. */
  readonly isInScript?: boolean;
}

interface Imported {
  readonly rows: number;
  readonly created: boolean;
  /** True if a printed warning about the file's content advises a flag. */
  readonly advisesFlag: boolean;
}

interface Column extends ImportedColumn {
  readonly convert: Convert;
}

/** Checks a CSV file, and then inserts its rows into a table. Rejects with a `CommandFailure`. */
export async function importCsv(context: CommandContext, given: ImportOptions): Promise<Imported> {
  const { clock } = await context.runtime();
  const { timeoutMs } = context.globals;
  const directory = await context.host.files.makeTemporaryDirectory("raft-import-");
  const cleanUp = (): void => context.host.files.removeDirectory(directory);
  const stop = new AbortController();
  const release = onStopSignals(context, () => stop.abort(), cleanUp);
  const options = { ...given, signal: AbortSignal.any([given.signal, stop.signal]) };
  try {
    const checking = checkCsv(context, options, `${directory}/rows`);
    const csv = await awaitWithKeepalives(checking, options, { clock, timeoutMs });
    return await new TableLoader(options, csv).load(context);
  } catch (error) {
    const isInterrupt = error === options.signal.reason;
    const failure = isInterrupt ? interruptedFailure("the check was stopped") : asFailure(error);
    throw withOutcome(failure, options.table);
  } finally {
    cleanUp();
    release();
  }
}

/**
 * The server rolls back an idle transaction, and the check of a large file takes long. This sends
 * keepalives until the check has finished, in case the user has a transaction open.
 */
async function awaitWithKeepalives(
  checking: Promise<CheckedCsv>,
  { stream, signal }: ImportOptions,
  { clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number },
): Promise<CheckedCsv> {
  while (!signal.aborted) {
    const pause = sleep(clock, KEEPALIVE_MS);
    const checked = await Promise.race([checking, pause]);
    if (checked) return checked;
    await stream.keepAlive({ timeoutMs });
  }
  throw signal.reason;
}

/** Adds to the failure whether any rows were imported, and how to continue. */
function withOutcome(failure: CommandFailure, table: string): CommandFailure {
  const { message, why, fix, isRetryable } = failure;
  // A plain count could run before a pending commit, and wrongly show that nothing was imported.
  // `BEGIN IMMEDIATE` makes it wait until the import's transaction has ended.
  const count = `BEGIN IMMEDIATE; SELECT count(*) FROM ${quoteName(table)}; COMMIT`;
  const advice = failure.applied === "unknown"
    ? {
      why: ["either all rows or no rows were imported"],
      fix: [`before you import the file again, count the rows with this SQL: ${count}`],
    }
    : { why: [...why, "nothing was imported"], fix: isRetryable ? ["run it again", ...fix] : fix };
  return new CommandFailure(message, { ...failure, ...advice });
}

function withLimitAdvice(failure: CommandFailure): CommandFailure {
  // The server refuses a transaction that is too large. One that is too slow can expire, which is a
  // retryable failure. Splitting the file does not help if a single row is too large.
  const mayExceedLimit = failure.exit === ExitCode.refused || failure.isRetryable;
  if (!mayExceedLimit || failure.fix.includes(LARGE_ROW_FIX)) return failure;
  return new CommandFailure(failure.message, { ...failure, fix: [...failure.fix, LIMIT_FIX] });
}

class TableLoader {
  readonly #options: ImportOptions;
  readonly #csv: CheckedCsv;
  #columns: readonly Column[] = [];
  #isNewTable = false;
  /** These columns have refused NULL, so they store an empty cell as the empty string. */
  readonly #emptyTextColumns = new Set<Column>();
  /** The cell that is being converted. */
  #cell!: { readonly line: number; readonly field: CsvField; readonly column: Column };
  /** Reports the problems of `#cell`. */
  readonly #problems: Problems = {
    warn: (problem) => {
      const { line, column } = this.#cell;
      const text = `${this.#describeCell()} ${problem} (first occurrence)`;
      this.#csv.reader.warn(column.name + problem, line, text);
    },
    losesDigits: (reason) => {
      if (this.#options.allowDigitLoss) return this.#problems.warn(`lost digits: ${reason}`);
      const cause = `${this.#describeCell()} would lose digits: ${reason}`;
      throw csvError(this.#cell.line, cause, DIGIT_LOSS_FIX);
    },
  };

  constructor(options: ImportOptions, csv: CheckedCsv) {
    this.#options = options;
    this.#csv = csv;
  }

  async load(context: CommandContext): Promise<Imported> {
    await this.#chooseColumns();
    const rows = await this.#runTransaction(context);
    this.#report(context, rows);
    const advisesFlag = WARNINGS_WITH_FLAG.some((kind) => this.#csv.reader.warnings.has(kind));
    return { rows, created: this.#isNewTable, advisesFlag };
  }

  async #chooseColumns(): Promise<void> {
    const { reader } = this.#csv;
    const existing = await this.#describeTable();
    this.#isNewTable = existing.length === 0;
    const columns = this.#isNewTable
      ? columnsOfNewTable(this.#csv)
      : matchColumns(reader, existing);
    // Spreadsheets write semicolons in the countries where 1.000 means a thousand.
    const mayGroupWithDots = reader.delimiters[0] === ";";
    this.#columns = columns.map((column) => ({
      ...column,
      convert: converterFor(column.type, mayGroupWithDots),
    }));
  }

  /** Returns no columns if the table does not exist. */
  async #describeTable(): Promise<TableColumn[]> {
    const rows = await this.#queryAboutTable(DESCRIBE_TABLE);
    return rows.map(([name = "", type = "", kind]) => {
      if (kind === "view") throw new UsageError("Cannot import into a view: name a table");
      return { name, type, isGenerated: kind === "generated" };
    });
  }

  get #definition(): string {
    const columns = this.#columns.map(({ name, type }) => `${quoteName(name)} ${type}`);
    return `${quoteName(this.#options.table)} (${columns.join(", ")})`;
  }

  /** Returns the number of added rows. */
  async #runTransaction(context: CommandContext): Promise<number> {
    const { stream, signal } = this.#options;
    // Within the user's own transaction, the import must not commit or undo the user's earlier
    // work.
    const isNested = stream.isInTransaction;
    await this.#run(isNested ? "SAVEPOINT csv_import" : "BEGIN IMMEDIATE");
    try {
      const canDefer = !isNested || this.#options.isInScript;
      if (this.#isNewTable) await this.#run(`CREATE TABLE ${this.#definition}`);
      else if (canDefer && (await this.#queryAboutTable(FIND_SELF_REFERENCE)).length > 0) {
        // The table references itself, so a row may need a row of a later batch. Check the foreign
        // keys only at the commit. In the user's own transaction, the pragma would outlast the import.
        await this.#run("PRAGMA defer_foreign_keys = ON");
      }
      const rows = await this.#insertAll(context);
      const commit = isNested ? "RELEASE csv_import" : "COMMIT";
      const { failure } = await stream.run([commit], { signal, cannotCommit: isNested });
      if (failure !== null) throw failure;
      return rows;
    } catch (error) {
      const undo = isNested ? ["ROLLBACK TO csv_import", "RELEASE csv_import"] : ["ROLLBACK"];
      // This omits `signal`, so that it also runs after Ctrl-C. Its failure is ignored, because the
      // first error may already have ended the transaction.
      await stream.run(undo, { timeoutMs: ROLLBACK_TIMEOUT_MS, cannotCommit: true });
      throw withLimitAdvice(asFailure(error));
    }
  }

  #report(context: CommandContext, addedRows: number): void {
    const { reader, types, rowCount } = this.#csv;
    if (this.#isNewTable) {
      context.info(printableLines(`created the table ${this.#definition}`));
      for (const { at, name } of this.#columns) {
        const warning = types[at]?.warning(name);
        if (warning !== undefined) context.warn(printableLines(warning));
      }
    }
    for (const warning of reader.warnings.values()) context.warn(printableLines(warning));
    const ignored = rowCount - addedRows;
    if (ignored > 0) context.warn(`a trigger or ON CONFLICT ignored ${ignored} of the rows`);
  }

  #insertAll(context: CommandContext): Promise<number> {
    return withProgress(context, "importing", async (progress) => {
      let addedRows = 0;
      let sentRows = 0;
      for await (const batch of this.#csv.batches) {
        addedRows += await this.#insert(batch);
        sentRows += batch.length;
        progress(sentRows, this.#csv.rowCount);
      }
      return addedRows;
    }, (count) => `${count} rows`);
  }

  /**
   * Returns the number of added rows. The savepoint allows a failed batch to be undone and
   * repeated, either with empty strings instead of NULL, or row by row to find the bad line.
   */
  async #insert(batch: readonly CsvRow[]): Promise<number> {
    const { stream, signal } = this.#options;
    const options = { signal, cannotCommit: true };
    const statements = ["SAVEPOINT csv_batch", this.#toInsert(batch), "RELEASE csv_batch"];
    const { results, failure } = await stream.run(statements, options);
    if (failure === null) return results[1]!.affected_row_count;
    if (hasSqlCode(failure, "REQUEST_TOO_LARGE")) {
      // `checkCsv` ends a batch as soon as it is large, so the oversized row must be the last.
      const message = `line ${batch.at(-1)!.line}: REQUEST_TOO_LARGE: The row exceeds one request`;
      throw new CommandFailure(message, { ...failure, fix: [LARGE_ROW_FIX] });
    }
    // A violated constraint or an unsuitable value has one of these exit codes.
    const mayBeBadRow = failure.exit === ExitCode.condition || failure.exit === ExitCode.usage;
    if (!mayBeBadRow) throw failure;
    const column = await this.#columnNeedingEmptyText(failure);
    if (column === undefined) throw await this.#withFailingLine(failure, batch);
    // Repeat the batch, with empty strings instead of NULL in that column.
    this.#emptyTextColumns.add(column);
    await this.#run("ROLLBACK TO csv_batch");
    await this.#run("RELEASE csv_batch");
    return await this.#insert(batch);
  }

  /**
   * Finds the line of a failure by inserting single rows. If the failure has ended the transaction,
   * the rollback fails and no insert runs. The result then names all lines of the batch.
   */
  async #withFailingLine(
    failure: CommandFailure,
    batch: readonly CsvRow[],
  ): Promise<CommandFailure> {
    const { stream, signal } = this.#options;
    const statements = ["ROLLBACK TO csv_batch", ...batch.map((row) => this.#toInsert([row]))];
    const retry = await stream.run(statements, { signal, cannotCommit: true });
    // The first result belongs to the rollback.
    const insertedCount = retry.results.length - 1;
    const hasRolledBack = retry.results.length > 0;
    // If every single insert has succeeded, the index is past the end, so no row is blamed either.
    const row = hasRolledBack ? batch[insertedCount] : undefined;
    const lines = row ? `line ${row.line}` : `lines ${batch[0]!.line} to ${batch.at(-1)!.line}`;
    const cause = row ? retry.failure! : failure;
    return new CommandFailure(`${lines}: ${cause.message}`, { ...cause });
  }

  /**
   * An empty cell is normally NULL. If the failure shows that a text column refuses NULL, this
   * returns that column, which then receives empty strings. A key column is not returned, because a
   * missing key must remain an error.
   *
   * The import waits for this failure instead of reading NOT NULL from the schema, because a
   * trigger or an `ON CONFLICT` clause may handle the NULL.
   */
  async #columnNeedingEmptyText({ message }: CommandFailure): Promise<Column | undefined> {
    const { stream, table } = this.#options;
    // After ON CONFLICT ROLLBACK, the batch cannot be repeated.
    if (!stream.isInTransaction) return undefined;
    const column = this.#columns.find(({ name }) =>
      foldName(message).endsWith(foldName(`NOT NULL constraint failed: ${table}.${name}`))
    );
    // If the column already receives empty strings, repeating the batch would fail forever.
    if (column === undefined || this.#emptyTextColumns.has(column)) return undefined;
    if (affinityOf(column.type) !== "TEXT") return undefined;
    const keyNames = (await this.#queryAboutTable(LIST_KEY_COLUMNS)).flat().map(foldName);
    return keyNames.includes(foldName(column.name)) ? undefined : column;
  }

  #toInsert(rows: readonly CsvRow[]): BoundStatement {
    const plainArgs: PlainValue[] = [];
    for (const row of rows) {
      for (const column of this.#columns) plainArgs.push(this.#toValue(row, column));
    }
    const table = quoteName(this.#options.table);
    const names = this.#columns.map(({ name }) => quoteName(name)).join(",");
    const placeholders = this.#columns.map(() => "?").join(",");
    const values = Array(rows.length).fill(`(${placeholders})`).join(",");
    return { sql: `INSERT INTO ${table} (${names}) VALUES ${values}`, plainArgs };
  }

  #describeCell(): string {
    const { field, column } = this.#cell;
    const cell = field === null ? "an empty cell" : `"${fieldText(field).slice(0, 40)}"`;
    return `${cell} in the column ${quoteName(column.name)}`;
  }

  #toValue({ line, fields }: CsvRow, column: Column): PlainValue {
    const { reader } = this.#csv;
    const field = fields[column.at] ?? null;
    this.#cell = { line, field, column };
    if (field === null) {
      if (!this.#emptyTextColumns.has(column)) return null;
      this.#problems.warn("was stored as the empty string, because the column is NOT NULL");
      return "";
    }
    if (field === "") {
      // The file has a quoted `""`. Type inference ignores such cells, so a column that it made
      // numeric must store them as NULL, and not as text.
      const isInferredNumber = this.#isNewTable && column.type !== "TEXT" && column.type !== "BLOB";
      if (isInferredNumber) return null;
      // A program that quotes even the header probably quotes every cell, so it may have meant NULL.
      if (reader.hasQuotedHeader) {
        reader.warn(
          "quoted",
          line,
          "quoted empty fields were stored as empty strings, not as NULL",
        );
      }
    }
    return column.convert(field, this.#problems);
  }

  /** Runs a query whose only parameter is the name of the table. */
  async #queryAboutTable(sql: string): Promise<string[][]> {
    const { rows } = await this.#run({ sql, args: [{ type: "text", value: this.#options.table }] });
    return rows.map((row) => row.map((cell) => cell.type === "text" ? cell.value : ""));
  }

  async #run(statement: string | BoundStatement): Promise<StatementResult> {
    const { stream, signal } = this.#options;
    const { results, failure } = await stream.run([statement], { signal, cannotCommit: true });
    if (failure !== null) throw failure;
    return results[0]!;
  }
}
