/** `subscribeSql` and its HTTP route, on a real leader and follower with SQLite. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import "../../kit/current_sqlite.ts";
import { Raft, RaftClient } from "../../../mod.ts";
import { type SqlStatement, sqlStore, subscribeSql } from "../../../src/server/sql/mod.ts";
import { findFreePorts } from "../../e2e/kit/free_ports.ts";
import { skip } from "../../stores/sql/sqlite/child_kit.ts";

const patient = { timeoutMs: 60_000 };
type Target = Raft | RaftClient;

async function firstRow(target: Target, statement: SqlStatement): Promise<unknown> {
  for await (const { rows } of subscribeSql(target, statement, patient)) return rows[0];
  assert.fail("the subscription ended without a result");
}

async function checkValues(target: Target): Promise<void> {
  const values = [null, 1.5, "é\n", 2n ** 60n, Uint8Array.of(0, 255)];
  for (const field of ["args", "params", "parameters"]) {
    assert.deepEqual(
      await firstRow(target, { sql: "SELECT ?, ?, ?, ?, ?", [field]: values }),
      values,
    );
  }
  const named = { sql: "SELECT :a, @b LIMIT $c", args: { a: true, b: new Date(5), c: 1 } };
  assert.deepEqual(await firstRow(target, named), [1, 5]);
  assert.deepEqual(await firstRow(target, "/**/ WITH c AS (SELECT 'delete;') SELECT * FROM c;"), [
    "delete;",
  ]);
}

async function checkRefusals(target: Target): Promise<void> {
  const invalid = [
    "",
    "DELETE FROM t RETURNING *",
    "WITH c AS (SELECT 1) INSERT INTO t SELECT * FROM c",
    "SELECT 1; SELECT 2",
    "BEGIN",
    "PRAGMA user_version",
    "SELECT * FROM missing",
    "SELECT ?",
    { sql: "SELECT ?", args: [undefined] },
    { sql: "SELECT ?", args: [2n ** 64n] },
    null as never,
  ];
  for (const statement of invalid) {
    await assert.rejects(firstRow(target, statement), { code: "invalid_request" });
  }
  for (
    const sql of ["SELECT zeroblob(8e5)", `SELECT '${"x".repeat(3e5)}'`]
  ) {
    await assert.rejects(firstRow(target, sql), { code: "too_large" });
  }
}

async function checkChanges(targets: Target[], url: string): Promise<void> {
  const run = async (sql: string) => {
    const body = JSON.stringify({ requests: [{ type: "sequence", sql }, { type: "close" }] });
    const response = await fetch(`${url}/v2/pipeline`, { method: "POST", body });
    assert.equal((await response.json()).results[0].type, "ok");
  };
  const all = targets.map((target) => subscribeSql(target, "SELECT * FROM t", patient));
  const steps = {
    "CREATE TABLE t (a)": { columns: ["a"], rows: [] },
    "CREATE TABLE other (a); INSERT INTO t VALUES (1)": { columns: ["a"], rows: [[1]] },
    "VACUUM; ALTER TABLE t ADD b": { columns: ["a", "b"], rows: [[1, null]] },
  };
  for (const [sql, result] of Object.entries(steps)) {
    await run(sql);
    for (const live of all) assert.deepEqual((await live.next()).value, result);
  }
  const events = await fetch(`${url}/v1/subscribe/sql?input={"sql":"SELECT a FROM t"}`);
  await run("DROP TABLE t");
  for (const live of all) await assert.rejects(live.next(), { code: "invalid_request" });
  const [first, last] = [...(await events.text()).matchAll(/^data: (.*)/gm)].map(([, data]) =>
    JSON.parse(data!)
  );
  assert.deepEqual(first.result.rows, [[{ type: "integer", value: "1" }]]);
  assert.equal(last.status, 400);
}

/** Stops a node while the request of an `EventSource` is waiting. */
async function checkStop(node: Raft): Promise<void> {
  const headers = "HTTP/1.1\r\nhost: localhost\r\naccept: text/event-stream\r\n\r\n";
  const socket = connect(Number(node.apiAddress!.split(":")[1]), "127.0.0.1").setEncoding("utf8");
  let received = "";
  socket.on("data", (text) => received += text);
  // The response to the probe shows that the node has both requests.
  socket.write(`GET /readyz ${headers}GET /v1/subscribe/sql?input="SELECT%201" ${headers}`);
  await once(socket, "data");
  await Promise.all([once(socket, "close"), node.stop()]);
  assert.equal(received.match(/HTTP\/1\.1 \d+/g)?.[1], "HTTP/1.1 200");
  assert.match(received, /event: problem\ndata: .*"code":"shutdown"/);
}

describe("subscribeSql", () => {
  it(
    "follows changes, converts values and refuses other statements",
    { skip, timeout: 300_000 },
    async () => {
      const folder = mkdtempSync(join(tmpdir(), "raft-live-sql-"));
      const ports = await findFreePorts(4);
      const peers = [1, 2].map((id) => ({ id, address: `127.0.0.1:${ports[id - 1]}` }));
      const nodes = await Promise.all(peers.map(({ id }) =>
        Raft.start({
          nodeId: id,
          dataPath: join(folder, `${id}`),
          formation: { kind: "peers", peers },
          api: { host: "127.0.0.1", port: ports[id + 1]! },
          stateMachine: sqlStore(),
        })
      ));
      const client = new RaftClient({ endpoints: peers.map(({ address }) => address) });
      try {
        await Promise.all(nodes.map((node) => node.ready()));
        for (const node of nodes) await checkValues(node);
        for (const node of nodes) await checkRefusals(node);
        await checkChanges([...nodes, client], `http://127.0.0.1:${ports[2]}`);

        // This node never serves the query, and drains its connections when it stops.
        await using learner = await Raft.start({
          nodeId: 3,
          dataPath: join(folder, "3"),
          listen: "127.0.0.1:0",
          formation: { kind: "join", endpoints: [peers[0]!.address], learner: true },
          api: { host: "127.0.0.1", port: 0 },
          stateMachine: sqlStore({ followerReads: false }),
        });
        await learner.ready();
        await checkStop(learner);
        // Without another voter, a node stops at once.
        const follower = nodes.find((node) => !node.isLeader)!;
        await nodes.find((node) => node !== follower)!.stop({ handOver: false });
        await checkStop(follower);
      } finally {
        client.close();
        await Promise.all(nodes.map((node) => node.stop()));
        rmSync(folder, { recursive: true });
      }
    },
  );
});
