/** Bootstrap waits for all initial members, and a wiped node cannot return under its old id. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DeniedError } from "../../../../src/base/errors.ts";
import { NetworkError, type Runtime } from "../../../../src/base/runtime/runtime.ts";
import type { DiskVerdict } from "../../../../src/tools/simulator/world/simulated_disk.ts";
import { withConnect } from "../../../kit/altered_runtime.ts";
import { FormationWorld, peersOf } from "./formation_world.ts";
import { numbersOf, sliceOf } from "../../../kit/slice.ts";

const three = { formation: peersOf(1, 2, 3) };

async function formedWorld(seed: string) {
  const world = new FormationWorld(seed);
  const nodes = [world.start(1, three), world.start(2, three), world.start(3, three)] as const;
  await world.formed(...nodes);
  return { world, nodes };
}

/** Accepts connections but cannot dial out, like a node behind a one-way firewall. */
function cannotDial(runtime: Runtime): Runtime {
  return withConnect(
    runtime,
    () => Promise.reject(new NetworkError("EHOSTUNREACH", "There is no route")),
  );
}

describe("cluster formation", () => {
  it("completes after all nodes connect, with the same first entry on each", async () => {
    const { nodes } = await formedWorld("three");
    for (const { raft, lines } of nodes) {
      assert.ok(
        lines.some((line) =>
          line.includes("Waiting for all initial members to connect before bootstrapping")
        ),
      );
      assert.ok(lines.some((line) => line.includes("The cluster has formed")));
      assert.deepEqual(raft!.status().members.map(({ id, voter }) => [id, voter]), [
        [1, true],
        [2, true],
        [3, true],
      ]);
    }
  });

  it("waits until all listed nodes have started, names the missing node in the status, and rejects commands meanwhile", async () => {
    const world = new FormationWorld("missing");
    const [one, two] = [world.start(1, three), world.start(2, three)];
    await world.pass(20_000);
    assert.deepEqual([one.isInitialized, two.isInitialized], [false, false]);
    assert.deepEqual(one.raft!.status().notes, [
      "The cluster has not formed yet: waiting for node 3",
    ]);
    const refused = one.raft!.propose(Uint8Array.of(1)).then(() => null, (error) => error);
    assert.equal((await refused).code, "no_quorum");
    await world.formed(one, two, world.start(3, three));
  });

  it("completes regardless of the order and timing of node starts", async () => {
    const world = new FormationWorld("order");
    const three_ = world.start(3, three);
    await world.pass(3_000);
    const one = world.start(1, three);
    await world.pass(30_000);
    await world.formed(one, world.start(2, three), three_);
  });

  it("is followed by an election without waiting for an election timeout, even if disk syncs are slow", async () => {
    const patient = { ...three, electionTimeoutMs: 3_600_000 };
    const slow = { minMs: 10, typicalMs: 50, tailChance: 0.3, tailMs: 300 };
    for (const seed of sliceOf([...Array(20).keys()], { oneIn: 5 })) {
      const world = new FormationWorld(`slow ${seed}`);
      const nodes = [1, 2, 3].map((id) =>
        world.start(id, { ...patient, disk: { syncLatency: slow } })
      );
      await world.formed(...nodes);
    }
  });

  it("a restarted member uses its stored configuration instead of the given peer list, and needs only a quorum to resume", async () => {
    const { world, nodes: [one, two, other] } = await formedWorld("restart");
    for (const node of [one, two, other]) world.kill(node.id, "power_loss");
    const restarted = [
      world.start(1, { formation: { kind: "existing" } }),
      world.start(2, { formation: peersOf(2, 7) }),
    ];
    await world.formed(...restarted);
  });

  it("a single node becomes leader immediately, at bootstrap and on restart", async () => {
    const world = new FormationWorld("one");
    for (let start = 0; start < 3; start += 1) {
      const node = world.start(1, { formation: peersOf(1) });
      await world.until(() => node.isInitialized);
      // 100 ms is well below the election timeout of one second.
      await world.until(() => node.raft!.leader !== null, { withinMs: 100 });
      world.kill(node.id);
    }
  });

  it("nodes with different peer lists never form a cluster, and report why", async () => {
    const world = new FormationWorld("lists");
    const one = world.start(1, { formation: peersOf(1, 2) });
    const two = world.start(2, three);
    await world.until(() => one.ended !== null || two.ended !== null);
    await world.pass(30_000);
    assert.deepEqual([one.isInitialized, two.isInitialized], [false, false]);
    for (const { ended } of [one, two].filter((node) => node.ended !== null)) {
      assert.ok(ended!.error instanceof DeniedError);
      assert.match(ended!.error.message, /rejected this node: .*check the addresses/);
    }
  });

  it("nodes with different cluster names never form a cluster", async () => {
    const world = new FormationWorld("names");
    const pair = { formation: peersOf(1, 2) };
    const one = world.start(1, { ...pair, clusterName: "blue" });
    const two = world.start(2, { ...pair, clusterName: "green" });
    await world.until(() => one.ended !== null || two.ended !== null);
    await world.pass(30_000);
    assert.deepEqual([one.isInitialized, two.isInitialized], [false, false]);
  });

  it("a node that is missing from its own peer list does not start", async () => {
    const world = new FormationWorld("self");
    const node = await world.startUntilEnded(4, three);
    assert.match(node.failure, /node 4 because it is not in the list of peers: 1, 2, 3/);
  });

  it("an uninitialized node refuses to start if formation.kind is `existing`", async () => {
    const world = new FormationWorld("existing");
    const node = await world.startUntilEnded(1, { formation: { kind: "existing" } });
    assert.match(
      node.ended!.error!.message,
      /does not belong to a cluster yet: set formation.kind to "bootstrap" for a new/,
    );
  });

  it("the peer list can be corrected before the cluster has formed", async () => {
    const world = new FormationWorld("mended");
    const one = world.start(1, { formation: peersOf(1, 9) });
    await world.pass(2_000);
    world.kill(one.id);
    const pair = { formation: peersOf(1, 2) };
    await world.formed(world.start(1, pair), world.start(2, pair));
  });

  it("a node that restarts with a different peer list before the cluster has formed forgets the peer identities that it had learned", async () => {
    const world = new FormationWorld("void");
    const before = { formation: peersOf(1, 2, 9) };
    const one = world.start(1, before);
    const two = world.start(2, before);
    await world.until(() => one.raft?.status().members[1]?.reachable === true);
    await world.pass(1_000);
    world.kill(one.id);
    world.kill(two.id);
    const pair = { formation: peersOf(1, 2) };
    const other = { ...pair, dataPath: "/other" };
    await world.formed(world.start(1, pair), world.start(2, other));
  });
});

describe("a wiped node", () => {
  it("is rejected by a formed cluster, and stops", async () => {
    const { world, nodes: [one, two, other] } = await formedWorld("wiped");
    world.kill(two.id, "power_loss");
    world.start(2, { ...three, dataPath: "/empty" });
    await world.until(() => two.raft !== null);
    const ready = two.raft!.ready("joined").then(() => null, (error) => error);
    await world.until(() => two.ended !== null);
    assert.ok(two.ended!.error instanceof DeniedError);
    assert.match(two.ended!.error.message, /has no record of its votes/);
    assert.equal(await ready, two.ended!.error, "ready() rejects too");
    await world.pass(10_000);
    assert.deepEqual([one.ended, other.ended], [null, null]);
    assert.ok(one.raft!.leader !== null);
  });

  it("is rejected by nodes that have restarted in the meantime", async () => {
    const { world, nodes } = await formedWorld("wiped, all restarted");
    for (const node of nodes) world.kill(node.id, "power_loss");
    const two = world.start(2, { ...three, dataPath: "/empty" });
    world.start(1, three);
    await world.until(() => two.ended !== null);
    assert.ok(two.ended!.error instanceof DeniedError);
  });

  it("is rejected even before the cluster has formed, by a node that saw its previous data directory", async () => {
    const world = new FormationWorld("wiped early");
    const one = world.start(1, three);
    const two = world.start(2, three);
    await world.until(() => one.raft?.status().members[1]?.reachable === true);
    await world.pass(1_000);
    world.kill(two.id, "power_loss");
    world.kill(one.id, "power_loss");
    world.start(1, three);
    world.start(2, { ...three, dataPath: "/empty" });
    await world.until(() => two.ended !== null);
    assert.ok(two.ended!.error instanceof DeniedError);
    assert.equal(one.ended, null);
  });

  it("stays uninitialized if it can accept connections from its former peers but cannot dial them", async () => {
    const { world, nodes: [one, two, other] } = await formedWorld("one way");
    world.kill(two.id);
    world.firstEntries.delete(two.id);
    await world.pass(100);
    const linesBefore = one.lines.length;
    world.start(2, { ...three, dataPath: "/empty", wrapRuntime: cannotDial });
    await world.pass(30_000);
    assert.equal(two.isInitialized, false, "it initialized without its votes");
    assert.deepEqual([one.ended, other.ended], [null, null]);
    for (const { raft } of [one, other]) {
      const status = raft!.status().members.find(({ id }) => id === 2)!;
      assert.equal(status.reachable, false, "the wiped node counts as node 2");
    }
    const lines = one.lines.slice(linesBefore);
    assert.ok(
      lines.some((line) => line.includes("responded with another data directory")),
      lines.join(),
    );
    assert.ok(lines.length < 5, `the log is flooded: ${lines.length} lines`);
  });

  it("two wiped nodes of three do not bootstrap the cluster again", async () => {
    const { world, nodes: [one, two, other] } = await formedWorld("two wiped");
    for (const node of [two, other]) {
      world.kill(node.id, "power_loss");
      world.firstEntries.delete(node.id);
    }
    const wiped = [2, 3].map((id) =>
      world.start(id, {
        ...three,
        dataPath: "/empty",
        wrapRuntime: (runtime) => cannotDialHost(runtime, "node-1"),
      })
    );
    await world.pass(30_000);
    assert.deepEqual(wiped.map(({ isInitialized }) => isInitialized), [false, false]);
    assert.equal(one.ended, null);
  });
});

function cannotDialHost(runtime: Runtime, host: string): Runtime {
  const blocked = cannotDial(runtime);
  return withConnect(runtime, (options) => {
    const { network } = options.host === host ? blocked : runtime;
    return network.connect(options);
  });
}

/** Cuts the power at disk call `number`. `trap.sprung` shows whether that call was reached. */
function crashOnce(verdict: DiskVerdict, number: number) {
  const trap = { sprung: false };
  const onCall = (call: { readonly number: number }): DiskVerdict => {
    if (trap.sprung || call.number !== number) return "ok";
    trap.sprung = true;
    return verdict;
  };
  return { trap, disk: { onCall } };
}

/**
 * Bootstraps while node 1 loses power at disk call `number`. Returns false if it is not reached.
 */
async function crashAt(
  verdict: DiskVerdict,
  options: { readonly number: number; readonly ids: readonly number[] },
): Promise<boolean> {
  const { number, ids } = options;
  const world = new FormationWorld(`${verdict} ${number}`);
  const formation = ids.length === 1 ? { kind: "bootstrap" as const } : peersOf(...ids);
  const others = ids.slice(1).map((id) => world.start(id, { formation }));
  const { trap, disk } = crashOnce(verdict, number);
  const one = world.start(1, { formation, disk });
  await world.until(() => one.machine.runtime === null || (one.raft?.leader ?? null) !== null);
  if (!trap.sprung) return false;
  await world.pass(one.machine.runtime === null ? number % 7 : 5);
  world.start(1, { formation });
  await world.formed(one, ...others);
  return true;
}

describe("a power loss during bootstrap", () => {
  const clusters = [
    { name: "a node of two", ids: [1, 2], callsAbove: 60 },
    { name: "a bootstrap", ids: [1], callsAbove: 50 },
  ];
  for (const verdict of ["crash-before", "crash-after"] as const) {
    for (const { name, ids, callsAbove } of clusters) {
      it(`is survived by ${name}, whichever disk operation it interrupts (${verdict})`, async () => {
        let last = 0;
        for (const number of numbersOf({ oneIn: 5 })) {
          last = number;
          if (!await crashAt(verdict, { number, ids })) break;
        }
        assert.ok(last > callsAbove, `there were only ${last} calls`);
      });
    }
  }

  it("never leaves one node initialized while the crashed peer has no durable record of that node's identity", async () => {
    const pair = { formation: peersOf(1, 2) };
    let initializedCount = 0;
    for (let number = 1;; number += 1) {
      const world = new FormationWorld(`forget ${number}`);
      const two = world.start(2, pair);
      const { trap, disk } = crashOnce("crash-before", number);
      const one = world.start(1, { ...pair, disk });
      await world.until(() => one.machine.runtime === null || (one.raft?.leader ?? null) !== null);
      if (!trap.sprung) break;
      await world.pass(200);
      if (!two.isInitialized) continue;
      initializedCount += 1;
      world.kill(two.id, "power_loss");
      world.start(1, pair);
      world.start(2, { ...pair, dataPath: "/empty" });
      await world.until(() => two.ended !== null);
      assert.match(two.ended!.error!.message, /has no record of its votes/, `call ${number}`);
    }
    assert.ok(initializedCount > 0, "node 2 never initialized before node 1");
  });
});
