/**
 * `raft sql`: runs SQL from an argument, a file, standard input or a prompt.
 *
 * @module
 */
import { data, optional, repeated, settings, text, toggle } from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { printableLines } from "../../bytes_text.ts";
import { declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { onStopSignals, requireStandardInput, signalExitCode } from "../../terminal.ts";
import { DOT_COMMANDS, expandReads } from "./script/dot_commands.ts";
import { runPrompt } from "./script/run_prompt.ts";
import { runScript } from "./script/run_script.ts";
import { parseParameters } from "./sql_parameters.ts";
import { connectSql, scriptCallOptions } from "./sql_stream.ts";
import { readStatements, type ReadThrough, StatementReader } from "./statement_reader.ts";
import { type StatementBatches, watchQuery } from "./watch_query.ts";

/** After an interrupt, a reader that has stalled delays the exit by this long. */
const FLUSH_WAIT_MS = 1_000;
const FINISHED_FIRST =
  "the script finished before it could be stopped, and any changes are committed";

export const sql = declareCommand({
  name: "sql",
  isWrite: true,
  reportsInterrupt: true,
  summary: "Run SQL on a cluster that was started with --store sql",
  description: "Runs the statements in the argument, in a file or on standard input. Without any " +
    "of these, it opens a prompt. All statements share one SQLite connection. These commands " +
    `also work: ${DOT_COMMANDS}.\n\n` +
    "A statement can use a parameter as :NAME, @NAME or $NAME. The name of a ? is its position, " +
    "starting at 1.\n\n" +
    "A script that writes is one transaction, and stops at its first error. The exit code is 2 " +
    "for invalid SQL, 4 for a violated constraint, 130 after Ctrl-C, and 5 or 6 if it is safe to " +
    "run the command again. It is 7 if the outcome is unknown, or if the connection was lost " +
    "after --autocommit had committed a part of the script.\n\n" +
    "Piped text output has one line per row, with | between the values and no header. -o json " +
    "prints one line per statement, with the fields columns, rows and changes. Integers beyond " +
    "2^53 - 1 are strings, and a blob is an object with a base64 value. With --watch, an empty " +
    "line follows each result in text and CSV.\n\n" +
    "The default timeout limits only the time to find the leader. If you set --timeout, it " +
    "limits the whole script, or each statement at the prompt.",
  examples: {
    'raft sql "SELECT * FROM notes"': "run one statement",
    'raft sql "INSERT INTO notes (body) VALUES (:body)" --param body="$text"': "store any text",
    'raft sql --csv "SELECT * FROM notes"': "print a table as CSV",
    'raft sql --watch "SELECT count(*) FROM notes"': "print the result whenever it changes",
    "raft sql --file nightly.sql": "run a script",
    "sqlite3 app.db .dump | raft sql import -": "load a dump",
    "raft sql": "open a prompt",
  },
  arguments: settings({
    sql: optional(data({ placeholder: "SQL", summary: "Statements, separated by semicolons" })),
  }),
  options: settings({
    file: optional(text({
      placeholder: "FILE",
      short: "f",
      summary: "Read the statements from this file; - is standard input",
    })),
    param: repeated({
      placeholder: "NAME=TEXT",
      summary: "Bind this text to the parameter :NAME; can be repeated",
    }),
    paramJson: repeated({
      placeholder: "NAME=JSON",
      summary: "Bind a number, true, false or null to :NAME; can be repeated",
    }),
    autocommit: toggle({ summary: "Run and commit each statement as it arrives" }),
    watch: toggle({ summary: "Print the result of a SELECT again whenever it changes" }),
    csv: toggle({ summary: "Print rows as CSV" }),
    exact: toggle({ summary: "In CSV, do not escape text that looks like a formula" }),
  }),
  async run(context, { arguments: { sql }, options }) {
    const { file, autocommit, watch, csv, exact } = options;
    const parameters = parseParameters(options.param, options.paramJson);
    const { host, globals: { timeoutMs } } = context;
    const source = sql ?? file ?? "-";
    const fix = ["pass the statements as one argument, or use --file FILE"];
    if (sql !== undefined && file !== undefined) {
      throw new UsageError("Cannot use both an argument and --file", { fix });
    }
    if (
      source.trim() === "" || (source === "-" && context.isInShell) || /^\S+\.sql$/.test(sql ?? "")
    ) {
      throw new UsageError("Missing SQL statement", { fix });
    }
    const otherFormat = context.resolvedGlobals.find(({ field, source }) =>
      ["output", "json", "field"].includes(field.key) && source === "flag"
    );
    if (csv && otherFormat !== undefined) {
      throw new UsageError(`Cannot use both --csv and --${otherFormat.field.key}`, {
        fix: ["choose one output format"],
      });
    }
    const display = { mode: csv ? "csv" as const : undefined, isExact: exact };
    const isInteractive = source === "-" && host.standardInput.isTerminal;
    const readInput = (through: ReadThrough = (open) => open()): StatementBatches => {
      if (source === "-") return readStatements(through(() => requireStandardInput(host, fix)));
      if (sql === undefined) return readStatements(through(() => host.files.chunks(source)));
      return [new StatementReader().push(sql, { isEnd: true })];
    };
    if (watch) {
      return await watchQuery(context, isInteractive ? [] : readInput(), { display, parameters });
    }
    const send = await connectSql(context, context.globals.consistency.level === "stale");
    if (isInteractive) {
      await runPrompt(context, {
        send,
        display,
        parameters,
        autocommit,
        callOptions: "timeoutMs" in scriptCallOptions(context) ? { timeoutMs } : {},
      });
      return { document: {}, isPrinted: true };
    }
    const stop = new AbortController();
    const { signal } = stop;
    const release = onStopSignals(context, (name) => stop.abort(name));
    try {
      const { hasOnlyRead } = await runScript(context, {
        input: (through) => expandReads(context, readInput(through), { through }),
        display,
        parameters,
        signal,
        autocommit,
        send,
        callOptions: () => scriptCallOptions(context),
      });
      if (signal.aborted) context.warn(FINISHED_FIRST);
      return { document: {}, isPrinted: true, hasOnlyRead };
    } catch (error) {
      if (!signal.aborted || !(error instanceof CommandFailure)) throw error;
      if (error.exit === ExitCode.unknownOutcome) throw error;
      for (const line of [error.message, ...error.why]) context.warn(printableLines(line));
      if (!context.isInShell) host.exitWithin(FLUSH_WAIT_MS);
      return { document: {}, isPrinted: true, exit: signalExitCode(signal.reason) };
    } finally {
      release();
    }
  },
});
