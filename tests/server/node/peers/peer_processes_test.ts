import assert from "node:assert/strict";
import { describe, it } from "node:test";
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

const JOIN = { kind: "join", endpoints: ["host-1:7238"] } as const;

const ORIGINALS: Record<string, (world: CloneWorld) => Host> = {
  leader: (world) => world.leader,
  follower: (world) => world.follower,
  learner: (world) => world.add({ nodeId: 3, formation: { ...JOIN, learner: true } }),
  witness: (world) =>
    world.add({ nodeId: 3, witness: true, formation: { ...JOIN, learner: false } }),
};

describe("PeerProcesses", () => {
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

  it("stops a node started from a copy of a member's data directory once the partition that hid the original member heals", async () => {
    const world = await CloneWorld.form(3);
    const original = world.follower;
    const clone = await world.copy(original);
    for (const host of world.hosts) if (host !== original) separate(world, original, host);
    world.start(clone);
    await world.until(() => Boolean(clone.node?.leader));
    await world.result(new KeyValueClient(clone.node!.client).put("key", "by the clone"));
    await world.pass(10_000);
    world.world.network.mendAll();
    await expectExit(world, clone);
    await world.write();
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
    const ofA = ["a", proposePair(seen("a", 1), seen("b", 0))] as const;
    const ofB = ["b", proposePair(seen("a", 0), seen("b", 1))] as const;
    assert.equal(confirmPair(new Map([ofA])), null);
    assert.equal(confirmPair(new Map([ofA, ofB]))?.laterId, "a");
    assert.equal(confirmPair(new Map([ofB, ofA]))?.laterId, "a");
  });
});
