/** Generates the schema and the statements for the comparison with SQLite. */
import type { Prng } from "../../../../src/tools/simulator/prng.ts";

export const TABLES = ["child", "item", "bulk", "log", "keyed", "search"];
export const COUNTERS = "SELECT last_insert_rowid(), changes(), total_changes()";

/** Replaces the tables of the previous seed. No trigger or view calls `total_changes()`. */
export function schemaOf(prng: Prng, hasFullText: boolean): string[] {
  const optional = [
    `CREATE TRIGGER audit BEFORE INSERT ON keyed BEGIN
      INSERT INTO log VALUES (last_insert_rowid(), changes());
      INSERT INTO log VALUES (last_insert_rowid(), changes()); END`,
    `CREATE TRIGGER refuse BEFORE INSERT ON item WHEN new.n = 7 BEGIN
      SELECT RAISE(${prng.pick(["ABORT, 'no'", "FAIL, 'no'", "ROLLBACK, 'no'", "IGNORE"])}); END`,
    `CREATE TRIGGER again AFTER UPDATE ON keyed WHEN new.n < 5 BEGIN
      UPDATE keyed SET n = n + 1 WHERE k = new.k; END`,
    "CREATE VIEW counters AS SELECT last_insert_rowid(), changes()",
  ];
  const action = ["", "ON DELETE CASCADE", "ON DELETE RESTRICT", "DEFERRABLE INITIALLY DEFERRED"];
  return [
    "PRAGMA foreign_keys = OFF",
    "BEGIN",
    "DROP VIEW IF EXISTS counters",
    ...[...TABLES, "report"].map((name) => `DROP TABLE IF EXISTS ${name}`),
    "PRAGMA user_version = 0",
    "CREATE TABLE item (id INTEGER PRIMARY KEY, body TEXT, n CHECK (n <> 8))",
    `CREATE TABLE child (item REFERENCES item ${prng.pick(action)})`,
    "CREATE TABLE keyed (k PRIMARY KEY, n) WITHOUT ROWID",
    `CREATE TABLE log (a, b ${prng.pick(["", "DEFAULT (changes())"])})`,
    `CREATE TABLE bulk AS WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1100)
      SELECT i, 0 AS n FROM n`,
    hasFullText ? "CREATE VIRTUAL TABLE search USING fts5(body)" : "CREATE TABLE search (body)",
    `CREATE TRIGGER added AFTER INSERT ON item BEGIN
      REPLACE INTO search (rowid, body) VALUES (new.id, new.body); END`,
    `CREATE TRIGGER edited AFTER UPDATE ON item BEGIN
      UPDATE search SET body = new.body WHERE rowid = new.id; END`,
    `CREATE TRIGGER removed AFTER DELETE ON item BEGIN
      DELETE FROM search WHERE rowid = old.id; END`,
    ...optional.filter(() => prng.chance(0.6)),
    "INSERT INTO item VALUES (1, 'red', 1), (2, 'Blue', 2), (3, 'red blue', 3)",
    "COMMIT",
    "PRAGMA foreign_keys = ON",
  ];
}

function randomChange(prng: Prng): string {
  const n = () => prng.range(0, 9);
  const conflict = prng.pick(["", "", "OR IGNORE", "OR REPLACE", "OR FAIL", "OR ROLLBACK"]);
  const sql = prng.pick([
    `INSERT ${conflict} INTO item VALUES (${n()}, 'red', ${n()}), (${n()}, 'green', ${n()})`,
    `INSERT INTO item (body, n) VALUES ('blue', ${n()})`,
    `UPDATE ${conflict} item SET n = n + 1, body = 'red ${n()}' WHERE id > ${n()}`,
    `DELETE FROM item WHERE id % 5 = ${n()}`,
    `INSERT INTO child VALUES (${n()}), (1)`,
    `DELETE FROM child WHERE item > ${n()}`,
    `INSERT INTO keyed VALUES (${n()}, 1) ON CONFLICT DO UPDATE SET n = ${n()}`,
    "INSERT INTO log VALUES (last_insert_rowid(), changes())",
    "INSERT INTO log (a) VALUES ('default')",
    "INSERT INTO search (body) VALUES ('red'), ('direct')",
    "INSERT INTO scratch VALUES (changes())",
  ]);
  return prng.chance(0.25) ? `${sql} RETURNING ${prng.pick(["*", "1"])}` : sql;
}

function randomBulkChange(prng: Prng): string {
  return `UPDATE bulk SET n = n + 1 WHERE rowid <= ${prng.pick([0, 5, 50, 1050])}`;
}

export function randomQuery(prng: Prng): string {
  return prng.pick([
    COUNTERS,
    COUNTERS,
    "SELECT 2*CHANGES ( ), 'changes()'",
    "SELECT * FROM counters",
    "SELECT * FROM item WHERE body LIKE 'b%'",
    "SELECT rowid FROM search WHERE search MATCH 'red'",
    `SELECT * FROM ${prng.pick(["log", "report", "scratch"])}`,
    "SELECT name FROM sqlite_temp_master",
    "PRAGMA foreign_key_check",
    "EXPLAIN QUERY PLAN INSERT INTO bulk VALUES (0, 0)",
    "PRAGMA defer_foreign_keys",
    prng.pick(["PRAGMA user_version", "SELECT * FROM pragma_query_only"]),
    "PRAGMA data_version",
    prng.pick([
      "SELECT (SELECT * FROM pragma_data_version())",
      "SELECT v.data_version FROM (SELECT 1), pragma_data_version v",
      "SELECT pragma_data_version.data_version FROM pragma_data_version",
    ]),
  ]);
}

function randomControl(prng: Prng): string {
  const savepoints = ["SAVEPOINT a", "SAVEPOINT b", "RELEASE a", "ROLLBACK TO a", "ROLLBACK TO b"];
  return prng.pick([
    "BEGIN",
    "BEGIN IMMEDIATE",
    "COMMIT",
    "COMMIT",
    "END",
    "ROLLBACK",
    ...savepoints,
  ]);
}

function randomPragma(prng: Prng): string {
  if (prng.chance(0.3)) return "PRAGMA defer_foreign_keys = ON";
  const name = prng.pick([
    "case_sensitive_like",
    "defer_foreign_keys",
    "foreign_keys",
    "ignore_check_constraints",
    "query_only",
    "recursive_triggers",
    "reverse_unordered_selects",
    "trusted_schema",
  ]);
  return `PRAGMA ${name}${prng.pick(["", " = ON", " = OFF"])}`;
}

/** No foreign key refers to a dropped table. */
function randomDefinition(prng: Prng): string {
  return prng.pick([
    "CREATE TABLE report AS SELECT changes(), last_insert_rowid(), body FROM item",
    "CREATE TABLE report AS SELECT total_changes(), 1 AS a, 2 AS a",
    "CREATE TABLE report AS SELECT * FROM counters",
    "CREATE VIRTUAL TABLE report USING fts5(a)",
    "DROP TABLE IF EXISTS report",
    "CREATE TEMP TABLE scratch (a)",
    "DROP TABLE scratch",
    "CREATE INDEX by_n ON item (n)",
    "ANALYZE item",
    `PRAGMA user_version = ${prng.range(1, 1e6)}`,
  ]);
}

export function randomStatement(prng: Prng): string {
  const frequent = [randomChange, randomQuery, randomControl];
  const rare = [randomChange, randomQuery, randomBulkChange, randomPragma, randomDefinition];
  return prng.pick([...frequent, ...frequent, ...rare])(prng);
}
