/** Tests what a witness stores, how it votes and what it does as leader. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { InFlight } from "../../../src/tools/simulator/cores/cluster.ts";
import type { ManualCluster } from "../../kit/core_manual_cluster.ts";
import { configurationWithWitness, snapshotOf } from "../../kit/core_fixtures.ts";
import type { CoreNode } from "../../../src/tools/simulator/cores/node.ts";
import type { NodeId, Term } from "../../../src/base/types.ts";
import { loneNode, onlySent, roleOf } from "../../kit/core_lone_node.ts";
import { appendEntries, installSnapshot, requestVote } from "../../kit/core_messages.ts";
import { activeWitness, heldBy, idleWitness, stop, write } from "../../kit/core_witness_cluster.ts";

const configuration = configurationWithWitness([1, 2], 3);

function loneWitness(terms: readonly Term[]): CoreNode {
  return loneNode({ id: 3, configuration, terms });
}

function sendBase(witness: CoreNode, terms: readonly Term[]): void {
  const base = snapshotOf(terms, { index: 0, configuration });
  witness.receive(1, installSnapshot(base, { term: terms.at(-1)! }));
  if (witness.receptions.length === 0) return;
  witness.stepSnapshotInstall();
  witness.flushEffects();
}

/** Starts an election at server `id` and delivers all messages except TimeoutNow. */
function campaignWithoutTransfer(cluster: ManualCluster, id: NodeId): void {
  for (const node of cluster.nodesUp) node.fire("leaderContact");
  cluster.node(id).fire("election");
  const isOther = ({ message }: InFlight): boolean => message.type !== "timeoutNow";
  while (cluster.inFlight.some(isOther)) cluster.deliver(isOther);
}

/** Witness 3 leads, because only it had "a" after node 1 was lost. Its TimeoutNow is in flight. */
function leadingWitness(): ManualCluster {
  const cluster = activeWitness();
  cluster.destroy(1);
  cluster.restart(2);
  campaignWithoutTransfer(cluster, 2);
  assert.equal(cluster.leader?.id, 3);
  return cluster;
}

describe("witness", () => {
  it("discards its log and restarts it at the base (starting point) sent by the leader if it lacks the entry at that base", () => {
    for (const terms of [[1], [1, 1, 1, 1]]) {
      const witness = loneWitness(terms);
      sendBase(witness, [1, 2, 2]);
      assert.deepEqual([witness.baseIndex, witness.core.lastIndex], [3, 3]);
      assert.equal(onlySent(witness, "installSnapshotResponse").status, "installed");
    }
  });

  it("keeps its log if the leader sends a new log base (starting point) whose entry the witness already has", () => {
    const witness = loneWitness([1, 1, 1]);
    sendBase(witness, [1, 1]);
    assert.equal(onlySent(witness, "installSnapshotResponse").status, "installed");
    witness.crash();
    witness.restart();
    assert.deepEqual([witness.baseIndex, witness.core.lastIndex], [0, 3]);
  });

  it("does not compact committed entries by itself", () => {
    const witness = loneWitness([1, 1, 1]);
    witness.receive(1, appendEntries({ prevLogIndex: 3, prevLogTerm: 1, leaderCommit: 3 }));
    assert.deepEqual([witness.core.commitIndex, witness.core.compactableIndex], [3, 0]);
  });

  it("counts towards a commit only after its sync, and keeps the entry across a crash", () => {
    const cluster = activeWitness();
    cluster.node(3).syncsAtOnce = false;
    const index = cluster.propose(1, "b");
    cluster.node(1).fire("heartbeat");
    while (cluster.inFlight.length > 0) cluster.deliver();
    assert.equal(cluster.node(1).core.commitIndex, index - 1);
    cluster.stabilize();
    assert.equal(cluster.node(1).core.commitIndex, index);
    cluster.crash(3);
    cluster.restart(3);
    assert.deepEqual(heldBy(cluster, 3), ["a", "b"]);
  });

  it("a witness without entries votes only for a candidate whose log is at least as up to date as its own base index and term", () => {
    const granted = ([[2, 2], [9, 1], [3, 2]] as const).map(([lastLogIndex, lastLogTerm]) => {
      const witness = loneWitness([]);
      sendBase(witness, [1, 2, 2]);
      witness.fire("leaderContact");
      witness.receive(2, requestVote({ term: 3, lastLogIndex, lastLogTerm }));
      return witness.storage.votedFor === 2;
    });
    assert.deepEqual(granted, [false, false, true]);
  });

  it("starts a pre-vote at once if a node with a shorter log asks for its vote, unless the witness is in contact with a leader", () => {
    const witness = loneWitness([1, 1]);
    const older = requestVote({ term: 2, lastLogIndex: 1, lastLogTerm: 1, preVote: true });
    witness.receive(1, appendEntries({ prevLogIndex: 2, prevLogTerm: 1 }));
    witness.receive(2, older);
    assert.equal(roleOf(witness), "follower");
    witness.fire("leaderContact");
    witness.receive(2, { ...older, lastLogIndex: 2 });
    assert.equal(roleOf(witness), "follower");
    witness.receive(2, older);
    assert.equal(roleOf(witness), "preCandidate");
  });

  it("does not campaign early after the leader's process exits", () => {
    const cluster = idleWitness();
    stop(cluster, 1);
    cluster.notifyPeerExited(1, [3]);
    cluster.node(3).fire("succession");
    assert.equal(roleOf(cluster.node(3)), "follower");
  });

  it("as leader, replicates its entries to a server and transfers leadership to it", () => {
    const cluster = leadingWitness();
    cluster.stabilize();
    assert.equal(cluster.leader?.id, 2);
    assert.ok(heldBy(cluster, 2).includes("a"));
    assert.ok(write(cluster, "b"));
  });

  it("resends a lost TimeoutNow with the next heartbeat", () => {
    const cluster = leadingWitness();
    cluster.drop();
    cluster.heartbeat(3);
    assert.equal(cluster.leader?.id, 2);
  });

  it("rejects commands, reads, changes and transfers while it leads", () => {
    const cluster = leadingWitness();
    const witness = cluster.node(3);
    cluster.drop();
    cluster.propose(3, "b");
    assert.deepEqual(witness.refusals.map(({ reason }) => reason), ["not_leader"]);
    const reads = [2, 3].map((id) => ({ id, readId: cluster.read(id) }));
    cluster.stabilize();
    for (const { id, readId } of reads) {
      assert.equal(cluster.readOutcome(id, readId)?.readIndex, null);
    }
    const change = cluster.change(3, [{ action: "remove", id: 1 }]);
    assert.equal(change?.type === "refused" && change.refusal.reason, "not_leader");
    witness.run({ type: "transferLeadership", target: 2, source: null });
    assert.deepEqual(witness.transfers.map(({ failure }) => failure), ["not_leader"]);
  });

  it("fails a local read without contacting the leader", () => {
    const cluster = idleWitness();
    assert.equal(cluster.readOutcome(3, cluster.read(3))?.readIndex, null);
    assert.deepEqual(cluster.inFlight, []);
  });

  it("as leader, transfers leadership to the most up-to-date server even if it cannot commit", () => {
    const cluster = idleWitness(4);
    stop(cluster, 4);
    write(cluster, "without 4");
    stop(cluster, 3);
    assert.ok(write(cluster, "without 3 and 4"));
    for (const id of [1, 2]) cluster.destroy(id);
    for (const id of [3, 4]) cluster.restart(id);
    campaignWithoutTransfer(cluster, 3);
    const { core } = cluster.node(5);
    assert.ok(core.isLeader && core.commitIndex < core.lastIndex);
    assert.deepEqual(cluster.inFlight.map(({ to }) => to), [3]);
    cluster.stabilize();
    assert.equal(cluster.leader?.id, 3);
    assert.ok(write(cluster, "again"));
  });

  it("is never the target of a leadership transfer", () => {
    const cluster = activeWitness();
    const leader = cluster.node(1);
    for (const target of [3, null]) {
      leader.run({ type: "transferLeadership", target, source: null });
    }
    assert.deepEqual(leader.transfers.map(({ failure }) => failure), ["is_witness", "target_down"]);
  });
});
