/**
 * Stops or kills the leader under load. Failover times are tested on virtual time, in
 * tests/cli/commands/start/start_command_test.ts and tests/client/former_leader_test.ts.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { KeyValueClient } from "../../mod.ts";
import { eventually } from "./kit/eventually.ts";
import { awaitAcks, KeyWriter } from "./kit/key_writer.ts";
import type { OwnProcess } from "./kit/own_process.ts";
import { startRaft, timeoutVariables } from "./kit/run_raft.ts";
import { describeCluster } from "./kit/test_cluster.ts";
import { assertStopped } from "./kit/test_node.ts";

/** Enough load to keep some writes in flight at all times. */
const WRITES = { count: 8, pauseMs: 20 };

/** Returns the revision and key of each change that a watch printed, in order. */
function changesOf({ output }: OwnProcess): string[] {
  const lines = Buffer.concat(output.stdout).toString().trimEnd().split("\n");
  return lines.map((line) => JSON.parse(line)).map(({ revision, key }) => `${revision} ${key}`);
}

describeCluster({ name: "failover" }, (clusterIt) => {
  clusterIt(
    "survives SIGKILL of the leader under load, and watches miss nothing",
    async (cluster) => {
      const former = await cluster.leader();
      const { store } = await cluster.client();
      const { revision: from } = await store.put("kill/begin", "now");
      const words = ["watch", "--prefix", "kill/", "--from", `${from}`, "--until", "kill/end=here"];
      // Each watch starts on a different node, so one starts on the leader.
      const watches = cluster.nodes.map(({ address }) =>
        startRaft([...words, "-o", "json", "--endpoints", address], {
          environment: { ...cluster.variables, ...timeoutVariables },
        })
      );
      await eventually({
        what: "each watch to tell of the first change",
        look: () => watches.every(({ output }) => output.stdout.length > 0) || null,
      });
      const writer = new KeyWriter(store, { prefix: "kill/load/", ...WRITES });
      await awaitAcks(writer, 50);
      await former.kill();
      await awaitAcks(writer, 50);
      assert.notEqual(await cluster.leader(former), former);
      await former.start();
      await awaitAcks(writer, 50);
      await writer.stop();
      assert.equal(writer.refused.size, 0, "the election ends before the client times out");
      await cluster.caughtUp();
      for (const { address } of cluster.nodes) await writer.assertKept(store, address);

      await store.put("kill/end", "here");
      const there = await changesIn(store);
      for (const watch of watches) {
        assert.equal((await watch.ended).code, 0);
        assert.deepEqual(changesOf(watch), there);
      }
    },
  );

  clusterIt("loses no write if the leader is stopped under load", async (cluster) => {
    const leader = await cluster.leader();
    const { store } = await cluster.client();
    const writer = new KeyWriter(store, { prefix: "stop/", ...WRITES });
    await awaitAcks(writer, 50);
    assertStopped(await leader.stop(), leader.log);
    await awaitAcks(writer, 50);
    await writer.stop();
    await writer.assertKept(store);
    assert.equal(writer.refused.size, 0);
    await cluster.start();
  });

  clusterIt(
    "stops a node with --stop-with-input when its standard input ends",
    async (cluster) => {
      const node = cluster.node(1);
      node.process.endInput();
      assertStopped(await node.process.ended, node.log);
      await cluster.start();
    },
  );

  // This test must run last, because the removed node cannot rejoin.
  clusterIt("keeps serving after a node is removed, and that node exits", async (cluster) => {
    const node = cluster.node(3);
    await cluster.document(["member", "remove", "3"]);
    assert.deepEqual(await node.process.ended, { code: 8, signal: null });
    assert.match(node.log, /was removed from/);
    await (await cluster.client()).store.put("after", "it");
  });
});

/** Returns the revision and name of each key under `kill/`, sorted by revision. */
async function changesIn(store: KeyValueClient): Promise<string[]> {
  const there: { readonly revision: number; readonly key: string }[] = [];
  for await (const { key, revision } of store.items("kill/", { withValues: false })) {
    there.push({ revision, key: new TextDecoder().decode(key) });
  }
  there.sort((one, other) => one.revision - other.revision);
  return there.map(({ revision, key }) => `${revision} ${key}`);
}
