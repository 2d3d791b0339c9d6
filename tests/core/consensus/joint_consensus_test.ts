/** Tests joint consensus (§6 of the Raft paper). */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Membership } from "../../../src/core/consensus/membership.ts";
import type { NodeId } from "../../../src/base/types.ts";
import { proposalInput } from "../../../src/tools/simulator/cores/cluster.ts";
import type { ManualCluster } from "../../kit/core_manual_cluster.ts";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";
import { acknowledgeAll, lead, loneLeader, loneNode, roleOf } from "../../kit/core_lone_node.ts";
import { accepted, appendEntries, vote } from "../../kit/core_messages.ts";
import type { CoreNode } from "../../../src/tools/simulator/cores/node.ts";
import { electedCluster } from "../../kit/core_elected_cluster.ts";

const OLD = [1, 2, 3];
const NEW = [3, 4, 5];
const JOINT = configurationOf(NEW, { votersOld: OLD });

/** Returns the node's voter ids: [new, old] in a joint configuration, otherwise [voters]. */
function votersAt({ core: { configuration } }: CoreNode): NodeId[][] {
  const { voters, votersOld } = configuration;
  return [voters, votersOld].filter(({ length }) => length > 0)
    .map((half) => half.map(({ id }) => id));
}

/** Creates a cluster with voters 1 to 3 and learners 4 and 5, led by node 1. */
function oldCluster(): ManualCluster {
  const configuration = configurationOf(OLD, { learners: [4, 5] });
  const cluster = electedCluster({ nodes: 5, configuration });
  cluster.heartbeat(1);
  return cluster;
}

/** Makes node 1 append the joint configuration, without replicating it yet. */
function beginChange(cluster: ManualCluster): void {
  cluster.change(1, [
    { action: "promote", id: 4 },
    { action: "promote", id: 5 },
    { action: "remove", id: 1 },
    { action: "remove", id: 2 },
  ], true);
  assert.deepEqual(votersAt(cluster.node(1)), [NEW, OLD]);
}

describe("Consensus.outgoingVoters", () => {
  it("lists the old voters until the node knows that the final configuration of the change is committed", () => {
    const cluster = oldCluster();
    const { core } = cluster.node(3);
    const seen = new Set<string>();
    beginChange(cluster);
    assert.deepEqual(cluster.node(1).core.outgoingVoters, OLD);
    const stepped = cluster.onStepped.bind(cluster);
    cluster.onStepped = (node, input) => {
      stepped(node, input);
      const { latest, committed } = core.membership;
      const isJoint = latest.configuration.votersOld.length > 0;
      const phase = isJoint ? "joint" : latest === committed ? "committed" : "uncommitted";
      seen.add(`${phase}: ${core.outgoingVoters}`);
    };
    cluster.stabilize();
    assert.deepEqual([...seen], ["committed: ", "joint: 1,2,3", "uncommitted: 1,2,3"]);
    assert.deepEqual(core.outgoingVoters, []);
  });

  it("lists the previous voters until a change that skips joint consensus is committed", () => {
    const membership = new Membership([{ index: 1, configuration: configurationOf(OLD) }], 1);
    membership.append({ index: 2, configuration: configurationOf([1, 2]) });
    assert.deepEqual(membership.outgoingVoters, OLD);
    membership.committed(2);
    assert.deepEqual(membership.outgoingVoters, []);
  });

  it("is empty during a change that keeps the voters", () => {
    const cluster = oldCluster();
    assert.equal(cluster.change(1, [{ action: "remove", id: 5 }], true), undefined);
    assert.deepEqual(cluster.node(1).core.outgoingVoters, []);
  });
});

function jointNode(): CoreNode {
  return loneNode({ configuration: JOINT, terms: [1] });
}

/** Starts an election and delivers pre-votes and votes from `voters`. */
function campaign(node: CoreNode, voters: readonly NodeId[]): void {
  node.fire("election");
  const term = node.core.term + 1;
  for (const from of voters) node.receive(from, vote({ term, preVote: true }));
  if (node.core.term === term) { for (const from of voters) node.receive(from, vote({ term })); }
}

describe("joint consensus", () => {
  it("any server of either configuration may lead", () => {
    for (const id of [1, 2, 3, 4, 5]) {
      const node = loneNode({ id, configuration: JOINT, terms: [1] });
      campaign(node, [1, 2, 3, 4, 5].filter((other) => other !== id));
      assert.equal(roleOf(node), "leader", `node ${id}`);
    }
  });

  it("an election needs separate majorities of the old and the new voters", () => {
    const cases: { votes: NodeId[]; role: string }[] = [
      { votes: [2], role: "preCandidate" },
      // Three of five nodes in total, but only one of the new voters.
      { votes: [2, 3], role: "preCandidate" },
      { votes: [4, 5], role: "preCandidate" },
      { votes: [3, 4], role: "leader" },
      { votes: [2, 4, 5], role: "leader" },
    ];
    for (const { votes, role } of cases) {
      const node = jointNode();
      campaign(node, votes);
      assert.equal(roleOf(node), role, `votes of 1 and ${votes}`);
    }
  });

  it("a commit needs separate majorities of the old and the new voters (bug: miscounted quorum)", () => {
    const cases: { from: NodeId[]; commitIndex: number }[] = [
      { from: [2], commitIndex: 0 },
      { from: [2, 3], commitIndex: 0 },
      { from: [4, 5], commitIndex: 0 },
      { from: [3, 4], commitIndex: 2 },
      { from: [2, 4, 5], commitIndex: 2 },
    ];
    for (const { from, commitIndex } of cases) {
      const node = jointNode();
      lead(node);
      acknowledgeAll(node, from);
      assert.equal(node.core.commitIndex, commitIndex, `1 and ${from}`);
    }
  });

  it("a server uses the latest configuration in its log, whether or not it is committed", () => {
    const node = loneNode({ terms: [1] });
    const slice = [{ term: 1, payload: "joint", configuration: JOINT }];
    node.receive(2, appendEntries({ prevLogIndex: 1, prevLogTerm: 1, slice, leaderCommit: 0 }));
    assert.deepEqual([votersAt(node), node.core.commitIndex], [[NEW, OLD], 0]);
    node.fire("leaderContact");
    campaign(node, [2, 3]);
    assert.equal(roleOf(node), "preCandidate", "the old voters alone are no quorum");
  });

  it("after a leader crash during a change, the new voters alone cannot elect a leader", () => {
    for (const reached of [[], [4, 5]]) {
      const cluster = oldCluster();
      beginChange(cluster);
      cluster.deliver(({ to }) => reached.includes(to));
      cluster.crash(1);
      cluster.drop();
      for (const { timers, id } of cluster.nodesUp) {
        if (timers.has("leaderContact")) cluster.node(id).fire("leaderContact");
      }
      cluster.isolate(2);
      for (const id of NEW) {
        cluster.node(id).fire("election");
        cluster.stabilize();
      }
      assert.equal(cluster.leader, null, `new voters only, reached ${reached}`);
      cluster.heal();
      const id = reached[0] ?? 2;
      cluster.elect(id);
      assert.deepEqual(votersAt(cluster.node(id)), reached.length === 0 ? [OLD] : [NEW]);
    }
  });

  it("once the joint configuration is committed, only a server that has it can be elected", () => {
    const cluster = oldCluster();
    beginChange(cluster);
    cluster.cut(1, 2);
    cluster.deliver(({ to }) => to !== 2);
    cluster.deliver();
    assert.equal(cluster.node(1).core.membership.committed?.configuration.votersOld.length, 3);
    cluster.crash(1);
    cluster.drop();
    for (const node of cluster.nodesUp) {
      if (node.timers.has("leaderContact")) node.fire("leaderContact");
    }
    cluster.node(2).fire("election");
    cluster.stabilize();
    assert.equal(cluster.leader, null, "node 2 lacks the joint one");
    cluster.elect(3);
  });

  it("appends the new configuration only after the joint one is committed", () => {
    const node = loneLeader();
    acknowledgeAll(node, [2, 3]);
    node.run(proposalInput(["before it"]));
    const changes = [{ action: "demote", id: 3, address: "", instanceId: "" }] as const;
    node.run({ type: "changeMembership", changes, force: false, source: null });
    assert.deepEqual(votersAt(node), [[1, 2], [1, 2, 3]]);
    for (const from of [2, 3]) node.receive(from, accepted({ matchIndex: 2 }));
    assert.deepEqual([node.core.commitIndex, votersAt(node).length], [2, 2]);
    // This is a majority of the old voters, but not of the new voters.
    node.receive(3, accepted({ matchIndex: 3 }));
    assert.equal(votersAt(node).length, 2);
    node.receive(2, accepted({ matchIndex: 3 }));
    assert.deepEqual(votersAt(node), [[1, 2]]);
    assert.equal(node.core.membership.committed?.index, 3);
  });

  it("once the new configuration is committed, removed servers can be shut down", () => {
    const cluster = oldCluster();
    beginChange(cluster);
    cluster.stabilize();
    const leader = cluster.leader ?? cluster.node(3);
    if (!leader.core.isLeader) cluster.elect(3);
    cluster.heartbeat(cluster.leader!.id);
    for (const id of [1, 2]) cluster.crash(id);
    cluster.drop();
    const { id } = cluster.leader!;
    const index = cluster.propose(id, "without them");
    cluster.stabilize();
    assert.deepEqual([cluster.node(id).core.commitIndex, NEW.includes(id)], [index, true]);
  });

  it("a leader outside the new configuration replicates it without counting itself", () => {
    const node = loneLeader({ voters: [1, 2, 3] });
    acknowledgeAll(node, [2, 3]);
    const changes = [{ action: "remove", id: 1, address: "", instanceId: "" }] as const;
    node.run({ type: "changeMembership", changes, force: false, source: null });
    for (const from of [2, 3]) node.receive(from, accepted({ matchIndex: 2 }));
    assert.deepEqual([votersAt(node), roleOf(node)], [[[2, 3]], "leader"]);
    node.receive(2, accepted({ matchIndex: 3 }));
    assert.deepEqual(
      [node.core.commitIndex, roleOf(node)],
      [2, "leader"],
      "1 and 2 are not enough",
    );
    node.receive(3, accepted({ matchIndex: 3 }));
    assert.deepEqual([node.core.commitIndex, roleOf(node)], [3, "follower"]);
  });

  it("a node that is unaware of its removal cannot depose the leader", () => {
    const cluster = oldCluster();
    cluster.cut(1, 3);
    cluster.change(1, [{ action: "remove", id: 3 }]);
    cluster.stabilize();
    cluster.cut(2, 3);
    const { term } = cluster.node(1).core;
    const removed = cluster.node(3);
    removed.fire("leaderContact");
    cluster.heal();
    for (let again = 0; again < 5; again += 1) {
      removed.fire("election");
      cluster.deliver(({ from, to }) => from === 3 || to === 3);
    }
    assert.deepEqual([cluster.leader?.id, cluster.leader?.core.term], [1, term]);
  });
});
