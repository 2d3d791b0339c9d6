/**
 * Cells that run `raft sql` and `sqlite3` as processes. `sqlite3` has one file in WAL mode, with
 * durable commits and no replicas.
 *
 * @module
 */
import type { Cell, Side } from "./cell.ts";
import type { Testbed } from "./testbed.ts";

export const SQL_NODE = { port: "--api", flags: ["--store", "sql"] } as const;

const SQLITE = ["sqlite3", "-bail", "-cmd", "PRAGMA synchronous=FULL", "sqlite.db"];

/** Returns the statements that create the table `users`. */
export function createUsers(rows: number): string {
  return `CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT, email TEXT, score REAL, n INTEGER);
    WITH RECURSIVE ids(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < ${rows})
    INSERT INTO users
    SELECT id, 'name ' || id, 'user' || id || '@example.com', id / 8.0, id * 7 FROM ids`;
}

/** The arguments of each program for one job. */
interface Commands {
  readonly raft: () => readonly string[];
  readonly sqlite: () => readonly string[];
}

async function onBoth(testbed: Testbed, rows: number, commands: Commands): Promise<Side[]> {
  const { cluster, command } = await testbed.startRaft(SQL_NODE);
  await command("sql", createUsers(rows));
  await testbed.run([...SQLITE, "PRAGMA journal_mode=WAL", createUsers(rows)]);
  return [
    { name: "raft", cluster, run: () => command("sql", ...commands.raft()) },
    { name: "sqlite3", isPeer: true, run: () => testbed.run([...SQLITE, ...commands.sqlite()]) },
  ];
}

const printTable: Cell = {
  name: "sql/print-table",
  size: 10_000,
  summary: (size) => `print ${size} rows as a table`,
  setUp: (testbed, size) =>
    onBoth(testbed, size, {
      raft: () => ["SELECT * FROM users", "-o", "table"],
      sqlite: () => ["-table", "SELECT * FROM users"],
    }),
};

const scriptReads: Cell = {
  name: "sql/script-reads",
  size: 1_000,
  summary: (size) => `run a script of ${size} point reads`,
  setUp(testbed, size) {
    const read = (_: unknown, at: number) => `SELECT name FROM users WHERE id = ${at + 1};\n`;
    const script = testbed.writeFile("reads.sql", Array.from({ length: size }, read).join(""));
    return onBoth(testbed, size, { raft: () => ["-f", script], sqlite: () => [`.read ${script}`] });
  },
};

const importCsv: Cell = {
  name: "sql/import-csv",
  size: 100_000,
  summary: (size) => `import ${size} rows of CSV into a new table`,
  setUp(testbed, size) {
    const row = (_: unknown, id: number) =>
      `${id},"name ${id}",user${id}@example.com,${(id / 8).toFixed(3)},${id * 7}\n`;
    const rows = Array.from({ length: size }, row).join("");
    const file = testbed.writeFile("users.csv", `id,name,email,score,n\n${rows}`);
    let tables = 0;
    return onBoth(testbed, 1, {
      raft: () => ["import", file, "--table", `import${tables++}`],
      sqlite: () => [`.import --csv ${file} import${tables++}`],
    });
  },
};

export const sqlCells: readonly Cell[] = [printTable, scriptReads, importCsv];
