/**
 * Measures the SQL store with a large database or a large transaction.
 *
 * @module
 */
import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { eventually } from "../../../tests/e2e/kit/eventually.ts";
import { HranaStream, type SqlCluster } from "../../../tests/e2e/kit/sql_cluster.ts";
import type { TestNode } from "../../../tests/e2e/kit/test_node.ts";
import { printRow } from "../print_row.ts";
import { anonMebibytes, childrenOf, memoryMebibytes } from "../processes.ts";
import { retry } from "./sql_systems.ts";

/** Each row fills a quarter of a page. */
const ROWS_PER_MIB = 1024;
const INSERT_MIB = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n
  LIMIT ${ROWS_PER_MIB}) INSERT INTO blobs SELECT randomblob(1000) FROM n`;

function treeBytes(path: string): number {
  const status = statSync(path, { throwIfNoEntry: false });
  if (!status?.isDirectory()) return status?.size ?? 0;
  return readdirSync(path).reduce((sum, name) => sum + treeBytes(`${path}/${name}`), 0);
}

/** Prints the duration of `work`, the elections, and the peak memory and disk use of a node. */
async function measure(
  { base, client }: SqlCluster,
  name: string,
  work: () => Promise<unknown>,
): Promise<void> {
  const peaks = [0, 0, 0];
  const sample = (): void => {
    for (const { process: { pid }, dataPath } of base.nodes) {
      peaks[2] = Math.max(peaks[2]!, treeBytes(dataPath) / 2 ** 20);
      const pids = [pid, ...childrenOf(pid)];
      [(id: number) => memoryMebibytes(id).now, anonMebibytes].forEach((read, i) => {
        peaks[i] = Math.max(peaks[i]!, pids.reduce((sum, id) => sum + (read(id) || 0), 0));
      });
    }
  };
  const { term } = await client.leader();
  const timer = setInterval(sample, 50);
  const startMs = performance.now();
  await work();
  const elapsedMs = performance.now() - startMs;
  clearInterval(timer);
  sample();
  printRow(name, elapsedMs, (await client.leader()).term - term, ...peaks);
}

async function catchUp({ client }: SqlCluster, { address }: TestNode): Promise<void> {
  const { commitIndex } = await client.status({ endpoint: (await client.leader()).address });
  const look = async (): Promise<true | null> =>
    (await client.status({ endpoint: address })).appliedIndex >= commitIndex || null;
  await eventually({ what: `${address} to catch up`, look });
}

export async function measureLargeData(
  cluster: SqlCluster,
  { mebibytes, isOneTransaction }: { mebibytes: number; isOneTransaction: boolean },
): Promise<void> {
  const { nodes } = cluster.base;
  let rows = mebibytes * ROWS_PER_MIB;
  const write = async (): Promise<void> => {
    rows += 1;
    const sql = `REPLACE INTO blobs (rowid, data) VALUES (${rows}, 'small')`;
    await retry("a write", () => cluster.execute(sql));
  };
  await cluster.execute("CREATE TABLE blobs (data)");
  // The sum of RSS counts the shared pages of the executable once for each process.
  printRow("", "ms", "elections", "RSS MiB", "anon MiB", "disk MiB");
  const url = cluster.urlOf(await cluster.leader());
  const stream = new HranaStream(() => url);
  if (isOneTransaction) await stream.execute("BEGIN");
  await measure(cluster, `insert ${mebibytes} MiB`, async () => {
    for (let i = 0; i < mebibytes; i += 1) await stream.execute(INSERT_MIB);
  });
  if (isOneTransaction) await measure(cluster, "commit", () => stream.execute("COMMIT"));
  await stream.close();

  await measure(cluster, "snapshot on all nodes, during writes", async () => {
    let isDone = false;
    const writing = (async () => {
      while (!isDone) await write();
    })();
    const { client } = cluster;
    await Promise.all(nodes.map(({ address }) => client.triggerSnapshot({ endpoint: address })));
    isDone = true;
    await writing;
  });
  for (const role of ["follower", "leader"] as const) {
    for (const signal of ["SIGTERM", "SIGKILL"] as const) {
      // Recent writes give a killed node some log to replay.
      for (let i = 0; i < mebibytes / 64; i += 1) {
        await cluster.execute(INSERT_MIB);
        rows += ROWS_PER_MIB;
      }
      const node = await cluster[role]();
      await measure(cluster, `${signal} to a ${role}, until a write`, async () => {
        node.signal(signal);
        await node.process.ended;
        await write();
      });
      await measure(cluster, "  restart, until caught up", async () => {
        await cluster.start();
        await catchUp(cluster, node);
      });
    }
  }
  await measure(cluster, "count the rows with 8 clients", async () => {
    const scans = Array.from({ length: 8 }, () => cluster.execute("SELECT count(*) FROM blobs"));
    for (const result of await Promise.all(scans)) assert.deepEqual(result, [[`${rows}`]]);
  });
  await measure(cluster, "update every row, 1 MiB at a time", async () => {
    for (let first = 0; first <= rows; first += ROWS_PER_MIB) {
      await cluster.execute(`UPDATE blobs SET data = randomblob(length(data))
        WHERE rowid >= ${first} AND rowid < ${first + ROWS_PER_MIB}`);
    }
  });
}
