/**
 * Finds the statements of a script that _rebuild_ a table: they copy its rows or a column, and then
 * drop or rename the original, or copy the rows back. A write of another client between those steps
 * would be lost.
 *
 * @module
 */
import { readQualifiedName, skipToken, wordsOf } from "../../../../stores/sql/text/read_tokens.ts";
import { Tokenizer } from "../../../../stores/sql/text/tokenizer.ts";
import { isQuit, type Statement } from "./statement_reader.ts";

const ROW_CHANGES = ["INSERT", "REPLACE", "UPDATE", "DELETE", "WITH"];
const SCHEMA_CHANGES = ["CREATE", "ALTER", "DROP"];
const NOT_IN_TRANSACTION = ["BEGIN", "COMMIT", "END", "ROLLBACK", "SAVEPOINT", "RELEASE", "VACUUM"];
const PRECEDES_SOURCE = ["from", "join", ",", ".", "("];
const IF_NOT_EXISTS = /\btable\s+if\s+not\s+exists\b/i;
const OFF_VALUES = ["0", "off", "no", "false"];

/** What a statement does to tables. The names are in lower case. */
export interface TableUse {
  /** The tables whose rows it may copy. This can include other names. */
  readonly copies?: readonly string[];
  readonly fills?: string;
  readonly updates?: string;
  readonly deletesFrom?: string;
  /** True for a `DELETE` with `WHERE`. */
  readonly hasCondition?: boolean;
  readonly dropsColumnOf?: string;
  /** The table that it drops or renames. */
  readonly removes?: string;
  /** The table that it creates, or the new name of a table. */
  readonly adds?: string;
  readonly isTemporary?: boolean;
  /** True for `CREATE TABLE IF NOT EXISTS`. */
  readonly mayExist?: boolean;
}

function readTable(tokens: Tokenizer): string {
  if (skipToken(tokens, "if")) {
    skipToken(tokens, "not");
    skipToken(tokens, "exists");
  }
  return readQualifiedName(tokens).name.toLowerCase();
}

function sourcesOf(sql: string): string[] {
  const words = wordsOf(sql);
  const from = words.indexOf("from");
  if (from < 0) return [];
  return words.filter((_, at) => at > from && PRECEDES_SOURCE.includes(words[at - 1]!));
}

function useOfCreate(tokens: Tokenizer, sql: string): TableUse {
  const isTemporary = skipToken(tokens, "temp") || skipToken(tokens, "temporary");
  skipToken(tokens, "virtual");
  if (!skipToken(tokens, "table")) return {};
  const adds = readTable(tokens);
  const created = { adds, isTemporary, mayExist: IF_NOT_EXISTS.test(sql) };
  if (!skipToken(tokens, "as")) return created;
  return { ...created, fills: adds, copies: sourcesOf(sql) };
}

function useOfAlter(tokens: Tokenizer): TableUse {
  skipToken(tokens, "table");
  const table = readTable(tokens);
  if (skipToken(tokens, "drop")) return { dropsColumnOf: table };
  const renamesTable = skipToken(tokens, "rename") && skipToken(tokens, "to");
  return renamesTable ? { removes: table, adds: readTable(tokens) } : {};
}

function useOfInsert(tokens: Tokenizer, sql: string): TableUse {
  // The many inserts of a dump need no tokenizer.
  if (!/\bselect\b/i.test(sql)) return {};
  while (!skipToken(tokens, "into")) {
    if (tokens.next() === "") return {};
  }
  return { fills: readTable(tokens), copies: sourcesOf(sql) };
}

export function tableUseOf({ keyword, text }: Statement): TableUse {
  const tokens = new Tokenizer(text);
  tokens.next();
  switch (keyword) {
    case "CREATE":
      return useOfCreate(tokens, text);
    case "ALTER":
      return useOfAlter(tokens);
    case "DROP":
      return skipToken(tokens, "table") ? { removes: readTable(tokens) } : {};
    case "INSERT":
    case "REPLACE":
    case "WITH":
      return useOfInsert(tokens, text);
    case "DELETE":
      skipToken(tokens, "from");
      return { deletesFrom: readTable(tokens), hasCondition: wordsOf(text).includes("where") };
    case "UPDATE":
      if (skipToken(tokens, "or")) tokens.next();
      return { updates: readTable(tokens) };
    default:
      return {};
  }
}

/** Returns the value that a `PRAGMA foreign_keys` sets, and null for any other statement. */
export function foreignKeysSetBy({ keyword, text }: Statement): boolean | null {
  if (keyword !== "PRAGMA") return null;
  const words = wordsOf(text);
  const at = words.indexOf("foreign_keys");
  const value = at < 0 ? undefined : words[at + 2];
  return value === undefined ? null : !OFF_VALUES.includes(value);
}

export function changesRows({ keyword }: Statement): boolean {
  return ROW_CHANGES.includes(keyword);
}

export function changesSchema({ keyword }: Statement): boolean {
  return SCHEMA_CHANGES.includes(keyword);
}

/** False if the statement cannot run in a transaction that the script does not know of. */
export function fitsTransaction(statement: Statement): boolean {
  return !NOT_IN_TRANSACTION.includes(statement.keyword) && !isQuit(statement);
}

/** The positions of a rebuild's first and last statement. */
export interface Rebuild {
  readonly first: number;
  readonly last: number;
}

/** Returns the rebuilds in order. Those that overlap count as one. */
export function findRebuilds(statements: readonly Statement[]): Rebuild[] {
  /** Maps a step that would complete a rebuild to the statement that has begun it. */
  const firstByStep = new Map<string, number>();
  const temporaryTables = new Set<string>();
  const rebuilds: Rebuild[] = [];
  statements.forEach((statement, last) => {
    const use = tableUseOf(statement);
    if (use.isTemporary) temporaryTables.add(use.adds!);
    const copies = (use.copies ?? []).filter((table) => !temporaryTables.has(table));
    const isRename = use.removes !== undefined && use.adds !== undefined;
    const sources = (use.copies ?? []).filter((table) => table !== use.fills);

    const completed = copies.map((table) => `copy ${table}`);
    if (use.removes !== undefined) completed.push(`remove ${use.removes}`);
    if (isRename) completed.push(`rename ${use.removes}`);
    if (use.dropsColumnOf !== undefined) completed.push(`drop column ${use.dropsColumnOf}`);
    let first = last;
    for (const step of completed) {
      first = Math.min(first, firstByStep.get(step) ?? last);
      firstByStep.delete(step);
    }
    // The rows can return in several statements, so these steps stay in the map.
    for (const source of sources) {
      first = Math.min(first, firstByStep.get(`return ${source} to ${use.fills}`) ?? last);
    }
    if (first < last) {
      while ((rebuilds.at(-1)?.last ?? -1) >= first) first = Math.min(first, rebuilds.pop()!.first);
      rebuilds.push({ first, last });
    }

    const begun = copies.flatMap((table) => [`remove ${table}`, `drop column ${table}`]);
    begun.push(...sources.map((source) => `return ${use.fills} to ${source}`));
    if (use.fills !== undefined) begun.push(`rename ${use.fills}`);
    if (use.updates !== undefined) begun.push(`drop column ${use.updates}`);
    // Some scripts first rename the old table, and then copy from it.
    if (isRename) begun.push(`copy ${use.adds}`);
    for (const step of begun) firstByStep.set(step, firstByStep.get(step) ?? last);
  });
  return rebuilds;
}
