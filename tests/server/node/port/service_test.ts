/** Tests a third service on a node's port, next to peers and clients. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { RaftClient } from "../../../../src/client/raft_client.ts";
import { Port, type Service } from "../../../../src/server/node/port/port.ts";
import { Raft } from "../../../../src/server/library/raft.ts";
import { RaftNode } from "../../../../src/server/node/raft_node.ts";
import { silentLogger } from "../../../../src/core/observability/logger.ts";
import { PORT, TransportWorld } from "../../../core/transport/transport_world.ts";

/** Accepts connections that start like an HTTP request, and then echoes their input. */
const gateway: Service = {
  take: ({ hello, stream, decoder, handOver }) => {
    const text = new TextDecoder().decode(hello === null ? decoder.takeRest() : undefined);
    if (!text.startsWith("GET ")) return false;
    stream.write(new TextEncoder().encode(`you said ${text.length} bytes, `));
    handOver({
      data: (chunk) => void stream.write(chunk),
      closed: () => {},
    });
    return true;
  },
};

describe("an additional service on the port", () => {
  it("is served alongside peers and clients", async () => {
    const world = new TransportWorld("gateway");
    const [first, second, machine] = [world.boot(1), world.boot(2), world.boot(3)];
    const options = { dataPath: "/data", segmentBytes: 64 * 1024 };
    const port = new Port(first, { nodeId: 1, listen: { host: "node-1", port: PORT } });
    port.offer(gateway);
    const node = await world.result(RaftNode.start(port, {
      ...options,
      nodeId: 1,
      listen: { host: "node-1", port: PORT },
      formation: { kind: "bootstrap" },
    }));
    const peer = await world.result(Raft.start({
      ...options,
      runtime: second,
      nodeId: 2,
      listen: { host: "node-2", port: PORT },
      formation: { kind: "join", endpoints: [node.address], learner: false },
    }));
    await world.result(peer.ready("leader"));

    const chunks: string[] = [];
    const dialed = machine.network.connect({ host: "node-1", port: PORT, timeoutMs: 1_000 });
    const stream = await world.result(dialed);
    let isClosed = false;
    stream.start({
      data: (chunk) => void chunks.push(new TextDecoder().decode(chunk)),
      closed: () => void (isClosed = true),
    });
    stream.write(new TextEncoder().encode("GET /keys HTTP/1.1\r\n\r\n"));
    await world.until(() => chunks.join("").endsWith("bytes, "));

    const client = new RaftClient(machine, { endpoints: [node.address], timeoutMs: 5_000 });
    const store = new KeyValueClient(client);
    await world.result(store.put("greeting", "hello"));
    assert.ok(await world.result(store.get("greeting")) !== null);

    stream.write(new TextEncoder().encode("and more"));
    await world.until(() => chunks.join("").endsWith("and more"));
    assert.match(chunks.join(""), /^you said \d+ bytes, .*and more$/s);
    client.close();
    await world.result(peer.stop());
    await world.result(node.stop());
    await world.until(() => isClosed);
  });
});

describe("a port without TLS", () => {
  it("warns if other machines can reach it, unless insecure is set", async () => {
    const world = new TransportWorld("plain");
    const warningsOf = async (id: number, host: string, insecure: boolean): Promise<number> => {
      let count = 0;
      const logger = { ...silentLogger, warn: () => void (count += 1) };
      const port = new Port(world.boot(id), {
        nodeId: id,
        listen: { host, port: PORT },
        insecure,
        logger,
      });
      await world.result(port.listen(() => assert.fail("nobody dials")));
      await world.result(port.close());
      return count;
    };
    assert.equal(await warningsOf(1, "0.0.0.0", false), 1);
    assert.equal(await warningsOf(2, "0.0.0.0", true), 0);
    assert.equal(await warningsOf(3, "127.0.0.1", false), 0);
  });
});
