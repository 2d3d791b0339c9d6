import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RaftClient } from "../../../src/client/raft_client.ts";
import { InvalidRequestError, NoQuorumError, ShutdownError } from "../../../src/base/errors.ts";
import { CLUSTER_ID, type Exchange, ScriptedCluster } from "../scripted_node.ts";

/** Starts three nodes that each have a snapshot. Node 1 is the leader. */
async function start(): Promise<{ cluster: ScriptedCluster; client: RaftClient }> {
  const cluster = await ScriptedCluster.start(3);
  for (const node of cluster.nodes) {
    node.script = (exchange) => exchange.request.type === "openSnapshot" && open(node.id, exchange);
  }
  const { endpoints, runtime } = cluster;
  return { cluster, client: new RaftClient({ endpoints, runtime }) };
}

function open(nodeId: number, exchange: Exchange): boolean {
  const snapshotId = "5".repeat(32);
  const source = { nodeId, snapshotId, clusterId: CLUSTER_ID, index: 90, term: 4, totalBytes: 10 };
  exchange.reply({ type: "snapshotOpened", ...source });
  return true;
}

describe("RaftClient.openSnapshot", () => {
  it("downloads from the leader if the consistency is linearizable, and from a follower if it is stale", async () => {
    const { cluster, client } = await start();
    for (const [consistency, isLeader] of [["linearizable", true], ["stale", false]] as const) {
      const download = await cluster.settle(client.openSnapshot({ consistency }));
      assert.equal(download.source.nodeId === 1, isLeader);
      download.close();
    }
    client.close();
  });

  it("retries if the node cannot open the snapshot yet", async () => {
    const { cluster, client } = await start();
    let refusals = 2;
    cluster.node(1).script = (exchange) => {
      if (exchange.request.type !== "openSnapshot") return false;
      if (refusals === 0) return open(1, exchange);
      refusals -= 1;
      exchange.refuse("noQuorum");
      return true;
    };
    const download = await cluster.settle(client.openSnapshot());
    assert.equal(download.source.nodeId, 1);
    assert.equal(cluster.received("openSnapshot").length, 3);
    download.close();
    client.close();
  });

  it("rejects an invalid consistency or endpoint without sending a request", async () => {
    const { cluster, client } = await start();
    for (const options of [{ consistency: "fresh" as "stale" }, { endpoint: "nowhere" }]) {
      await cluster.rejectionOf(client.openSnapshot(options), InvalidRequestError);
    }
    assert.deepEqual(cluster.received("openSnapshot"), []);
    client.close();
  });

  it("fails on timeout and after the client is closed", async () => {
    const { cluster, client } = await start();
    cluster.node(1).on("openSnapshot", (exchange) => exchange.refuse("noQuorum"));
    await cluster.rejectionOf(client.openSnapshot({ timeoutMs: 1_000 }), NoQuorumError);
    client.close();
    for (const consistency of ["linearizable", "stale"] as const) {
      await cluster.rejectionOf(client.openSnapshot({ consistency }), ShutdownError);
    }
  });
});
