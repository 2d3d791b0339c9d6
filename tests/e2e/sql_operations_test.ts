/** Operates a cluster of the SQL store: discovery, restarts, repair, backups and a witness. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { describe, it } from "node:test";
import { RaftClient } from "../../mod.ts";
import { sqlFetch } from "../../src/server/sql/sql_fetch.ts";
import { eventually, TEST_TIMEOUT_MS, WAIT_MAX_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import type { OwnProcess } from "./kit/own_process.ts";
import { assertExit, type Json, runRaft } from "./kit/run_raft.ts";
import { assertStopped } from "./kit/test_node.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";
import { Workbench } from "./kit/workbench.ts";

const INSERT = "INSERT INTO t VALUES (random())";
const COUNT = "SELECT count(*) FROM t";

/** Nodes 0 to 2 form the cluster. Node 3 is for other starts. */
class Site {
  readonly bench = new Workbench();
  readonly running: OwnProcess[] = [];
  readonly addresses: readonly string[];
  readonly apis: readonly string[];

  constructor(ports: readonly number[]) {
    const all = ports.map((port) => `127.0.0.1:${port}`);
    [this.addresses, this.apis] = [all.slice(0, 4), all.slice(4)];
    mkdirSync(this.bench.path("backups"));
  }

  get endpoints(): string[] {
    return this.addresses.slice(0, 3);
  }

  start(at: number, flags: string): OwnProcess {
    const api = flags.includes("--witness") ? "" : ` --api ${this.apis[at]}`;
    const line = `--data data-${at} --listen ${this.addresses[at]}${api} ${flags}`;
    return this.running[at] = this.bench.start(`${at}`, line.split(" "), plainVariables);
  }

  async stop(at: number): Promise<void> {
    this.running[at]!.signal("SIGTERM");
    assertStopped(await this.running[at]!.ended, this.bench.log(`${at}`));
  }

  async assertRefused(at: number, { flags, exit }: { flags: string; exit: number }): Promise<void> {
    const { length } = this.bench.log(`${at}`);
    assert.equal((await this.start(at, flags).ended).code, exit, this.bench.log(`${at}`));
    assert.match(this.bench.log(`${at}`).slice(length), /fix: .*--store sql/);
  }

  async run(line: string, exit = 0): Promise<string> {
    const environment = { ...plainVariables, RAFT_ENDPOINTS: this.endpoints.join(",") };
    const result = await runRaft(line.split(" "), { folder: this.bench.folder, environment });
    assertExit(result, exit);
    return result.stdout;
  }

  /** Runs one statement through a node's HTTP port or a client, and returns its first value. */
  async sql(via: number | RaftClient, sql: string): Promise<number> {
    const requests = [{ type: "execute", stmt: { sql } }, { type: "close" }];
    const init = { method: "POST", body: JSON.stringify({ requests }) };
    const response = typeof via === "number"
      ? await fetch(`http://${this.apis[via]}/v2/pipeline`, init)
      : await sqlFetch(via)("http://raft/v2/pipeline", init);
    const reply: Json = await response.json();
    assert.equal(reply.results?.[0].type, "ok", JSON.stringify(reply));
    return Number(reply.results[0].response.result.rows[0]?.[0].value);
  }
}

async function withAutopilot(site: Site): Promise<void> {
  const { bench, endpoints } = site;
  const discovery = `--find ${endpoints.join(",")} --voters 3`;
  const flags = `${discovery} --store sql --self-repair --backup backups --restore latest --new`;
  const healthy = () => site.run("wait healthy --voters 3");
  for (const at of [0, 1, 2]) site.start(at, flags);
  await healthy();
  using client = new RaftClient({ endpoints, timeoutMs: WAIT_MAX_MS });
  await site.sql(client, "CREATE TABLE t (a)");
  let count = 0;
  // Each node stops once under writes, and at least one of them is the leader then.
  for (const at of [0, 1, 2]) {
    const writers = [client, client, (at + 1) % 3, (at + 2) % 3].map(async (via) => {
      while (site.running[at]!.isRunning) await site.sql(via, INSERT).then(() => count++);
    });
    await Promise.all([...writers, site.stop(at)]);
    if (at === 0) await site.assertRefused(at, { flags: `${discovery} --self-repair`, exit: 2 });
    site.start(at, flags);
    await healthy();
  }
  assert.equal(await site.sql(client, COUNT), count);
  const outsider = `--find ${site.addresses.join(",")} --voters 3`;
  await site.assertRefused(3, { flags: outsider, exit: 8 });
  rmSync(bench.path("data-3"), { recursive: true });

  await site.stop(2);
  const log = bench.path("data-2/log");
  const segment = `${log}/${readdirSync(log).sort((a, b) => a < b ? -1 : 1)[0]}`;
  writeFileSync(segment, readFileSync(segment).fill(0x5a, 600, 608));
  site.start(2, flags);
  const look = () => bench.log("2").includes("Repaired the data directory") || null;
  await eventually({ what: "the repair", look });
  await healthy();
  await client.transferLeadership({
    target: (await client.status({ endpoint: endpoints[2]! })).nodeId,
  });
  assert.equal(await site.sql(client, COUNT), count);

  await site.run("backup run backups");
  await site.run("backup verify backups");
  assert.match(await site.run("backup restore backups --id 1 --data manual"), /--store sql/);
  const drill = "--id 1 --bootstrap --cluster drill --backup backups --restore-from raft";
  await site.assertRefused(3, { flags: drill, exit: 2 });
  assert.ok(!existsSync(bench.path("data-3/identity")));
  site.start(3, `${drill} --store sql`);
  await site.run(`wait leader -e ${site.addresses[3]}`);
  assert.equal(await site.sql(3, COUNT), count);

  await Promise.all(site.running.map((node) => node.kill()));
  for (const at of [0, 1, 2]) {
    rmSync(bench.path(`data-${at}`), { recursive: true });
    site.start(at, flags);
  }
  await healthy();
  await site.sql(1, INSERT);
  assert.equal(await site.sql(2, COUNT), count + 1);
}

async function withWitness(site: Site): Promise<void> {
  const { endpoints } = site;
  const peers = `--store sql --peers 1=${endpoints[0]},2=${endpoints[1]}`;
  for (const at of [0, 1]) site.start(at, `--id ${at + 1} ${peers}`);
  site.start(2, `--id 3 --witness --join ${endpoints[0]}`);
  await site.run("wait healthy --voters 3");
  using client = new RaftClient({ endpoints, timeoutMs: WAIT_MAX_MS });
  await site.sql(client, "CREATE TABLE t (a)");
  await site.run("put a old");
  const { id } = await client.leader();
  await site.running[id - 1]!.kill();
  assert.equal(await site.sql(client, COUNT), 0);
  await site.sql(client, INSERT);
  await site.run("put a b");
  assert.match(await site.run("status"), /raft start --id \d .*--store sql/);
  // Only the witness can now supply the insert and the key.
  await site.running[2 - id]!.kill();
  site.start(id - 1, `--id ${id} ${peers}`);
  assert.equal(await site.sql(client, COUNT), 1);
  assert.equal((await site.run("get a")).trim(), "b");
}

async function withKeys(site: Site): Promise<void> {
  site.start(0, "--id 1 --bootstrap");
  await site.run("put a b");
  await site.run("backup run backups");
  await site.assertRefused(1, { flags: `--id 2 --store sql --join ${site.addresses[0]}`, exit: 8 });
  await site.stop(0);
  await site.assertRefused(0, { flags: "--id 1 --store sql", exit: 2 });
  const restore = "--backup backups --restore latest --restore-after 0s";
  await site.assertRefused(2, { flags: `--id 1 --bootstrap --store sql ${restore}`, exit: 2 });
  assert.ok(!existsSync(site.bench.path("data-2/identity")));
  await site.assertRefused(0, { flags: "--id 1 --sql-timeout 1s", exit: 2 });
  site.start(0, "--id 1");
  assert.equal((await site.run("get a")).trim(), "b");
}

describe("raft start --store sql", () => {
  const scenarios = {
    "restarts under writes, repairs itself and restores its backups": withAutopilot,
    "keeps a commit that only the witness has": withWitness,
    "refuses the cluster, the directory and the backup of a key-value store": withKeys,
  };
  for (const [name, scenario] of Object.entries(scenarios)) {
    it(name, { timeout: TEST_TIMEOUT_MS }, async () => {
      const site = new Site(await findFreePorts(8));
      await scenario(site).finally(() => site.bench.dispose());
    });
  }
});
