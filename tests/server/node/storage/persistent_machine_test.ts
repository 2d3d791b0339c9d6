import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError, StorageError } from "../../../../src/base/errors.ts";
import {
  STATE_REBUILDS_MAX,
  STATE_SAVE_INTERVAL_MS,
  STATE_VERIFY_INTERVAL_MS,
} from "../../../../src/base/limits.ts";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import { decodeMark } from "../../../../src/core/driver/persistent/state_mark.ts";
import { FileLedger } from "../../../kit/file_ledger.ts";
import { FILES, LedgerWorld } from "./ledger_world.ts";

/** A single node with a snapshot of three commands, and two more in its saved files. */
async function savedWorld(create = () => new FileLedger()): Promise<LedgerWorld> {
  const world = new LedgerWorld({ create });
  await world.write(3);
  await world.snapshot();
  await world.write(2);
  await world.save();
  return world;
}

function work({ counts: { restored, applied } }: FileLedger): object {
  return { restored, applied };
}

function snapshotPath(world: LedgerWorld): string {
  return `data/snapshots/${world.node(1).machine.disk.list("data/snapshots")[0]}`;
}

function corruptSnapshot(world: LedgerWorld): string {
  const path = snapshotPath(world);
  world.corrupt(path, world.node(1), world.node(1).machine.disk.content(path)!.length - 49);
  return path;
}

describe("A node with a persistent state machine", () => {
  it("applies only the entries after the last save", async () => {
    const world = await savedWorld();
    await world.write(1);
    await world.restart();
    await world.check();
    assert.deepEqual(work(world.ledger()), { restored: 0, applied: 1 });
  });

  const occasions: Record<string, (world: LedgerWorld) => Promise<unknown>> = {
    "after a few seconds": (world) => world.pass(STATE_SAVE_INTERVAL_MS + 100),
    "with a snapshot": (world) => world.snapshot().then(() => world.pass(100)),
    "at a shutdown": (world) => world.settle(world.node(1).running!.raft.stop()),
  };
  for (const [name, occasion] of Object.entries(occasions)) {
    it(`saves ${name}`, async () => {
      const world = new LedgerWorld();
      await world.write(3);
      await occasion(world);
      await world.restart();
      await world.check();
      assert.deepEqual(work(world.ledger()), { restored: 0, applied: 0 });
    });
  }

  it("saves its state if apply calls save(), and deduplicates that command after a restart", async () => {
    const world = await savedWorld();
    const ledger = world.ledger();
    let saved!: Promise<void>;
    ledger.apply = (command) => {
      saved = ledger.context.save();
      return FileLedger.prototype.apply.call(ledger, command);
    };
    const send = () =>
      world.node(1).running!.raft.client.propose(Uint8Array.of(9), { idempotencyKey: "once" });
    await world.settle(send());
    await world.settle(saved);
    await world.restart();
    assert.equal((await world.settle(send())).duplicate, true);
    assert.deepEqual(work(world.ledger()), { restored: 0, applied: 0 });
  });

  it("resumes if it restarts with the same state machine instance", async () => {
    const ledger = new FileLedger();
    const world = await savedWorld(() => ledger);
    await world.settle(world.node(1).running!.raft.stop());
    await world.check();
    assert.deepEqual(work(ledger), { restored: 0, applied: 5 });
    assert.deepEqual([ledger.counts.opened, ledger.counts.closed], [2, 1]);
  });

  it("counts the snapshot interval across restarts", async () => {
    const world = new LedgerWorld({ snapshotEvery: 12 });
    for (let round = 0; round < 3; round += 1) {
      await world.write(4);
      await world.save();
      await world.restart();
    }
    await world.until(() => world.node(1).running!.status().snapshotIndex > 0, {
      what: "a snapshot",
    });
  });

  it("counts the log bytes since the snapshot across restarts", async () => {
    const world = new LedgerWorld();
    await world.write(1, 5_000);
    await world.snapshot();
    await world.pass(100);
    for (const kilobytes of [1, 2]) {
      await world.restart();
      await world.write(1, 1_000);
      await world.save();
      const mark = decodeMark(world.node(1).machine.disk.content(`${FILES}/saved`)!.subarray(8));
      assert.equal(Math.floor(mark.bytesSinceSnapshotStart / 1_000), kilobytes);
    }
  });

  it("transfers leadership if it must rebuild damaged files, in a cluster with a witness", async () => {
    const world = new LedgerWorld({ nodeCount: 3, witness: true });
    await world.until(() => world.cluster.isIntactMember(3), { what: "a witness" });
    await world.write(3);
    const leader = world.cluster.leader!;
    world.ledger(leader).context.reportDamage(new Error("a bad disk"));
    await world.until(() => ![null, leader].includes(world.cluster.leader), {
      what: "another leader",
    });
    await world.write(1);
    await world.check(leader);
    assert.ok(!world.node(3).machine.disk.list("data").includes("machine_state"));
  });

  it("rebuilds its state at the next start if the two nodes of a cluster have diverged", async () => {
    const world = new LedgerWorld({ nodeCount: 2, mustAgree: false });
    await world.write(1);
    await world.check();
    await world.save();
    world.ledger().apply(Uint8Array.of(9));
    await world.write(1);
    await world.until(() => world.node(1).running!.status().alarms.length > 0, {
      what: "an alarm",
    });
    await world.save();
    await world.restart();
    await world.check();
  });

  it("does not save its state after apply has thrown", async () => {
    const world = await savedWorld();
    const ledger = world.ledger();
    const { saved } = ledger.counts;
    ledger.apply = (command) => {
      void ledger.context.save();
      FileLedger.prototype.apply.call(ledger, command);
      throw new Error("a bug");
    };
    await world.outcomeOf(world.node(1).running!.raft.propose(Uint8Array.of(9)));
    world.written.push(9);
    await world.until(() => world.ledger() !== ledger, { what: "a restart" });
    await world.check();
    assert.equal(ledger.counts.saved, saved);
    assert.deepEqual(work(world.ledger()), { restored: 1, applied: 3 });
  });

  const finders: Record<string, (world: LedgerWorld) => Promise<unknown>> = {
    "a query": (world) => world.check(),
    "a snapshot": (world) => world.snapshot().catch(() => {}),
    "verifyFiles": (world) => world.restart(),
    "apply": async (world) => {
      const ledger = world.ledger();
      ledger.apply = (command) => {
        ledger.query();
        return FileLedger.prototype.apply.call(ledger, command);
      };
      await world.settle(world.node(1).running!.raft.client.propose(Uint8Array.of(9)));
      world.written.push(9);
    },
  };
  for (const [name, find] of Object.entries(finders)) {
    for (const hasSnapshot of [true, false]) {
      it(`rebuilds after ${name} finds damage (snapshot: ${hasSnapshot})`, async () => {
        const world = hasSnapshot ? await savedWorld() : new LedgerWorld();
        await world.write(2);
        await world.save();
        world.corrupt(`${FILES}/entries`);
        await find(world);
        await world.until(() => world.ledger().counts.opened === 2, { what: "new files" });
        await world.check();
        await world.write(1);
        await world.save();
        await world.restart();
        await world.check();
        assert.deepEqual(work(world.ledger()), { restored: 0, applied: 0 });
      });
    }
  }

  it("detects damage in files that no command or query reads", async () => {
    const world = await savedWorld();
    for (const opened of [2, 3]) {
      world.corrupt(`${FILES}/entries`);
      // A paused node saves the simulator an hour of heartbeats.
      const { process } = world.node(1).machine.runtime!;
      process.pause();
      await world.pass(STATE_VERIFY_INTERVAL_MS);
      process.resume();
      await world.pass(1_000);
      assert.equal(world.ledger().counts.opened, opened);
      await world.check();
    }
  });

  it("stops if the files are damaged again and again", async () => {
    const world = await savedWorld();
    for (let round = 0; round <= STATE_REBUILDS_MAX; round += 1) {
      await world.check();
      world.ledger().context.reportDamage(new Error("a bad disk"));
    }
    await world.until(() => world.node(1).lastError instanceof StorageError, { what: "a stop" });
    await world.check();
    assert.equal(world.ledger().counts.restored, 1);
  });

  it("stops with a storage error if the files fail during the restore at a start", async () => {
    let failsRestore = false;
    const world = await savedWorld(() =>
      new class extends FileLedger {
        override restoreSnapshot(chunks: AsyncIterable<Uint8Array>) {
          if (failsRestore) this.context.reportDamage(new Error("a bad disk"));
          return super.restoreSnapshot(chunks);
        }
      }()
    );
    const node = world.node(1);
    world.corrupt(`${FILES}/saved`, node, 8);
    failsRestore = true;
    world.cluster.crash(node, "kill");
    world.cluster.start(node);
    await world.until(() => node.lastError !== null, { what: "a stop" });
    assert.equal(node.lastError!.constructor, StorageError);
    failsRestore = false;
    await world.check();
  });

  it("takes no snapshot until the files are verified", async () => {
    let pass = (): void => {};
    const verifyFiles = () => new Promise<void>((resolve) => pass = resolve);
    const world = await savedWorld(() => Object.assign(new FileLedger(), { verifyFiles }));
    const before = snapshotPath(world);
    await world.restart();
    await world.write(1);
    const taken = world.node(1).running!.raft.triggerSnapshot();
    await world.pass(500);
    assert.equal(snapshotPath(world), before);
    pass();
    await world.settle(taken);
  });

  it("replaces a damaged snapshot after it restarts from its saved files", async () => {
    const world = await savedWorld();
    const path = corruptSnapshot(world);
    await world.restart();
    await world.until(() => snapshotPath(world) !== path, { what: "a new snapshot" });
    await world.check();
  });

  it("keeps damaged files if the snapshot is damaged too", async () => {
    const world = await savedWorld();
    const node = world.node(1);
    node.corruption = { path: corruptSnapshot(world), offset: 0, mask: 0, mayHide: false };
    world.ledger().context.reportDamage(new Error("a bad disk"));
    await world.until(() => node.lastError instanceof BadDataError, { what: "a stop" });
    world.cluster.start(node);
    await world.until(() => node.lastError instanceof BadDataError, { what: "a refusal" });
    assert.equal(node.machine.disk.content(`${FILES}/entries`)?.length, 5);
  });

  for (const name of ["entries", "saved.new"]) {
    it(`waits while the disk is too full for the file ${name}`, async () => {
      const world = await savedWorld();
      const { running, machine: { disk: { faults } } } = world.node(1);
      faults.onCall = ({ kind, path }) =>
        kind === "write" && path.endsWith(name) ? new FileError("ENOSPC", path, "full") : "ok";
      await world.outcomeOf(running!.raft.propose(Uint8Array.of(9)));
      world.written.push(9);
      await world.pass(20_000);
      const { saved } = world.ledger().counts;
      faults.onCall = null;
      await world.until(() => world.ledger().counts.saved > saved, { what: "a save" });
      await world.check();
      assert.ok(world.node(1).running === running, "the node has restarted");
    });
  }

  it("gives up leadership on a full disk, although the log still has space", async () => {
    const world = new LedgerWorld({ nodeCount: 3 });
    await world.write(1);
    const full = world.cluster.leader!;
    const { disk } = full.machine;
    const isReported = () => full.running!.status().noteCodes?.includes("disk_full") === true;
    disk.faults.capacityBytes = disk.usedBytes + 1_000_000;
    await world.until(() => (world.cluster.leader ?? full) !== full, { what: "another leader" });
    assert.ok(isReported());
    disk.faults.capacityBytes = Infinity;
    await world.until(() => !isReported(), { what: "free space" });
  });

  it("resumes from a snapshot that the leader has sent", async () => {
    const world = new LedgerWorld({ nodeCount: 3, trailingEntries: 0, snapshotEvery: 2 });
    await world.write(1);
    const follower = world.others(world.cluster.leader)[0]!;
    await world.check(follower);
    await world.save(follower);
    world.cluster.crash(follower, "kill");
    await world.write(40, 4_000);
    await world.restart(follower);
    await world.check(follower);
    assert.equal(follower.watch.installations, 1);
    await world.pass(200);
    await world.restart(follower);
    await world.check(follower);
    assert.equal(world.ledger(follower).counts.restored, 0);
  });
});
