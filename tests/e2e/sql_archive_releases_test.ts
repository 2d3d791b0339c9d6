/**
 * Earlier releases still list, prune and restore a destination that has an archive. Their source
 * comes from the Git history.
 */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, statSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { after, before, describe, it } from "node:test";
import { skipReason } from "../kit/tools.ts";
import { S3Mock } from "../server/backup/s3_mock.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { documentOf, type Json, raftCommand, runRaft } from "./kit/run_raft.ts";
import { SqlCluster } from "./kit/sql_cluster.ts";
import { TestCluster } from "./kit/test_cluster.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";
import { Workbench } from "./kit/workbench.ts";

/** Returns the last commit with this version, or null if the clone lacks it. */
function commitOf(version: string): string | null {
  const search = ["log", "-1", "--format=%P", `-S"version": "${version}"`, "--", "package.json"];
  return spawnSync("git", search, { encoding: "utf8" }).stdout?.trim() || null;
}

describe("A destination with an archive", () => {
  let bench: Workbench;
  let cluster: SqlCluster;
  const mock = new S3Mock();
  let s3: string[];

  const run = async (command: readonly string[], ...line: string[]): Promise<Json> => {
    const environment = {
      ...plainVariables,
      RAFT_S3_ACCESS_KEY_ID: "test",
      RAFT_S3_SECRET_ACCESS_KEY: "test",
    };
    const options = { command, environment, folder: bench.folder };
    return documentOf(await runRaft([...line, "-o", "json"], options));
  };
  const allFiles = (): string[] =>
    readdirSync(bench.path("backups"), { recursive: true, encoding: "utf8" })
      .filter((name) =>
        statSync(bench.path(`backups/${name}`), { throwIfNoEntry: false })?.isFile()
      );
  const chunks = (): string[] => allFiles().filter((name) => name.endsWith(".chunk"));

  before(async () => {
    bench = new Workbench();
    mkdirSync(bench.path("backups"));
    // An earlier release can read only the backups of a cluster that still holds its format.
    const flags = ["--backup", bench.path("backups"), "--backup-every", "365d", "--hold-format"];
    cluster = await SqlCluster.create({ nodeCount: 1, flags });
    await cluster.start();
    await cluster.leader();
    await cluster.execute("CREATE TABLE t AS SELECT 'archived'");
    const { commitIndex } = await cluster.client.status();
    const look = async () =>
      (await run(raftCommand, "backup", "ls", "backups")).periods[0]?.to.index >= commitIndex ||
      null;
    await eventually({ what: "a backup and its archive", look });
    s3 = ["s3://bucket/raft", "--s3-endpoint", await mock.start(), "--s3-region", "test"];
  }, { timeout: TEST_TIMEOUT_MS });

  after(() => Promise.all([cluster.base.dispose(), mock.close()]).then(() => bench.dispose()));

  /** Takes backups until retention has deleted the first one. Returns the last one. */
  async function prune(older: string[], { endpoints }: TestCluster): Promise<string> {
    // Without the second term, a rule that is shorter than the backup interval would be ignored.
    const line = ["backup", "run", "backups", "--keep", "1s,1w", "-e", endpoints[0]!, "-t", "1m"];
    const first = (await run(older, ...line)).file;
    const look = async (): Promise<string | null> => {
      const { file } = await run(older, ...line);
      return allFiles().includes(first) ? null : file;
    };
    return await eventually({ what: "retention to delete a backup", look });
  }

  /** For a release without the SQL store, a cluster of its own shares the name and destination. */
  async function pruneOwnBackups(older: string[]): Promise<string> {
    const own = await TestCluster.create({ nodeCount: 1, isPlain: true });
    own.node(1).command = older;
    return await own.node(1).start().then(() => prune(older, own)).finally(() => own.dispose());
  }

  for (const version of ["0.2.0", "0.3.0", "0.4.0"]) {
    const commit = commitOf(version);
    const skip = commit === null && skipReason("the Git history of earlier releases");
    it(`works with release ${version}`, { skip, timeout: TEST_TIMEOUT_MS }, async () => {
      const source = bench.path(version);
      mkdirSync(source);
      execFileSync("git", ["archive", "-o", `${source}.tar`, commit!]);
      execFileSync("tar", ["-xf", `${source}.tar`, "-C", source]);
      symlinkSync(resolve("node_modules"), join(source, "node_modules"));
      const older = [process.execPath, join(source, "cli.ts")];
      const archived = chunks();
      for (const name of allFiles()) {
        mock.objects.set(`raft/${name}`, readFileSync(bench.path(`backups/${name}`)));
      }
      for (const destination of [["backups"], s3]) {
        const listed = async (command: readonly string[]): Promise<string[]> =>
          (await run(command, "backup", "ls", ...destination)).backups.map((one: Json) => one.file);
        assert.deepEqual(await listed(older), await listed(raftCommand));
      }
      const hasSql = version === "0.4.0";
      const file = hasSql ? await prune(older, cluster.base) : await pruneOwnBackups(older);
      const restore = version === "0.2.0"
        ? ["snapshot", "restore", `backups/${file}`]
        : ["backup", "restore", "backups", "--file", file];
      await run(older, ...restore, "--data", `restored-${version}`, "--id", "1");
      assert.ok(readdirSync(bench.path(`restored-${version}`)).includes("identity"));
      assert.deepEqual(archived.filter((name) => !chunks().includes(name)), []);
    });
  }
});
