/** Accepted connections that close or are half-closed, on real sockets with and without TLS. */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as net from "node:net";
import { describe, it } from "node:test";
import * as tls from "node:tls";
import { UNREAD_MS_MAX } from "../../../src/base/limits.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import type { ByteStream } from "../../../src/base/runtime/runtime.ts";
import { LINGER_MS } from "../../../src/adapters/tcp/linger.ts";
import {
  acceptedConnections,
  readConnectionTables,
} from "../../../src/adapters/tcp/stalled_connections.ts";
import { TestAuthority } from "../../e2e/kit/certificates.ts";
import { elapse, eventually } from "../../e2e/kit/eventually.ts";

/** More than the socket buffers hold. */
const LARGE_BYTES = 12 * 1024 * 1024;
const host = "127.0.0.1";
const { network } = await detectRuntime();
const own = await (await TestAuthority.create()).issue({ name: "node-1", isForServers: true });

interface Case {
  readonly bytes: number;
  /** The server responds after the request or after the client's FIN, or never calls `close`. */
  readonly server: "closes" | "awaits FIN" | "stays open";
  readonly client?: "half-closes" | "keeps sending";
}

/** On Deno, a paused TLS socket keeps reading unless its TCP handle is stopped too. */
function stopReading(socket: net.Socket): () => void {
  const { _handle } = socket as { _handle?: { _parent?: { readStop(): void; readStart(): void } } };
  const source = "Deno" in globalThis ? _handle?._parent : undefined;
  socket.pause();
  source?.readStop();
  return () => {
    source?.readStart();
    socket.resume();
  };
}

/** Sends a request, and returns the client's socket, which does not read yet. */
async function request(isSecure: boolean, { bytes, server, client }: Case) {
  const state = { hasResponded: false, isClosed: false };
  const onConnection = (stream: ByteStream): void => {
    const respond = (): void => {
      state.hasResponded = true;
      stream.write(new Uint8Array(bytes));
      if (server !== "stays open") stream.close();
    };
    const closed = (): void => void (state.isClosed = true);
    if (server !== "awaits FIN") return stream.start({ data: respond, closed });
    stream.start({ data: () => {}, halfClosed: () => void elapse(20).then(respond), closed });
  };
  const listener = await network.listen({
    host,
    port: 0,
    onConnection,
    ...isSecure && { tls: own },
  });
  const to = { host, port: listener.port, allowHalfOpen: true };
  const socket = isSecure
    ? tls.connect({ ...to, ca: own.ca, cert: own.certificate, key: own.key })
    : net.connect(to);
  await once(socket, isSecure ? "secureConnect" : "connect");
  // Let the reads of the handshake finish, because they restart a stopped handle.
  await elapse(0);
  const resume = stopReading(socket);
  socket.write("request");
  if (client === "half-closes") socket.end();
  await eventually({ what: "the response", look: () => state.hasResponded || null });
  await listener.close();
  return { socket, state, resume };
}

/** Starts to read only after the time for which an outbound socket lingers. */
async function readLate(isSecure: boolean, one: Case): Promise<void> {
  const { socket, state, resume } = await request(isSecure, one);
  let bytes = 0;
  const ended = once(socket, "end").catch((error) => error);
  for (let waitedMs = 0; waitedMs < 1.25 * LINGER_MS; waitedMs += 250) {
    await elapse(250);
    if (one.client === "keeps sending") socket.write("more");
  }
  const wasClosed = state.isClosed;
  socket.on("data", (chunk) => bytes += chunk.length);
  resume();
  await ended;
  socket.destroy();
  const name = JSON.stringify({ isSecure, ...one });
  assert.deepEqual({ name, bytes, wasClosed }, { name, bytes: one.bytes, wasClosed: false });
  await eventually({ what: `the close of ${name}`, look: () => state.isClosed || null });
}

describe("an accepted connection", () => {
  it("delivers its whole response to a client that reads late", async () => {
    const cases: readonly Case[] = [
      { bytes: LARGE_BYTES, server: "closes" },
      { bytes: LARGE_BYTES, server: "closes", client: "half-closes" },
      { bytes: LARGE_BYTES, server: "awaits FIN", client: "half-closes" },
      { bytes: LARGE_BYTES, server: "stays open", client: "half-closes" },
      { bytes: 100, server: "closes", client: "keeps sending" },
    ];
    await Promise.all(cases.flatMap((one) => [readLate(false, one), readLate(true, one)]));
  });

  it("reads the whole upload of each rejected client", async () => {
    await Promise.all([false, true, false, true].map(async (isSecure) => {
      const { socket, state, resume } = await request(isSecure, { bytes: 100, server: "closes" });
      let bytes = 0;
      const closed = once(socket, "close");
      socket.on("data", (chunk) => bytes += chunk.length);
      resume();
      socket.end(new Uint8Array(LARGE_BYTES));
      // A reset would reject this promise.
      await closed;
      assert.equal(bytes, 100);
      await eventually({ what: "the close", look: () => state.isClosed || null });
    }));
  });

  it("does not count a pause of its own process towards the client's idle time", async () => {
    const { socket, state } = await request(false, { bytes: 100, server: "closes" });
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1.1 * LINGER_MS);
    // The timers that became due during the stall run first.
    await elapse(50);
    assert.equal(state.isClosed, false);
    await eventually({ what: "the close", look: () => state.isClosed || null });
    socket.destroy();
  });

  it("is dropped if the client never reads", async () => {
    const all = await Promise.all(
      [false, true].map((isSecure) => request(isSecure, { bytes: LARGE_BYTES, server: "closes" })),
    );
    for (const { socket } of all) socket.on("error", () => {});
    let nowMs = performance.now();
    await eventually({
      what: "the watchdog to close the connections",
      async look() {
        acceptedConnections.closeStalled(await readConnectionTables(), nowMs += UNREAD_MS_MAX);
        return all.every(({ state }) => state.isClosed) || null;
      },
    });
    for (const { socket } of all) socket.destroy();
  });
});
