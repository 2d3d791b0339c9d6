import assert from "node:assert/strict";
import { statSync, writeFileSync } from "node:fs";
import { describe, it } from "node:test";
import "../../../kit/current_sqlite.ts";
import { parseFollowerRead } from "../../../../src/stores/sql/protocol/follower_pipeline.ts";
import type { StartSqlProcess } from "../../../../src/stores/sql/protocol/sql_process.ts";
import { startSqliteProcess } from "../../../../src/stores/sql/sqlite/start_process.ts";
import { eventually } from "../../../e2e/kit/eventually.ts";
import { FOLLOWER_READ_SEEDS, seedsOf } from "../../../kit/slice.ts";
import { pipelineOf } from "../simulation/stand_in.ts";
import { skip } from "../sqlite/child_kit.ts";
import { compareFollower, LoneFollower, numbers } from "./compare_follower.ts";

const options = { skip, timeout: 600_000 };
const FOREVER = `${numbers(-1)} SELECT count(*) FROM n`;

describe("a follower", () => {
  it("reads what SQLite reads, during commits, flushes, imports and faults", options, async () => {
    for (const seed of seedsOf(FOLLOWER_READ_SEEDS)) await compareFollower(seed);
  });

  it(
    "notices schema changes and statistics that keep the cookie",
    options,
    () =>
      new LoneFollower().use(async (follower) => {
        for (const encoding of ["UTF-8", "UTF-16le"]) {
          for (const value of ["1", "2"]) {
            // Only an overflow page of the schema differs.
            const view = `CREATE VIEW v AS SELECT /*${" ".repeat(9_000)}*/ ${value}`;
            follower.commit(`PRAGMA encoding = '${encoding}'; ${view}`, { isImport: true });
            assert.equal(await follower.answer("SELECT * FROM v"), value);
          }
          follower.commit(
            "CREATE TABLE t (a, b); CREATE INDEX by_a ON t (a); CREATE INDEX by_b ON t (b)",
          );
          for (const [values, index] of [["i, 1", /by_a/], ["1, i", /by_b/]] as const) {
            follower.commit(
              `DELETE FROM t; ${numbers(50)} INSERT INTO t SELECT ${values} FROM n; ANALYZE`,
            );
            const plan = "EXPLAIN QUERY PLAN SELECT * FROM t WHERE a = 1 AND b = 1";
            assert.match(await follower.answer(plan), index);
          }
        }
      }),
  );

  it(
    "notices imported settings of a renamed FTS5 table",
    options,
    () =>
      new LoneFollower().use(async (follower) => {
        const query = "SELECT CAST(rank * 1e9 AS INTEGER) FROM b('word')";
        for (const weight of [1, 9]) {
          const expected = follower.commit(
            `CREATE VIRTUAL TABLE a USING fts5 (text); ALTER TABLE a RENAME TO b;
          INSERT INTO b VALUES ('word');
          INSERT INTO b (b, rank) VALUES ('rank', 'bm25(${weight})')`,
            { isImport: true, query },
          );
          assert.equal(await follower.answer(query), expected);
        }
      }),
  );

  it(
    "reads its saved state after a crash has torn its files",
    options,
    () =>
      new LoneFollower().use(async (follower) => {
        const { machine, machine: { files: { context, databasePath } } } = follower;
        follower.commit(`CREATE TABLE t AS ${numbers(50)} SELECT 1 AS n, zeroblob(3000) FROM n`);
        await context.save();
        follower.commit("UPDATE t SET n = 2");
        await machine.closeFiles();
        for (const suffix of ["", "-wal", "-shm"]) {
          writeFileSync(databasePath + suffix, new Uint8Array(500_000).fill(7));
        }
        await machine.openFiles(context);
        assert.equal(await follower.answer("SELECT sum(n) FROM t"), "50");
        assert.equal(await follower.answer("PRAGMA integrity_check"), "ok");
      }),
  );

  it("restarts its WAL at 16 MiB", options, () =>
    new LoneFollower().use(async (follower) => {
      follower.commit(`CREATE TABLE t AS ${numbers(500)} SELECT 2 AS n, zeroblob(3000) FROM n`);
      const query = "SELECT sum(n) FROM t";
      for (let count = 0; count < 12; count += 1) {
        const expected = follower.commit("UPDATE t SET n = n + 1", { query });
        assert.equal(await follower.answer(query), expected);
      }
      assert.ok(statSync(`${follower.machine.files.databasePath}-wal`).size <= 16 * 2 ** 20);
    }));

  it(
    "ends and declines a read that delays a flush",
    options,
    () =>
      new LoneFollower().use(async (follower) => {
        follower.commit("CREATE TABLE t (a)");
        await follower.answer("SELECT 1");
        const slow = follower.read(FOREVER);
        follower.commit("INSERT INTO t VALUES (zeroblob(5e6))");
        assert.equal(await slow, null);
        const look = () => follower.machine.files.state.dirtyPages.size === 0 || null;
        await eventually({ what: "the flush", look });
      }),
  );

  it(
    "declines a read that needs a missing function",
    options,
    () =>
      new LoneFollower(undefined, { hasLeader: () => true }).use(async (follower) => {
        assert.equal(await follower.answer("SELECT missing"), "SQLITE_ERROR");
        assert.equal(await follower.read("SELECT 1", false), "1");
        for (const isStale of [true, false]) {
          assert.equal(await follower.read("SELECT vec_version()", isStale), null);
          assert.equal(await follower.read("SELECT * FROM vec_each('[1]')", isStale), null);
        }
      }),
  );

  it("declines reads while it lags, and starts no process for them", () =>
    new LoneFollower(() => assert.fail(), { hasLeader: () => true, confirmRead: () => {} })
      .use(async (follower) => assert.equal(await follower.read("SELECT 1", false), null)));

  it("declines reads if SQLite does not see its WAL", options, () => {
    const start: StartSqlProcess = (path, { reported, exited }) =>
      startSqliteProcess(path, {
        exited,
        reported: (report) => reported({ ...report, body: new Uint8Array(0) }),
      });
    return new LoneFollower(start).use(async (follower) => {
      assert.equal(await follower.read("SELECT 1"), null);
      const warning = await eventually({
        what: "a warning",
        look: () => follower.warnings[0] ?? null,
      });
      assert.equal(warning, "sql_reads_forwarded");
      assert.equal(follower.processes.size, 0);
    });
  });

  it("reports that SQLite cannot start, until it has answered a read", options, () => {
    let extensions = ["missing_extension"];
    const start: StartSqlProcess = (path, listener, pageCheck) =>
      startSqliteProcess(path, listener, pageCheck, { extensions });
    return new LoneFollower(start).use(async (follower) => {
      assert.equal(await follower.read("SELECT 1"), null);
      const look = () => follower.warnings.includes("sql_reads_forwarded") || null;
      await eventually({ what: "a warning", look });
      assert.deepEqual(follower.service.notes.map(({ code }) => code), ["sql_readers_failing"]);
      extensions = [];
      await follower.answer("SELECT 1");
      assert.deepEqual(follower.service.notes, []);
    });
  });

  it("tries only queries on streams that no leader keeps", () => {
    const cases: [boolean, string[], string?][] = [
      [true, ["SELECT 1", "/* */ WITH a AS (VALUES (1)) SELECT * FROM a"]],
      [true, ["SELECT 1"], "0.0.0,0,5,1,1"],
      [true, ["BEGIN TRANSACTION READONLY", "SELECT 1", "COMMIT", "ROLLBACK", "close"]],
      [false, ["BEGIN TRANSACTION READONLY", "SELECT 1"]],
      [false, ["WITH a AS (VALUES (1)) INSERT INTO t SELECT * FROM a"]],
      [false, ["SELECT * FROM pragma_data_version"]],
      [false, ["close"]],
      [false, ["SELECT 1"], "ab.1.0,0,0,0,0.t"],
      [false, ["SELECT 1"], "ab.1.1,0,0,0,0"],
      [false, ["SELECT 1"], "0.0.0,1,0,0,0"],
    ];
    for (const [isTried, statements, baton] of cases) {
      const found = parseFollowerRead(pipelineOf(statements, baton), false);
      assert.equal(found !== null, isTried, `${statements} ${baton}`);
    }
  });
});
