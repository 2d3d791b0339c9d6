import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ServiceCaller } from "../../../../src/core/state_machine/leader_service.ts";
import {
  endMigrationIfDone,
  updateMigration,
} from "../../../../src/stores/sql/leader/migration.ts";
import { transactionTooLarge } from "../../../../src/stores/sql/leader/service_advice.ts";
import type {
  PipelineCall,
  ServiceParts,
} from "../../../../src/stores/sql/leader/service_parts.ts";
import { newStream } from "../../../../src/stores/sql/leader/streams.ts";
import { mayCommit, readPipeline } from "../../../../src/stores/sql/protocol/pipeline.ts";
import { DEFAULT_SQL_LIMITS } from "../../../../src/stores/sql/protocol/sql_limits.ts";

const GIB = 2 ** 30;
const INDEX = "CREATE INDEX i ON t (a)";

const encode = (requests: object[]) => new TextEncoder().encode(JSON.stringify({ requests }));
const asScript = (sql: string) => [{ type: "sequence", sql }];
const asStatements = (text: string) =>
  text.split("; ").map((sql) => ({ type: "execute", stmt: { sql } }));

/** A stream whose requests all leave a transaction open. */
function opened(
  { may = "write" as ServiceCaller["may"], gib = 1, diskGib = Infinity, isDefault = true } = {},
) {
  const caller = { name: "", may };
  const stream = newStream(caller);
  stream.state = "writing";
  const parts = {
    limits: { ...DEFAULT_SQL_LIMITS, hasDefaultTimeout: isDefault, hasDefaultSize: isDefault },
    machine: { databaseBytes: gib * GIB, usedBytes: gib * GIB / 2 },
    // The disks allow `diskGib` only for a change that shrinks the database.
    sizeLimits: (after = Infinity) => ({ changePages: after === 0 ? diskGib * GIB / 4096 : 0 }),
  } as unknown as ServiceParts;
  const run = (requests: object[], hasCommitted = false) => {
    const body = encode(requests);
    const call = { caller, body, pipeline: readPipeline(body) } as PipelineCall;
    updateMigration(call, stream, parts);
    const { migration } = stream;
    endMigrationIfDone(stream, hasCommitted);
    return migration;
  };
  /** Returns how long the request is a migration. */
  const scopeOf = (...args: Parameters<typeof run>) => {
    if (run(...args) === null) return "none";
    return stream.migration === null ? "request" : "transaction";
  };
  return { stream, run, scopeOf };
}

describe("a SQL migration", () => {
  it("is recognized in statements and in scripts", () => {
    const cases = {
      transaction: [
        INDEX,
        "/* a */ alter table t drop a",
        "DROP TABLE t",
        "VACUUM",
        "REINDEX",
        "ANALYZE",
        "CREATE TABLE temp (a AS (1), b)",
        "CREATE VIEW v AS SELECT 1",
        `BEGIN; SELECT 1; ${INDEX}; ROLLBACK TO a`,
        "INSERT INTO f(f) VALUES('rebuild')",
        `insert into main."F f" ([f F]) values ("OPTIMIZE")`,
        "-- a\nINSERT OR IGNORE\nINTO `f` (f, rank) VALUES (/* b */ 'optimize', NULL)",
        "REPLACE INTO f (f) SELECT 'rebuild'",
        "CREATE VIRTUAL TABLE IF NOT EXISTS f USING fts5(a); INSERT INTO f (f) VALUES ('rebuild')",
      ],
      request: [
        "CREATE UNIQUE INDEX IF NOT EXISTS i ON t (a)",
        "DROP TABLE IF EXISTS t",
        "PRAGMA main.Quick_Check(1)",
        `${INDEX}; BEGIN`,
        `BEGIN; ${INDEX}; COMMIT; SAVEPOINT a`,
      ],
      none: [
        "UPDATE t SET a = ';DROP TABLE t'",
        `EXPLAIN ${INDEX}`,
        "PRAGMA foreign_keys = OFF",
        "CREATE TEMP TABLE t (a)",
        "CREATE TABLE temp.t (a)",
        'CREATE TABLE main."t" AS SELECT 1',
        "CREATE TABLE IF NOT EXISTS t AS SELECT 1",
        "CREATE TABLE IF NOT EXISTS t (a); DELETE FROM t",
        "PRAGMA integrity_check; SELECT 1",
        "INSERT INTO jobs (name) VALUES ('rebuild')",
        "INSERT INTO tag (tag, a) VALUES ('rebuild', 1)",
        "INSERT INTO tag (tag) VALUES ('red')",
        "INSERT INTO tag (tag) SELECT 'rebuild' FROM endless",
        "INSERT INTO tag (tag) VALUES ('optimize'), ((SELECT a FROM endless))",
        "",
      ],
    };
    for (const [scope, texts] of Object.entries(cases)) {
      for (const sql of texts) {
        const found = [asStatements, asScript].map((form) => opened().scopeOf(form(sql)));
        assert.deepEqual(found, [scope, scope], sql);
      }
    }
    assert.ok(mayCommit(encode(asScript("SELECT 1; INSERT INTO t VALUES (1)"))));
  });

  it("is recognized in stored SQL", () => {
    const use = { type: "execute", stmt: { sql_id: 1 } };
    assert.equal(
      opened().scopeOf([{ type: "store_sql", sql_id: 1, sql: INDEX }, use]),
      "transaction",
    );
    const { stream, scopeOf } = opened();
    stream.shownSql = new Map([[1, INDEX]]);
    assert.equal(scopeOf([use]), "transaction");
  });

  it("is recognized in a bound command for a full-text index", () => {
    const scopes = ["rebuild", "red"].flatMap((text) => {
      const value = { type: "text", value: text };
      return [
        { sql: "INSERT INTO f (f) VALUES (?)", args: [value] },
        { sql: "INSERT INTO f (f) VALUES (:a)", named_args: [{ name: "a", value }] },
        { sql: "INSERT INTO jobs (name) VALUES (?)", args: [value] },
      ].map((stmt) => opened().scopeOf([{ type: "execute", stmt }]));
    });
    assert.deepEqual(scopes, ["transaction", "transaction", "none", "none", "none", "none"]);
  });

  it("is only an integrity check for a client that may not write", () => {
    const { scopeOf } = opened({ may: "read" });
    const texts = [INDEX, "DROP TABLE IF EXISTS t", "PRAGMA integrity_check"];
    assert.deepEqual(texts.map((sql) => scopeOf(asStatements(sql))), ["none", "none", "request"]);
  });

  it("ends with its transaction, even if the request begins another", () => {
    for (
      const [sql, hasCommitted, scope] of [
        ["UPDATE t SET a = 1", false, "transaction"],
        ["COMMIT; BEGIN", true, "request"],
        ["ROLLBACK; BEGIN", false, "request"],
        ["RELEASE a; SAVEPOINT b", true, "request"],
        [`COMMIT; BEGIN; ${INDEX}`, true, "transaction"],
      ] as const
    ) {
      const { run, scopeOf } = opened();
      run(asStatements(INDEX));
      assert.equal(scopeOf(asScript(sql), hasCommitted), scope, sql);
    }
  });

  it("counts the next snapshot without its free pages only in the failure of a VACUUM", () => {
    const sizes = ["VACUUM", INDEX].map((sql) => {
      const { message } = opened().run(asStatements(sql))!.diskFailure;
      return /(\d+)MiB/.exec(message)![1];
    });
    // 4.5 GiB and 5 GiB, plus the part of the reserve that a small change does not use.
    assert.deepEqual(sizes, ["4672", "5184"]);
  });

  it("has higher limits, unless the operator has set them", () => {
    for (
      const [options, ...expected] of [
        [{ gib: 0.25 }, 480, 1, "TRANSACTION_TOO_LARGE"],
        [{ gib: 1.125 }, 480, 2.25, "TRANSACTION_TOO_LARGE"],
        [{ gib: 50 }, 480, 8, "TRANSACTION_TOO_LARGE"],
        [{ gib: 2, diskGib: 3 }, 480, 3, "SQLITE_FULL"],
        [{ gib: 2, diskGib: 0.5 }, 480, 1, "SQLITE_FULL"],
        [{ gib: 2, isDefault: false }, 30, 1, "TRANSACTION_TOO_LARGE"],
      ] as const
    ) {
      const migration = opened(options).run(asStatements(INDEX))!;
      const { code } = transactionTooLarge(DEFAULT_SQL_LIMITS, migration);
      const { statementTimeoutMs, transactionBytes } = migration;
      assert.deepEqual([statementTimeoutMs / 1_000, transactionBytes / GIB, code], expected);
    }
  });
});
