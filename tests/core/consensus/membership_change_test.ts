/** Tests membership changes (§6 of the Raft paper) on clusters of consensus cores. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ChangeOutcome } from "../../../src/core/consensus/effects.ts";
import type { Configuration, NodeId } from "../../../src/base/types.ts";
import { proposalInput } from "../../../src/tools/simulator/cores/cluster.ts";
import { ManualCluster } from "../../kit/core_manual_cluster.ts";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";
import { loneLeader } from "../../kit/core_lone_node.ts";
import { electedCluster } from "../../kit/core_elected_cluster.ts";

/** Voters 1 to `voters` of `nodes` nodes; node 1 leads and has committed its no-op. */
function newCluster(voters: number, nodes: number): ManualCluster {
  const ids = Array.from({ length: voters }, (_, i) => i + 1);
  const cluster = electedCluster({ nodes, configuration: configurationOf(ids) });
  cluster.heartbeat(1);
  return cluster;
}

/** Formats as "1 2 3 < 1 2 | 4": voters, old voters (if joint), then learners. */
function show({ voters, votersOld, learners }: Configuration): string {
  const list = (members: readonly { readonly id: NodeId }[]) =>
    members.map(({ id }) => id).join(" ");
  const old = votersOld.length === 0 ? "" : ` < ${list(votersOld)}`;
  return `${list(voters)}${old}${learners.length === 0 ? "" : ` | ${list(learners)}`}`;
}

function seenBy(cluster: ManualCluster, id: NodeId): string {
  return show(cluster.node(id).core.configuration);
}

function reasonOf(outcome: ChangeOutcome | undefined): string {
  assert.equal(outcome?.type, "refused");
  return outcome.refusal.reason;
}

/** Runs a heartbeat and a quorum check on the leader, `times` times. */
function checkQuorums(cluster: ManualCluster, id: NodeId, times = 2): void {
  for (let time = 0; time < times; time += 1) {
    cluster.heartbeat(id);
    cluster.node(id).fire("quorum");
    cluster.stabilize();
  }
}

describe("membership change", () => {
  it("a new node joins as a learner, catches up and is promoted automatically", () => {
    const cluster = newCluster(1, 2);
    cluster.propose(1, "a", "b");
    assert.equal(cluster.change(1, [{ action: "add", id: 2 }])?.type, "done");
    assert.equal(seenBy(cluster, 1), "1 | 2");
    cluster.stabilize();
    assert.equal(seenBy(cluster, 1), "1 2");
    assert.equal(seenBy(cluster, 2), "1 2");
    cluster.heartbeat(1);
    assert.equal(cluster.node(2).appliedIndex, cluster.node(1).core.commitIndex);
  });

  it("a configuration is in effect at the leader when it is appended (bug: configuration applied late)", () => {
    const cluster = newCluster(3, 5);
    const { core } = cluster.node(1);
    const before = core.membershipVersion;
    cluster.isolate(core.nodeId);
    assert.equal(cluster.change(1, [{ action: "remove", id: 3 }]), undefined);
    assert.notEqual(core.membershipVersion, before, "the driver watches this");
    assert.equal(seenBy(cluster, 1), "1 2 < 1 2 3");
    assert.equal(seenBy(cluster, 2), "1 2 3");
  });

  it("reports the outcome and index once the last entry of the change is committed", () => {
    const cluster = newCluster(3, 3);
    const node = cluster.node(1);
    assert.equal(cluster.change(1, [{ action: "demote", id: 3 }]), undefined);
    cluster.stabilize();
    const { configurationIndex } = node.core.status();
    const outcome = node.changes.at(-1);
    assert.deepEqual([outcome?.type, seenBy(cluster, 3)], ["done", "1 2 | 3"]);
    assert.ok(outcome?.type === "done" && outcome.configurationIndex === configurationIndex);
    assert.equal(configurationIndex, 3, "no-op, joint, new");
  });

  it("rejects a change until the leader has committed an entry in its term (bug: disjoint quorums)", () => {
    const node = loneLeader({ voters: [1, 2, 3] });
    const change = { action: "addLearner", id: 4, address: "node4:7000", instanceId: "" } as const;
    const input = { type: "changeMembership", changes: [change], force: true, source: 1 } as const;
    node.run(input);
    assert.equal(reasonOf(node.changes[0]), "in_progress");
    assert.match(JSON.stringify(node.changes[0]), /"code":"nothing_committed_in_term"/);
    assert.equal(node.core.lastIndex, 1);
  });

  it("allows only one change at a time (bug: disjoint quorums)", () => {
    const cluster = newCluster(3, 5);
    cluster.isolate(1);
    cluster.change(1, [{ action: "addLearner", id: 4 }]);
    const outcome = cluster.change(1, [{ action: "addLearner", id: 5 }], true);
    assert.equal(reasonOf(outcome), "in_progress");
    cluster.heal();
    cluster.heartbeat(1);
    cluster.change(1, [{ action: "remove", id: 3 }]);
    cluster.deliver();
    assert.equal(reasonOf(cluster.change(1, [{ action: "addLearner", id: 5 }])), "in_progress");
    cluster.stabilize();
    cluster.change(1, [{ action: "addLearner", id: 5 }]);
    cluster.stabilize();
    assert.equal(seenBy(cluster, 1), "1 2 | 4 5");
  });

  it("concurrent changes by two leaders never both commit (bug: disjoint quorums)", () => {
    // The scenario from the raft-dev mailing list: two leaders each add a different voter.
    const cluster = newCluster(4, 6);
    cluster.change(1, [{ action: "addLearner", id: 5 }, { action: "addLearner", id: 6 }]);
    cluster.stabilize();
    cluster.cut(1, 2);
    cluster.cut(1, 3);
    cluster.cut(1, 4);
    cluster.change(1, [{ action: "promote", id: 5 }, { action: "remove", id: 2 }], true);
    cluster.elect(2);
    cluster.heartbeat(2);
    cluster.change(2, [{ action: "promote", id: 6 }, { action: "remove", id: 1 }], true);
    cluster.stabilize();
    assert.equal(seenBy(cluster, 2), "2 3 4 6 | 5");
    assert.equal(seenBy(cluster, 1), "1 3 4 5 < 1 2 3 4 | 6", "waits for both majorities");
    cluster.heal();
    cluster.heartbeat(2);
    cluster.heartbeat(2);
    assert.deepEqual(
      [seenBy(cluster, 1), seenBy(cluster, 5)],
      ["2 3 4 6", "2 3 4 6 | 5"].map(
        () => "2 3 4 6 | 5",
      ),
    );
  });

  it("a change overwritten by a new leader is rolled back and reported as lost (bug: configuration not rolled back)", () => {
    const cluster = newCluster(3, 4);
    cluster.isolate(1);
    cluster.change(1, [{ action: "addLearner", id: 4 }]);
    assert.equal(seenBy(cluster, 1), "1 2 3 | 4");
    cluster.elect(2);
    cluster.heal();
    cluster.heartbeat(2);
    cluster.heartbeat(2);
    assert.equal(seenBy(cluster, 1), "1 2 3");
    assert.deepEqual(cluster.node(1).changes.at(-1)?.type, "lost");
  });

  it("a new leader completes a joint configuration that it finds in its log (bug: stuck joint configuration)", () => {
    const cluster = newCluster(4, 4);
    cluster.change(1, [{ action: "remove", id: 4 }], true);
    cluster.deliver();
    assert.equal(seenBy(cluster, 2), "1 2 3 < 1 2 3 4");
    cluster.crash(1);
    cluster.drop();
    cluster.elect(2);
    assert.equal(seenBy(cluster, 2), "1 2 3");
    assert.equal(cluster.node(2).changes.length, 0, "this leader has no caller");
  });

  it("a removed node still campaigns if it is the only node that has the uncommitted new configuration (bug: stuck joint configuration)", () => {
    const cluster = newCluster(2, 2);
    cluster.change(1, [{ action: "remove", id: 1 }]);
    cluster.deliver();
    cluster.deliver();
    assert.deepEqual([seenBy(cluster, 1), seenBy(cluster, 2)], ["2", "2 < 1 2"]);
    cluster.crash(1);
    cluster.drop();
    cluster.restart(1);
    cluster.node(2).fire("leaderContact");
    cluster.node(2).fire("election");
    cluster.stabilize();
    assert.equal(cluster.leader, null, "the log of node 2 is behind that of node 1");
    cluster.node(1).fire("election");
    cluster.stabilize();
    cluster.heartbeat(2);
    assert.deepEqual([seenBy(cluster, 1), seenBy(cluster, 2)], ["2", "2"]);
    assert.equal(cluster.node(1).core.membership.isRemoved, true);
    cluster.node(1).fire("election");
    assert.equal(cluster.node(1).core.status().role, "follower", "its removal is committed");
  });

  it("back-pressure does not block the entry that ends joint consensus (bug: stuck joint configuration)", () => {
    const cluster = newCluster(3, 3);
    const full = { ...proposalInput(["a"]), bytes: 1e12 } as ReturnType<typeof proposalInput>;
    cluster.change(1, [{ action: "demote", id: 3 }]);
    cluster.node(1).run(full);
    cluster.node(1).run(full);
    assert.equal(cluster.node(1).refusals.length, 1, "the log is full");
    cluster.stabilize();
    assert.equal(seenBy(cluster, 1), "1 2 | 3");
  });

  it("a removed leader does not count itself, and steps down after the commit (bug: removed leader in the quorum)", () => {
    const cluster = newCluster(3, 3);
    cluster.change(1, [{ action: "remove", id: 1 }]);
    // The joint configuration needs two of three and both of 2 and 3.
    cluster.cut(1, 3);
    cluster.stabilize();
    assert.equal(seenBy(cluster, 1), "2 3 < 1 2 3");
    assert.equal(cluster.node(1).core.isLeader, true, "it replicates until the end");
    cluster.heal();
    cluster.heartbeat(1);
    assert.equal(cluster.node(1).core.isLeader, false);
    assert.equal(seenBy(cluster, 1), "2 3");
    assert.equal(cluster.node(1).changes.at(-1)?.type, "done");
    assert.equal(cluster.node(1).core.membership.isRemoved, true);
    cluster.node(1).fire("election");
    assert.equal(cluster.node(1).core.status().role, "follower", "it must not campaign");
    assert.equal(cluster.node(2).core.membership.isRemoved, false);
  });

  it("a demoted leader transfers leadership to a voter and becomes a learner (bug: removed leader in the quorum)", () => {
    const cluster = newCluster(3, 3);
    const sent: string[] = [];
    cluster.change(1, [{ action: "demote", id: 1 }]);
    while (cluster.inFlight.length > 0) {
      sent.push(...cluster.inFlight.map(({ to, message }) => `${message.type} ${to}`));
      cluster.deliver();
    }
    assert.equal(cluster.node(1).core.isLeader, false);
    assert.ok(sent.some((line) => line.startsWith("timeoutNow")), sent.join());
    assert.equal(cluster.node(1).core.membership.isRemoved, false);
  });

  it("replicates to a removed voter until it learns of its removal", () => {
    const cluster = newCluster(3, 3);
    cluster.cut(1, 3);
    cluster.change(1, [{ action: "remove", id: 3 }]);
    cluster.stabilize();
    const peers = () => cluster.node(1).core.peers.map(({ id }) => id);
    assert.deepEqual([seenBy(cluster, 1), peers()], ["1 2", [3, 2]]);
    assert.equal(cluster.node(3).core.membership.isRemoved, false);
    cluster.heal();
    cluster.heartbeat(1);
    cluster.heartbeat(1);
    assert.equal(cluster.node(3).core.membership.isRemoved, true);
    checkQuorums(cluster, 1, 3);
    assert.deepEqual(peers(), [2]);
    assert.deepEqual(cluster.node(1).core.status().followers.map(({ id }) => id), [2]);
  });

  it("drops an unreachable removed voter after two quorum checks", () => {
    const cluster = newCluster(3, 3);
    cluster.crash(3);
    checkQuorums(cluster, 1);
    cluster.change(1, [{ action: "remove", id: 3 }]);
    cluster.stabilize();
    checkQuorums(cluster, 1);
    assert.deepEqual(cluster.node(1).core.peers.map(({ id }) => id), [2]);
  });

  it("promotes a learner once it has all entries that the leader had one election timeout ago", () => {
    const cluster = newCluster(3, 4);
    cluster.propose(1, "a", "b", "c");
    cluster.stabilize();
    checkQuorums(cluster, 1);
    cluster.node(1).entriesPerMessageMax = 1;
    cluster.cut(1, 4);
    cluster.change(1, [{ action: "add", id: 4 }]);
    cluster.stabilize();
    checkQuorums(cluster, 1);
    assert.equal(seenBy(cluster, 1), "1 2 3 | 4", "it has nothing yet");
    cluster.heal();
    cluster.node(1).fire("heartbeat");
    const { lastIndex } = cluster.node(1).core;
    while (seenBy(cluster, 1) === "1 2 3 | 4") {
      assert.ok(cluster.node(4).core.lastIndex <= lastIndex);
      cluster.deliver();
    }
    assert.equal(cluster.node(4).core.lastIndex, lastIndex, "promoted too early");
    cluster.stabilize();
    assert.equal(seenBy(cluster, 1), "1 2 3 4");
  });

  it("a learner is not promoted until its log contains the configuration entry that added it", () => {
    const cluster = newCluster(3, 4);
    cluster.propose(1, "a", "b", "c");
    cluster.stabilize();
    cluster.node(1).entriesPerMessageMax = 1;
    cluster.change(1, [{ action: "add", id: 4 }]);
    const { configurationIndex } = cluster.node(1).core.status();
    while (seenBy(cluster, 1) === "1 2 3 | 4") cluster.deliver();
    assert.ok(cluster.node(4).log.length >= configurationIndex);
    assert.equal(seenBy(cluster, 4), "1 2 3 | 4");
  });

  it("promotes a reserved slot only after a node has joined it and caught up (bug: id reused with an empty disk)", () => {
    const cluster = newCluster(3, 4);
    cluster.propose(1, "a", "b", "c");
    cluster.change(1, [{ action: "add", id: 4, instanceId: "" }]);
    checkQuorums(cluster, 1, 4);
    // A node at that address has the full log, but its identity is still unknown.
    const follower = () => cluster.node(1).core.status().followers.find(({ id }) => id === 4)!;
    assert.equal(follower().matchIndex, cluster.node(1).core.lastIndex);
    assert.equal(cluster.change(1, [{ action: "promote", id: 4 }])?.type, "done");
    checkQuorums(cluster, 1, 4);
    assert.equal(seenBy(cluster, 1), "1 2 3 | 4");

    cluster.change(1, [{ action: "add", id: 4 }]);
    assert.equal(follower().matchIndex, 0, "progress is reset by the join");
    checkQuorums(cluster, 1, 4);
    assert.equal(seenBy(cluster, 1), "1 2 3 4");
  });

  it("rejects a removal that would lose the quorum while a voter is down", () => {
    const cluster = newCluster(3, 3);
    cluster.crash(3);
    checkQuorums(cluster, 1);
    const outcome = cluster.change(1, [{ action: "remove", id: 2 }]);
    assert.equal(reasonOf(outcome), "refused");
    assert.match(JSON.stringify(outcome), /"code":"quorum_lost".*"up":1,"voters":2,"needed":2/);
    cluster.restart(3);
    cluster.node(1).run({ type: "connectionLost", peer: 3 });
    cluster.heartbeat(1);
    cluster.change(1, [{ action: "remove", id: 2 }]);
    cluster.stabilize();
    assert.equal(seenBy(cluster, 1), "1 3");
  });

  it("a voter counts as down after a lost connection, until it responds", () => {
    const cluster = newCluster(3, 3);
    cluster.node(1).run({ type: "connectionLost", peer: 3 });
    assert.equal(reasonOf(cluster.change(1, [{ action: "remove", id: 2 }])), "refused");
    cluster.heartbeat(1);
    assert.equal(cluster.change(1, [{ action: "remove", id: 2 }]), undefined);
  });

  it("a new leader defers a change that depends on an unresponsive voter, and refuses it only after that voter's response has timed out", () => {
    const cluster = new ManualCluster({ nodes: 3, configuration: configurationOf([1, 2, 3]) });
    cluster.crash(3);
    cluster.elect(1);
    cluster.heartbeat(1);
    const drain = () => reasonOf(cluster.change(1, [{ action: "demote", id: 2 }]));
    assert.equal(drain(), "in_progress", "node 3 may respond");
    checkQuorums(cluster, 1, 1);
    assert.equal(drain(), "refused", "no response within the timeout");
    cluster.restart(3);
    cluster.node(1).run({ type: "connectionLost", peer: 3 });
    assert.equal(drain(), "refused", "node 3 is not connected");
    cluster.node(1).run({ type: "peerReached", peer: 3 });
    assert.equal(drain(), "in_progress");
    cluster.heartbeat(1);
    assert.equal(cluster.change(1, [{ action: "demote", id: 2 }]), undefined);
    cluster.stabilize();
    assert.equal(seenBy(cluster, 1), "1 3 | 2");
  });

  it("rejects a change at a follower", () => {
    const cluster = newCluster(3, 3);
    assert.equal(reasonOf(cluster.change(2, [{ action: "remove", id: 3 }])), "not_leader");
  });

  it("resets the progress of a node that is removed and added again", () => {
    const cluster = newCluster(3, 3);
    cluster.propose(1, "a", "b");
    cluster.stabilize();
    cluster.change(1, [{ action: "remove", id: 3 }]);
    cluster.stabilize();
    cluster.change(1, [{ action: "addLearner", id: 3 }]);
    const [, third] = cluster.node(1).core.status().followers;
    assert.deepEqual([third?.id, third?.matchIndex], [3, 0]);
    cluster.stabilize();
    assert.equal(seenBy(cluster, 3), "1 2 | 3");
  });

  it("a node votes even if it does not know yet that it is a voter (bug: learner that withholds its vote)", () => {
    const cluster = newCluster(3, 4);
    cluster.change(1, [{ action: "addLearner", id: 4 }]);
    cluster.stabilize();
    cluster.cut(1, 4);
    cluster.cut(1, 3);
    cluster.change(1, [{ action: "promote", id: 4 }, { action: "remove", id: 3 }], true);
    cluster.deliver();
    cluster.crash(1);
    cluster.drop();
    // Node 2 knows the joint configuration 1 2 4 < 1 2 3; the learner 4 and the voter 3 do not.
    assert.equal(seenBy(cluster, 2), "1 2 4 < 1 2 3");
    assert.equal(seenBy(cluster, 4), "1 2 3 | 4");
    cluster.heal();
    cluster.elect(2);
    assert.equal(seenBy(cluster, 4), "1 2 4");
  });
});
