import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { sleep } from "../../../../src/base/runtime/next_turn.ts";
import {
  SQL_ROUTES,
  sqlResponse,
  type SqlRoutes,
} from "../../../../src/server/gateways/api/sql_requests.ts";
import { preloadApiPort } from "../../../../src/server/library/gateways.ts";
import { startNode } from "../../../../src/tools/simulator/cluster/running_node.ts";
import { serveHrana } from "../../../../src/server/sql/hrana_routes.ts";
import { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import { CountingWorld } from "../../../client/counting_world.ts";
import { simulatedOptions } from "../../node/simulated_options.ts";
import { type Answer, parseAnswer, requestBytes } from "./api_messages.ts";

await preloadApiPort();

const BODY = JSON.stringify({ requests: [{ type: "execute", stmt: { sql: "SELECT 1" } }] });

/** A node whose start succeeds or fails after `startMs`. */
async function startSlowly(startMs: number, { fails = false } = {}) {
  const run = new CountingWorld(1);
  const runtime = run.machines[0]!.boot();
  const { network } = run.world.addMachine("driver").boot();
  const servedPaths: string[] = [];
  const routes: SqlRoutes = (request, cluster) => {
    const isRejected = request.signal === undefined;
    if (isRejected) return serveHrana(request, cluster);
    servedPaths.push(request.path);
    return Promise.resolve(sqlResponse(200, request.body));
  };
  startNode(
    runtime,
    simulatedOptions(1, {
      api: { host: "0.0.0.0", port: 8238 },
      stateMachine: Object.assign(new KeyValueStore(), { [SQL_ROUTES]: routes }),
      beforeListen: async () => {
        await sleep(runtime.clock, startMs);
        if (fails) throw new Error("The start failed");
      },
    }),
  ).catch(() => assert.ok(fails));
  await run.run(100);

  async function send(line: string) {
    const stream = await run.settle(network.connect({ host: "n1", port: 8238, timeoutMs: 1_000 }));
    const responses: Answer[] = [];
    stream.start({ data: (chunk) => responses.push(parseAnswer(chunk)!), closed: () => {} });
    stream.write(requestBytes(line, line.startsWith("POST") ? { body: BODY } : {}));
    await run.run(100);
    return { stream, responses };
  }
  return { run, send, servedPaths };
}

describe("the HTTP API of a starting node", () => {
  it("serves waiting SQL requests after the start, unless their client has gone", async () => {
    const { run, send, servedPaths } = await startSlowly(55_000);
    const { responses } = await send("POST /v2/pipeline");
    await send("POST /stale//v3/pipeline");
    (await send("POST /v3/cursor")).stream.destroy();
    for (const path of ["/readyz", "/health", "/v1/kv/a", "/other"]) {
      assert.equal((await send(`GET ${path}`)).responses[0]?.status, 503, path);
    }
    await run.run(56_000);
    assert.equal(responses[0]?.body, BODY);
    assert.deepEqual(servedPaths, ["/v2/pipeline", "/stale//v3/pipeline"]);
  });

  it("fails a SQL request after 60 seconds, and keeps its stream usable", async () => {
    const { run, send, servedPaths } = await startSlowly(62_000);
    const { responses } = await send("POST /v2/pipeline");
    await run.run(59_000);
    assert.equal(responses.length, 0);
    await run.run(5_000);
    assert.equal(responses[0]?.json.results[0].error.code, "UNAVAILABLE");
    assert.deepEqual(servedPaths, []);
  });

  it("fails a waiting SQL request as soon as the start fails", async () => {
    const { run, send } = await startSlowly(1_000, { fails: true });
    const { responses } = await send("POST /v2/pipeline");
    assert.equal(responses.length, 0);
    await run.run(2_000);
    assert.equal(responses[0]?.json.results[0].error.code, "UNAVAILABLE");
  });
});
