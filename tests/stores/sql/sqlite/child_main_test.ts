import { buildSync } from "esbuild";
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import process from "node:process";
import { describe, it } from "node:test";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import "../../../kit/current_sqlite.ts";
import { skip, summary, withChild } from "./child_kit.ts";

const ENDLESS = "WITH n(a) AS (SELECT 1 UNION ALL SELECT a + 1 FROM n)";
const onLinux = { skip: skip || (process.platform !== "linux" && "the test reads /proc") };

function procFile(pid: number, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, "utf8");
  } catch {
    return "";
  }
}

function childOf(parent: number, path: string): number {
  return readdirSync(`/proc/${parent}/task`).flatMap((task) =>
    procFile(parent, `task/${task}/children`).split(" ").map(Number)
  )
    .find((pid) => procFile(pid, "environ").includes(path))!;
}

async function until(condition: () => boolean): Promise<void> {
  for (const deadline = Date.now() + 30_000; !condition(); await setTimeout(5)) {
    assert.ok(Date.now() < deadline, `Timed out: ${condition}`);
  }
}

describe("the SQLite child process", () => {
  // The blob exceeds the page cache, so the size of the WAL shows that the statement is running.
  const endlessWrite = `${ENDLESS} INSERT INTO t SELECT zeroblob(3e6) FROM n WHERE a = 1`;
  for (const [state, statements] of [["idle", []], ["busy", [endlessWrite]]] as const) {
    it(
      `exits without a checkpoint if its bundled parent exits while the child is ${state}`,
      onLinux,
      withChild(async (_, { path }) => {
        const file = readFileSync(path);
        const outfile = `${path}.mjs`;
        const entryPoints = [fileURLToPath(new URL("parent_main.ts", import.meta.url))];
        buildSync({
          entryPoints,
          outfile,
          bundle: true,
          minify: true,
          platform: "node",
          format: "esm",
        });
        const flags = "Deno" in globalThis
          ? ["run", "--allow-run", "--allow-env", "--allow-read"]
          : [];
        const args = [...flags, outfile, path, "INSERT INTO t VALUES (1)", ...statements];
        const parent = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "inherit"] });
        const closed = once(parent, "close");
        assert.equal(String(await Promise.race([once(parent.stdout, "data"), closed])), "done\n");
        const pid = childOf(parent.pid!, path);
        const isRunning = (): boolean => procFile(pid, "environ").includes(path);
        try {
          assert.ok(isRunning());
          await until(() => state === "idle" || statSync(`${path}-wal`).size > 1e6);
          parent.kill("SIGKILL");
          await until(() => !isRunning());
        } finally {
          parent.kill("SIGKILL");
          if (isRunning()) process.kill(pid, "SIGKILL");
          await closed;
        }
        assert.ok(file.equals(readFileSync(path)));
      }),
    );
  }

  it(
    "survives the signals that shut its parent down",
    onLinux,
    withChild(async (child, { path }) => {
      await child.expect([]);
      for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
        process.kill(childOf(process.pid, path), signal);
      }
      // Signal handlers run only after many requests, in the next turn of the event loop.
      for (let count = 0; count < 150; count += 1) {
        await child.expect([["SELECT 1", "1"]]);
      }
    }),
  );

  it(
    "ends if the database is not in WAL mode, or is damaged",
    { skip },
    withChild(async (_, { path, start }) => {
      for (const content of ["", "x".repeat(4_096)]) {
        writeFileSync(path, content);
        await assert.rejects(start().run([]), /WAL mode|not a database/);
      }
    }, { checksPages: false }),
  );

  it(
    "stops a statement that needs too much memory",
    { skip },
    withChild(async (child) => {
      const columns = Array.from({ length: 20 }, (_, index) => `max(randomblob(5e7 + ${index}))`);
      const outcome = await child.run([`SELECT ${columns}`]).then(
        ({ results }) => summary(results[0]),
        String,
      );
      assert.match(outcome, /SQLITE_NOMEM/);
    }),
  );

  it(
    "reports a transaction whose frames an old SQLite can leave without checksums",
    { skip },
    withChild(async (child) => {
      const version = summary((await child.run(["SELECT sqlite_version()"])).results[0]);
      const isOld = version.localeCompare("3.50.2", "en", { numeric: true }) < 0;
      const waysToUndo = [
        ["SAVEPOINT a", "INSERT INTO t VALUES (1)", "ROLLBACK TO a"],
        ["INSERT INTO t VALUES (1), (1)"],
        ["INSERT INTO t VALUES (1), (json('{')) RETURNING a"],
        // The check of the quoted name undoes a trial of the statement.
        ['ALTER TABLE t ADD b CHECK ("a" > 0)'],
      ];
      for (const undo of waysToUndo) {
        await child.run(["BEGIN", ...undo]);
        const commit = await child.run(["COMMIT"]);
        const next = await child.run(["BEGIN", "ROLLBACK", "INSERT INTO t DEFAULT VALUES"]);
        assert.deepEqual([commit.mayLackChecksums, next.mayLackChecksums], [isOld, false], undo[0]);
      }
    }),
  );

  it(
    "lets a reader use virtual tables during a large write",
    { skip },
    withChild(async (child, { start }) => {
      await child.expect([
        ["PRAGMA auto_vacuum = INCREMENTAL"],
        ["VACUUM"],
        ["CREATE VIRTUAL TABLE f USING fts5(a)"],
        ["CREATE VIRTUAL TABLE r USING rtree(id, x, y)"],
        ["INSERT INTO f VALUES ('one two')"],
      ]);
      await child.run(["BEGIN", `${ENDLESS} INSERT INTO t SELECT randomblob(1e5) FROM n LIMIT 20`]);
      for (const reader of [child, start()]) {
        await reader.expect([
          [
            "SELECT highlight(f, 0, '<', '>'), bm25(f) < 0 FROM f('two') ORDER BY rank",
            "one <two>,1",
          ],
          ["SELECT id FROM r UNION ALL SELECT 1 FROM t"],
          ["PRAGMA integrity_check", "ok"],
        ], { stream: 1, writes: "ask" });
      }
      await child.expect([["COMMIT"], ["DELETE FROM t"], ["PRAGMA incremental_vacuum"], [
        "PRAGMA freelist_count",
        "0",
      ]]);
    }),
  );
});
