/** Tests the connections of CLI commands, which use Bun's native API. */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as net from "node:net";
import { describe, it } from "node:test";
import { nativeDialer } from "../../../../src/base/runtime/bun/bun_dial.ts";
import { NetworkError } from "../../../../src/base/runtime/runtime.ts";
import { runningRuntime } from "../real_harness.ts";

const host = "127.0.0.1";
const timeoutMs = 60_000;

const cancelable = () => Promise.reject(new NetworkError("ECANCELABLE", "node:net was used"));

async function listen(): Promise<{ readonly server: net.Server; readonly port: number }> {
  const server = net.createServer((socket) => socket.pipe(socket)).listen(0, host);
  await once(server, "listening");
  return { server, port: (server.address() as net.AddressInfo).port };
}

describe("a native connection attempt", { skip: runningRuntime !== "bun" }, () => {
  it("reports a refusal with its code, and the next attempt is native too", async () => {
    const { server, port } = await listen();
    await once(server.close(), "close");
    const dial = nativeDialer(cancelable);
    await assert.rejects(dial({ host, port, timeoutMs }), { code: "ECONNREFUSED" });
    await assert.rejects(dial({ host, port, timeoutMs }), { code: "ECONNREFUSED" });
  });

  it("is closed if it succeeds after an abort, and the next attempt is cancelable", async () => {
    const { server, port } = await listen();
    const closed = once(server, "connection").then(([socket]) => once(socket, "close"));
    const dial = nativeDialer(cancelable);
    const ending = new AbortController();
    const attempt = dial({ host, port, timeoutMs, signal: ending.signal });
    ending.abort();
    try {
      await assert.rejects(attempt, { code: "ECANCELED" });
      await closed;
      await assert.rejects(dial({ host, port, timeoutMs }), { code: "ECANCELABLE" });
    } finally {
      server.close();
    }
  });
});
