/**
 * Runs migrations, transactions and failovers through unmodified drivers and ORMs. They are large,
 * so this test installs them from tests/testdata/orms into a temporary folder.
 */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { DriverWriter } from "./kit/driver_writer.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { OwnProcess } from "./kit/own_process.ts";
import { assertExit, resultOf, runRaft } from "./kit/run_raft.ts";
import { SqlCluster } from "./kit/sql_cluster.ts";
import { assertStopped, type TestNode } from "./kit/test_node.ts";

const options = { timeout: TEST_TIMEOUT_MS };

const DRIVERS = [
  "libsql",
  "@tursodatabase/serverless",
  "knex",
  "typeorm",
  "mikro-orm",
  "@libsql/client",
];
/** In these first rounds, another node also restarts after the leader was killed. */
const RESTART_ROUNDS = 4;

describe("the SQL store", () => {
  let folder: string;

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), "raft-orms-"));
    const source = fileURLToPath(new URL("../testdata/orms", import.meta.url));
    cpSync(source, folder, { recursive: true });
    // npm needs the whole environment, which may configure a proxy and its certificates.
    const command = ["npm", "ci", "--prefer-offline"];
    assertExit(await resultOf(new OwnProcess({ command, folder }), command), 0);
  }, options);

  after(() => rmSync(folder, { recursive: true, force: true }), options);

  for (const orm of ["drizzle", "kysely", "prisma"]) {
    it(`runs the migrations, transactions and joins of ${orm}`, options, async () => {
      const cluster = await SqlCluster.create();
      try {
        await cluster.start();
        const environment = { DATABASE_URL: cluster.urlOf(await cluster.follower()) };
        const command = ["node", "scenario.mjs"];
        assertExit(await runRaft([orm], { command, folder, environment }), 0);
        const authors = await cluster.execute("SELECT name FROM authors");
        assert.deepEqual(authors, [["Austen"]], "the failed transaction is rolled back");
        await assert.rejects(
          cluster.execute("INSERT INTO authors VALUES (3, NULL)"),
          { code: "SQLITE_CONSTRAINT" },
          "the second migration has added the constraint",
        );
      } finally {
        await cluster.base.dispose();
      }
    });
  }

  it("keeps the connections of six drivers through six leader kills", options, async () => {
    const cluster = await SqlCluster.create();
    const { base } = cluster;
    const writers: DriverWriter[] = [];
    const allCommitAgain = () => Promise.all(writers.map((writer) => writer.commitsAgain()));
    try {
      await cluster.start();
      await DriverWriter.createTable(cluster);
      const entryNode = await cluster.follower();
      const [first, second] = base.others(entryNode) as [TestNode, TestNode];
      for (const driver of DRIVERS) {
        writers.push(new DriverWriter(driver, { folder, url: cluster.urlOf(entryNode) }));
      }
      await allCommitAgain();

      // Each kill interrupts the transaction of another driver. The rest wait for the write lock.
      const interrupted = new Map<DriverWriter, number>();
      for (const [round, writer] of writers.entries()) {
        const [leader, other] = round % 2 === 0 ? [first, second] : [second, first];
        await cluster.lead(leader);
        await allCommitAgain();
        interrupted.set(writer, await writer.interrupt(() => leader.kill()));
        await allCommitAgain();
        await cluster.start();
        await base.caughtUp();
        if (round >= RESTART_ROUNDS) continue;
        assertStopped(await other.stop(), other.log);
        await cluster.start();
        await allCommitAgain();
      }

      await Promise.all(writers.map((writer) => writer.stop()));
      for (const writer of writers) {
        const stored = await writer.assertStored(cluster);
        const number = interrupted.get(writer)!;
        assert.ok(writer.hasFailed(number), `${writer.driver} reports its lost transaction`);
        assert.ok(!stored.has(number), `the lost transaction of ${writer.driver} is absent`);
      }
    } catch (error) {
      base.showLogs();
      throw error;
    } finally {
      await Promise.all(writers.map((writer) => writer.stop()));
      await base.dispose();
    }
  });
});
