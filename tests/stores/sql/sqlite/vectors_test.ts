import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { loadSqlite, queryNative } from "../../../../src/adapters/process/node_sqlite.ts";
import { defineVectorFunctions } from "../../../../src/stores/sql/sqlite/vector_functions.ts";
import {
  readVectorIndex,
  translateVectorIndex,
} from "../../../../src/stores/sql/sqlite/vector_index.ts";
import { execute, type Json, skip, withChild } from "./child_kit.ts";

const FAILS = "SQLITE_ERROR";
const text = (value: string): object => ({ type: "text", value });
const SETUP = [
  ["CREATE TABLE m (id INTEGER PRIMARY KEY, e F32_BLOB(2), other F64_BLOB(2))"],
  ["CREATE INDEX by_angle ON m (libsql_vector_idx(e))"],
  ["CREATE INDEX by_distance ON m (libsql_vector_idx(e, 'metric=l2', 'max_neighbors=9'))"],
  [`INSERT INTO m (id, e) VALUES
    (1, vector('[9, 0]')), (2, vector32('[1, 0.5]')), (3, '[0, 1]'), (4, NULL), (5, '[0, 0]')`],
] as const;

function test(title: string, body: Parameters<typeof withChild>[0]): void {
  it(title, { skip }, withChild(body));
}

describe("libSQL's vectors", () => {
  test("are searched with the index's metric, wherever a table can be", async (child) => {
    const top = "vector_top_k('by_distance', '[1, 0]', 2)";
    const nested = `SELECT (SELECT id FROM ${top})`;
    const byParameters = "SELECT ?, id FROM vector_top_k(?, ?, 1) WHERE id <> ?";
    const { results } = await child.expect([
      ...SETUP,
      ["SELECT vector_extract(vector('[1.5, 1e-7, 1234567]'))", "[1.5,1e-07,1.23457e+06]"],
      ["SELECT vector_distance_l2('[0,3]', '[4,0]'), vector_distance_cos('[0,3]', '[4,0]')", "5,1"],
      ["SELECT * FROM vector_top_k('by_angle', '[1, 0]', 9)", "1;2;3;5"],
      [`SELECT id FROM m WHERE rowid IN (SELECT * FROM ${top})`, "2;5"],
      [`SELECT id FROM m WHERE rowid IN (SELECT rowid FROM ${top})`, "2;5"],
      [`SELECT id FROM m WHERE id IN ${top}`, "2;5"],
      [`SELECT m.id FROM ${top} AS k JOIN m ON k.rowid = m.rowid`, "2;5"],
      [`SELECT m.id FROM m, ${top} WHERE vector_top_k.id = m.id ORDER BY 1`, "2;5"],
      ["SELECT (SELECT id FROM vector_top_k('by_angle', e, 1)) FROM m WHERE id < 4", "1;2;3"],
      [execute(byParameters, { args: ["a", "by_angle", "[0, 2]", "b"].map(text) }), "a,3"],
      [{ type: "describe", sql: byParameters }],
      [
        execute("SELECT id FROM vector_top_k(:name, '[1, 0]', 1)", {
          "named_args": [{ name: "name", value: text("main.by_angle") }],
        }),
        "1",
      ],
      ["CREATE INDEX partial ON m (libsql_vector_idx(e)) WHERE id > 1"],
      ["ALTER TABLE m RENAME COLUMN id TO key"],
      ["ALTER TABLE m RENAME COLUMN e TO `the vector`"],
      ["ALTER TABLE m RENAME TO renamed"],
      ["SELECT * FROM vector_top_k('partial', '[1, 0]', 1)", "2"],
      ["CREATE TABLE w (name TEXT PRIMARY KEY, e FLOAT32(1)) WITHOUT ROWID"],
      ["CREATE INDEX IF NOT EXISTS by_name ON w (libsql_vector_idx(e))"],
      ["INSERT INTO w VALUES ('a', '[1]')"],
      ["SELECT * FROM vector_top_k('by_name', '[1]', 1)", "a"],
      ["CREATE VIRTUAL TABLE vector_top_k USING fts5 (a)"],
      ["SELECT count(*) FROM vector_top_k('word')", "0"],
      ["DROP TABLE vector_top_k"],
      ["WITH a AS (SELECT 1), vector_top_k (b) AS MATERIALIZED (SELECT 2) SELECT * FROM a", "1"],
      [nested, "2"],
    ]);
    assert.equal(results.at(-2).response.result.cols[0].name, nested.slice("SELECT ".length));
    await child.expect([[nested, "2"]], { stream: 1, writes: "deny" });
  });

  test("are refused if they are invalid, also by plain SQLite", async (child, { path }) => {
    const tooLong = "INSERT INTO m (e) VALUES (x'000000000000000000000000')";
    const refused = [
      tooLong,
      "INSERT INTO m (e) VALUES ('[1, 2, 3]')",
      ...["1", "'[1, null]'", "'text'", "x'003C004005'", "vector64('[1, 2]')"]
        .map((value) => `UPDATE m SET e = ${value}`),
      "INSERT INTO m (e) VALUES (vector('[1, 2]')), (vector('[1, x]')) RETURNING id",
      "CREATE TABLE copy AS SELECT vector(NULL)",
      "SELECT vector_distance_cos('[1]', '[1, 2]')",
      "SELECT 1 UNION ALL SELECT vector_extract(x'003C004005')",
      ...["'by_angle', '[1]', 1", "'by_angle', '[1, 2]', -1", "'absent', '[1, 2]', 1", "'by_angle'"]
        .map((args) => `SELECT * FROM vector_top_k(${args})`),
      "CREATE VIEW v AS SELECT * FROM vector_top_k('by_angle', '[1, 0]', 1)",
      `CREATE TRIGGER g AFTER INSERT ON t
        BEGIN SELECT * FROM vector_top_k('by_angle', '[1, 0]', 1); END`,
      ...["(other)", "(absent)", "(e, 'metric=dot')", "(e), id"]
        .map((rest) => `CREATE INDEX bad ON m (libsql_vector_idx${rest})`),
      "ALTER TABLE m ALTER COLUMN e TO e F32_BLOB(3)",
      "ALTER TABLE m DROP COLUMN e",
    ];
    const { results } = await child.expect([
      ...SETUP,
      ...refused.map((sql) => [sql, FAILS] as const),
      ["SELECT count(*) FROM m", "5"],
    ]);
    // Mastra parses this message.
    const messages = results.flatMap(({ error }: Json) => error?.message ?? []);
    assert.equal(messages[0], "vector index(insert): dimensions are different: 3 != 2");
    assert.equal(messages[1], messages[0]);
    assert.match(messages[7], /^vector: invalid float/);

    const plain = new (loadSqlite()!.DatabaseSync)(path, {});
    try {
      plain.exec("INSERT INTO m (e) VALUES (zeroblob(8))");
      assert.throws(() => plain.exec(tooLong), /dimensions are different: 3 != 2/);
      assert.deepEqual(queryNative(plain, "PRAGMA integrity_check"), [["ok"]]);
    } finally {
      plain.close();
    }
  });

  test("return the nearest rows first from a filtered join", async (child) => {
    const search = "vector_top_k('by_e', '[0]', 200) top";
    const joins = [`${search} JOIN m`, `m JOIN ${search}`];
    const filters = [
      "year >= 0",
      "year BETWEEN 280 AND 300",
      "tag = 0",
      "tag IN (0, 1)",
      "m.id > 9",
    ];
    const queries = joins.flatMap((join) =>
      filters.map((filter) =>
        [`SELECT rank FROM ${join} ON m.id = top.id WHERE ${filter} LIMIT 3`, "1;2;3"] as const
      )
    );
    await child.expect([
      ["CREATE TABLE m (id INTEGER PRIMARY KEY, rank, year, tag, e F32_BLOB(1))"],
      ["CREATE INDEX by_e ON m (libsql_vector_idx(e, 'metric=l2'))"],
      ["CREATE INDEX by_year ON m (year)"],
      ["CREATE INDEX by_tag ON m (tag)"],
      [`WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300)
        INSERT INTO m SELECT 300 - i, i, 300 - i, i / 5, json_array(i) FROM n`],
      ...queries,
      ["ANALYZE"],
      ...queries,
      // These statistics describe a table with 50 million rows.
      ["UPDATE sqlite_stat1 SET stat = replace(stat, '300', '50000000')"],
      ["ANALYZE sqlite_schema"],
      ...queries,
    ]);
  });

  test("keep the row that a refused REPLACE would have replaced", async (child, { start }) => {
    const other = start();
    await child.expect([
      ["CREATE TABLE m (name TEXT, e F32_BLOB(2))"],
      ["INSERT INTO m VALUES ('a', '[1, 2]'), ('b', '[3, 4]')"],
    ]);
    await other.expect([["BEGIN"], ["REPLACE INTO t VALUES (1)"], ["COMMIT"]]);
    // SQLite checks the newest index first.
    await child.expect([
      ["CREATE INDEX by_angle ON m (libsql_vector_idx(e))"],
      ["CREATE UNIQUE INDEX by_name ON m (name)"],
    ], { stream: 1 });
    await other.expect([
      ["BEGIN"],
      ["REPLACE INTO m VALUES ('a', '[1]')", FAILS],
      ["WITH unused AS (SELECT 1) INSERT OR REPLACE INTO m VALUES ('a', '[1]')", FAILS],
      ["UPDATE OR REPLACE m SET name = 'a', e = '[1]' WHERE rowid = 2", FAILS],
      ["REPLACE INTO m VALUES ('b', '[5, 6]')"],
      ["SELECT changes(), last_insert_rowid()", "1,3"],
      ["COMMIT"],
      ["SELECT * FROM m", "a,[1, 2];b,[5, 6]"],
    ], { stream: 1 });
    // Any other index that can fail has the same effect.
    await child.expect([
      ["DROP TABLE m"],
      ["CREATE TABLE m (name, document)"],
      ["CREATE INDEX by_field ON m (document ->> 'field')"],
      ["CREATE UNIQUE INDEX by_name ON m (name)"],
    ], { stream: 2 });
    await other.expect([
      ["BEGIN"],
      ["INSERT INTO m VALUES ('a', '{}')"],
      ["REPLACE INTO m VALUES ('a', '{')", FAILS],
      ["COMMIT"],
      ["SELECT * FROM m", "a,{}"],
    ], { stream: 2 });
  });

  test("keep that row if the index appears during the transaction", async (child) => {
    for (const schema of ["main", "temp"]) {
      const valid = ["REPLACE INTO m VALUES ('a', '[1, 2]')"] as const;
      const invalid = ["REPLACE INTO m VALUES ('a', '[1]')", FAILS] as const;
      const isKept = ["SELECT name FROM m", "a"] as const;
      await child.expect([
        ["BEGIN"],
        [`CREATE TABLE ${schema}.m (name TEXT, e F32_BLOB(2))`],
        valid,
        ["CREATE INDEX by_angle ON m (libsql_vector_idx(e))"],
        ["CREATE UNIQUE INDEX by_name ON m (name)"],
        invalid,
        isKept,
        ["SAVEPOINT s"],
        ["DROP INDEX by_angle"],
        valid,
        ["ROLLBACK TO s"],
        invalid,
        isKept,
      ]);
    }
  });

  it("keep the condition of an imported index that ends with a comment", { skip }, () => {
    const database = new (loadSqlite()!.DatabaseSync)(":memory:", {});
    try {
      const query = (sql: string, args: readonly Json[] = []) =>
        queryNative(database, sql, ...args);
      query("CREATE TABLE m (a, e F32_BLOB(1))");
      const sql = "CREATE INDEX i ON m (libsql_vector_idx(e)) WHERE a > 1 -- comment\n";
      const translated = translateVectorIndex(sql, query)!;
      query(translated);
      assert.equal(readVectorIndex(translated)!.filter, "a > 1");
    } finally {
      database.close();
    }
  });

  it("do not replace the function of an extension", { skip }, () => {
    const database = new (loadSqlite()!.DatabaseSync)(":memory:", {});
    try {
      database.function("vector", { deterministic: true, varargs: true }, () => "own");
      defineVectorFunctions(database, ["vector"]);
      const sql = "SELECT vector('[1]'), vector_extract('[1]')";
      assert.deepEqual(queryNative(database, sql), [["own", "[1]"]]);
    } finally {
      database.close();
    }
  });
});
