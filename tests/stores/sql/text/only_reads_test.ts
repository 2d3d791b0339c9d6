import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { toBytes } from "../../../../src/base/checks.ts";
import { orElse } from "../../../../src/base/or_else.ts";
import { requestOnlyReads } from "../../../../src/server/sql/stale_reads.ts";
import { readLiveStatement } from "../../../../src/stores/sql/live/live_statement.ts";
import { parseFollowerRead } from "../../../../src/stores/sql/protocol/follower_pipeline.ts";
import { mayCommit } from "../../../../src/stores/sql/protocol/pipeline.ts";
import { onlyReads } from "../../../../src/stores/sql/text/only_reads.ts";
import { pipelineOf } from "../simulation/stand_in.ts";

const STATEMENTS = {
  "a query": [
    "SELECT 1",
    "/* delete */ VALUES (1);",
    "WITH a AS (SELECT 1) SELECT * FROM a",
    "with a(b) as (select 'delete') select replace(b, 'into', \"update\") from a",
    "WITH replace AS (SELECT 1) SELECT 2 -- update",
  ],
  "a query for the leader": ["SELECT * FROM pragma_data_version", "SELECT '%pragma_optimize%'"],
  "another read": ["EXPLAIN DELETE FROM t", "PRAGMA table_info(t)", "PRAGMA foreign_keys = ON"],
  "a possible write": [
    "INSERT INTO t SELECT 1",
    "WITH a AS (SELECT 1) INSERT INTO t SELECT * FROM a",
    "WITH a AS (SELECT 1)REPLACE/**/INTO t VALUES (1)",
    "WITH a AS (SELECT ') select'), b AS (VALUES (1)) UPDATE t SET c = 1 RETURNING c",
    "; WITH a AS (SELECT 1) DELETE FROM t",
    "SELECT * FROM pragma_optimize",
    "WITH a AS (SELECT * FROM 'PRAGMA_OPTIMIZE'(2)) SELECT * FROM a",
    "PRAGMA optimize",
    "PRAGMA user_version = 1",
    "PRAGMA auto_vacuum = FULL",
    "PRAGMA unknown",
    "ANALYZE",
    "VACUUM",
    "SAVEPOINT a",
    "RELEASE a",
    "nonsense",
    "",
    `WITH a AS (SELECT 'delete') SELECT '${"x".repeat(300_000)}'`,
  ],
};

describe("onlyReads and its callers", () => {
  for (const [kind, statements] of Object.entries(STATEMENTS)) {
    it(`agree on ${kind}`, () => {
      const isRead = kind !== "a possible write";
      for (const sql of statements) {
        const call = pipelineOf([sql, "close"]);
        const subscription = toBytes(JSON.stringify({ sql }));
        assert.deepEqual({
          onlyReads: onlyReads(sql),
          mayBeStale: requestOnlyReads(call),
          mayBeRepeated: !mayCommit(call),
          runsOnFollower: parseFollowerRead(call, false) !== null,
          mayBeLive: orElse(() => readLiveStatement(subscription) !== "", false),
        }, {
          onlyReads: isRead,
          mayBeStale: isRead,
          mayBeRepeated: isRead,
          runsOnFollower: kind === "a query",
          mayBeLive: kind.startsWith("a query"),
        }, sql.slice(0, 100));
      }
    });
  }
});
