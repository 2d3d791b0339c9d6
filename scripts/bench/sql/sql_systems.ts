/**
 * Starts three nodes of each system in the SQL benchmark. Each system has a single-threaded load
 * generator in C, which connects to the leader over TCP.
 *
 * @module
 */
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { acquireLock } from "../../../mod.ts";
import { eventually } from "../../../tests/e2e/kit/eventually.ts";
import { findFreePorts } from "../../../tests/e2e/kit/free_ports.ts";
import { OwnProcess } from "../../../tests/e2e/kit/own_process.ts";
import { assertExit, runRaft } from "../../../tests/e2e/kit/run_raft.ts";
import { SqlCluster } from "../../../tests/e2e/kit/sql_cluster.ts";

/** In a statement, `:key` is a random number from 1 to this limit. */
export const KEYS = 10_000;

export interface SqlLoad {
  readonly statements: readonly string[];
  /** Sends all statements in one round trip, if the protocol can. */
  readonly isBatch?: boolean;
  /** Sends the requests to a follower. Needs `servesAtFollowers`. */
  readonly isAtFollower?: boolean;
  /** A statement that replaces every 50th transaction. Only this project supports it. */
  readonly occasionalWrite?: string;
  readonly seconds: number;
  readonly inFlight: number;
}

export interface SqlSystem {
  /** The column type of a generated primary key. */
  readonly serial: string;
  /** True if a follower accepts every request, with the same guarantees as the leader. */
  readonly servesAtFollowers?: boolean;
  /** Runs one statement. Returns the value of a query that selects one integer. */
  execute(sql: string): Promise<number>;
  /** Returns the number of completed transactions, and the duration in seconds. */
  load(load: SqlLoad): Promise<number[]>;
  /** Returns the process id of each node, with the leader first. */
  pids(): Promise<number[]>;
  killLeader(): Promise<void>;
  stop(): Promise<unknown>;
}

const sourcePath = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const lastNumbers = (text: string): number[] => text.split("\n").at(-1)!.split(" ").map(Number);

async function run(...words: readonly (string | number)[]): Promise<string> {
  const result = await runRaft(words.map(String), { command: [] });
  assertExit(result, 0);
  return result.stdout.trim();
}

export function retry<T>(what: string, attempt: () => Promise<T>): Promise<T> {
  return eventually({ what, withinMs: 60_000, look: () => attempt().catch(() => null) });
}

/** Starts this project's nodes with their default settings. */
export async function startSqlCluster(
  binary: string,
  more: readonly string[] = [],
): Promise<SqlCluster> {
  const cluster = await SqlCluster.create({ flags: ["--election-timeout", "1s", ...more] }, [
    binary,
  ]);
  await cluster.start();
  await cluster.leader();
  return cluster;
}

/** Returns the JSON of the Hrana requests for each round trip. */
function roundTripsOf({ statements, isBatch }: Pick<SqlLoad, "statements" | "isBatch">): string[] {
  const steps = statements.map((sql) => ({
    stmt: {
      sql: sql.replace(":key", "?"),
      args: sql.includes(":key") ? [{ type: "integer", value: "KEY" }] : [],
    },
  }));
  const trips: object[][] = isBatch
    ? [[{ type: "batch", batch: { steps } }]]
    : steps.map((step) => [{ type: "execute", ...step }]);
  trips.at(-1)!.push({ type: "close" });
  return trips.map((requests) => JSON.stringify(requests));
}

export async function startOwn(
  binary: string,
  flags: readonly string[] = [],
  { lockCount = 0 }: { readonly lockCount?: number } = {},
): Promise<SqlSystem> {
  const cluster = await startSqlCluster(binary, flags);
  const { store } = await cluster.base.client();
  const locks = await Promise.all(
    Array.from({ length: lockCount }, (_, i) => acquireLock(store, `locks/${i}`)),
  );
  return {
    servesAtFollowers: true,
    serial: "INTEGER",
    execute: async (sql) => Number((await cluster.execute(sql))[0]?.[0]),
    load: async (load) => {
      const url = cluster.urlOf(await (load.isAtFollower ? cluster.follower() : cluster.leader()));
      const flags = ["-t1", `-c${load.inFlight}`, `-d${load.seconds + 60}`];
      const script = ["-s", sourcePath("hrana.lua"), url, "--", load.seconds, KEYS];
      const write = load.occasionalWrite
        ? roundTripsOf({ statements: [load.occasionalWrite] })
        : [""];
      const report = await run("wrk", ...flags, ...script, ...write, ...roundTripsOf(load));
      for (const { lost } of locks) lost.throwIfAborted();
      return lastNumbers(report);
    },
    pids: async () => {
      const leader = await cluster.leader();
      return [leader, ...cluster.base.others(leader)].map((node) => node.process.pid);
    },
    killLeader: async () => (await cluster.leader()).kill(),
    stop: () => cluster.base.dispose(),
  };
}

export async function startDqlite(folder: string): Promise<SqlSystem> {
  const program = join(folder, "dqlite");
  await run("gcc", "-O2", sourcePath("dqlite.c"), "-o", program, "-ldqlite");
  const ports = await findFreePorts(3);
  const nodes = ports.map((port, i) => {
    const data = join(folder, `${port}`);
    mkdirSync(data);
    return new OwnProcess({ command: [program, "node", `${port}`, `${i + 1}`, data] });
  });
  const first = ports[0]!;
  await retry("dqlite to start", () => run(program, "run", first, "SELECT 1"));
  for (const id of [2, 3]) await run(program, "add", first, id, ports[id - 1]!);
  return {
    serial: "INTEGER",
    // Only the leader accepts the statement.
    execute: (sql) => Promise.any(ports.map((port) => run(program, "run", port, sql))).then(Number),
    load: async ({ statements, seconds, inFlight }) => {
      // dqlite rejects a second writer with SQLITE_BUSY. One connection avoids the cost of retries.
      const count = statements[0]!.startsWith("SELECT") ? inFlight : 1;
      return lastNumbers(await run(program, "load", first, seconds, KEYS, count, ...statements));
    },
    pids: () => Promise.resolve(nodes.map(({ pid }) => pid)),
    killLeader: () => nodes[0]!.kill(),
    stop: () => Promise.all(nodes.map((node) => node.kill())),
  };
}

const POSTGRES_SETTINGS = [
  "listen_addresses=127.0.0.1",
  "unix_socket_directories=",
  "synchronous_commit=on",
  "synchronous_standby_names=ANY 1 (*)",
  // The default would add up to 5 s to a failover.
  "wal_retrieve_retry_interval=20ms",
];

/** Returns a function that builds the command of one of PostgreSQL's programs. */
export async function postgresTools(): Promise<(name: string) => string[]> {
  const programs = await run("pg_config", "--bindir");
  // PostgreSQL refuses to run as root.
  const user = process.geteuid?.() === 0
    ? ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"]
    : [];
  return (name) => [...user, join(programs, name)];
}

/** `url` is that of the first primary. */
export async function startPostgres(folder: string): Promise<SqlSystem & { readonly url: string }> {
  chmodSync(folder, 0o1777);
  const tool = await postgresTools();
  const at = (port: number): string => `host=127.0.0.1 port=${port} user=postgres`;
  const psql = (port: number, ...statements: string[]): Promise<string> =>
    run(...tool("psql"), "-XAt", at(port), ...statements.flatMap((sql) => ["-c", sql]));
  const ports = await findFreePorts(3);
  let primary = ports[0]!;
  const nodes: OwnProcess[] = [];
  for (const port of ports) {
    const data = ["-D", join(folder, `${port}`)];
    if (port === primary) await run(...tool("initdb"), ...data, "-U", "postgres", "--no-locale");
    else await run(...tool("pg_basebackup"), ...data, "-d", at(primary), "-R", "-c", "fast");
    const settings = [`port=${port}`, ...POSTGRES_SETTINGS].flatMap((one) => ["-c", one]);
    nodes.push(new OwnProcess({ command: [...tool("postgres"), ...data, ...settings] }));
    await retry("PostgreSQL to start", () => psql(port, "SELECT 1"));
  }
  const standbys = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'";
  const look = async (): Promise<true | null> => await psql(primary, standbys) === "2" || null;
  await eventually({ what: "two standbys", look });
  /** SIGQUIT ends all processes of a node at once. SIGKILL would leak their shared memory. */
  const kill = async (node: OwnProcess): Promise<void> => {
    if (node.isRunning) process.kill(node.pid, "SIGQUIT");
    await node.ended;
  };
  return {
    url: `postgres://postgres@127.0.0.1:${primary}/postgres`,
    serial: "BIGSERIAL",
    execute: (sql) => psql(primary, sql).then(Number),
    load: async ({ statements, isBatch, seconds, inFlight }) => {
      const script = join(folder, "load.sql");
      const text = statements.map((sql) => `${sql};\n`).join("");
      const body = isBatch ? `\\startpipeline\n${text}\\endpipeline\n` : text;
      writeFileSync(script, `\\set key random(1, ${KEYS})\n${body}`);
      const flags = ["-n", "-M", "prepared", "-c", inFlight, "-T", seconds, "-f", script];
      const report = await run(...tool("pgbench"), ...flags, at(primary));
      const count = Number(/actually processed: (\d+)/.exec(report)![1]);
      // On a busy machine, connecting can take the whole duration.
      if (count === 0) return [0, seconds];
      return [count, count / Number(/tps = ([\d.]+)/.exec(report)![1])];
    },
    pids: () => Promise.resolve(nodes.map(({ pid }) => pid)),
    // PostgreSQL does not detect the failure, so promote the most advanced standby immediately.
    killLeader: async () => {
      await kill(nodes[0]!);
      const received = (port: number): Promise<number> =>
        psql(port, "SELECT pg_last_wal_receive_lsn() - '0/0'").then(Number);
      const rest = ports.slice(1);
      if (await received(rest[0]!) < await received(rest[1]!)) rest.reverse();
      primary = rest[0]!;
      await psql(primary, "SELECT pg_promote(false)");
      const follow = `ALTER SYSTEM SET primary_conninfo = '${at(primary)}'`;
      await psql(rest[1]!, follow, "SELECT pg_reload_conf()");
    },
    stop: () => Promise.all(nodes.map(kill)),
  };
}
