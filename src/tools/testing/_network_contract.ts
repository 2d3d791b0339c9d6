/** Contract tests for the network of a runtime. */
import assert from "node:assert/strict";
import { joinBytes } from "../../base/bytes.ts";
import { NetworkError } from "../../base/runtime/runtime.ts";
import {
  assertPattern,
  type ContractTest,
  contractTest,
  patternBytes,
  type StreamPair,
  StreamRecorder,
  waitRoundTrips,
  withOnePair,
  withPairBothWays,
  withTickTimeout,
} from "./_runtime_harness.ts";

const MIB = 1024 * 1024;

/** The test runs twice, the second time with the two sides swapped. */
function streamPairTest(name: string, body: (pair: StreamPair) => Promise<void>): ContractTest {
  return contractTest(name, (harness) => withPairBothWays(harness, body));
}

/** Adds a second connection, on which the test makes round trips to let pending I/O run. */
function barrierTest(
  name: string,
  body: (pair: StreamPair, barrier: StreamPair) => Promise<void>,
): ContractTest {
  return contractTest(
    name,
    (harness) =>
      withOnePair(harness, (barrier) => withPairBothWays(harness, (pair) => body(pair, barrier))),
  );
}

function networkErrorWith(code: string): (error: unknown) => boolean {
  return (error) => {
    assert.ok(error instanceof NetworkError);
    assert.equal(error.code, code);
    return true;
  };
}

export const networkContract: readonly ContractTest[] = [
  streamPairTest("network carries bytes both ways", async ({ client, server }) => {
    server.onData = (chunk) => server.stream.write(chunk);
    client.stream.write(patternBytes(1000));
    await client.waitForBytes(1000);
    assertPattern(client.bytes());
    assertPattern(server.bytes());
  }),

  streamPairTest(
    "network keeps the order of many writes of all sizes",
    async ({ client, server }) => {
      let sent = 0;
      for (let write = 0; write < 2000; write += 1) {
        const length = (write * 37) % 997;
        client.stream.write(patternBytes(length, sent));
        sent += length;
      }
      await server.waitForBytes(sent);
      assert.equal(server.receivedBytes, sent);
      assertPattern(server.bytes());
    },
  ),

  contractTest("network moves a large transfer in pieces", (harness, options) => {
    const totalBytes = options.transferBytes ?? 64 * MIB;
    // The length is a multiple of the pattern's period, so the buffer can be sent repeatedly.
    const block = patternBytes(251 * 1024);
    return withPairBothWays(harness, async ({ client, server }) => {
      let checked = 0;
      server.onData = (chunk) => {
        assertPattern(chunk, checked % 251);
        checked += chunk.length;
        server.chunks.length = 0;
      };
      let sent = 0;
      for (; sent < totalBytes; sent += block.length) client.stream.write(block);
      await server.waitForBytes(sent);
      assert.equal(checked, sent);
    });
  }),

  // Sends more data than the kernel buffers can hold.
  streamPairTest("write releases the buffer if it returns true", async ({ client, server }) => {
    const block = patternBytes(251 * 16);
    let memory = new Uint8Array(block.length);
    let sent = 0;
    for (; sent < 8 * MIB; sent += block.length) {
      memory.set(block);
      if (client.stream.write(memory)) memory.fill(255);
      else memory = new Uint8Array(block.length);
    }
    await server.waitForBytes(sent);
    assertPattern(server.bytes());
  }),

  streamPairTest("network never reuses a delivered chunk", async ({ client, server }) => {
    const copies: Uint8Array[] = [];
    server.onData = (chunk) => copies.push(chunk.slice());
    for (let trip = 0; trip < 50; trip += 1) {
      const wanted = server.receivedBytes + 3000;
      client.stream.write(new Uint8Array(3000).fill(trip));
      await server.waitForBytes(wanted);
    }
    assert.deepEqual(server.bytes(), joinBytes(copies));
    // The receiver may modify delivered chunks without affecting later chunks.
    for (const chunk of server.chunks) chunk.fill(255);
    client.stream.write(new Uint8Array(100).fill(7));
    await server.waitForBytes(150_100);
    assert.deepEqual(server.bytes().slice(-100), new Uint8Array(100).fill(7));
  }),

  // Chunks must not be Node.js Buffers, because `Buffer.slice` returns a view instead of a copy.
  streamPairTest("network gives chunks whose slices are copies", async ({ client, server }) => {
    server.onData = (chunk) => server.stream.write(chunk);
    client.stream.write(patternBytes(1000));
    await client.waitForBytes(1000);
    for (const chunk of [...client.chunks, ...server.chunks]) {
      assert.equal(Object.getPrototypeOf(chunk), Uint8Array.prototype);
      const kept = chunk.slice(0, 1);
      chunk[0]! ^= 255;
      assert.notEqual(kept[0], chunk[0]);
    }
  }),

  contractTest("network reports the remote address", (harness) => {
    return withOnePair(harness, async ({ client, server, listener }) => {
      assert.equal(client.stream.remoteAddress, `${harness.host}:${listener.port}`);
      assert.match(server.stream.remoteAddress, /^.+:[0-9]+$/);
      assert.notEqual(server.stream.remoteAddress, client.stream.remoteAddress);
      await waitRoundTrips({ client, server, listener }, 1);
    });
  }),

  contractTest("network keeps what arrives before start", (harness) => {
    const { runtime, host } = harness;
    return withOnePair(harness, async (barrier) => {
      const listener = await runtime.network.listen({
        host,
        port: 0,
        onConnection: (stream) => {
          new StreamRecorder(stream);
          stream.write(patternBytes(5000));
          stream.close();
        },
      });
      try {
        const { port } = listener;
        const stream = await runtime.network.connect({ host, port, timeoutMs: 10_000 });
        await waitRoundTrips(barrier, 10);
        const client = new StreamRecorder(stream);
        assert.equal(client.receivedBytes, 0, "data was called from within start");
        await client.waitForClose();
        assert.equal(client.receivedBytes, 5000);
        assertPattern(client.bytes());
        assert.equal(client.closedError, null);
      } finally {
        await listener.close();
      }
    });
  }),

  barrierTest(
    "network holds the sender back while the receiver pauses",
    async ({ client, server }, barrier) => {
      server.stream.pause();
      const block = patternBytes(251 * 1024);
      let sent = 0;
      for (; sent < 32 * MIB; sent += block.length) client.stream.write(block);
      await waitRoundTrips(barrier, 20);
      assert.equal(server.receivedBytes, 0, "data was called while paused");
      // The kernel buffers absorb a few MiB. The rest must stay queued.
      const buffered = client.stream.writeBufferedBytes;
      assert.ok(buffered > 16 * MIB, `Buffered ${buffered} of ${sent} bytes`);
      assert.ok(buffered <= sent, `Buffered ${buffered} of ${sent} bytes`);
      server.stream.resume();
      await server.waitForBytes(sent);
      assertPattern(server.bytes());
      while (client.stream.writeBufferedBytes > 0) await waitRoundTrips(barrier, 1);
    },
  ),

  contractTest("network serves many connections at once", async (harness) => {
    const { runtime, host } = harness;
    const listener = await runtime.network.listen({
      host,
      port: 0,
      onConnection: (stream) => {
        const recorder = new StreamRecorder(stream);
        recorder.onData = (chunk) => stream.write(chunk);
      },
    });
    const clients = await Promise.all(Array.from({ length: 50 }, async (_, index) => {
      const stream = await runtime.network.connect({
        host,
        port: listener.port,
        timeoutMs: 10_000,
      });
      const client = new StreamRecorder(stream);
      stream.write(new Uint8Array(200).fill(index));
      return client;
    }));
    await Promise.all(clients.map((client) => client.waitForBytes(200)));
    clients.forEach((client, index) => {
      assert.deepEqual(client.bytes(), new Uint8Array(200).fill(index));
      client.stream.destroy();
    });
    await listener.close();
  }),

  contractTest("connect rejects with ECONNREFUSED where nobody listens", async (harness) => {
    const { runtime, host } = harness;
    const listener = await runtime.network.listen({ host, port: 0, onConnection: () => {} });
    await listener.close();
    const dial = runtime.network.connect({ host, port: listener.port, timeoutMs: 10_000 });
    await assert.rejects(dial, (error: unknown) => {
      assert.ok(error instanceof NetworkError);
      assert.equal(error.code, "ECONNREFUSED");
      assert.match(error.message, new RegExp(`^Cannot connect to "${host}:${listener.port}": `));
      return true;
    });
  }),

  contractTest("connect rejects with ETIMEDOUT where nobody answers", async (harness) => {
    const { network, clock } = harness.runtime;
    const address = await harness.silentAddress?.();
    if (address === undefined) return;
    const startMs = clock.nowMs();
    await assert.rejects(
      network.connect({ ...address, timeoutMs: 200 }),
      networkErrorWith("ETIMEDOUT"),
    );
    assert.ok(clock.nowMs() - startMs >= 199, "connect failed before its timeout");
  }),

  contractTest("connect can be aborted", async (harness) => {
    const { network } = harness.runtime;
    const address = await harness.silentAddress?.();
    if (address === undefined) return;
    const dial = new AbortController();
    const dialled = network.connect({ ...address, timeoutMs: 60_000, signal: dial.signal });
    dial.abort();
    await assert.rejects(dialled, networkErrorWith("ECANCELED"));
  }),

  contractTest("listen rejects with EADDRINUSE on a port in use", async (harness) => {
    const { network } = harness.runtime;
    const { host } = harness;
    const listener = await network.listen({ host, port: 0, onConnection: () => {} });
    const second = network.listen({ host, port: listener.port, onConnection: () => {} });
    await assert.rejects(second, networkErrorWith("EADDRINUSE"));
    await listener.close();
    const third = await network.listen({ host, port: listener.port, onConnection: () => {} });
    assert.equal(third.port, listener.port);
    await third.close();
  }),

  contractTest("listener close keeps accepted connections", (harness) => {
    return withOnePair(harness, async (pair) => {
      await pair.listener.close();
      await waitRoundTrips(pair, 3);
      const { host, runtime } = harness;
      const dial = runtime.network.connect({ host, port: pair.listener.port, timeoutMs: 10_000 });
      await assert.rejects(dial, NetworkError);
    });
  }),
];

export const streamEndContract: readonly ContractTest[] = [
  streamPairTest("close sends what was written", async ({ client, server }) => {
    const bytes = patternBytes(8 * MIB);
    client.stream.write(bytes);
    client.stream.close();
    await Promise.all([server.waitForClose(), client.waitForClose()]);
    assert.equal(server.receivedBytes, bytes.length);
    assertPattern(server.bytes());
    assert.equal(server.closedError, null);
    assert.equal(client.closedError, null);
  }),

  barrierTest("close flushes while the peer sends", async ({ client, server }, barrier) => {
    server.onData = () => {
      server.stream.write(patternBytes(1000));
      server.stream.close();
    };
    // The response and the FIN stay in the paused client's kernel buffer, where an RST from the
    // server would discard them.
    client.stream.pause();
    client.stream.write(new Uint8Array(4 * MIB));
    await server.waitForBytes(1);
    await waitRoundTrips(barrier, 20);
    client.stream.resume();
    await client.waitForClose();
    assert.equal(client.receivedBytes, 1000);
    assertPattern(client.bytes());
    assert.equal(client.closedError, null);
  }),

  streamPairTest("close ends the other side without an error", async ({ client, server }) => {
    server.stream.close();
    await client.waitForClose();
    assert.equal(client.closedError, null);
    await server.waitForClose();
    assert.equal(server.closedError, null);
  }),

  contractTest("close ends a stream whose own reading is paused", (harness) => {
    return withPairBothWays(harness, async ({ client, server }) => {
      server.stream.pause();
      client.stream.write(patternBytes(8 * MIB));
      server.stream.close();
      const { clock } = harness.runtime;
      await withTickTimeout(clock, Promise.all([server.waitForClose(), client.waitForClose()]));
      assert.equal(server.receivedBytes, 0);
    });
  }),

  contractTest("close ends an outbound stream whose other side has stopped reading", (harness) => {
    return withOnePair(harness, async ({ client, server }) => {
      server.stream.pause();
      client.stream.write(patternBytes(32 * MIB));
      assert.ok(
        client.stream.writeBufferedBytes > 0,
        "the socket buffers accepted all the data, so no write is pending",
      );
      client.stream.close();
      await client.waitForClose();
      assert.equal(client.closedError, null);
    });
  }),

  barrierTest(
    "closed is called once, however often a stream is closed",
    async ({ client, server }, barrier) => {
      client.stream.close();
      client.stream.close();
      await Promise.all([client.waitForClose(), server.waitForClose()]);
      client.stream.destroy();
      server.stream.close();
      server.stream.destroy();
      await waitRoundTrips(barrier, 10);
      assert.equal(client.closedCalls, 1);
      assert.equal(server.closedCalls, 1);
    },
  ),

  streamPairTest(
    "closed is called once when both sides close at once",
    async ({ client, server }) => {
      client.stream.write(patternBytes(100));
      server.stream.write(patternBytes(100));
      client.stream.close();
      server.stream.close();
      await Promise.all([client.waitForClose(), server.waitForClose()]);
      assert.deepEqual([client.closedCalls, server.closedCalls], [1, 1]);
      assert.deepEqual([client.closedError, server.closedError], [null, null]);
    },
  ),

  streamPairTest("destroy ends both sides", async (pair) => {
    const { client, server } = pair;
    await waitRoundTrips(pair, 1);
    client.stream.destroy();
    assert.equal(client.closedCalls, 0, "closed was called from within destroy");
    await Promise.all([client.waitForClose(), server.waitForClose()]);
    assert.deepEqual([client.closedCalls, server.closedCalls], [1, 1]);
    assert.equal(client.closedError, null);
  }),

  streamPairTest("destroy delivers nothing more", async ({ client, server }) => {
    server.onData = () => server.stream.destroy();
    client.stream.write(new Uint8Array(8 * MIB));
    await Promise.all([client.waitForClose(), server.waitForClose()]);
    assert.equal(server.chunks.length, 1);
    assert.equal(server.closedError, null);
  }),

  streamPairTest("write is ignored after the end", async ({ client, server }) => {
    client.stream.write(patternBytes(100));
    client.stream.close();
    client.stream.write(patternBytes(100));
    await Promise.all([client.waitForClose(), server.waitForClose()]);
    client.stream.write(patternBytes(100));
    server.stream.write(patternBytes(100));
    assert.equal(server.receivedBytes, 100);
    assert.deepEqual([client.closedCalls, server.closedCalls], [1, 1]);
  }),

  barrierTest("write to a closed peer ends the stream", async ({ client, server }, barrier) => {
    client.stream.pause();
    server.stream.destroy();
    while (client.closedCalls === 0) {
      client.stream.write(patternBytes(64 * 1024));
      await waitRoundTrips(barrier, 1);
      client.stream.resume();
    }
    assert.equal(client.closedCalls, 1);
  }),
];
