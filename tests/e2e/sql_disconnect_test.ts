import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { describe, it } from "node:test";
import { parseAnswer, requestBytes } from "../server/gateways/api/api_messages.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { HranaStream, SqlCluster } from "./kit/sql_cluster.ts";

describe("a SQL client that disconnects while its transaction is queued", () => {
  it("does not keep the write lock", { timeout: TEST_TIMEOUT_MS }, async () => {
    const cluster = await SqlCluster.create({ nodeCount: 2 });
    try {
      await cluster.start();
      const url = cluster.urlOf(await cluster.follower());
      const holder = new HranaStream(() => url);
      await holder.execute("BEGIN");
      // To the node, a half-closed connection looks like a dead client, but the test can still read.
      const { hostname: host, port } = new URL(url);
      const socket = connect({ host, port: Number(port), allowHalfOpen: true });
      const answer = once(socket, "data");
      const body = JSON.stringify({ requests: [{ type: "execute", stmt: { sql: "BEGIN" } }] });
      await once(socket.end(requestBytes("POST /v2/pipeline", { body })), "finish");
      await holder.execute("CREATE TABLE t (a)");
      await holder.execute("COMMIT");
      const { baton } = parseAnswer((await answer)[0]).json;
      const requests = [{ type: "execute", stmt: { sql: "COMMIT" } }];
      const next = { method: "POST", body: JSON.stringify({ baton, requests }) };
      const { results } = await (await fetch(`${url}/v2/pipeline`, next)).json();
      assert.equal(results[0].error.code, "STREAM_EXPIRED");
    } finally {
      await cluster.base.dispose();
    }
  });
});
