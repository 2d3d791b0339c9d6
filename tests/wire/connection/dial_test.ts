/** Dialing a node: the connection, the handshake and their timeouts. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { REMOTE_TLS_ONLY, TLS_ONLY } from "../../../src/base/advice/wire_advice.ts";
import type { SimulatedRuntime } from "../../../src/tools/simulator/world/simulated_runtime.ts";
import { callNode } from "../../../src/wire/connection/call_node.ts";
import { Dial, type DialedConnection } from "../../../src/wire/connection/dial.ts";
import { writeTlsRefusal } from "../../../src/wire/connection/tls_refusal.ts";
import { encodePeerMessage } from "../../../src/core/transport/peer_codec.ts";
import {
  helloFrom,
  PORT,
  RawListener,
  replyBytes,
  replyOf,
  TransportWorld,
} from "../../core/transport/transport_world.ts";

/** Node 1 dials node 2, which the test simulates. */
class DialWorld extends TransportWorld {
  readonly node: SimulatedRuntime = this.boot(1);
  readonly peer: RawListener = new RawListener();

  /** Makes node 2 respond to each connection with these bytes. */
  async listen(answer: Uint8Array): Promise<void> {
    await this.settle(this.peer.listen(this, this.boot(2), (end) => end.write(answer)));
  }

  dial(): Dial {
    return new Dial(this.node, {
      address: `node-2:${PORT}`,
      timeoutMs: 1_000,
      replyTimeoutMs: 2_000,
      handshake: () => encodePeerMessage({ type: "hello", hello: helloFrom(1, 2) }),
    });
  }
}

async function start(seed: string, answer: Uint8Array): Promise<DialWorld> {
  const world = new DialWorld(seed);
  await world.listen(answer);
  return world;
}

describe("Dial", () => {
  it("resolves with the connection, the handshake reply (even a refusal) and any bytes received after the reply", async () => {
    const reply = replyOf(2, "notReady");
    const world = await start("answer", new Uint8Array([...replyBytes(reply), 7, 7, 7]));
    const dial = world.dial();
    assert.equal(dial.reachedAtMs, null);
    const later: number[] = [];
    const taken = dial.result.then((connection: DialedConnection) => {
      connection.handOver({ data: (chunk) => void later.push(...chunk), closed: () => {} });
      return connection;
    });
    const { reply: result, decoder } = await world.settle(taken);
    assert.deepEqual([result, [...decoder.takeRest()]], [reply, [7, 7, 7]]);
    await world.until(() => world.peer.last.received.length === 1);
    assert.deepEqual(world.peer.last.received, [{ type: "hello", hello: helloFrom(1, 2) }]);
    assert.ok(dial.reachedAtMs !== null);
    world.peer.last.write(Uint8Array.of(8));
    await world.until(() => later.length === 1);
  });

  for (
    const [name, answer, reason] of [
      [
        "a response in another protocol",
        new TextEncoder().encode("HTTP/1.1 400 Bad"),
        /HTTP response/,
      ],
      [
        "another message",
        encodePeerMessage({ type: "hello", hello: helloFrom(2, 1) }),
        /expected the handshake reply/,
      ],
      ["a handshake timeout", new Uint8Array(0), /no handshake response within 2000 ms/],
    ] as const
  ) {
    it(`closes the connection on ${name}`, async () => {
      const world = await start(name, answer);
      await assert.rejects(world.settle(world.dial().result), { message: reason });
      await world.until(() => world.peer.last.isClosed);
    });
  }

  it("fails with a TLS error if the response is a TLS refusal", async () => {
    const world = await start("tls", writeTlsRefusal("it requires a certificate"));
    const expected = { code: "ETLSCERTIFICATE", message: "it requires a certificate" };
    await assert.rejects(world.settle(world.dial().result), expected);
    await world.until(() => world.peer.last.isClosed);
  });

  it("attributes a TLS requirement to the remote node, not to this node", async () => {
    const world = await start("tls required", writeTlsRefusal(TLS_ONLY, "tls_required"));
    const expected = { reasonCode: "tls_required", message: REMOTE_TLS_ONLY };
    await assert.rejects(world.settle(world.dial().result), expected);
  });

  it("fails with EPIPE if the peer closes the connection", async () => {
    const world = await start("closed", new Uint8Array(0));
    const { result } = world.dial();
    await world.until(() => world.peer.ends.length === 1);
    world.peer.last.stream.close();
    await assert.rejects(world.settle(result), { code: "EPIPE" });
  });

  it("closes the connection and never settles after it is abandoned", async () => {
    const world = await start("abandoned", new Uint8Array(0));
    const dial = world.dial();
    let isSettled = false;
    dial.result.finally(() => void (isSettled = true));
    await world.until(() => dial.reachedAtMs !== null && world.peer.ends.length === 1);
    dial.abandon();
    await world.until(() => world.peer.last.isClosed);
    world.dial().abandon();
    await world.pass(10_000);
    assert.equal(isSettled, false);
    assert.equal(world.world.network.connectionCount, 0);
  });
});

describe("callNode", () => {
  const question = { address: `node-2:${PORT}`, hello: helloFrom(1, 2), request: () => null };

  it("closes the connection after the response", async () => {
    const world = await start("asked", replyBytes(replyOf(2)));
    const times = { connectTimeoutMs: 1_000, timeoutMs: 1_000 };
    const outcome = await world.settle(callNode(world.node, { ...question, ...times }));
    assert.deepEqual(outcome, { reply: replyOf(2), answer: null, certificate: null });
    await world.until(() => world.peer.last.isClosed);
  });

  it("gives up on timeout or abort without waiting for the peer to close", async () => {
    const world = await start("mute", new Uint8Array(0));
    const { network } = world.node;
    const dial = network.connect.bind(network);
    let destroyed = 0;
    network.connect = async (options) => {
      const stream = await dial(options);
      const destroy = stream.destroy.bind(stream);
      stream.destroy = () => {
        destroyed += 1;
        destroy();
      };
      return stream;
    };
    const times = { connectTimeoutMs: 1_000, timeoutMs: 3_000 };
    const closing = new AbortController();
    for (const signal of [undefined, closing.signal]) {
      const asked = callNode(world.node, { ...question, ...times, ...(signal && { signal }) });
      const startMs = world.nowMs;
      if (signal !== undefined) closing.abort();
      await assert.rejects(world.settle(asked), { message: "no response within 3000 ms" });
      assert.equal(world.nowMs - startMs >= 3_000, signal === undefined);
      await world.until(() => world.peer.ends.every(({ isClosed }) => isClosed));
    }
    assert.equal(destroyed, 1, "the aborted dial never connects");
  });
});
