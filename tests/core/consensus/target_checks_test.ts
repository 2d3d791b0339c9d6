/** Tests that a change of the voters leaves a quorum that can store entries. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { MemberAction, NodeId } from "../../../src/base/types.ts";
import { Consensus } from "../../../src/core/consensus/consensus.ts";
import type { ChangeOutcome } from "../../../src/core/consensus/effects.ts";
import { memberChange, proposalInput } from "../../../src/tools/simulator/cores/cluster.ts";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";
import { electedCluster } from "../../kit/core_elected_cluster.ts";
import { acknowledgeAll, readyLeader } from "../../kit/core_lone_node.ts";
import type { ManualCluster } from "../../kit/core_manual_cluster.ts";
import { accepted } from "../../kit/core_messages.ts";
import { idleWitness, passTimeout, stop, votersSoFar } from "../../kit/core_witness_cluster.ts";

function setFull(cluster: ManualCluster, ids: readonly NodeId[], isFull = true): ManualCluster {
  for (const id of ids) cluster.node(id).run({ type: "storageRoom", isFull });
  cluster.stabilize();
  return cluster;
}

/** Node 1 leads. */
function clusterOf(voters: NodeId[], learners: NodeId[] = []): ManualCluster {
  const nodes = voters.length + learners.length;
  const cluster = electedCluster({ nodes, configuration: configurationOf(voters) });
  for (const id of learners) request(cluster, [`addLearner ${id}`]);
  passTimeout(cluster);
  return cluster;
}

/** Requests changes such as "remove 3". Returns the cause of the refusal, or null. */
function request(
  cluster: ManualCluster,
  texts: readonly string[],
  flags: { force?: boolean; isDrain?: boolean } = {},
) {
  const changes = texts.map((text) => {
    const [action, id] = text.split(" ");
    return memberChange({ action: action as MemberAction, id: Number(id) });
  });
  const leader = cluster.leader!;
  const source = {};
  leader.run({ type: "changeMembership", changes, force: false, ...flags, source });
  cluster.stabilize();
  return causeOf(leader.changes.find((outcome) => outcome.source === source));
}

function causeOf(outcome: ChangeOutcome | undefined) {
  return outcome?.type === "refused" ? outcome.refusal.cause : null;
}

function full(id: NodeId) {
  return { code: "voter_cannot_store", id, fault: "full" };
}

describe("a change of the voters beside a member that cannot store entries", () => {
  it("is refused until that voter has space again, if the quorum would depend on it", () => {
    const cluster = setFull(clusterOf([1, 2, 3]), [2]);
    for (const change of ["demote 3", "remove 3", "demote 1", "remove 1"]) {
      assert.deepEqual(request(cluster, [change]), full(2), change);
    }
    setFull(cluster, [2], false);
    assert.equal(request(cluster, ["demote 3"]), null);
  });

  it("is refused if it removes an unreachable voter whose return would restore the quorum", () => {
    const cluster = setFull(clusterOf([1, 2, 3]), [2]);
    stop(cluster, 3);
    assert.deepEqual(request(cluster, ["remove 3"]), full(2));
  });

  it("is refused if the quorum would depend on the full leader", () => {
    const node = readyLeader();
    // The leader keeps its role, because no reachable voter has free space.
    node.receive(2, accepted({ matchIndex: node.core.lastIndex, storageFull: true }));
    node.run({ type: "connectionLost", peer: 3 });
    node.run({ type: "storageRoom", isFull: true });
    const changes = [memberChange({ action: "remove", id: 3 })];
    node.run({ type: "changeMembership", changes, force: false, source: null });
    assert.deepEqual(causeOf(node.changes[0]), full(1));
  });

  it("passes if it is forced, or if enough other voters remain", () => {
    assert.equal(request(setFull(clusterOf([1, 2, 3]), [2]), ["remove 3"], { force: true }), null);
    const cluster = setFull(clusterOf([1, 2, 3], [4]), [2]);
    assert.equal(request(cluster, ["promote 4", "remove 3"]), null);
    assert.equal(votersSoFar(cluster).at(-1), "1 2 4");
  });

  it("passes if it removes one of several full voters", () => {
    const cluster = setFull(clusterOf([1, 2, 3]), [2, 3]);
    assert.equal(request(cluster, ["remove 2"]), null);
    assert.deepEqual(request(cluster, ["remove 1"]), full(3));
    assert.equal(request(cluster, ["demote 3"]), null);
    assert.equal(votersSoFar(cluster).at(-1), "1");
  });

  it("passes if it gives a full single voter a successor", () => {
    const cluster = setFull(clusterOf([1], [2]), [1]);
    assert.equal(request(cluster, ["promote 2"]), null);
    assert.equal(votersSoFar(cluster).at(-1), "1 2");
  });

  it("does not promote a full learner on request, if the quorum would depend on it", () => {
    assert.deepEqual(request(setFull(clusterOf([1], [2]), [2]), ["promote 2"]), full(2));
  });

  it("promotes a learner automatically only after it has space", () => {
    const cluster = clusterOf([1], [2]);
    stop(cluster, 2);
    assert.equal(request(cluster, ["promote 2"]), null);
    cluster.restart(2);
    setFull(cluster, [2]);
    passTimeout(cluster);
    assert.equal(votersSoFar(cluster).at(-1), "1");
    setFull(cluster, [2], false);
    assert.equal(votersSoFar(cluster).at(-1), "1 2");
  });

  it("does not drain a server of a pair, if the other server or the witness is full", () => {
    const drain = (id: NodeId, fullId: NodeId) =>
      request(setFull(idleWitness(), [fullId]), [`demote ${id}`], { isDrain: true });
    assert.deepEqual(drain(1, 2), full(2));
    assert.deepEqual(drain(2, 3), full(3));
    assert.equal(drain(2, 2), null);
  });

  it("removes a full witness, but not the witness that covers for a full server", () => {
    assert.equal(request(setFull(idleWitness(), [3]), ["remove 3"]), null);
    assert.deepEqual(request(setFull(idleWitness(), [2]), ["remove 3"]), full(2));
  });

  it("is refused while a voter responds, but has stored nothing for an election timeout", () => {
    const node = readyLeader();
    const matchIndex = node.core.lastIndex;
    node.run(proposalInput(["a"]));
    node.run(proposalInput(["b"]));
    for (let check = 0; check < 2; check += 1) {
      acknowledgeAll(node, [3]);
      node.receive(2, accepted({ matchIndex }));
      node.fire("quorum");
    }
    const changes = [memberChange({ action: "demote", id: 3 })];
    const demote = () => node.run({ type: "changeMembership", changes, force: false, source: {} });
    demote();
    const stalled = { code: "voter_cannot_store", id: 2, fault: "stalled" };
    assert.deepEqual(node.changes.map(causeOf), [stalled]);
    // A voter that lags but makes progress counts.
    node.receive(2, accepted({ matchIndex: matchIndex + 1 }));
    demote();
    assert.equal(node.core.configuration.voters.length, 2);
  });

  it("passes in the replay of a recording from before this check existed", () => {
    const recorded = structuredClone(setFull(clusterOf([1, 2, 3]), [2]).node(1).core.checkpoint());
    Reflect.deleteProperty(recorded.fields, "checksVoterStorage");
    const core = Consensus.resume(recorded);
    const changes = [memberChange({ action: "demote", id: 3 })];
    core.step({ type: "changeMembership", changes, force: false, source: null });
    assert.equal(core.configuration.voters.length, 2);
  });
});
