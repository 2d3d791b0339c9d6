/**
 * Runs Patroni with a PostgreSQL primary and replica on three of our nodes. The script kills the
 * Raft leader, performs a switchover, and then kills the primary to force a failover.
 *
 * Usage: npx bun scripts/etcd/patroni.ts [--endpoints HOST:PORT,… | --witness]
 *
 *   --endpoints  use running servers instead, such as etcd for comparison; none is killed
 *   --witness    simulate a witness and two machines, each with a node, Patroni and PostgreSQL;
 *                kill and restart the witness, then kill the primary's machine
 *
 * Needs the Debian packages patroni, python3-etcd and postgresql. Everything runs on loopback, in a
 * temporary folder. Exits with code 0 if no row was lost.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { elapse, eventually } from "../../tests/e2e/kit/eventually.ts";
import { findFreePorts } from "../../tests/e2e/kit/free_ports.ts";
import { OwnProcess } from "../../tests/e2e/kit/own_process.ts";
import { assertExit } from "../../tests/e2e/kit/run_raft.ts";
import { TestCluster } from "../../tests/e2e/kit/test_cluster.ts";
import { readOptions, refuse } from "../command_line.ts";
import { killLeader, startEtcdNodes } from "../../tests/e2e/kit/etcd_nodes.ts";

/** Patroni may run as the user postgres, which a node without credentials would refuse. */
const OTHER_USERS = { RAFT_INSECURE: "true" };

const TAKEOVER_MS_MAX = 120_000;
const PROGRAMS = "/usr/lib/postgresql/15/bin";

/** The TTL of Patroni's leader key. */
const TTL_SECONDS = 30;

const { endpoints: given, witness: hasWitness } = readOptions(import.meta.url, {
  endpoints: { type: "string" },
  witness: { type: "boolean", default: false },
});
if (hasWitness && given !== undefined) refuse("pass --endpoints or --witness, not both");
const folder = mkdtempSync(join(tmpdir(), "patroni-"));
const startMs = performance.now();

function log(line: string): void {
  console.log(`${((performance.now() - startMs) / 1000).toFixed(1).padStart(6)} s  ${line}`);
}

/** PostgreSQL refuses to run as root. */
function asPostgres(): readonly string[] {
  if (process.getuid?.() !== 0) return [];
  const idOf = (flag: string): number =>
    Number(execFileSync("id", [flag, "postgres"], { encoding: "utf8" }));
  chownSync(folder, idOf("-u"), idOf("-g"));
  return ["setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups"];
}

/** One PostgreSQL server, and the Patroni that runs it. */
class Database {
  readonly name: string;
  readonly #folder: string;
  readonly #api: string;
  readonly #port: number;
  #patroni: OwnProcess | null = null;

  constructor(name: string, [api, port]: readonly number[]) {
    this.name = name;
    this.#folder = join(folder, name);
    this.#api = `127.0.0.1:${api}`;
    this.#port = port!;
  }

  get settingsPath(): string {
    return `${this.#folder}.json`;
  }

  start(hosts: readonly string[], prefix: readonly string[]): void {
    const address = `127.0.0.1:${this.#port}`;
    const local = "127.0.0.1/32 trust";
    const settings = {
      scope: "demo",
      name: this.name,
      restapi: { listen: this.#api, connect_address: this.#api },
      etcd3: { hosts },
      bootstrap: {
        dcs: {
          ttl: TTL_SECONDS,
          loop_wait: 2,
          retry_timeout: 10,
          postgresql: { use_pg_rewind: true },
        },
        initdb: [{ encoding: "UTF8" }, "data-checksums"],
        pg_hba: [`host replication replicator ${local}`, `host all all ${local}`],
      },
      postgresql: {
        listen: address,
        connect_address: address,
        data_dir: this.#folder,
        bin_dir: PROGRAMS,
        pgpass: `${this.#folder}.pass`,
        authentication: {
          replication: { username: "replicator" },
          superuser: { username: "postgres" },
        },
        parameters: { unix_socket_directories: folder, shared_buffers: "16MB", fsync: "off" },
      },
    };
    // Patroni reads YAML, and JSON is valid YAML.
    writeFileSync(this.settingsPath, JSON.stringify(settings));
    this.#patroni = new OwnProcess({
      command: [...prefix, "patroni", this.settingsPath],
      logPath: `${this.#folder}.log`,
      environment: { ...process.env, HOME: folder },
    });
  }

  async becomes(...roles: readonly string[]): Promise<void> {
    const role = await eventually({
      what: `${this.name} to be ${roles[0]}`,
      withinMs: TAKEOVER_MS_MAX,
      look: async () => {
        const answer = await fetch(`http://${this.#api}/patroni`).catch(() => null);
        const document = await answer?.json();
        return document?.state === "running" && roles.includes(document.role) || null;
      },
    });
    if (role) log(`${this.name} is ${roles[0]}`);
  }

  leads(): Promise<void> {
    return this.becomes("master", "primary");
  }

  follows(): Promise<void> {
    return this.becomes("replica");
  }

  sql(command: string): string {
    const args = ["-h", "127.0.0.1", "-p", String(this.#port), "-U", "postgres", "-Atc", command];
    return execFileSync("psql", args, { encoding: "utf8" }).trim();
  }

  /** Waits until the table has exactly `rows` rows. */
  async has(rows: number): Promise<void> {
    // The table may not exist on a replica yet.
    const count = "select count(*) from pg_tables where tablename = 't'";
    const look = (): true | null =>
      this.sql(count) === "1" && this.sql("select count(*) from t") === String(rows) || null;
    await eventually({ what: `${this.name} to have ${rows} rows`, look });
    log(`${this.name} has ${rows} rows`);
  }

  /** Kills Patroni and PostgreSQL as a crash of the machine would. */
  kill(): void {
    this.#patroni?.signal("SIGKILL");
    const path = join(this.#folder, "postmaster.pid");
    if (!existsSync(path)) return;
    process.kill(Number(readFileSync(path, "utf8").split("\n")[0]), "SIGKILL");
    rmSync(path);
  }

  /** Stops Patroni and PostgreSQL gracefully. */
  async stop(): Promise<void> {
    this.#patroni?.signal("SIGTERM");
    await this.#patroni?.ended;
  }

  /** The error lines in Patroni's log; empty if it was never started. */
  get errors(): readonly string[] {
    if (this.#patroni === null) return [];
    const lines = readFileSync(`${this.#folder}.log`, "utf8").split("\n");
    return lines.filter((line) => / (?:ERROR|CRITICAL|FATAL)/.test(line));
  }
}

function control(database: Database, ...args: readonly string[]): string {
  return execFileSync("patronictl", ["-c", database.settingsPath, ...args], { encoding: "utf8" });
}

/** Runs `body` with a primary and its replica, which have 1,000 rows. */
async function withDatabases(
  hosts: readonly string[],
  body: (first: Database, second: Database) => Promise<void>,
): Promise<void> {
  const prefix = asPostgres();
  const ports = await findFreePorts(4);
  const [first, second] = [new Database("one", ports), new Database("two", ports.slice(2))];
  try {
    first.start(hosts, prefix);
    await first.leads();
    second.start(hosts, prefix);
    await second.follows();
    first.sql("create table t(a int)");
    first.sql("insert into t select generate_series(1, 1000)");
    await second.has(1000);
    await body(first, second);
  } finally {
    await Promise.all([first.stop(), second.stop()]);
    for (const line of [...first.errors, ...second.errors]) console.log(line);
  }
}

async function onThreeNodes(): Promise<void> {
  const nodesFolder = join(folder, "nodes");
  mkdirSync(nodesFolder);
  const nodes = given === undefined
    ? await startEtcdNodes(nodesFolder, await findFreePorts(3), OTHER_USERS)
    : [];
  const hosts = given?.split(",") ?? nodes.map(({ endpoint }) => endpoint);
  await withDatabases(hosts, async (first, second) => {
    control(first, "edit-config", "--force", "-s", "ttl=31");
    assert.match(control(first, "show-config"), /ttl: 31/);

    if (nodes.length > 0) {
      log(`the Raft leader at ${await killLeader(nodes)} was killed`);
    }
    control(first, "switchover", "--force", "--master", "one");
    await second.leads();
    await first.follows();
    second.sql("insert into t select generate_series(1001, 2000)");
    await first.has(2000);

    second.kill();
    log("the leader was killed");
    await first.leads();
    await first.has(2000);
    console.log(control(first, "list"), control(first, "history"));
  });
}

async function onTwoMachines(): Promise<void> {
  const cluster = await TestCluster.create({
    isPlain: true,
    variables: { RAFT_ELECTION_TIMEOUT: "1s", ...OTHER_USERS },
  });
  const [one, two, witness] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  const hosts = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`);
  const isHealthy = async () =>
    assertExit(await cluster.run(["wait", "healthy", "--voters", "3"]), 0);
  try {
    await one.startAgain(["--listen", one.address, "--bootstrap", "--etcd", hosts[0]!]);
    await two.startAgain(["--listen", two.address, "--join", one.address, "--etcd", hosts[1]!]);
    await witness.startAgain(["--listen", witness.address, "--join", one.address, "--witness"]);
    await isHealthy();
    await withDatabases(hosts, async (first, second) => {
      await witness.kill();
      log("the witness was killed");
      // Write for longer than the TTL. A primary that could not renew its key would step down.
      const rows = 1000 + TTL_SECONDS + 2;
      for (let row = 1001; row <= rows; row += 1) {
        first.sql(`insert into t values (${row})`);
        await elapse(1000);
      }
      await second.has(rows);
      assert.equal(second.sql("select pg_is_in_recovery()"), "t");
      assert.deepEqual([...first.errors, ...second.errors], []);
      await witness.startAgain();
      await isHealthy();
      await cluster.lead(one);
      // A node that has just started does not grant votes yet.
      await elapse(2000);

      first.kill();
      await one.kill();
      log("the witness restarted; the machine with the primary and the Raft leader was killed");
      await (await cluster.client()).store.put("alive", "yes");
      log("the other node accepts writes");
      await second.leads();
      const isPromoted = () => second.sql("select pg_is_in_recovery()") === "f" || null;
      await eventually({ what: "the promotion", look: isPromoted });
      second.sql("insert into t values (0)");
      await second.has(rows + 1);
      console.log(control(second, "list"));
    });
  } finally {
    await cluster.dispose();
  }
}

try {
  await (hasWitness ? onTwoMachines() : onThreeNodes());
} finally {
  rmSync(folder, { recursive: true, force: true });
}
process.exit(0);
