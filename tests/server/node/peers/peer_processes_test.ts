import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { configurationOf, FORMAT_MIN } from "../../../../src/base/types.ts";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { ClonedNodeError } from "../../../../src/server/node/peers/clone_mark.ts";
import { confirmPair, proposePair } from "../../../../src/server/node/peers/clone_pair.ts";
import { CloneWorld, type Host } from "./clone_world.ts";

/** Partitions the two copies, so that only their peers can detect the clone. */
function separate({ world }: CloneWorld, first: Host, second: Host): void {
  world.network.cut({ from: [first.name], to: [second.name] });
}

async function expectExit(world: CloneWorld, clone: Host): Promise<void> {
  await world.until(() => clone.error !== null);
  assert.ok(clone.error instanceof ClonedNodeError, clone.error!.stack);
  assert.equal(clone.error.code, "denied");
}

/** Partitions `original`, and starts a copy that the cluster accepts as a restart. */
async function takeOver(world: CloneWorld, original: Host, hasSameAddress: boolean): Promise<Host> {
  const copy = await world.copy(
    original,
    hasSameAddress ? { advertise: original.node!.address } : {},
  );
  for (const host of world.hosts) {
    if (host === original) continue;
    separate(world, original, host);
    if (hasSameAddress) world.world.network.resolve(host.name, original.name, copy.name);
  }
  world.start(copy);
  await world.until(() => Boolean(copy.node?.leader));
  await world.pass(5_000);
  return copy;
}

const JOIN = { kind: "join", endpoints: ["host-1:7238"] } as const;

const ORIGINALS: Record<string, (world: CloneWorld) => Host> = {
  leader: (world) => world.leader,
  follower: (world) => world.follower,
  learner: (world) => world.add({ nodeId: 3, formation: { ...JOIN, learner: true } }),
  witness: (world) =>
    world.add({ nodeId: 3, witness: true, formation: { ...JOIN, learner: false } }),
};

describe("PeerProcesses (two processes that run on copies of one data directory)", () => {
  for (const [role, choose] of Object.entries(ORIGINALS)) {
    for (const hasSameAddress of [false, true]) {
      const where = hasSameAddress ? "the same" : "another";
      it(`stops a second process that runs on a copy of a ${role}'s data directory and advertises ${where} address`, async () => {
        const world = await CloneWorld.form(2);
        const original = choose(world);
        if (original.node === null) world.start(original);
        await world.pass(5_000);
        const { term, configurationIndex } = world.leader.node!.status();
        const advertise = hasSameAddress ? { advertise: original.node!.address } : {};
        const clone = await world.copy(original, advertise);
        separate(world, original, clone);
        world.start(clone);
        await expectExit(world, clone);
        assert.ok(await world.alarmCount() > 0);
        assert.ok(world.hosts.some(({ node }) => node?.status().notes.length));
        await world.pass(11_000);
        assert.equal(original.error, null);
        const after = world.leader.node!.status();
        assert.deepEqual([after.term, after.configurationIndex], [term, configurationIndex]);
        assert.deepEqual(world.hosts.flatMap(({ node }) => node?.status().notes ?? []), []);
      });
    }
  }

  it("stops exactly one of two nodes that start at the same time from copies of one data directory", async () => {
    for (let seed = 1; seed <= 12; seed += 1) {
      const world = await CloneWorld.form(3, seed);
      const original = world.follower;
      original.machine.crash("kill");
      const clone = await world.copy(original);
      if (seed % 2 === 0) separate(world, original, clone);
      world.start(original);
      world.start(clone);
      await world.pass(8_000);
      const errors = [original, clone].flatMap(({ error }) => error ?? []);
      assert.deepEqual(errors.map((error) => error instanceof ClonedNodeError), [true]);
      await world.write();
    }
  });

  it("a leader that is connected to a member never accepts a clone of that member (a process on a copy of its data directory)", async () => {
    const world = await CloneWorld.form(2);
    const { leader, follower: original } = world;
    const clone = await world.copy(original);
    separate(world, original, clone);
    const accepted: unknown[] = [];
    world.start(clone);
    await world.until(() => {
      const peer = clone.node?.status().members.find(({ id }) => id === leader.options.nodeId);
      if (peer?.reachable) accepted.push(peer);
      return clone.error !== null;
    });
    assert.equal(accepted.length, 0);
  });

  for (const role of ["leader", "follower"] as const) {
    for (const hasSameAddress of [false, true]) {
      const where = hasSameAddress ? "the same" : "another";
      it(`stops the original ${role} if it lacks committed entries that its copy at ${where} address has`, async () => {
        // The seed determines which process has the smaller id. In the last run, the copy leads.
        for (let seed = 1; seed <= 3; seed += 1) {
          const world = await CloneWorld.form(3, seed);
          const original = world[role];
          const copy = await takeOver(world, original, hasSameAddress);
          if (seed === 3) {
            await world.settle(
              world.leader.node!.transferLeadership({ target: copy.options.nodeId! }),
            );
          }
          await world.settle(new KeyValueClient(copy.node!.client).put("key", "by the copy"));
          await world.pass(1_000);
          world.world.network.mendAll();
          await expectExit(world, original);
          await world.write();
          assert.equal(copy.error, null);
          copy.machine.crash("kill");
          world.start(original);
          await expectExit(world, original);
        }
      });
    }
  }

  it("stops the outdated original even if it reconnects while peers are still probing it", async () => {
    for (let seed = 1; seed <= 4; seed += 1) {
      const world = await CloneWorld.form(3, seed);
      const original = world.follower;
      const copy = await world.copy(original);
      for (const host of world.hosts) if (host !== original) separate(world, original, host);
      // The peers are still connected to the original when the copy's first handshake arrives.
      await world.pass(2_000 + 100 * seed);
      world.start(copy);
      await world.until(() => Boolean(copy.node?.leader));
      await world.settle(new KeyValueClient(copy.node!.client).put("key", "by the copy"));
      await world.pass(100);
      world.world.network.mendAll();
      await expectExit(world, original);
      assert.equal(copy.error, null);
    }
  });

  it("stops the copy if the original reconnects and has all committed entries", async () => {
    const world = await CloneWorld.form(3);
    await world.pass(1_000);
    const original = world.follower;
    const copy = await takeOver(world, original, true);
    assert.equal(copy.node!.status().commitIndex, original.node!.status().commitIndex);
    const { network } = world.world;
    network.mendAll();
    await expectExit(world, copy);
    for (const { name } of world.hosts) network.resolve(name, original.name, original.name);
    await world.write();
    assert.equal(original.error, null);
  });

  it("keeps the copy that holds an acknowledged write if the leader fails just before the original returns", async () => {
    const world = await CloneWorld.form(3);
    const original = world.follower;
    const copy = await takeOver(world, original, false);
    const { leader } = world;
    await world.settle(new KeyValueClient(copy.node!.client).put("key", "by the copy"));
    await world.pass(1_000);
    leader.machine.crash("power_loss");
    world.world.network.mendAll();
    await expectExit(world, original);
    await world.write();
    assert.equal(copy.error, null);
  });

  for (const kind of ["kill", "power_loss"] as const) {
    for (const name of [null, "elsewhere"]) {
      it(`raises no alarm after ${kind} and a restart ${name ?? "in place"}`, async () => {
        const world = await CloneWorld.form(3);
        const host = world.follower;
        host.machine.crash(kind);
        host.name = name ?? host.name;
        const { scheduler } = world.world;
        const startMs = scheduler.nowMs;
        world.start(host);
        await world.write();
        const tookMs = scheduler.nowMs - startMs;
        // A half-open connection to the old address ends after three election timeouts.
        assert.ok(tookMs < (kind === "power_loss" && name !== null ? 3_700 : 50), `${tookMs} ms`);
        await world.pass(10_000);
        assert.equal(host.error, null);
        assert.equal(await world.alarmCount(), 0);
      });
    }
  }
});

describe("OwnProcess", () => {
  it("stops a node started from a copy of a running single-node cluster's data directory, although no peer exists to detect the copy", async () => {
    const world = await CloneWorld.form(1);
    const original = world.leader;
    const clone = await world.copy(original, { formation: { kind: "existing" } });
    world.start(clone);
    await expectExit(world, clone);
    assert.equal(await world.alarmCount(), 1);
    await world.write();
  });

  it("keeps a restarted process with newer committed entries, although an outdated copy responds at its recorded address", async () => {
    const world = await CloneWorld.form(3);
    const original = world.follower;
    const copy = await takeOver(world, original, true);
    await world.settle(new KeyValueClient(copy.node!.client).put("key", "by the copy"));
    await world.pass(1_000);
    copy.machine.crash("kill");
    world.world.network.resolve(copy.name, original.name, original.name);
    world.world.network.mend({ from: [original.name], to: [copy.name] });
    world.start(copy);
    await expectExit(world, original);
    await world.write();
    assert.equal(copy.error, null);
  });

  it("a node that was stopped as a clone exits again when restarted, even if the original node is down", async () => {
    const world = await CloneWorld.form(3);
    const original = world.follower;
    const clone = await world.copy(original);
    world.start(clone);
    await expectExit(world, clone);
    original.machine.crash("kill");
    world.start(clone);
    await expectExit(world, clone);
    world.start(original);
    await world.write();
  });
});

describe("proposePair (which of two processes with the same identity keeps running)", () => {
  /** The observer has committed entry 20. Entries 1 to 10 have term 1, and the others term 2. */
  function survivorOf(earlier: number[], later: number[] | null, voterIds = [1, 2, 3]): string {
    const seen = (id: string, startedAtMs: number, state: number[] | null) => {
      const [lastIndex = 0, lastTerm = 0, commitIndex = 0, commitTerm = 0] = state ?? [];
      const log = state === null ? undefined : { lastIndex, lastTerm, commitIndex, commitTerm };
      return { id, address: "host:1", startedAtMs, log };
    };
    const voters = voterIds.map((id) => ({ id, address: "host:1", instanceId: "" }));
    const consensus = {
      commitIndex: 20,
      configuration: configurationOf(voters, FORMAT_MIN),
      termAt: (index: number) => index <= 10 ? 1 : 2,
    };
    const processes = [seen("later", 1, later), seen("earlier", 0, earlier)] as const;
    return proposePair(...processes, { nodeId: 1, consensus }).survivorId;
  }

  it("keeps the newer process if the older one lacks a committed entry", () => {
    assert.equal(survivorOf([20, 2, 20, 2], [21, 2, 21, 2]), "later");
    assert.equal(survivorOf([12, 2, 12, 2], [15, 2, 0, 0]), "later");
    assert.equal(survivorOf([30, 1, 10, 1], [15, 2, 15, 2]), "later");
  });

  it("keeps the older process if it lacks only uncommitted entries", () => {
    assert.equal(survivorOf([20, 2, 15, 2], [25, 3, 20, 2]), "earlier");
    assert.equal(survivorOf([10, 1, 10, 1], [30, 1, 10, 1]), "earlier");
  });

  it("keeps the older process if the node is the only voter, or if the newer one reports no log", () => {
    assert.equal(survivorOf([20, 2, 20, 2], [21, 3, 21, 3], [1]), "earlier");
    assert.equal(survivorOf([10, 1, 10, 1], null), "earlier");
  });
});

describe("selfRepair", () => {
  it("stops a node that runs on a damaged copy of a live member's data directory, and leaves the cluster's membership unchanged", async () => {
    const world = await CloneWorld.form(3);
    for (let count = 0; count < 8; count += 1) await world.write();
    const { configurationIndex } = world.leader.node!.status();
    const clone = await world.copy(world.follower);
    const { disk } = clone.machine;
    const segment = disk.list("data/log").reduce((a, b) => a < b ? a : b);
    disk.corrupt({ path: `data/log/${segment}`, offset: 40, mask: 1 });
    world.start(clone);
    await expectExit(world, clone);
    assert.equal(world.leader.node!.status().configurationIndex, configurationIndex);
  });
});

describe("confirmPair", () => {
  it("picks the same one of two duplicate processes as the clone in any response order, and neither until both have responded", () => {
    const seen = (id: string, startedAtMs: number) => ({ id, address: "host:1", startedAtMs });
    const ofA = ["a", proposePair(seen("a", 1), seen("b", 0), { nodeId: 1 })] as const;
    const ofB = ["b", proposePair(seen("a", 0), seen("b", 1), { nodeId: 1 })] as const;
    assert.equal(confirmPair(new Map([ofA])), null);
    assert.equal(confirmPair(new Map([ofA, ofB]))?.cloneId, "a");
    assert.equal(confirmPair(new Map([ofB, ofA]))?.cloneId, "a");
  });
});
