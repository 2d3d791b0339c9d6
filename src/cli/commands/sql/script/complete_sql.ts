/**
 * Tab completion of tables, columns and dot commands at the prompt of `raft sql`.
 *
 * @module
 */
import { quoteName } from "../../../../stores/sql/text/tokenizer.ts";
import { DOT_COMMANDS } from "./dot_commands.ts";
import { MODES } from "../print_rows.ts";
import { decodeCell } from "../../../../stores/sql/protocol/statement_result.ts";
import { type SendCall, SqlStream } from "../sql_stream.ts";

/** Only a table can follow a dot command or one of these keywords. */
const BEFORE_TABLE = /(^\..*|\b(from|join|into|update|table))\s+$/i;
/** Captures `users` in `users.` and in `"users".`. */
const TABLE_QUALIFIER = /(\w+)"?\.$/;
const WORD_AFTER_DOT = /(?<=\.)\w+/g;
const UNFINISHED_QUOTED_NAME = /"[^"]*$/;
const UNFINISHED_WORD = /[\p{L}\w]*$/u;
const NEEDS_NO_QUOTES = /^[\p{L}_][\p{L}\w]*$/u;
const CONTROL_CHARACTER = /\p{Cc}/u;

const IS_TABLE = "t.type IN ('table', 'view') AND t.name NOT GLOB 'sqlite_*'";
const TABLES = `SELECT name FROM sqlite_schema t WHERE ${IS_TABLE}`;
const COLUMNS =
  `SELECT c.name, t.name FROM sqlite_schema t, pragma_table_xinfo(t.name) c WHERE ${IS_TABLE}`;
/** Only an ordinary table has a root page. For views and virtual tables, `rootpage` is 0. */
const STORED_COLUMNS = `${COLUMNS} AND rootpage > 0`;
const VIRTUAL_COLUMNS = `${COLUMNS} AND rootpage = 0`;

/** Returns all names that can follow the text `before`. */
async function namesAfter(
  send: SendCall,
  before: string,
  timeoutMs: number,
): Promise<readonly string[]> {
  // `DOT_COMMANDS` is a help text, which lacks the two commands that exist only at the prompt.
  if (before === ".") return `${DOT_COMMANDS} .help .reconnect`.match(WORD_AFTER_DOT)!;
  if (before.startsWith(".mode ")) return MODES;
  // One broken view or virtual table fails the whole query that lists its columns. Those columns
  // therefore have a separate, last query, so that the earlier results still arrive.
  const queries = BEFORE_TABLE.test(before) ? [TABLES] : [TABLES, STORED_COLUMNS, VIRTUAL_COLUMNS];
  // This uses a separate session, because a timeout would discard the user's open transaction.
  const { results } = await new SqlStream(send).run(queries, { closes: true, timeoutMs });
  const rows = results.flatMap(({ rows }) => rows.map((row) => row.map(decodeCell) as string[]));
  const qualifier = TABLE_QUALIFIER.exec(before)?.[1]?.toLowerCase();
  // A row is `[column, table]`. The rows of `TABLES` have no second value, so they never match.
  const qualified = rows.filter(([, table]) => qualifier && table?.toLowerCase() === qualifier);
  // A qualifier that matches no table may be an alias, so every name remains possible.
  return (qualified.length > 0 ? qualified : rows).map(([name]) => name!);
}

/**
 * Returns the names that can complete a line of SQL. `line` is the text before the cursor.
 * `replacedText` is the unfinished name at its end, which the chosen candidate replaces.
 */
export async function completeSql(
  send: SendCall,
  line: string,
  timeoutMs: number,
): Promise<{ candidates: string[]; replacedText: string }> {
  const quoteCount = line.split('"').length - 1;
  const isQuoted = quoteCount % 2 === 1;
  const [replacedText] = (isQuoted ? UNFINISHED_QUOTED_NAME : UNFINISHED_WORD).exec(line)!;
  const prefix = replacedText.slice(isQuoted ? 1 : 0).toLowerCase();
  const before = line.slice(0, line.length - replacedText.length);
  const names = await namesAfter(send, before, timeoutMs);
  const candidates = names
    .filter((name) => name.toLowerCase().startsWith(prefix))
    // The line editor would send control characters to the terminal.
    .filter((name) => !CONTROL_CHARACTER.test(name))
    .map((name) => !isQuoted && NEEDS_NO_QUOTES.test(name) ? name : quoteName(name));
  return { candidates: [...new Set(candidates)].sort((a, b) => a < b ? -1 : 1), replacedText };
}
