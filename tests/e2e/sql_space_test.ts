/** Follows the advice of the SQL store's errors about disk space and the size of a migration. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { describe, it } from "node:test";
import { loadSqlite } from "../../src/adapters/process/node_sqlite.ts";
import { createCallSender, deliverCall } from "../../src/server/sql/send_call.ts";
import { emptyDatabase } from "../../src/stores/sql/pages/database_header.ts";
import { decodeFailure, encodeImport } from "../../src/stores/sql/protocol/sql_call.ts";
import { IMPORT_CHUNK_BYTES, PAGE_BYTES } from "../../src/stores/sql/protocol/sql_limits.ts";
import { withCounts } from "../disk_space/bulk_statements.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { assertExit } from "./kit/run_raft.ts";
import { mountSkip, SmallDisk } from "./kit/small_disk.ts";
import { type HranaError, SqlCluster } from "./kit/sql_cluster.ts";

const numbers = (count: number): string =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count})`;

function nullIfFull(error: HranaError): null {
  if (error.code === "SQLITE_FULL") return null;
  throw error;
}

/** Sends all chunks of a file of 32 MiB except the last. */
async function abandonImport({ client }: SqlCluster, importId: number): Promise<void> {
  const chunkPages = IMPORT_CHUNK_BYTES / PAGE_BYTES;
  const pageCount = 32 * chunkPages;
  for (let firstPage = 1; firstPage + chunkPages <= pageCount; firstPage += chunkPages) {
    const pages = new Uint8Array(randomBytes(IMPORT_CHUNK_BYTES));
    if (firstPage === 1) pages.set(withCounts(emptyDatabase(), pageCount, pageCount));
    const call = encodeImport({ importId, firstPage, pageCount, replaces: true, pages });
    assert.equal(decodeFailure(await deliverCall(createCallSender(client, {}), call)), null);
  }
}

describe("the advice of a refused SQL change", () => {
  const timeout = TEST_TIMEOUT_MS;

  it("shrinks a database on a full disk", { skip: mountSkip, timeout }, async () => {
    const cluster = await SqlCluster.create({ nodeCount: 1 });
    const { dataPath } = cluster.base.nodes[0]!;
    const disk = SmallDisk.mount(dataPath, { mebibytes: 300 });
    try {
      await cluster.start();
      await cluster.execute("CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, body)");
      for (let count = 0; count < 6; count += 1) {
        await cluster.execute(`${numbers(2_000)} INSERT INTO t SELECT NULL, zeroblob(3900) FROM n`);
      }
      await cluster.execute("DELETE FROM t WHERE id > 11000");
      await assert.rejects(cluster.execute("VACUUM"), { code: "SQLITE_FULL" });

      const file = `${dataPath}.db`;
      assertExit(await cluster.base.run(["sql", "export", file]), 0);
      const copy = new (loadSqlite()!.DatabaseSync)(file, {});
      copy.exec("VACUUM");
      copy.close();
      await cluster.execute("DROP TABLE t");
      await cluster.execute("VACUUM");
      assertExit(await cluster.base.run(["sql", "import", file, "--force"]), 0);
      assert.deepEqual(await cluster.execute("SELECT count(*) FROM t"), [["11000"]]);
      assert.deepEqual(await cluster.execute("PRAGMA freelist_count"), [["0"]]);
    } finally {
      for (const node of cluster.base.nodes) if (node.isRunning) await node.stop();
      disk.unmount();
      await cluster.base.dispose();
    }
  });

  it("ends the restriction after an interrupted shrink", { skip: mountSkip, timeout }, async () => {
    const cluster = await SqlCluster.create({ nodeCount: 1 });
    const { dataPath } = cluster.base.nodes[0]!;
    const disk = SmallDisk.mount(dataPath, { mebibytes: 600 });
    const insert = `${numbers(3_000)} INSERT INTO t SELECT NULL, randomblob(3900) FROM n`;
    const update = "UPDATE t SET body = randomblob(3900) WHERE id <= 2000";
    try {
      await cluster.start();
      await cluster.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, body)");
      for (let count = 0; count < 13; count += 1) {
        // Near the limit, a statement and a running snapshot can together fill the disk.
        const look = () => cluster.execute(insert).catch(nullIfFull);
        await eventually({ what: "an insert", look });
      }
      await cluster.execute("DELETE FROM t WHERE id > 9000");
      assertExit(await cluster.base.run(["snapshot", "trigger"]), 0);

      // Each attempt leaves 31 MiB in the log. Together they take the space of the next snapshot,
      // but do not fill the disk. The update discards the pages of the last one.
      for (const importId of [1, 2, 3, 4]) await abandonImport(cluster, importId);
      await cluster.execute("UPDATE t SET body = x'00' WHERE id = 1");
      // Until the node's next check of its disk, an update can succeed, or find the disk full.
      const withAdvice = (error: HranaError) => {
        assert.equal(error.code, "SQLITE_FULL");
        return /VACUUM/.test(error.message) || null;
      };
      await eventually({
        what: "a refusal that advises VACUUM",
        look: () => cluster.execute(update).then(() => null, withAdvice),
      });
      assert.match((await cluster.base.run(["health"])).stdout, /VACUUM[^]*writes: unavailable/);

      await cluster.execute("DELETE FROM t WHERE id > 3000");
      await cluster.execute("VACUUM");
      assertExit(await cluster.base.run(["wait", "healthy", "--timeout", "60s"]), 0);
      for (let count = 0; count < 10; count += 1) await cluster.execute(update);
      assert.deepEqual(await cluster.execute("SELECT count(*) FROM t"), [["3000"]]);
    } finally {
      for (const node of cluster.base.nodes) if (node.isRunning) await node.stop();
      disk.unmount();
      await cluster.base.dispose();
    }
  });

  it("builds a full-text index that exceeds the size limit", { timeout }, async () => {
    const cluster = await SqlCluster.create({ nodeCount: 1 });
    try {
      await cluster.start(["--sql-transaction-size", "2MiB"]);
      await cluster.execute("CREATE TABLE source (body)");
      for (let count = 0; count < 4; count += 1) {
        await cluster.execute(
          `${numbers(5e3)} INSERT INTO source SELECT hex(randomblob(32)) FROM n`,
        );
      }
      await cluster.execute(
        "CREATE VIRTUAL TABLE search USING fts5(body, content = source, tokenize = trigram)",
      );
      const refusal: HranaError = await cluster
        .execute("INSERT INTO search (search) VALUES ('rebuild')")
        .then(() => assert.fail("the index fits"), (error) => error);
      assert.equal(refusal.code, "TRANSACTION_TOO_LARGE");

      const batch = /INSERT .* BETWEEN/.exec(refusal.message)![0];
      for (let first = 1; first < 20_000; first += 1_000) {
        await cluster.execute(`${batch} ${first} AND ${first + 999}`);
      }
      // With a rank of 1, this check compares the index with its table.
      await cluster.execute("INSERT INTO search (search, rank) VALUES ('integrity-check', 1)");
    } finally {
      await cluster.base.dispose();
    }
  });
});
