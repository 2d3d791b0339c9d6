/** Fails one sync of a file of the SQL store, and observes the node as an operator would. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FileError } from "../../../src/base/runtime/runtime.ts";
import { healthyDisk } from "../../../src/tools/simulator/world/simulated_disk.ts";
import { AdviceWorld, SQL } from "../../cli/cluster/advice_world.ts";

const FILES = "data/machine_state/files";
const SYNC_ONLY = { lacksWriteBackWatch: true };
const SLOW_SYNC = { minMs: 4_000, typicalMs: 4_000, tailChance: 0, tailMs: 0 };

/** Returns a single server whose database file has the list [1], and whose journal has [1, 2]. */
async function started({ lacksWriteBackWatch = false } = {}): Promise<AdviceWorld> {
  const world = new AdviceWorld();
  await world.form(1, SQL);
  world.host(1).disk.faults.lacksWriteBackWatch = lacksWriteBackWatch;
  await world.sql("INSERT 1");
  world.up(1);
  await world.sql("INSERT 2");
  await world.pass(4_000);
  return world;
}

/** Makes the next sync of a file take four seconds and fail. Returns what the node does next. */
function failNextSync(world: AdviceWorld, name: string, code: string) {
  const { disk } = world.host(1);
  const seen = { hasFailed: false, rebuilds: 0 };
  // A start after a crash syncs the database file before its flush has written anything.
  let isWritten = name !== "database";
  disk.faults.onCall = ({ kind, path }) => {
    isWritten ||= kind === "write" && path === `${FILES}/${name}`;
    if (kind === "remove" && path === `${FILES}/database`) seen.rebuilds += 1;
    const fails = !seen.hasFailed && isWritten && kind === "sync" && path === `${FILES}/${name}`;
    disk.faults.syncLatency = fails ? SLOW_SYNC : healthyDisk().syncLatency;
    // One failure can spare some pages.
    for (let count = 0; fails && count < 20; count += 1) disk.failWriteBack(path, code);
    seen.hasFailed ||= fails;
    return "ok";
  };
  return seen;
}

async function hasAlarm(world: AdviceWorld): Promise<boolean> {
  const { findings } = await world.healthUntil(
    ({ findings }) => findings.every(({ code }) => ["sql_damaged", "single_voter"].includes(code)),
    "a settled node",
  );
  return findings.some(({ code }) => code === "sql_damaged");
}

const listOf = async (world: AdviceWorld) => (await world.sql("SELECT")).results![0]!.list;

describe("a failed sync of the database file", () => {
  for (const code of ["EIO", "ENOSPC", "EDQUOT"]) {
    it(`loses no update after ${code}, and raises no alarm if no write was made`, async () => {
      const world = await started();
      const seen = failNextSync(world, "database", code);
      world.up(1);
      await world.pass(15_000);
      await world.sql("INSERT 3");
      assert.deepEqual(await listOf(world), [1, 2, 3]);
      assert.deepEqual([seen.rebuilds, await hasAlarm(world)], [1, false]);
    });
  }

  it("is found before a write leaves the node, and then raises no alarm", async () => {
    const world = await started();
    const seen = failNextSync(world, "database", "ENOSPC");
    world.up(1);
    await world.sql("INSERT 3");
    assert.deepEqual(seen, { hasFailed: true, rebuilds: 1 });
    assert.deepEqual([await listOf(world), await hasAlarm(world)], [[1, 2, 3], false]);
  });

  it("raises the alarm without a watch, if the leader has proposed a change before the sync ended", async () => {
    const world = await started(SYNC_ONLY);
    const seen = failNextSync(world, "database", "ENOSPC");
    world.up(1);
    await world.sql("INSERT 3");
    assert.deepEqual(seen, { hasFailed: true, rebuilds: 0 });
    await world.pass(15_000);
    assert.deepEqual(await listOf(world), [1, 2, 3]);
    assert.deepEqual([seen.rebuilds, await hasAlarm(world)], [1, true]);
  });

  it("keeps the alarm across a restart, although the full disk refuses its record", async () => {
    const world = await started(SYNC_ONLY);
    failNextSync(world, "database", "ENOSPC");
    world.up(1);
    await world.sql("INSERT 3");
    const { faults } = world.host(1).disk;
    faults.onCall = ({ kind, path }) => {
      faults.syncLatency = healthyDisk().syncLatency;
      const isRecord = kind === "write" && path.includes("sql_alarm");
      return isRecord ? new FileError("ENOSPC", path, "the disk is full") : "ok";
    };
    await world.pass(15_000);
    world.host(1).crash("power_loss");
    faults.onCall = null;
    world.up(1);
    assert.ok(await hasAlarm(world));
    await world.exec("sql clear-alarm 1");
    await world.pass(1_000);
    world.up(1);
    assert.ok(!await hasAlarm(world));
  });

  it("causes a rebuild at the next start if a follower was stopping", async () => {
    const world = new AdviceWorld();
    await world.form(3, SQL);
    await world.exec("transfer 2");
    const follower = world.up(1);
    await world.pass(3_000);
    const seen = failNextSync(world, "database", "EIO");
    await world.sql("INSERT 1 1100");
    await world.until(() => seen.hasFailed, { what: "a flush" });
    follower.host.signal("SIGTERM");
    await world.outcome(follower);
    assert.equal(seen.rebuilds, 0);
    world.up(1);
    await world.pass(5_000);
    assert.equal(seen.rebuilds, 1);
  });
});

for (const name of ["database-wal", "database-shm"]) {
  describe(`a failed sync of ${name}`, () => {
    for (const lacksWriteBackWatch of [true, false]) {
      const outcome = lacksWriteBackWatch ? "the alarm without a watch" : "no alarm with a watch";
      it(`raises ${outcome}, after a change since the last good sync`, async () => {
        const world = await started({ lacksWriteBackWatch });
        failNextSync(world, name, "EIO");
        await world.pass(25_000);
        assert.deepEqual([await hasAlarm(world), await listOf(world)], [lacksWriteBackWatch, [
          1,
          2,
        ]]);
      });
    }

    it("raises no alarm without a watch, if a good sync has followed the last change", async () => {
      const world = await started(SYNC_ONLY);
      await world.pass(25_000);
      const seen = failNextSync(world, name, "EIO");
      await listOf(world);
      await world.pass(25_000);
      assert.deepEqual([seen.hasFailed, await hasAlarm(world)], [true, false]);
    });

    it("raises the alarm without a watch, if the node stops before its periodic sync", async () => {
      const world = await started(SYNC_ONLY);
      const node = world.up(1);
      await world.sql("INSERT 3");
      world.host(1).disk.failWriteBack(`${FILES}/${name}`, "EIO");
      node.host.signal("SIGTERM");
      await world.outcome(node);
      world.up(1);
      assert.ok(await hasAlarm(world));
    });
  });
}

describe("a failed write-back that a crash has kept from the next sync", () => {
  async function crashAfterFailure(world: AdviceWorld, name: string): Promise<void> {
    world.host(1).disk.failWriteBack(`${FILES}/${name}`, "EIO");
    world.host(1).crash("kill");
    world.up(1);
    await world.pass(5_000);
  }

  for (const name of ["database-wal", "database-shm"]) {
    for (const lacksWriteBackWatch of [true, false]) {
      const outcome = lacksWriteBackWatch ? "the alarm without a watch" : "no alarm with a watch";
      it(`raises ${outcome} at the next start, for ${name}`, async () => {
        const world = await started({ lacksWriteBackWatch });
        await crashAfterFailure(world, name);
        assert.equal(await hasAlarm(world), lacksWriteBackWatch);
      });
    }
  }

  it("raises the alarm without a watch, if the crash has interrupted a flush", async () => {
    const world = await started(SYNC_ONLY);
    failNextSync(world, "database", "EIO");
    world.up(1);
    await world.sql("INSERT 3");
    await crashAfterFailure(world, "database");
    assert.ok(await hasAlarm(world));
  });
});

describe("a failed sync of the journal", () => {
  for (const code of ["EIO", "ENOSPC"]) {
    it(`causes one rebuild and no alarm after ${code}`, async () => {
      const world = await started();
      const seen = failNextSync(world, "journal", code);
      await world.sql("INSERT 3 20");
      await world.pass(20_000);
      assert.deepEqual(await listOf(world), [1, 2, 3]);
      assert.deepEqual([seen.rebuilds, await hasAlarm(world)], [1, false]);
    });
  }

  it("does not hide a damaged page of the database file from the alarm", async () => {
    const world = await started();
    await world.sql("INSERT 3 100");
    world.up(1);
    await world.pass(5_000);
    failNextSync(world, "journal", "EIO");
    await world.sql("INSERT 4");
    world.host(1).disk.corrupt({ path: `${FILES}/database`, offset: 90 * 4096, mask: 1 });
    await world.pass(20_000);
    assert.ok(await hasAlarm(world));
  });
});
