/**
 * The commands that `raft sql` shares with `sqlite3`, such as `.mode` and `.read`.
 *
 * @module
 */
import { UsageError } from "../../../../base/usage_error.ts";
import { unquote } from "../../../../stores/sql/text/tokenizer.ts";
import type { CommandContext } from "../../../command.ts";
import { currentMode, type Display, MODES } from "../print_rows.ts";
import {
  isQuit,
  isValidText,
  readStatements,
  type ReadThrough,
  type Statement,
} from "../statement_reader.ts";

export const DOT_COMMANDS: string = ".tables [PATTERN], .schema [PATTERN], .indexes [TABLE], " +
  ".mode [MODE], .headers on|off, .timer on|off, .read FILE, .import FILE TABLE, .quit";

const QUOTED_TEXT_OR_WORD = /'[^']*'|"[^"]*"|\S+/g;
const ON_WORDS = ["on", "yes", "true", "1"];
const OFF_WORDS = ["off", "no", "false", "0"];
const SKIP_HEADER_FLAG = /\s--?skip\s+1(?!\S)/;
const CSV_FLAG = /^--?csv$/;

function argumentsOf({ text, keyword }: Statement): string[] {
  const rest = text.slice(keyword.length).trim().replace(/;$/, "");
  return (rest.match(QUOTED_TEXT_OR_WORD) ?? []).map(unquote);
}

function misuse({ text, keyword }: Statement, usage: string, ...advice: string[]): UsageError {
  return new UsageError(`Cannot run "${text.trim()}"`, {
    fix: [`expected ${keyword} ${usage}`, ...advice],
  });
}

/**
 * Returns a statement's place in the input, such as `line 3 of a.sql`, or "" without a statement.
 */
export function positionOf(statement: Statement | undefined): string {
  if (statement === undefined || statement.isAdded) return "";
  return `line ${statement.line}${statement.file === undefined ? "" : ` of ${statement.file}`}`;
}

/** Applies `.headers`, `.timer` or `.mode` to `display`. Returns false for any other statement. */
export function changeDisplay(
  context: CommandContext,
  statement: Statement,
  display: Display,
): boolean {
  switch (statement.keyword) {
    case ".header":
    case ".headers":
      display.hasHeaders = parseOnOff(statement);
      return true;
    case ".timer":
      display.hasTimer = parseOnOff(statement);
      return true;
    case ".mode":
      if (settingOf(statement) !== "") display.mode = parseMode(statement);
      else context.warn(`current output mode: ${currentMode(context, display)}`);
      return true;
    default:
      return false;
  }
}

function settingOf(statement: Statement): string {
  return argumentsOf(statement).join(" ").toLowerCase();
}

function parseOnOff(statement: Statement): boolean {
  const value = settingOf(statement);
  if (ON_WORDS.includes(value)) return true;
  if (OFF_WORDS.includes(value)) return false;
  throw misuse(statement, "on|off");
}

/** Also accepts an abbreviation or a plural, such as `col` or `columns`. */
function parseMode(statement: Statement): Display["mode"] {
  const value = settingOf(statement);
  const mode = MODES.find((name) => `${name}s`.startsWith(value));
  if (mode === undefined) throw misuse(statement, MODES.join("|"));
  return mode;
}

export function importArguments(statement: Statement): { file: string; table: string } {
  // Scripts for sqlite3 pass `--csv`, and `--skip 1` to skip the header. This import always reads
  // CSV and needs the header, so it accepts both flags and ignores them.
  const text = statement.text.replace(SKIP_HEADER_FLAG, "");
  const words = argumentsOf({ ...statement, text });
  const [file, table, extra] = words.filter((word) => !CSV_FLAG.test(word));
  // A leading dash is another flag of sqlite3, which must not be mistaken for the file.
  if (file && table && extra === undefined && !file.startsWith("-")) return { file, table };
  const advice = "the first line must name the columns; for other files, see: raft help sql import";
  throw misuse(statement, "FILE TABLE", advice);
}

/**
 * Replaces each `.read` with the statements of its file. In a file, `.quit` ends only that file.
 *
 * @param options.openFiles The files that are being read. The last one is the source of `input`.
 */
export async function* expandReads(
  context: CommandContext,
  input: AsyncIterable<readonly Statement[]> | Iterable<readonly Statement[]>,
  { through = (open) => open(), openFiles = [] }: {
    readonly through?: ReadThrough;
    readonly openFiles?: readonly string[];
  } = {},
): AsyncGenerator<Statement[], void> {
  // Undefined for the user's own input, whose `.quit` is passed on to the caller.
  const file = openFiles.at(-1);
  for await (const statements of input) {
    const pending: Statement[] = [];
    for (const statement of statements) {
      if (file !== undefined && isQuit(statement)) {
        yield pending;
        return;
      }
      if (statement.keyword !== ".read") {
        // `isLast` makes the caller end the script. The end of an included file must not do that.
        pending.push(file === undefined ? statement : { ...statement, file, isLast: false });
        continue;
      }
      // The earlier statements run first, even if the file cannot be read.
      yield pending.splice(0);
      const [path, extra] = argumentsOf(statement);
      if (!path || extra !== undefined) throw misuse(statement, "FILE", "quote a name with spaces");
      if (openFiles.includes(path)) throw misuse(statement, "FILE", "a file cannot read itself");
      const script = readStatements(through(() => context.host.files.chunks(path)), { file: path });
      yield* expandReads(context, script, { through, openFiles: [...openFiles, path] });
    }
    yield pending;
  }
}

/** Validates a statement, and translates a dot command. */
export function toExecutableSql(statement: Statement): string {
  const { text, keyword } = statement;
  if (!isValidText(statement)) {
    throw new UsageError("The input is not UTF-8 or UTF-16 text", {
      fix: ["save the script in UTF-8", "to load a database file: raft sql import FILE"],
    });
  }
  return keyword.startsWith(".") ? listingQuery(statement) : text;
}

/** Translates a dot command that lists a part of the schema. Throws for any other command. */
function listingQuery({ text, keyword }: Statement): string {
  const pattern = unquote(text.slice(keyword.length).trim().replace(/\s*;$/, "")) || "%";
  const escapedPattern = pattern.replaceAll("'", "''");
  const fromMatches = `FROM sqlite_schema WHERE tbl_name LIKE '${escapedPattern}'`;
  const fromUserMatches = `${fromMatches} AND name NOT GLOB 'sqlite_*'`;
  switch (keyword) {
    case ".indexes":
    case ".indices":
      // As in sqlite3, this includes the automatic indexes, whose names start with `sqlite_`.
      return `SELECT name ${fromMatches} AND type = 'index' ORDER BY 1`;
    case ".schema":
      return `SELECT sql || ';' AS sql ${fromUserMatches} ORDER BY rowid`;
    case ".tables":
      return `SELECT name ${fromUserMatches} AND type IN ('table', 'view') ORDER BY 1`;
  }
  throw new UsageError(`Unknown command "${keyword}"`, {
    fix: [
      `expected SQL, or one of: ${DOT_COMMANDS}`,
      "to use other sqlite3 commands, run them on an exported copy: raft sql export FILE",
    ],
  });
}
