import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { describe, it } from "node:test";
import { parseAnswer, requestBytes } from "../server/gateways/api/api_messages.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { HranaStream, SqlCluster } from "./kit/sql_cluster.ts";

/** To the node, a half-closed connection looks like a dead client, but the test can still read. */
async function sendAndHalfClose(url: string, sql: string): Promise<void> {
  const { hostname: host, port } = new URL(url);
  const socket = connect({ host, port: Number(port), allowHalfOpen: true });
  const answer = once(socket, "data");
  const body = JSON.stringify({ requests: [{ type: "execute", stmt: { sql } }] });
  socket.end(requestBytes("POST /v2/pipeline", { body }));
  assert.notEqual(parseAnswer((await answer)[0]).json, null);
}

describe("a SQL client that disconnects", () => {
  it("leaves no queued write and no transaction", { timeout: TEST_TIMEOUT_MS }, async () => {
    // The test times out if an abandoned transaction keeps the write lock.
    const cluster = await SqlCluster.create({ nodeCount: 2, flags: ["--sql-idle-timeout", "10m"] });
    try {
      await cluster.start();
      await cluster.execute("CREATE TABLE t (a)");
      const url = cluster.urlOf(await cluster.follower());
      await sendAndHalfClose(url, "BEGIN IMMEDIATE");
      const holder = new HranaStream(() => url);
      await holder.execute("BEGIN IMMEDIATE");
      await sendAndHalfClose(url, "INSERT INTO t VALUES (1)");
      await holder.execute("COMMIT");
      await cluster.execute("INSERT INTO t VALUES (2)");
      assert.deepEqual(await cluster.execute("SELECT a FROM t"), [["2"]]);
    } finally {
      await cluster.base.dispose();
    }
  });
});
