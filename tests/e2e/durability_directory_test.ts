/** A data directory belongs to one node of one cluster, and to one process at a time. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { eventually, WAIT_MAX_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { assertExit, errorOf, runRaft } from "./kit/run_raft.ts";
import { describeCluster, itWithCluster } from "./kit/test_cluster.ts";

/** Runs `raft start` on an existing data directory, with the given flags and a new port. */
async function startOn(dataPath: string, flags: readonly string[]) {
  const [port] = await findFreePorts(1);
  return await runRaft([
    ...["start", "--data", dataPath, "--listen", `127.0.0.1:${port}`, "-o", "json"],
    ...flags,
  ]);
}

/** Maps each file under a directory to the digest of its contents. */
function contentsOf(path: string): Record<string, string> {
  const names = readdirSync(path, { recursive: true }).map(String);
  const files = names.filter((name) => statSync(join(path, name)).isFile());
  const digest = (name: string): string =>
    createHash("sha256").update(readFileSync(join(path, name))).digest("hex");
  return Object.fromEntries(files.map((name) => [name, digest(name)]));
}

describeCluster({ name: "durability: a data directory", nodeCount: 1 }, (clusterIt) => {
  clusterIt("is refused while in use, and the error names the process", async (cluster) => {
    const node = cluster.node(1);
    const answer = await startOn(node.dataPath, ["--id", "1", "--cluster", "e2e"]);
    assertExit(answer, 9);
    const error = errorOf(answer);
    assert.equal(error.code, "bad_data");
    assert.match(error.message, new RegExp(`process ${node.process.pid}\\b`));
    assertExit(await cluster.run(["put", "still", "alive"]), 0);
  });

  clusterIt("is refused with an error for another id or cluster name", async (cluster) => {
    const node = cluster.node(1);
    assert.deepEqual(await node.stop(), { code: 0, signal: null });
    const otherId = await startOn(node.dataPath, ["--id", "2", "--cluster", "e2e"]);
    assertExit(otherId, 8);
    assert.equal(errorOf(otherId).code, "denied");
    assert.match(errorOf(otherId).message, /for node 2: it belongs to node 1/);
    const otherName = await startOn(node.dataPath, ["--id", "1", "--cluster", "other"]);
    assertExit(otherName, 8);
    assert.match(errorOf(otherName).message, /cluster "other": it belongs to cluster "e2e"/);
    await cluster.start();
    const read = await cluster.run(["get", "still"]);
    assert.equal(read.stdout, "alive");
  });

  clusterIt(
    "is not written while a copy replaces it, and works again after it is moved back",
    async (cluster) => {
      const { dataPath } = cluster.node(1);
      const [backup, away] = [`${dataPath}.backup`, `${dataPath}.away`];
      cpSync(dataPath, backup, { recursive: true });
      const before = contentsOf(backup);
      renameSync(dataPath, away);
      renameSync(backup, dataPath);
      const snapshot = await cluster.run(["snapshot", "trigger", "-o", "json"]);
      assertExit(snapshot, 1);
      assert.match(
        errorOf(snapshot).message,
        /was replaced by another directory while the node was running/,
      );
      const put = await cluster.run(["put", "still", "lost", "-o", "json"]);
      assertExit(put, 10);
      assert.equal(errorOf(put).applied, "no");
      const saved = join(cluster.folder, "saved");
      assertExit(await cluster.run(["snapshot", "save", saved]), 0);
      assertExit(await runRaft(["snapshot", "inspect", saved]), 0);
      assert.deepEqual(contentsOf(dataPath), before, "nothing is written into the backup");
      renameSync(dataPath, backup);
      renameSync(away, dataPath);
      await eventually({
        what: "the node to take commands again",
        look: async () => (await cluster.run(["put", "still", "alive"])).exit === 0 ? true : null,
      });
      assertExit(await cluster.run(["snapshot", "trigger"]), 0);
    },
  );

  clusterIt("can be reopened after its process was killed", async (cluster) => {
    const node = cluster.node(1);
    await node.kill();
    await cluster.start();
    assert.equal((await cluster.run(["get", "still"])).stdout, "alive");
  });
});

itWithCluster(
  { name: "durability: a wiped node cannot rejoin with its old id" },
  async (cluster) => {
    await cluster.start();
    const wiped = cluster.node(3);
    await wiped.kill();
    rmSync(wiped.dataPath, { recursive: true });
    const started = wiped.spawn();
    const timer = setTimeout(() => void started.kill(), WAIT_MAX_MS);
    const { code } = await started.ended;
    clearTimeout(timer);
    assert.equal(code, 8, wiped.log);
    assert.match(wiped.log, /another data directory/);
    assert.match(wiped.log, /raft member replace 3 4 /);
    assertExit(await cluster.run(["put", "without", "it"]), 0);
  },
);
