/**
 * The commands that `raft sql` shares with `sqlite3`, such as `.mode` and `.read`.
 *
 * @module
 */
import { UsageError } from "../../../../core/config/usage_error.ts";
import { unquote } from "../../../../stores/sql/protocol/tokenizer.ts";
import type { CommandContext } from "../../command.ts";
import { currentMode, type Display, MODES } from "./print_rows.ts";
import { isQuit, isValidText, readStatements, type Statement } from "./statement_reader.ts";

export const DOT_COMMANDS: string = ".tables [PATTERN], .schema [PATTERN], .indexes [TABLE], " +
  ".mode [MODE], .headers on|off, .timer on|off, .read FILE, .import FILE TABLE, .quit";

function argumentsOf({ text, keyword }: Statement): string[] {
  const rest = text.slice(keyword.length).trim().replace(/;$/, "");
  return (rest.match(/'[^']*'|"[^"]*"|\S+/g) ?? []).map(unquote);
}

function misuse({ text, keyword }: Statement, usage: string, ...advice: string[]): UsageError {
  return new UsageError(`Cannot run "${text.trim()}"`, {
    fix: [`expected ${keyword} ${usage}`, ...advice],
  });
}

export function positionOf(statement: Statement | undefined): string {
  if (statement === undefined) return "";
  return `line ${statement.line}${statement.file === undefined ? "" : ` of ${statement.file}`}`;
}

/** Returns false if the statement is not a command for an output setting. */
export function changeDisplay(
  context: CommandContext,
  statement: Statement,
  display: Display,
): boolean {
  const { keyword } = statement;
  if (!/^\.(mode|headers?|timer)$/.test(keyword)) return false;
  const value = argumentsOf(statement).join(" ").toLowerCase();
  if (keyword !== ".mode") {
    const isOn = /^(on|yes|true|1)$/.test(value);
    if (!isOn && !/^(off|no|false|0)$/.test(value)) throw misuse(statement, "on|off");
    display[keyword === ".timer" ? "hasTimer" : "hasHeaders"] = isOn;
  } else if (value === "") context.warn(`current output mode: ${currentMode(context, display)}`);
  else {
    const mode = MODES.find((name) => `${name}s`.startsWith(value));
    if (mode === undefined) throw misuse(statement, MODES.join("|"));
    display.mode = mode;
  }
  return true;
}

export function importArguments(statement: Statement): { file: string; table: string } {
  // sqlite3 needs `--skip 1` for a file with a header. This import always expects a header.
  const text = statement.text.replace(/\s--?skip\s+1(?!\S)/, "");
  const [file, table, extra] = argumentsOf({ ...statement, text }).filter((word) =>
    !/^--?csv$/.test(word)
  );
  if (file && table && extra === undefined && !file.startsWith("-")) return { file, table };
  const advice = "the first line must name the columns; for other files, see: raft help sql import";
  throw misuse(statement, "FILE TABLE", advice);
}

/**
 * Replaces each `.read` with the statements of its file. In a file, `.quit` ends only that file.
 *
 * @param openFiles The files that are being read. The last one is the source of `input`.
 */
export async function* expandReads(
  context: CommandContext,
  input: AsyncIterable<readonly Statement[]> | Iterable<readonly Statement[]>,
  openFiles: readonly string[] = [],
): AsyncGenerator<Statement[], void> {
  const file = openFiles.at(-1);
  for await (const statements of input) {
    const pending: Statement[] = [];
    for (const statement of statements) {
      if (file !== undefined && isQuit(statement)) return yield pending;
      if (statement.keyword !== ".read") {
        pending.push(file === undefined ? statement : { ...statement, file, isLast: false });
        continue;
      }
      yield pending.splice(0);
      const [path, extra] = argumentsOf(statement);
      if (!path || extra !== undefined) throw misuse(statement, "FILE", "quote a name with spaces");
      if (openFiles.includes(path)) throw misuse(statement, "FILE", "a file cannot read itself");
      const script = readStatements(context.host.files.chunks(path));
      yield* expandReads(context, script, [...openFiles, path]);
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
  if (!keyword.startsWith(".")) return text;
  const pattern = unquote(text.slice(keyword.length).trim().replace(/\s*;$/, "")) || "%";
  const all = `FROM sqlite_schema WHERE tbl_name LIKE '${pattern.replaceAll("'", "''")}'`;
  if (/^\.ind(ex|ic)es$/.test(keyword)) return `SELECT name ${all} AND type = 'index' ORDER BY 1`;
  const matching = `${all} AND name NOT GLOB 'sqlite_*'`;
  if (keyword === ".schema") return `SELECT sql || ';' AS sql ${matching} ORDER BY rowid`;
  if (keyword === ".tables") {
    return `SELECT name ${matching} AND type IN ('table', 'view') ORDER BY 1`;
  }
  throw new UsageError(`Unknown command "${keyword}"`, {
    fix: [
      `expected SQL, or one of: ${DOT_COMMANDS}`,
      "to use other sqlite3 commands, run them on an exported copy: raft sql export FILE",
    ],
  });
}
