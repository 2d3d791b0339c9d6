import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { describe, it } from "node:test";
import {
  decodeSession,
  encodeSession,
  NEW_SESSION,
} from "../../../../src/stores/sql/protocol/baton.ts";
import { failureResponse } from "../../../../src/stores/sql/protocol/failure_response.ts";
import { framesBetween } from "../../../../src/stores/sql/protocol/sql_process.ts";
import { CLOSE, execute, type Json, skip, summary, withChild } from "./child_kit.ts";

const COUNTERS = "SELECT last_insert_rowid(), changes(), total_changes()";
const ROLLS_BACK = ["INSERT OR ROLLBACK INTO t VALUES (1), (1)", "SQLITE_CONSTRAINT"] as const;
const LOST = "STREAM_EXPIRED";

function test(title: string, body: Parameters<typeof withChild>[0]): void {
  it(title, { skip }, withChild(body));
}

describe("a stream in a SQLite process", () => {
  test("repeats a long write of a transaction after a failure and a new schema", async (child) => {
    const insert = `INSERT INTO bulk (a) VALUES ${Array(4_000).fill("(1)").join()}`;
    await child.expect([
      ["BEGIN"],
      ["CREATE TABLE bulk (a)"],
      [insert],
      [insert],
      ["ALTER TABLE bulk ADD b DEFAULT 1"],
      [insert],
      ["ALTER TABLE bulk RENAME a TO c"],
      [insert, "SQLITE_ERROR"],
      ["ALTER TABLE bulk RENAME c TO a"],
      [insert],
      ["COMMIT"],
      ["SELECT sum(b) FROM bulk", "16000"],
    ]);
  });

  test(
    "keeps defer_foreign_keys if a statement fails because of a new schema",
    async (child, { start }) => {
      const reading = { writes: "deny" } as const;
      await child.run(["SELECT a FROM t", "PRAGMA defer_foreign_keys = ON"], reading);
      await start().expect([["ALTER TABLE t RENAME a TO b"]]);
      await child.expect([
        ["SELECT a FROM t", "SQLITE_ERROR"],
        ["PRAGMA defer_foreign_keys", "1"],
      ], reading);
    },
  );

  test(
    "keeps defer_foreign_keys for a connection's first change of a virtual table",
    async (child, { start }) => {
      await start().expect([
        ["CREATE VIRTUAL TABLE words USING fts5 (a)"],
        ["CREATE TABLE part (a REFERENCES t (a) ON DELETE RESTRICT)"],
        ["CREATE TRIGGER gone AFTER DELETE ON t BEGIN DELETE FROM part; DELETE FROM words; END"],
        ["INSERT INTO t VALUES (1)"],
        ["INSERT INTO part VALUES (1)"],
      ]);
      await child.expect([["PRAGMA defer_foreign_keys = ON"], ["DELETE FROM t"]]);
    },
  );

  test("cannot grow the database beyond its limit, but can delete and reuse pages", async (child) => {
    const addRow = "INSERT INTO big VALUES (zeroblob(400000))";
    await child.expect([
      ["CREATE TABLE big (a)"],
      ["CREATE VIRTUAL TABLE words USING fts5 (a)"],
      [`WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 2000)
        INSERT INTO words SELECT 'word' || i FROM n`],
      [addRow],
      ["VACUUM"],
    ]);
    await child.expect([
      [addRow, "SQLITE_FULL"],
      ["PRAGMA max_page_count = 100000", "SQLITE_AUTH"],
      // The index records a deletion in new pages, when the transaction commits.
      ["BEGIN"],
      ["DELETE FROM words WHERE rowid % 2"],
      ["COMMIT"],
      [addRow, "SQLITE_FULL"],
      ["DELETE FROM big"],
      [addRow],
      ["DROP TABLE big"],
      ["VACUUM"],
      ["SELECT count(*) FROM words", "1000"],
    ], { pagesMax: 99 });
  });

  test("does not repeat the error of a statement's previous run", async (child) => {
    const withText = (sql: string, value: string) =>
      execute(sql, { args: [{ type: "text", value }] });
    const [parse, insert] = ["SELECT json(?)", "INSERT INTO t VALUES (?) RETURNING a"];
    await child.expect([
      [withText(parse, "{"), "SQLITE_ERROR"],
      [withText(parse, "1"), "1"],
      [withText(parse, "{"), "SQLITE_ERROR"],
      [withText(parse, "2"), "2"],
      [withText(insert, "x"), "x"],
      [withText(insert, "x"), "SQLITE_CONSTRAINT"],
      [withText(insert, "y"), "y"],
    ]);
  });

  test("loses the whole transaction after SQLITE_FULL", async (child) => {
    await child.expect([
      ["CREATE TABLE big (a NOT NULL)"],
      ["BEGIN"],
      ["INSERT INTO t VALUES (1), (2)"],
      ["INSERT INTO big SELECT zeroblob(400000) FROM t", "SQLITE_FULL"],
      [{ type: "get_autocommit" }],
      ["INSERT INTO t VALUES (3)", LOST],
      ["COMMIT", LOST],
      ["SELECT count(*) FROM t", "0"],
    ], { pagesMax: 99 });
  });

  test("keeps its data_version during a read-only transaction", async (child) => {
    const read = async (...before: string[]) =>
      summary((await child.run([...before, "PRAGMA data_version"])).results.at(-1));
    const first = await read("BEGIN READONLY");
    await child.expect([["INSERT INTO t VALUES (1)"]], { stream: 1 });
    assert.equal(summary((await child.run(["SELECT count(*) FROM t"])).results[0]), "0");
    assert.equal(await read(), first);
    assert.notEqual(await read("COMMIT"), first);
  });

  test("leaves no large WAL after a checkpoint", async (child, { path }) => {
    const addRow = ["INSERT INTO big VALUES (zeroblob(35000000))"] as const;
    const { position } = await child.expect([["CREATE TABLE big (a)"], addRow, addRow]);
    assert.equal((await child.send({ type: "checkpoint" })).status, "done");
    assert.equal(statSync(`${path}-wal`).size, 0);
    const next = await child.expect([["INSERT INTO t VALUES (1)"]]);
    assert.equal(next.position.commits, position.commits + 1);
    assert.equal(framesBetween(position, next.position), 2);
  });

  test(
    "continues in another process with its pragmas, counters and stored SQL",
    async (child, { start }) => {
      const pragmas = Object.entries({
        "analysis_limit": "7",
        "foreign_keys": "0",
        "recursive_triggers": "1",
      });
      const { stream, session, storedSql } = await child.run([
        ...pragmas.map(([name, value]) => `PRAGMA ${name} = ${value}`),
        "PRAGMA case_sensitive_like = ON",
        "PRAGMA secure_delete = FAST",
        "PRAGMA auto_vacuum = INCREMENTAL",
        "CREATE TABLE u (a)",
        "INSERT INTO t (rowid, a) VALUES (1, 1), (2, 2), (-9223372036854775808, 3)",
        { type: "store_sql", "sql_id": 1, sql: "SELECT 'ž'" },
      ]);
      assert.equal(stream, "detached");
      const other = start();
      const { results } = await other.expect([
        [COUNTERS, "-9223372036854775808,3,3"],
        ...pragmas.map(([name, value]) => [`PRAGMA ${name}`, value] as const),
        ["SELECT 'a' LIKE 'A'", "0"],
        ["PRAGMA secure_delete", "2"],
        [{ type: "execute", stmt: { "sql_id": 1 } }, "ž"],
        ["INSERT INTO u VALUES (last_insert_rowid()), (last_insert_rowid()), (changes()), (0)"],
        ["SELECT a FROM u", "-9223372036854775808;1;3;0"],
        [COUNTERS, "4,4,7"],
      ], { session, storedSql });
      const names = results[0].response.result.cols.map(({ name }: Json) => name);
      assert.equal(`SELECT ${names.join(", ")}`, COUNTERS);
      for (const begin of ["BEGIN", "BEGIN READONLY"]) {
        await other.expect([[begin], [COUNTERS, "0,0,0"], ["PRAGMA foreign_keys", "1"], [
          "SELECT 'a' LIKE 'A'",
          "1",
        ]]);
      }
      await other.expect([["VACUUM"], ["PRAGMA auto_vacuum", "2"]], { session });
    },
  );

  test("stays in its process exactly while it has temporary objects", async (child) => {
    const after = async (sql: string) => {
      const { stream, session } = await child.run([sql]);
      return [stream, decodeSession(session)!.hasLocalState];
    };
    assert.deepEqual(await after("CREATE TABLE temp.x (a)"), ["idle", true]);
    assert.deepEqual(await after("INSERT INTO x VALUES (1)"), ["idle", true]);
    assert.deepEqual(await after("DROP TABLE x"), ["detached", false]);
    await child.expect([[COUNTERS, "1,1,1"]]);
  });

  test("has no temporary objects after it has rolled back a change of the schema", async (child) => {
    await child.run(["INSERT INTO t VALUES (1)"]);
    assert.equal((await child.run(["BEGIN", "CREATE TABLE u (a)", "ROLLBACK"])).stream, "detached");
    const create = "CREATE TEMP TABLE x (a INTEGER PRIMARY KEY AUTOINCREMENT)";
    assert.equal((await child.run([create, "DROP TABLE x"])).stream, "detached");
  });

  test("shows the counters of earlier requests to views and triggers", async (child) => {
    await child.expect([
      [`CREATE VIEW counters AS ${COUNTERS}`],
      ["CREATE TABLE u (a, b)"],
      [`CREATE TRIGGER g BEFORE DELETE ON t BEGIN
        INSERT INTO u VALUES (last_insert_rowid(), changes()); END`],
    ]);
    await child.run(["INSERT INTO t (rowid, a) VALUES (5, 5), (6, 6), (7, 7)"]);
    assert.equal(summary((await child.run(["SELECT * FROM counters"])).results[0]), "7,3,3");
    await child.expect([["DELETE FROM t WHERE a = 5"], ["SELECT * FROM u", "7,3"]]);
    await child.expect([["SELECT * FROM counters", "0,0,0"]]);
    // A large count must not cause work, unless a trigger, a view or a default reads it.
    await child.expect([["INSERT INTO t VALUES (changes())"], [
      "SELECT max(a) FROM t",
      "9000000000000",
    ]], { session: "0,0,0,9000000000000,0" });
  });

  test("lets a write refer to a subquery's counter column by its default name", async (child) => {
    await child.run(["CREATE TABLE u (a)", `CREATE TABLE kept AS SELECT 7 AS "changes()"`]);
    const expectedValues = [
      ['SELECT "changes()" FROM (SELECT changes())', "500"],
      ["SELECT s.[TOTAL_CHANGES()] FROM (SELECT DISTINCT total_changes(), 1) s", "800"],
      ['SELECT "max(1, changes())" FROM (SELECT 1, max(1, changes()) FROM kept)', "500"],
      ["WITH c AS (SELECT changes() + 1 WHERE 1) SELECT `changes() + 1` FROM c", "501"],
      ['SELECT "changes()" FROM (SELECT changes() ORDER BY 1, changes())', "500"],
      ['SELECT "changes()" + n FROM kept, (SELECT changes() n)', "507"],
    ] as const;
    const session = "0,0,0,500,800";
    for (const [query, value] of expectedValues) {
      await child.expect([[`INSERT INTO u ${query} RETURNING a`, value]], { session });
    }
    const column = `(${expectedValues[0][0]})`;
    const { results } = await child.expect([["BEGIN"], [`SELECT ${column}`, "500"]], { session });
    assert.equal(results[1].response.result.cols[0].name, column);
  });

  test("rejects the rest of a transaction that SQLite has rolled back", async (child) => {
    const insert = "INSERT INTO t VALUES (2)";
    await child.run(["BEGIN", ROLLS_BACK[0]]);
    await child.expect([
      [insert, LOST],
      ["ROLLBACK TO a"],
      ["RELEASE a", LOST],
      [{ type: "sequence", sql: insert }, LOST],
      ["COMMIT", LOST],
      ["ROLLBACK"],
      ["ROLLBACK", "SQLITE_ERROR"],
      ["BEGIN"],
      ROLLS_BACK,
      ["BEGIN"],
      ROLLS_BACK,
      ["ROLLBACK"],
      ["BEGIN nonsense", "SQLITE_ERROR"],
      [insert, LOST],
      ["ROLLBACK", LOST],
      ["SELECT count(*) FROM t", "0"],
    ]);
  });

  test("rejects the rest of a transaction whose stored BEGIN has failed", async (child) => {
    const insert = "INSERT INTO t VALUES (1)";
    const stored = (id: number) => ({ type: "execute", stmt: { "sql_id": id } });
    const { session, storedSql } = await child.run(
      ["BEGIN", insert].map((sql, id) => ({ type: "store_sql", "sql_id": id, sql })),
    );
    const call = JSON.stringify({ baton: `a.1.${session}`, requests: [stored(0)] });
    const failure = { code: "QUEUE_TIMEOUT", message: "" } as const;
    const response = failureResponse(new TextEncoder().encode(call), failure)!;
    const failed = JSON.parse(new TextDecoder().decode(response)).baton.split(".")[2];
    await child.expect([[stored(1), LOST]], { session: failed, storedSql });
    // A new leader does not have the stored SQL.
    for (const begin of [stored(0), { type: "sequence", "sql_id": 0 }]) {
      await child.expect([
        [stored(1), "SQL_NOT_FOUND"],
        ["SELECT count(*) FROM t", "0"],
        [begin, "SQL_NOT_FOUND"],
        [insert, LOST],
        [stored(1), LOST],
        [begin, LOST],
      ], { session, storedSql: "" });
    }
  });

  test("reports the failure of a BEGIN at the next statement", async (child) => {
    const session = encodeSession({ ...NEW_SESSION, guard: "lost", beginFailure: "QUEUE_TIMEOUT" });
    const insert = "INSERT INTO t VALUES (1)";
    await child.run([{ type: "describe", sql: insert }], { session });
    await child.expect([[insert, "QUEUE_TIMEOUT"], [insert, LOST], ["ROLLBACK"], [insert]]);
    await child.expect([["COMMIT", "QUEUE_TIMEOUT"], ["SELECT a FROM t", "1"]], { session });
    await child.expect([["BEGIN"], ROLLS_BACK, [insert, LOST]], { session });
  });

  test("leaves SQLite's rollback to a request that asks for the autocommit state", async (child) => {
    const ask = { type: "get_autocommit" };
    const { results } = await child.run(["BEGIN", ROLLS_BACK[0], "SELECT 1", ask]);
    assert.deepEqual([summary(results[2]), results[3].response.is_autocommit], [LOST, true]);
    await child.expect([["SELECT 1", "1"]]);
    await child.run(["BEGIN", ROLLS_BACK[0]]);
    const later = await child.expect([[ask], ["SELECT 1", LOST]]);
    assert.equal(later.results[0].response.is_autocommit, false);
  });

  test("never waits for SQLite's write lock if it may not write", async (child, { start }) => {
    await child.expect([["DROP TABLE t"], ["VACUUM"]]);
    await child.run(["BEGIN IMMEDIATE"]);
    const cases = [["VACUUM", "SQLITE_READONLY"], ["PRAGMA auto_vacuum = NONE"]] as const;
    await start().expect(cases, { writes: "deny" });
  });

  test("runs BEGIN CONCURRENT as BEGIN IMMEDIATE", async (child) => {
    const begins = ["BEGIN CONCURRENT", "begin /**/ concurrent transaction named;"];
    for (const begin of begins) {
      await child.expect([[begin], ["INSERT INTO t VALUES (1)"], ["ROLLBACK"]]);
      await child.expect([["SELECT count(*) FROM t", "0"]]);
    }
    await child.expect([["BEGIN CONCURRENT nonsense", "SQLITE_ERROR"]]);
    const read = [["BEGIN CONCURRENT"], ["SELECT count(*) FROM t", "0"], ["COMMIT"]] as const;
    await child.expect(read, { writes: "deny" });
  });

  test("reports a failed statement, and a write of a reader as denied", async (child) => {
    const cases = [
      [["SELECT 1"], undefined],
      [["SELECT nothing_of_that_name"], "STATEMENT_FAILED"],
      [["SELEC", "CREATE TABLE u (a)", "SELEC"], "DENIED"],
    ] as const;
    for (const [statements, expected] of cases) {
      assert.equal((await child.run([...statements], { writes: "deny" })).error, expected);
    }
  });

  test("is suspended before a read that belongs in another process", async (child) => {
    const cases = [
      ["BEGIN READONLY", "outside_transaction", "misplaced"],
      ["SELECT 1", "outside_transaction", "done"],
      ["PRAGMA integrity_check", "in_transaction", "misplaced"],
      ["WITH a AS (SELECT 1) DELETE FROM t", "in_transaction", "blocked"],
    ] as const;
    for (const [sql, reads, expected] of cases) {
      const { status } = await child.run(["PRAGMA foreign_keys = OFF", sql], {
        writes: "ask",
        reads,
      });
      assert.equal(status, expected, sql);
      await child.send({ type: "drop", stream: 0 });
    }
  });

  test(
    "hands a request over if it writes after a read-only transaction",
    async (child, { start }) => {
      const other = start();
      const [read, insert] = ["SELECT count(*) FROM t", "INSERT INTO t VALUES (NULL)"];
      const steps = [read, "nonsense", "COMMIT", insert, read].map((sql, at) => ({
        stmt: { sql },
        condition: at < 3 ? null : { type: "error", step: 1 },
      }));
      const store = { type: "store_sql", "sql_id": 1, sql: read };
      const middles = [
        [read, "COMMIT", insert],
        [{ type: "batch", batch: { steps } }],
        [{ type: "sequence", sql: `${read}; COMMIT; ${insert}; ${insert}` }],
      ];
      for (const middle of middles) {
        const last = { type: "execute", stmt: { "sql_id": 1 } };
        const requests = [store, ...middle, { type: "sequence", sql: read }, last, CLOSE];
        const outline = ({ results }: Json) =>
          JSON.stringify(results).replaceAll(/"query_duration_ms":[^,}]*/g, "");
        await child.run(["DELETE FROM t", "BEGIN READONLY"], { storedSql: "" });
        const expected = outline(await child.run(requests));
        await child.run(["DELETE FROM t", "BEGIN READONLY"], { storedSql: "" });
        const { status, stream, session, storedSql, body } = await child.run(requests, {
          writes: "ask",
        });
        assert.deepEqual([status, stream], ["blocked", "detached"]);
        assert.equal(
          outline(await other.run(requests, { session, storedSql, progress: body })),
          expected,
        );
      }
      await child.run(["CREATE TEMP TABLE x (a)", "BEGIN READONLY"]);
      assert.equal((await child.run(["COMMIT", insert], { writes: "ask" })).stream, "idle");
    },
  );

  test("skips the tasks that have waited behind a slow one", async (child) => {
    const slow = `WITH n(a) AS (SELECT 1 UNION ALL SELECT a + 1 FROM n)
      SELECT 1 FROM n WHERE a > 5e6 LIMIT 1`;
    const replies = await Promise.all([
      child.run([slow, CLOSE]),
      child.run(["INSERT INTO t VALUES (1)", CLOSE], { stream: 1, tasksAhead: 1 }),
      child.run(["SELECT count(*) FROM t", CLOSE], { stream: 2 }),
    ]);
    assert.deepEqual([replies[1].status, summary(replies[2].results[0])], ["skipped", "0"]);
  });

  test("reports the pages of its largest transaction", async (child) => {
    const insert = (rowid: number) => `INSERT INTO u (rowid, a) VALUES (${rowid}, zeroblob(4e5))`;
    const hundreds = async (requests: string[]) =>
      Math.round((await child.run(requests)).transactionPages / 100);
    assert.equal(await hundreds(["CREATE TABLE u (a)", insert(1), insert(2), insert(3)]), 1);
    assert.equal(await hundreds(["BEGIN", insert(4), insert(5)]), 2);
    assert.equal(await hundreds([insert(6), "COMMIT"]), 3);
  });

  test("suspects damage after an error of SQLite, and not after stored text", async (child) => {
    assert.equal((await child.run(["SELECT 'SQLITE_CORRUPT'"])).suspectsDamage, false);
    await child.run([
      "CREATE VIRTUAL TABLE g USING fts5(a, content = t)",
      "INSERT INTO g (rowid, a) VALUES (5, 'a')",
    ]);
    const { results, suspectsDamage } = await child.run([
      "INSERT INTO g (g, rank) VALUES ('integrity-check', 1)",
    ]);
    assert.deepEqual([summary(results[0]), suspectsDamage], ["SQLITE_CORRUPT", true]);
  });

  test("suspects a full disk after SQLITE_FULL, and not after other errors", async (child) => {
    assert.equal((await child.run(["SELECT * FROM missing"])).suspectsFullDisk, false);
    const report = await child.run(["CREATE TABLE big AS SELECT zeroblob(900000)"], {
      pagesMax: 99,
    });
    assert.deepEqual([summary(report.results[0]), report.suspectsFullDisk], ["SQLITE_FULL", true]);
  });

  test("accepts the forms that SQLite accepts", async (child) => {
    const { results } = await child.run([
      "UPDATE t SET a = 1",
      "INSERT INTO t (rowid) VALUES (0)",
      "PRAGMA integrity_check(10)",
      "EXPLAIN QUERY PLAN SELECT * FROM t WHERE a IN (?, :b)",
    ]);
    assert.deepEqual(results.map(({ response }) => response.result.last_insert_rowid), [
      null,
      "0",
      null,
      null,
    ]);
    assert.equal(summary(results[2]), "ok");
  });
});
