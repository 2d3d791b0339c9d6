/** Reads on followers and stale reads, on one real cluster. Each test continues the previous one. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { childrenOf } from "../../scripts/bench/processes.ts";
import { sqlFetch } from "../../src/server/sql/mod.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { assertExit, type Json } from "./kit/run_raft.ts";
import { HranaStream, SqlCluster } from "./kit/sql_cluster.ts";
import type { TestNode } from "./kit/test_node.ts";

const options = { timeout: TEST_TIMEOUT_MS };
const COUNT = "SELECT count(*) FROM t";
const FOREVER = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n";

describe("SQL on a follower", () => {
  let cluster: SqlCluster;
  const streamAt = (node: TestNode, path = "") => new HranaStream(() => cluster.urlOf(node) + path);
  const runStale = (sql: string, level = "stale", ...flags: string[]) =>
    cluster.base.run(["sql", sql, "--consistency", level, ...flags]);
  const list = async (): Promise<Json[]> =>
    JSON.parse((await cluster.base.run(["sql", "ps", "-o", "json"])).stdout).items;
  const runningOn = ({ id }: TestNode): Promise<Json> =>
    eventually({
      what: `a read on node ${id}`,
      look: async () =>
        (await list()).find((one) => one.node === id && one.state === "running") ?? null,
    });
  /** A follower forwards reads while its processes start. */
  const warmFollower = async (): Promise<TestNode> => {
    const node = await cluster.follower();
    const look = async () => {
      await streamAt(node).execute(COUNT);
      return childrenOf(node.process.pid).length >= 2 || null;
    };
    await eventually({ what: "a reader on the follower", look });
    return node;
  };

  before(async () => {
    cluster = await SqlCluster.create();
    await cluster.start();
    await cluster.execute("CREATE TABLE t (a)");
  }, options);

  after(() => cluster.base.dispose(), options);

  it("starts no process for writes and transactions", options, async () => {
    const node = await cluster.follower();
    const stream = streamAt(node);
    for (const sql of ["DELETE FROM t", "BEGIN", COUNT, "COMMIT"]) await stream.execute(sql);
    await stream.close();
    assert.deepEqual(childrenOf(node.process.pid), []);
  });

  it("sees each commit, and keeps the counters of its stream", options, async () => {
    const stream = streamAt(await warmFollower());
    for (let count = 1; count <= 20; count += 1) {
      await stream.execute("INSERT INTO t VALUES (1)");
      const rows = await stream.execute("SELECT count(*), last_insert_rowid() FROM t");
      assert.deepEqual(rows, [[`${count}`, `${count}`]]);
    }
  });

  it("is listed, killed and cancelled", options, async () => {
    const node = await warmFollower();
    const stream = streamAt(node);
    const killed = assert.rejects(stream.execute(FOREVER), { code: "KILLED" });
    assertExit(await cluster.base.run(["sql", "kill", (await runningOn(node)).id]), 0);
    await killed;
    const cancelled = assert.rejects(stream.execute(FOREVER));
    await runningOn(node);
    stream.disconnect();
    await cancelled;
    await eventually({ what: "no request", look: async () => (await list()).length === 0 || null });
  });

  it("does not delay a takeover, and continues on the new leader", options, async () => {
    const node = await warmFollower();
    const killed = assert.rejects(streamAt(node).execute(FOREVER), { code: "KILLED" });
    const first = await runningOn(node);
    await cluster.lead(node);
    await cluster.execute("UPDATE t SET a = 2");
    const second = await runningOn(node);
    assert.notEqual(second.id, first.id);
    assertExit(await cluster.base.run(["sql", "kill", second.id]), 0);
    await killed;
  });

  it(
    "refuses writes at /stale/ on every node, but raft sql sends them to the leader",
    options,
    async () => {
      for (const node of cluster.base.nodes) {
        const stream = streamAt(node, "/stale");
        await assert.rejects(stream.execute("DELETE FROM t"), { code: "SQLITE_READONLY" });
        await stream.execute("BEGIN IMMEDIATE");
        await assert.rejects(stream.execute("DELETE FROM t"), { code: "SQLITE_READONLY" });
        await stream.execute("COMMIT");
      }
      const { stdout } = await runStale(`${COUNT}; INSERT INTO t VALUES (3); ${COUNT}`);
      assert.equal(stdout, "20\n21\n");
    },
  );

  it("is off with --sql-follower-reads off", options, async () => {
    const node = await cluster.follower();
    await node.stop();
    await cluster.start(["--sql-follower-reads", "off"]);
    for (const path of ["", "/stale"]) {
      assert.deepEqual(await streamAt(node, path).execute(COUNT), [["21"]]);
    }
    assert.deepEqual(childrenOf(node.process.pid), []);
  });

  it("answers stale reads without a quorum, also after a restart", options, async () => {
    const node = await cluster.leader();
    await Promise.all(cluster.base.others(node).map((other) => other.kill()));
    const fetchStale = async (sql: string): Promise<Json> => {
      const body = JSON.stringify({ requests: [{ type: "execute", stmt: { sql } }] });
      const send = sqlFetch(cluster.client, { consistency: "stale" });
      return (await (await send("http://raft/v2/pipeline", { method: "POST", body })).json())
        .results[0];
    };
    const checkReads = async (): Promise<void> => {
      assert.deepEqual(await streamAt(node, "/stale").execute(COUNT), [["21"]]);
      assert.equal((await runStale(`PRAGMA foreign_keys = ON; ${COUNT}`)).stdout, "21\n");
      assert.equal((await fetchStale(COUNT)).response.result.rows[0][0].value, "21");
      assert.equal((await fetchStale("DELETE FROM t")).error.code, "SQLITE_READONLY");
      assertExit(await runStale(COUNT, "stale:1ms", "--timeout", "2s"), 6);
    };
    await checkReads();
    assert.equal((await runStale(COUNT, "stale:1h")).stdout, "21\n");
    await node.stop();
    await node.start([
      "--store",
      "sql",
      "--api",
      new URL(cluster.urlOf(node)).host,
      "--sql-timeout",
      "2s",
    ]);
    await checkReads();
    await assert.rejects(streamAt(node, "/stale").execute(FOREVER), { code: "STATEMENT_TIMEOUT" });
  });
});
