/** Tests scheduled backups during a change of leader, an outage and a snapshot transfer. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { backupsInListing } from "../../../../src/server/backup/destination/backup_names.ts";
import type { OpenOptions } from "../../../../src/server/backup/destination/destination.ts";
import { scanDestination } from "../../../../src/server/backup/restore/destination_survey.ts";
import { FolderDestination } from "../../../../src/server/backup/destination/folder_destination.ts";
import { BackupSchedule } from "../../../../src/server/backup/schedule/node_backups.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { startNode } from "../../../../src/tools/simulator/cluster/running_node.ts";
import { encodePut } from "../../../kit/plain_put.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { pass, settle, until } from "../../../kit/waiting.ts";
import { SimulatedWorld } from "../../../../src/tools/simulator/world/simulated_runtime.ts";
import { simulatedOptions } from "../../node/simulated_options.ts";
import { addressOf, MembershipWorld } from "../../node/cluster/membership_world.ts";
import { ARCHIVED_MS, ArchiveWorld } from "../archive_world.ts";

const EVERY_MS = 20_000;
const clusterName = "shop";

/**
 * Runs two schedules on the snapshots of one node. Returns after schedule 1 has begun its second
 * backup, which waits for `release`, and has lost leadership to schedule 2.
 */
async function deposedWriter() {
  const world = await MembershipWorld.grown("backups", 1);
  const raft = world.node(1).raft!;
  const runtime = world.world.addMachine("store").boot();
  await world.settle(runtime.files.makeDirectory("/backups"));
  const destination = new FolderDestination(runtime, "/backups");
  const { signal } = new AbortController();
  const io = destination.open(signal);
  let release = (): void => {};
  const released = new Promise<void>((resolve) => release = resolve);
  const state = { leader: 1, begun: [] as number[] };
  const start = (id: number, clusterId = raft.clusterId) =>
    new BackupSchedule({
      runtime,
      destination,
      everyMs: EVERY_MS,
      keep: [{ count: 1, unitMs: EVERY_MS }],
      restoreLatest: true,
      allowNew: true,
      refusesRestore: () => false,
    }).start({
      cluster: { clusterName, clusterId },
      logger: silentLogger,
      stopping: signal,
      leads: () => state.leader === id,
      formerClusterIds: clusterId === raft.clusterId ? [] : [raft.clusterId],
      membership: () => ({ index: 1, members: [{ id, address: addressOf(id), isWitness: false }] }),
      confirmedMembership: () => null,
      openSnapshot: async () => {
        await raft.propose(Uint8Array.of(1));
        const reader = await raft.openSnapshot();
        if (state.begun.push(id) === 2) await released;
        return reader;
      },
    });
  const first = start(1);
  await world.until(() => first.readings.ageMs !== null);
  const schedules = [first, start(2)];
  await world.until(() => state.begun.length === 2);
  state.leader = 2;
  const backups = async () =>
    backupsInListing(await world.settle(io.list(""))).filter((one) => one.isVerified);
  const latest = async () =>
    (await world.settle(scanDestination(io, { clusterName, runtime }))).latest;
  return { world, state, schedules, start, release, backups, latest };
}

describe("BackupSchedule after a change of leader", () => {
  it("finishes the backup, and the next leader does not repeat it", async () => {
    const { world, state, release, backups } = await deposedWriter();
    await world.pass(EVERY_MS / 5);
    release();
    await world.pass(EVERY_MS / 2);
    assert.deepEqual(state.begun, [1, 1]);
    assert.deepEqual((await backups()).map(({ number }) => number), [1, 2]);
  });

  it("starts a new backup if the old leader's is slow, and does not make the slow one the latest", async () => {
    const { world, state, schedules, release, backups, latest } = await deposedWriter();
    await world.pass(EVERY_MS / 2);
    assert.deepEqual(state.begun, [1, 1, 2]);
    const before = await latest();
    release();
    await world.pass(EVERY_MS / 5);
    assert.deepEqual((await backups()).map(({ number }) => number), [1, 2, 2]);
    assert.deepEqual(await latest(), before);
    await world.pass(5 * EVERY_MS);
    const numbers = (await backups()).map(({ number }) => number);
    assert.deepEqual([numbers.includes(2), numbers.at(-1)], [false, 7]);
    assert.deepEqual(schedules.flatMap(({ notes }) => notes), []);
  });

  it("drops the backup if the cluster was restored meanwhile, so no fork appears", async () => {
    const { world, state, start, release, latest } = await deposedWriter();
    state.leader = 0;
    start(3, "f".repeat(32));
    await world.pass(EVERY_MS);
    const before = await latest();
    release();
    await world.pass(EVERY_MS);
    assert.deepEqual([before.kind, await latest()], ["backup", before]);
  });
});

it("a node waits for the end of an outage only in a backup that it has begun", async () => {
  const { open } = FolderDestination.prototype;
  const calls = { failingFast: new Set<string>(), waiting: new Set<string>() };
  FolderDestination.prototype.open = function (signal: AbortSignal, options?: OpenOptions) {
    const io = open.call(this, signal);
    const seen = options?.failsFast ? calls.failingFast : calls.waiting;
    return {
      ...io,
      list: (prefix) => (seen.add("list"), io.list(prefix)),
      write: (name, content) => (seen.add(name.split(".").at(-1)!), io.write(name, content)),
    };
  };
  try {
    const world = await ArchiveWorld.started(1);
    await world.pass(ARCHIVED_MS);
    assert.ok(calls.waiting.has("snapshot"));
    calls.waiting.clear();
    await world.insert(1);
    await world.pass(2 * ARCHIVED_MS);
    assert.deepEqual(calls.failingFast, new Set(["list", "members", "chunk"]));
    assert.equal(calls.waiting.size, 0);
  } finally {
    FolderDestination.prototype.open = open;
  }
});

describe("BackupSchedule during a download", () => {
  const INTERVAL_MS = 100_000;

  /** Returns how long a due backup waits, if a download advances for `readMs` of that time. */
  async function backupDelayMs(freeMib: number, readMs: number): Promise<number> {
    const world = new SimulatedWorld({ seed: 1, drain });
    const runtime = world.addMachine("store").boot();
    await settle(world, runtime.files.makeDirectory("/backups"));
    const schedule = new BackupSchedule({
      runtime,
      destination: new FolderDestination(runtime, "/backups"),
      everyMs: INTERVAL_MS,
      keep: null,
      restoreLatest: false,
      allowNew: true,
      refusesRestore: () => false,
    });
    const machine = world.addMachine("n1");
    const options = simulatedOptions(1, {
      segmentBytes: 64 * 1024,
      backups: (node) => schedule.start(node),
    });
    const { raft } = await settle(world, startNode(machine.boot(), options));
    const ageMs = () => raft.status().backup?.ageMs ?? Infinity;
    await until(world, () => ageMs() < Infinity, { withinMs: INTERVAL_MS });
    machine.disk.faults.capacityBytes = machine.disk.usedBytes + freeMib * 2 ** 20;
    const reader = await settle(world, raft.openSnapshot());
    await settle(world, raft.propose(encodePut("key", new Uint8Array(1))));
    const dueMs = Math.ceil(runtime.clock.wallMs() / INTERVAL_MS) * INTERVAL_MS;
    const sinceDueMs = () => runtime.clock.wallMs() - dueMs;
    while (ageMs() > sinceDueMs() && sinceDueMs() < 2 * INTERVAL_MS) {
      if (sinceDueMs() < readMs) await settle(world, reader.read(0, 1).catch(() => {}));
      await pass(world, 1_000);
    }
    return sinceDueMs() - ageMs();
  }

  const cases = [
    ["does not wait if the disk holds both snapshots", 1_000, Infinity, 0, 5_000],
    ["does not wait for a stalled download", 60, -15_000, 0, 5_000],
    ["waits until the download stops advancing", 60, 30_000, 30_000, 55_000],
    ["waits for at most one interval", 60, Infinity, 80_000, INTERVAL_MS],
  ] as const;
  for (const [title, freeMib, readMs, minMs, maxMs] of cases) {
    it(title, async () => {
      const delayMs = await backupDelayMs(freeMib, readMs);
      assert.ok(delayMs >= minMs && delayMs <= maxMs, `the backup waited ${delayMs} ms`);
    });
  }
});
