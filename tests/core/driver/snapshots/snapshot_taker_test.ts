import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { NOTHING_APPLIED } from "../../../../src/core/driver/apply/apply_loop.ts";
import { DiskSpace } from "../../../../src/core/driver/space/disk_space.ts";
import type { DriverOptions, NodeSettings } from "../../../../src/core/driver/driver_options.ts";
import type { AppliedPosition } from "../../../../src/core/driver/inbox.ts";
import { SnapshotTaker } from "../../../../src/core/driver/snapshots/snapshot_taker.ts";
import { InvalidRequestError, ShutdownError, StorageError } from "../../../../src/base/errors.ts";
import {
  SNAPSHOT_BYTES_APART_MIN,
  SNAPSHOT_EVERY_DEFAULT,
  SNAPSHOT_REPLAY_MS,
  SPACE_CHECK_BYTES,
  SPACE_RESERVE_BYTES,
  TRAILING_BYTES_DEFAULT,
} from "../../../../src/base/limits.ts";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { CommandGate } from "../../../../src/core/state_machine/exactly_once/command_gate.ts";
import type { Log, LogShortage } from "../../../../src/core/storage/log/log.ts";
import { MemoryLog } from "../../../../src/core/storage/log/memory_log.ts";
import type { SnapshotMeta } from "../../../../src/core/storage/snapshots/snapshot_format.ts";
import type {
  SnapshotStore,
  StoredSnapshot,
} from "../../../../src/core/storage/snapshots/snapshot_store.ts";
import { createBatch } from "../../../../src/tools/testing/log_batches.ts";
import type { Index } from "../../../../src/base/types.ts";
import { CounterMachine } from "../../state_machine/counter_machine.ts";
import { configuration } from "../../storage/snapshots/snapshot_world.ts";
import { DriverClock, FakeDriver } from "../driver_world.ts";

const CLUSTER_ID = "c".repeat(32);
const RECORD_BYTES = createBatch({ firstIndex: 1, count: 1, term: 1 }).bytes.length;

/** A snapshot store whose writes stay pending until the test completes them. */
class ManualStore {
  latest: StoredSnapshot | null = null;
  totalBytes = 100;
  free: number | null = null;
  readonly readers = {
    replacedBytes: 0,
    closeCount: 0,
    requestedBytes: [] as number[],
    makeSpace: (bytes: number) => void this.readers.requestedBytes.push(bytes),
    closeReplaced: () => void (this.readers.closeCount += 1),
  };
  readonly begun: SnapshotMeta[] = [];
  #finish: ((error: Error | null) => void) | null = null;

  write(meta: SnapshotMeta, chunks: Iterator<Uint8Array, void>): Promise<StoredSnapshot> {
    this.begun.push(meta);
    while (chunks.next().done !== true);
    return new Promise((resolve, reject) => {
      this.#finish = (error) => {
        if (error !== null) return reject(error);
        this.latest = { meta, totalBytes: this.totalBytes };
        resolve(this.latest);
      };
    });
  }

  async freeBytes(): Promise<number | null> {
    return this.free;
  }

  complete(error: Error | null = null): void {
    assert.ok(this.#finish !== null, "no pending write");
    this.#finish(error);
    this.#finish = null;
  }
}

/** A snapshot taker with a log of 100 entries. */
class TakerWorld {
  readonly clock = new DriverClock();
  readonly store = new ManualStore();
  readonly log: MemoryLog & Pick<Log, "firstIndexWithin" | "keepFree"> & {
    shortage?: LogShortage;
  };
  readonly machine = new CounterMachine();
  readonly gate = new CommandGate(this.machine);
  readonly taker: SnapshotTaker;
  readonly space: DiskSpace;
  readonly driver = Object.assign(new FakeDriver(), {
    applyLoop: { appliableIndex: 0, setPaused: () => {} },
    logWriter: { stateDiskShortage: null },
    snapshotIntake: { isReceiving: false, discardIfAbandoned: async () => {} },
    snapshotFaults: { readings: { notReceived: false } },
  });
  readonly errors: string[] = [];
  chance = 0;

  constructor(
    settings: Pick<NodeSettings, "snapshotEvery" | "snapshotBytes" | "trailingEntries"> = {},
  ) {
    this.log = new MemoryLog({ clock: this.clock });
    this.log.append(createBatch({ firstIndex: 1, count: 100, term: 1 }));
    const options = {
      clock: this.clock,
      random: { uint32: () => this.chance, fill: (target: Uint8Array) => target.fill(9) },
      log: this.log,
      gate: this.gate,
      snapshots: this.store as unknown as SnapshotStore,
      clusterId: CLUSTER_ID,
      logger: { ...silentLogger, error: (message: string) => void this.errors.push(message) },
      trailingEntries: 3,
      ...settings,
      appliedPosition: NOTHING_APPLIED,
      directory: {
        path: "data",
        files: { freeBytes: () => this.store.freeBytes(), readDirectory: async () => [] },
      },
      consensus: { configuration },
      transport: {},
    } as unknown as DriverOptions;
    this.space = new DiskSpace(options, this.driver as never);
    const driver = Object.assign(this.driver, { diskSpace: this.space });
    this.taker = new SnapshotTaker(options, driver);
    Object.assign(driver, { snapshotTaker: this.taker });
  }

  /** The indexes up to which the log was compacted. */
  get compacted(): Index[] {
    return this.driver.inputs.flatMap((input) => input.type === "compacted" ? [input.index] : []);
  }

  applied(index: Index, applyMs = 0): void {
    this.reach({ ...positionAt(index), applyMs });
  }

  /** Reports a position as the driver does. */
  reach(position: AppliedPosition, awaitsReplay = false): void {
    this.driver.appliedIndex = position.index;
    this.taker.applied(position, awaitsReplay);
    this.space.applied(position.appliedBytes);
  }

  /** Completes the pending snapshot after `durationMs`. */
  async complete(durationMs = 0): Promise<void> {
    this.clock.atMs += durationMs;
    this.store.complete();
    await this.clock.runUntilIdle();
  }

  /** Applies entries up to `index`, and completes the snapshot that this starts. */
  async snapshotAt(index: Index): Promise<void> {
    this.applied(index);
    await this.complete();
  }

  /** Checks that the next snapshot begins at exactly this total apply time. */
  assertDueAt(index: Index, applyMs: number): void {
    const before = this.indexes;
    this.applied(index - 1, applyMs - 1);
    assert.deepEqual(this.indexes, before);
    this.applied(index, applyMs);
    assert.deepEqual(this.indexes, [...before, index]);
  }

  /** The indexes at which snapshots were begun. */
  get indexes(): Index[] {
    return this.store.begun.map(({ lastIncludedIndex }) => lastIncludedIndex);
  }
}

function positionAt(index: Index): AppliedPosition {
  return {
    index,
    term: 2,
    logTimeMs: 10 * index,
    configuration: { index: 1, configuration },
    appliedBytes: index * RECORD_BYTES,
    applyMs: 0,
  };
}

describe("SnapshotTaker with a snapshot that a follower rejects", () => {
  it("replaces it after a minute, if entries were applied since", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    await world.snapshotAt(10);
    world.applied(11);
    world.taker.renewRejected();
    assert.deepEqual(world.indexes, [10]);
    world.clock.atMs += 60_000;
    world.taker.renewRejected();
    await world.complete();
    world.clock.atMs += 60_000;
    world.taker.renewRejected();
    assert.deepEqual(world.indexes, [10, 11]);
  });
});

describe("SnapshotTaker with a slow state machine", () => {
  it("takes a snapshot whenever the time needed to replay the entries since the last snapshot reaches the limit", async () => {
    const world = new TakerWorld();
    world.assertDueAt(10, SNAPSHOT_REPLAY_MS);
    await world.complete();
    world.assertDueAt(20, 2 * SNAPSHOT_REPLAY_MS);
  });

  it("after a slow snapshot, delays the next one until the replay time is ten times that snapshot's duration", async () => {
    const world = new TakerWorld();
    world.assertDueAt(10, SNAPSHOT_REPLAY_MS);
    await world.complete(3_000);
    world.assertDueAt(20, SNAPSHOT_REPLAY_MS + 30_000);
  });

  it("does not count the time spent applying entries during a snapshot as part of the snapshot's duration", async () => {
    const world = new TakerWorld();
    world.assertDueAt(10, SNAPSHOT_REPLAY_MS);
    world.applied(12, SNAPSHOT_REPLAY_MS + 2_900);
    await world.complete(3_000);
    world.assertDueAt(20, 2 * SNAPSHOT_REPLAY_MS);
  });

  it("allows a longer log replay time before the next snapshot if the last snapshot was large", async () => {
    const world = new TakerWorld();
    world.store.totalBytes = 1e9;
    world.assertDueAt(10, SNAPSHOT_REPLAY_MS);
    await world.complete();
    world.assertDueAt(20, SNAPSHOT_REPLAY_MS + 100_000);
  });

  it("adds a random delay to the next snapshot, so that nodes do not take snapshots at the same time", async () => {
    const world = new TakerWorld();
    world.chance = 2 ** 31;
    world.assertDueAt(10, SNAPSHOT_REPLAY_MS);
    await world.complete();
    world.assertDueAt(20, 2.125 * SNAPSHOT_REPLAY_MS);
  });

  it("triples the allowed log replay time if snapshotEvery is three times the default", () => {
    const world = new TakerWorld({ snapshotEvery: 3 * SNAPSHOT_EVERY_DEFAULT });
    world.assertDueAt(10, 3 * SNAPSHOT_REPLAY_MS);
  });
});

describe("SnapshotTaker", () => {
  it("takes a snapshot after snapshotEvery entries were applied", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.applied(9);
    assert.deepEqual(world.indexes, []);
    world.applied(12);
    assert.deepEqual(world.indexes, [12]);
    await world.complete();
    world.applied(21);
    assert.deepEqual(world.indexes, [12]);
    world.applied(22);
    assert.deepEqual(world.indexes, [12, 22]);
  });

  it("takes the next snapshot of a large state only after as many log bytes were applied as the last snapshot has", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.store.totalBytes = SNAPSHOT_BYTES_APART_MIN;
    await world.snapshotAt(10);
    const due = 10 + Math.ceil(SNAPSHOT_BYTES_APART_MIN / RECORD_BYTES);
    world.applied(due - 1);
    assert.deepEqual(world.indexes, [10]);
    world.applied(due);
    assert.deepEqual(world.indexes, [10, due]);
  });

  it("adds random jitter to the amount of log that triggers the next snapshot if the state is large", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.chance = 2 ** 31;
    world.store.totalBytes = SNAPSHOT_BYTES_APART_MIN;
    await world.snapshotAt(10);
    const due = 10 + Math.ceil(1.125 * SNAPSHOT_BYTES_APART_MIN / RECORD_BYTES);
    world.applied(due - 1);
    assert.deepEqual(world.indexes, [10]);
    world.applied(due);
    assert.deepEqual(world.indexes, [10, due]);
  });

  it("takes a snapshot after snapshotBytes bytes were applied", async () => {
    const world = new TakerWorld({ snapshotBytes: 5 * RECORD_BYTES });
    world.applied(4);
    assert.deepEqual(world.indexes, []);
    world.applied(5);
    assert.deepEqual(world.indexes, [5]);
    await world.complete();
    world.applied(9);
    world.applied(10);
    assert.deepEqual(world.indexes, [5, 10]);
  });

  it("writes the metadata of exactly the snapshot's index (bug: snapshot without its configuration)", () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.applied(10);
    assert.deepEqual(world.store.begun[0], {
      snapshotId: "09".repeat(16),
      clusterId: CLUSTER_ID,
      lastIncludedIndex: 10,
      lastIncludedTerm: 2,
      logTimeMs: 100,
      configurationIndex: 1,
      configuration,
    });
  });

  it("takes only one snapshot at a time", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.applied(10);
    world.applied(30);
    assert.deepEqual(world.indexes, [10]);
    await world.complete();
    world.applied(31);
    assert.deepEqual(world.indexes, [10, 31]);
  });

  it("compacts the log up to the snapshot, except for the trailing entries", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.applied(20);
    await world.clock.runUntilIdle();
    assert.equal(world.log.firstIndex, 1, "no compaction before the snapshot is durable");
    await world.complete();
    assert.equal(world.log.firstIndex, 18);
    assert.deepEqual(world.compacted, [17]);
  });

  it("keeps entries that an active follower still needs, up to a bound", async () => {
    const world = new TakerWorld({ snapshotEvery: 2 });
    world.driver.compactableIndex = 5;
    await world.snapshotAt(20);
    assert.equal(world.log.firstIndex, 6);
    await world.snapshotAt(60);
    // The bound is ten times `snapshotEvery`.
    assert.equal(world.log.firstIndex, 41);
  });

  it("limits the entries kept in the log after a snapshot by their total size, even if that keeps fewer than trailingEntries", async () => {
    const world = new TakerWorld({ snapshotEvery: 10, trailingEntries: 50 });
    const asked: number[] = [];
    world.log.firstIndexWithin = (lastIndex, bytesMax) => {
      asked.push(lastIndex, bytesMax);
      return bytesMax === TRAILING_BYTES_DEFAULT ? 15 : 1;
    };
    await world.snapshotAt(20);
    assert.equal(world.log.firstIndex, 15);
    assert.ok(asked.includes(20) && asked.includes(TRAILING_BYTES_DEFAULT));
  });

  it("compacts all covered entries if disk space is low", async () => {
    const world = new TakerWorld({ snapshotEvery: 20, trailingEntries: 50 });
    world.driver.compactableIndex = 12;
    await world.snapshotAt(20);
    assert.equal(world.log.firstIndex, 1);
    world.store.free = SPACE_CHECK_BYTES;
    world.reach({ ...positionAt(21), appliedBytes: 2 * SPACE_CHECK_BYTES });
    await world.clock.runUntilIdle();
    assert.deepEqual(world.compacted, [12, 20], "replicated entries first");
    assert.deepEqual(world.indexes, [20, 21], "only an attempt shows whether another one fits");
  });

  it("does not compact unapplied log entries that are covered by a snapshot that was received but not yet restored", async () => {
    const world = new TakerWorld({ snapshotEvery: 50 });
    world.applied(20);
    // The received snapshot is stored but not yet restored.
    const { index, term, configuration } = positionAt(90);
    const meta = { lastIncludedIndex: index, lastIncludedTerm: term, configuration };
    world.store.latest = { meta: meta as unknown as SnapshotMeta, totalBytes: 100 };
    world.store.free = 0;
    void world.space.check();
    await world.clock.runUntilIdle();
    assert.deepEqual(world.compacted, [20]);
  });

  it("takes a snapshot before snapshotEvery is reached if free disk space is shrinking, while the snapshot still fits", async () => {
    const world = new TakerWorld({ snapshotEvery: 20 });
    await world.snapshotAt(20);
    world.store.free = 20 * SPACE_CHECK_BYTES;
    world.reach({ ...positionAt(21), appliedBytes: 2 * SPACE_CHECK_BYTES });
    await world.clock.runUntilIdle();
    assert.deepEqual(world.indexes, [20], "there is space for more entries");
    world.store.free = 4 * SPACE_CHECK_BYTES;
    world.reach({ ...positionAt(22), appliedBytes: 3 * SPACE_CHECK_BYTES });
    await world.clock.runUntilIdle();
    assert.deepEqual(world.indexes, [20, 22]);
  });

  it("keeps the log and retries later if a snapshot fails", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.applied(10);
    world.store.complete(new StorageError("the disk is full"));
    await world.clock.runUntilIdle();
    assert.equal(world.log.firstIndex, 1);
    assert.equal(world.errors.length, 1);
    assert.deepEqual(world.driver.failures, [], "it keeps running");
    world.applied(50);
    assert.deepEqual(world.indexes, [10]);
    await world.clock.pass(60_000);
    world.applied(51);
    assert.deepEqual(world.indexes, [10, 51]);
    await world.complete();
    assert.equal(world.log.firstIndex, 49);
  });

  it("makes the log reserve disk space for the current and the next snapshot", async () => {
    const world = new TakerWorld({ snapshotEvery: 20 });
    const kept: number[] = [];
    world.log.keepFree = (bytes) => void kept.push(bytes);
    world.applied(20);
    const stateBytes = 20 * RECORD_BYTES;
    assert.equal(kept[0], 2 * stateBytes + SPACE_RESERVE_BYTES, "no old snapshot to replace");
    assert.ok(kept.at(-1)! < kept[0]!, "written bytes are no longer reserved");
    world.store.totalBytes = 1_000;
    await world.complete();
    assert.equal(kept.at(-1), 1_000 + SPACE_RESERVE_BYTES);
  });

  it("retries on a full disk even if no more entries are applied", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.log.shortage = { reason: "full", isDisk: true, neededBytes: 1, freeBytes: 0 };
    world.applied(10);
    world.store.complete(new StorageError("the disk is full"));
    await world.clock.runUntilIdle();
    await world.clock.pass(60_000);
    assert.deepEqual(world.indexes, [10, 10]);
  });

  it("doubles the delay after each failed snapshot, from a second to a minute", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.applied(10);
    for (const seconds of [1, 2, 4, 8, 16, 32, 60, 60]) {
      world.store.complete(new StorageError("broken by a test"));
      await world.clock.runUntilIdle();
      const count = world.indexes.length;
      await world.clock.pass(1_000 * seconds - 1);
      world.applied(10);
      await world.clock.pass(1);
      assert.equal(world.indexes.length, count, `before ${seconds} s`);
      world.applied(10);
      assert.equal(world.indexes.length, count + 1, `after ${seconds} s`);
    }
  });

  it("survives a state machine that throws", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.machine.takeSnapshot = () => {
      throw new TypeError("broken by a test");
    };
    world.applied(10);
    await world.clock.runUntilIdle();
    assert.equal(world.errors.length, 1);
    assert.deepEqual(world.driver.failures, []);
  });

  it("trigger starts a snapshot at once and resolves with it", async () => {
    const world = new TakerWorld();
    await assert.rejects(world.taker.trigger(), InvalidRequestError);
    world.applied(7);
    const triggered = world.taker.trigger();
    assert.deepEqual(world.indexes, [7]);
    await world.complete();
    assert.equal((await triggered).meta.lastIncludedIndex, 7);
    // No new snapshot is taken, because nothing was applied since the last one.
    assert.equal((await world.taker.trigger()).meta.lastIncludedIndex, 7);
    assert.deepEqual(world.indexes, [7]);
  });

  it("takes one more snapshot after the current one if it is triggered, once or several times, while a snapshot is in progress", async () => {
    const world = new TakerWorld();
    world.applied(7);
    void world.taker.trigger();
    world.applied(8);
    const triggered = [world.taker.trigger(), world.taker.trigger()];
    await world.complete();
    assert.deepEqual(world.indexes, [7, 8]);
    await world.complete();
    for (const snapshot of await Promise.all(triggered)) {
      assert.equal(snapshot.meta.lastIncludedIndex, 8);
    }
  });

  it("trigger rejects if the snapshot fails", async () => {
    const world = new TakerWorld();
    world.applied(7);
    const rejected = assert.rejects(world.taker.trigger(), StorageError);
    world.store.complete(new StorageError("the disk is full"));
    await rejected;
  });

  it("logs no error if a newer snapshot from the leader supersedes it (bug: stale snapshot)", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.applied(10);
    const meta = { ...world.store.begun[0]!, lastIncludedIndex: 40 };
    world.store.latest = { meta, totalBytes: 100 };
    world.store.complete(new StorageError("a newer snapshot is stored"));
    await world.clock.runUntilIdle();
    assert.deepEqual(world.errors, []);
  });

  it("starts no snapshot while the state is being restored", async () => {
    const world = new TakerWorld();
    world.applied(7);
    world.driver.isRestoring = true;
    const triggered = world.taker.trigger();
    assert.deepEqual(world.indexes, []);
    world.driver.isRestoring = false;
    world.taker.onRestored(positionAt(30));
    assert.deepEqual(world.indexes, [30]);
    await world.complete();
    assert.equal((await triggered).meta.lastIncludedIndex, 30);
  });

  it("stop rejects pending triggers and prevents further compaction", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.applied(20);
    const rejected = assert.rejects(world.taker.trigger(), ShutdownError);
    world.taker.stop();
    await rejected;
    await world.complete();
    assert.equal(world.log.firstIndex, 1);
    await assert.rejects(world.taker.trigger(), ShutdownError);
  });

  it("stops the node if log compaction fails", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.log.truncatePrefix = () => Promise.reject(new StorageError("broken by a test"));
    await world.snapshotAt(20);
    assert.equal(world.driver.failures.length, 1);
    assert.deepEqual(world.compacted, []);
  });
});

describe("a database whose snapshot has failed for lack of space", () => {
  const BYTES = 100 * 2 ** 20;

  async function failed() {
    const world = new TakerWorld({ snapshotBytes: BYTES });
    const snapshots = { ...world.gate.store.snapshots, snapshotBytes: BYTES };
    Object.assign(world.gate.store, { database: { databaseBytes: BYTES }, snapshots });
    const apply = (index: Index) => world.reach({ ...positionAt(index), appliedBytes: BYTES });
    world.store.free = BYTES;
    apply(10);
    world.store.complete(new StorageError("Full"));
    await world.clock.runUntilIdle();
    return { world, snapshots, apply };
  }

  it("gets the next snapshot as soon as it has shrunk, but only one early attempt", async () => {
    const { world: { store, clock }, snapshots, apply } = await failed();
    apply(11);
    snapshots.snapshotBytes = 4096;
    apply(12);
    store.complete(new StorageError("Full"));
    await clock.runUntilIdle();
    apply(13);
    assert.deepEqual(store.begun.map((meta) => meta.lastIncludedIndex), [10, 12]);
  });

  it("gets another attempt even if no entry follows", async () => {
    const { world: { store, clock } } = await failed();
    await clock.pass(61_000);
    await clock.runUntilIdle();
    assert.equal(store.begun.length, 2);
  });
});

describe("SnapshotTaker with a replaced snapshot that is still open", () => {
  it("counts it as free space, and claims that space for the next snapshot", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    let keptBytes = -1;
    world.log.keepFree = (bytes) => keptBytes = bytes;
    world.store.free = SPACE_RESERVE_BYTES;
    world.store.readers.replacedBytes = 100 * SPACE_RESERVE_BYTES;
    await world.snapshotAt(10);
    assert.equal(keptBytes, 0);
    assert.deepEqual(world.compacted, [7], "the trailing entries stay");
    assert.equal(world.store.readers.requestedBytes.length, 1);
    assert.equal(world.store.readers.closeCount, 0);
  });

  it("closes its readers if the log lacks space", () => {
    const world = new TakerWorld();
    world.log.shortage = { reason: "quota", isDisk: true, neededBytes: 1, freeBytes: null };
    void world.space.check();
    assert.equal(world.store.readers.closeCount, 1);
  });

  it("closes its readers if a snapshot exceeds a quota", async () => {
    const world = new TakerWorld({ snapshotEvery: 10 });
    world.applied(10);
    world.store.complete(new FileError("EDQUOT", "snapshots", "quota exceeded"));
    await world.clock.runUntilIdle();
    assert.equal(world.store.readers.closeCount, 1);
  });
});

describe("a database that a change is shrinking", () => {
  const MIB = 2 ** 20;

  /** The file and its last snapshot have 400 MiB, and the disk has little more than that free. */
  async function shrinking() {
    const world = new TakerWorld({ snapshotBytes: 4096 * MIB });
    const database = { databaseBytes: 400 * MIB, shrinkTargetBytes: null as number | null };
    const snapshots = { ...world.gate.store.snapshots, snapshotBytes: 400 * MIB };
    Object.assign(world.gate.store, { database, snapshots });
    let keptBytes = 0;
    world.log.keepFree = (bytes) => void (keptBytes = bytes);
    /** Returns the log's reserve in MiB. */
    const apply = async (index: Index, appliedMib: number) => {
      world.reach({ ...positionAt(index), appliedBytes: appliedMib * MIB });
      await world.clock.runUntilIdle();
      return keptBytes / MIB;
    };
    await apply(10, 0);
    world.store.totalBytes = 400 * MIB;
    void world.taker.trigger();
    await world.complete();
    world.store.free = 410 * MIB;
    assert.equal(await apply(11, 10), 400);
    database.shrinkTargetBytes = 150 * MIB;
    return { world, database, apply };
  }

  it("reserves only the smaller snapshot, and takes none of the incomplete change", async () => {
    const { world, apply } = await shrinking();
    assert.deepEqual([await apply(12, 11), await apply(13, 140)], [150, 150]);
    assert.deepEqual(world.indexes, [10]);
  });

  it("keeps the full reserve after an interruption if it fits, and otherwise none", async () => {
    const { world, database, apply } = await shrinking();
    await apply(12, 11);
    database.shrinkTargetBytes = null;
    world.store.free = 300 * MIB;
    assert.equal(await apply(13, 30), 0);
    world.store.free = 900 * MIB;
    assert.equal(await apply(14, 50), 400 + 32);
  });
});

describe("a large pending change of a database", () => {
  const MIB = 2 ** 20;
  const RECHECK_MS = 1_000;

  /** A change of 300 MiB has made the first snapshot due at index 10. */
  async function postponed(settings: ConstructorParameters<typeof TakerWorld>[0] = {}) {
    const world = new TakerWorld(settings);
    const database = { databaseBytes: 0, pendingChangeBytes: 300 * MIB };
    const snapshots = { ...world.gate.store.snapshots, snapshotBytes: 300 * MIB };
    Object.assign(world.gate.store, { database, snapshots });
    const checks = { awaitsReplay: false };
    const apply = async (index: Index, appliedMib: number) => {
      const position = { ...positionAt(index), appliedBytes: appliedMib * MIB };
      world.driver.recheckSnapshot = () => world.reach(position, checks.awaitsReplay);
      world.driver.recheckSnapshot();
      await world.clock.runUntilIdle();
    };
    let keptBytes = 0;
    world.log.keepFree = (bytes) => void (keptBytes = bytes);
    await apply(10, 300);
    await world.clock.pass(10 * RECHECK_MS);
    assert.deepEqual(world.indexes, []);
    return { world, database, checks, apply, keptBytes };
  }

  it("postpones the snapshot until its flush ends, and the log reserves space for it", async () => {
    const { world, database, keptBytes } = await postponed();
    assert.equal(keptBytes, 300 * MIB + SPACE_RESERVE_BYTES);
    database.pendingChangeBytes = 0;
    await world.clock.pass(RECHECK_MS);
    assert.deepEqual(world.indexes, [10]);
  });

  it("starts no snapshot on a node that has diverged meanwhile", async () => {
    const { world, database, checks } = await postponed();
    checks.awaitsReplay = true;
    database.pendingChangeBytes = 0;
    await world.clock.pass(RECHECK_MS);
    assert.deepEqual(world.indexes, []);
  });

  it("postpones no snapshot that is requested, or that a lack of space needs", async () => {
    const requested = await postponed();
    void requested.world.taker.trigger();
    assert.deepEqual(requested.world.indexes, [10]);

    const { world, apply } = await postponed();
    world.store.free = 400 * MIB;
    await apply(11, 310);
    assert.deepEqual(world.indexes, [11]);
  });

  it("allows a snapshot for low space only if that frees other parts of the log", async () => {
    const { world, database, apply } = await postponed();
    world.store.totalBytes = 300 * MIB;
    void world.taker.trigger();
    await world.complete();
    database.pendingChangeBytes = 0;
    await apply(11, 310);
    world.store.free = 400 * MIB;
    database.pendingChangeBytes = 200 * MIB;
    await apply(12, 510);
    assert.deepEqual(world.indexes, [10]);
    await apply(13, 580);
    assert.deepEqual(world.indexes, [10, 13]);
  });

  it("takes a snapshot for low space after its flush, although no entry follows", async () => {
    const { world, database, apply } = await postponed();
    world.store.totalBytes = 300 * MIB;
    void world.taker.trigger();
    await world.complete();
    await world.clock.pass(RECHECK_MS);
    world.store.free = 400 * MIB;
    database.pendingChangeBytes = 200 * MIB;
    await apply(11, 500);
    await world.clock.pass(10 * RECHECK_MS);
    assert.deepEqual(world.indexes, [10]);
    database.pendingChangeBytes = 0;
    await world.clock.pass(RECHECK_MS);
    assert.deepEqual(world.indexes, [10, 11]);
  });

  it("stops postponing at twice the usual log, if it is abandoned or never flushed", async () => {
    const bytes = await postponed();
    await bytes.apply(11, 300 + 2 * 256 - 1);
    await bytes.apply(12, 300 + 2 * 256);
    assert.deepEqual(bytes.world.indexes, [12]);

    const entries = await postponed({ snapshotEvery: 10 });
    await entries.apply(19, 300);
    await entries.apply(20, 300);
    assert.deepEqual(entries.world.indexes, [20]);
  });

  it("postpones the snapshot of a large database after many small writes", async () => {
    const { world, database, apply } = await postponed({ snapshotEvery: 10 });
    world.store.totalBytes = 300 * MIB;
    void world.taker.trigger();
    await world.complete();
    database.pendingChangeBytes = 0;
    await apply(90, 310);
    database.pendingChangeBytes = 300 * MIB;
    await apply(91, 610);
    assert.deepEqual(world.indexes, [10]);
  });

  it("costs a slow archive no entries that a punctual snapshot would retain", async () => {
    const { world, database, apply } = await postponed();
    // Each entry has 100 MiB, so the limit for the archive is 25 entries.
    world.log.firstIndexWithin = (last, bytes) =>
      Math.max(1, last + 1 - Math.floor(bytes / (100 * MIB)));
    world.taker.firstUnarchivedIndex = () => 5;
    database.pendingChangeBytes = 0;
    await apply(60, 6_000);
    await world.complete();
    assert.equal(world.log.firstIndex, 5);
    await apply(70, 7_000);
    await world.complete();
    assert.equal(world.log.firstIndex, 46);
  });

  it("leaves no timer after a stop", async () => {
    const { world } = await postponed();
    world.taker.stop();
    world.space.stop();
    assert.equal(world.clock.waiting, 0);
  });
});
