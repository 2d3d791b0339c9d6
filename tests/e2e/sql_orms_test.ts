/**
 * Runs migrations, transactions and failovers through unmodified drivers and ORMs, and a vector
 * search through sqlite-vec. They are large, so this test installs them from tests/testdata/orms
 * into a temporary folder.
 */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { after, before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { DriverWriter } from "./kit/driver_writer.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { OwnProcess } from "./kit/own_process.ts";
import { assertExit, raftCommand, resultOf, runRaft } from "./kit/run_raft.ts";
import { HranaStream, SqlCluster } from "./kit/sql_cluster.ts";
import { startFaultProxy } from "./kit/sql_fault_proxy.ts";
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
        const environment = {
          DATABASE_URL: cluster.urlOf(await cluster.follower()),
          RAFT_ENDPOINTS: cluster.base.endpoints.join(","),
          TEST_RAFT_COMMAND: JSON.stringify(raftCommand),
          ...cluster.base.variables,
        };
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

  it("applies a folder of drizzle-kit with raft sql migrate", options, async () => {
    const cluster = await SqlCluster.create({ nodeCount: 1 });
    const source = fileURLToPath(new URL("../../examples/guestbook/migrations", import.meta.url));
    const deploy = async () => (await cluster.base.document(["sql", "migrate", source])).applied;
    try {
      await cluster.start();
      assert.deepEqual(await deploy(), ["0000_tables", "0001_fence"]);
      await cluster.execute("INSERT INTO fences VALUES ('job', 2)");
      assert.deepEqual(await deploy(), []);
      await assert.rejects(cluster.execute("UPDATE fences SET token = 1"), /stale fencing token/);
    } finally {
      await cluster.base.dispose();
    }
  });

  it("alters columns and searches vectors as libSQL does", options, async () => {
    const cluster = await SqlCluster.create();
    try {
      await cluster.start();
      const environment = { DATABASE_URL: cluster.urlOf(await cluster.follower()) };
      const command = ["node", "compare_dialect.mjs"];
      const result = await runRaft(["1", "20"], { command, folder, environment });
      assertExit(result, 0);
      assert.ok(!Object.values(JSON.parse(result.stdout)).includes(0), result.stdout);
    } finally {
      await cluster.base.dispose();
    }
  });

  it("refuses quoted strings, and logs a refused migration", options, async () => {
    const cluster = await SqlCluster.create();
    try {
      await cluster.start();
      await cluster.execute("CREATE TABLE m AS SELECT 'private' AS a");
      for (const sql of [`SELECT "private"`, `CREATE INDEX i ON m ("absent")`]) {
        await assert.rejects(cluster.execute(sql), { code: "SQLITE_ERROR" });
      }
      const logs = (): string => cluster.base.nodes.map(({ log }) => log).join();
      await eventually({ what: "the logged refusal", look: () => logs().match(/column: absent/) });
      assert.doesNotMatch(logs(), /column: private/);
    } finally {
      await cluster.base.dispose();
    }
  });

  it("imports a file of libSQL, unless its rows contradict their column", options, async () => {
    const cluster = await SqlCluster.create({ nodeCount: 1 });
    const file = join(cluster.base.folder, "turso.db");
    const change = async (sql: string) => {
      const command = ["node", "write_libsql_file.mjs"];
      assertExit(await runRaft([file, sql], { command, folder }), 0);
    };
    try {
      await cluster.start();
      await change(`CREATE TABLE m (e F32_BLOB(2), amount); CREATE TABLE m_shadow (own);
        CREATE INDEX by_e ON m (libsql_vector_idx(e, 'metric=l2'));
        INSERT INTO m (rowid, e) VALUES (5, vector('[9, 0]')), (7, vector('[1, 1]'))`);
      const original = readFileSync(file);
      assertExit(await cluster.base.run(["sql", "import", file]), 0);
      assert.deepEqual(readFileSync(file), original);
      const names = await cluster.execute("SELECT name FROM sqlite_schema ORDER BY 1");
      assert.deepEqual(names.flat(), ["by_e", "m", "m_shadow"]);
      const nearest = await cluster.execute("SELECT id FROM vector_top_k('by_e', '[1, 0]', 2)");
      assert.deepEqual(nearest.flat(), ["7", "5"]);
      for (const rule of ["NOT NULL", "CHECK (amount NOTNULL)"]) {
        await change(`ALTER TABLE m ALTER COLUMN amount TO amount ${rule}`);
        const result = await cluster.base.run(["sql", "import", file, "--force"]);
        assertExit(result, 9);
        assert.match(result.stderr, /amount/);
      }
    } finally {
      await cluster.base.dispose();
    }
  });

  it("returns the same vector search after a failover and a restore", options, async () => {
    const command = ["node", "-p", "require('sqlite-vec').getLoadablePath()"];
    const extension = (await runRaft([], { command, folder })).stdout.trim();
    const flags = ["--sql-extensions", extension];
    const search = "SELECT rowid, distance FROM items WHERE v MATCH '[3, 4]' AND k = 3";
    const [cluster, restored] = [
      await SqlCluster.create(),
      await SqlCluster.create({ nodeCount: 1 }),
    ];
    const { base } = cluster;
    const [script, snapshot, file] = ["script", "snapshot", "file"].map((name) =>
      join(base.folder, name)
    ) as [string, string, string];
    try {
      const wrongPath = ["--store", "sql", "--sql-extensions", `${extension}.absent`];
      base.node(1).spawn(wrongPath);
      assert.equal((await base.node(1).process.ended).code, 2);

      await cluster.start(flags);
      writeFileSync(script, "CREATE VIRTUAL TABLE items USING vec0(v float[2])");
      assertExit(await base.run(["sql", "import", script]), 9);
      assertExit(await base.run(["sql", "import", script, ...flags]), 0);
      await cluster.execute(
        `WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT 2000)
        INSERT INTO items (rowid, v) SELECT i, json_array(3, 4 + abs(i - 1500.25)) FROM n`,
      );
      const expected = [["1500", 0.25], ["1501", 0.75], ["1499", 1.25]];
      assert.deepEqual(await cluster.execute(search), expected);
      await assert.rejects(
        cluster.execute(`SELECT load_extension('${extension}')`),
        /not authorized/,
      );

      const first = await cluster.leader();
      await first.kill();
      assertExit(await base.run(["wait", "leader"]), 0);
      assert.deepEqual(await cluster.execute(search), expected, "after a failover");

      // A leader without the extension serves the other tables, and cannot harm this one.
      await cluster.start();
      await cluster.lead(first);
      await cluster.execute("CREATE TABLE other (a)");
      for (const sql of [search, "DROP TABLE items"]) {
        // A follower has the extension, so it would answer the search itself.
        const stream = new HranaStream(() => cluster.urlOf(first));
        const result = stream.execute(sql, { closes: true });
        await assert.rejects(result, /no such module: vec0.* extension/);
      }
      await cluster.execute("VACUUM");
      assertExit(await base.run(["snapshot", "save", snapshot]), 0);

      const data = ["--data", restored.base.node(1).dataPath, "--id", "1", "--cluster", "e2e"];
      assertExit(await runRaft(["snapshot", "restore", snapshot, ...data]), 0);
      await restored.start(flags);
      assert.deepEqual(await restored.execute(search), expected, "after a restore");

      assertExit(await base.run(["sql", "export", file]), 0);
      assertExit(await restored.base.run(["sql", "import", file, "--force"]), 0);
      assert.deepEqual(await restored.execute(search), expected, "after an export and an import");
    } catch (error) {
      base.showLogs();
      throw error;
    } finally {
      await Promise.all([base.dispose(), restored.base.dispose()]);
    }
  });

  it("lets a driver read through /stale/ without a quorum", options, async () => {
    const cluster = await SqlCluster.create();
    const { base } = cluster;
    try {
      await cluster.start();
      await cluster.execute("CREATE TABLE notes AS SELECT 'kept' AS body");
      const survivor = await cluster.follower();
      const url = `${cluster.urlOf(survivor)}/stale`;
      const look = () =>
        new HranaStream(() => url).execute("SELECT * FROM notes").catch(() => null);
      await eventually({ what: "the follower to apply the change", look });
      await Promise.all(base.others(survivor).map((node) => node.kill()));
      const environment = { DATABASE_URL: `${url}/` };
      const command = ["node", "stale_read.mjs"];
      assertExit(await runRaft([], { command, folder, environment }), 0);
    } finally {
      await base.dispose();
    }
  });

  it("keeps the connections of six drivers after a BEGIN has timed out", options, async () => {
    const cluster = await SqlCluster.create({ nodeCount: 1 });
    try {
      await cluster.start(["--sql-timeout", "3s", "--sql-idle-timeout", "1m"]);
      await DriverWriter.createTable(cluster);
      const environment = { DATABASE_URL: cluster.urlOf(cluster.base.node(1)) };
      const holder = new HranaStream(() => environment.DATABASE_URL);
      await holder.execute("BEGIN IMMEDIATE");
      const command = ["node", "failed_begin.mjs"];
      const runs = DRIVERS.map((driver) => runRaft([driver], { command, folder, environment }));
      for (const result of await Promise.all(runs)) assertExit(result, 0);
      await holder.execute("COMMIT");
      assert.deepEqual(await cluster.execute("SELECT * FROM parts"), []);
    } finally {
      await cluster.base.dispose();
    }
  });

  it("retries a transaction of nine drivers only if it has not committed", options, async () => {
    const source = new URL("../../src/server/sql/retry_transaction.ts", import.meta.url);
    const bundle = [
      "build",
      fileURLToPath(source),
      "--target=node",
      "--outfile=retry_transaction.mjs",
    ];
    assertExit(await runRaft(bundle, { command: [process.execPath], folder }), 0);
    const cluster = await SqlCluster.create({ nodeCount: 1 });
    try {
      await cluster.start();
      await DriverWriter.createTable(cluster);
      await cluster.execute(`CREATE TRIGGER imitate BEFORE INSERT ON parts WHEN NEW.part = 0
        BEGIN SELECT RAISE(ABORT, 'STREAM_EXPIRED: text'); END`);
      using proxy = await startFaultProxy(cluster.urlOf(cluster.base.node(1)));
      const environment = { DATABASE_URL: proxy.url };
      const command = ["node", "retry.mjs"];
      for (const driver of [...DRIVERS, "drizzle", "kysely", "prisma"]) {
        assertExit(await runRaft([driver], { command, folder, environment }), 0);
      }
      const duplicates = "SELECT * FROM parts GROUP BY driver, number, part HAVING count(*) > 1";
      assert.deepEqual(await cluster.execute(duplicates), []);
    } finally {
      await cluster.base.dispose();
    }
  });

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
