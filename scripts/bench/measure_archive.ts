/**
 * Measures the archive of SQL changes.
 *
 * Usage: bun scripts/bench/measure_archive.ts [--binary dist/raft] [--parts inserts,export,restore,s3]
 *   [--rounds 3] [--seconds 10] [--backup MIB] [--changes MIB]
 *
 * "inserts" alternates three nodes with and without the archive. Both take backups. It needs wrk.
 * "export" fills one node, takes a backup, rewrites rows, and runs raft sql export --at latest.
 * "restore" starts an empty node with --restore latest on such an archive, until it runs a query.
 * "s3" counts the requests of three nodes to a mock while a client writes, for twice --seconds.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { elapse, eventually } from "../../tests/e2e/kit/eventually.ts";
import { documentOf, resultOf, runRaft, startRaft } from "../../tests/e2e/kit/run_raft.ts";
import { SqlCluster } from "../../tests/e2e/kit/sql_cluster.ts";
import { S3Mock } from "../../tests/server/backup/s3_mock.ts";
import { exitOnSignal } from "./exit_on_signal.ts";
import { median } from "./figures.ts";
import { describeMachine } from "./machine.ts";
import { printRow } from "./print_row.ts";
import { memoryMebibytes } from "./processes.ts";
import { retry, startOwn } from "./sql/sql_systems.ts";
import { readOptions, readWholeNumber, refuse } from "../command_line.ts";

const values = readOptions(import.meta.url, {
  "binary": { type: "string", default: "dist/raft" },
  "parts": { type: "string", default: "inserts,export,restore,s3" },
  "rounds": { type: "string", default: "3" },
  "seconds": { type: "string", default: "10" },
  "backup": { type: "string", default: "64" },
  "changes": { type: "string", default: "64" },
});
const command = [resolve(values.binary)];
const seconds = readWholeNumber(values, "seconds");
const folder = mkdtempSync(join(tmpdir(), "raft-archive-"));

const MIB = 2 ** 20;
/** Each row fills one page. */
const ROWS_PER_MIB = 256;
const DAY_SECONDS = 86_400;

async function measureInserts(): Promise<void> {
  const statements = [`INSERT INTO events VALUES (:key, '${"x".repeat(100)}')`];
  const rates = { "7d": [] as number[], "0s": [] as number[] };
  const order = ["7d", "0s"] as (keyof typeof rates)[];
  for (let round = 1; round <= readWholeNumber(values, "rounds"); round += 1) {
    for (const keep of order.reverse()) {
      const backups = mkdtempSync(join(folder, "backups-"));
      const system = await startOwn(command[0]!, ["--backup", backups, "--archive-keep", keep]);
      try {
        await retry("a table", () => system.execute("CREATE TABLE IF NOT EXISTS events (a, b)"));
        await system.load({ statements, inFlight: 64, seconds: 1 });
        const [count, elapsed] = await system.load({ statements, inFlight: 64, seconds });
        rates[keep].push(count! / elapsed!);
        assert.equal(readdirSync(backups).some((name) => name.endsWith(".changes")), keep === "7d");
        printRow(`inserts/s, --archive-keep ${keep}, round ${round}`, count! / elapsed!);
      } finally {
        await system.stop();
      }
    }
  }
  const [on, off] = [median(rates["7d"]), median(rates["0s"])];
  printRow("median inserts/s with, without; % slower", on, off, (100 * (1 - on / off)).toFixed(1));
}

/** Returns the index of the last change. */
async function writeBackupAndChanges(cluster: SqlCluster, backups: string): Promise<number> {
  const [size, changes] = [readWholeNumber(values, "backup"), readWholeNumber(values, "changes")];
  await cluster.start();
  await retry("a table", () => cluster.execute("CREATE TABLE IF NOT EXISTS blobs (data)"));
  for (let count = 0; count < size; count += 1) {
    // Zeros fill the database quickly, and a backup does not compress them.
    await cluster.execute(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n
      LIMIT ${ROWS_PER_MIB}) INSERT INTO blobs SELECT zeroblob(4050) FROM n`);
  }
  documentOf(await cluster.base.run(["backup", "run", backups, "-o", "json"]));
  for (let count = 0; count < changes; count += 1) {
    const first = (count % size) * ROWS_PER_MIB + 1;
    await cluster.execute(`UPDATE blobs SET data = randomblob(4050)
      WHERE rowid BETWEEN ${first} AND ${first + ROWS_PER_MIB - 1}`);
  }
  return (await cluster.client.status()).commitIndex;
}

/** `sizes` has the MiB of the backup and of the changes after it. */
async function prepareArchive(): Promise<
  { backups: string; lastIndex: number; sizes: number[]; address: string }
> {
  const backups = mkdtempSync(join(folder, "backups-"));
  const flags = ["--backup", backups, "--backup-every", "3650d"];
  const cluster = await SqlCluster.create({ nodeCount: 1, flags }, command);
  const list = async () =>
    documentOf(await runRaft(["backup", "ls", backups, "-o", "json"], { command }));
  let lastIndex: number;
  try {
    lastIndex = await writeBackupAndChanges(cluster, backups);
    const look = async () => (await list()).periods.at(-1)?.to.index >= lastIndex || null;
    await eventually({ what: "the archive to catch up", look });
  } finally {
    await cluster.base.dispose();
  }
  const backup = (await list()).backups.at(-1);
  const archive = join(backups, `archive.${backup.clusterId}.changes`);
  const changedBytes = readdirSync(archive).filter((name) => parseInt(name) > backup.index)
    .reduce((sum, name) => sum + statSync(join(archive, name)).size, 0);
  printRow("", "backup MiB", "changes MiB", "seconds", "peak RSS MiB");
  const { address } = cluster.base.node(1);
  return { backups, lastIndex, address, sizes: [backup.bytes / MIB, changedBytes / MIB] };
}

async function measureExport(): Promise<void> {
  const { backups, lastIndex, sizes } = await prepareArchive();
  const line = ["sql", "export", join(folder, "export.db"), "--from", backups, "--at", "latest"];
  const child = startRaft([...line, "-o", "json"], { command });
  let peak = 0;
  const timer = setInterval(() => peak = memoryMebibytes(child.pid).most || peak, 20);
  const result = await resultOf(child, line).finally(() => clearInterval(timer));
  assert.equal(documentOf(result).index, lastIndex);
  printRow("export", ...sizes, result.elapsedMs / 1000, peak);
}

async function measureRestore(): Promise<void> {
  const { backups, sizes, address } = await prepareArchive();
  const { backups: [{ cluster }] } = documentOf(
    await runRaft(["backup", "ls", backups, "-o", "json"], { command }),
  );
  const line = [
    ...["start", "--id", "1", "--bootstrap", "--store", "sql", "--cluster", cluster],
    ...["--listen", address, "--data", join(folder, "restored"), "--backup", backups],
    ...["--restore", "latest", "--restore-after", "0s"],
  ];
  const startMs = performance.now();
  const child = spawn(command[0]!, line, { stdio: ["ignore", "ignore", "pipe"] });
  process.on("exit", () => child.kill("SIGKILL"));
  for await (const logged of createInterface({ input: child.stderr })) {
    if (/restor|replay|error/i.test(logged)) console.log(logged);
    if (logged.includes("Became leader")) break;
  }
  child.stderr.resume();
  const query = async (sql: string) =>
    documentOf(await runRaft(["sql", sql, "-e", address, "-t", "5m", "-o", "json"], { command }));
  await query("SELECT 1");
  const elapsedMs = performance.now() - startMs;
  printRow("restore", ...sizes, elapsedMs / 1000, memoryMebibytes(child.pid!).most);
  const { rows } = await query("SELECT count(*) FROM blobs WHERE data != zeroblob(4050)");
  child.kill("SIGKILL");
  const changed = Math.min(readWholeNumber(values, "backup"), readWholeNumber(values, "changes"));
  assert.deepEqual(rows, [[changed * ROWS_PER_MIB]]);
}

async function measureRequests(): Promise<void> {
  const mock = new S3Mock();
  mock.pageItems = 1_000;
  const variables = {
    RAFT_BACKUP: "s3://bucket/raft",
    RAFT_S3_ENDPOINT: await mock.start(),
    RAFT_S3_REGION: "test",
    RAFT_S3_ACCESS_KEY_ID: "test",
    RAFT_S3_SECRET_ACCESS_KEY: "test",
  };
  const cluster = await SqlCluster.create({ variables }, command);
  const counts = new Map<string, number>();
  try {
    await cluster.start();
    await retry("a table", () => cluster.execute("CREATE TABLE IF NOT EXISTS t (a)"));
    const isThere = (end: string) => [...mock.objects.keys()].some((key) => key.endsWith(end));
    const look = () => isThere(".verified") && isThere(".chunk") || null;
    await eventually({ what: "a backup and a chunk", look });
    // The cleanup after the first backup is not part of the steady state.
    await elapse(3_000);
    mock.fault = (kind, { url }) => {
      const name = `${url!.includes("archive.") ? "archive" : "backups"}, ${kind}`;
      return void counts.set(name, (counts.get(name) ?? 0) + 1);
    };
    for (const endMs = performance.now() + 2_000 * seconds; performance.now() < endMs;) {
      await Promise.all([cluster.execute("INSERT INTO t VALUES (1)"), elapse(100)]);
    }
    printRow("S3 requests", "counted", "per day");
    for (const [name, count] of counts) printRow(name, count, count * DAY_SECONDS / (2 * seconds));
  } finally {
    await cluster.base.dispose();
    await mock.close();
  }
}

const parts: Record<string, () => Promise<void>> = {
  inserts: measureInserts,
  export: measureExport,
  restore: measureRestore,
  s3: measureRequests,
};
process.env["TMPDIR"] = folder;
exitOnSignal();
process.on("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
const chosen = values.parts.split(",").map((name) =>
  parts[name] ?? refuse(`--parts: expected ${Object.keys(parts)}, not "${name}"`)
);
console.log(JSON.stringify(describeMachine()));
for (const measure of chosen) await measure();
