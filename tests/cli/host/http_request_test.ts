import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { servePages } from "../../../src/server/pages/page_server.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { requestHttp } from "../../../src/cli/host/http_request.ts";

describe("requestHttp", () => {
  it("sends the given headers", async () => {
    const host = "127.0.0.1";
    const server = await servePages({ host, port: 0 }, {
      ...await detectRuntime(),
      respond: (_, { authorization }) =>
        Promise.resolve({ status: 200, contentType: "text/plain", body: authorization }),
    });
    const headers = { authorization: "token" };
    const limits = { timeoutMs: 60_000, bytesMax: 100 };
    const reply = await requestHttp({ host, port: server.port, path: "/", headers, ...limits })
      .finally(() => server.close());
    assert.deepEqual(reply, { status: 200, text: "token" });
  });
});
