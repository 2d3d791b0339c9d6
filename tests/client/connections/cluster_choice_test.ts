import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RaftClient } from "../../../src/client/raft_client.ts";
import { cliFixLines, DeniedError } from "../../../src/base/errors.ts";
import { ScriptedCluster } from "../scripted_node.ts";

const COMMAND = new Uint8Array([1, 2, 3]);
const OTHER = "bb".repeat(16);

/** Makes node 1 the leader and only member of a separate cluster. */
function splitOff(cluster: ScriptedCluster): void {
  const node = cluster.node(1);
  node.helloReply = { clusterId: OTHER };
  const own = { id: 1, address: "n1:7238", voter: true, reachable: true, matchIndex: 0 };
  const members = [{ ...own, version: "1.0.0" }];
  node.status = { clusterId: OTHER, role: "leader", term: 1, members };
  cluster.leaderId = 2;
  cluster.term = 7;
  node.on("propose", ({ reply }) => {
    reply({ type: "proposeAnswer", index: 2, term: 1, duplicate: false, result: COMMAND });
  });
}

async function split(): Promise<{ cluster: ScriptedCluster; client: RaftClient }> {
  const cluster = await ScriptedCluster.start();
  splitOff(cluster);
  return { cluster, client: cluster.createClient() };
}

async function checkRefused(cluster: ScriptedCluster, request: Promise<unknown>): Promise<void> {
  const error = await cluster.rejectionOf(request, DeniedError);
  assert.match(
    error.message,
    /^The endpoints belong to different clusters, so the request was not sent/,
  );
  assert.match(error.message, new RegExp(`n1:7238 in cluster ${OTHER}`));
  assert.match(error.message, /n[23]:7238.* in cluster (?!b)/);
  // The suggested fix names commands for CLI users and options for library users.
  assert.match(cliFixLines(error).join("\n"), /raft status -e n1:7238\n.* --bootstrap /);
  assert.match(error.fix.join("\n"), /formation\.kind "bootstrap"/);
}

function sentCount(cluster: ScriptedCluster): number {
  return cluster.received("propose").length + cluster.received("query").length;
}

describe("a client with endpoints in two clusters", () => {
  it("rejects commands and queries and names each endpoint's cluster", async () => {
    const { cluster, client } = await split();
    for (let i = 0; i < 3; i += 1) {
      await checkRefused(cluster, client.propose(COMMAND));
      await checkRefused(cluster, client.query(COMMAND));
    }
    assert.equal(sentCount(cluster), 0);
    client.close();
  });

  it("waits for slow endpoints before its first command, and so detects the second cluster", async () => {
    const { cluster, client } = await split();
    for (const id of [2, 3]) cluster.node(id).delayMs = 1_500;
    await checkRefused(cluster, client.propose(COMMAND));
    assert.equal(sentCount(cluster), 0);
    client.close();
  });

  it("still rejects commands if one endpoint is down and the reachable ones belong to different clusters", async () => {
    const { cluster, client } = await split();
    cluster.node(3).kill();
    await checkRefused(cluster, client.propose(COMMAND));
    assert.equal(sentCount(cluster), 0);
    client.close();
  });

  it("stops refusing commands as soon as all reachable endpoints belong to one cluster", async () => {
    const { cluster, client } = await split();
    await checkRefused(cluster, client.propose(COMMAND));
    cluster.node(1).kill();
    await cluster.run(50);
    await cluster.settle(client.propose(COMMAND));
    assert.equal(cluster.applied.length, 1);
    client.close();
  });

  it("sends commands while only one of the clusters is reachable, and fails them with DeniedError once it sees both", async () => {
    const { cluster, client } = await split();
    for (const id of [2, 3]) cluster.node(id).kill();
    await cluster.settle(client.propose(COMMAND));
    for (const id of [2, 3]) await cluster.settle(cluster.node(id).start());
    let error: unknown = null;
    for (let i = 0; i < 40 && error === null; i += 1) {
      error = await cluster.settle(client.propose(COMMAND).then(() => null, (e) => e));
      await cluster.run(100);
    }
    assert.ok(error instanceof DeniedError, String(error));
    client.close();
  });

  it("keeps using the cluster that it has already confirmed if one endpoint later moves to another cluster", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    await cluster.settle(client.propose(COMMAND));
    cluster.node(1).kill();
    splitOff(cluster);
    await cluster.settle(cluster.node(1).start());
    const before = cluster.node(1).received("propose").length;
    for (let i = 0; i < 20; i += 1) {
      await cluster.settle(client.propose(COMMAND));
      await cluster.run(200);
    }
    assert.equal(cluster.applied.length, 21);
    assert.equal(cluster.node(1).received("propose").length, before);
  });

  it("a client does not delay its first command to check the cluster id of an unreachable endpoint", async () => {
    const cluster = await ScriptedCluster.start();
    cluster.world.network.cut({ from: ["client"], to: ["n3"], bothWays: true });
    using client = cluster.createClient();
    const startedMs = cluster.nowMs;
    await cluster.settle(client.propose(COMMAND));
    assert.ok(cluster.nowMs - startedMs < 100, `it took ${cluster.nowMs - startedMs} ms`);
  });
});
