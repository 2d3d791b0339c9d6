/**
 * Decides which pragmas are allowed. Many take effect when SQLite prepares them, so SQLite only
 * receives text that is built here.
 *
 * Table-valued functions such as `pragma_table_info` need no check. They accept no value for a
 * setting, and there is none for checkpoints.
 *
 * @module
 */
import { refusal, SqlError } from "./sql_error.ts";
import { quoteString, unquote } from "./tokenizer.ts";

const wordSet = (names: string): ReadonlySet<string> => new Set(names.split(/\s+/));

/** The pragmas that belong to a stream. `auto_vacuum` is the mode for the stream's next `VACUUM`. */
export const STREAM_PRAGMAS: ReadonlySet<string> = wordSet(
  `analysis_limit auto_vacuum automatic_index case_sensitive_like cell_size_check defer_foreign_keys
  foreign_keys ignore_check_constraints legacy_alter_table query_only recursive_triggers
  reverse_unordered_selects secure_delete trusted_schema`,
);
/** An argument only selects what they report. */
const REPORTS = wordSet(`collation_list compile_options data_version database_list foreign_key_check
  foreign_key_list freelist_count function_list index_info index_list index_xinfo integrity_check
  module_list page_count pragma_list quick_check table_info table_list table_xinfo`);
const STORED_SETTINGS = wordSet("application_id auto_vacuum user_version");
const MAINTENANCE = wordSet("incremental_vacuum optimize");
/** Applications routinely set these. The value is ignored, and the result is the actual value. */
const IGNORED = wordSet(`busy_timeout cache_size cache_spill checkpoint_fullfsync encoding fullfsync
  journal_mode journal_size_limit locking_mode mmap_size page_size read_uncommitted shrink_memory
  soft_heap_limit synchronous temp_store threads wal_autocheckpoint`);
const READ_ONLY = wordSet("hard_heap_limit max_page_count schema_version writable_schema");
const ALLOWED = [REPORTS, STREAM_PRAGMAS, STORED_SETTINGS, MAINTENANCE, IGNORED];
/** Only the store runs checkpoints. This is SQLite's result for an empty WAL. */
const NO_CHECKPOINT = "SELECT 0 AS busy, 0 AS log, 0 AS checkpointed";
const DEFAULT_OPTIMIZE_MASK = 0xfffe;
/** By default, SQLite checks only the tables that the connection has read. A stream uses several. */
const OPTIMIZE_ALL_TABLES = 0x10000;

/** Turns foreign keys on, as if the stream had never set them (see drop_table.ts). */
export const RESET_FOREIGN_KEYS = "PRAGMA /* back to the default */ foreign_keys = ON";

export interface Pragma {
  readonly name: string;
  readonly value: string | null;
  readonly sql: string;
  readonly writes: boolean;
  readonly changesConnection: boolean;
}

/**
 * Parses a `PRAGMA`, and throws unless it is allowed in a replicated database.
 *
 * @param tokens The tokens after `PRAGMA`.
 */
export function checkPragma(tokens: readonly string[]): Pragma {
  const schema = tokens[1] === "." ? `${quoteString(unquote(tokens[0]!))}.` : "";
  const [first = "", operator, ...rest] = tokens.slice(schema === "" ? 0 : 2);
  const name = unquote(first).toLowerCase();
  let value: string | null = null;
  if (operator !== undefined) {
    const isComplete = operator === "=" || (operator === "(" && rest.pop() === ")");
    if (!isComplete || rest.length !== (rest[0] === "-" || rest[0] === "+" ? 2 : 1)) {
      throw new SqlError("SQLITE_ERROR", "Syntax error: expected PRAGMA name = value");
    }
    if (/^[?:@$]/.test(rest[0]!)) {
      throw new SqlError("SQLITE_ERROR", "A PRAGMA statement cannot have bound parameters");
    }
    if (!IGNORED.has(name)) value = unquote(rest.join("").replace(/^\+/, ""));
  }
  if (name === "wal_checkpoint") {
    return { name, value: null, sql: NO_CHECKPOINT, writes: false, changesConnection: false };
  }
  if (name === "writable_schema" && /^(0|off|no|false|reset)$/i.test(value ?? "")) value = null;
  if (!ALLOWED.some((names) => names.has(name)) && !(value === null && READ_ONLY.has(name))) {
    throw refusal(`PRAGMA ${name}`, "it is unknown, or unsafe in a replicated database");
  }
  if (name === "optimize") {
    value = `${Number(value ?? DEFAULT_OPTIMIZE_MASK) | OPTIMIZE_ALL_TABLES}`;
  }
  // A quoted number would be the name of a table, as in `integrity_check('10')`.
  const isNumber = /^[-+]?\d+$/.test(rest.join(""));
  const argument = value === null ? "" : `(${isNumber ? value : quoteString(value)})`;
  return {
    name,
    value,
    sql: `PRAGMA ${schema}${name}${argument}`,
    writes: MAINTENANCE.has(name) || (value !== null && STORED_SETTINGS.has(name)),
    changesConnection: value !== null && !REPORTS.has(name),
  };
}
