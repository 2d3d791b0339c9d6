import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { quorumNotes } from "../../../../src/cli/commands/demo/demo_commands.ts";
import {
  LocalCluster,
  type LocalClusterOptions,
} from "../../../../src/cli/commands/demo/local_cluster.ts";

/** Creates a cluster without starting any process. The last node is the witness. */
function clusterOf(count: number): LocalCluster {
  const addresses = Array.from({ length: count }, (_, position) => `host:${position + 1}`);
  const options = { host: { onExit: () => {} }, directory: "/demo", addresses, hasWitness: true };
  return new LocalCluster(options as unknown as LocalClusterOptions);
}

describe("a demo with a witness", () => {
  it("bootstraps the servers and joins the witness to them", () => {
    const { nodes, witness } = clusterOf(3);
    const peers = "--peers 1=host:1,2=host:2";
    const formations = nodes.map(({ formation }) => formation.join(" "));
    assert.deepEqual(formations, [peers, peers, "--witness --join host:1,host:2"]);
    assert.equal(witness, nodes[2]);
  });

  const faults: readonly (readonly [number, readonly number[], RegExp])[] = [
    [3, [1, 2, 3], /^$/],
    [3, [1, 3], /^the witness is active: .* for node 2$/],
    [3, [1, 2], /^the servers are a majority without the witness/],
    [3, [3], /^no quorum \(1 of 3 voters connected\)/],
    [5, [1, 2, 3, 5], /^the servers are a majority without the witness/],
    [5, [1, 2, 5], /^the witness is active: .* for nodes 3 and 4$/],
    // With three servers, the witness has no vote.
    [4, [1, 4], /^no quorum \(1 of 3 voters connected\)/],
  ];
  for (const [count, side, note] of faults) {
    it(`describes the state of the quorum and the witness if only nodes ${side.join(", ")} of ${count} can reach each other`, () => {
      const { nodes, witness } = clusterOf(count);
      assert.match(quorumNotes({ nodes, witness, largestPartition: () => side }).join(), note);
    });
  }
});
