/** Point-in-time recovery with real processes and SQLite. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { Prng } from "../../src/tools/simulator/prng.ts";
import { SEED } from "../kit/slice.ts";
import { needsTool } from "../kit/tools.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { needsNamespaces } from "./kit/guides/guide_machines.ts";
import { parseGuide } from "./kit/guides/guide_page.ts";
import { runScenario } from "./kit/guides/run_guide.ts";
import { assertExit, documentOf, type Json, runRaft } from "./kit/run_raft.ts";
import { SqlCluster } from "./kit/sql_cluster.ts";

const options = { skip: needsTool("sqlite3"), timeout: TEST_TIMEOUT_MS };
const NUMBERS =
  "SELECT group_concat(DISTINCT n) || ' ' || count(*) FROM (SELECT n FROM t ORDER BY n)";

interface Site {
  readonly cluster: SqlCluster;
  readonly folder: string;
  readonly backups: string;
}

async function withCluster(flags: string[], test: (site: Site) => Promise<void>): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "raft-archive-"));
  const backups = join(folder, "backups");
  mkdirSync(backups);
  const cluster = await SqlCluster.create({ flags: ["--backup", backups, ...flags] });
  try {
    await cluster.start();
    await cluster.leader();
    await cluster.execute("CREATE TABLE t (n, data)");
    const look = () => readdirSync(backups).some((name) => name.endsWith(".verified")) || null;
    await eventually({ what: "the first backup", look });
    await test({ cluster, folder, backups });
  } catch (error) {
    cluster.base.showLogs();
    throw error;
  } finally {
    await cluster.base.dispose();
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Exports to `export.db`, checks its integrity, and runs a query on it. */
async function queryAt({ folder, backups }: Site, at: string, sql: string): Promise<Json> {
  const file = join(folder, "export.db");
  const line = ["sql", "export", file, "--from", backups, "--at", at, "--overwrite", "-o", "json"];
  const document = documentOf(await runRaft(line));
  const result = await runRaft([file, "PRAGMA integrity_check", sql], { command: ["sqlite3"] });
  const [integrity, value] = result.stdout.split("\n");
  assert.equal(integrity, "ok", result.stderr);
  return { ...document, value };
}

async function equalsModel(site: Site): Promise<void> {
  const { cluster, folder, backups } = site;
  const prng = new Prng(SEED);
  const retry = <T>(attempt: () => Promise<T>): Promise<T> =>
    eventually({ what: "a statement", look: () => attempt().catch(() => null) });
  let rows = new Map<number, number>();
  const points: { index: number; value: string }[] = [];
  const insert = async (n: number, count: number): Promise<void> => {
    // The condition makes a retry harmless.
    await retry(() =>
      cluster.execute(
        `WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT ${count})
        INSERT INTO t SELECT ${n}, randomblob(1000) FROM c WHERE ${n} NOT IN (SELECT n FROM t)`,
      )
    );
    rows.set(n, count);
  };
  const moveDestination = (from: string, to: string) => Promise.resolve(renameSync(from, to));
  let saved = rows;
  const events: ((n: number) => Promise<unknown>)[] = [
    (n) => insert(n, 3_000),
    async (n) => {
      const leader = await cluster.leader();
      await Promise.all([insert(n, 3_000), leader.kill()]);
      await cluster.start();
    },
    async () => {
      saved = new Map(rows);
      assertExit(await cluster.base.run(["sql", "export", join(folder, "saved.db")]), 0);
      assertExit(await cluster.base.run(["backup", "run", backups]), 0);
    },
    () => moveDestination(backups, `${backups}.away`),
    async () => {
      const [n] = prng.pick([...rows]);
      await retry(() => cluster.execute(`DELETE FROM t WHERE n = ${n}`));
      rows.delete(n);
    },
    () => retry(() => cluster.execute("VACUUM")),
    async () => {
      const look = () =>
        cluster.base.nodes.some(({ log }) => log.includes("Cannot archive")) || null;
      await eventually({ what: "the archive to notice the outage", look });
      await moveDestination(`${backups}.away`, backups);
    },
    async () => {
      assertExit(await cluster.base.run(["sql", "import", join(folder, "saved.db"), "--force"]), 0);
      rows = saved;
    },
    async () => {
      await (await cluster.leader()).kill();
      await cluster.start();
    },
  ];
  const record = async (): Promise<void> => {
    const { commitIndex: index } = await retry(async () =>
      cluster.client.status({ endpoint: (await cluster.leader()).address })
    );
    const count = [...rows.values()].reduce((sum, one) => sum + one);
    points.push({ index, value: `${[...rows.keys()].join(",")} ${count}` });
  };
  let n = 0;
  for (const event of [...events, () => insert(++n, 1)]) {
    for (let count = prng.range(1, 3); count > 0; count -= 1) await insert(++n, prng.range(1, 50));
    await record();
    await event(++n);
    // A query waits until a new leader has applied its log.
    await retry(() => cluster.execute("SELECT 1"));
    await record();
  }
  const look = async () => {
    const { periods } = documentOf(await runRaft(["backup", "ls", backups, "-o", "json"]));
    return periods.at(-1)?.to.index >= points.at(-1)!.index || null;
  };
  await eventually({ what: "the archive to catch up", look });
  for (const { index, value } of points) {
    assert.equal((await queryAt(site, `${index}`, NUMBERS)).value, value, `index ${index}`);
  }
  assertExit(await runRaft(["backup", "verify", backups]), 0);
}

async function losesLittle(site: Site): Promise<void> {
  const { cluster } = site;
  /** When each insert was acknowledged. */
  const times: number[] = [];
  const startMs = Date.now();
  // An archive with only its first chunk would fail the test.
  while (Date.now() - startMs < 14_000) {
    await cluster.execute(`INSERT INTO t VALUES (${times.length}, randomblob(1000))`);
    times.push(Date.now());
  }
  const destroyedMs = Date.now();
  const inFlight = cluster.execute(`INSERT INTO t VALUES (${times.length}, 0)`).catch(() => {});
  await Promise.all([inFlight, ...cluster.base.nodes.map((node) => node.kill())]);
  for (const { dataPath } of cluster.base.nodes) rmSync(dataPath, { recursive: true });
  const { value } = await queryAt(site, "latest", "SELECT count(*), max(n) + 1 FROM t");
  const [count, end] = value.split("|").map(Number);
  assert.equal(count, end);
  const lostMs = destroyedMs - (times[count] ?? destroyedMs);
  assert.ok(lostMs <= 10_000, `the last ${lostMs} ms are lost`);
}

describe("raft sql export --at", () => {
  it(
    `equals the model after kills, snapshots, VACUUM, an import and an outage, seed ${SEED}`,
    options,
    () => withCluster(["--snapshot-every", "10"], equalsModel),
  );

  it(
    "lacks at most ten seconds after all nodes are destroyed under load",
    options,
    () => withCluster([], losesLittle),
  );

  // guides_test.ts runs the guide with a directory.
  it("works as the guide prints it, with S3", {
    ...options,
    skip: options.skip || needsNamespaces(),
  }, () => {
    const [scenario] = parseGuide(readFileSync("docs/guides/point-in-time-recovery.md", "utf8"));
    const [first, ...rest] = scenario!.steps;
    assert.ok(first?.kind === "command" && first.command.includes("RAFT_BACKUP=backups"));
    const serve = `import { S3Mock } from "$REPOSITORY/tests/server/backup/s3_mock.ts";
      console.log(await new S3Mock().start())`.replaceAll('"', '\\"');
    const command = `bun -e "${serve}" > endpoint &
      until [ -s endpoint ]; do sleep 0.1; done
      export RAFT_BACKUP=s3://bucket/raft RAFT_S3_ENDPOINT=$(cat endpoint) RAFT_S3_REGION=test
      export RAFT_S3_ACCESS_KEY_ID=test RAFT_S3_SECRET_ACCESS_KEY=test`;
    return runScenario({ ...scenario!, steps: [{ ...first, command }, ...rest] });
  });
});
