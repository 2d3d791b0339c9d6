/** Runs the example client, which shares no code with the library, against the binary. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server } from "node:net";
import { ProtocolClient } from "../../examples/protocol_client/client.ts";
import { WAIT_MAX_MS } from "./kit/eventually.ts";
import { OwnProcess } from "./kit/own_process.ts";
import { describeCluster } from "./kit/test_cluster.ts";
import type { TestNode } from "./kit/test_node.ts";

const TIMEOUTS = { timeoutMs: WAIT_MAX_MS, attemptTimeoutMs: WAIT_MAX_MS };
const ONE_ATTEMPT = { ...TIMEOUTS, timeoutMs: 0 };

/** A proxy that drops the response to a request that contains `key`, and kills the node instead. */
function killingProxy(node: TestNode, key: string): Server {
  const { hostname, port } = new URL(`tcp://${node.address}`);
  return createServer((client) => {
    const upstream = connect(Number(port), hostname);
    let sent = "";
    client.on("data", (chunk) => {
      sent += chunk.toString("latin1");
      upstream.write(chunk);
    });
    upstream.on("data", (chunk) => sent.includes(key) ? void node.kill() : client.write(chunk));
    client.on("error", () => {}).on("close", () => upstream.destroy());
    upstream.on("error", () => {}).on("close", () => client.destroy());
  }).listen(0, "127.0.0.1");
}

describeCluster({ name: "the protocol_client example", isPlain: true }, (clusterIt) => {
  clusterIt("runs on Node, and finds the leader through a follower", async (cluster) => {
    const { address } = cluster.others(await cluster.leader())[0]!;
    const command = ["node", "examples/protocol_client/main.ts", address, "a", "hello"];
    const { ended, output } = new OwnProcess({ command });
    assert.equal((await ended).code, 0, Buffer.concat(output.stderr).toString());
    assert.match(Buffer.concat(output.stdout).toString(), /^Wrote revision \d+\nRead hello\n$/);
  });

  clusterIt("handles missing keys, invalid keys and values of any size", async (cluster) => {
    const client = new ProtocolClient(cluster.endpoints, TIMEOUTS);
    assert.equal(await client.get("missing"), null);
    await assert.rejects(client.put("", "value"), /key/);
    for (const value of ["", "é".repeat(200_000)]) {
      await client.put("sized", value);
      assert.equal(await client.get("sized"), value);
    }
  });

  clusterIt("refuses a request that does not fit into a frame", async (cluster) => {
    const { address } = await cluster.leader();
    const client = new ProtocolClient([address], ONE_ATTEMPT);
    await assert.rejects(client.put("large", "x".repeat(17 * 1024 * 1024)), /request is too large/);
  });

  clusterIt("reports an unknown outcome only if it sent the request", async (cluster) => {
    const leader = await cluster.leader();
    const proxy = killingProxy(leader, "dropped");
    try {
      await once(proxy, "listening");
      const { port } = proxy.address() as AddressInfo;
      const client = new ProtocolClient([`127.0.0.1:${port}`], ONE_ATTEMPT);
      await assert.rejects(client.put("dropped", "value"), /outcome is unknown/);
      await leader.process.ended;
      // The node behind the proxy is now down, so the handshake fails.
      await assert.rejects(client.put("unsent", "value"), /it was not sent/);
      await cluster.start();
    } finally {
      proxy.close();
    }
  });

  clusterIt(
    "writes once if the leader dies between the commit and the response",
    async (cluster) => {
      const former = await cluster.leader();
      const proxy = killingProxy(former, "failover");
      try {
        await once(proxy, "listening");
        const { port } = proxy.address() as AddressInfo;
        const client = new ProtocolClient([`127.0.0.1:${port}`, ...cluster.endpoints], TIMEOUTS);
        const revision = await client.put("failover", "once");
        assert.equal(await client.get("failover"), "once");
        assert.notEqual(await cluster.leader(former), former);
        const { store } = await cluster.client();
        const item = await store.getItem("failover");
        assert.deepEqual([item?.version, item?.revision], [1, Number(revision)]);
      } finally {
        proxy.close();
      }
    },
  );
});
