/**
 * Runs migrations and transactions through unmodified ORMs, against a follower. The ORMs are large,
 * so this test installs them from tests/testdata/orms into a temporary folder.
 */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { OwnProcess } from "./kit/own_process.ts";
import { assertExit, resultOf, runRaft } from "./kit/run_raft.ts";
import { SqlCluster } from "./kit/sql_cluster.ts";

const options = { timeout: TEST_TIMEOUT_MS };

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
});
