/**
 * Adds the rows of a CSV file to one table, in one transaction. It never repeats the transaction.
 *
 * @module
 */
import { UsageError } from "../../../../core/config/usage_error.ts";
import { printableLines } from "../../bytes_text.ts";
import type { CommandContext } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { onStopSignals } from "../../terminal.ts";
import { checkCsv, type CheckedCsv, type CsvSource } from "./check_csv.ts";
import { csvError, type CsvRow, foldName, HEADER_FIX } from "./csv_reader.ts";
import { type Convert, converterFor, fieldText, NUMBER } from "./csv_values.ts";
import { asFailure, interruptedFailure } from "./sql_failure.ts";
import type { StatementResult } from "./sql_result.ts";
import type { BoundStatement, SqlStream } from "./sql_stream.ts";

const KEEPALIVE_MS = 1_000;
const ROLLBACK_TIMEOUT_MS = 5_000;
/** In a STRICT table, the type ANY has no affinity. */
const DESCRIBE_TABLE = `SELECT c.name, iif(t.strict AND c.type = 'ANY', '', c.type),
  iif(c.hidden > 1, 'generated', t.type) FROM pragma_table_list(?1) t, pragma_table_xinfo(?1) c`;
const FIND_SELF_REFERENCE =
  `SELECT 1 FROM pragma_foreign_key_list(?1) WHERE "table" = ?1 COLLATE NOCASE`;
const LIMIT_FIX = "if the transaction was too large or too slow, split the file, or start the " +
  "nodes with a higher --sql-transaction-size or --sql-timeout";

interface ImportOptions extends CsvSource {
  /** If it has an open transaction, the import becomes a part of that transaction. */
  readonly stream: SqlStream;
  readonly table: string;
}

interface Imported {
  readonly rows: number;
  readonly created: boolean;
}

const quoteName = (name: string): string => `"${name.replaceAll('"', '""')}"`;

/** Rejects with a `CommandFailure`. */
export async function importCsv(context: CommandContext, given: ImportOptions): Promise<Imported> {
  const { clock } = await context.runtime();
  const directory = await context.host.files.makeTemporaryDirectory("raft-import-");
  const cleanUp = (): void => context.host.files.removeDirectory(directory);
  const stop = new AbortController();
  const release = onStopSignals(context, () => stop.abort(), cleanUp);
  const options = { ...given, signal: AbortSignal.any([given.signal, stop.signal]) };
  try {
    const checking = checkCsv(context, options, `${directory}/rows`);
    while (!options.signal.aborted) {
      const pause = new Promise<void>((resolve) => clock.setTimer(resolve, KEEPALIVE_MS));
      const csv = await Promise.race([checking, pause]);
      if (csv) return await new TableLoader(options, csv).load(context);
      await options.stream.keepAlive({ timeoutMs: context.globals.timeoutMs });
    }
    throw options.signal.reason;
  } catch (error) {
    const isInterrupt = error === options.signal.reason;
    const failure = isInterrupt ? interruptedFailure("the check was stopped") : asFailure(error);
    throw withOutcome(failure, options.table);
  } finally {
    cleanUp();
    release();
  }
}

function withOutcome(failure: CommandFailure, table: string): CommandFailure {
  const { message, why, fix, isRetryable } = failure;
  // Unlike a plain read, a write transaction waits until the import's transaction has ended.
  const count = `BEGIN IMMEDIATE; SELECT count(*) FROM ${quoteName(table)}; COMMIT`;
  const advice = failure.applied === "unknown"
    ? {
      why: ["either all rows or no rows were imported"],
      fix: [`before you import the file again, count the rows with this SQL: ${count}`],
    }
    : { why: [...why, "nothing was imported"], fix: isRetryable ? ["run it again", ...fix] : fix };
  return new CommandFailure(message, { ...failure, ...advice });
}

class TableLoader {
  readonly #options: ImportOptions;
  readonly #csv: CheckedCsv;
  /** `at` is the position in the file, and `name` is quoted. */
  readonly #columns: { at: number; name: string; type: string; convert: Convert }[] = [];

  constructor(options: ImportOptions, csv: CheckedCsv) {
    this.#options = options;
    this.#csv = csv;
  }

  async load(context: CommandContext): Promise<Imported> {
    const { stream, table, signal } = this.#options;
    const { rowCount, batches, reader, typeWarnings } = this.#csv;
    const created = await this.#matchColumns();
    const columns = this.#columns.map(({ name, type }) => `${name} ${type}`).join(", ");
    const definition = `${quoteName(table)} (${columns})`;
    const isNested = stream.isInTransaction;
    let [rows, sent] = [0, 0];
    await this.#run(isNested ? "SAVEPOINT csv_import" : "BEGIN IMMEDIATE");
    try {
      if (created) await this.#run(`CREATE TABLE ${definition}`);
      else if (!isNested && (await this.#inspect(FIND_SELF_REFERENCE)).length > 0) {
        // A row may reference a row of a later batch.
        await this.#run("PRAGMA defer_foreign_keys = ON");
      }
      await withProgress(context, "importing", async (progress) => {
        for await (const batch of batches) {
          rows += await this.#insert(batch);
          progress(sent += batch.length, rowCount);
        }
      }, (count) => `${count} rows`);
      const commit = isNested ? "RELEASE csv_import" : "COMMIT";
      const { failure } = await stream.run([commit], { signal, cannotCommit: isNested });
      if (failure !== null) throw failure;
    } catch (error) {
      const undo = isNested ? ["ROLLBACK TO csv_import", "RELEASE csv_import"] : ["ROLLBACK"];
      await stream.run(undo, { timeoutMs: ROLLBACK_TIMEOUT_MS, cannotCommit: true });
      const failure = asFailure(error);
      if (failure.exit !== ExitCode.refused && !failure.isRetryable) throw failure;
      throw new CommandFailure(failure.message, { ...failure, fix: [...failure.fix, LIMIT_FIX] });
    }
    if (created) context.info(printableLines(`created the table ${definition}`));
    const warnings = [...created ? typeWarnings : [], ...reader.warnings.values()];
    for (const warning of warnings) context.warn(printableLines(warning));
    if (rows < sent) context.warn(`a trigger or ON CONFLICT ignored ${sent - rows} of the rows`);
    return { rows, created };
  }

  /** Returns true if the table does not exist. */
  async #matchColumns(): Promise<boolean> {
    const { reader, types } = this.#csv;
    const { names, headerLine: line } = reader;
    const existing = await this.#inspect(DESCRIBE_TABLE);
    const isNew = existing.length === 0;
    names.forEach((name, at) => {
      if (name === "") return;
      const [, type = types[at]!, kind] = existing.find(([other]) =>
        foldName(other!) === foldName(name)
      ) ?? [];
      if (kind === "view") throw new UsageError("Cannot import into a view: name a table");
      if (kind === "generated") {
        return reader.warn(name, line, `skipped the generated column "${name}"`);
      }
      if (!isNew && kind === undefined) {
        const fix = [`use these names: ${existing.map(([name]) => name).join(", ")}`];
        throw csvError(line, `The table has no column "${name}"`, [...fix, ...HEADER_FIX]);
      }
      if (isNew && !this.#options.columns && (NUMBER.test(name) || /^\d+-\d+-\d/.test(name))) {
        const cause = `"${name}" looks like data, so the header may be missing`;
        // Years are common as names.
        if (!/^(19|20)\d\d$/.test(name)) throw csvError(line, cause, HEADER_FIX);
        reader.warn("header", line, `${cause}; a file without one needs --columns`);
      }
      const convert = converterFor(type, reader.delimiters[0] === ";");
      this.#columns.push({ at, name: quoteName(name), type, convert });
    });
    return isNew;
  }

  /** Returns the number of added rows. */
  async #insert(batch: readonly CsvRow[]): Promise<number> {
    const { stream, signal } = this.#options;
    const options = { signal, cannotCommit: true };
    const statements = ["SAVEPOINT csv_batch", this.#toInsert(batch), "RELEASE csv_batch"];
    const { results, failure } = await stream.run(statements, options);
    if (failure === null) return results[1]!.affected_row_count;
    if (failure.exit !== ExitCode.condition && failure.exit !== ExitCode.usage) throw failure;
    // Find the line by inserting single rows. If the error has ended the transaction, the first
    // statement fails, and the inserts do not run.
    const inserts = batch.map((row) => this.#toInsert([row]));
    const single = await stream.run(["ROLLBACK TO csv_batch", ...inserts], options);
    const row = batch[single.results.length - 1];
    const lines = row ? `line ${row.line}` : `lines ${batch[0]!.line} to ${batch.at(-1)!.line}`;
    const cause = row ? single.failure! : failure;
    throw new CommandFailure(`${lines}: ${cause.message}`, { ...cause });
  }

  #toInsert(rows: readonly CsvRow[]): BoundStatement {
    const args = rows.flatMap(({ line, fields }) =>
      this.#columns.map(({ at, name, convert }) => {
        const field = fields[at] ?? null;
        return field === null ? { type: "null" } : convert(field, (problem) => {
          const warning = `"${fieldText(field).slice(0, 40)}" in the column ${name} ${problem}`;
          this.#csv.reader.warn(name + problem, line, `${warning} (first occurrence)`);
        });
      })
    );
    const names = this.#columns.map(({ name }) => name).join();
    const values = Array(rows.length).fill(`(${this.#columns.map(() => "?").join()})`).join();
    return {
      sql: `INSERT INTO ${quoteName(this.#options.table)} (${names}) VALUES ${values}`,
      args,
    };
  }

  async #inspect(sql: string): Promise<string[][]> {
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
