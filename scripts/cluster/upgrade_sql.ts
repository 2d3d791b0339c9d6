/**
 * Release check: upgrades a SQL cluster node by node from an older binary, rolls back, and upgrades
 * again, while the old and the new client both insert rows.
 *
 * Usage: bun scripts/cluster/upgrade_sql.ts --older BINARY [--held]
 *
 *   --held   starts from a cluster that the older binary holds in an earlier format
 *
 * Exits with code 0 if no statement failed, and each row was inserted exactly once. The older binary
 * is the previous release. The new binary is dist/raft.
 */
import assert from "node:assert/strict";
import { resolve } from "node:path";
import { FORMAT_MAX } from "../../src/base/types.ts";
import { eventually } from "../../tests/e2e/kit/eventually.ts";
import { assertExit, documentOf, raftCommand, runRaft } from "../../tests/e2e/kit/run_raft.ts";
import { TestCluster } from "../../tests/e2e/kit/test_cluster.ts";
import { readOptions } from "../command_line.ts";

const { older: binary, held } = readOptions(import.meta.url, {
  "older": { type: "string" },
  "held": { type: "boolean" },
});
assert(binary !== undefined, "--older is missing: the path of an older raft");
const older = [resolve(binary)];

const FLAGS = ["--store", "sql", "--snapshot-every", "50"];

const cluster = await TestCluster.create();
/** The number of rows that the clients have sent. The rows have the numbers from 1 to this one. */
let count = 0;
let isStopping = false;

/** Runs one statement with the client of this binary, and returns its output as CSV. */
async function runSql(command: readonly string[], statement: string): Promise<string> {
  const flags = ["--csv", "--endpoints", cluster.endpoints.join(","), "--timeout", "60s"];
  const result = await runRaft(["sql", statement, ...flags], { command });
  assertExit(result, 0);
  return result.stdout;
}

async function insertRows(command: readonly string[]): Promise<void> {
  while (!isStopping) await runSql(command, `INSERT INTO numbers VALUES (${count += 1})`);
}

async function roll(command: readonly string[], format: number, ...flags: string[]): Promise<void> {
  for (const node of cluster.nodes) {
    await node.stop();
    node.command = command;
    await node.start([...FLAGS, ...flags]);
    assertExit(await cluster.run(["wait", "healthy", "-t", "60s"]), 0);
  }
  const look = async () => (await cluster.status()).format === format || null;
  await eventually({ what: `the data to have format ${format}`, look });
  console.log(`restarted all nodes with ${[command.at(-1), ...flags].join(" ")}: format ${format}`);
}

async function rollBackAndForth(olderFormat: number): Promise<void> {
  await roll(raftCommand, olderFormat, "--hold-format");
  await roll(older, olderFormat);
  await roll(raftCommand, FORMAT_MAX);
  if (olderFormat === FORMAT_MAX) await roll(older, olderFormat);
  await roll(raftCommand, FORMAT_MAX);
  isStopping = true;
}

try {
  const { format } = documentOf(await runRaft(["version", "-o", "json"], { command: older }));
  const firstFlags = held ? [...FLAGS, "--hold-format"] : FLAGS;
  for (const node of cluster.nodes) node.command = older;
  await Promise.all(cluster.nodes.map((node) => node.start(firstFlags)));
  assertExit(await cluster.run(["wait", "healthy", "--voters", "3", "-t", "60s"]), 0);
  // The column has no constraint, so that a statement that ran twice leaves two rows.
  await runSql(older, "CREATE TABLE numbers (n INTEGER)");
  console.log(`the older release runs in format ${(await cluster.status()).format}`);
  const clients = [older, older, raftCommand, raftCommand];
  await Promise.all([rollBackAndForth(format), ...clients.map(insertRows)]);
  for (const command of [older, raftCommand]) {
    const output = await runSql(command, "SELECT count(*), count(DISTINCT n) FROM numbers");
    assert.equal(output.trim().split("\n").at(-1), `${count},${count}`);
  }
  assertExit(await cluster.run(["health"]), 0);
  console.log(`${count} rows were each inserted once, and no statement failed`);
} catch (error) {
  cluster.showLogs();
  throw error;
} finally {
  isStopping = true;
  await cluster.dispose();
}
