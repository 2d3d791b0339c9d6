/** Bad input on a node's port must affect only the connection that sent it. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { putUint32 } from "../../../../src/base/bytes.ts";
import {
  CONNECTIONS_MAX,
  FORWARDER_FILES_RESERVED,
  HANDSHAKE_TIMEOUT_MS,
  MEMBERS_MAX,
} from "../../../../src/base/limits.ts";
import type { ConnectionBounds } from "../../../../src/server/node/port/connection_limits.ts";
import { Port } from "../../../../src/server/node/port/port.ts";
import type { LogFields } from "../../../../src/base/logger.ts";
import type { SimulatedRuntime } from "../../../../src/tools/simulator/world/simulated_runtime.ts";
import type { InboundConnection } from "../../../../src/core/transport/transport.ts";
import {
  CHECKSUM_OFFSET,
  HELLO_FRAME_BYTES_MAX,
  sealFrame,
} from "../../../../src/wire/format/frame.ts";
import { writeTlsRefusal } from "../../../../src/wire/connection/tls_refusal.ts";
import { encodePeerMessage } from "../../../../src/core/transport/peer_codec.ts";
import {
  dial,
  helloFrom,
  PORT,
  type RawEnd,
  replyOf,
  TransportWorld,
} from "../../../core/transport/transport_world.ts";
import { frameHeader } from "../../../wire/wire_samples.ts";

const HELLO = encodePeerMessage({ type: "hello", hello: helloFrom(2, 1) });

const CLIENT_HELLO = encodePeerMessage({
  type: "hello",
  hello: { ...helloFrom(2, 1), role: "client" },
});

/** A node that listens and a machine that dials it. */
class PortWorld extends TransportWorld {
  readonly accepted: InboundConnection[] = [];
  readonly rejected: LogFields[] = [];
  /** What each connection received after its handshake. */
  readonly later: { bytes: number; isClosed: boolean }[] = [];
  /** Log entries about the total connection limit. */
  readonly capacityLogs: LogFields[] = [];
  /** Log entries about per-client limits. */
  readonly limits: LogFields[] = [];
  readonly port: Port;
  readonly dialer: SimulatedRuntime;

  constructor(seed: string, bounds: ConnectionBounds = {}) {
    super(seed);
    this.port = new Port(this.boot(1), {
      nodeId: 1,
      ...bounds,
      listen: { host: "0.0.0.0", port: PORT },
      logger: {
        debug: () => {},
        info: (_, fields = {}) => void this.capacityLogs.push(fields),
        warn: (message, fields = {}) => {
          if (message === "Closed a connection") this.rejected.push(fields);
          if (message.startsWith("A client reached a limit")) this.limits.push(fields);
        },
        error: (_, fields = {}) => void this.capacityLogs.push(fields),
      },
    });
    this.port.addService({
      take: (connection) => {
        const later = { bytes: connection.decoder.takeRest().length, isClosed: false };
        this.later.push(later);
        this.accepted.push(connection);
        connection.handOver({
          data: (chunk) => void (later.bytes += chunk.length),
          closed: () => void (later.isClosed = true),
        });
        return true;
      },
    });
    this.dialer = this.boot(2);
  }

  async start(): Promise<this> {
    await this.settle(this.port.listen(() => replyOf(1)));
    return this;
  }

  dial(from: SimulatedRuntime = this.dialer): Promise<RawEnd> {
    return this.settle(dial(from, "node-1"));
  }
}

function start(seed: string): Promise<PortWorld> {
  return new PortWorld(seed).start();
}

/** Returns a modified handshake frame with a valid checksum. */
function resealed(change: (frame: Uint8Array) => void): Uint8Array {
  const frame = HELLO.slice();
  change(frame);
  putUint32(frame, CHECKSUM_OFFSET, 0);
  sealFrame(frame);
  return frame;
}

function textBytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/** Invalid handshakes, and the reason that the log must give for each. */
const foreign: readonly { name: string; bytes: Uint8Array; reason: RegExp }[] = [
  { name: "an HTTP request", bytes: textBytes("GET / HTTP/1.1\r\n\r\n"), reason: /HTTP request/ },
  {
    name: "a TLS ClientHello",
    bytes: Uint8Array.from([0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3]),
    reason: /looks like TLS/,
  },
  { name: "an SSH client", bytes: textBytes("SSH-2.0-OpenSSH_9.6\r\n"), reason: /SSH/ },
  { name: "noise", bytes: new Uint8Array(64).fill(0xa5), reason: /segments: expected exactly 1/ },
  {
    name: "a length of 4 GiB",
    bytes: frameHeader(1, 0x1fffffff),
    reason: new RegExp(`message of 4294967296 bytes: expected at most ${HELLO_FRAME_BYTES_MAX}`),
  },
  {
    name: "the largest length there is",
    bytes: frameHeader(1, 0xffffffff),
    reason: /expected at most 4096/,
  },
  { name: "a frame of nothing", bytes: frameHeader(1, 0), reason: /message of 0 words/ },
  {
    name: "a handshake with a flipped bit",
    bytes: HELLO.map((byte, i) => i === HELLO.length - 9 ? byte ^ 4 : byte),
    reason: /Checksum mismatch/,
  },
  {
    name: "a wrong magic",
    bytes: resealed((frame) => {
      const at = new TextDecoder("latin1").decode(frame).indexOf("RAFT2026");
      frame[at] = "X".charCodeAt(0);
    }),
    reason: /Raft magic number/,
  },
  {
    name: "another message first",
    bytes: encodePeerMessage({ type: "readIndexRequest", term: 1, readId: 1 }),
    reason: /expected a handshake/,
  },
];

describe("Port", () => {
  it("hands over a connection with its handshake and the bytes after it", async () => {
    const world = await start("hello");
    const end = await world.dial();
    end.write(HELLO);
    end.write(new Uint8Array(100));
    await world.until(() => world.later[0]?.bytes === 100);
    assert.deepEqual(world.accepted[0]!.hello, helloFrom(2, 1));
    end.write(new Uint8Array(11));
    await world.until(() => world.later[0]?.bytes === 111);
    end.stream.close();
    await world.until(() => world.later[0]!.isClosed);
    assert.deepEqual(world.rejected, []);
  });

  it("accepts a handshake that arrives byte by byte", async () => {
    const world = await start("bytes");
    world.world.network.faults.joinChance = 0;
    const end = await world.dial();
    for (const byte of HELLO) end.write(Uint8Array.of(byte));
    await world.until(() => world.accepted.length === 1);
    assert.deepEqual(world.accepted[0]!.hello, helloFrom(2, 1));
  });

  for (const { name, bytes, reason } of foreign) {
    it(`rejects ${name} and keeps other connections`, async () => {
      const world = await start(name);
      const good = await world.dial();
      good.write(HELLO);
      await world.until(() => world.accepted.length === 1);
      const bad = await world.dial();
      bad.expectsFrames = false;
      bad.write(bytes);
      await world.until(() => bad.isClosed);
      assert.equal(world.rejected.length, 1);
      assert.match(String(world.rejected[0]!["reason"]), reason);
      assert.match(String(world.rejected[0]!["remoteAddress"]), /^node-2:\d+$/);
      good.write(new Uint8Array(5));
      await world.until(() => world.later[0]?.bytes === 5);
      assert.equal(world.accepted.length, 1);
    });
  }

  it("rejects a connection that does not complete its handshake in time", async () => {
    const world = await start("silence");
    const silent = await world.dial();
    const cut = await world.dial();
    cut.write(HELLO.subarray(0, HELLO.length - 1));
    await world.pass(HANDSHAKE_TIMEOUT_MS - 100);
    assert.deepEqual([silent.isClosed, cut.isClosed], [false, false]);
    await world.until(() => silent.isClosed && cut.isClosed, { withinMs: 1_000 });
    const reason = `no handshake within ${HANDSHAKE_TIMEOUT_MS} ms`;
    assert.deepEqual(world.rejected.map((line) => line["reason"]), [reason, reason]);
  });

  it("logs each TLS rejection reason only once if the same host reconnects and is rejected repeatedly", async () => {
    const world = await start("again");
    const refuse = async (reason: string): Promise<void> => {
      const end = await world.dial();
      end.write(writeTlsRefusal(reason));
      await world.until(() => end.isClosed);
    };
    for (let round = 0; round < 3; round += 1) {
      await refuse("of another authority");
      await refuse("expired");
    }
    assert.deepEqual(world.rejected.map((line) => line["reason"]), [
      "The connecting peer rejected this node: of another authority",
      "The connecting peer rejected this node: expired",
    ]);
  });

  it("cleans up if the dialer disconnects during the handshake", async () => {
    const world = await start("gone");
    const end = await world.dial();
    end.write(HELLO.subarray(0, 20));
    await world.pass(10);
    end.stream.destroy();
    await world.pass(2 * HANDSHAKE_TIMEOUT_MS);
    assert.deepEqual(world.rejected, []);
    assert.equal(world.world.network.connectionCount, 0);
  });

  it("keeps an idle connection open after its handshake", async () => {
    const world = await start("idle");
    const end = await world.dial();
    end.write(HELLO);
    await world.pass(10 * HANDSHAKE_TIMEOUT_MS);
    assert.equal(end.isClosed, false);
    assert.deepEqual(world.rejected, []);
  });

  it("closes a connection without a handshake to accept a peer at the limit", async () => {
    const world = await start("many");
    const ends: RawEnd[] = [];
    // Dial from two machines, because one address cannot take all slots.
    const dialers = [world.dialer, world.boot(3)];
    for (let i = 0; i < CONNECTIONS_MAX; i += 1) {
      void dial(dialers[i % 2]!, "node-1").then((end) => ends.push(end));
    }
    await world.until(() => ends.length === CONNECTIONS_MAX);
    await world.pass(100);
    const peer = await world.dial();
    peer.write(HELLO);
    await world.until(() => world.accepted.length === 1 && ends.some(({ isClosed }) => isClosed));
    assert.equal(ends.filter(({ isClosed }) => isClosed).length, 1);
    const limits = { connectionsMax: CONNECTIONS_MAX, clientsMax: CONNECTIONS_MAX - MEMBERS_MAX };
    assert.deepEqual(world.capacityLogs, [{
      event: "connection_limit_reached",
      ...limits,
      fix: "check which clients open so many connections",
    }]);
  });

  it("keeps a slow handshake while another host opens many connections", async () => {
    const world = await new PortWorld("slow", { connectionsMax: 8 }).start();
    const slow = await world.dial(world.boot(3));
    for (let i = 0; i < 20; i += 1) await world.dial();
    slow.write(HELLO);
    await world.until(() => world.accepted.length === 1);
  });

  it("accepts fewer clients while forwarding connections use up file descriptors", async () => {
    const world = new PortWorld("outbound");
    world.world.network.openFilesMax = 48;
    const { connections, clients } = (await world.start()).port;
    for (let i = 0; i < 10; i += 1) (await world.dial()).write(CLIENT_HELLO);
    await world.until(() => world.accepted.length === 10);
    const allowed = Array.from({ length: 12 }, () => connections.reserveOutbound());
    assert.equal(allowed.filter(Boolean).length, FORWARDER_FILES_RESERVED + 3);
    assert.equal(connections.isFull(clients), true);
    connections.releaseOutbound();
    assert.equal(connections.isFull(clients), false);
  });

  it("applies the per-address limit only to clients from that address", async () => {
    const world = await new PortWorld("neighbour", { connectionsPerAddress: 2 }).start();
    const ends = [await world.dial(), await world.dial(), await world.dial(), await world.dial()];
    for (const end of ends) end.write(CLIENT_HELLO);
    await world.until(() => ends.filter(({ isClosed }) => isClosed).length === 2);
    assert.equal(world.accepted.length, 2);
    const [refusal] = ends.find(({ isClosed }) => isClosed)!.received;
    assert.match(
      refusal?.type === "helloReply" ? refusal.reply.reason : "",
      /^node-2 has reached the limit of 2 client connections per address: close.* --connections-per-address$/,
    );
    assert.deepEqual(world.limits.map(({ limit, client }) => [limit, client]), [
      ["connections_per_address", "node-2"],
    ]);
    assert.equal(world.port.limitReports.rejectionCounts["connections_per_address"], 2);

    const peer = await world.dial();
    peer.write(HELLO);
    const other = await world.dial(world.boot(3));
    other.write(CLIENT_HELLO);
    await world.until(() => world.accepted.length === 4);
    ends.find(({ isClosed }) => !isClosed)!.stream.destroy();
    await world.pass(100);
    const next = await world.dial();
    next.write(CLIENT_HELLO);
    await world.until(() => world.accepted.length === 5);
  });

  it("limits the connections per address that have sent no handshake", async () => {
    const world = await new PortWorld("silent", { connectionsPerAddress: 2 }).start();
    const ends: RawEnd[] = [];
    for (let i = 0; i < MEMBERS_MAX + 3; i += 1) ends.push(await world.dial());
    await world.until(() => ends.some(({ isClosed }) => isClosed));
    assert.equal(ends.filter(({ isClosed }) => isClosed).length, 1);
  });

  it("lowers its limit if the open file limit is low, and logs that once", async () => {
    const world = new PortWorld("files");
    world.world.network.openFilesMax = 48;
    await world.start();
    const ends: RawEnd[] = [];
    for (let i = 0; i < 16; i += 1) {
      ends.push(await world.dial());
      ends[i]!.write(CLIENT_HELLO);
    }
    await world.until(() => ends.filter(({ isClosed }) => isClosed).length === 4);
    const limits = { connectionsMax: 16, clientsMax: 12, openFilesMax: 48 };
    assert.deepEqual(world.capacityLogs.map(({ fix: _, ...fields }) => fields), [{
      event: "connection_limit_reached",
      ...limits,
    }]);
    const open = ends.filter(({ isClosed }) => !isClosed);
    assert.deepEqual(ends.find(({ isClosed }) => isClosed)!.types, ["helloReply"]);
    open.pop()!.stream.destroy();
    await world.pass(100);
    (await world.dial()).write(CLIENT_HELLO);
    await world.until(() => world.accepted.length === 13);
    assert.equal(world.capacityLogs.length, 1, "it is still almost full");
    for (const end of open.splice(0, 3)) end.stream.destroy();
    await world.pass(100);
    assert.deepEqual(world.capacityLogs[1], { event: "connection_limit_ended", refusedCount: 4 });
    assert.deepEqual(world.rejected, []);
  });

  it("closes every connection when it closes", async () => {
    const world = await start("close");
    const ends = [await world.dial(), await world.dial()];
    ends[0]!.write(HELLO);
    await world.until(() => world.accepted.length === 1);
    await world.settle(world.port.close());
    await world.until(() => ends.every((end) => end.isClosed));
    await assert.rejects(world.dial(), { code: "ECONNREFUSED" });
    assert.equal(world.later[0]!.isClosed, true);
  });
});
