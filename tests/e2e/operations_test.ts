/** Operator tasks on a running cluster. Each test leaves the cluster healthy. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { eventually } from "./kit/eventually.ts";
import { KeyWriter } from "./kit/key_writer.ts";
import { assertExit, documentOf, type Json, runRaft, startRaft } from "./kit/run_raft.ts";
import { describeCluster } from "./kit/test_cluster.ts";
import type { TestNode } from "./kit/test_node.ts";

/** Flips a bit of a value in the log of a stopped node. */
function damage(node: TestNode, value: string): void {
  const folder = `${node.dataPath}/log`;
  for (const name of readdirSync(folder)) {
    const bytes = readFileSync(`${folder}/${name}`);
    const at = bytes.indexOf(value);
    if (at < 0) continue;
    bytes[at]! ^= 0x20;
    writeFileSync(`${folder}/${name}`, bytes);
    return;
  }
  assert.fail(`no segment of node ${node.id} holds the value`);
}

describeCluster({ name: "a cluster of three nodes" }, (clusterIt) => {
  clusterIt("reports a node's stop and the new leader in raft events", async (cluster) => {
    const former = await cluster.leader();
    const words = ["events", "--follow", "--json", "--endpoints", cluster.endpoints.join(",")];
    const follower = startRaft(words);
    const reported = (what: string, matches: (event: Json) => boolean): Promise<true> => {
      const look = () => {
        const lines = Buffer.concat(follower.output.stdout).toString().split("\n").slice(0, -1);
        return lines.some((line) => matches(JSON.parse(line))) || null;
      };
      return eventually({ what, look });
    };
    try {
      // Only the node itself reports its stop, so the stream must be connected first.
      await reported("its start", ({ event, node }) => event === "started" && node === former.id);
      await former.stop();
      await reported("its stop", ({ event, node }) => event === "stopping" && node === former.id);
      const next = await cluster.leader(former);
      await reported("the leader", ({ event, leader }) => event === "leader" && leader === next.id);
    } finally {
      await follower.kill();
      await cluster.start();
    }
  });

  clusterIt("restarts with only --id and --data, and honors --listen", async (cluster) => {
    const { store } = await cluster.client();
    await store.put("kept", "value");
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    const wildcard = cluster.node(2).address.replace("127.0.0.1", "0.0.0.0");
    const anywhere = ["--listen", wildcard, "--insecure"];
    const start = (node: TestNode) => node.startAgain(node.id === 2 ? anywhere : []);
    await Promise.all(cluster.nodes.map(start));
    await cluster.leader();
    assert.equal((await cluster.run(["get", "kept"])).stdout, "value");
    await cluster.caughtUp();
    const { members } = await cluster.status();
    assert.deepEqual(members.map(({ address }: Json) => address), cluster.endpoints);
  });

  clusterIt("readmits a corrupted node after raft recover rejoin", async (cluster) => {
    const { store } = await cluster.client();
    await store.put("target", "untouched");
    const writer = new KeyWriter(store, { prefix: "rejoin/", count: 4, pauseMs: 50 });
    const [node] = cluster.others(await cluster.leader()) as [TestNode];
    await cluster.caughtUp();
    await node.kill();
    damage(node, "untouched");

    assert.equal((await node.spawn().ended).code, 9, node.log);
    assert.match(node.log, /raft recover rejoin --data DIR/);
    const answer = await runRaft(["recover", "rejoin", "--data", node.dataPath, "-o", "json"]);
    const { lastIndex, damagedSegment } = documentOf(answer).kept;
    assert.ok(lastIndex > 0 && damagedSegment.endsWith(".segment"), answer.stdout);
    const put = readdirSync(node.dataPath).find((name) => name.startsWith("replaced-"));
    assert.ok(put !== undefined && existsSync(`${node.dataPath}/${put}/log`), "the log was kept");

    await node.start();
    assertExit(await cluster.run(["wait", "member", String(node.id), "voter"]), 0);
    await writer.stop();
    await cluster.caughtUp();
    await writer.assertKept(store, node.address);
    const read = await store.get("target", { endpoint: node.address });
    assert.equal(new TextDecoder().decode(read.value), "untouched");
  });
});
