/** Tests the connections of CLI commands, which use Bun's native API. */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as net from "node:net";
import { describe, it } from "node:test";
import { nativeDialer } from "../../../src/adapters/bun/bun_dial.ts";
import { NetworkError, type TlsOptions } from "../../../src/base/runtime/runtime.ts";
import { BunNetwork } from "../../../src/adapters/bun/bun_network.ts";
import { readTlsFacts } from "../../../src/adapters/tls/tls_facts.ts";
import { needsOpenSsl } from "../../kit/tools.ts";
import { makeCertificates } from "../test_certificates.ts";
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

describe("a native TLS connection", { skip: runningRuntime !== "bun" || needsOpenSsl() }, () => {
  /** Returns the name of the accepted server, or the code of the error. */
  async function dialTls(server: TlsOptions | undefined, tls: TlsOptions): Promise<string> {
    const { port, close } = await new BunNetwork().listen({
      host,
      port: 0,
      ...server && { tls: server },
      onConnection: (stream) => stream.start({ data: () => stream.close(), closed: () => {} }),
    });
    try {
      const stream = await nativeDialer(cancelable)({ host, port, timeoutMs, tls });
      stream.destroy();
      return stream.certificate!.commonName;
    } catch (error) {
      return (error as NetworkError).code;
    } finally {
      await close();
    }
  }

  it("accepts a trusted server by its address, its name or a wildcard", async () => {
    const [server, wild, client] = makeCertificates(["server", "*.nodes.example", "client"]);
    assert.equal(await dialTls(server, client!), "server");
    assert.equal(await dialTls(server, { ...client!, serverName: "server." }), "server");
    const serverName = "one.nodes.example";
    assert.equal(await dialTls(wild, { ...client!, serverName }), "*.nodes.example");
  });

  it("leaves every other server to node:tls, which explains the failure", async () => {
    const [server, client] = makeCertificates(["server", "client"]) as [TlsOptions, TlsOptions];
    const [stranger] = makeCertificates(["server"]);
    const outcomes = [
      await dialTls(stranger, client),
      await dialTls(server, { ...client, serverName: "other" }),
      await dialTls(server, { ...client, serverName: "127.0.0.2" }),
      await dialTls(server, { ...client, revoked: readTlsFacts(server).own.ids! }),
      await dialTls(undefined, client),
    ];
    assert.deepEqual(outcomes, Array(5).fill("ECANCELABLE"));
  });
});
