import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { SnapshotFaults } from "../../../../src/core/driver/snapshots/snapshot_faults.ts";
import { StorageError } from "../../../../src/base/errors.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import type { SimulatedNode } from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import type { DiskCall } from "../../../../src/tools/simulator/world/simulated_disk.ts";
import { DriverClock } from "../driver_world.ts";
import { SnapshotTransferWorld } from "./snapshot_transfer_world.ts";
import { settleWith } from "../../../kit/waiting.ts";

const FEW_KEYS = { keys: 10 };

function snapshotOf(node: SimulatedNode): string {
  const [name] = node.machine.disk.list("data/snapshots").filter((one) =>
    one.endsWith(".snapshot")
  );
  assert.ok(name !== undefined, `node ${node.id} has no snapshot`);
  return `data/snapshots/${name}`;
}

/** Fails the disk calls that match `isHit`, and returns a live count of them. */
function failCalls(node: SimulatedNode, isHit: (call: DiskCall) => boolean): { count: number } {
  const hits = { count: 0 };
  node.machine.disk.faults.onCall = (call) => {
    if (!isHit(call)) return "ok";
    hits.count += 1;
    return new FileError("EIO", call.path, `Cannot ${call.kind} "${call.path}": EIO`);
  };
  return hits;
}

/** Waits until a node has stopped with an error, and returns the error. */
async function ended(world: SnapshotTransferWorld, node: SimulatedNode): Promise<Error> {
  await world.until(() => node.lastError !== null);
  return node.lastError!;
}

/** Runs the simulation until `promise` settles, and returns its result. */
async function settle<Value>(
  world: SnapshotTransferWorld,
  promise: Promise<Value>,
): Promise<Value> {
  return await settleWith((isSettled) => world.until(isSettled), promise);
}

/** Checks that writes continue, then repairs the disk and checks that all nodes converge. */
async function checkRecovery(world: SnapshotTransferWorld, node: SimulatedNode): Promise<void> {
  await world.put(5);
  node.machine.disk.faults.onCall = null;
  world.cluster.startAll();
  await world.caughtUp();
  await world.checkStates();
}

describe("a leader whose snapshot is unusable", () => {
  it("takes and sends a new snapshot if the old one cannot be read", async () => {
    const world = await new SnapshotTransferWorld("unreadable", FEW_KEYS).formed();
    const lagging = await world.leaveBehind();
    const leader = world.cluster.leader!;
    const broken = snapshotOf(leader);
    const hits = failCalls(leader, ({ kind, path }) => kind === "read" && path === broken);
    world.cluster.start(lagging);
    await world.caughtUp();
    assert.equal(world.cluster.leader, leader, "same leader");
    assert.equal(hits.count, 1, "the unreadable file is not read again");
    assert.notEqual(snapshotOf(leader), broken);
    await world.checkStates();
  });

  it("takes a new snapshot if a backup cannot read the old one", async () => {
    const world = await new SnapshotTransferWorld("backup", FEW_KEYS).formed();
    await world.put(5);
    const { raft } = world.cluster.leader!.running!;
    const opened = await settle(world, raft.openSnapshot());
    const broken = snapshotOf(world.cluster.leader!);
    failCalls(world.cluster.leader!, ({ kind, path }) => kind === "read" && path === broken);
    await assert.rejects(settle(world, opened.read(0, 100)), StorageError);
    await settle(world, opened.close());
    await world.until(() => snapshotOf(world.cluster.leader!) !== broken);
    const again = await settle(world, raft.openSnapshot());
    assert.equal((await settle(world, again.read(0, 100))).length, 100, "nothing was applied");
    await settle(world, again.close());
  });

  it("keeps its snapshot if a read fails after the backup has closed it", async () => {
    const world = await new SnapshotTransferWorld("closed", FEW_KEYS).formed();
    const leader = world.cluster.leader!;
    const opened = await settle(world, leader.running!.raft.openSnapshot());
    const intact = snapshotOf(leader);
    await settle(world, opened.close());
    failCalls(leader, ({ kind, path }) => kind === "read" && path === intact);
    await assert.rejects(settle(world, opened.read(0, 100)));
    await world.put(5);
    assert.equal(snapshotOf(leader), intact);
  });

  it("replaces a corrupt snapshot before a backup, and reports the corruption", async () => {
    const world = await new SnapshotTransferWorld("rotten backup", FEW_KEYS).formed();
    await world.put(5);
    const leader = world.cluster.leader!;
    const { raft } = leader.running!;
    await settle(world, raft.openSnapshot().then((one) => one.close()));
    assert.equal(raft.readings().raft!.snapshots.unusable, 0);
    assert.deepEqual(raft.status().notes, []);
    const corrupt = snapshotOf(leader);
    leader.machine.disk.corrupt({ path: corrupt, offset: 1_000, mask: 4 });
    const reader = await settle(world, raft.openSnapshot());
    assert.notEqual(snapshotOf(leader), corrupt);
    assert.ok(snapshotOf(leader).includes(reader.snapshot.meta.snapshotId), "the new one");
    await settle(world, reader.close());
    const { unusable, recentlyUnusable } = raft.readings().raft!.snapshots;
    assert.deepEqual([unusable, recentlyUnusable], [1, true]);
    assert.match(
      raft.status().notes.join(),
      /snapshot was of no use, .*check the disk: .*checksum/,
    );
    await settle(world, raft.openSnapshot().then((one) => one.close()));
    assert.equal(raft.readings().raft!.snapshots.unusable, 1, "the new one is good");
  });

  it("takes a new snapshot if a follower finds that the old one is corrupt", async () => {
    const world = await new SnapshotTransferWorld("rotten", FEW_KEYS).formed();
    const lagging = await world.leaveBehind();
    const leader = world.cluster.leader!;
    const corrupt = snapshotOf(leader);
    leader.machine.disk.corrupt({ path: corrupt, offset: 10_000, mask: 4 });
    world.cluster.start(lagging);
    await world.caughtUp();
    assert.equal(world.cluster.leader, leader, "same leader");
    assert.notEqual(snapshotOf(leader), corrupt);
    await world.checkStates();
  });

  it("stops if it cannot write a new snapshot either, and the others continue", async () => {
    const world = await new SnapshotTransferWorld("hopeless", FEW_KEYS).formed();
    const lagging = await world.leaveBehind();
    const leader = world.cluster.leader!;
    failCalls(
      leader,
      ({ kind, path }) => ["read", "write"].includes(kind) && path.startsWith("data/snapshots/"),
    );
    world.cluster.start(lagging);
    const error = await ended(world, leader);
    assert.ok(error instanceof StorageError, String(error));
    assert.match(error.message, /Cannot write the snapshot at index \d+: Cannot write ".*": EIO/);
    await checkRecovery(world, leader);
  });
});

describe("SnapshotFaults", () => {
  it("logs a repeated receive failure once, and again after a while", async () => {
    const clock = new DriverClock();
    const lines: unknown[] = [];
    const unread = () => assert.fail("nothing is read");
    const untaken = () => assert.fail("nothing is taken");
    const trouble = new SnapshotFaults(
      {
        clock,
        snapshots: { latest: null, state: unread, openReader: unread },
        logger: { ...silentLogger, warn: (_, fields) => void lines.push(fields?.["reason"]) },
      },
      { fail: (error) => assert.fail(error as Error) },
      { replace: untaken, trigger: untaken, openStreamed: untaken },
    );
    const meet = (reason: string) => trouble.recordReceiveFailure(new StorageError(reason));
    for (const free of [9, 8, 7]) meet(`${free} bytes are free`);
    assert.deepEqual([lines, trouble.notes], [["9 bytes are free"], [{
      code: "snapshot_failed",
      message: "7 bytes are free",
    }]]);
    meet("The disk is broken");
    await clock.pass(120_000);
    assert.deepEqual(trouble.notes, [], "no recent failed transfer");
    meet("The disk is broken");
    assert.equal(lines.length, 3);
    trouble.recordReceived();
    assert.deepEqual(trouble.notes, []);
  });
});

describe("a leader whose log cannot be read", () => {
  it("stops, and the next leader catches up the lagging follower", async () => {
    const world = new SnapshotTransferWorld("log", { ...FEW_KEYS, tailCacheBytesMax: 1 });
    await world.formed();
    await world.put(5);
    const lagging = world.cluster.nodes.find((node) => node !== world.cluster.leader)!;
    world.cluster.crash(lagging, "power_loss");
    await world.put(20);
    const leader = world.cluster.leader!;
    const hits = failCalls(
      leader,
      ({ kind, path }) => kind === "read" && path.endsWith(".segment"),
    );
    world.cluster.start(lagging);
    const error = await ended(world, leader);
    assert.ok(error instanceof StorageError, String(error));
    assert.match(error.message, /Cannot read the log: Cannot read ".*\.segment": EIO/);
    assert.equal(hits.count, 1, "nothing is read again");
    await checkRecovery(world, leader);
  });
});

describe("a follower without disk space for the leader's snapshot", () => {
  it("reports it, does not fill the disk, and catches up after space is freed", async () => {
    const world = await new SnapshotTransferWorld("room", { keys: 40 }).formed();
    const lagging = await world.leaveBehind();
    world.cluster.start(lagging);
    const { disk } = lagging.machine;
    // Wait for the spare segment, then leave free space for only half of the snapshot.
    const isFilled = (name: string) => disk.sizeOf(`data/spare/${name}`)! > 0;
    await world.until(() => lagging.running !== null && disk.list("data/spare").some(isFilled));
    const freeBytes = 150 * 1024;
    disk.faults.capacityBytes = disk.usedBytes + freeBytes;
    const notes = () => lagging.running!.status().notes;
    // Until then, the only note is that its state machine is behind.
    await world.until(() => notes().length > 1);
    assert.match(notes()[0]!, /not enough disk space; it needs \d+ more bytes, and \d+ are free/);
    let leastBytes = freeBytes;
    disk.faults.onCall = () => {
      leastBytes = Math.min(leastBytes, disk.faults.capacityBytes - disk.usedBytes);
      return "ok";
    };
    const { bytesSent } = world;
    await world.pass(20_000);
    assert.ok(leastBytes > freeBytes - 16 * 1024, `${leastBytes} bytes were left`);
    assert.equal(world.bytesSent, bytesSent, "no chunks are wasted");
    disk.faults.capacityBytes = Infinity;
    await world.caughtUp();
    assert.deepEqual(notes(), []);
    await world.checkStates();
  });
});
