/** Runs a leader, a follower and a witness with TLS, and sends them SQL as clients would. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { connect } from "node:tls";
import { Raft, type StartOptions } from "../../../mod.ts";
import { splitAtPort } from "../../../src/base/address.ts";
import { joinBytes } from "../../../src/base/bytes.ts";
import { toBytes } from "../../../src/base/checks.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { systemMachine } from "../../../src/adapters/system_machine.ts";
import { SystemUserFiles } from "../../../src/cli/host/system_user_files.ts";
import { securedRuntime } from "../../../src/client/connections/secured_runtime.ts";
import { callNode } from "../../../src/wire/connection/call_node.ts";
import { helloOfClient } from "../../../src/wire/connection/dial.ts";
import { encodeImport } from "../../../src/stores/sql/protocol/sql_call.ts";
import { SQL_REQUEST_BYTES_MAX } from "../../../src/stores/sql/protocol/sql_limits.ts";
import { sqlFetch } from "../../../src/server/sql/sql_fetch.ts";
import { sqlStore } from "../../../src/server/sql/sql_store.ts";
import { FakeHost } from "../../cli/fake_host.ts";
import { runLine } from "../../cli/run_line.ts";
import { type Answer, parseAnswer, requestBytes } from "../gateways/api/api_messages.ts";
import "../../kit/current_sqlite.ts";
import { CLOSE, execute, type Json, skip } from "../../stores/sql/sqlite/child_kit.ts";
import { CallObserver } from "./call_observer.ts";

const WAIT = { timeoutMs: 60_000 };
const API = { host: "127.0.0.1", port: 0, tokens: true };
const PIPELINE = "POST /v2/pipeline";

const once = (sql: string): string => JSON.stringify({ requests: [execute(sql), CLOSE] });
const INSERT = once("INSERT INTO t VALUES (1)");
const codeOf = (reply: Json): string => reply.code ?? reply.results[0].error?.code ?? "ok";

describe("the SQL store's routes", () => {
  const folder = mkdtempSync(join(tmpdir(), "raft-hrana-"));
  const nodes: Raft[] = [];
  const calls = new CallObserver();
  const tokens = { reader: "", writer: "", operator: "" };

  async function tls(words: string): Promise<Json> {
    const files = new SystemUserFiles();
    const host = Object.assign(new FakeHost(), { files, resources: systemMachine });
    const line = ["tls", ...words.split(" "), join(folder, "tls"), "-o", "json"];
    const { exit, output, errors } = await runLine(line, { host });
    assert.equal(exit, 0, errors);
    return JSON.parse(output);
  }

  async function start(more: Partial<StartOptions>): Promise<Raft> {
    const nodeId = nodes.length + 1;
    await tls(`issue ${nodeId} --ca`);
    const node = await Raft.start({
      nodeId,
      clusterName: "prod",
      dataPath: join(folder, `data-${nodeId}`),
      listen: "127.0.0.1:0",
      formation: { kind: "bootstrap" },
      segmentBytes: 64 * 1024,
      electionTimeoutMs: 20_000,
      tls: { directory: join(folder, "tls", `node-${nodeId}`) },
      ...more,
    });
    nodes.push(node);
    await node.ready("leader", WAIT);
    return node;
  }

  /** By default, a writer sends the request to the follower. */
  function send(
    line: string,
    { body = "", token = tokens.writer, node = nodes[1]!, headers = {} } = {},
  ): Promise<Answer> {
    const all = { ...(token !== "" && { authorization: `Bearer ${token}` }), ...headers };
    const ca = readFileSync(join(folder, "tls/ca.crt"), "utf8");
    const socket = connect({ ...splitAtPort(node.apiAddress!)!, ca }, () => {
      socket.write(requestBytes(line, { headers: all, body }));
    });
    const chunks: Uint8Array[] = [];
    socket.on("data", (chunk: Uint8Array) => chunks.push(chunk));
    return new Promise((resolve, reject) => socket.on("error", reject).on("close", resolve))
      .then(() => parseAnswer(joinBytes(chunks)));
  }

  async function assertError(answer: Promise<Answer>, expected: [number, string]): Promise<void> {
    const { status, headers, json } = await answer;
    assert.deepEqual(
      [status, json.code, headers["content-type"], json.error],
      [...expected, "application/json", `${json.code}: ${json.message}`],
    );
  }

  before(async () => {
    if (skip) return;
    await tls("ca --cluster prod --out");
    for (const role of ["reader", "writer", "operator"] as const) {
      tokens[role] = (await tls(`token a-${role} --role ${role} --ca`)).token;
      await tls(`client a-${role} --role ${role} --ca`);
    }
    const { address } = await start({ stateMachine: calls.observe(sqlStore()), api: API });
    const formation = { kind: "join", endpoints: [address], learner: false } as const;
    await start({ stateMachine: sqlStore(), api: API, formation });
    await start({ witness: true, formation });
    assert.equal(codeOf((await send(PIPELINE, { body: once("CREATE TABLE t (a)") })).json), "ok");
  });

  after(async () => {
    await Promise.all(nodes.map((node) => node.stop({ handOver: false })));
    rmSync(folder, { recursive: true });
  });

  it(
    "refuse clients and requests with errors in the format of libSQL clients",
    { skip },
    async () => {
      const { token } = await tls("token gone --role writer --ca");
      await tls(`revoke ${token} --ca`);
      await nodes[1]!.renewCertificate();
      for (const invalid of ["", "x", token]) {
        await assertError(send(PIPELINE, { body: INSERT, token: invalid }), [401, "DENIED"]);
      }
      const fromPage = { body: INSERT, headers: { origin: "https://example.com" } };
      await assertError(send(PIPELINE, fromPage), [403, "DENIED"]);
      await assertError(send("GET /", { headers: { upgrade: "websocket" } }), [404, "BAD_REQUEST"]);
      await assertError(send("GET /v3-protobuf"), [404, "BAD_REQUEST"]);
      await assertError(send("POST /v3/cursor", { body: "null" }), [400, "BAD_REQUEST"]);
      const huge = { headers: { "content-length": "99999999" } };
      await assertError(send(PIPELINE, huge), [413, "REQUEST_TOO_LARGE"]);
      assert.equal((await send("POST /v1/propose")).json.code, "wrong_state_machine");
      assert.equal((await send("GET /v3", { token: "" })).status, 200);
    },
  );

  it("refuse only the writes of a request that may be sent again", { skip }, async () => {
    const reads = ["BEGIN", "SAVEPOINT a", "SELECT 1", "RELEASE a", "COMMIT"].map((sql) =>
      execute(sql)
    );
    const writes = [
      [execute("INSERT INTO t VALUES (1)")],
      [execute("BEGIN"), execute("WITH a AS (SELECT 1) DELETE FROM t")],
      [{ type: "sequence", sql: "SELECT 1; DELETE FROM t" }],
    ];
    for (const headers of [{ "idempotency-key": "once" }, { "user-agent": "Deno/2.8.0" }]) {
      const post = (requests: readonly object[]) =>
        send(PIPELINE, { body: JSON.stringify({ requests: [...requests, CLOSE] }), headers });
      assert.equal(codeOf((await post(reads)).json), "ok");
      for (const requests of writes) await assertError(post(requests), [400, "BAD_REQUEST"]);
    }
  });

  it("apply the caller's role through every node", { skip }, async () => {
    const pages = new Uint8Array(0);
    const empty = encodeImport({ importId: 1, firstPage: 1, pageCount: 1, replaces: true, pages });
    const expected = {
      reader: ["ok", "SQLITE_READONLY", "DENIED"],
      writer: ["ok", "ok", "DENIED"],
      operator: ["ok", "ok", "BAD_REQUEST"],
    };
    for (const role of ["reader", "writer", "operator"] as const) {
      const directory = join(folder, "tls", `a-${role}`);
      const runtime = securedRuntime(await detectRuntime(), { directory });
      for (const node of nodes.slice(0, 3)) {
        const codes: string[] = [];
        for (const request of [toBytes(once("SELECT 1")), toBytes(INSERT), empty]) {
          const { answer } = await callNode(runtime, {
            address: node.address,
            hello: { ...helloOfClient({ clusterId: "", clusterName: "" }), forwarding: "wanted" },
            request: () => ({ type: "call", correlationId: 1, request }),
            connectTimeoutMs: WAIT.timeoutMs,
            ...WAIT,
          });
          assert.ok(answer?.type === "queryAnswer", JSON.stringify(answer));
          codes.push(codeOf(JSON.parse(new TextDecoder().decode(answer.result))));
        }
        assert.deepEqual(codes, expected[role], `${role} at node ${node.nodeId}`);
        if (node.apiAddress === null) continue;
        const { json } = await send(PIPELINE, { body: INSERT, token: tokens[role], node });
        assert.equal(codeOf(json), expected[role][1]);
      }
    }
  });

  it(
    "return a cursor whose stream the same client can continue on any node",
    { skip },
    async () => {
      const skipped = { stmt: { sql: "SELECT 2" }, condition: { type: "ok", step: 1 } };
      const text = '"rows":[],[{"type"],"affected_row_count"],[{';
      const texts = [
        `SELECT -1e999 AS rows UNION ALL SELECT '${text}'`,
        "wrong",
        "SELECT 1 WHERE 0",
      ];
      const steps = [...texts.map((sql) => ({ stmt: { sql } })), skipped];
      const response = await nodes.map(sqlFetch)[2]!("http://raft/v3/cursor", {
        method: "POST",
        body: JSON.stringify({ batch: { steps } }),
      });
      const [, ...entries] = (await response.text()).trim().split("\n").map((one) =>
        JSON.parse(one)
      );
      const types = entries.map(({ type }) => type);
      assert.equal(types.join(), "step_begin,row,row,step_end,step_error,step_begin,step_end");
      assert.equal(entries[2].row[0].value, text);
      assert.equal(entries[1].row[0].value, -Infinity);
      const idle = (await send("POST /v3/cursor", { body: '{"batch":{"steps":[]}}' })).json;
      const begin = JSON.stringify({ baton: idle.baton, requests: [execute("BEGIN")] });
      const { baton } = (await send(PIPELINE, { body: begin })).json;
      const body = JSON.stringify({ baton, requests: [CLOSE] });
      const { status, json } = await send(PIPELINE, { body, token: tokens.operator });
      assert.deepEqual([status, json.baton, codeOf(json)], [200, null, "BATON_INVALID"]);
      assert.equal(codeOf((await send(PIPELINE, { body, node: nodes[0]! })).json), "ok");
    },
  );

  it("handle a request of the maximum size, and a large response", { skip }, async () => {
    const body = once("SELECT hex(zeroblob(7800000))").padEnd(SQL_REQUEST_BYTES_MAX);
    const post = (text: string): Promise<Response> =>
      sqlFetch(nodes[1]!)(new Request("http://raft/v3/pipeline", { method: "POST", body: text }));
    const { results }: Json = await (await post(body)).json();
    assert.equal(results[0].response.result.rows[0][0].value.length, 15_600_000);
    assert.equal((await post(`${body} `)).status, 413);
  });

  it("drop the queued write of a client that has gone, and no other", { skip }, async () => {
    const ca = readFileSync(join(folder, "tls/ca.crt"), "utf8");
    const headers = { authorization: `Bearer ${tokens.writer}` };
    const overHttps = (node: Raft) => (body: string) => {
      const socket = connect({ ...splitAtPort(node.apiAddress!)!, ca }, () => {
        socket.write(requestBytes(PIPELINE, { headers, body }));
      });
      return () => void socket.destroy();
    };
    const withFetch = (body: string) => {
      const stop = new AbortController();
      const init = { method: "POST", body, signal: stop.signal };
      // Programs name the type of the options in this way, which uses the last overload.
      const options: Parameters<typeof sqlFetch>[1] = { consistency: "linearizable" };
      const response = sqlFetch(nodes[1]!, options)("http://raft/v2/pipeline", init);
      return () => (stop.abort(), assert.rejects(response, { name: "AbortError" }));
    };
    await send(PIPELINE, { body: once("CREATE TABLE payments (a)") });
    const begin = JSON.stringify({ requests: [execute("BEGIN IMMEDIATE")] });
    const { baton } = (await send(PIPELINE, { body: begin })).json;
    const kept = send(PIPELINE, { body: once("INSERT INTO payments VALUES ('kept')") });
    await calls.next("kept");
    for (const start of [overHttps(nodes[0]!), overHttps(nodes[1]!), withFetch]) {
      const leave = start(once("INSERT INTO payments VALUES ('abandoned')"));
      const { settled } = await calls.next("abandoned");
      await leave();
      await settled;
    }
    const commit = JSON.stringify({ baton, requests: [execute("COMMIT"), CLOSE] });
    assert.equal(codeOf((await send(PIPELINE, { body: commit })).json), "ok");
    assert.equal(codeOf((await kept).json), "ok");
    const { results } = (await send(PIPELINE, { body: once("SELECT a FROM payments") })).json;
    assert.deepEqual(results[0].response.result.rows, [[{ type: "text", value: "kept" }]]);
  });

  it("are named in the response to an unknown path", { skip }, async () => {
    const { status, json } = await send("POST /v1/sql", { body: INSERT });
    assert.equal(status, 404);
    assert.match(String(json.fix), /\/v2\/pipeline/);
  });

  it("refuse a write with an idempotency key through sqlFetch", { skip }, async () => {
    const statusOf = async (sql: string): Promise<number> => {
      const init = { method: "POST", body: once(sql), headers: { "Idempotency-Key": "order 1" } };
      return (await sqlFetch(nodes[0]!)("http://raft/v2/pipeline", init)).status;
    };
    assert.equal(await statusOf("CREATE TABLE keyed_fetch (a)"), 400);
    assert.equal(await statusOf("SELECT 1"), 200);
  });

  it("are refused by a key-value node", { skip }, async () => {
    const node = await start({ api: API });
    await assertError(send(PIPELINE, { body: INSERT, node }), [501, "BAD_REQUEST"]);
    const init = { method: "POST", body: INSERT };
    const response = await sqlFetch(node.client)("http://raft/v2/pipeline", init);
    assert.equal(codeOf(await response.json()), "BAD_REQUEST");
  });

  it("accept the rest of a transaction on a follower that is stopping", { skip }, async () => {
    const formation = { kind: "join", endpoints: [nodes[0]!.address], learner: true } as const;
    await commitWhileStopping(await start({ stateMachine: sqlStore(), api: API, formation }));
  });

  it("accept the rest of a transaction on a leader that is stopping", { skip }, async () => {
    await commitWhileStopping(nodes[0]!);
  });

  async function commitWhileStopping(node: Raft): Promise<void> {
    const begin = JSON.stringify({ requests: [execute("BEGIN IMMEDIATE")] });
    let { baton } = (await send(PIPELINE, { body: begin, node })).json;
    const stopped = node.stop({ timeoutMs: WAIT.timeoutMs });
    for (const sql of ["INSERT INTO t VALUES (2)", "COMMIT"]) {
      const body = JSON.stringify({ baton, requests: [execute(sql)] });
      const { json } = await send(PIPELINE, { body, node });
      assert.equal(codeOf(json), "ok");
      baton = json.baton;
    }
    await stopped;
  }
});
