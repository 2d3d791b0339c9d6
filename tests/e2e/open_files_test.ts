/** A node must refuse connections before it runs out of file descriptors. */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { HostileConnection } from "./hostile_connection.ts";
import { eventually } from "./kit/eventually.ts";
import { assertExit } from "./kit/run_raft.ts";
import { itWithCluster } from "./kit/test_cluster.ts";

/** A node uses half of the limit for connections, and a quarter of that half for peers. */
const OPEN_FILES_MAX = 64;
const CONNECTIONS = 2 * OPEN_FILES_MAX;

/** A wrapper that sets the limit and then replaces itself with the command. */
const prefix = ["sh", "-c", `ulimit -n ${OPEN_FILES_MAX}; exec "$@"`, "sh"];

describe("a node with a low open file limit", () => {
  const name = "serves existing clients, logs the limit once, and later accepts new clients";
  itWithCluster({ name, nodeCount: 1, prefix }, async (cluster) => {
    await cluster.start();
    const [node] = cluster.nodes;
    const { store } = await cluster.client();
    await store.put("key", "before");
    const dialed = await Promise.allSettled(
      Array.from({ length: CONNECTIONS }, () => HostileConnection.open(node!.address)),
    );
    // A connection that the node closes immediately may appear as a failed dial.
    const connections = dialed.flatMap((end) => end.status === "fulfilled" ? [end.value] : []);
    const closed = () =>
      CONNECTIONS - connections.length + connections.filter(({ isClosed }) => isClosed).length;
    await eventually({
      what: "the excess connections to be rejected",
      look: () => closed() >= CONNECTIONS - OPEN_FILES_MAX / 2 || null,
    });
    await store.put("key", "meanwhile");
    assert.equal(countOf(node!.log, /Connection limit reached/g), 1, node!.log);
    assert.match(node!.log, /Connection limit reached.*32.*64.*raise the open file limit/);

    for (const connection of connections) connection.destroy();
    await eventually({
      what: "connections to be accepted again",
      look: () => /Accepting new connections again/.test(node!.log) || null,
    });
    assertExit(await cluster.run(["put", "key", "after"]), 0);
    assert.equal(countOf(node!.log, /Connection limit reached/g), 1, node!.log);
  });
});

function countOf(text: string, pattern: RegExp): number {
  return [...text.matchAll(pattern)].length;
}
