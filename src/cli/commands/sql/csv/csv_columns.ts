/**
 * Decides which column of the table receives each column of a CSV file.
 *
 * The names of the file's columns come from its header, or from the flag `--columns`. A new table
 * is created with these names. For an existing table, each name must match one of its columns.
 *
 * @module
 */
import type { CheckedCsv } from "./check_csv.ts";
import { csvError, HEADER_FIX } from "./csv_errors.ts";
import { type CsvReader, foldName } from "./csv_reader.ts";
import { NUMBER } from "./csv_values.ts";

const DATE = /^\d+-\d+-\d/;
const YEAR = /^(19|20)\d\d$/;
/**
 * The name for an unnamed first column. Pivot tables, pandas and R write their row labels in such a
 * column, so it is imported instead of being rejected.
 */
const LABEL_COLUMN = "column1";
const SKIP_FIX = "to skip a column, leave its name empty in --columns, as in " +
  "--skip 1 --columns ,name,count";

export interface TableColumn {
  readonly name: string;
  readonly type: string;
  readonly isGenerated: boolean;
}

export interface ImportedColumn {
  /** The position in the file. */
  readonly at: number;
  readonly name: string;
  readonly type: string;
}

export function columnsOfNewTable(
  { reader, types }: Pick<CheckedCsv, "reader" | "types">,
): ImportedColumn[] {
  // Without a header, the user has chosen the names with `--columns`, so they cannot be data.
  if (reader.hasHeader) rejectDataAsHeader(reader);
  // A file without rows has no inferred types, so its columns become TEXT.
  return withSuffixes(requireNames(reader, HEADER_FIX), reader)
    .map((name, at) => ({ at, name, type: types[at]?.type ?? "TEXT" }))
    .filter(({ name }) => name !== "");
}

/** Matches the file's columns with those of an existing table, ignoring the case of the names. */
export function matchColumns(reader: CsvReader, table: readonly TableColumn[]): ImportedColumn[] {
  const line = reader.headerLine;
  const byName = new Map(table.map((column) => [foldName(column.name), column]));
  // An empty name in `--columns` normally skips that column. If the table has a `LABEL_COLUMN`, the
  // empty name may mean that column instead, so it is treated like an empty name in a header.
  const canSkip = !byName.has(LABEL_COLUMN);
  const fix = canSkip ? [SKIP_FIX, ...HEADER_FIX] : HEADER_FIX;
  const names = canSkip && !reader.hasHeader ? reader.names : requireNames(reader, fix);
  const seen = new Set<TableColumn>();
  const matched: ImportedColumn[] = [];
  for (const [at, name] of names.entries()) {
    if (name === "") continue;
    const column = byName.get(foldName(name));
    if (column === undefined) {
      const nameFix = `use these names: ${table.map(({ name }) => name).join(", ")}`;
      throw csvError(line, `The table has no column "${name}"`, [nameFix, ...fix]);
    }
    if (seen.has(column)) throw csvError(line, `Two columns have the name "${name}"`, fix);
    seen.add(column);
    // SQLite refuses an insert into a generated column, but an exported file can contain one.
    if (column.isGenerated) reader.warn(name, line, `skipped the generated column "${name}"`);
    else matched.push({ at, name, type: column.type });
  }
  return matched;
}

/**
 * Returns the names of the file's columns. An unnamed column without values keeps the name "", and
 * the callers skip it. One with values is an error, unless it is the first column and the only
 * unnamed one. It then becomes `LABEL_COLUMN`.
 */
function requireNames(reader: CsvReader, fix: readonly string[]): string[] {
  const names = [...reader.names];
  const isOnlyFirstUnnamed = names.lastIndexOf("") === 0;
  for (const [at, line] of reader.unnamedValueLines) {
    if (!isOnlyFirstUnnamed) throw csvError(line, `Column ${at + 1} has a value, but no name`, fix);
    names[at] = LABEL_COLUMN;
    reader.warn("unnamed", reader.headerLine, `the unnamed first column became "${LABEL_COLUMN}"`);
  }
  return names;
}

/** Turns `a,a,a` into `a,a_2,a_3`, and avoids the names that the file already has. */
function withSuffixes(names: readonly string[], reader: CsvReader): string[] {
  const taken = new Set(names.map(foldName));
  const lastSuffixes = new Map<string, number>();
  return names.map((name) => {
    const key = foldName(name);
    // The first use of a name needs no suffix. An empty name must stay empty, so that it is
    // skipped.
    if (name === "" || !lastSuffixes.has(key)) {
      lastSuffixes.set(key, 1);
      return name;
    }
    let suffix = lastSuffixes.get(key)! + 1;
    while (taken.has(`${key}_${suffix}`)) suffix += 1;
    lastSuffixes.set(key, suffix);
    const unique = `${name}_${suffix}`;
    reader.warn(unique, reader.headerLine, `the repeated name "${name}" became "${unique}"`);
    return unique;
  });
}

/** Without this check, the first row of a file without a header would become the column names. */
function rejectDataAsHeader(reader: CsvReader): void {
  for (const name of reader.names) {
    if (!NUMBER.test(name) && !DATE.test(name)) continue;
    const cause = `"${name}" looks like data, so the header may be missing`;
    // A header such as `country,2023,2024` is common, so a year causes only a warning.
    if (!YEAR.test(name)) throw csvError(reader.headerLine, cause, HEADER_FIX);
    reader.warn("header", reader.headerLine, `${cause}; a file without one needs --columns`);
  }
}
