/** Tests clients that never retry while their node starts or stops. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ClientConnection } from "../../../src/client/connections/client_connection.ts";
import { EtcdPort } from "../../../src/server/gateways/etcd/etcd_port.ts";
import { PREFACE } from "../../../src/server/gateways/http/http2/frames.ts";
import { preloadEtcdPort } from "../../../src/server/library/gateways.ts";
import { STOP_TIMEOUT_MS } from "../../../src/base/limits.ts";
import { Port } from "../../../src/server/node/port/port.ts";
import type { ByteStream, Runtime } from "../../../src/base/runtime/runtime.ts";
import {
  ETCD_PORT,
  type SimulatedNode,
} from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { makeRequestId, REQUEST_ID_RANDOM_BYTES } from "../../../src/wire/messages/command_id.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";
import { encodePut } from "../../kit/plain_put.ts";

await preloadEtcdPort();

const PUT = encodePut(Uint8Array.of(1), Uint8Array.of(2));
const POST = 'POST /v3/kv/put HTTP/1.1\r\nHost: a\r\nContent-Length: 14\r\n\r\n{"key":"YQ=="}';

class StopWorld extends ClusterWorld {
  readonly #client: Runtime = this.world.addMachine("client").boot();
  /** The final outcome of each writer. */
  readonly ends: string[] = [];
  writtenCount = 0;

  constructor() {
    super(1, { nodeCount: 3, answersEtcd: true, createMachine: () => new KeyValueStore() });
  }

  async nodeThat(role: string): Promise<SimulatedNode> {
    await this.propose(PUT);
    await this.pass(500);
    return this.cluster.nodes.find((node) => node.running?.status().role === role)!;
  }

  connect({ machine }: Pick<SimulatedNode, "machine">): Promise<ByteStream> {
    const address = { host: machine.name, port: ETCD_PORT, timeoutMs: 1_000 };
    return this.settle(this.#client.network.connect(address));
  }

  /** Writes over HTTP/1.1 until a response fails or closes the connection. */
  async writeJson(node: Pick<SimulatedNode, "machine">): Promise<void> {
    const stream = await this.connect(node);
    let end = "no answer";
    const ask = (): void => void stream.write(new TextEncoder().encode(POST));
    let received = "";
    stream.start({
      data: (chunk) => {
        // The network can split a response at any byte.
        received += new TextDecoder().decode(chunk);
        const [, length, body] = /content-length: (\d+)\r.*?\n\r\n(.*)/s.exec(received) ?? [];
        if (body === undefined || body.length < Number(length)) return;
        const answer = received;
        received = "";
        this.writtenCount += 1;
        if (!answer.startsWith("HTTP/1.1 200")) end = answer;
        else if (answer.includes("connection: close")) end = "told";
        else ask();
      },
      closed: () => void this.ends.push(end),
    });
    ask();
  }

  /** Writes over the native protocol until a command is rejected or its outcome is unknown. */
  writeOwn({ running }: SimulatedNode): void {
    const connection = new ClientConnection(this.#client, {
      address: running!.address,
      clusterId: "",
      clusterName: "",
      forwarding: "wanted",
      owner: { connectionOpened() {}, connectionDelayed() {}, connectionClosed() {} },
    });
    const ask = (): void => {
      const random = this.#client.random.fill(new Uint8Array(REQUEST_ID_RANDOM_BYTES));
      const commandId = makeRequestId(running!.status().logTimeMs, random);
      const isSent = connection.send({
        message: { type: "propose", correlationId: 0, commandId, command: PUT },
        deadlineMs: Infinity,
        responded: (answer) => {
          this.writtenCount += 1;
          if (answer.type !== "errorAnswer") ask();
          else this.ends.push(answer.applied === "no" ? "told" : answer.message);
        },
        failed: ({ sent, reason }) => void this.ends.push(sent ? reason : "told"),
      });
      if (!isSent) this.ends.push("told");
    };
    ask();
  }
}

describe("EtcdPort", () => {
  it("rejects an HTTP/1.1 write with 503 while the node is starting", async () => {
    const world = new StopWorld();
    const machine = world.world.addMachine("starting");
    const listen = { host: "0.0.0.0", port: ETCD_PORT };
    await world.settle(EtcdPort.open(new Port(machine.boot(), { nodeId: 4, listen }), listen));
    await world.writeJson({ machine });
    await world.until(() => world.ends.length === 1, { what: "the end of the writer" });
    assert.match(world.ends[0]!, /^HTTP\/1.1 503 .*the node is starting.*"code":14/s);
  });
});

describe("Raft.stop", () => {
  for (const role of ["leader", "follower"]) {
    for (const way of ["writeJson", "writeOwn"] as const) {
      it(`leaves no write with an unknown outcome on a ${role}: ${way}`, async () => {
        const world = new StopWorld();
        const node = await world.nodeThat(role);
        for (let i = 0; i < 4; i += 1) await world[way](node);
        await world.until(() => world.writtenCount > 20, { what: "writes" });
        await world.settle(node.running!.stop());
        await world.until(() => world.ends.length === 4, { what: "the end of all writers" });
        assert.deepEqual(world.ends, ["told", "told", "told", "told"]);
      });
    }
  }

  it("finishes well before the stop timeout even if connected clients have stopped reading", async () => {
    const world = new StopWorld();
    const node = await world.nodeThat("follower");
    for (const first of [PREFACE.slice(), new TextEncoder().encode(POST), new Uint8Array(0)]) {
      const stream = await world.connect(node);
      stream.start({ data: () => {}, closed: () => {} });
      stream.pause();
      stream.write(first);
    }
    await world.pass(100);
    const { scheduler } = world.world;
    const beginMs = scheduler.nowMs;
    await world.settle(node.running!.stop());
    assert.ok(scheduler.nowMs - beginMs < STOP_TIMEOUT_MS / 2, `${scheduler.nowMs - beginMs} ms`);
  });
});
