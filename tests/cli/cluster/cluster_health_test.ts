import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { judgeHealth } from "../../../src/cli/cluster/cluster_health.ts";
import { viewCluster, voteOf } from "../../../src/cli/cluster/cluster_view.ts";
import { DeniedError, NoQuorumError } from "../../../src/errors.ts";
import { FakeCluster } from "../fake_cluster.ts";
import { memberOf, silentNode, statusOf } from "../fake_status.ts";
import { runLine } from "../run_line.ts";
import { clusterOf, follower, leader, members, whole } from "../sample_cluster.ts";

describe("judgeHealth", () => {
  it("tells healthy, degraded and no quorum apart", () => {
    const judge = (statuses: typeof whole) => judgeHealth(viewCluster(statuses));
    assert.deepEqual(judge(whole), { status: "healthy", reasons: [] });
    const degraded = judge([leader, follower, silentNode(3)]);
    assert.equal(degraded.status, "degraded");
    assert.match(degraded.reasons[0] ?? "", /voter 3 at 127\.0\.0\.1:7258 does not answer/);
    const lost = judge([follower, silentNode(1), silentNode(3)]);
    assert.equal(lost.status, "no_quorum");
    assert.match(lost.reasons.join("\n"), /1 of 3 voters answers, 2 are needed/);
  });

  it("counts no voter that waits to be taken in: it has no vote", () => {
    const own = [memberOf(2)];
    const waiting = statusOf({ nodeId: 2, role: "follower", members: own, configurationIndex: 0 });
    const view = viewCluster([
      statusOf({ nodeId: 1, role: "candidate", members, leaderId: 0, term: 4 }),
      { ...waiting, status: { ...waiting.status!, term: 0, commitIndex: 0 } },
      silentNode(3),
    ]);
    assert.deepEqual(view.voters, { count: 3, reachable: 1, needed: 2 });
    assert.deepEqual(view.members.map(voteOf), ["yes", "soon", "yes"]);
    const { status, reasons } = judgeHealth(view);
    assert.equal(status, "no_quorum");
    assert.equal(reasons[1], "1 of 3 voters answers, 2 are needed");
    assert.match(reasons[2] ?? "", /^voter 2 at \S+ waits to be taken in: it has no vote yet$/);
    const forming = [1, 2, 3].map((nodeId) =>
      statusOf({ nodeId, role: "follower", members, configurationIndex: 0, leaderId: 0 })
    );
    assert.equal(viewCluster(forming).voters.reachable, 3, "these found the cluster");
  });

  it("names who is drained, and is degraded where that leaves one vote of several", () => {
    const judge = (drained: readonly number[], voters: number) => {
      const listed = [1, 2, 3].map((id) => memberOf(id, { voter: id <= voters }));
      return judgeHealth(
        viewCluster(
          [1, 2, 3].map((nodeId) =>
            statusOf({
              nodeId,
              role: nodeId === 1 ? "leader" : "follower",
              members: listed,
              drained,
            })
          ),
        ),
      );
    };
    const noteOf = (id: number) => `node ${id} is drained: it has no vote until raft undrain ${id}`;
    assert.deepEqual(judge([3], 2), { status: "healthy", reasons: [noteOf(3)] });
    assert.deepEqual(judge([], 1), { status: "healthy", reasons: [] }, "two read replicas");
    const { status, reasons } = judge([2, 3], 1);
    assert.equal(status, "degraded");
    assert.match(reasons[0] ?? "", /^one voter is left, and 2 nodes are drained/);
    assert.deepEqual(reasons.slice(1), [noteOf(2), noteOf(3)]);
  });

  it("calls a follower that is far behind degraded, and notes too", () => {
    const far = [memberOf(1), memberOf(2, { matchIndex: 1 })];
    const behind = [
      statusOf({ nodeId: 1, role: "leader", members: far, lastIndex: 200_002 }),
      statusOf({ nodeId: 2, role: "follower", members: far }),
    ];
    assert.match(judgeHealth(viewCluster(behind)).reasons[0] ?? "", /200001 entries behind/);
    const noted = [statusOf({ nodeId: 1, role: "leader", notes: ["the disk is slow"] })];
    assert.deepEqual(judgeHealth(viewCluster(noted)).reasons, ["node 1: the disk is slow"]);
  });

  it("calls a cluster with an alarm degraded, and tells each alarm once", () => {
    const listed = [memberOf(1), memberOf(2)];
    const alarms = [{ nodeId: 2, index: 70, message: "node 2 differs" }];
    const view = viewCluster([
      statusOf({ nodeId: 1, role: "leader", members: listed, alarms }),
      statusOf({ nodeId: 2, role: "follower", members: listed, alarms }),
    ]);
    assert.deepEqual(view.alarms, [{ ...alarms[0], node: 2 }]);
    assert.deepEqual(judgeHealth(view), { status: "degraded", reasons: ["node 2 differs"] });
  });

  it("calls a member degraded that the leader does not reach, or that does not follow it", () => {
    const listed = [memberOf(1), memberOf(2, { reachable: false }), memberOf(3)];
    const view = viewCluster([
      statusOf({ nodeId: 1, role: "leader", members: listed }),
      statusOf({ nodeId: 2, role: "candidate", members: listed, leaderId: 0 }),
      statusOf({ nodeId: 3, role: "follower", members: listed, leaderId: 0 }),
    ]);
    assert.deepEqual(view.members.map(({ reachable }) => reachable), [true, false, true]);
    assert.deepEqual(judgeHealth(view), {
      status: "degraded",
      reasons: [
        "voter 2 at 127.0.0.1:7248 answers, but leader 1 has no connection to it",
        "voter 3 at 127.0.0.1:7258 is a follower that does not follow leader 1",
      ],
    });
  });

  it("asks whether a member is older that the leader does not reach, with data of before", () => {
    const listed = [memberOf(1), memberOf(2, { reachable: false })];
    const view = viewCluster([
      statusOf({ nodeId: 1, role: "leader", members: listed, format: 4 }),
      statusOf({ nodeId: 2, role: "candidate", members: listed, leaderId: 0, format: 1 }),
    ]);
    const [reason] = judgeHealth(view).reasons;
    assert.match(
      reason!,
      /no connection to it: does it run an older raft\? .* format 4, upgrade it$/,
    );
  });

  it("calls followers degraded that do not reach each other, before they miss it", () => {
    const sees = (nodeId: number, ...missing: number[]) =>
      statusOf({
        nodeId,
        role: nodeId === 1 ? "leader" : "follower",
        members: [1, 2, 3].map((id) => memberOf(id, { reachable: !missing.includes(id) })),
      });
    const judge = (...statuses: ReturnType<typeof sees>[]) => judgeHealth(viewCluster(statuses));
    const hint = "though both answer here: see to the network between them";
    assert.deepEqual(judge(sees(1), sees(2, 3), sees(3, 2)), {
      status: "degraded",
      reasons: [`nodes 2 and 3 have no connection to each other, ${hint}`],
    });
    assert.deepEqual(judge(sees(1), sees(2), sees(3, 2)), {
      status: "degraded",
      reasons: [`node 3 has no connection to node 2, ${hint}`],
    });
    assert.deepEqual(judge(sees(1), sees(2), sees(3, 1)), {
      status: "degraded",
      reasons: [`node 3 has no connection to node 1, ${hint}`],
    });
    const { reasons } = judge(sees(1, 3), sees(2, 3), sees(3, 1, 2));
    assert.equal(reasons.length, 1, "whom the leader misses is told once");
  });

  it("doubts a leader that heard from no majority for long", () => {
    const alone = [statusOf({ nodeId: 1, role: "leader", leaderContactAgeMs: 20_000 })];
    assert.equal(judgeHealth(viewCluster(alone)).status, "no_quorum");
  });
});

describe("raft health", () => {
  it("says it with its exit code", async () => {
    const exits: number[] = [];
    const lost = [{ ...follower, status: { ...follower.status!, leaderId: 0 } }, silentNode(1)];
    for (const statuses of [whole, [leader, follower, silentNode(3)], lost, [silentNode(1)]]) {
      const { exit, output } = await runLine(["health", "--json"], {
        cluster: clusterOf(statuses),
      });
      exits.push(exit);
      const fields = ["status", "reasons", ...statuses === lost ? ["fix"] : []];
      assert.deepEqual(Object.keys(JSON.parse(output)), fields);
    }
    assert.deepEqual(exits, [0, 4, 6, 5]);
  });

  it("believes a read where only a follower of the leader is in reach", async () => {
    const cluster = clusterOf([silentNode(1), follower, silentNode(3)]);
    const { exit, output } = await runLine(["health", "--json"], { cluster });
    assert.equal(exit, 4);
    assert.deepEqual(JSON.parse(output), {
      status: "degraded",
      reasons: [
        "1 of 3 voters answers, 2 are needed",
        "voter 1 at 127.0.0.1:7238 does not answer",
        "voter 3 at 127.0.0.1:7258 does not answer",
        "node 2 follows leader 1, which does not answer here",
      ],
    });
    cluster.query = () => Promise.reject(new NoQuorumError("No quorum"));
    assert.equal((await runLine(["health"], { cluster })).exit, 6);
  });

  it("names a node that runs another state machine than the leader", async () => {
    const members = [memberOf(1), memberOf(2)];
    const cluster = new FakeCluster();
    cluster.statuses = [
      statusOf({ nodeId: 1, role: "leader", members, version: "1.2.3+bank.0badcafe" }),
      statusOf({ nodeId: 2, role: "follower", members }),
    ];
    const { exit, output } = await runLine(["health"], { cluster });
    assert.equal(exit, 4);
    assert.match(output, /node 2 runs the key-value store, and node 1 bank\.0badcafe: /);
  });

  it("does not trust a leader that cannot serve a linearizable read", async () => {
    const cluster = clusterOf(whole);
    cluster.query = () => Promise.reject(new NoQuorumError("No quorum"));
    const { exit, output } = await runLine(["health", "--json"], { cluster });
    assert.equal(exit, 6);
    assert.match(JSON.parse(output).reasons[0], /a linearizable read failed/);
    // Who may not read is judged by what a confirmed leader has applied.
    cluster.query = () => Promise.reject(new DeniedError("Cannot read every key"));
    assert.equal((await runLine(["health"], { cluster })).exit, 0);
  });
});
