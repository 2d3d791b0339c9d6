import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LivePicture } from "../../../src/tools/browser/live/live_picture.ts";
import { explainMissingLogs } from "../../../src/tools/browser/live/panels/missing_logs.ts";
import {
  type ClusterSituation,
  situationOf as situationIn,
  withEndpoints,
} from "../../../src/tools/browser/live/situation.ts";
import { buildLogGrid } from "../../../src/tools/browser/parts/log_grid.ts";
import type { Picture } from "../../../src/tools/browser/parts/picture.ts";
import type { LiveWitness } from "../../../src/wire/pages/live_view.ts";
import { MockCluster } from "./kit/live_views.ts";

/** Node 1 leads, and node 3 is the witness. */
function clusterOf(
  witness: Partial<LiveWitness>,
  unreachable: readonly number[] = [],
): MockCluster {
  const cluster = new MockCluster({ leader: 1, entriesPerSecond: 0 });
  cluster.witness(witness);
  cluster.setDown(unreachable);
  return cluster;
}

function pictureOf(cluster: MockCluster): Picture {
  return new LivePicture().update(cluster.view(), 0, 1);
}

function situationOf(cluster: MockCluster): ClusterSituation {
  return situationIn(cluster.view());
}

describe("the live page with a witness", () => {
  const risk = "the words of health";
  const cases: readonly (readonly [string, string, MockCluster])[] = [
    ["warning", "node 2 is unreachable", clusterOf({ risk, isCalled: true }, [2])],
    ["warning", "the witness is active", clusterOf({ risk, isCalled: true })],
    ["warning", "the witness is unreachable", clusterOf({ risk }, [3])],
    ["alarm", "the data has only one copy", clusterOf({ risk, hasOneCopy: true })],
  ];
  for (const [tone, but, cluster] of cases) {
    it(`reports that ${but}, and that no failure is tolerated`, () => {
      const { problems: _, ...shown } = situationOf(cluster);
      const impact =
        "Writes are available, but one more failure can stop them. Node 1 is the leader.";
      assert.deepEqual(shown, { tone, headline: `Degraded: ${but}`, impact });
    });
  }

  it("reports no missing entries for an idle witness", () => {
    const cluster = clusterOf({});
    const picture = pictureOf(cluster);
    assert.equal(situationOf(cluster).headline, "Healthy: node 1 is the leader");
    assert.deepEqual(picture.nodes[2]!.entries, []);
    assert.deepEqual(explainMissingLogs(cluster.view(), picture), []);
    const { behind, cells } = buildLogGrid(picture.nodes, 3).rows[2]!;
    assert.deepEqual([behind, ...cells.map(({ state }) => state)], [0, "none", "none", "none"]);
  });

  it("draws the entries of an active witness, with no snapshot before them", () => {
    const { cells } = buildLogGrid(pictureOf(clusterOf({ isCalled: true }, [2])).nodes, 4).rows[2]!;
    const states = ["none", "committed", "committed", "committed"];
    assert.deepEqual(cells.map(({ state }) => state), states);
  });

  it("does not report healthy while the witness is the leader", () => {
    const cluster = clusterOf({ isCalled: true });
    cluster.elect(3);
    assert.equal(situationOf(cluster).headline, "The witness is temporary leader");
  });

  it("does not suggest replacing a lost witness with a server", () => {
    const remedies = situationOf(clusterOf({}, [3])).problems.flatMap((one) => one.remedies);
    assert.equal(remedies[1]!.command, "raft member remove 3 -e 10.0.0.1:7238");
  });

  it("points suggested commands at a server if one is reachable", () => {
    const command = (unreachable: readonly number[]): string =>
      withEndpoints("raft watch", clusterOf({ id: 1 }, unreachable).view());
    assert.equal(command([]), "raft watch -e 10.0.0.2:7238");
    assert.equal(command([2, 3]), "raft watch -e 10.0.0.1:7238");
  });
});
