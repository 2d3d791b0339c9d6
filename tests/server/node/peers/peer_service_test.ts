/** Tests how a node logs rejected and failed peer connections. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { MEMBERS_MAX } from "../../../../src/base/limits.ts";
import { PeerService } from "../../../../src/server/node/peers/peer_service.ts";
import { clientService, Port } from "../../../../src/server/node/port/port.ts";
import type { LogFields, Logger } from "../../../../src/base/logger.ts";
import type { SimulatedRuntime } from "../../../../src/tools/simulator/world/simulated_runtime.ts";
import { HelloRefusedError } from "../../../../src/core/transport/peer_connection.ts";
import type { Hello, HelloReply } from "../../../../src/wire/messages/hello.ts";
import { encodePeerMessage } from "../../../../src/core/transport/peer_codec.ts";
import { SAMPLE_IDENTITY } from "../../../core/storage/sample_identity.ts";
import {
  dial,
  helloFrom,
  instanceOf,
  PORT,
  type RawEnd,
  TransportWorld,
} from "../../../core/transport/transport_world.ts";
import { RecoveryHistory } from "../../../../src/server/node/status/recovery_history.ts";
import { OwnProcess } from "../../../../src/server/node/peers/own_process.ts";
import { PeerProcesses } from "../../../../src/server/node/peers/peer_processes.ts";
import { BootstrapGuard } from "../../../../src/server/node/cluster/bootstrap_guard.ts";
import { CodeWarnings } from "../../../../src/server/node/cluster/code_warnings.ts";
import { TcpTransport } from "../../../../src/core/transport/tcp_transport.ts";

const FAILED = "Connection to a peer failed";

class PortWorld extends TransportWorld {
  readonly refusals: LogFields[] = [];
  readonly alarms: LogFields[] = [];
  /** The levels at which a failed connection to a peer was logged. */
  readonly failures: string[] = [];
  readonly port: Port;
  readonly #transport: TcpTransport;
  readonly #peers: PeerService;
  readonly #dialer: SimulatedRuntime;

  constructor(seed: string) {
    super(seed);
    const { clusterId, clusterName } = helloFrom(1, 2);
    const logger: Logger = {
      debug: () => {},
      info: (message) => {
        if (message === "Waiting for a peer to become ready") this.failures.push("info");
      },
      warn: (message, fields = {}) => {
        if (message === "Refused a connection") this.refusals.push(fields);
        if (message === FAILED) this.failures.push("warn");
      },
      error: (message, fields = {}) => this.alarms.push({ message, ...fields }),
    };
    this.port = new Port(this.boot(1), {
      nodeId: 1,
      listen: { host: "0.0.0.0", port: PORT },
      logger,
    });
    const node = {
      directory: {
        identity: { ...SAMPLE_IDENTITY, clusterId, clusterName, instanceId: instanceOf(1) },
      },
      options: { nodeId: 1, version: "1.2.3" },
      ownAddress: () => `node-1:${PORT}`,
      etcdUrl: () => null,
      uptimeMs: () => 0,
      port: this.port,
      runtime: this.port.runtime,
      logger,
      driver: () => null,
      timing: { electionTimeoutMs: 1_000 },
    };
    const members = {
      instanceOf: (id: number) => id === 2 ? instanceOf(2) : null,
      isKnown: () => true,
      removalOf: () => undefined,
      viewState: { phase: "running", latestIndex: 1, committedIndex: 1 },
      format: 1,
      recordHello: () => null,
      onPeerLost: () => {},
      onDialFailed: () => {},
    };
    const transport = this.#transport = new TcpTransport({
      runtime: node.runtime,
      nodeId: 1,
      livenessMs: 3_000,
      get handler(): PeerService {
        return peers;
      },
    });
    const deps = { ...node, members, transport };
    const peers: PeerService = this.#peers = new PeerService({
      ...deps,
      history: new RecoveryHistory(deps as never),
      codeWarnings: new CodeWarnings(deps as never),
      ownProcess: new OwnProcess(deps as never),
      processes: new PeerProcesses(deps as never),
      bootstrapGuard: new BootstrapGuard(deps as never),
    } as never);
    this.port.addService(this.#peers);
    this.#dialer = this.boot(2);
  }

  /** Simulates a failed connection to node 2. */
  fail(error: Error): void {
    this.#peers.failed(2, error);
  }

  listen(): Promise<void> {
    return this.port.listen((hello) => this.#peers.reply(hello));
  }

  close(): Promise<void> {
    this.#transport.close();
    return this.port.close();
  }

  /** Dials node 1, performs a handshake as node 2 with these overrides, and disconnects. */
  async handshake(changes: Partial<Hello> = {}): Promise<void> {
    const end = await this.dial();
    await this.hello(end, changes);
    end.stream.destroy();
  }

  /** Dials node 1 without sending anything. */
  dial(): Promise<RawEnd> {
    return this.settle(dial(this.#dialer, "node-1"));
  }

  /** Sends node 2's handshake with these overrides, and returns the refusal code. */
  async hello(end: RawEnd, changes: Partial<Hello>): Promise<string> {
    end.write(encodePeerMessage({ type: "hello", hello: { ...helloFrom(2, 1), ...changes } }));
    await this.until(() => end.types.includes("helloReply"));
    const [reply] = end.received;
    assert.ok(reply?.type === "helloReply");
    return reply.reply.refusal;
  }
}

async function inWorld(seed: string, body: (world: PortWorld) => Promise<void>): Promise<void> {
  const world = new PortWorld(seed);
  await world.settle(world.listen());
  await body(world);
  await world.settle(world.close());
}

describe("a port with many connections", () => {
  it("rejects clients but still accepts peers, and logs the limit once", async () => {
    const world = new PortWorld("crowd");
    // Of 48 file descriptors, 32 are reserved for files. Of the other 16, 4 are for peers.
    world.world.network.openFilesMax = 48;
    await world.settle(world.listen());
    world.port.addService(clientService(({ stream, hello, handOver }) => {
      handOver({ data: () => {}, closed: () => {} });
      stream.write(encodePeerMessage({ type: "helloReply", reply: world.port.replyTo(hello) }));
    }));
    for (let count = 0; count < 12; count += 1) {
      assert.equal(await world.hello(await world.dial(), { role: "client" }), "none");
    }
    const [one, other] = [await world.dial(), await world.dial()];
    for (const end of [one, other]) {
      assert.equal(await world.hello(end, { role: "client" }), "tooManyConnections");
    }
    assert.equal(await world.hello(await world.dial(), {}), "none");
    assert.equal(world.alarms.length, 1);
    const { message, ...fields } = world.alarms[0]!;
    assert.match(String(message), /Connection limit reached/);
    assert.deepEqual(fields, {
      event: "connection_limit_reached",
      connectionsMax: 16,
      clientsMax: 12,
      openFilesMax: 48,
      fix: "raise the open file limit of this process (LimitNOFILE, ulimit -n)",
    });
    await world.settle(world.close());
  });
});

describe("a node whose connection is rejected by a peer", () => {
  it("logs a warning, unless the peer is still joining", () =>
    inWorld("joining", (world) => {
      const reply = { reason: "it is joining", refusal: "notReady" } as HelloReply;
      world.fail(new HelloRefusedError(reply));
      world.fail(new HelloRefusedError({ ...reply, reason: "it is 3", refusal: "wrongNode" }));
      assert.deepEqual(world.failures, ["info", "warn"]);
      return Promise.resolve();
    }));
});

describe("a node that rejects a peer's connection", () => {
  const replaced = { instanceId: instanceOf(7) };

  it("logs the rejection once, however often the peer dials", () =>
    inWorld("once", async (world) => {
      for (let times = 0; times < 20; times += 1) await world.handshake(replaced);
      assert.equal(world.refusals.length, 1);
      assert.equal(world.refusals[0]?.["nodeId"], 2);
      assert.match(String(world.refusals[0]?.["reason"]), /another data directory/);
    }));

  it("logs again for a new reason or id, or after accepting the peer", () =>
    inWorld("again", async (world) => {
      await world.handshake(replaced);
      await world.handshake({ targetNodeId: 9 });
      await world.handshake({ nodeId: 3, targetNodeId: 9 });
      await world.handshake(replaced);
      assert.deepEqual(world.refusals.map(({ nodeId }) => nodeId), [2, 2, 3, 2]);
      await world.handshake();
      await world.handshake(replaced);
      assert.equal(world.refusals.length, 5);
    }));

  it("remembers a bounded number of ids", () =>
    inWorld("bounded", async (world) => {
      for (let nodeId = 2; nodeId < 2 + MEMBERS_MAX + 1; nodeId += 1) {
        await world.handshake({ nodeId, targetNodeId: 9 });
      }
      const before = world.refusals.length;
      await world.handshake({ nodeId: 3, targetNodeId: 9 });
      assert.equal(world.refusals.length, before);
      await world.handshake({ nodeId: 2, targetNodeId: 9 });
      assert.equal(world.refusals.length, before + 1);
    }));
});
