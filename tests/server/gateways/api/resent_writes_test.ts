/** Tests that the gateways for keys refuse a write that could be applied twice. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { detectRuntime, Raft } from "../../../../mod.ts";
import { splitAtPort } from "../../../../src/base/address.ts";
import { joinBytes } from "../../../../src/base/bytes.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";
import { parseAnswer, requestBytes } from "./api_messages.ts";

const { network } = await detectRuntime();

const DENO = { "user-agent": "Deno/2.9.5" };
const KEY = { "idempotency-key": "once" };

async function statusOf(address: string, request: Uint8Array): Promise<number> {
  const stream = await network.connect({ ...splitAtPort(address)!, timeoutMs: 30_000 });
  const chunks: Uint8Array[] = [];
  await new Promise((closed) => {
    stream.start({ data: (chunk) => void chunks.push(chunk.slice()), closed });
    stream.write(request);
  });
  return parseAnswer(joinBytes(chunks)).status;
}

describe("a write that its client may resend", () => {
  it("is refused unless the node can apply it once", async () => {
    using folder = temporaryFolder();
    await using node = await Raft.start({
      nodeId: 1,
      dataPath: folder.path,
      listen: "127.0.0.1:0",
      formation: { kind: "bootstrap" },
      segmentBytes: 65_536,
      api: { host: "127.0.0.1", port: 0 },
      etcd: { host: "127.0.0.1", port: 0 },
    });
    await node.ready("leader");
    const increment = "POST /v1/increment/count";
    const etcdKey = { key: btoa("a") };
    const cases: readonly [line: string, headers: object, body: object | null, status: number][] = [
      [increment, { "user-agent": "Deno/2.7.5" }, null, 200],
      [increment, { "user-agent": "Deno/2.7.6" }, null, 400],
      [increment, DENO, null, 400],
      [increment, { "user-agent": "Deno/2.9.6" }, null, 200],
      [increment, { "user-agent": "Bun/2.8.0" }, null, 200],
      [increment, { ...DENO, ...KEY }, null, 200],
      ["DELETE /v1/kv/count", DENO, null, 400],
      ["POST /v1/leases?ttl=1h", DENO, null, 400],
      ["POST /v1/leases/1", DENO, null, 409],
      ["GET /v1/kv/count", DENO, null, 200],
      ["POST /v1/txn", DENO, { then: [{ get: "count" }] }, 200],
      ["POST /v1/txn", DENO, { then: [{ delete: "count" }] }, 400],
      ["POST /v3/kv/put", {}, etcdKey, 200],
      ["POST /v3/kv/put", DENO, etcdKey, 400],
      ["POST /v3/kv/put", KEY, etcdKey, 400],
      ["POST /v3/kv/txn", DENO, { success: [{ requestRange: etcdKey }] }, 200],
      ["POST /v3/kv/txn", DENO, { failure: [{ requestDeleteRange: etcdKey }] }, 400],
    ];
    for (const [line, headers, json, status] of cases) {
      const address = line.includes("/v3/") ? node.etcdAddress! : node.apiAddress!;
      const body = json === null ? "" : JSON.stringify(json);
      const request = requestBytes(line, { headers: { ...headers }, body });
      assert.equal(await statusOf(address, request), status, `${line} ${JSON.stringify(headers)}`);
    }
    const streamed = "PUT /v1/kv/b HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: close\r\n" +
      "user-agent: Deno/2.9.5\r\ntransfer-encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n";
    assert.equal(await statusOf(node.apiAddress!, new TextEncoder().encode(streamed)), 201);
  });
});
