/** Tests the per-client limits and their error messages. */
import assert from "node:assert/strict";
import { RefusedError } from "../../mod.ts";
import { clientHello, HostileConnection } from "./hostile_connection.ts";
import { assertExit, errorOf } from "./kit/run_raft.ts";
import { describeCluster, type TestCluster } from "./kit/test_cluster.ts";

const flags = [
  ...["--connections-per-address", "6", "--watches-per-client", "2"],
  ...["--sessions-per-client", "1", "--leases-per-client", "2"],
];

/** Asserts that a command is refused and not applied. Returns the message and its fixes. */
async function refused(cluster: TestCluster, args: readonly string[]): Promise<string> {
  const answer = await cluster.run([...args, "-o", "json"]);
  const { exit, applied, message, fix } = errorOf(answer);
  assert.deepEqual([answer.exit, exit, applied], [10, 10, "no"]);
  return [message, ...fix].join("\n");
}

/** Counts the log lines which report that this limit was reached. */
function logCount(cluster: TestCluster, limit: string): number {
  return cluster.node(1).log.split("\n").filter((line) =>
    line.includes("reached a limit") && line.includes(limit)
  ).length;
}

// Disable TLS, so that a client is identified by its address and not by its certificate.
const options = { name: "a node with limits for a client", nodeCount: 1, flags, isPlain: true };
describeCluster(options, (clusterIt) => {
  clusterIt("refuses leases over the limit until one is revoked", async (cluster) => {
    const { id } = await cluster.document(["lease", "grant", "1h"]);
    assertExit(await cluster.run(["lease", "grant", "1h"]), 0);
    const text = await refused(cluster, ["lease", "grant", "1h"]);
    assert.match(
      text,
      /127\.0\.0\.1 has reached the per-client limit for leases: 2\nattach many keys.*\n.*--leases-per-client$/,
    );
    await refused(cluster, ["lease", "grant", "1h"]);
    assert.equal(logCount(cluster, "leases_per_client"), 1, cluster.node(1).log);
    assertExit(await cluster.run(["lease", "revoke", String(id)]), 0);
    assertExit(await cluster.run(["lease", "grant", "1h"]), 0);
  });

  clusterIt("refuses sessions and watches over the limit", async (cluster) => {
    const { raft, store } = await cluster.client();
    const session = await raft.openSession();
    await assert.rejects(raft.openSession(), (error) => {
      assert.ok(error instanceof RefusedError);
      assert.match(error.message, /per-client limit for sessions/);
      return true;
    });
    await session.close();
    await (await raft.openSession()).close();

    const watches = [store.watch("a"), store.watch("b")];
    for (const watch of watches) await watch.ready();
    assert.match(
      await refused(cluster, ["watch", "c"]),
      /per-client limit for watches on this node/,
    );
    await watches[0]!.close();
    await store.watch("c").ready();
    raft.close();
  });

  clusterIt("refuses connections over the per-address limit", async (cluster) => {
    const { address } = cluster.node(1);
    const connections: HostileConnection[] = [];
    let reason = "";
    while (reason === "") {
      const connection = await HostileConnection.open(address);
      connections.push(connection);
      reason = (await connection.handshake(clientHello)).reason;
    }
    assert.match(
      reason,
      /127\.0\.0\.1 has reached the limit of 6 client connections.*: close some.*--connections-per-address/,
    );
    for (const connection of connections) connection.destroy();
    assertExit(await cluster.run(["put", "key", "value"]), 0);
    assert.equal(logCount(cluster, "connections_per_address"), 1, cluster.node(1).log);
  });

  clusterIt("refuses writes to a full store until keys are deleted", async (cluster) => {
    assertExit(await cluster.run(["quota", "set", "100KiB"]), 0);
    assertExit(await cluster.feed(new Uint8Array(100 * 1024), ["put", "large", "-"]), 0);
    const text = await refused(cluster, ["put", "more", "1"]);
    assert.match(text, /the store is full.*\n.*raise the quota.*\nor delete unused keys/);
    assertExit(await cluster.feed("then put a 1", ["txn"]), 10);
    assertExit(await cluster.feed('{"key":"a","value":"1"}', ["import"]), 10);
    const health = await cluster.run(["health"]);
    assertExit(health, 4);
    assert.match(health.stdout, /The store is full/);
    assertExit(await cluster.run(["del", "large"]), 0);
    assertExit(await cluster.run(["put", "more", "1"]), 0);
  });
});
