import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LivePicture } from "../../../src/tools/browser/live/live_picture.ts";
import { formatDuration } from "../../../src/tools/browser/live/quantities.ts";
import { rateText } from "../../../src/tools/browser/live/sampler.ts";
import { explainMissingLogs } from "../../../src/tools/browser/live/panels/missing_logs.ts";
import { extractCommands, situationOf } from "../../../src/tools/browser/live/situation.ts";
import { MockCluster } from "./kit/live_views.ts";

describe("the status headline", () => {
  const cases: Record<string, [string, (cluster: MockCluster) => void]> = {
    "names the leader of a healthy cluster": ["Healthy: node 2 is the leader", () => {}],
    "reports an unreachable member": [
      "Degraded: node 3 is unreachable",
      (cluster) => cluster.setDown([3]),
    ],
    "reports an election immediately after the leader fails": [
      "Election in progress",
      (cluster) => cluster.setDown([2]),
    ],
    "reports an election if there is no leader": [
      "Election in progress",
      (cluster) => cluster.elect(null),
    ],
    "reports no quorum if a majority is down": [
      "No quorum: writes are unavailable",
      (cluster) => cluster.setDown([1, 2]),
    ],
    "reports a partitioned voter": [
      "Degraded: node 3 is cut off",
      (cluster) => cluster.split([[1, 2], [3]]),
    ],
    "reports a partitioned learner": [
      "Degraded: node 3 is cut off",
      (cluster) => {
        cluster.split([[1, 2], [3]]);
        const { members } = cluster.view();
        cluster.extra = { members: members.map((one) => ({ ...one, isVoter: one.id !== 3 })) };
      },
    ],
    "reports no quorum if every node is isolated": [
      "No quorum: writes are unavailable",
      (cluster) => cluster.split([[1], [2], [3]]),
    ],
    "stays healthy if there is only a note": [
      "Healthy: node 2 is the leader",
      (cluster) => cluster.extra = { notes: ["a note"] },
    ],
    "reports an alarm": [
      "Degraded: there is an alarm",
      (cluster) => cluster.extra = { alarms: ["an alarm"] },
    ],
    "does not claim that no cluster exists if no node has responded": [
      "No node responds",
      (cluster) => cluster.extra = { members: [] },
    ],
    "reports that the page's node has stopped": [
      "This node has stopped",
      (cluster) => cluster.extra = { members: [], nodeState: "stopped" },
    ],
  };
  for (const [title, [headline, setUp]] of Object.entries(cases)) {
    it(title, () => {
      const cluster = new MockCluster();
      setUp(cluster);
      const view = cluster.view();
      assert.equal(situationOf(view).headline, headline);
    });
  }

  it("reports that no cluster exists yet if a node responds without members", () => {
    const view = { ...new MockCluster().view(), members: [] };
    assert.equal(situationOf(view).headline, "No cluster yet");
  });

  it("shows the start commands of the nodes that a new cluster is waiting for", () => {
    const cluster = new MockCluster();
    cluster.setDown([2, 3]);
    const { members } = cluster.view();
    const forming = members.map((member) => ({
      ...member,
      status: member.status && { ...member.status, term: 0 },
    }));
    const view = { ...cluster.view(), members: forming };
    const { headline, problems } = situationOf(view);
    assert.equal(headline, "No cluster yet");
    const peers = "1=10.0.0.1:7238,2=10.0.0.2:7238,3=10.0.0.3:7238";
    assert.deepEqual(problems.map(({ remedies }) => remedies[0]!.command), [
      `raft start --id 2 --listen 10.0.0.2:7238 --peers ${peers}`,
      `raft start --id 3 --listen 10.0.0.3:7238 --peers ${peers}`,
    ]);
  });

  it("shows no start command while a cluster of embedded nodes forms", () => {
    const cluster = new MockCluster();
    cluster.setDown([3]);
    const members = cluster.view().members.map((member) => ({
      ...member,
      status: member.status && { ...member.status, term: 0, isEmbedded: true as const },
    }));
    const { problems } = situationOf({ ...cluster.view(), members });
    assert.deepEqual(problems.map(({ remedies }) => remedies[0]!.command), [null]);
  });

  const faults: Record<string, [string[], (cluster: MockCluster) => void]> = {
    "a node that is dead": [["restart 3"], (cluster) => cluster.setDown([3])],
    "one that is paused": [
      ["resume 3"],
      (cluster) => cluster.setDown([3], "unresponsive for 2005 ms"),
    ],
    "one that is cut off": [["heal"], (cluster) => cluster.split([[1, 2], [3]])],
    "a lost majority": [["restart 1", "restart 2"], (cluster) => cluster.setDown([1, 2])],
  };
  for (const [fault, [wanted, setUp]] of Object.entries(faults)) {
    it(`suggests commands that can be typed at the demo prompt for ${fault}`, () => {
      const cluster = new MockCluster();
      setUp(cluster);
      cluster.extra = { servedBy: null, command: "demo" };
      const view = cluster.view();
      const { problems } = situationOf(view);
      const commands = problems.flatMap(({ remedies }) => remedies.map(({ command }) => command));
      assert.deepEqual(commands, wanted);
    });
  }

  it("does not suggest replacing a member that another member can reach", () => {
    const cluster = new MockCluster();
    const { members: before } = cluster.view();
    cluster.setDown([3]);
    const remedies = (members: typeof before): string => {
      cluster.extra = { members };
      const view = cluster.view();
      return JSON.stringify(situationOf(view).problems);
    };
    const { members } = cluster.view();
    assert.match(remedies(members), /member replace 3/);
    assert.doesNotMatch(remedies([before[0]!, ...members.slice(1)]), /member replace/);
  });

  it("explains for each node without a displayed log why the log is missing", () => {
    const cluster = new MockCluster({ members: 5 });
    cluster.setDown([5]);
    const { members } = cluster.view();
    cluster.extra = {
      members: members.map((one) => [1, 3].includes(one.id) ? { ...one, activity: null } : one),
    };
    const view = cluster.view();
    assert.deepEqual(explainMissingLogs(view, new LivePicture().update(view, 0, 1)), [
      "Node 5 has not responded since this page was opened.",
      "Nodes 1 and 3 have no entries yet.",
    ]);
  });

  it("uses the singular for a rate that rounds to one entry", () => {
    const rates = [0, 0.96, 2, null].map(rateText);
    assert.deepEqual(rates, ["0 entries/s", "1 entry/s", "2 entries/s", "– entries/s"]);
  });

  it("formats a duration in two units", () => {
    const durationsMs = [999, 59_000, 119_000, 3_600_000, 25 * 3_600_000, 71 * 3_600_000 + 60_000];
    assert.deepEqual(durationsMs.map(formatDuration), [
      "0 s",
      "59 s",
      "1 min 59 s",
      "1 h",
      "1 day 1 h",
      "2 days 23 h",
    ]);
  });

  it("extracts command lines from node messages", () => {
    const found = extractCommands(
      'Run "raft recover rejoin --data DIR" on it; or raft status, twice',
    );
    assert.deepEqual(found, ["raft recover rejoin --data DIR", "raft status"]);
    assert.deepEqual(extractCommands("it runs an older raft release: upgrade it"), []);
  });
});
