import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { stuckEntries } from "../../../src/client/administration/cluster_alarms.ts";
import {
  WITNESS_POLL_MS,
  WITNESS_PROBE_MS,
  WITNESS_PROBE_STALL_MS,
} from "../../../src/base/limits.ts";
import { type RaftError, RefusedError } from "../../../src/base/errors.ts";
import { FileError } from "../../../src/base/runtime/runtime.ts";
import type {
  SimulatedClusterOptions,
  SimulatedNode,
} from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { SnapshotDirectory } from "../../../src/core/storage/snapshots/snapshot_directory.ts";
import { encodeWitnessBase } from "../../../src/core/storage/snapshots/snapshot_format.ts";
import { encodeKvQuery } from "../../../src/wire/key_value/kv_codec.ts";
import { bytesOf, configuration, identity } from "../../wire/wire_samples.ts";
import { addressOf, MembershipWorld } from "./cluster/membership_world.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";
import { release, ReleaseWorld, unversioned } from "./release_world.ts";
import { WaitingWorld } from "../../kit/waiting_world.ts";
import { encodePut } from "../../kit/plain_put.ts";

const HEARTBEAT_MS = 100;
const ELECTION_TIMEOUT_MS = 1_000;
const KEY = bytesOf("key");
const GET = encodeKvQuery({ type: "get", key: KEY });
const FULL_WITNESS = { code: "refused", applied: "no", reasonCode: "witness_full" };

const put = (bytes: number): Uint8Array => encodePut(KEY, new Uint8Array(bytes));

const statusOf = (node: SimulatedNode) => node.running!.status();

/** Two servers and a witness, with continuous safety checks. */
class WitnessWorld extends ClusterWorld {
  readonly witness: SimulatedNode = this.node(3);

  /** Creates a cluster with three voters, one write and an idle witness. */
  static async settled(
    options: Partial<SimulatedClusterOptions> = {},
  ): Promise<{ world: WitnessWorld; leader: SimulatedNode; other: SimulatedNode }> {
    const world = new WitnessWorld("witness", {
      nodeCount: 3,
      witness: true,
      heartbeatMs: HEARTBEAT_MS,
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      segmentBytes: 64 * 1024,
      snapshotEvery: 20,
      trailingEntries: 0,
      ...options,
    });
    await world.write();
    await world.untilIdle();
    const leader = world.cluster.leader!;
    return { world, leader, other: world.node(3 - leader.id) };
  }

  /** Waits until all three nodes are voters and the witness stores no entries. */
  async untilIdle(): Promise<void> {
    await this.until(
      () =>
        this.cluster.nodes.every(({ running, watch: { configuration } }) =>
          running !== null && configuration?.voters.length === 3 &&
          configuration.votersOld.length === 0
        ) && this.witness.watch.log.entries.length === 0,
      { what: "the witness rests" },
    );
  }

  /** Proposes `count` puts once a server is the leader. Returns the index of the last put. */
  async write(count = 1, bytes = 8): Promise<number> {
    await this.until(() => ![null, this.witness].includes(this.cluster.leader), {
      what: "a server leads",
    });
    const { raft } = this.cluster.leader!.running!;
    let index = 0;
    for (let left = count; left > 0; left -= 1) {
      ({ index } = await this.settle(raft.propose(put(bytes))));
    }
    return index;
  }

  powerOff(node: SimulatedNode): void {
    this.cluster.crash(node, "power_loss");
  }

  /** Starts a node, and waits until it listens. */
  async start(node: SimulatedNode): Promise<void> {
    this.cluster.start(node);
    await this.until(() => node.running !== null, { what: `node ${node.id} runs` });
  }

  /** True if the entry is in the witness's log. An entry covered by its base does not count. */
  stores(index: number): boolean {
    return this.witness.watch.log.entries.some((entry) => entry.index === index);
  }
}

describe("two servers and a witness", () => {
  it("elect the other server and activate the witness if the leader fails", async () => {
    const { world, leader, other } = await WitnessWorld.settled();
    world.powerOff(leader);
    assert.ok(world.stores(await world.write()));
    assert.equal(world.cluster.leader, other);
  });

  it("resume writes within two heartbeats if the follower is paused", async () => {
    const { world, leader, other } = await WitnessWorld.settled();
    await world.write(30);
    other.machine.runtime!.process.pause();
    const sinceMs = world.world.scheduler.nowMs;
    assert.ok(world.stores(await world.write()));
    const tookMs = world.world.scheduler.nowMs - sinceMs;
    // The extra 50 ms allow for syncing the base and the entry.
    assert.ok(tookMs < 2 * HEARTBEAT_MS + 50, `${tookMs} ms`);
    assert.equal(world.cluster.leader, leader);
  });

  it("keep the leader and the term if the witness fails", async () => {
    const { world, leader } = await WitnessWorld.settled();
    const { term } = statusOf(leader);
    world.powerOff(world.witness);
    await world.write();
    await world.pass(3 * ELECTION_TIMEOUT_MS);
    await world.write();
    assert.deepEqual([world.cluster.leader, statusOf(leader).term], [leader, term]);
  });

  it("catch up a returning server from a restarted witness", async () => {
    const { world, leader, other } = await WitnessWorld.settled();
    world.powerOff(other);
    const index = await world.write(30);
    const { logTimeMs } = statusOf(leader);
    world.powerOff(leader);
    world.powerOff(world.witness);
    await world.start(world.witness);
    assert.ok(world.stores(index));
    assert.equal(statusOf(world.witness).witness?.isCalled, true);
    await world.start(other);
    assert.ok(await world.write() > index);
    assert.equal(world.cluster.leader, other);
    assert.ok(statusOf(other).logTimeMs >= logTimeMs);
  });

  it("keep the leader if the servers are partitioned; the follower serves stale reads", async () => {
    const { world, leader, other } = await WitnessWorld.settled();
    const line = { from: [leader.machine.name], to: [other.machine.name], bothWays: true };
    world.world.network.cut(line);
    await world.pass(4 * ELECTION_TIMEOUT_MS);
    const index = await world.write();
    assert.equal(world.cluster.leader, leader);
    const { raft } = other.running!;
    const stale = await world.settle(raft.query(GET, { consistency: "stale", maxAgeMs: 0 }));
    assert.ok(stale.index < index);
    const fresh = raft.query(GET, { consistency: "linearizable", maxAgeMs: 0 });
    assert.ok(await world.outcomeOf(fresh) instanceof Error);
  });

  it("reject writes while two nodes are down, and resume when one returns", async () => {
    const { world, leader, other } = await WitnessWorld.settled();
    world.powerOff(other);
    const index = await world.write();
    world.powerOff(world.witness);
    assert.ok(await world.outcomeOf(leader.running!.raft.propose(put(8))) instanceof Error);
    await world.start(world.witness);
    assert.ok(await world.write() > index);
  });
});

describe("a witness", () => {
  it("writes only its probe file while idle, even if the servers are busy", async () => {
    const { world, leader } = await WitnessWorld.settled();
    await world.pass(ELECTION_TIMEOUT_MS);
    const calls: string[] = [];
    world.witness.machine.disk.faults.onCall = ({ kind, path }) => {
      if (path.endsWith("/write_probe")) return "ok";
      // Ignore the reads of the periodic data directory check.
      if (!["open", "read", "size", "close"].includes(kind)) calls.push(kind);
      return "ok";
    };
    for (let round = 0; round < 5; round += 1) {
      await world.write(10, 5_000);
      await world.settle(
        leader.running!.raft.query(GET, { consistency: "linearizable", maxAgeMs: 0 }),
      );
      await world.pass(ELECTION_TIMEOUT_MS);
    }
    assert.ok(statusOf(leader).firstIndex > world.witness.watch.lastIndex + 1);
    assert.deepEqual(calls, []);
  });

  it("restarts with only its base position and no log entries, and becomes active if the leader fails", async () => {
    const { world, leader } = await WitnessWorld.settled();
    await world.pass(ELECTION_TIMEOUT_MS);
    const { base } = world.witness.watch;
    world.powerOff(world.witness);
    await world.start(world.witness);
    assert.deepEqual([world.witness.watch.base, world.witness.watch.log.entries], [base, []]);
    assert.equal(statusOf(world.witness).witness?.storedBytes, 0);
    world.powerOff(leader);
    assert.ok(world.stores(await world.write()));
  });

  for (const [what, options] of [["room", { witnessStoreBytes: 20_000 }], ["disk", {}]] as const) {
    it(`rejects writes if the other server is down and the witness's ${what} is full, and loses none with the leader`, async () => {
      const { world, leader, other } = await WitnessWorld.settled(options);
      const { disk } = world.witness.machine;
      if (what === "disk") disk.faults.capacityBytes = disk.usedBytes + 300_000;
      world.powerOff(other);
      await assert.rejects(world.write(100, 5_000), FULL_WITNESS);
      await world.pass(3 * ELECTION_TIMEOUT_MS);
      await assert.rejects(world.write(), FULL_WITNESS);
      const { commitIndex } = statusOf(leader);
      world.powerOff(leader);
      await world.start(other);
      await world.until(() => statusOf(other).appliedIndex >= commitIndex, {
        what: "the other server has every write",
      });
      await world.start(leader);
      await world.untilIdle();
      await world.write();
    });
  }

  it("rejects writes if the witness is full, and the other server responds but lags", async () => {
    const { world, leader, other } = await WitnessWorld.settled({ witnessStoreBytes: 20_000 });
    other.machine.disk.stall(10 * ELECTION_TIMEOUT_MS);
    await world.write();
    await world.pass(3 * ELECTION_TIMEOUT_MS);
    await assert.rejects(world.write(10, 5_000), FULL_WITNESS);
    assert.ok(statusOf(leader).members.every(({ reachable }) => reachable));
    await world.untilIdle();
    await world.write();
  });

  it("uses half of the free space as capacity, and reports a full disk while idle", async () => {
    const { world } = await WitnessWorld.settled();
    const { disk } = world.witness.machine;
    const withFree = async (bytes: number) => {
      disk.faults.capacityBytes = disk.usedBytes + bytes;
      await world.pass(WITNESS_POLL_MS);
      return statusOf(world.witness);
    };
    await world.pass(ELECTION_TIMEOUT_MS);
    await world.pass(WITNESS_PROBE_MS);
    const full = await withFree(0);
    assert.match(full.notes.join(), /disk of the witness has only 0B free/);
    assert.equal(full.witness?.diskFault, "full");
    const { notes, witness } = await withFree(8_000_000);
    assert.deepEqual([notes, witness?.storeBytesMax], [[], 4_000_000]);
  });

  for (
    const { fault, call, code } of [
      { fault: "read_only", call: "open", code: "EROFS" },
      { fault: "full", call: "write", code: "EDQUOT" },
      { fault: "failing", call: "write", code: "EIO" },
    ]
  ) {
    it(`reports ${code} as ${fault} while idle, until a write succeeds`, async () => {
      const { world } = await WitnessWorld.settled();
      const { faults } = world.witness.machine.disk;
      const reported = () => statusOf(world.witness).witness?.diskFault;
      if (call === "open") await world.pass(WITNESS_PROBE_MS);
      else {
        // The first probe after a start writes a block. The next one does so minutes later.
        world.powerOff(world.witness);
        await world.start(world.witness);
      }
      faults.onCall = ({ kind, path }) =>
        kind === call && path.endsWith("/write_probe") ? new FileError(code, path, code) : "ok";
      await world.pass(WITNESS_PROBE_MS + HEARTBEAT_MS);
      assert.equal(reported(), fault);
      await world.pass(WITNESS_PROBE_MS);
      assert.deepEqual([reported(), statusOf(world.witness).noteCodes], [fault, ["witness_disk"]]);
      faults.onCall = null;
      await world.pass(WITNESS_PROBE_MS + HEARTBEAT_MS);
      assert.deepEqual([reported(), statusOf(world.witness).notes], [undefined, []]);
    });
  }

  it("reports a stalled disk if its periodic disk check hangs while it is idle, and starts no second check meanwhile", async () => {
    const { world } = await WitnessWorld.settled();
    const { disk } = world.witness.machine;
    await world.pass(ELECTION_TIMEOUT_MS);
    let syncCount = 0;
    disk.faults.onCall = ({ kind }) => {
      if (kind === "sync") syncCount += 1;
      return "ok";
    };
    disk.stall(WITNESS_PROBE_STALL_MS + 2 * WITNESS_PROBE_MS);
    await world.pass(WITNESS_PROBE_STALL_MS + WITNESS_PROBE_MS);
    assert.deepEqual([statusOf(world.witness).witness?.diskFault, syncCount], ["stalled", 1]);
    await world.until(() => statusOf(world.witness).witness?.diskFault === undefined, {
      what: "recovery",
    });
  });

  it("writes nothing to disk while idle, even across several periodic disk checks", async () => {
    const { world } = await WitnessWorld.settled();
    await world.pass(WITNESS_PROBE_MS);
    let writeCount = 0;
    world.witness.machine.disk.faults.onCall = ({ kind }) => {
      if (kind === "write") writeCount += 1;
      return "ok";
    };
    await world.pass(3 * WITNESS_PROBE_MS);
    assert.equal(writeCount, 0);
  });

  it("rejects a full snapshot, and a server rejects a witness snapshot", async () => {
    const world = new WaitingWorld("kinds");
    const runtime = world.world.addMachine("node").boot();
    await world.settle(runtime.files.makeDirectory("/data"));
    const store = await world.settle(SnapshotDirectory.open(runtime, "/data"));
    const meta = {
      snapshotId: identity.instanceId,
      clusterId: identity.clusterId,
      lastIncludedIndex: 7,
      lastIncludedTerm: 2,
      logTimeMs: 9,
      configurationIndex: 1,
      configuration,
    };
    const receive = async (file: Uint8Array, isBase: boolean) => {
      const receiver = await store.receive({ ...meta, totalBytes: file.length, isBase });
      await receiver.append(0, file);
      return (await receiver.finish()).meta;
    };
    const written = await world.settle(store.write(meta, [bytesOf("state")].values()));
    const reader = await world.settle(store.openReader(written));
    const snapshot = await world.settle(reader.read(0, written.totalBytes));
    await assert.rejects(
      world.settle(receive(snapshot, true)),
      /a witness does not accept application data/,
    );
    const base = encodeWitnessBase(meta);
    await assert.rejects(world.settle(receive(base, false)), /it is a witness snapshot/);
    assert.deepEqual(await world.settle(receive(base, true)), { ...meta, isBase: true });
  });
});

/** Starts two servers with state machine release 1, and a witness that requests to join. */
async function joining(seed: string): Promise<ReleaseWorld> {
  const world = new ReleaseWorld(seed);
  world.start(1, { formation: { kind: "bootstrap" }, stateMachine: unversioned(1) });
  world.start(2, { stateMachine: unversioned(1) });
  await world.settled([1, 2]);
  world.start(3, { witness: true, isForeign: true });
  return world;
}

const untilAllVote = (world: ReleaseWorld): Promise<void> =>
  world.untilStable(() =>
    [1, 2, 3].every((id) => {
      const status = world.node(id).raft?.status();
      return status?.joint === false && status.members.filter(({ voter }) => voter).length === 3;
    })
  );

describe("a witness during upgrades", () => {
  it("does not delay a version upgrade, and can become active after it", async () => {
    const world = await joining("raise");
    await untilAllVote(world);
    await world.send(50);
    for (const id of [1, 2]) await world.deploy(id, release(1, 2));
    world.start(3, { witness: true, isForeign: true });
    world.kill(2);
    assert.equal(await world.send(50), 60);
  });

  it("does not delay a version upgrade while it is down, and works after it", async () => {
    const world = await joining("down");
    await untilAllVote(world);
    await world.send(50);
    await world.deploy(1, release(1, 2));
    world.kill(3);
    await world.deploy(2, release(1, 2));
    assert.equal(world.node(1).raft!.status().machine?.version, 2);
    assert.equal(await world.send("double"), 100);
    world.start(3, { witness: true, isForeign: true });
    await world.pass(3 * ELECTION_TIMEOUT_MS);
    world.kill(2);
    assert.equal(await world.send(50), 110);
  });

  it("is not listed as possibly having applied an entry that the servers fail to apply, and refuses reads", async () => {
    const world = await joining("stuck");
    await untilAllVote(world);
    await assert.rejects(world.send("double"));
    await world.pass(ELECTION_TIMEOUT_MS);
    const { alarms } = world.node(1).raft!.status();
    assert.match(alarms[0]!.message, /No node has got past that entry/);
    const statuses = [1, 2, 3].map((id) => world.node(id).raft!.status());
    assert.deepEqual(stuckEntries(statuses).map(({ unknown }) => unknown), [[]]);
    await assert.rejects(world.read(1), RefusedError);
  });
});

describe("a node that starts as the wrong kind (server or witness)", () => {
  for (const [action, witness] of [["addWitness", false], ["add", true]] as const) {
    it(`exits with instructions if it was added by ${action}`, async () => {
      const world = await MembershipWorld.grown("kind", 2);
      await world.pass(ELECTION_TIMEOUT_MS);
      await world.change({ action, id: 3, address: addressOf(3), instanceId: "" });
      const node = await world.startUntilEnded(3, { witness, isForeign: true });
      const [fix = ""] = (node.ended!.error as RaftError).fix;
      assert.match(fix, /with an empty directory: start it with/);
      assert.equal(fix.includes("witness: true"), !witness);
    });
  }
});
