/** Tests how the leader manages an active, idle or full witness, and changes of the voters. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Consensus } from "../../../src/core/consensus/consensus.ts";
import type { ChangeOutcome } from "../../../src/core/consensus/effects.ts";
import { type InFlight, memberChange } from "../../../src/tools/simulator/cores/cluster.ts";
import type { ManualCluster } from "../../kit/core_manual_cluster.ts";
import { configurationWithWitness } from "../../kit/core_fixtures.ts";
import type { NodeId } from "../../../src/base/types.ts";
import {
  activeWitness,
  heldBy,
  idleWitness,
  passTimeout,
  stop,
  votersSoFar,
  write,
} from "../../kit/core_witness_cluster.ts";
import { describeRefusal } from "../../../src/core/driver/requests/change_advice.ts";
import { electedCluster } from "../../kit/core_elected_cluster.ts";

function isActive(cluster: ManualCluster): boolean | undefined {
  return cluster.leader!.core.status().witness?.isCalled;
}

/** Delivers all messages except those to node `id`, which stay in flight. */
function deliverExceptTo(cluster: ManualCluster, id: NodeId): void {
  const isOther = ({ to }: InFlight): boolean => to !== id;
  while (cluster.inFlight.some(isOther)) cluster.deliver(isOther);
}

function textOf(outcome: ChangeOutcome | undefined): string | undefined {
  if (outcome?.type !== "refused") return outcome?.type;
  return `${outcome.refusal.reason}: ${describeRefusal(outcome.refusal).message}`;
}

describe("how the leader activates and idles the witness", () => {
  it("replicates to the witness after an election, and one election timeout later makes it idle and empties its log", () => {
    const configuration = configurationWithWitness([1, 2], 3);
    const cluster = electedCluster({ nodes: 3, configuration });
    write(cluster, "a");
    assert.deepEqual(heldBy(cluster, 3), ["noop@1", "a"]);
    passTimeout(cluster);
    assert.deepEqual([isActive(cluster), heldBy(cluster, 3)], [false, []]);
  });

  it("an idle witness writes nothing, even if the leader compacts its log", () => {
    const cluster = idleWitness();
    const before = structuredClone(cluster.node(3).storage);
    write(cluster, "a", "b");
    const leader = cluster.node(1);
    assert.equal(leader.core.compactableIndex, leader.core.lastIndex);
    leader.takeSnapshot();
    leader.stepCompaction(leader.core.lastIndex);
    passTimeout(cluster);
    passTimeout(cluster);
    assert.deepEqual(cluster.node(3).storage, before);
  });

  it("does not send read confirmation rounds to an idle witness", () => {
    const cluster = idleWitness();
    cluster.read(1);
    assert.deepEqual(cluster.inFlight.map(({ to }) => to), [2]);
  });

  it("activates the witness if a server needed for the quorum is lost, and starts its log after the commit index", () => {
    const cluster = idleWitness();
    write(cluster, "committed");
    const index = cluster.propose(1, "open");
    stop(cluster, 2);
    assert.equal(cluster.node(3).baseIndex, index - 1);
    assert.deepEqual(heldBy(cluster, 3), ["open"]);
    assert.equal(cluster.node(1).core.commitIndex, index);
  });

  it("activates the witness only after two of four servers are down", () => {
    const cluster = idleWitness(4);
    stop(cluster, 4);
    passTimeout(cluster);
    assert.equal(isActive(cluster), false);
    stop(cluster, 3);
    assert.equal(isActive(cluster), true);
  });

  it("activates the witness if an entry stays uncommitted between two heartbeats", () => {
    const cluster = idleWitness();
    cluster.isolate(2);
    assert.equal(write(cluster, "a"), false);
    cluster.heartbeat(1);
    assert.equal(isActive(cluster), false);
    cluster.heartbeat(1);
    assert.equal(cluster.checker.committed.at(-1)?.payload, "a");
  });

  it("does not reactivate a newly idle witness for one election timeout if only a no-op is pending", () => {
    const cluster = activeWitness();
    const leader = cluster.node(1);
    cluster.restart(2);
    passTimeout(cluster);
    cluster.heartbeat(1);
    cluster.isolate(2);
    leader.fire("quorum");
    for (let beat = 0; beat < 3; beat += 1) cluster.heartbeat(1);
    assert.equal(isActive(cluster), false);
    passTimeout(cluster);
    cluster.heartbeat(1);
    assert.deepEqual([isActive(cluster), leader.core.commitIndex], [true, leader.core.lastIndex]);
  });

  it("resends the witness's log base (its starting point) with the next heartbeat if the message was lost", () => {
    const cluster = idleWitness();
    write(cluster, "a");
    cluster.crash(2);
    cluster.disconnect(1, 2);
    cluster.drop();
    assert.equal(write(cluster, "b"), false);
    cluster.heartbeat(1);
    assert.deepEqual(heldBy(cluster, 3), ["b"]);
  });

  it("keeps the witness active until the server has been back for a full election timeout", () => {
    const cluster = activeWitness();
    for (let passed = 0; passed < 3; passed += 1) passTimeout(cluster);
    cluster.restart(2);
    passTimeout(cluster);
    assert.deepEqual([isActive(cluster), heldBy(cluster, 3)], [true, ["a"]]);
    passTimeout(cluster);
    assert.deepEqual([isActive(cluster), heldBy(cluster, 3)], [false, []]);
  });

  it("sends each new configuration to an idle witness", () => {
    const cluster = idleWitness(2, 1);
    cluster.change(1, [{ action: "addLearner", id: 4 }]);
    cluster.stabilize();
    assert.deepEqual(cluster.node(3).core.configuration, cluster.node(1).core.configuration);
    assert.deepEqual(heldBy(cluster, 3), []);
  });

  /** Returns the reason for which the leader refuses a command now, or null. */
  function refusalOf(cluster: ManualCluster): string | null {
    const leader = cluster.leader!;
    const { lastIndex } = leader.core;
    cluster.propose(leader.id, "probe");
    const isAppended = leader.core.lastIndex > lastIndex;
    cluster.stabilize();
    return isAppended ? null : leader.refusals.at(-1)!.reason;
  }

  function fill(cluster: ManualCluster, witness: NodeId): void {
    cluster.node(witness).run({ type: "storageRoom", isFull: true });
    cluster.stabilize();
  }

  it("rejects commands while the witness is full, until the other server has returned", () => {
    const cluster = activeWitness();
    fill(cluster, 3);
    for (let passed = 0; passed < 3; passed += 1) passTimeout(cluster);
    assert.deepEqual([refusalOf(cluster), votersSoFar(cluster)], ["no_room", []]);
    cluster.restart(2);
    passTimeout(cluster);
    assert.deepEqual([refusalOf(cluster), votersSoFar(cluster)], [null, []]);
  });

  it("accepts commands beside a full witness after an operator has demoted the other server", () => {
    const cluster = activeWitness();
    fill(cluster, 3);
    cluster.change(1, [{ action: "demote", id: 2 }]);
    cluster.stabilize();
    assert.deepEqual([refusalOf(cluster), votersSoFar(cluster)], [null, ["1"]]);
  });

  it("still demotes the only other server in the replay of a recording from release 0.11.0", () => {
    const cluster = activeWitness();
    fill(cluster, 3);
    const recorded = structuredClone(cluster.node(1).core.checkpoint());
    Reflect.deleteProperty(recorded.fields, "keepsTwoCopies");
    const core = Consensus.resume(recorded);
    core.step({ type: "timer", timer: "heartbeat" });
    assert.deepEqual(core.configuration.promotions, [2]);
  });

  it("demotes two of four servers if the witness is full, and rejects no command", () => {
    const cluster = idleWitness(4);
    stop(cluster, 3);
    stop(cluster, 4);
    write(cluster, "a");
    cluster.node(5).run({ type: "storageRoom", isFull: true });
    cluster.deliver();
    assert.deepEqual([refusalOf(cluster), votersSoFar(cluster)], [null, ["1 2 and the witness"]]);
  });

  it("a new leader empties the log of a full witness, even if that witness missed entries", () => {
    const cluster = activeWitness();
    cluster.restart(2);
    cluster.heartbeat(1);
    cluster.isolate(3);
    write(cluster, "b");
    cluster.heartbeat(1);
    cluster.node(3).run({ type: "storageRoom", isFull: true });
    cluster.drop();
    cluster.heal();
    cluster.node(1).run({ type: "transferLeadership", target: 2, source: null });
    while (!cluster.node(2).core.isLeader) cluster.deliver();
    deliverExceptTo(cluster, 1);
    cluster.stabilize();
    assert.equal(cluster.node(3).baseIndex, cluster.node(2).core.lastIndex);
  });

  it("idles an active witness at once, and keeps it a voter, if its storage fills up after the failed server has returned", () => {
    const cluster = activeWitness();
    cluster.restart(2);
    cluster.heartbeat(1);
    cluster.node(3).run({ type: "storageRoom", isFull: true });
    cluster.stabilize();
    cluster.heartbeat(1);
    assert.deepEqual([isActive(cluster), heldBy(cluster, 3), votersSoFar(cluster)], [
      false,
      [],
      [],
    ]);
  });
});

describe("stepChangeMembership with a witness", () => {
  /**
   * Three servers and witness 4. The removal of node 3 waits for node 2, which is a batch behind.
   */
  function waiting(): ManualCluster {
    const cluster = idleWitness(3);
    const index = cluster.propose(1, "a");
    deliverExceptTo(cluster, 2);
    assert.equal(cluster.change(1, [{ action: "remove", id: 3 }], true), undefined);
    assert.equal(cluster.node(1).core.lastIndex, index);
    cluster.propose(1, "b");
    deliverExceptTo(cluster, 2);
    assert.equal(cluster.node(1).core.commitIndex, index);
    return cluster;
  }

  it("pauses commits until a lagging server has caught up, and then makes the membership change", () => {
    const cluster = waiting();
    cluster.stabilize();
    assert.deepEqual(cluster.node(1).changes.map(textOf), ["done"]);
    assert.deepEqual(votersSoFar(cluster), ["1 2 and the witness"]);
  });

  it("rejects a membership change as in_progress while an earlier change is still pending", () => {
    const outcome = waiting().change(1, [{ action: "remove", id: 4 }]);
    assert.match(textOf(outcome)!, /^in_progress: Another membership change is in progress/);
  });

  it("stops waiting for a lagging server after one heartbeat, rejects the change, and commits the entries that it had held back", () => {
    const leader = waiting().node(1);
    leader.fire("heartbeat");
    assert.match(textOf(leader.changes[0])!, /^in_progress: .* node 2 lacks committed entries/);
    assert.equal(leader.core.commitIndex, leader.core.lastIndex);
    assert.equal(leader.core.configuration.voters.length, 3);
  });

  /** Like `waiting`, but the first wait has timed out and the change is requested again. */
  function waitingAgain(): ManualCluster {
    const cluster = waiting();
    cluster.node(1).fire("heartbeat");
    assert.equal(cluster.change(1, [{ action: "remove", id: 3 }], true), undefined);
    return cluster;
  }

  it("waits more than one heartbeat for a lagging server on a retried change, because the server may never catch up within one", () => {
    const cluster = waitingAgain();
    cluster.node(1).fire("heartbeat");
    cluster.stabilize();
    assert.deepEqual(votersSoFar(cluster), ["1 2 and the witness"]);
  });

  it("rejects a retried membership change at the next heartbeat if the change is waiting for a lagging server and that server goes down", () => {
    const cluster = waitingAgain();
    cluster.crash(2);
    cluster.disconnect(1, 2);
    cluster.node(1).fire("heartbeat");
    assert.match(textOf(cluster.node(1).changes[1])!, /^refused: .* start it first$/);
  });

  it("fails a pending membership change with not_leader if the leader steps down, and commits writes normally after re-election", () => {
    const cluster = waiting();
    cluster.node(1).fire("quorum");
    cluster.node(1).fire("quorum");
    assert.match(textOf(cluster.node(1).changes[0])!, /^not_leader: /);
    cluster.stabilize();
    cluster.elect(1);
    assert.ok(write(cluster, "c"));
    assert.deepEqual(votersSoFar(cluster), []);
  });

  it("rejects a change immediately, even with force, if the lagging server is down", () => {
    const cluster = idleWitness(3);
    stop(cluster, 2);
    write(cluster, "a");
    const outcome = cluster.change(1, [{ action: "remove", id: 3 }], true);
    assert.match(textOf(outcome)!, /^refused: .* node 2 lacks committed .*: start it first$/);
    assert.ok(write(cluster, "b"));
  });

  it("rejects a change until the new leader has committed an entry in its term", () => {
    const cluster = idleWitness(3);
    stop(cluster, 2);
    write(cluster, "a");
    cluster.crash(1);
    cluster.restart(1);
    for (const id of [3, 4]) cluster.node(id).fire("leaderContact");
    cluster.node(1).fire("election");
    while (!cluster.node(1).core.isLeader) cluster.deliver();
    deliverExceptTo(cluster, 3);
    assert.equal(cluster.node(1).core.commitIndex, 0);
    const outcome = cluster.change(1, [{ action: "remove", id: 3 }], true);
    assert.match(textOf(outcome)!, /^in_progress: The new leader has not committed/);
  });

  it("makes the witness a voter together with a second server that joins, even if the witness does not respond", () => {
    const cluster = idleWitness(1, 1);
    write(cluster, "a");
    passTimeout(cluster);
    cluster.change(1, [{ action: "add", id: 3 }]);
    deliverExceptTo(cluster, 2);
    assert.deepEqual(votersSoFar(cluster), ["1", "1 3 and the witness"]);
  });

  it("promotes a witness that joins two servers only after the witness has received the configuration that adds it", () => {
    const cluster = idleWitness();
    cluster.change(1, [{ action: "remove", id: 3 }]);
    cluster.stabilize();
    cluster.startEmpty(3);
    cluster.change(1, [{ action: "addWitness", id: 3, instanceId: cluster.node(3).instanceId }]);
    deliverExceptTo(cluster, 3);
    assert.deepEqual(votersSoFar(cluster), ["1 2", "1 2"]);
    cluster.stabilize();
    assert.deepEqual(votersSoFar(cluster), ["1 2", "1 2", "1 2 and the witness"]);
    assert.deepEqual(heldBy(cluster, 3), []);
  });

  it("completes a drain of one of two servers without a configuration change, and writes continue after that server stops", () => {
    const cluster = idleWitness();
    const leader = cluster.node(1);
    const { lastIndex } = leader.core;
    const changes = [memberChange({ action: "demote", id: 2 })];
    leader.run({ type: "changeMembership", changes, force: false, isDrain: true, source: null });
    assert.deepEqual([leader.changes.map(textOf), leader.core.lastIndex], [["done"], lastIndex]);
    stop(cluster, 2);
    assert.ok(write(cluster, "a"));
  });

  it("rejects draining one of two servers while the witness is down", () => {
    const cluster = idleWitness();
    const leader = cluster.node(1);
    stop(cluster, 3);
    const changes = [memberChange({ action: "demote", id: 2 })];
    leader.run({ type: "changeMembership", changes, force: false, isDrain: true, source: null });
    assert.match(
      leader.changes.map(textOf).join(),
      /Cannot drain node 2 because node 3 is unreachable/,
    );
  });
});
