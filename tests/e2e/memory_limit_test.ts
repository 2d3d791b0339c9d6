/** Runs nodes in control groups with a memory limit. The kernel must never end a process. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import process from "node:process";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { acquireLock, type HealthVerdict, KeyValueClient, RefusedError } from "../../mod.ts";
import { loadSqlite } from "../../src/adapters/process/node_sqlite.ts";
import { IS_FULL_RUN } from "../kit/slice.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { MemoryGroup, memoryGroupSkip, untilEndOrKill } from "./kit/memory_group.ts";
import { assertExit, raftCommand, runRaft, startRaft } from "./kit/run_raft.ts";
import { HranaStream, SqlCluster } from "./kit/sql_cluster.ts";

const MIB = 2 ** 20;
const APPLICATION = fileURLToPath(new URL("kit/crowded_application.ts", import.meta.url));
const CREATE_FILES = "CREATE TABLE files (id INTEGER PRIMARY KEY, note TEXT, body BLOB)";

interface Limited {
  readonly cluster: SqlCluster;
  /** The group of the first node. */
  readonly group: MemoryGroup;
}

/** Defines a test in which each node has its own group. The test starts the nodes. */
function itWithLimit(
  name: string,
  { mebibytes, nodeCount = 1 }: { readonly mebibytes: number; readonly nodeCount?: number },
  body: (limited: Limited) => Promise<void>,
): void {
  const skip = IS_FULL_RUN ? memoryGroupSkip() : "runs only in the full tier";
  it(name, { skip, timeout: TEST_TIMEOUT_MS }, async () => {
    const cluster = await SqlCluster.create({ nodeCount });
    const groups = cluster.base.nodes.map((node) => {
      const group = new MemoryGroup(mebibytes * MIB);
      node.command = [...group.prefix, ...raftCommand];
      return group;
    });
    try {
      await untilEndOrKill(body({ cluster, group: groups[0]! }), groups);
    } catch (error) {
      cluster.base.showLogs();
      throw error;
    } finally {
      await cluster.base.dispose();
      for (const group of groups) await group.dispose();
    }
  });
}

function insertOf(bytes: number): string {
  const args = [{ type: "blob", base64: randomBytes(bytes).toString("base64") }];
  const stmt = { sql: "INSERT INTO files (body) VALUES (?)", args };
  return JSON.stringify({ requests: [{ type: "execute", stmt }, { type: "close" }] });
}

async function upload(cluster: SqlCluster, body: string): Promise<void> {
  const url = `${cluster.urlOf(cluster.base.node(1))}/v2/pipeline`;
  const text = await (await fetch(url, { method: "POST", body })).text();
  assert.equal(JSON.parse(text).results?.[0].type, "ok", text);
}

async function startSql(cluster: SqlCluster): Promise<void> {
  await cluster.start();
  await cluster.leader();
  await cluster.execute(CREATE_FILES);
}

function fillFiles(count: number, bytes: number): string {
  return `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count}) ` +
    `INSERT INTO files SELECT i, 'note', randomblob(${bytes}) FROM n`;
}

describe("A SQL node with a memory limit", () => {
  itWithLimit("fails an oversized query", { mebibytes: 256 }, async ({ cluster }) => {
    await startSql(cluster);
    await cluster.execute(fillFiles(200, 100_000));
    const columns = Array.from({ length: 12 }, (_, at) => `group_concat(hex(body) || ${at})`);
    const query = cluster.execute(`SELECT ${columns} FROM files`);
    await assert.rejects(query, { code: "SQLITE_NOMEM", message: /256MiB/ });
    assert.deepEqual(await cluster.execute("SELECT count(*) FROM files"), [["200"]]);
  });

  itWithLimit("serves concurrent large results", { mebibytes: 256 }, async ({ cluster }) => {
    await startSql(cluster);
    await cluster.execute(fillFiles(100, 50_000));
    const read = () => cluster.execute("SELECT hex(body) FROM files");
    for (const rows of await Promise.all(Array.from({ length: 8 }, read))) {
      assert.equal(rows.length, 100);
    }
  });

  itWithLimit("stores 30 consecutive files of 8 MiB", { mebibytes: 256 }, async ({ cluster }) => {
    await startSql(cluster);
    const body = insertOf(8 * MIB);
    for (let count = 0; count < 30; count += 1) await upload(cluster, body);
    assert.deepEqual(await cluster.execute("SELECT count(*) FROM files"), [["30"]]);
  });

  itWithLimit("does bulk work on 280 MiB", { mebibytes: 256 }, async ({ cluster, group }) => {
    const { folder, endpoints, variables } = cluster.base;
    const [file, key, backups] = ["app.db", "backup.key", "backups"].map((name) =>
      join(folder, name)
    ) as [string, string, string];
    const database = new (loadSqlite()!.DatabaseSync)(file, {});
    database.exec(`PRAGMA synchronous = OFF; ${CREATE_FILES}; ${fillFiles(72_000, 4_000)}`);
    database.close();
    const environment = { ...variables, RAFT_ENDPOINTS: endpoints.join(), RAFT_TIMEOUT: "5m" };
    const runInGroup = async (...args: string[]): Promise<void> =>
      assertExit(
        await runRaft(args, { command: [...group.prefix, ...raftCommand], environment }),
        0,
      );
    await cluster.start();
    await runInGroup("sql", "import", file);
    await runInGroup("sql", "ALTER TABLE files DROP COLUMN note");
    mkdirSync(backups);
    await runInGroup("backup", "keygen", key);
    await runInGroup("backup", "run", backups, "--backup-key", key);
    const node = cluster.base.node(1);
    await node.stop();
    rmSync(node.dataPath, { recursive: true });
    const target = ["--data", node.dataPath, "--id", "1"];
    await runInGroup(
      "backup",
      "restore",
      backups,
      "--at",
      "latest",
      "--backup-key",
      key,
      ...target,
    );
    await node.startAgain([
      "--listen",
      node.address,
      "--store",
      "sql",
      "--api",
      new URL(cluster.urlOf(node)).host,
    ]);
    assert.deepEqual(await cluster.execute("SELECT count(*) FROM files"), [["72000"]]);
  });

  itWithLimit(
    "delays nothing with 300 MiB free",
    { mebibytes: 1024 },
    async ({ cluster, group }) => {
      await startSql(cluster);
      const bytes = 724 * MIB - group.usedBytes;
      const program = `globalThis.kept = Buffer.alloc(${bytes}, 1); process.stdin.resume()`;
      startRaft(["-e", program], { command: [...group.prefix, process.execPath] });
      await eventually({
        what: "the other program",
        look: () => group.usedBytes > 715 * MIB || null,
      });

      const url = new URL(cluster.urlOf(cluster.base.node(1)));
      const stream = new HranaStream(() => url.origin);
      let hasReportEnded = false;
      const endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) " +
        "SELECT count(*) FROM n";
      stream.execute(endless, { closes: true }).catch(() => {}).then(() => hasReportEnded = true);
      const isListed = async () =>
        (await cluster.base.run(["sql", "ps"])).stdout.includes("RECURSIVE") || null;
      await eventually({ what: "the report", look: isListed });
      assert.deepEqual(await cluster.execute("SELECT 2"), [["2"]]);
      assert.equal(hasReportEnded, false);
      stream.disconnect();

      const stalled = connect(Number(url.port), url.hostname);
      try {
        await once(stalled, "connect");
        const head = `POST /v2/pipeline HTTP/1.1\r\nHost: ${url.host}\r\nContent-Length: 11000000`;
        await new Promise((resolve) => stalled.write(`${head}\r\n\r\n${" ".repeat(MIB)}`, resolve));
        await upload(cluster, insertOf(2_000_000));
      } finally {
        stalled.destroy();
      }
    },
  );
});

/** Writes the keys from `start` to `end`. Returns the number of the first refused one, or `end`. */
async function putKeys(store: KeyValueClient, start: number, end: number): Promise<number> {
  const value = randomBytes(256 * 1024);
  for (let number = start; number < end; number += 1) {
    const error = await store.put(`key/${number}`, value).then(() => null, (error) => error);
    if (error === null) continue;
    assert.ok(error instanceof RefusedError && error.lacks === "room", String(error));
    return number;
  }
  return end;
}

describe("A key-value node with a memory limit", () => {
  itWithLimit("accepts concurrent large values", { mebibytes: 256 }, async ({ cluster }) => {
    await cluster.base.start();
    const value = randomBytes(8 * MIB);
    await Promise.all(Array.from({ length: 16 }, async () => {
      const { store } = await cluster.base.client();
      await store.put("file", value);
    }));
  });

  const three = { mebibytes: 256, nodeCount: 3 };
  itWithLimit(
    "keeps locks, restarts and catches up while it is full",
    three,
    async ({ cluster }) => {
      const { base, client } = cluster;
      const flags = ["--trailing-entries", "0", "--trailing-bytes", "0"];
      await Promise.all(base.nodes.map((node) => node.start(flags)));
      const store = new KeyValueClient(client);
      const lock = await acquireLock(store, "lock", { ttlMs: 600_000 });
      assert.equal(await putKeys(store, 0, 440), 440);
      const leader = await base.leader();
      const follower = base.others(leader)[0]!;
      await follower.kill();
      const count = await putKeys(store, 440, Infinity);
      await store.keepLeaseAlive(lock.leaseId);
      await lock.release();
      // Overwrites fill the history, which the leader discards whenever the budget is used up.
      assert.equal(await putKeys(store, 0, 40), 40);
      const health: HealthVerdict = JSON.parse((await base.run(["health", "-o", "json"])).stdout);
      assert.ok(health.findings.some(({ code }) => code === "memory_low"));

      // Leadership may have moved to the server with more free memory.
      for (const { address } of base.others(follower)) {
        await client.triggerSnapshot({ endpoint: address });
      }
      await follower.start(flags);
      await base.lead(follower);
      assert.match(follower.log, /Installed/);

      await Promise.all(base.nodes.map((node) => node.kill()));
      await Promise.all(base.nodes.map((node) => node.start(flags)));
      assert.equal((await store.get(`key/${count - 1}`)).value?.length, 256 * 1024);
    },
  );

  itWithLimit(
    "refuses no key if it is embedded",
    { mebibytes: 1024 },
    async ({ cluster, group }) => {
      const [port] = await findFreePorts(1);
      const args = [APPLICATION, join(cluster.base.folder, "embedded"), String(port)];
      assertExit(await runRaft(args, { command: [...group.prefix, process.execPath] }), 0);
    },
  );
});
