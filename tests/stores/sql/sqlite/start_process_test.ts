import assert from "node:assert/strict";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { describe, it } from "node:test";
import { requireSqlite } from "../../../../src/stores/sql/sqlite/start_process.ts";
import "../../../kit/current_sqlite.ts";
import { Child, CLOSE, execute, type Json, skip, summary, withChild } from "./child_kit.ts";

const text = (value: string) => ({ type: "text", value });
const args = (...values: string[]) => ({ args: values.map(text) });
const named = (...names: string[]) => ({
  "named_args": names.map((name) => ({ name, value: text(name) })),
});
const ok = (step: number) => ({ type: "ok", step });
const not = (cond: object) => ({ type: "not", cond });
const batch = (...steps: [string, object?][]) => ({
  type: "batch",
  batch: { steps: steps.map(([sql, condition]) => ({ stmt: { sql }, condition })) },
});
const names = ({ response }: Json): string =>
  response.result.cols.map(({ name }: Json) => name).join();

function test(title: string, body: Parameters<typeof withChild>[0]): void {
  it(title, { skip }, withChild(body));
}

describe("requireSqlite", () => {
  it("throws only on a runtime without node:sqlite", () => {
    if (skip) assert.throws(requireSqlite, { code: "invalid_request" });
    else requireSqlite();
  });
});

describe("startSqliteProcess", () => {
  test("returns values, columns and counts exactly", async (child) => {
    const values = [
      { type: "null" },
      ...["-9223372036854775808", "9223372036854775807"].map((value) => ({
        type: "integer",
        value,
      })),
      ...[1, 5e-324, 1e300].map((value) => ({ type: "float", value })),
      ...["", "a\0b", '\ufeffž😀\n"', "x".repeat(300_000)].map(text),
      ...["", "AP8"].map((base64) => ({ type: "blob", base64 })),
    ];
    const echo = await child.run([execute(`SELECT ${values.map(() => "?")}`, { args: values })]);
    assert.deepEqual(echo.results[0].response.result.rows, [values]);
    const { results } = await child.expect([
      ["CREATE TABLE u (id INTEGER PRIMARY KEY, b varchar(9))"],
      ["WITH x(a) AS (VALUES (1), (9007199254740993)) INSERT INTO u SELECT a, 'b' FROM x"],
      ["INSERT INTO u VALUES (7, 'c') RETURNING b", "c"],
      ["SELECT x.b, y.b, 1 FROM u x, u y WHERE x.id = 1 AND y.id = 7", "b,c,1"],
      ["SELECT 1e999, -1e999", "Infinity,-Infinity"],
      [execute("SELECT hex(?)", args("a\0b")), "610062"],
      [execute("SELECT 1", { "want_rows": false })],
      [execute("SELECT ?3, ?1", args("a", "b", "c")), "c,a"],
      [execute("SELECT ?2, ?, ?3, :x, ?", args("a", "b", "c", "d", "e")), "b,c,c,d,e"],
      [execute("SELECT :b, @a, $c, ?1, @b", named("a", ":b", "$c", "@b")), ":b,a,$c,:b,@b"],
      [execute("SELECT :a", { ...args("x"), ...named("a") }), "a"],
      ["SELECT ?", "ARGS_INVALID"],
      [execute("SELECT 1", args("a")), "ARGS_INVALID"],
      [execute("SELECT 1", named("a")), "ARGS_INVALID"],
      ["SELECT 1; SELECT 2", "SQL_MANY_STATEMENTS"],
      ["; -- nothing", "SQL_NO_STATEMENT"],
      ["COMMIT", "SQLITE_ERROR"],
      ["SELECT json(b) FROM u", "SQLITE_ERROR"],
      ["SELECT json(column1) FROM (VALUES ('1'), ('{'))", "SQLITE_ERROR"],
      ["INSERT INTO u VALUES (7, 'c') RETURNING b", "SQLITE_CONSTRAINT"],
    ]);
    const [, many, one, join] = results.map(({ response }) => response?.result);
    assert.deepEqual([many.affected_row_count, many.last_insert_rowid], [2, "9007199254740993"]);
    assert.deepEqual([one.affected_row_count, one.last_insert_rowid], [1, "7"]);
    const column = { name: "b", decltype: "varchar(9)" };
    assert.deepEqual(join.cols, [column, column, { name: "1", decltype: null }]);
  });

  test("returns many rows exactly, also with text that looks like JSON", async (child) => {
    const lookalike = '{"type":"float","value":"1"}';
    const sql = `WITH n(i) AS (SELECT 9007199254740000 UNION ALL SELECT i + 1 FROM n LIMIT 2000)
      SELECT i, -i, 0.0 * -1, -1e999, ? FROM n`;
    const rows = Array.from({ length: 2000 }, (_, at) => 9007199254740000n + BigInt(at)).map((
      i,
    ) => [
      ...[i, -i].map((value) => ({ type: "integer", value: `${value}` })),
      ...[-0, -Infinity].map((value) => ({ type: "float", value })),
      text(lookalike),
    ]);
    const { results } = await child.run([execute(sql, args(lookalike))]);
    assert.deepEqual(results[0].response.result.rows, rows);
  });

  test("reports results of any size, within the response if the stream is closed", async (child) => {
    for (const length of [400_000, 0, 262_000, 1]) {
      const value = "ž".repeat(length);
      const report = await child.run([execute("SELECT ?", args(value)), CLOSE]);
      assert.deepEqual(report.results[0].response.result.rows, [[text(value)]]);
      const expected = { baton: null, "base_url": null, results: report.results };
      assert.deepEqual(JSON.parse(new TextDecoder().decode(report.response)), expected);
    }
  });

  test("runs every type of request, but no request of an invalid pipeline", async (child) => {
    const invalid = await child.run(["INSERT INTO t VALUES (0)", { type: "other" }]);
    assert.deepEqual([invalid.status, invalid.stream], ["invalid", "closed"]);
    const stored = { type: "execute", stmt: { "sql_id": 1 } };
    const script = `CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT CASE 1 WHEN 1 THEN ';' END; END;
      INSERT INTO t VALUES (1); wrong; INSERT INTO t VALUES (2)`;
    const failed = { type: "and", conds: [{ type: "error", step: 0 }, { type: "is_autocommit" }] };
    const { results } = await child.expect([
      [batch(["wrong"], ["SELECT 1", ok(0)], ["BEGIN", { type: "or", conds: [ok(1), failed] }])],
      [{ type: "get_autocommit" }],
      [{ type: "describe", sql: "DELETE FROM t WHERE a IN (?, ?3, :x) RETURNING a" }],
      [{ type: "sequence", sql: script }, "SQLITE_ERROR"],
      [{ type: "store_sql", "sql_id": 1, sql: "SELECT a FROM t" }],
      [stored, "1"],
      [{ type: "close_sql", "sql_id": 1 }],
      [stored, "SQL_NOT_FOUND"],
      [CLOSE],
      ["SELECT 1", "STREAM_CLOSED"],
    ]);
    assert.deepEqual(results[0].response.result.step_results.map(Boolean), [false, false, true]);
    assert.deepEqual(results[0].response.result.step_errors.map(Boolean), [true, false, false]);
    assert.equal(results[1].response.is_autocommit, false);
    assert.deepEqual(results[2].response.result, {
      params: [null, null, "?3", ":x"].map((name) => ({ name })),
      cols: [{ name: "a", decltype: null }],
      "is_explain": false,
      "is_readonly": false,
    });
    await child.expect([["SELECT count(*) FROM t", "0"]]);
  });

  test("leaves the WAL unchanged if a request is not allowed to write", async (child, { path }) => {
    await child.expect([["INSERT INTO t VALUES (1)"]]);
    const wal = readFileSync(`${path}-wal`);
    const hidden = "SELECT * FROM pragma_optimize(0x10002)";
    const writes = ["DELETE FROM t RETURNING a", "DROP TABLE t", "PRAGMA user_version = 1", hidden];
    const failures = writes.map((sql) => [sql, "SQLITE_READONLY"] as const);
    await child.expect(
      [["PRAGMA query_only = 0"], ["VACUUM", "SQLITE_READONLY"], ...failures],
      { writes: "deny" },
    );
    await child.expect([["BEGIN IMMEDIATE"], ...failures, ["COMMIT"]], { writes: "deny" });
    await child.expect([["BEGIN TRANSACTION READONLY"], ...failures, ["COMMIT"]]);
    await child.expect([["PRAGMA query_only = ON"], ["PRAGMA query_only", "1"], ...failures]);
    await child.expect([
      ["WITH replace(a) AS (SELECT 'insert') SELECT replace(a, 'i', '') FROM replace", "nsert"],
      ["PRAGMA foreign_keys = OFF"],
      [batch(["BEGIN"], ["SELECT 1", ok(0)], ["COMMIT", ok(1)], ["ROLLBACK", not(ok(2))])],
    ], { writes: "ask" });
    const mayStayOpen = batch(["BEGIN"], ["SELECT x"], ["COMMIT", ok(1)]);
    for (const request of [...writes, "BEGIN", "SAVEPOINT s", mayStayOpen]) {
      const { status, stream } = await child.run([request], { writes: "ask" });
      assert.deepEqual([request, status, stream], [request, "blocked", "idle"]);
      await child.send({ type: "drop", stream: 0 });
    }
    await child.run(["SELECT 5", "BEGIN", "DELETE FROM t"], { writes: "ask" });
    const { results, stream } = await child.send({ type: "resume", stream: 0 });
    assert.deepEqual([results.map(summary), stream], [["5", "", ""], "writing"]);
    await child.expect([["COMMIT", "SQLITE_READONLY"]], { writes: "deny" });
    assert.ok(wal.equals(readFileSync(`${path}-wal`)));
  });

  test("changes the database file only in a checkpoint task", async (child, { path }) => {
    const file = readFileSync(path);
    const refused = [
      '\ufeff;/**/pragma--\n"main".[WRITABLE_schema](1)',
      "EXPLAIN QUERY PLAN PRAGMA wal_autocheckpoint = 1",
      "PRAGMA writable_schema = ON",
      "PRAGMA temp_store_directory = '.'",
      "ATTACH 'other.db' AS other",
      "VACUUM main/**/INTO'other.db'",
    ].flatMap((sql) => [sql, { type: "describe", sql }, { type: "sequence", sql }]);
    const { position } = await child.expect([
      ...refused.map((request) => [request, "SQLITE_AUTH"] as const),
      ["SELECT * FROM pragma_wal_checkpoint", "SQLITE_ERROR"],
      ["SELECT * FROM pragma_writable_schema(1)", "SQLITE_ERROR"],
      ["SELECT load_extension('./other')", "SQLITE_ERROR"],
      [execute("SELECT fts3_tokenizer(?)", args("simple")), "SQLITE_AUTH"],
      ["DELETE FROM t\0 WHERE 0", "SQLITE_ERROR"],
      ["PRAGMA journal_mode = DELETE", "wal"],
      ["PRAGMA locking_mode = EXCLUSIVE", "normal"],
      ["PRAGMA wal_autocheckpoint = 1", "0"],
      ["PRAGMA page_size = 512", "4096"],
      ["VACUUM"],
      ["INSERT INTO t VALUES (zeroblob(2200000))"],
      ['PRAGMA "main".[WAL_checkpoint](TRUNCATE)', "0,0,0"],
      ["PRAGMA writable_schema = OFF", "0"],
    ]);
    assert.ok(file.equals(readFileSync(path)));
    assert.equal(readdirSync(dirname(path)).length, 3);
    const wal = readFileSync(`${path}-wal`);
    assert.deepEqual(position, {
      commits: 2,
      frames: (wal.length - 32) / 4120,
      salt: wal.readUInt32LE(20),
    });
    assert.equal((await child.run(["BEGIN READONLY", "SELECT 1 FROM t"])).stream, "reading");
    assert.equal((await child.send({ type: "checkpoint" })).status, "blocked");
    await child.send({ type: "drop", stream: 0 });
    assert.equal((await child.send({ type: "checkpoint" })).status, "done");
    assert.ok(statSync(path).size > file.length);
    const { position: next } = await child.expect([["PRAGMA user_version = -3"], [
      "PRAGMA user_version",
      "-3",
    ]]);
    assert.deepEqual([next.commits, next.frames, next.salt === position.salt], [3, 1, false]);
  });

  test("keeps connection state within its stream", async (child) => {
    const counters = "SELECT last_insert_rowid(), changes(), total_changes()";
    const changes = [
      "INSERT INTO t VALUES (1)",
      "PRAGMA foreign_keys = OFF",
      { type: "describe", sql: "PRAGMA foreign_keys = OFF" },
      "CREATE TABLE 'temp'.x (a)",
    ];
    for (const request of changes) {
      await child.expect([[request]]);
      for (const begin of ["BEGIN", "BEGIN READONLY"]) {
        const { results } = await child.expect([
          [begin],
          [counters, "0,0,0"],
          ["PRAGMA foreign_keys", "1"],
          ["SELECT name FROM sqlite_temp_master"],
        ]);
        assert.equal(names(results[1]), "last_insert_rowid(),changes(),total_changes()");
      }
    }
    await child.run(["INSERT INTO t VALUES (2), (3)"], { stream: 2 ** 40 });
    await child.expect([["INSERT INTO t VALUES (4)"]]);
    await child.expect([[counters, "3,2,2"]], { stream: 2 ** 40 });
  });

  test("never cascades DROP TABLE to other tables", async (child) => {
    const create = [["CREATE TABLE t (a UNIQUE)"], ["INSERT INTO t VALUES (1)"]] as const;
    await child.expect([
      create[1],
      [`CREATE TABLE 'c"' ('a"' REFERENCES T (a) ON DELETE CASCADE)`],
      [`INSERT INTO 'c"' VALUES (1), (NULL)`],
      ["DROP TABLE t"],
      ["DROP TABLE t", "SQLITE_ERROR"],
      ["PRAGMA foreign_keys", "1"],
      ...create,
      ["BEGIN"],
      ["PRAGMA foreign_keys = ON"],
      ["DROP TABLE t", "SQLITE_CONSTRAINT"],
      ["CREATE TEMP TABLE t (a UNIQUE REFERENCES t (a) ON DELETE SET NULL)"],
      create[1],
      ['drop/**/table if exists "MAIN".[T]', "SQLITE_CONSTRAINT"],
      ["DROP TABLE t"],
      ["DELETE FROM t"],
      ["DROP TABLE t"],
      ["ROLLBACK"],
      [`SELECT count(*) FROM 'c"'`, "2"],
      ["PRAGMA foreign_keys = ON"],
      ["DROP TABLE t", "SQLITE_CONSTRAINT"],
      ["PRAGMA foreign_keys = OFF"],
      ["BEGIN"],
      ["DROP TABLE t"],
      ["COMMIT"],
      ["PRAGMA foreign_keys = ON"],
      // An empty table has no rows that could start an action.
      create[0],
      ["DROP TABLE t"],
      [`SELECT count(*) FROM 'c"'`, "2"],
    ]);
  });

  test("refuses DROP TABLE for each kind of foreign key if the stream has turned them on", async (child) => {
    await child.expect([["DROP TABLE t"]]);
    const actions = ["CASCADE", "SET NULL", "SET DEFAULT", "RESTRICT", "NO ACTION"];
    for (const action of actions) {
      for (const timing of ["", "DEFERRABLE INITIALLY DEFERRED"]) {
        await child.expect([
          ["CREATE TABLE t (a PRIMARY KEY, up REFERENCES t ON DELETE CASCADE)"],
          [`CREATE TABLE c (a REFERENCES t ON DELETE ${action} ${timing})`],
          ["INSERT INTO t VALUES (1, NULL), (2, 1)"],
          ["INSERT INTO c VALUES (2)"],
          ["PRAGMA foreign_keys = ON"],
          ["DROP TABLE IF EXISTS main.`T`", "SQLITE_CONSTRAINT"],
          ["SELECT a, (SELECT count(*) FROM t) FROM c", "2,2"],
          ["UPDATE c SET a = NULL"],
          ["DROP TABLE t"],
          ["DROP TABLE IF EXISTS t"],
          ["DROP TABLE c"],
        ]);
      }
    }
  });

  test("refuses DROP TABLE if a self-reference would start an ON UPDATE action", async (child) => {
    await child.expect([
      ["CREATE TABLE p (a PRIMARY KEY, up UNIQUE REFERENCES p ON DELETE SET NULL)"],
      ["CREATE TABLE c (up REFERENCES p (up) ON UPDATE CASCADE)"],
      ["INSERT INTO p VALUES (1, NULL), (2, 1)"],
      ["INSERT INTO c VALUES (1)"],
      ["PRAGMA foreign_keys = ON"],
      ["DROP TABLE p", "SQLITE_CONSTRAINT"],
      ["SELECT up FROM c", "1"],
    ]);
  });

  test("runs no trigger if DROP TABLE deletes rows through a self-reference", async (child) => {
    const state = "SELECT count(*), (SELECT count(*) FROM sqlite_schema WHERE name = 'd') FROM t";
    await child.expect([
      ["CREATE TABLE p (a PRIMARY KEY, up REFERENCES P ON DELETE CASCADE)"],
      ["CREATE TABLE guard (a REFERENCES p DEFERRABLE INITIALLY DEFERRED)"],
      ["CREATE TRIGGER d AFTER DELETE ON P BEGIN DELETE FROM t; END"],
      ["CREATE TEMP TRIGGER e AFTER DELETE ON p BEGIN DELETE FROM t; END"],
      ["INSERT INTO p VALUES (1, NULL), (2, 1)"],
      ["INSERT INTO t VALUES (1)"],
      ["BEGIN"],
      ["DROP TABLE p"],
      [state, "1,0"],
      ["ROLLBACK"],
      // A refused drop keeps the triggers, and leaves no transaction open.
      ["INSERT INTO guard VALUES (1)"],
      ["PRAGMA foreign_keys = ON"],
      ["DROP TABLE p", "SQLITE_CONSTRAINT"],
      ["COMMIT", "SQLITE_ERROR"],
      [state, "1,1"],
      ["DELETE FROM guard"],
      ["DROP TABLE p"],
      [state, "1,0"],
    ]);
  });

  test("enables auto_vacuum in an empty database", async (child) => {
    await child.expect([["DROP TABLE t"], ["VACUUM"], ["PRAGMA auto_vacuum = INCREMENTAL"]]);
    await child.expect([["CREATE TABLE t (a)"], ["PRAGMA auto_vacuum", "2"]]);
  });

  test("follows schema changes of another process", async (child, { start }) => {
    const other = start();
    const sql = "SELECT * FROM t";
    await child.expect([["INSERT INTO t VALUES (1)"]]);
    await child.expect([[sql, "1"]]);
    await other.expect([["ALTER TABLE t ADD b DEFAULT 2"]]);
    assert.equal(names((await child.expect([[sql, "1,2"]])).results[0]), "a,b");
    await other.expect([["ALTER TABLE t RENAME b TO c"]]);
    const { results } = await child.expect([[{ type: "describe", sql }], [sql, "1,2"]]);
    assert.deepEqual(results.slice(0, 2).map(names), ["a,c", "a,c"]);
    await child.expect([["INSERT INTO t VALUES (3, 4)"]]);
  });

  test("enforces limits, and rolls back every write that reports an error", async (child) => {
    const tooLarge = [
      "INSERT INTO t VALUES (1) RETURNING zeroblob(16e6)",
      "RESPONSE_TOO_LARGE",
    ] as const;
    await child.expect([
      [`SELECT '${"x".repeat(4 << 20)}'`, "SQLITE_TOOBIG"],
      [{ type: "store_sql", "sql_id": 1, sql: "x".repeat(1_100_000) }, "SQL_STORE_TOO_MANY"],
      [
        "WITH n(a) AS (SELECT hex(zeroblob(1e5)) UNION ALL SELECT a FROM n) SELECT a FROM n",
        "RESPONSE_TOO_LARGE",
      ],
      tooLarge,
      ["BEGIN"],
      ["INSERT INTO t VALUES (2)"],
      tooLarge,
      ["COMMIT"],
      ["CREATE TABLE c (a REFERENCES t (a) DEFERRABLE INITIALLY DEFERRED, b REFERENCES t (a))"],
      ["INSERT INTO c VALUES (9, 2) RETURNING a", "SQLITE_CONSTRAINT"],
      ["INSERT INTO c VALUES (2, 9) RETURNING a", "SQLITE_CONSTRAINT"],
      ["INSERT INTO c VALUES (9, 2)", "SQLITE_CONSTRAINT"],
      ["SELECT a FROM t UNION ALL SELECT a FROM c", "2"],
    ]);
  });

  it("reports a process that cannot start", { skip }, async () => {
    const child = new Child("missing-folder/test.db");
    await assert.rejects(child.run([]));
    child.process.kill();
  });
});
