/**
 * Finds the full-text indexes of a column. Triggers keep such an index current, and `ALTER COLUMN`
 * fires none. If it changed a value, a later `DELETE` of that row could fail with `SQLITE_CORRUPT`.
 *
 * @module
 */
import { type NativeDatabase, queryNative } from "../../../../adapters/process/node_sqlite.ts";
import { wordsOf } from "../../text/read_tokens.ts";
import type { Table } from "./column_change.ts";

interface FullTextIndex {
  readonly name: string;
  /** True if the table is the index's `content`, from which SQLite can rebuild it. */
  readonly readsTable: boolean;
}

export function listFullTextIndexes(
  native: NativeDatabase,
  table: Table,
  columnName: string,
): FullTextIndex[] {
  const list = (condition: string, ...args: string[]): { name: string; words: string[] }[] => {
    const query = `SELECT name, sql FROM ${table.schema}.sqlite_master WHERE ${condition}`;
    const rows = queryNative(native, query, ...args) as [string, string][];
    return rows.map(([name, sql]) => ({ name, words: wordsOf(sql) }));
  };
  const column = columnName.toLowerCase();
  const triggers = list("type = 'trigger' AND tbl_name = ? COLLATE NOCASE", table.name)
    .filter(({ words }) => hasPhrase(words, "new", ".", column));
  return list("sql LIKE 'CREATE VIRTUAL TABLE%USING%fts%'").flatMap(({ name, words }) => {
    const readsTable = hasPhrase(words, "content", "=", table.name.toLowerCase());
    const hasColumn = readsTable
      ? hasPhrase(words, "(", column) || hasPhrase(words, ",", column)
      : triggers.some((trigger) => trigger.words.includes(name.toLowerCase()));
    return hasColumn && !hasPhrase(words, column, "unindexed") ? [{ name, readsTable }] : [];
  });
}

function hasPhrase(words: readonly string[], ...phrase: string[]): boolean {
  return words.some((_, start) => phrase.every((word, at) => words[start + at] === word));
}
