import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import "../../../kit/current_sqlite.ts";
import { seedsOf } from "../../../kit/slice.ts";
import { CLOSE, skip, summary, withChild } from "../sqlite/child_kit.ts";
import { compareWithSqlite } from "./compare_with_sqlite.ts";
import { onProcesses, withCluster } from "./targets.ts";

const options = { skip, timeout: 600_000 };

/** In this seed, a new connection changes a full-text index under `defer_foreign_keys`. */
const KEPT_SEEDS = [161097];

describe("a stream", () => {
  const folder = mkdtempSync(join(tmpdir(), "raft-comparison-"));
  after(() => rmSync(folder, { recursive: true }));

  it(
    "matches a SQLite connection while it moves between processes",
    options,
    withChild(async (child, { start }) => {
      const target = onProcesses([child, start()]);
      for (const seed of [...KEPT_SEEDS, ...seedsOf({ whole: 500, slice: 50 })]) {
        await compareWithSqlite(seed, target, join(folder, "processes.db"));
      }
    }),
  );

  it("matches a SQLite connection on a cluster whose leader changes", options, async () => {
    const followerReplies = await withCluster(join(folder, "seeds"), async (target) => {
      for (const seed of seedsOf({ whole: 10, slice: 2 })) {
        await compareWithSqlite(seed, target, join(folder, "cluster.db"));
      }
      // A follower forwards reads while its processes start.
      const send = target.openStream();
      for (let count = 0; count < 100; count += 1) {
        assert.equal(summary((await send([`SELECT ${count}`]))[0]), `${count}`);
      }
    });
    assert.ok(followerReplies > 0, "the embedded follower has run no read");
  });

  it(
    "sees new statistics and a new data_version after another stream's commit",
    options,
    async () => {
      await withCluster(join(folder, "others"), async (target) => {
        const run = async (...list: string[]) =>
          summary((await target.openStream()([...list, CLOSE])).at(-2));
        const version = await run("PRAGMA data_version");
        await run(
          "CREATE TABLE t (a, b)",
          "CREATE INDEX by_a ON t (a)",
          "CREATE INDEX by_b ON t (b)",
        );
        const rounds = [
          ["i, 1", 20, ["ANALYZE"], /by_a/],
          ["1, i", 200, ["BEGIN", "ANALYZE", "COMMIT"], /by_b/],
          ["i, 1", 20_000, ["PRAGMA optimize"], /by_a/],
        ] as const;
        for (const [values, count, statements, index] of rounds) {
          await run(
            "DELETE FROM t",
            `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})
          INSERT INTO t SELECT ${values} FROM n`,
          );
          const plan = "EXPLAIN QUERY PLAN SELECT * FROM t WHERE a = 1 AND b = 1";
          const send = target.openStream();
          for (const sql of statements) {
            await run(plan);
            await send([sql]);
          }
          assert.match(await run(plan), index);
        }
        await target.changeLeader();
        assert.notEqual(await run("PRAGMA data_version"), version);
      });
    },
  );
});
