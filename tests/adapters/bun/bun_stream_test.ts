/** Tests which connections use Bun's native sockets, and how they close. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import * as net from "node:net";
import process from "node:process";
import { describe, it } from "node:test";
import * as tls from "node:tls";
import { BunStream } from "../../../src/adapters/bun/bun_stream.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import type { TlsOptions } from "../../../src/base/runtime/runtime.ts";
import { TestAuthority } from "../../e2e/kit/certificates.ts";
import { runningRuntime } from "../real_harness.ts";

const HOST = "127.0.0.1";

/** Larger than the kernel's receive buffer, and smaller than its send buffer. */
const REPLY_BYTES = 1 << 20;

/** Returns how many bytes a client receives if it starts reading after the server has closed. */
async function readLate(own: TlsOptions | null): Promise<number> {
  let closed = (): void => {};
  const isClosed = new Promise<void>((resolve) => closed = resolve);
  const { network } = await detectRuntime();
  const listener = await network.listen({
    host: HOST,
    port: 0,
    hearsRefused: true,
    ...own && { tls: own },
    onConnection(stream) {
      const data = (): void => {
        stream.write(new Uint8Array(REPLY_BYTES));
        stream.close();
        // A stopping node closes its listener, and then destroys its closing connections.
        void listener.close().then(() => stream.destroy());
      };
      stream.start({ data, closed });
    },
  });
  const to = { host: HOST, port: listener.port };
  const socket = own === null ? net.connect(to) : tls.connect({ ...to, ca: own.ca });
  socket.write("?");
  await isClosed;
  let bytes = 0;
  socket.on("data", (chunk) => bytes += chunk.length);
  await once(socket, "end");
  return bytes;
}

/** Resets a connection before this process accepts it, and waits until the stream closes. */
async function acceptReset(own: TlsOptions | null): Promise<void> {
  let closed = (): void => {};
  const isClosed = new Promise<void>((resolve) => closed = resolve);
  const listener = await (await detectRuntime()).network.listen({
    host: HOST,
    port: 0,
    hearsRefused: true,
    ...own && { tls: own },
    onConnection: (stream) => stream.start({ data: () => {}, closed }),
  });
  const dial = `require("node:net").connect(${listener.port}, "${HOST}")`;
  execFileSync(process.execPath, [
    "-e",
    `const s = ${dial}.on("connect", () => s.resetAndDestroy())`,
  ]);
  await isClosed;
  await listener.close();
}

describe("BunStream", () => {
  const skip = (runningRuntime !== "bun" || process.platform !== "linux") &&
    "only for Bun on Linux";

  it(
    "handles the connections that the runtime dials, and does not affect other node:net sockets in the process",
    { skip },
    async () => {
      const server = net.createServer((socket) => socket.end("early"));
      await once(server.listen(0, HOST), "listening");
      const to = { host: HOST, port: (server.address() as net.AddressInfo).port };
      const stream = await (await detectRuntime()).network.connect({ ...to, timeoutMs: 60_000 });
      assert.ok(stream instanceof BunStream, "is this Bun version one of the tested versions?");
      const other = net.connect(to);
      assert.equal(String(await once(other, "data")), "early");
      other.destroy();
      let text = "";
      const data = (chunk: Uint8Array): void => void (text += new TextDecoder().decode(chunk));
      assert.equal(await new Promise((closed) => stream.start({ data, closed })), null);
      assert.equal(text, "early");
      await once(server.close(), "close");
    },
  );

  it("handles dialed TLS connections, and keeps early data in order", { skip }, async () => {
    const authority = await TestAuthority.create();
    const own = await authority.issue({ name: "node-1", isForServers: true, hosts: [HOST] });
    const server = tls.createServer({ cert: own.certificate, key: own.key });
    await once(server.listen(0, HOST), "listening");
    const to = { host: HOST, port: (server.address() as net.AddressInfo).port };
    const accepted = once(server, "secureConnection");
    const { network } = await detectRuntime();
    const stream = await network.connect({ ...to, tls: own, timeoutMs: 60_000 });
    assert.ok(stream instanceof BunStream);
    assert.equal(stream.certificate?.commonName, "node-1");
    const [socket] = await accepted as [tls.TLSSocket];
    // The first record pauses the stream, but Bun still delivers those that it has decrypted.
    stream.received(Uint8Array.of(1));
    stream.received(Uint8Array.of(2));
    socket.end(Uint8Array.of(3));
    const received: number[] = [];
    const data = (chunk: Uint8Array): void => void received.push(...chunk);
    assert.equal(await new Promise((closed) => stream.start({ data, closed })), null);
    assert.deepEqual(received, [1, 2, 3]);
    await once(server.close(), "close");
  });

  it("sends no reset if destroyed right after connecting", { skip }, async () => {
    const server = net.createServer();
    await once(server.listen(0, HOST), "listening");
    const to = { host: HOST, port: (server.address() as net.AddressInfo).port };
    const accepted = once(server, "connection");
    const stream = await (await detectRuntime()).network.connect({ ...to, timeoutMs: 60_000 });
    const [socket] = await accepted as [net.Socket];
    const closed = new Promise((closed) => stream.start({ data: () => {}, closed }));
    stream.write(new Uint8Array(10));
    stream.destroy();
    let bytes = 0;
    await once(socket.on("data", (chunk) => bytes += chunk.length), "end");
    assert.deepEqual([bytes, await closed], [10, null]);
    await once(server.close(), "close");
  });

  it("frees its unsent data when the connection ends", { skip }, async () => {
    const server = net.createServer((socket) =>
      socket.once("data", () => socket.resetAndDestroy())
    );
    await once(server.listen(0, HOST), "listening");
    const to = { host: HOST, port: (server.address() as net.AddressInfo).port };
    const stream = await (await detectRuntime()).network.connect({ ...to, timeoutMs: 60_000 });
    const closed = new Promise((closed) => stream.start({ data: () => {}, closed }));
    assert.equal(stream.write(new Uint8Array(32 * REPLY_BYTES)), false);
    await closed;
    assert.equal(stream.writeBufferedBytes, 0);
    await once(server.close(), "close");
  });

  it("handles a connection that is reset before accept", { skip }, () => acceptReset(null));

  it("handles a reset before accept on a TLS listener", { skip }, async () => {
    const authority = await TestAuthority.create();
    await acceptReset(await authority.issue({ name: "node-1", isForServers: true }));
  });

  it("delivers all data to a slow reader after the writer has closed", { skip }, async () => {
    const own = await (await TestAuthority.create()).issue({ name: "node-1", isForServers: true });
    const received = await Promise.all([readLate(null), readLate(own)]);
    assert.deepEqual(received, [REPLY_BYTES, REPLY_BYTES]);
  });
});
