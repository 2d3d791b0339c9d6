/** A logger for the in-process nodes of the other clusters. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { describe } from "node:test";
import { Raft } from "../../mod.ts";
import { TestAuthority } from "./kit/certificates.ts";
import { eventually } from "./kit/eventually.ts";
import { assertExit } from "./kit/run_raft.ts";
import { itWithCluster } from "./kit/test_cluster.ts";

const SILENT = { debug() {}, info() {}, warn() {}, error() {} };

describe("--join on a data directory of another cluster", () => {
  const name = "is rejected if no key was written, and otherwise reported in the status";
  itWithCluster({ name, nodeCount: 1, isPlain: true }, async (cluster) => {
    const other = (folder: string, options: object) =>
      Raft.start({
        nodeId: 1,
        dataPath: join(cluster.folder, folder),
        listen: "127.0.0.1:0",
        formation: { kind: "bootstrap" },
        logger: SILENT,
        segmentBytes: 65_536,
        ...options,
      });
    const authority = await TestAuthority.create();
    const directory = await authority.node(join(cluster.folder, "tls"), 1, {});
    await using plain = await other("plain", { clusterName: "blue" });
    await using secured = await other("secured", { tls: { directory } });
    await Promise.all([plain.ready("leader"), cluster.start()]);
    const node = cluster.node(1);
    await node.stop();

    const flags = ["--join", `${plain.address},${secured.address}`];
    assert.equal((await node.spawn(flags).ended).code, 8, node.log);
    const offer = `--id 2 --data \\S+2 --join ${plain.address} --listen ${node.address}`;
    assert.match(node.log, new RegExp(`raft start ${offer} --cluster blue .*--log-format text`));

    await node.startAgain();
    assertExit(await cluster.run(["put", "first", "key"]), 0);
    await node.stop();
    await node.startAgain(flags);
    const notes: string = await eventually({
      what: "notes on both nodes",
      look: async () => {
        const text = (await cluster.status()).notes.join("\n");
        return text.includes("perhaps") && text.includes(plain.clusterId) ? text : null;
      },
    });
    assert.match(notes, /cluster "e2e" .* cluster "blue"[^]*raft snapshot save/);
  });
});
