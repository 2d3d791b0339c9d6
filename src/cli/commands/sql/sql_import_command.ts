/**
 * `raft sql import`: replaces the cluster's database with a SQLite file or the result of a script,
 * or adds the rows of a CSV file to a table.
 *
 * @module
 */
import { counted } from "../../../base/text/counted.ts";
import { orElse } from "../../../base/or_else.ts";
import {
  choice,
  integer,
  nameList,
  optional,
  settings,
  text,
  toggle,
} from "../../flags/settings.ts";
import { formatSize } from "../../../base/text/units.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { ByteSource } from "../../../core/state_machine/byte_source.ts";
import { PAGE_BYTES } from "../../../stores/sql/protocol/sql_limits.ts";
import { requireSqlite } from "../../../stores/sql/sqlite/start_process.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { CommandFailure } from "../../errors/exit_codes.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { withTemporaryDirectory } from "../../temporary_copy.ts";
import { onStopSignals, signalExitCode } from "../../terminal.ts";
import type { CsvSource } from "./csv/check_csv.ts";
import { ImportCopies } from "./database/import_copies.ts";
import { importCsv } from "./csv/import_csv.ts";
import { LARGE_FILE_BYTES, prepareImport, RUN_SCRIPT_FIX } from "./database/prepare_import.ts";
import { hasSqlCode } from "./sql_failure.ts";
import { connectSql, type SendCall, SqlStream } from "./sql_stream.ts";
import { uploadDatabase } from "./database/upload_database.ts";

const FIRST_QUERY_TIMEOUT_MS = 600_000;
/** A follower never answers a query of a pragma's table. */
const LEADER_QUERY = "SELECT * FROM pragma_schema_version";

async function addRows(
  context: CommandContext,
  options: Omit<CsvSource, "signal"> & { readonly table: string; readonly allowDigitLoss: boolean },
): Promise<CommandResult> {
  const { file, table, encoding } = options;
  const delimiter = options.delimiter?.replace(/^(tab|\\t)$/, "\t");
  if (delimiter !== undefined && !/^[\t !#-~]$/.test(delimiter)) {
    throw new UsageError(
      "Invalid --delimiter: expected tab, or one ASCII character except a quote",
    );
  }
  if (orElse(() => new TextDecoder(encoding), null) === null) {
    throw new UsageError(`Unknown encoding "${encoding}"`, { fix: ["save the file in UTF-8"] });
  }
  const stream = new SqlStream(await connectSql(context));
  const stop = new AbortController();
  const { signal } = stop;
  const release = onStopSignals(context, (name) => stop.abort(name));
  try {
    const { rows, created } = await importCsv(context, { ...options, delimiter, stream, signal });
    if (signal.aborted) context.warn("the import was committed before it could be stopped");
    const text = `imported ${counted(rows, "row")} from ${file} into ${table}`;
    return { document: { file, table, rows, created }, text };
  } catch (error) {
    if (!signal.aborted || (error as CommandFailure).applied !== "no") throw error;
    context.warn("Interrupted: nothing was imported");
    return { document: {}, isPrinted: true, exit: signalExitCode(signal.reason) };
  } finally {
    await stream.close();
    release();
  }
}

/** A script gets the advice `--force` only if it creates a table that the cluster already has. */
async function withScriptAdvice(
  failure: CommandFailure,
  send: SendCall,
  newTables: readonly string[] | null,
): Promise<never> {
  if (newTables === null || !hasSqlCode(failure, "DATABASE_NOT_EMPTY")) throw failure;
  const sql = "SELECT 1 FROM sqlite_schema, json_each(?) WHERE name = value COLLATE NOCASE";
  const args = [{ type: "text", value: JSON.stringify(newTables) }];
  const { results } = await new SqlStream(send).run([{ sql, args }], { closes: true });
  if (results[0]?.rows.length) throw failure;
  throw new CommandFailure(failure.message, { ...failure, fix: [RUN_SCRIPT_FIX] });
}

/** The leader runs no SQL until it has copied the imported pages from its journal into its file. */
async function awaitFirstQuery(context: CommandContext, send: SendCall): Promise<void> {
  const options = { closes: true, timeoutMs: FIRST_QUERY_TIMEOUT_MS };
  const { failure } = await new SqlStream(send).run([LEADER_QUERY], options);
  // Only an open database has a queue, so a timeout in that queue also proves that the copy is done.
  if (failure === null || hasSqlCode(failure, "QUEUE_TIMEOUT")) return;
  context.warn("the import is committed, but the leader answers no query yet: run raft health");
}

export const sqlImport = declareCommand({
  name: "sql import",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Load a CSV file, a SQLite file or a SQL dump into the cluster",
  description: "With --table, FILE is CSV with a header. The command creates the table if " +
    "needed, and adds the rows in one transaction.\n\n" +
    "Without --table, the file replaces the cluster's database atomically. Stop the programs " +
    "that write to FILE first. A SQLite file is copied to TMPDIR, checked, and converted to " +
    "pages of 4096 bytes. Rowids are kept, and FILE is never modified. A SQL script runs in a " +
    "new file in TMPDIR, and cannot open other files. If it fails, ends inside a transaction or " +
    "creates no table, nothing is loaded.\n\n" +
    "The upload continues after a change of leader, or an outage of up to two minutes. --timeout " +
    "limits only the time to find the leader.",
  examples: {
    "raft sql import users.csv --table users": "add rows to one table",
    "raft sql import app.db": "load a file into a new cluster",
    "raft sql import app.db --force": "replace all existing tables and their data",
  },
  canRunInShell: false,
  arguments: settings({
    file: text({ placeholder: "FILE", summary: "The file to load; - is standard input" }),
  }),
  options: settings({
    table: optional(
      text({ placeholder: "NAME", summary: "Add the rows of a CSV file to this table" }),
    ),
    detectTypes: toggle({
      summary: "In a new table, also store 1e3 and ambiguous decimals as numbers",
    }),
    allowDigitLoss: toggle({ summary: "Let numeric columns round values and drop leading zeros" }),
    apostrophes: optional(choice(["keep", "remove"], {
      summary: "What to do with the apostrophe that raft sql --csv puts before a formula",
    })),
    delimiter: optional(text({ placeholder: "CHAR", summary: "The CSV delimiter, or tab" })),
    quotes: optional(
      choice(["csv", "literal"], { summary: "Whether quotes enclose fields or are text" }),
    ),
    encoding: optional(text({ placeholder: "NAME", summary: "The CSV encoding, if not Unicode" })),
    columns: optional(text({ placeholder: "NAME,…", summary: "Names for CSV without a header" })),
    skip: optional(
      integer({ placeholder: "LINES", min: 0, summary: "Ignore the first CSV lines" }),
    ),
    keepEmptyRows: toggle({ summary: "Load empty CSV rows as NULL values" }),
    padShortRows: toggle({ summary: "Load the missing last fields of a CSV row as NULL" }),
    force: toggle({ summary: "Replace a database that has tables" }),
    sqlExtensions: optional(nameList({ placeholder: "FILE,…", summary: "Extensions to load" })),
  }),
  async run(context, { arguments: { file }, options }) {
    const { force: replaces, sqlExtensions = [], table, ...csv } = options;
    if (table !== undefined && replaces) {
      throw new UsageError("Cannot use --force with --table: a CSV import only adds rows", {
        fix: ["omit --force; to replace the table's rows, delete them first"],
      });
    }
    if (table !== undefined) {
      return await addRows(context, { ...csv, file, table, columns: csv.columns?.split(",") });
    }
    if (Object.values(csv).some(Boolean)) {
      throw new UsageError("The options for CSV need a table", { fix: ["add --table NAME"] });
    }
    const extensions = requireSqlite(sqlExtensions);
    const send = await connectSql(context);
    const runtime = await context.runtime();
    const bytes = await withTemporaryDirectory(context, "raft-import-", async (directory) => {
      const copies = new ImportCopies(runtime.files);
      try {
        const prepared = await prepareImport(context, { file, directory, extensions, copies });
        const { path, pageCount, newTables } = prepared;
        const source = new ByteSource(context.host.files.chunks(path));
        const upload = { runtime, send, pageCount, replaces, sourceSynced: copies.sync() };
        await withProgress(
          context,
          "importing",
          (progress) => uploadDatabase(source, { ...upload, progress }),
        )
          .catch((failure) => withScriptAdvice(failure, send, newTables))
          .finally(() => source.close());
        return pageCount * PAGE_BYTES;
      } finally {
        await copies.close();
      }
    });
    if (bytes >= LARGE_FILE_BYTES) {
      context.info("the import is committed; waiting for the leader to write its database file");
    }
    await awaitFirstQuery(context, send);
    return { document: { file, bytes }, text: `imported ${formatSize(bytes)} from ${file}` };
  },
});
