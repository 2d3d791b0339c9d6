/**
 * The table that records the applied migrations, and the rules for which files may follow them.
 *
 * @module
 */
import { quoteString } from "../../../../stores/sql/text/tokenizer.ts";
import { CommandFailure, ExitCode } from "../../../errors/exit_codes.ts";
import type { Migration } from "./migration_files.ts";
import type { Query } from "../sql_stream.ts";

export const HISTORY_TABLE = "_raft_migrations";
const CREATE_TABLE: string = `CREATE TABLE IF NOT EXISTS ${HISTORY_TABLE} (
  id INTEGER PRIMARY KEY,
  name TEXT NOT NULL UNIQUE,
  checksum TEXT NOT NULL,
  applied_at TEXT DEFAULT CURRENT_TIMESTAMP
)`;
const INSERT = `INSERT INTO ${HISTORY_TABLE} (id, name, checksum) VALUES`;
const LIST_TABLES =
  "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB 'sqlite_*'";
const BASELINE_FIX = "if the database already has the effect of all files up to NAME, record " +
  "them without running them: raft sql migrate DIR --baseline NAME";

export interface History {
  readonly hasTables: boolean;
  readonly lastId: number;
  /** By name. */
  readonly checksums: ReadonlyMap<string, string>;
}

export async function readHistory(query: Query): Promise<History> {
  const tables = (await query(LIST_TABLES)).flat();
  const rows = tables.includes(HISTORY_TABLE)
    ? await query(`SELECT id, name, checksum FROM ${HISTORY_TABLE} ORDER BY id`)
    : [];
  return {
    hasTables: tables.some((name) => name !== HISTORY_TABLE),
    lastId: Number(rows.at(-1)?.[0] ?? 0),
    checksums: new Map(rows.map(([, name, checksum]) => [name!, checksum!])),
  };
}

/** Returns the id of the last record, without reading the others. */
export async function readLastId(query: Query): Promise<number> {
  return Number((await query(`SELECT max(id) FROM ${HISTORY_TABLE}`)).flat()[0]);
}

/**
 * Returns the statements that record a migration. Its id follows the last known one. They
 * therefore fail if another deployment was faster, or if an earlier attempt has committed after all.
 */
export function recordOf({ name, checksum }: Migration, lastId: number): string[] {
  return [CREATE_TABLE, `${INSERT} (${lastId + 1}, ${quoteString(name)}, '${checksum}')`];
}

/** Returns the statements that record these files as applied, and accept their current contents. */
export function baselineOf(files: readonly Migration[]): string[] {
  const inserts = files.map(({ name, checksum }) =>
    `${INSERT} (NULL, ${quoteString(name)}, '${checksum}')
      ON CONFLICT DO UPDATE SET checksum = excluded.checksum`
  );
  return [CREATE_TABLE, ...inserts];
}

/** Returns the files that are not applied. Throws unless it is certain that they have never run. */
export function pendingOf(files: readonly Migration[], history: History): Migration[] {
  const { checksums, hasTables } = history;
  if (hasTables && checksums.size === 0) {
    throw refusal("The database has tables, but no record of its migrations", BASELINE_FIX);
  }
  const recorded = files.filter(({ name }) => checksums.has(name));
  const changed = recorded.find(({ name, checksum }) => checksums.get(name) !== checksum);
  if (changed !== undefined) {
    const message = `The migration ${changed.name} has changed since it was applied`;
    throw refusal(
      message,
      "restore the file, and put the change into a new one",
      `if only its comments have changed, run this SQL: UPDATE ${HISTORY_TABLE} ` +
        `SET checksum = '${changed.checksum}' WHERE name = ${quoteString(changed.name)}`,
    );
  }
  const firstNew = files.findIndex(({ name }) => !checksums.has(name));
  // The folder of an older release has fewer files than the database has records.
  if (firstNew < 0) return [];
  const earlier = new Set(files.slice(0, firstNew).map(({ name }) => name));
  const other = checksums.keys().find((name) => !earlier.has(name));
  if (other === undefined) return files.slice(firstNew);
  throw refusal(
    `The migration ${
      files[firstNew]!.name
    } is new, but does not follow the applied migration ${other}`,
    "restore a missing or renamed file, or give the new file the highest number",
    `if you have removed a file on purpose, delete its row from ${HISTORY_TABLE}`,
  );
}

export function refusal(message: string, ...fix: string[]): CommandFailure {
  return new CommandFailure(message, { exit: ExitCode.refused, fix });
}
