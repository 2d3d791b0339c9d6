/**
 * The life of a cluster of the compiled binary, with TLS: writes, a crash of the leader, and a
 * restore. This is the only end-to-end test of `npm test`, so it needs no other program.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { describe } from "node:test";
import { findFreePorts } from "./kit/free_ports.ts";
import { assertExit, documentOf, errorOf, runRaft } from "./kit/run_raft.ts";
import { itWithCluster } from "./kit/test_cluster.ts";
import { TestNode } from "./kit/test_node.ts";

describe("smoke test", () => {
  itWithCluster({ name: "put, kill -9, failover and restore", isPlain: true }, async (cluster) => {
    const { folder } = cluster;
    const tlsOf = (name: string) => ["--tls-dir", join(folder, "tls", name)];
    const succeeds = async (words: readonly string[]) => {
      const answer = await runRaft(words, { folder, environment: cluster.variables });
      assertExit(answer, 0);
      return answer;
    };
    const client = (words: readonly string[], endpoints = cluster.endpoints) =>
      succeeds([...words, ...tlsOf("alice"), "--endpoints", endpoints.join(",")]);
    const valueOf = async (key: string, endpoints?: string[]) =>
      (await client(["get", key], endpoints)).stdout.trimEnd();
    const leaderId = async () => documentOf(await client(["status", "-o", "json"])).leader.id;

    await succeeds(["tls", "ca", "--cluster", "e2e"]);
    await succeeds(["tls", "client", "alice", "--role", "operator"]);
    await Promise.all(cluster.nodes.map(async (node) => {
      await succeeds(["tls", "issue", String(node.id), "--san", "127.0.0.1"]);
      await node.start(tlsOf(`node-${node.id}`));
    }));

    await client(["put", "before", "1"]);
    const plain = await cluster.run(["get", "before", "-o", "json"]);
    assert.equal(errorOf(plain).code, "denied");

    const killed = cluster.node(await leaderId());
    await killed.kill();
    await client(["put", "after", "2"]);
    assert.notEqual(await leaderId(), killed.id);
    assert.equal(await valueOf("before"), "1");

    // The restarted node is needed for the next write, because another node is down by then.
    await killed.start(tlsOf(`node-${killed.id}`));
    await cluster.others(killed)[0]!.kill();
    await client(["put", "last", "3"]);

    await client(["snapshot", "save", "backup"]);
    await Promise.all(cluster.nodes.filter((node) => node.isRunning).map((node) => node.kill()));
    const address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
    const restored = new TestNode({ id: 4, address, folder, flags: ["--cluster", "e2e"] });
    const directory = ["--id", "4", "--data", restored.dataPath, "--cluster", "e2e"];
    await succeeds(["snapshot", "restore", "backup", ...directory]);
    await succeeds(["tls", "issue", "4", "--san", "127.0.0.1"]);
    try {
      // A restored node waits for one election timeout before it leads.
      await restored.start([...tlsOf("node-4"), "--election-timeout", "1s"]);
      const values = ["before", "after", "last"].map((key) => valueOf(key, [address]));
      assert.deepEqual(await Promise.all(values), ["1", "2", "3"]);
    } finally {
      if (restored.isRunning) await restored.kill();
    }
  });
});
