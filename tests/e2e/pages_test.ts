/** The pages of the manual that start and restart nodes. */
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { describe } from "node:test";
import { fileURLToPath } from "node:url";
import { FORMAT_MAX, FORMAT_MIN } from "../../src/types.ts";
import { needsTool } from "../tools.ts";
import { eventually } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { followPage } from "./kit/manual_page.ts";
import { assertExit } from "./kit/run_raft.ts";
import { itWithCluster, type TestCluster } from "./kit/test_cluster.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";
import type { TestNode } from "./kit/test_node.ts";

/** There is one machine: who would restart a node elsewhere asks for it, and waits. */
const SSH = 'mkfifo "$0.$1" && cat "$0.$1"';

const STOCK = fileURLToPath(new URL("../../examples/stock", import.meta.url));

/** The first release of the stock without its refusal, and what it does with an unknown command. */
const careless = (unknown: string): string =>
  `import Stock from "./first.ts";
  export default class extends Stock {
    refusal() { return null; }
    apply(command) { if (super.refusal(command) === null) return super.apply(command); ${unknown} }
  }`;

const running = (file: string): string[] => ["--state-machine", file];

/** Starts all nodes with a state machine of the user's own. */
async function startWith(cluster: TestCluster, file: string): Promise<void> {
  await Promise.all(cluster.nodes.map((node) => node.start(running(file))));
  assertExit(await cluster.run(["wait", "healthy"]), 0);
}

/** Which nodes a page restarts, one after the other, and with which flags. */
type Restarts = readonly { readonly id: number; readonly flags?: readonly string[] }[];

/** Does what a page says, and restarts the nodes that it asks for. */
async function followRestarts(
  cluster: TestCluster,
  page: string,
  restarts: Restarts,
): Promise<void> {
  const folder = mkdtempSync(join(cluster.folder, "page-"));
  cpSync(STOCK, folder, { recursive: true });
  const restart = async (): Promise<void> => {
    for (const { id, flags = [] } of restarts) {
      const asked = join(folder, "bin", `ssh.node${id}`);
      await eventually({ what: `${page} to restart`, look: () => existsSync(asked) || null });
      await cluster.node(id).stop();
      await cluster.node(id).startAgain(flags);
      const answer = await open(asked, "w");
      rmSync(asked);
      await answer.close();
    }
  };
  const { endpoints } = cluster;
  await Promise.all([followPage(page, { folder, endpoints, ssh: SSH }), restart()]);
}

describe("the manual", () => {
  // Nodes that hold the format stand for those of an older program.
  const held = ["--hold-format"];
  itWithCluster(
    { name: "does what docs/UPGRADES.md and docs/RESTARTS.md say", flags: held },
    async (cluster) => {
      await cluster.start();
      assert.equal((await cluster.status()).format, FORMAT_MIN);
      const upgrade = [{ id: 3 }, { id: 2 }, { id: 1, flags: held }, { id: 1 }];
      await followRestarts(cluster, "UPGRADES.md", upgrade);
      const look = async () => (await cluster.status()).format === FORMAT_MAX || null;
      await eventually({ what: "the new format", look });
      await followRestarts(cluster, "RESTARTS.md", [{ id: 1 }, { id: 2 }, { id: 3 }]);
    },
  );

  itWithCluster({ name: "does what docs/VERSIONS.md says" }, async (cluster) => {
    await startWith(cluster, join(STOCK, "first.ts"));
    const flags = running(join(STOCK, "second.ts"));
    const holding = { id: 1, flags: [...flags, "--hold-version"] };
    const others = [2, 3, 1].map((id) => ({ id, flags }));
    await followRestarts(cluster, "VERSIONS.md", [holding, ...others]);
    assert.equal((await cluster.run(["query", "all"])).stdout, '{"count":4,"reserved":0}');
  });

  itWithCluster({ name: "does what docs/STUCK.md says" }, async (cluster) => {
    const [throwing, mended] = ["throwing.ts", "mended.ts"].map((name) =>
      join(cluster.folder, name)
    );
    cpSync(STOCK, cluster.folder, { recursive: true });
    writeFileSync(throwing!, careless('throw new Error("no such command");'));
    writeFileSync(mended!, careless('return new TextEncoder().encode("no such command");'));
    await startWith(cluster, throwing!);
    const restarts = [1, 2, 3].map((id) => ({ id, flags: running(mended!) }));
    await followRestarts(cluster, "STUCK.md", restarts);
    assert.equal((await cluster.run(["query", "all"])).stdout, '{"count":5}');
  });

  itWithCluster({ name: "does what docs/INCIDENTS.md says" }, async (cluster) => {
    await cluster.start();
    await cluster.caughtUp();
    await followPage("INCIDENTS.md", { folder: cluster.folder, endpoints: cluster.endpoints });
  });

  itWithCluster(
    { name: "does what docs/ETCD.md says", isPlain: true, skip: needsTool("etcdctl") },
    async (cluster) => {
      const { endpoints, folder } = cluster;
      const ports = await findFreePorts(cluster.nodes.length);
      const addresses = ports.map((port) => `127.0.0.1:${port}`);
      const start = (node: TestNode, at: number) => node.start(["--etcd", addresses[at]!]);
      await Promise.all(cluster.nodes.map(start));
      await cluster.leader();
      const variables = { ETCDCTL_ENDPOINTS: addresses[0]!, ...plainVariables };
      await followPage("ETCD.md", { folder, endpoints, variables });
    },
  );

  itWithCluster({ name: "does what docs/TLS.md says", nodeCount: 1 }, async (cluster) => {
    const { endpoints, folder } = cluster;
    const elsewhere = (): Promise<void> =>
      cluster.node(1).start(["--tls-dir", join(folder, "tls", "node-1")]);
    await followPage("TLS.md", { folder, endpoints, elsewhere });
  });
});
