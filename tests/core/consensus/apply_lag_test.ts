/** Tests how the core handles a node that is "behind": its state machine lags the commit index. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { PROMOTION_WAIT_ELECTION_TIMEOUTS } from "../../../src/base/limits.ts";
import type { ManualCluster } from "../../kit/core_manual_cluster.ts";
import type { MemberAction, NodeId } from "../../../src/base/types.ts";
import { electedCluster } from "../../kit/core_elected_cluster.ts";

/** Creates three voters led by node 1, which knows that the given nodes are behind. */
function clusterWith(behind: readonly NodeId[]): ManualCluster {
  const cluster = electedCluster({ nodes: 3 });
  for (const id of behind) report(cluster, id, true);
  heartbeat(cluster);
  return cluster;
}

function report(cluster: ManualCluster, id: NodeId, isBehind: boolean): void {
  cluster.node(id).run({ type: "applyLag", isBehind });
  cluster.stabilize();
}

function heartbeat(cluster: ManualCluster, id: NodeId = 1): void {
  cluster.node(id).fire("heartbeat");
  cluster.stabilize();
}

function passElectionTimeout(cluster: ManualCluster, id: NodeId = 1): void {
  heartbeat(cluster, id);
  cluster.node(id).fire("quorum");
  cluster.stabilize();
}

function transfer(cluster: ManualCluster, target: NodeId | null): void {
  cluster.node(1).run({ type: "transferLeadership", target, source: "asked" });
  cluster.stabilize();
}

function change(cluster: ManualCluster, ...steps: (readonly [MemberAction, NodeId])[]): void {
  const changes = steps.map(([action, id]) => ({ action, id, address: "", instanceId: "" }));
  cluster.node(1).run({ type: "changeMembership", changes, force: false, source: "asked" });
  cluster.stabilize();
}

/** Creates a cluster in which learner 3 is behind and awaits promotion. */
function waitingLearner(): ManualCluster {
  const cluster = clusterWith([3]);
  change(cluster, ["demote", 3]);
  change(cluster, ["promote", 3]);
  passElectionTimeout(cluster);
  assert.deepEqual(voters(cluster), [1, 2]);
  return cluster;
}

function voters(cluster: ManualCluster): NodeId[] {
  return cluster.node(1).core.configuration.voters.map(({ id }) => id);
}

function leaders(cluster: ManualCluster): NodeId[] {
  return [1, 2, 3].filter((id) => cluster.node(id).core.isLeader);
}

describe("a leadership transfer if some state machines lag behind the commit index", () => {
  it("prefers a voter that is not behind", () => {
    const cluster = clusterWith([2]);
    assert.deepEqual(cluster.node(1).core.applyBehind, [2]);
    transfer(cluster, null);
    assert.deepEqual(leaders(cluster), [3]);
  });

  it("waits until the target has caught up", () => {
    const cluster = clusterWith([2]);
    transfer(cluster, 2);
    assert.deepEqual(leaders(cluster), [1]);
    report(cluster, 2, false);
    assert.deepEqual(leaders(cluster), [2]);
  });

  it("fails if every other voter stays behind", () => {
    const cluster = clusterWith([2, 3]);
    transfer(cluster, null);
    cluster.node(1).fire("transfer");
    assert.deepEqual(cluster.node(1).transfers, [{ source: "asked", failure: "target_behind" }]);
  });

  for (
    const input of [
      { type: "applyLag", isBehind: true },
      { type: "storageRoom", isFull: true },
      { type: "storageStalled" },
    ] as const
  ) {
    it(`does not wait for the target to catch up if the leader itself cannot serve requests: ${input.type}`, () => {
      const cluster = clusterWith([2, 3]);
      cluster.node(1).run(input);
      transfer(cluster, null);
      assert.deepEqual(leaders(cluster), [2]);
    });
  }

  it("prefers a voter that is not behind if the leader is removed", () => {
    const cluster = clusterWith([2]);
    change(cluster, ["remove", 1]);
    assert.deepEqual(leaders(cluster), [3]);
  });
});

describe("a leader whose state machine lags behind the commit index", () => {
  it("transfers leadership to a caught-up voter if it was already behind when elected", () => {
    const cluster = clusterWith([1, 2, 3]);
    transfer(cluster, 2);
    passElectionTimeout(cluster, 2);
    assert.deepEqual(leaders(cluster), [2]);
    report(cluster, 3, false);
    passElectionTimeout(cluster, 2);
    assert.deepEqual(leaders(cluster), [3]);
  });

  it("remains the leader if it fell behind only after it was elected", () => {
    const cluster = clusterWith([1]);
    passElectionTimeout(cluster);
    assert.deepEqual(leaders(cluster), [1]);
  });
});

describe("the promotion of a learner whose state machine lags behind the commit index", () => {
  it("happens when the learner has caught up", () => {
    const cluster = waitingLearner();
    report(cluster, 3, false);
    assert.deepEqual(voters(cluster), [1, 2, 3]);
  });

  it("happens anyway after a fixed number of election timeouts, even if the learner still lags", () => {
    const cluster = waitingLearner();
    for (let count = 2; count < PROMOTION_WAIT_ELECTION_TIMEOUTS; count += 1) {
      passElectionTimeout(cluster);
    }
    assert.deepEqual(voters(cluster), [1, 2]);
    passElectionTimeout(cluster);
    assert.deepEqual(voters(cluster), [1, 2, 3]);
  });

  it("is not delayed if the leader's state machine lags too", () => {
    const cluster = waitingLearner();
    report(cluster, 1, true);
    heartbeat(cluster);
    assert.deepEqual(voters(cluster), [1, 2, 3]);
  });

  it("does not wait for the learner to apply its backlog if a voter is down", () => {
    const { core } = waitingLearner().node(1);
    assert.equal(core.isCaughtUp(3), false);
    core.step({ type: "connectionLost", peer: 2 });
    assert.equal(core.isCaughtUp(3), true);
  });

  it("is not delayed if the learner replaces a voter", () => {
    const cluster = waitingLearner();
    change(cluster, ["promote", 3], ["remove", 2]);
    assert.deepEqual(voters(cluster), [1, 3]);
  });
});
