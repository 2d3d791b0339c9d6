import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { cliFixLines, DeniedError, RefusedError } from "../../../../src/base/errors.ts";
import { readMembership } from "../../../../src/core/storage/directory/identity_file.ts";
import type { MemberChange } from "../../../../src/base/types.ts";
import {
  addressOf,
  change,
  type MemberNode,
  MembershipWorld,
  membersSeen,
} from "./membership_world.ts";
import { rejectionOf } from "../../../kit/rejection_of.ts";

/** This entry takes 10 ms on the link of `startSlowLeader`. */
const SLOW_ENTRY = new Uint8Array(16_000);

/** Bootstraps node 1, which sends its log to node 2 entry by entry over a slow link. */
async function startSlowLeader(seed: string): Promise<MembershipWorld> {
  const world = new MembershipWorld(seed);
  world.world.network.link("node-1", "node-2").bytesPerMs = SLOW_ENTRY.length / 10;
  world.start(1, { formation: { kind: "bootstrap" }, appendBytesMax: 1 });
  await world.settled([1]);
  return world;
}

async function writeSlowEntries(world: MembershipWorld, count: number): Promise<void> {
  for (let written = 0; written < count; written += 1) {
    await world.settle(world.leader!.raft!.propose(SLOW_ENTRY));
  }
}

/** Waits until a joining node has applied an entry. It must not have the next ten entries yet. */
async function untilApplied(world: MembershipWorld, node: MemberNode, index: number) {
  await world.until(() => (node.raft?.status().appliedIndex ?? 0) >= index);
  assert.ok(node.raft!.status().lastIndex < index + 10, "the log arrived all at once");
}

describe("membership changes in a simulated cluster", () => {
  it("a cluster grows from one node to five by joins and stays available", async () => {
    const world = await MembershipWorld.grown("grow", 1);
    for (const size of [3, 5]) {
      for (const id of [size - 1, size]) world.start(id);
      const ids = Array.from({ length: size }, (_, i) => i + 1);
      await world.settledAndWorking(ids);
    }
    assert.match(world.node(5).text, /Join request accepted/);
    assert.equal(world.node(5).raft!.clusterId, world.node(1).raft!.clusterId);
  });

  it("no node logs a failure when a node joins through a follower", async () => {
    const world = await MembershipWorld.grown("calm", 2);
    world.start(3, { formation: { kind: "join", endpoints: [addressOf(2)], learner: false } });
    await world.settled([1, 2, 3]);
    for (const id of [1, 2, 3]) {
      const lines = world.node(id).text.split("\n").filter((line) => !/^debug/i.test(line));
      assert.doesNotMatch(lines.join("\n"), /failed|refused|rejected|cannot/i);
    }
  });

  it("a node that joined is a member after a restart, with or without --join", async () => {
    const world = await MembershipWorld.grown("restart", 3);
    world.start(3);
    await world.settled([1, 2, 3]);
    world.start(2, { formation: { kind: "existing" } });
    await world.settledAndWorking([1, 2, 3]);
  });

  it("two of three members are replaced at once, and the removed nodes stop", async () => {
    const world = await MembershipWorld.grown("replace", 3);
    const join = { kind: "join", endpoints: [addressOf(1)], learner: true } as const;
    for (const id of [4, 5]) world.start(id, { formation: join });
    await world.settled([1, 2, 3], [4, 5]);
    assert.equal(world.leader?.id, 1);
    await world.pass(1_000);
    await world.change(
      change("promote", 4),
      change("promote", 5),
      change("remove", 2),
      change("remove", 3),
    );
    await world.settled([1, 4, 5]);
    await world.until(() => [2, 3].every((id) => world.node(id).ended !== null));
    for (const id of [2, 3]) {
      assert.ok(world.node(id).ended!.error instanceof DeniedError);
      assert.match(world.node(id).failure, /was removed from its cluster.*empty data directory/);
    }
    await world.works([1, 4, 5]);
  });

  it("a removed leader stops and another node takes over", async () => {
    const world = await MembershipWorld.grown("remove-leader", 3);
    assert.equal(world.leader?.id, 1);
    await world.change(change("remove", 1));
    await world.until(() => world.node(1).ended !== null);
    assert.match(world.node(1).failure, /Node 1 was removed/);
    assert.match(world.node(1).text, /removed from the cluster .*recorded in this node's log/);
    await world.settledAndWorking([2, 3]);
  });

  it("a removed id rejoins with an empty directory in the same term", async () => {
    const world = await MembershipWorld.grown("come-back", 3);
    await world.works([1, 2, 3]);
    const { term } = world.leader!.raft!.status();
    await world.change(change("remove", 3));
    await world.until(() => world.node(3).ended !== null);
    const again = world.start(3, { dataPath: "/data-2" });
    await world.settledAndWorking([1, 2, 3]);
    assert.equal(world.leader!.raft!.status().term, term);
    assert.equal(again.raft!.status().lastIndex, world.node(1).raft!.status().lastIndex);
  });

  it("a removed id rejoins a cluster that was formed from a peer list", async () => {
    const world = new MembershipWorld("formed");
    const peers = [1, 2, 3].map((id) => ({ id, address: addressOf(id) }));
    for (const { id } of peers) world.start(id, { formation: { kind: "peers", peers } });
    await world.settled([1, 2, 3]);
    await world.change(change("remove", 3));
    await world.until(() => world.node(3).ended !== null);
    world.start(3, { dataPath: "/data-2" });
    await world.settledAndWorking([1, 2, 3]);
  });

  it("a node joins through a snapshot if the leader has compacted its log", async () => {
    const world = await MembershipWorld.grown("snapshot", 3);
    for (let count = 0; count < 20; count += 1) {
      await world.settle(world.leader!.raft!.propose(new Uint8Array(20_000)));
    }
    await world.settle(world.leader!.raft!.triggerSnapshot());
    assert.ok(world.leader!.raft!.status().firstIndex > 10);
    const node = world.start(4);
    await world.settled([1, 2, 3, 4]);
    assert.ok(node.raft!.status().firstIndex > 10, "its log starts after a snapshot");
    world.start(4, { formation: { kind: "existing" } });
    await world.settledAndWorking([1, 2, 3, 4]);
  });

  it("a removed node's data directory is rejected immediately on restart", async () => {
    const world = await MembershipWorld.grown("removed-start", 3);
    await world.change(change("remove", 3));
    await world.until(() => world.node(3).ended !== null);
    // No other node is running that could report the removal again.
    for (const id of [1, 2]) world.kill(id);
    const node = world.start(3);
    await world.until(() => node.ended !== null, { withinMs: 1_000 });
    const { error } = node.ended!;
    assert.ok(error instanceof DeniedError);
    assert.match(error.fix.join(), /nodeId 3 and formation .*endpoints: \["node-1:7238"\]/);
  });

  it("a member removed while it was down is notified when it returns", async () => {
    const world = await MembershipWorld.grown("told", 3);
    world.kill(3);
    await world.pass(3_000);
    await world.change(change("remove", 3));
    await world.settled([1, 2]);
    const { term } = world.leader!.raft!.status();
    const node = await world.startUntilEnded(3);
    assert.match(node.text, /This node was removed from the cluster .*reported by node [12]/);
    await world.pass(5_000);
    assert.equal(world.leader!.raft!.status().term, term, "it caused no election");
  });

  it("if a removed id is added again, a node with an empty data directory can join under it, but the removed node cannot", async () => {
    const world = await MembershipWorld.grown("place", 3);
    world.kill(3);
    await world.change(change("remove", 3));
    await world.settled([1, 2]);
    await world.change(change("add", 3));
    const removed = await world.startUntilEnded(3);
    assert.match(removed.text, /This node was removed from the cluster/);
    assert.equal(membersSeen(world.leader!), "[[1,2],[3]]");

    world.start(3, { dataPath: "/empty" });
    await world.settledAndWorking([1, 2, 3]);
    world.kill(2);
    await world.works([1, 3]);

    const linesBefore = world.node(3).lines.length;
    const wiped = world.start(3, { dataPath: "/wiped" });
    await world.pass(10_000);
    assert.doesNotMatch(wiped.lines.slice(linesBefore).join("\n"), /Join request accepted/);
  });

  it("a lagging node follows a leader that its configuration does not know", async () => {
    const world = await MembershipWorld.grown("lagging", 3);
    world.kill(3);
    for (const id of [4, 5]) world.start(id);
    await world.until(() => membersSeen(world.leader!) === "[[1,2,3,4,5],[]]");
    await world.change(change("remove", 1), change("remove", 2));
    await world.until(() => [1, 2].every((id) => world.node(id).ended !== null));
    const node = world.start(3);
    await world.settled([3, 4, 5]);
    assert.equal(node.ended, null);
    await world.works([3, 4, 5]);
  });

  it("a join waits for the partition to end, and resumes after a crash", async () => {
    const world = await MembershipWorld.grown("partition", 3);
    const node = world.start(4);
    world.cut(4, [1, 2, 3]);
    await world.pass(6_000);
    assert.match(node.raft!.status().notes.join(), /has not joined its cluster yet: node-1:7238/);
    world.cut(4, [1, 2, 3], true);
    // Kill and restart the node repeatedly while it joins.
    for (const pauseMs of [5, 20, 60, 150, 400]) {
      await world.pass(pauseMs);
      world.start(4);
    }
    await world.settledAndWorking([1, 2, 3, 4]);
  });

  it("entries acknowledged by a joining node survive a crash", async () => {
    const world = await startSlowLeader("half-joined");
    await writeSlowEntries(world, 40);
    const node = world.start(2);
    const lastIndex = () => node.raft?.status().lastIndex ?? 0;
    await world.until(() => lastIndex() > 5);
    assert.ok(lastIndex() < 40, `the log came at once, to ${lastIndex()}`);
    await world.until(() => world.leader!.raft!.status().members[1]!.matchIndex > 5);
    assert.equal(membersSeen(node), "[[1],[]]", "it has not read its own join");
    world.start(2);
    await world.settledAndWorking([1, 2]);
  });

  it("a joining node that was added and removed before it learned of either can join again, and ignores the old removal", async () => {
    // Node 2 reads its removal before it reads that it was added again.
    const world = await startSlowLeader("removed-unborn");
    world.start(2);
    await world.until(() => world.leader!.raft!.status().members.length === 2);
    world.kill(2);
    await writeSlowEntries(world, 10);
    await world.change({ action: "remove", id: 2, address: "", instanceId: "" });
    const removalIndex = world.leader!.raft!.status().lastIndex;
    await writeSlowEntries(world, 10);
    const node = world.start(2);
    await untilApplied(world, node, removalIndex);
    await world.settled([1, 2]);
    assert.equal(node.ended, null);
    await world.works([1, 2]);
    // After a restart, the node must also ignore the old removal.
    world.start(2);
    await world.settled([1, 2]);
  });

  it("a voter that crashed before it was initialized can rejoin even though the cluster has no leader", async () => {
    const world = await MembershipWorld.grown("unborn-voter", 1);
    const { disk } = world.start(2).machine;
    const calm = disk.faults.metadataLatency;
    let identities = 0;
    disk.faults.onCall = ({ kind, path }) => {
      if (kind === "open" && path.endsWith("/identity.new")) identities += 1;
      // The first three writes store the node's identity, the cluster id and the log format. The
      // fourth marks the node as initialized, and it hangs.
      const tailMs = 3_600_000;
      if (identities === 4) disk.faults.metadataLatency = { ...calm, tailChance: 1, tailMs };
      return "ok";
    };
    const isVoter = () => world.leader?.raft?.status().members[1]?.voter === true;
    await world.until(isVoter);
    world.kill(2);
    await world.pass(5_000);
    assert.equal(world.leader, null, "node 1 has no quorum without node 2");
    assert.equal(identities, 4);
    Object.assign(disk.faults, { onCall: null, metadataLatency: calm });
    world.start(2);
    await world.settledAndWorking([1, 2]);
  });

  it("a join follows the hint from a follower to the leader", async () => {
    const world = await MembershipWorld.grown("hint", 3);
    assert.equal(world.leader?.id, 1);
    world.start(4, { formation: { kind: "join", endpoints: [addressOf(2)], learner: false } });
    await world.settled([1, 2, 3, 4]);
  });

  it("a learner is promoted only once it has caught up", async () => {
    const world = await MembershipWorld.grown("promotion", 3);
    await world.change(change("add", 4));
    await world.pass(5_000);
    assert.deepEqual(world.leader!.raft!.status().promotions, [4]);
    assert.equal(membersSeen(world.leader!), "[[1,2,3],[4]]", "node 4 is not running");
    world.start(4);
    await world.settled([1, 2, 3, 4]);
    assert.deepEqual(world.leader!.raft!.status().promotions, []);
  });

  it("a node that joins into a learner slot stays a learner", async () => {
    const world = await MembershipWorld.grown("slot", 3);
    await world.change(change("addLearner", 4));
    world.start(4);
    await world.settled([1, 2, 3], [4]);
    await world.pass(3_000);
    assert.equal(membersSeen(world.leader!), "[[1,2,3],[4]]");
    assert.equal(world.node(4).raft!.status().role, "learner");
    await world.works([1, 2, 3, 4]);
  });

  it("a node that reuses an id does not mistake the previous node's membership entries for its own", async () => {
    const world = await startSlowLeader("slot-again");
    await world.change(change("addLearner", 2));
    await writeSlowEntries(world, 10);
    world.start(2);
    await world.settled([1], [2]);
    await writeSlowEntries(world, 10);
    await world.change(change("remove", 2));
    const removalIndex = world.leader!.raft!.status().lastIndex;
    await world.until(() => world.node(2).ended !== null);
    await writeSlowEntries(world, 10);
    // The new node replays the slot, its predecessor's join and the removal.
    const node = world.start(2, { dataPath: "/data-2" });
    await untilApplied(world, node, removalIndex);
    await world.settled([1, 2]);
    assert.equal(node.ended, null);
    await world.works([1, 2]);
  });

  it("a removal that would lose the quorum is rejected with the voter counts", async () => {
    const world = await MembershipWorld.grown("quorum", 3);
    world.kill(3);
    await world.pass(3_000);
    const error = await rejectionOf(world.change(change("remove", 2)), RefusedError);
    assert.match(
      error.message,
      /after the change, 1 of 2 voters would be reachable, and 2 are needed/,
    );
    assert.match(error.message, /unreachable: node 3/);
    assert.equal(membersSeen(world.leader!), "[[1,2,3],[]]");
  });

  it("a wiped member cannot join under its old id", async () => {
    const world = await MembershipWorld.grown("wiped", 3);
    world.kill(3);
    const node = await world.startUntilEnded(3, { dataPath: "/data-2" });
    assert.ok(node.ended!.error instanceof DeniedError);
    assert.match(node.failure, /another data directory/);
    const fix = cliFixLines(node.ended!.error).join("\n");
    assert.match(
      fix,
      /mounted\nonly if .*replace 3 4 [^]*member remove 3[^]*raft start --id 3/,
    );
    assert.equal(membersSeen(world.leader!), "[[1,2,3],[]]");
  });

  it("a node stops if another data directory has taken over its id", async () => {
    const world = await MembershipWorld.grown("replaced", 3);
    world.kill(3);
    await world.change(change("remove", 3));
    await world.settled([1, 2]);
    world.start(3, { dataPath: "/new" });
    await world.settled([1, 2, 3]);
    world.kill(3);
    const replaced = await world.startUntilEnded(3);
    assert.ok(replaced.ended!.error instanceof DeniedError);
    assert.match(
      replaced.failure,
      /Nodes 1, 2 rejected this node, .*registered with another data directory/,
    );
    assert.match(
      cliFixLines(replaced.ended!.error).join("\n"),
      /raft member replace 3 NEW HOST:PORT -e node/,
    );
    world.start(3, { dataPath: "/new" });
    await world.settledAndWorking([1, 2, 3]);
  });

  it("a node configured for another cluster does not join", async () => {
    const world = await MembershipWorld.grown("wrong-cluster", 1, { clusterName: "blue" });
    const node = await world.startUntilEnded(2, { clusterName: "green" });
    assert.match(node.failure, /Cannot join cluster "blue" .* for cluster "green"; no member/);
    world.start(3, { clusterName: "blue" });
    await world.settled([1, 3]);
  });

  it("a joining node that finds a different cluster at one join endpoint tries the next endpoint", async () => {
    const world = await MembershipWorld.grown("stranger", 1, { clusterName: "blue" });
    world.start(9, { formation: { kind: "bootstrap" }, clusterName: "red", isForeign: true });
    await world.until(() => (world.node(9).raft?.leader ?? null) !== null);
    const formation = (ids: number[]) =>
      ({ kind: "join", endpoints: ids.map((id) => addressOf(id)), learner: false }) as const;
    const node = world.start(2, { clusterName: "blue", formation: formation([9, 1]) });
    await world.settled([1, 2]);
    assert.match(node.text, /Join request not accepted yet .*cluster \\"red\\".* at node-9:7238/);
    const lost = world.start(3, { clusterName: "blue", formation: formation([9, 8]) });
    await world.pass(2_000);
    assert.equal(lost.ended, null, "its cluster may be briefly down");
    await world.until(() => lost.ended !== null);
    assert.match(lost.failure, /Cannot join cluster "red" .*no member of its own cluster/);
    const { fix } = lost.ended!.error as DeniedError;
    assert.doesNotMatch(fix.join(), /node-9/, "the fix names the wrong cluster");
  });

  it("a node that cannot join keeps retrying and warns after a while", async () => {
    const world = new MembershipWorld("nobody");
    const endpoints = [addressOf(9)];
    const node = world.start(2, { formation: { kind: "join", endpoints, learner: false } });
    const hasWarned = (): boolean => /Still unable to join/.test(node.text);
    await world.pass(3_000);
    assert.equal(hasWarned(), false, "the cluster may be starting");
    await world.until(hasWarned);
    world.start(9, { formation: { kind: "bootstrap" } });
    await world.settled([2, 9]);
  });

  it("an address change is rejected if the member is unreachable there", async () => {
    const world = await MembershipWorld.grown("typo", 3);
    const refusal = (changes: MemberChange[], force = false) =>
      world.request({ changes, force }).then(() => null, (error) => error as RefusedError);
    const set = (id: number, address: string, force = false) =>
      refusal([change("setAddress", id, address)], force);
    const nobody = await set(2, "node-2:9");
    assert.match(nobody!.message, /address of node 2: it is unreachable at node-2:9$/);
    const other = await set(2, "node-9:7238");
    assert.match(other!.message, /it is unreachable at node-9:7238/);
    assert.equal(await set(2, "node-2:9", true), null, "forced");
    // A member that is unreachable at its registered address does not count toward the quorum.
    const second = await set(3, "node-3:9");
    assert.ok(second instanceof RefusedError);
    const removal = await refusal([change("remove", 3)]);
    assert.match(
      removal!.message,
      /after the change, 1 of 2 voters would be reachable.*unreachable: node 2/,
    );
  });

  it("a member's new address is stored in the cluster and in its data directory", async () => {
    const world = await MembershipWorld.grown("move", 3);
    world.start(3, { port: 9000 });
    await world.until(() => /is registered at another address/.test(world.node(3).text));
    assert.match(world.node(3).text, /raft member set 3 --address node-3:9000/);
    await world.change(change("setAddress", 3, "node-3:9000"));
    await world.settledAndWorking([1, 2, 3]);
    const { runtime } = world.node(3).machine;
    await world.pass(1_000);
    const known = await world.settle(readMembership(runtime!, "/data"));
    assert.equal(known?.address, "node-3:9000");
  });
});
