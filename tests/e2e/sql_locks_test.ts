/**
 * Holds a lock with the default lease while SQL is blocked or busy. To import a large database, set
 * IMPORT_MIB, for example to 500.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { describe, it } from "node:test";
import { acquireLock, type HeldLock } from "../../mod.ts";
import { lockPlaces } from "../../src/client/recipes/lock.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { assertExit } from "./kit/run_raft.ts";
import { HranaStream, SqlCluster } from "./kit/sql_cluster.ts";

const limit = { timeout: TEST_TIMEOUT_MS };
const importMebibytes = process.env["IMPORT_MIB"];

/** Waits until the lease is valid for `extraMs` longer than it is now. */
async function awaitRenewals({ lease, lost }: HeldLock, extraMs: number): Promise<void> {
  const validUntilMs = (): number => performance.now() + lease.remainingMs;
  const targetMs = validUntilMs() + extraMs;
  const look = (): true | null => {
    lost.throwIfAborted();
    return validUntilMs() > targetMs || null;
  };
  await eventually({ what: "renewals of the lease", look });
}

async function assertLockSurvives(
  flags: readonly string[],
  work: (cluster: SqlCluster, lock: HeldLock) => Promise<void>,
): Promise<void> {
  const cluster = await SqlCluster.create({ flags });
  try {
    await cluster.start();
    const { store } = await cluster.base.client();
    const lock = await acquireLock(store, "migration");
    await work(cluster, lock);
    lock.lost.throwIfAborted();
    assert.deepEqual((await lockPlaces(store, lock.name)).map(({ token }) => token), [lock.token]);
    await lock.release();
  } catch (error) {
    cluster.base.showLogs();
    throw error;
  } finally {
    await cluster.base.dispose();
  }
}

describe("a lock on a SQL cluster", () => {
  it("outlives its lease while the database is full and a transaction is open", limit, async () => {
    const flags = ["--sql-max-size", "1MiB", "--sql-idle-timeout", "1m"];
    await assertLockSurvives(flags, async (cluster, lock) => {
      await cluster.execute("CREATE TABLE blobs (data)");
      for (const bytes of [100_000, 3_000]) {
        await assert.rejects(async () => {
          for (;;) await cluster.execute(`INSERT INTO blobs VALUES (randomblob(${bytes}))`);
        }, { code: "SQLITE_FULL" });
      }
      const stream = new HranaStream(() => cluster.urlOf(cluster.base.node(1)));
      await stream.execute("BEGIN IMMEDIATE");
      await stream.execute("DELETE FROM blobs WHERE rowid = 1");
      await awaitRenewals(lock, lock.lease.ttlMs);
      await stream.execute("COMMIT", { closes: true });
    });
  });

  it("survives an import", limit, async () => {
    const rows = Number(importMebibytes ?? 8);
    // A large import must also pass with the default election timeout.
    const flags = importMebibytes === undefined ? [] : ["--election-timeout", "1s"];
    await assertLockSurvives(flags, async (cluster, lock) => {
      const script = join(cluster.base.folder, "dump.sql");
      const insert = `INSERT INTO blobs VALUES (randomblob(${2 ** 20}));\n`;
      writeFileSync(script, `BEGIN; CREATE TABLE blobs (data);\n${insert.repeat(rows)}COMMIT;`);
      let slowestMs = 0;
      lock.lease.onRenewal(({ ttlMs, remainingMs }) => {
        slowestMs = Math.max(slowestMs, Math.round(ttlMs - remainingMs));
      });
      assertExit(await cluster.base.run(["sql", "import", script, "--timeout", "5m"]), 0);
      assert.deepEqual(await cluster.execute("SELECT count(*) FROM blobs"), [[`${rows}`]]);
      await awaitRenewals(lock, 1000);
      if (importMebibytes !== undefined) console.log(`Slowest successful renewal: ${slowestMs} ms`);
    });
  });
});
